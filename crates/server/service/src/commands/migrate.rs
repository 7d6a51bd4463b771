//! MIGRATE: moves keys to another server, each of them being here or there and never in between.
//!
//! The command encodes the values under the locks of their keys; what happens then is told in [`node::migrate`]. A key that
//! the target refuses stays, and the others go: the reply names the first refusal. To replicas and the append-only file a
//! migration is the DEL of what has gone.

use std::time::Duration;

use keyspace::UnixMillis;
use node::migrate::{Order, Prepared};
use node::run::execution::prepare;
use rdb::encode::Form;
use rdb::{Version, dump};
use resp::args::Args;
use resp::encode;
use resp::error::{self, Error};
use session::Wait;
use structures::number;

use super::{Call, ControlBinding, Done, keys};

pub(super) const TABLE: &[ControlBinding] = &[keys("migrate", migrate)];

/// What a timeout of nothing means.
const TIMEOUT_MS: i64 = 1000;

/// The options and the numbers of a call.
struct Options<'a> {
    copy: bool,
    replace: bool,
    auth: Vec<&'a [u8]>,
    names: Vec<&'a [u8]>,
    db: i64,
    timeout: Duration,
}

impl<'a> Options<'a> {
    fn parse(args: &Args<'a>) -> Result<Self, Error> {
        let (mut copy, mut replace, mut auth) = (false, false, Vec::new());
        let mut names = vec![args.at(3)];
        let mut at = 6;
        while let Some(word) = args.get(at) {
            let more = args.len() - at - 1;
            at += 1;
            if word.eq_ignore_ascii_case(b"copy") {
                copy = true;
            } else if word.eq_ignore_ascii_case(b"replace") {
                replace = true;
            } else if word.eq_ignore_ascii_case(b"auth") && more >= 1 {
                // A user that AUTH2 has named before stays named.
                auth.truncate(auth.len().saturating_sub(1));
                auth.push(args.at(at));
                at += 1;
            } else if word.eq_ignore_ascii_case(b"auth2") && more >= 2 {
                auth = vec![args.at(at), args.at(at + 1)];
                at += 2;
            } else if word.eq_ignore_ascii_case(b"keys") {
                if !args.at(3).is_empty() {
                    return Err(error::keys::MIGRATE_KEYS);
                }
                names = args.from(at).iter().collect();
                break;
            } else {
                return Err(error::common::SYNTAX);
            }
        }
        let timeout = number::parse_i64(args.at(5)).ok_or(error::common::NOT_INTEGER)?;
        let db = number::parse_i64(args.at(4)).ok_or(error::common::NOT_INTEGER)?;
        let timeout = if timeout <= 0 { TIMEOUT_MS } else { timeout };
        Ok(Options { copy, replace, auth, names, db, timeout: Duration::from_millis(timeout.unsigned_abs()) })
    }
}

fn migrate(call: &mut Call<'_, '_>) -> Done {
    let options = Options::parse(&call.args)?;
    if call.executor.in_exec() && call.executor.control().authority.awaits_commits() {
        return Err(error::replication::MIGRATE_UNCOMMITTED);
    }
    let Some(prepared) = encode_keys(call, &options) else {
        call.client.out.status("NOKEY");
        return Ok(());
    };
    if call.executor.in_exec() {
        node::migrate::migrate_now(call.executor, call.client.db, &prepared)?;
        call.client.out.ok();
        return Ok(());
    }
    call.client.suspend(Wait::Action);
    node::migrate::begin_migration(call.executor, call.client.id(), call.client.db, prepared);
    Ok(())
}

/// The keys that are there, as RESTOREs; `None` if there is none.
fn encode_keys(call: &mut Call<'_, '_>, options: &Options<'_>) -> Option<Prepared> {
    let control = call.executor.control();
    let form = Form { version: Version(control.env.rdb_version as u16), compress: control.env.rdb_compression };
    let verb: &[u8] = if control.config.cluster.enabled { b"RESTORE-ASKING" } else { b"RESTORE" };
    let server = call.executor.server;
    let is_resharding = |view: &::cluster::View| {
        let is_leaving = |slot| !view.is_mine(slot) || view.migrating_to(slot).is_some();
        !options.copy && options.names.iter().all(|name| is_leaving(::cluster::Slot::of(name)))
    };
    let site = site::driver::site(&server.features).filter(|_| control.cluster.as_deref().is_some_and(is_resharding));
    let mut space = call.executor.lease.space(call.client.db);
    prepare(&mut space, &control, &control.env, call.client, call.row.has(command::row::Flags::WRITE));
    let now = space.now;
    let (mut restores, mut names): (Vec<u8>, Vec<Box<[u8]>>) = (Vec::new(), Vec::new());
    let mut payload = Vec::new();
    for name in &options.names {
        if let Some(delta) = site.and_then(|site| {
            let key = space.key(name);
            site.export(&mut space, &key, &control.env.limits)
        }) {
            // The target refuses the merge if it has no such database.
            let db = keyspace::DbIndex(u16::try_from(options.db).unwrap_or(u16::MAX));
            site::encode_merge(&mut restores, db, name, &delta);
            names.push((*name).into());
            continue;
        }
        let Some(view) = space.glance(&space.key(name)).filter(|view| !view.is_expired(now)) else { continue };
        payload.clear();
        let form = dump::for_transfer(form, view.payload());
        if dump::write_for(form, &mut payload, value::extension::Subject::stored(name), view.payload()).is_err() {
            continue;
        }
        let ttl = view.expire().map_or(0, |UnixMillis(at)| (at - now.0).max(1));
        let ttl = ttl.to_string();
        let words = [verb, name, ttl.as_bytes(), &payload, b"REPLACE"];
        encode::command(&mut restores, &words[..if options.replace { 5 } else { 4 }]);
        names.push((*name).into());
    }
    if names.is_empty() {
        return None;
    }
    let config = call.executor.server.control.load().config.clone();
    let order = Order {
        host: call.args.at(1).to_vec(),
        port: call.args.at(2).to_vec(),
        source: config.network.bind_source_addr.clone(),
        timeout: options.timeout,
        auth: options.auth.iter().map(|word| word.to_vec()).collect(),
        context: config.login_context(),
        db: options.db,
        requests: restores,
        keys: names.len(),
        asks_position: call.executor.server.features.get::<archive::driver::Archive>().is_some()
            && control.config.cluster.enabled
            && !options.copy,
    };
    Some(Prepared { order, names, copies: options.copy, stays_in_site: site.is_some() })
}
