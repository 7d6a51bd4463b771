//! `# Durability`: this server's part in `durability replicated`. Sentinels read it.

use std::sync::atomic::Ordering;

use config::directives::replication::Durability;
use roster::{Impairment, Standing};

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let (server, config) = (page.server, page.control.config.clone());
    let is_replicated = config.replication.durability == Durability::Replicated;
    page.field("durability_mode", if is_replicated { "replicated" } else { "async" });
    let replicas = server.replication.replicas();
    let Some((status, copy, acks)) = server.durability.with(|state, at| {
        let acks = replicas.iter().filter_map(|it| Some((it, state.ack_of(it.id())?)));
        let acks = Vec::from_iter(acks.map(|(it, ack)| (it, ack, state.member.fsync_ms_of(ack.copy))));
        (state.status(at), state.member.copy_info(at), acks)
    }) else {
        // The data are not loaded yet.
        page.field("durability_state", if is_replicated { "outside" } else { "off" });
        if is_replicated {
            // Sentinels of 0.9.0 send their time only to a server with this field, and their first votes must have it.
            page.field("durability_history", "none");
        }
        return page.field("durability_version", 0u64);
    };
    let roster = status.roster.as_ref();
    page.field("durability_state", status.standing.name());
    page.field("durability_version", roster.map_or(0, |roster| roster.version));
    if status.standing == Standing::Off {
        return;
    }
    page.field("durability_generation", roster.map_or(0, |roster| roster.generation));
    page.field("durability_reason", status.reason.map_or("none", |reason| reason.name()));
    page.flag("durability_member", status.is_member);
    page.field("durability_copy", status.copy.to_string());
    page.field("durability_copies", status.members.len());
    page.field("durability_min_copies", status.min_copies);
    page.field("durability_witnesses", status.witnesses.len());
    page.field("durability_witnesses_up", status.witnesses_up);
    let committed =
        if page.control.is_replica() { 0 } else { server.journal.committed.get().min(server.journal.end()).0 };
    page.field("durability_committed_offset", committed);
    let sent = Vec::from_iter(replicas.iter().filter_map(|it| Some(it.sent()?.to_string())));
    page.field("durability_sent_offsets", if sent.is_empty() { "none".to_owned() } else { sent.join("/") });
    page.field("durability_unapplied_bytes", server.engine.lag.bytes());
    page.field("durability_group", roster.map_or("none".to_owned(), |roster| roster.group.to_string()));
    page.field("durability_history", copy.epoch.map_or("none".to_owned(), |epoch| epoch.to_string()));
    page.field("durability_data_offset", copy.offset);
    page.field("durability_held_clients", server.clients.held());
    page.field("durability_drops", status.drops);
    page.field("durability_closed_clients", server.durability.closed_clients());
    page.flag("durability_diverged_files", server.files.has_lost_writes.load(Ordering::Relaxed));
    for (n, (replica, ack, fsync_ms)) in acks.into_iter().enumerate() {
        let (ip, port) = (replica.ip(), replica.announced().port);
        let member = u8::from(status.members.iter().any(|(copy, _)| *copy == ack.copy));
        let fsync = fsync_ms.map_or_default(|ms| format!(",fsync_ms={ms}"));
        let time = replica.ack_micros().map_or_default(|micros| format!(",ack_usec={micros}"));
        let text = format!("ip={ip},port={port},copy={},member={member},offset={}{fsync}{time}", ack.copy, ack.offset);
        page.field(&format!("durability_replica{n}"), text);
    }
    write_health(page);
}

fn write_health(page: &mut Page<'_>) {
    let server = page.server;
    let state = server.durability.with(|state, at| {
        (state.member.impairment(at.now), state.wants_failover, state.member.can_replace_primary(at.now))
    });
    let (impairment, wants_failover, can_replace) = state.unwrap_or_default();
    page.field(
        "durability_fsync_ms",
        u64::from(crate::durability::health::sample(server, &page.control).fsync_ms.unwrap_or(0)),
    );
    page.flag("durability_expiry_held", page.control.holds_expiry);
    page.field("durability_impairment", impairment.map_or("none", Impairment::name));
    page.flag("durability_wants_failover", wants_failover);
    page.flag("durability_can_take_over", can_replace);
    for (n, (replica, impairment)) in crate::durability::health::impaired_replicas(server).into_iter().enumerate() {
        let text = format!("ip={},port={},reason={}", replica.ip(), replica.announced().port, impairment.name());
        page.field(&format!("durability_impaired{n}"), text);
    }
}
