//! SITE: active-active replication. `SITE MERGE` is a data command, which crate `site` has.

use std::sync::Arc;

use ::site::{Comparison, Inbound, Round, Site};
use engine::operation::Call as OperationCall;
use keyspace::DbIndex;
use node::handlers::Bound;
use node::replication::wait::{answer_or_suspend, until};
use node::run::admission::asked;
use node::run::effects::denials;
use resp::args::OwnedArgs;
use resp::error::{self, Error};
use resp::reply::{Proto, Reply};
use session::Flag;
use site::driver::key_count;

use super::{Call, ControlBinding, Done, free, global};

pub(super) const TABLE: &[ControlBinding] = &[
    free("site|beat", beat),
    free("site|check", check),
    global("site|flush", flush),
    free("site|hello", hello),
    free("site|help", super::help::help),
    free("site|resync", resync),
    free("site|round", round),
    free("site|wait", wait),
];

/// How many of the slots that differ `SITE CHECK` names.
const LISTED_SLOTS: usize = 100;
/// Keys that `SITE FLUSH` deletes in one journaled transaction.
const FLUSH_BATCH: usize = 256;

fn site<'s>(call: &Call<'_, 's>) -> Result<&'s Arc<Site>, Error> {
    site::driver::site(&call.executor.server.features).ok_or(error::site::NOT_A_SITE)
}

fn primary<'s>(call: &mut Call<'_, 's>) -> Result<&'s Arc<Site>, Error> {
    let site = site(call)?;
    if call.executor.control().is_replica() { Err(error::site::ON_REPLICA) } else { Ok(site) }
}

fn hello(call: &mut Call<'_, '_>) -> Done {
    let (status, inbound) = site(call)?.hello(&call.args, key_count(&call.executor.server.engine))?;
    call.client.peer_link = Some(Box::new(inbound));
    call.client.info.set(Flag::NoEvict, true);
    call.client.out.bulk(&status);
    Ok(())
}

fn beat(call: &mut Call<'_, '_>) -> Done {
    let (site, args, keys) = (site(call)?, call.args, key_count(&call.executor.server.engine));
    let status = site.beat(inbound(call).ok().as_deref(), args.at(2), args.at(3), keys)?;
    call.client.out.bulk(&status);
    Ok(())
}

fn inbound<'c>(call: &'c mut Call<'_, '_>) -> Result<&'c mut Inbound, Error> {
    call.client.peer_link.as_mut().and_then(|link| link.downcast_mut()).ok_or(error::site::OUT_OF_SEQUENCE)
}

fn round(call: &mut Call<'_, '_>) -> Done {
    let (site, args, mut reply) = (primary(call)?, call.args, None);
    if let Some(round) = inbound(call)?.receive(site, &args)? {
        let Some(failures) = call.run_batch(round.commands(), Round::check)? else {
            inbound(call)?.postpone(round);
            return Ok(());
        };
        reply = inbound(call)?.finish(site, &round, failures)?;
    }
    match reply {
        Some(redirections) => call.client.out.bulk(&redirections),
        None => call.client.out.ok(),
    }
    Ok(())
}

fn check(call: &mut Call<'_, '_>) -> Done {
    if call.args.len() > 3 {
        return Err(error::common::wrong_arity(call.row.fullname));
    }
    let site = primary(call)?.clone();
    let id = site.begin_check(call.args.get(2))?;
    let wait = until(None, move |_, out, _| {
        let Some(all) = site.comparisons(id).transpose()? else { return Ok(false) };
        out.array(all.len());
        all.iter().for_each(|comparison| reply_with(comparison, out));
        Ok(true)
    });
    answer_or_suspend(call, wait, false);
    Ok(())
}

fn reply_with(it: &Comparison, out: &mut Reply) {
    out.map(7);
    ["peer", &it.peer, "status", it.status()].iter().for_each(|word| out.bulk(word.as_bytes()));
    let different = it.different.len();
    for (name, slots) in
        [("equal", it.equal), ("changing", it.changing), ("different", different), ("unchecked", it.unchecked)]
    {
        out.bulk(name.as_bytes());
        out.length(slots);
    }
    out.bulk(b"slots");
    out.array(different.min(LISTED_SLOTS));
    it.different.iter().take(LISTED_SLOTS).for_each(|slot| out.integer(slot.number().into()));
}

/// `SITE FLUSH` is no way around an ACL that denies `FLUSHALL`, or a `rename-command` that hides it.
fn check_may_flush_all(call: &mut Call<'_, '_>) -> Done {
    let (registry, control) = (&call.executor.server.registry, call.executor.control());
    let Some(id) = registry.by_fullname(b"flushall") else { return Ok(()) };
    if registry.command(b"flushall") != Some(id) {
        return Err(error::common::unknown_command(b"FLUSHALL", []));
    }
    let (row, args) = (registry.row(id), OwnedArgs::from_slices(&[b"FLUSHALL"]));
    let verdict = control.users.check(call.client.user, &asked(&control, call.client, id, row, args.as_args()));
    verdict.map_err(|denied| denials::note(call.executor, call.client, row, &args.as_args(), denied))
}

fn resync(call: &mut Call<'_, '_>) -> Done {
    primary(call)?.resync(call.args.at(2))?;
    call.client.out.ok();
    Ok(())
}

fn wait(call: &mut Call<'_, '_>) -> Done {
    let (site, deadline) = (primary(call)?, super::wait::deadline(call, 2)?);
    let (site, stamp) = (site.clone(), site.request_beat());
    let wait = until(deadline, move |_, out, timed_out| {
        let (reached, peers) = site.acknowledged(stamp);
        let is_done = reached >= peers || timed_out;
        if is_done {
            out.length(reached);
        }
        Ok(is_done)
    });
    let at_once = call.executor.in_exec();
    answer_or_suspend(call, wait, at_once);
    Ok(())
}

/// Also `FLUSHDB` and `FLUSHALL`. Deletes key by key, because a slot migration cannot forward a `DEL` of several slots.
fn flush(call: &mut Call<'_, '_>) -> Done {
    primary(call)?;
    match call.row.fullname {
        "site|flush" => check_may_flush_all(call)?,
        _ => ::site::check_flush(&call.args)?,
    }
    let only = (call.row.fullname == "flushdb").then_some(call.client.db);
    let (server, control) = (call.executor.server, call.executor.control());
    let del =
        server.registry.by_fullname(b"del").map(|id| (server.registry.row(id), server.handlers.bound[id.index()]));
    let Some((row, Bound::Data(handler, _))) = del else { return Err(error::site::unsupported(call.row.fullname)) };
    if let Some(archive) = server.features.get::<archive::driver::Archive>() {
        archive.note_site_flush();
    }
    for db in server.engine.counts().into_keys().filter(|db| only.is_none_or(|only| only == *db)) {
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
