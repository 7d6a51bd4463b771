//! A server's health under `durability replicated`, and the impaired servers that it knows of. The rules are in [`roster`].

use authority::Reason;
use config::directives::aof::AppendFsync;
use node::control::Control;
use node::server::Server;
use replication::Replica;
use roster::{Health, Impairment};

/// Measures this server.
pub fn sample(server: &Server, control: &Control) -> Health {
    let aof = &server.persistence.aof;
    let faults = [
        (Impairment::DiskFailing, aof.is_failing() || server.durability.is_file_failing() || control.refuses_unsaved()),
        (Impairment::DiskStalled, control.authority.verdict(false).reason() == Some(Reason::DiskStalled)),
        (Impairment::WrongClock, server.has_wrong_clock()),
    ];
    let awaits_fsyncs = aof.is_on() && control.config.aof.appendfsync == AppendFsync::Always;
    Health {
        fault: faults.into_iter().find_map(|(fault, applies)| applies.then_some(fault)),
        fsync_ms: awaits_fsyncs.then(|| aof.requests.last_fsync_ms()),
        is_saving: server.persistence.running().is_some(),
        ..Health::default()
    }
}

/// On a leader, the connected replicas that are impaired.
pub(crate) fn impaired_replicas(server: &Server) -> Vec<(Replica, Impairment)> {
    let replicas = server.replication.replicas().into_iter();
    let impaired = server.durability.with(|state, at| {
        replicas.filter_map(|it| state.impairment_of(at.now, it.id()).map(|impairment| (it, impairment))).collect()
    });
    impaired.unwrap_or_default()
}
