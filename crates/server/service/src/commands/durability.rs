//! DURABILITY, and the options of `REPLCONF` that begin with `durability`.

use std::str::FromStr;

use group::driver::Group;
use node::run::admission;
use resp::args::OwnedArgs;
use resp::error::{self, Error};
use roster::{Greeting, Record, TailRequest};

use super::{Call, ControlBinding, Done, free, global};
use crate::durability::{levelling, takeover};

pub(super) const TABLE: &[ControlBinding] = &[
    global("durability|force", force),
    free("durability|help", super::help::help),
    free("durability|status", status),
    free("durability|witness", witness),
];

pub(super) fn parse<T: FromStr>(text: &[u8]) -> Result<T, Error> {
    std::str::from_utf8(text).ok().and_then(|text| text.parse().ok()).ok_or(error::replication::DURABILITY_MESSAGE)
}

fn loading() -> Error {
    error::common::loading(node::control::PRODUCT)
}

/// The address at which a client that is about to sync listens.
fn replica_address(call: &Call<'_, '_>) -> String {
    let announced = call.executor.server.replication.with(|state| state.announced(call.client.id()));
    let ip = announced.ip.filter(|ip| ip.bytes().all(|byte| byte.is_ascii_graphic()));
    let ip = ip.or_else(|| Some(call.client.info.addr?.ip().to_canonical().to_string()));
    format!("{}:{}", ip.unwrap_or_default(), announced.port)
}

pub(super) fn report(call: &mut Call<'_, '_>) -> Done {
    let (report, address) = (parse(call.args.at(2))?, replica_address(call));
    let answer = call.executor.server.durability.with(|state, at| state.replica_reported(at, &address, report));
    call.client.out.bulk(answer.ok_or_else(loading)?.as_bytes());
    Ok(())
}

pub(super) fn greet(call: &mut Call<'_, '_>) -> Done {
    let (server, client) = (call.executor.server, call.client.id());
    let greeting: Greeting = parse(call.args.at(2))?;
    let address = replica_address(call);
    let answer = server.durability.with(|state, at| {
        server.enter_shard(state, at);
        state.greet(at, client, address, &greeting)
    });
    let Some(answer) = answer.ok_or_else(loading)? else {
        // After an error, the replica would sync as from Redis.
        call.client.close_after_reply = true;
        return Ok(());
    };
    // The end of a silent link does not arrive here, and `FAILOVER TO` could wait for that connection.
    let superseded = server.durability.with(|state, _| state.superseded_by(client)).unwrap_or_default();
    for info in superseded.into_iter().filter_map(|id| server.clients.connected.get(id)) {
        server.kill(&info);
    }
    // A replica that knew a roster which the next process does not would be evidence of a rollback.
    if server.durability.with(|state, _| state.is_saving()) == Some(true) {
        call.executor.await_files(server.files.thread.request());
    }
    let mut answer = answer.to_string();
    if server.replication.with(|state| state.announced(client).history.is_some()) {
        // The role and the history change only under the global lock, so both are of one moment.
        answer += &format!("\n{}", server.journal.history());
    }
    call.client.out.bulk(answer.as_bytes());
    Ok(())
}

/// The same answer for a copy that has yet to load its data.
pub(super) fn history(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    let greeting = server.durability.with(|state, _| state.member.greeting()).ok_or_else(loading)?;
    call.client.out.bulk(format!("{greeting}\n{}", server.journal.history()).as_bytes());
    Ok(())
}

/// The reply holds data, so the client needs the right to sync.
pub(super) fn tail(call: &mut Call<'_, '_>) -> Done {
    let (registry, control) = (&call.executor.server.registry, call.executor.control());
    let (id, args) = (registry.by_fullname(b"psync").expect("built in"), OwnedArgs::from_slices(&["psync", "?", "-1"]));
    let asked = admission::asked(&control, call.client, id, registry.row(id), args.as_args());
    if control.users.check(call.client.user, &asked).is_err() {
        return Err(error::replication::unknown_replconf(call.args.at(1)));
    }
    let request: TailRequest = parse(call.args.at(2))?;
    call.run_task(|task| async move {
        let tail = task.step(move |executor, _| levelling::donate(executor, &request)).await;
        let mut reply = task.task().reply();
        match tail {
            Some(tail) => reply.bulk(&tail),
            None => reply.null(),
        }
        Ok(reply)
    })
}

fn force(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    let insists = call.args.len() == 3 && call.args.at(2).eq_ignore_ascii_case(b"anyway");
    if call.args.len() > 2 && !insists {
        return Err(error::common::SYNTAX);
    }
    if !server.durability.is_on() {
        return Err(error::replication::DURABILITY_OFF);
    }
    if server.replication.with(|state| state.is_failing_over()) {
        return Err(error::replication::FAILOVER_RUNNING);
    }
    server.describe_data();
    let better = server.durability.with(|state, at| state.member.better_copy(at).map(str::to_owned)).flatten();
    if let Some(address) = better.filter(|_| !insists) {
        return Err(error::replication::better_copy(&address));
    }
    let unix_ms = u64::try_from(server.engine.now().0).unwrap_or(0);
    server.durability.with(|state, at| {
        server.enter_shard(state, at);
        state.member.force(at, unix_ms);
    });
    call.executor.observe(authority::Evidence::RoleConfirmed);
    takeover::apply(call.executor);
    call.client.out.ok();
    Ok(())
}

fn status(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    let status = server.durability.with(|state, at| state.status(at)).ok_or_else(loading)?;
    let (out, roster) = (&mut call.client.out, status.roster.as_ref());
    let number = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    out.map(9);
    for (name, text) in [
        ("state", Some(status.standing.name().to_owned())),
        ("reason", status.reason.map(|reason| reason.text().to_owned())),
        ("copy", Some(status.copy.to_string())),
        ("primary", roster.map(|roster| roster.primary.to_string())),
    ] {
        out.bulk(name.as_bytes());
        match text {
            Some(text) => out.bulk(text.as_bytes()),
            None => out.null(),
        }
    }
    let (generation, version, timeout) =
        roster.map_or((0, 0, 0), |it| (it.generation, it.version, it.timeout_ms.into()));
    for (name, value) in [("generation", generation), ("version", version), ("timeout", timeout)] {
        out.bulk(name.as_bytes());
        out.integer(number(value));
    }
    out.bulk(b"members");
    out.array(status.members.len());
    for (copy, offset) in &status.members {
        out.map(2);
        out.bulk(b"copy");
        out.bulk(copy.to_string().as_bytes());
        out.bulk(b"offset");
        match if *copy == status.copy { Some(server.journal.end().0) } else { *offset } {
            Some(offset) => out.integer(number(offset)),
            None => out.null(),
        }
    }
    out.bulk(b"witnesses");
    out.array(status.witnesses.len());
    for (seat, is_up) in &status.witnesses {
        out.map(3);
        for word in ["name", &seat.name, "id", &seat.id.to_string(), "status", if *is_up { "up" } else { "down" }] {
            out.bulk(word.as_bytes());
        }
    }
    Ok(())
}

/// A Sentinel shows its record, and is given this server's state and the next request for it. One that passes on the reports of the
/// other servers gets this server's too, and the addresses of members that `INFO` cannot list as replicas.
fn witness(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    if server.cluster.is_some() {
        return Err(error::replication::WITNESS_IN_CLUSTER);
    }
    let (name, sentinels, record): (String, u16, Record) =
        (parse(call.args.at(2))?, parse(call.args.at(3))?, parse(call.args.at(4))?);
    if !roster::is_name(&name) || call.args.len() > 6 {
        return Err(error::replication::DURABILITY_MESSAGE);
    }
    let reports = call.args.get(5);
    let time = reports.unwrap_or_default().split(|byte| *byte == b'\n').find_map(|line| line.strip_prefix(b"time "));
    if let Some(unix_ms) = time.and_then(resp::integer::parse) {
        server.clock.reported(&name, None, unix_ms);
    }
    let mut unlisted: Vec<String> = Vec::new();
    let is_accepted = server.features.get::<Group>().is_none_or(Group::accepts_witnesses);
    let answer = is_accepted.then_some(&server.durability).and_then(|it| {
        it.with(|state, at| {
            state.reports_received(at.now, &name, reports.unwrap_or_default());
            state.sentinel_called(at, call.client.id(), &name, sentinels.into(), &record);
            let member = &mut state.member;
            unlisted.extend(member.refusing_members(at.now).filter(|_| reports.is_some()).map(str::to_owned));
            (member.standing(at.now).name(), member.is_member(), member.take_request(&name), member.report(at))
        })
    });
    let (state, is_member, request, report) = answer.unwrap_or(("loading", false, None, None));
    if request.is_some() && server.durability.with(|state, _| state.is_saving()) == Some(true) {
        call.executor.await_files(server.files.thread.request());
    }
    let out = &mut call.client.out;
    out.array(3 + usize::from(reports.is_some()) + unlisted.len());
    out.bulk(state.as_bytes());
    out.integer(is_member.into());
    match request {
        Some(request) => out.bulk(request.to_string().as_bytes()),
        None => out.null(),
    }
    if reports.is_some() {
        out.bulk(report.map_or_default(|report| report.to_string()).as_bytes());
    }
    unlisted.iter().for_each(|address| out.bulk(address.as_bytes()));
    Ok(())
}
