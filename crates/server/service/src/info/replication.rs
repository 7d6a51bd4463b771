//! `# Replication`: role, ids, offsets. Sentinel and clients read it, under the historical names.

use node::run::admission::write_check::write_error;
use node::server::{Readiness, Server};
use persistence::compare::{Failure, Hex, Status, Verdict};

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let (server, control) = (page.server, page.control.clone());
    let (now, end) = (server.engine.now().0, server.journal.end().0);
    // Sentinels of every make leave out a replica of priority 0.
    let is_outside =
        server.durability.with(|it, _| it.member.roster().is_some() && !it.member.is_member()) == Some(true);
    let (verdict, lease_ms) = (server.verdict(&control), server.lease_left_ms(&control));
    let is_for_sentinel = page.is_for_sentinel;
    let is_stopping = server.life.shutdown.is_under_way();
    let put = &mut |name: &str, value: String| match name {
        "slave_priority" if is_outside || is_stopping => page.field(name, 0u64),
        _ => page.field(name, value),
    };
    let distrusts = server.watched.with(|monitored| monitored.distrusts_primary());
    server.replication.with(|state| state.info(&control.role, &control.config, now, end, distrusts, put));
    let state = server.data_state(&control);
    server.watched.with(|monitored| monitored.info(put));
    if is_for_sentinel {
        list_refusers(server, put);
    }
    if let Some(state) = state {
        put("master_data_state", state.name().to_owned());
    }
    replication::backlog_info(&server.journal, server.persistence.spill.status(), &control.config, end, put);
    let data_offset = server.data_offset.get(server.journal.history().id);
    let last_write = end.saturating_sub(server.replication.keepalive_bytes());
    put("master_repl_data_offset", data_offset.map_or(last_write, |offset| offset.0).to_string());
    let has_limit = control.config.clients.client_output_buffer_limit.replica_given;
    put("repl_output_limit_set", u8::from(has_limit).to_string());
    if let Some(status) = crate::durability::sync_guard::status(server) {
        put("repl_sync_guard", status.to_owned());
    }
    put("serving_state", verdict.name().to_owned());
    put("serving_reason", verdict.reason().map_or("none", |reason| reason.name()).to_owned());
    if let Some(wait) = node::replication::watched::wait(server, &control) {
        put("serving_wait", wait);
    }
    let error = write_error(server, &control);
    let code = error.as_ref().and_then(|error| error.text().split(|byte| *byte == b' ').next());
    put("serving_write_error", String::from_utf8_lossy(code.unwrap_or(b"none")).into_owned());
    put("serving_lease_ms", lease_ms.map_or("-1".to_owned(), |ms| ms.to_string()));
    let moves = &control.config.replication;
    for (name, value) in [("moving_from", &moves.moving_from), ("move_record", &moves.move_record)] {
        value.iter().for_each(|value| put(name, String::from_utf8_lossy(value).into_owned()));
    }
    let (ready, reason) = match server.readiness() {
        Readiness::Ready => ("yes", "none"),
        Readiness::Undecided => ("undecided", "none"),
        Readiness::Unready(reason) => ("no", reason),
    };
    page.field("ready", ready);
    page.field("ready_reason", reason);
    // Sentinels ask every second, and have no use for them.
    if !is_for_sentinel {
        write_comparison(page);
    }
}

fn write_comparison(page: &mut Page<'_>) {
    let Status { processed, last, verdict, failed } = page.server.persistence.comparisons.status();
    let text = |number: Option<Hex>| number.map_or("none".to_owned(), |number| number.to_string());
    page.field("compare_in_progress", u64::from(processed.is_some()));
    page.field("compare_processed", processed.unwrap_or(0));
    page.field("compare_last_id", text(last.as_ref().map(|last| last.id)));
    page.field("compare_last_digest", text(last.as_ref().map(|last| last.digest)));
    page.field("compare_last_time", last.map_or(0, |last| last.time).to_string());
    let status = match verdict {
        None => "none",
        Some(Verdict::Equal) => "equal",
        Some(Verdict::Different) => "different",
    };
    page.field("compare_last_status", status);
    let reason = match failed {
        None => "none",
        Some((_, Failure::Abandoned)) => "abandoned",
        Some((_, Failure::LocalWrites)) => "local-writes",
    };
    page.field("compare_failed_id", text(failed.map(|(id, _)| id)));
    page.field("compare_failed_reason", reason);
}

/// Continues the `slave<n>` lines with the replicas that refuse to sync. Only Sentinels get these: clients route reads by such lines,
/// and rollouts count them.
fn list_refusers(server: &Server, put: &mut dyn FnMut(&str, String)) {
    let replicas = server.replication.replicas();
    let is_connected = |ip: &str, port| replicas.iter().any(|it| it.announced().port == port && it.ip() == ip);
    let first = server.replication.with(|state| state.replicas().iter().filter(|it| !it.is_closing()).count());
    server.watched.with(|monitored| {
        for (index, (ip, port, claims)) in monitored.refusers().filter(|it| !is_connected(it.0, it.1)).enumerate() {
            let state = if claims { "claims" } else { "refuses" };
            put(&format!("slave{}", first + index), format!("ip={ip},port={port},state={state},offset=0,lag=0"));
        }
    });
}
