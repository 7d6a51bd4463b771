//! SITE: active-active replication. `SITE MERGE` is a data command, which crate `site` has.

use ::site::Site;
use engine::operation::Call as OperationCall;
use keyspace::DbIndex;
use node::handlers::Bound;
use node::replication::wait::is_over;
use resp::args::OwnedArgs;
use resp::error::{self, Error};
use resp::reply::{Proto, Reply};
use session::Waiting;

use super::{Call, ControlBinding, Done, free, global};

pub(super) const TABLE: &[ControlBinding] = &[
    free("site|beat", beat),
    global("site|flush", flush),
    free("site|hello", hello),
    free("site|help", super::help::help),
    free("site|resync", resync),
    free("site|wait", wait),
];

/// Keys that `SITE FLUSH` deletes in one journaled transaction.
const FLUSH_BATCH: usize = 256;

fn site<'s>(call: &Call<'_, 's>) -> Result<&'s Site, Error> {
    site_driver::site(&call.executor.server.features).map(|site| &**site).ok_or(error::site::NOT_A_SITE)
}

fn primary<'s>(call: &mut Call<'_, 's>) -> Result<&'s Site, Error> {
    let site = site(call)?;
    if call.executor.control().is_replica() { Err(error::site::ON_REPLICA) } else { Ok(site) }
}

fn hello(call: &mut Call<'_, '_>) -> Done {
    let status = site(call)?.hello(call.args.at(2), call.args.at(3))?;
    call.client.out.bulk(&status);
    Ok(())
}

fn beat(call: &mut Call<'_, '_>) -> Done {
    let status = site(call)?.beat(call.args.at(2), call.args.at(3))?;
    call.client.out.bulk(&status);
    Ok(())
}

fn resync(call: &mut Call<'_, '_>) -> Done {
    primary(call)?.resync(call.args.at(2))?;
    call.client.out.ok();
    Ok(())
}

fn wait(call: &mut Call<'_, '_>) -> Done {
    let (site, deadline) = (primary(call)?, super::replication::deadline(call, 2)?);
    call.client.waiting = Waiting::Sites { stamp: site.request_beat(), deadline };
    is_over(call.executor, call.client, call.executor.in_exec());
    Ok(())
}

/// Deletes key by key, because a slot migration cannot forward a `DEL` of several slots.
fn flush(call: &mut Call<'_, '_>) -> Done {
    primary(call)?;
    let (server, control) = (call.executor.server, call.executor.control());
    let del =
        server.registry.by_fullname(b"del").map(|id| (server.registry.row(id), server.handlers.bound[id.index()]));
    let Some((row, Bound::Data(handler, _))) = del else { return Err(error::site::unsupported(call.row.fullname)) };
    if let Some(archive) = server.features.get::<archive_driver::Archive>() {
        archive.note_site_flush();
    }
    for db in server.engine.counts().into_keys() {
        let mut names: Vec<Box<[u8]>> = Vec::new();
        for shard in call.executor.lease.all_shards() {
            names.extend(shard.db(db).visible(None).map(|view| view.key().into()));
        }
        for batch in names.chunks(FLUSH_BATCH) {
            call.executor.within(&control, db, |operation| {
                for name in batch {
                    let args = OwnedArgs::from_slices(&[&b"DEL"[..], name]);
                    let del = OperationCall { row, handler, args: args.as_args(), env: &control.env_no_block };
                    _ = operation.call(&del, &mut Reply::new(Proto::Resp2));
                }
            });
            let committed = call.executor.commit(DbIndex(0));
            call.executor.settle(call.client, committed);
        }
    }
    call.client.out.ok();
    Ok(())
}
