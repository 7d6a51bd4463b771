//! Role changes: a server becomes a replica or a primary, or follows another primary.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use authority::Evidence;
use command::registry::RowId;
use command::row::Flags;
use resp::error;
use roster::Standing;
use roster::weaken::{Rule, is_weak};
use session::Flag;

use crate::control::{Control, Role};
use crate::feature::Event;
use crate::run::Executor;
use crate::server::{LogLevel, Server};
use platform::replication_id;

/// Changes the role. The executor holds the global lock.
pub fn change_role(executor: &mut Executor<'_>, role: Role) {
    let server = executor.server;
    assert!(executor.lease.pin_journal() || is_weak(Rule::Apply), "the role changes with all stored writes applied");
    let was_replica = executor.control().is_replica();
    let promoted = role == Role::Primary;
    server.durability.with(|state, at| {
        server.enter_shard(state, at);
        state.role_changed(at, promoted);
    });
    if executor.control().authority.awaits_commits() {
        super::gate::abandon_replies(server);
    }
    server.host.role_changed(!promoted);
    server.persistence.comparisons.role_changed(promoted);
    let has_written = !was_replica && server.data_offset.has_changed();
    server.watched.with(|monitored| {
        monitored.role_changed(server.sentinel_time());
        monitored.has_own_writes |= has_written;
    });
    server.watched.stop_heartbeat();
    if role == Role::Primary {
        let old = server.journal.history().id;
        let id = replication_id(&*server.host);
        server.journal.change_id(id);
        if server.durability.is_on() {
            // The state file has to know the ID before the AOF does, or a power failure leaves data without a history.
            server.describe_data();
        }
        server.replication.set_keepalive_bytes(0);
        server.watched.with(|monitored| monitored.accept_leftover());
        let at = server.journal.end().next_byte();
        server.host.log_step(LogLevel::Warning, &log_text::replica::second_id(&old.to_string(), at, &id.to_string()));
        take_log_over(server, &executor.control().config);
    }
    let lease = RefCell::new(&mut executor.lease);
    server.notify(Event::RoleChanged {
        is_primary: promoted,
        shards: &|visit| lease.borrow_mut().all_shards().for_each(visit),
    });
    let endpoint = match &role {
        Role::Primary => None,
        Role::Replica { host, port, .. } => Some(config::Endpoint { host: host.clone().into_bytes(), port: *port }),
    };
    if let Some(primary) = endpoint.as_ref().filter(|_| server.host.logs_as_member()) {
        server.host.log(LogLevel::Notice, &format!("Group: this server is now a replica of {primary}"));
    }
    let becomes_replica = !was_replica && role != Role::Primary;
    executor.publish_control(|control| {
        let mut config = config::Config::clone(&control.config);
        // Whom a node of a cluster follows stands in the node's file, and a configuration must not say it.
        config.replication.replicaof = endpoint.filter(|_| !config.cluster.enabled);
        control.config = Arc::new(config);
        control.role = role.clone();
        let standing = if promoted && server.durability.is_on() { Standing::TakingOver } else { Standing::Off };
        for evidence in [Evidence::RoleConfirmed, Evidence::Roster(standing)] {
            control.authority.observe(server.monotonic_ms(), evidence);
        }
        control.loading = control.recovering;
        control.async_loading = false;
    });
    // Last, because the link's thread may act on the new generation at once.
    server.replication.with(|state| state.set_role(&role, server.engine.now().0));
    server.replication.close_link();
    // A failover unblocks them when it has succeeded.
    if becomes_replica && !server.replication.with(|state| state.is_failing_over()) {
        unblock_all(server, &executor.control());
    }
    // Replicas reconnect to learn the new ID. If this server only follows another primary they stay, as its history may continue.
    if promoted {
        server.disconnect_replicas();
        super::gate::update(executor);
    }
    server.replication.wake_link();
    server.host.wake_control();
}

/// The append-only file of a replica holds what came from the primary. What else has become of the data, a promoted replica
/// must write itself. The lease has the global lock.
fn take_log_over(server: &Server, config: &config::Config) {
    if server.is_emptied() {
        server.host.log(LogLevel::Warning, log_text::replica::PROMOTED_EMPTY);
    }
    // They were flushed for a full sync that has not ended: what follows must not be read behind the old data.
    let hollow = server.replication.with(|state| state.set_hollow(false));
    let has_local_writes = server.replication.take_local_writes();
    if has_local_writes {
        server.persistence.recovery.end(persistence::recovery::Cause::Unjournaled);
    }
    server.persistence.recovery.promoted();
    if !server.persistence.aof.is_on() {
        return;
    }
    if hollow {
        server.persistence.aof.restart();
    }
    // What clients have written to a replica is in no journal. Until the new base is there, the old files go on.
    if has_local_writes {
        server.persistence.aof.diverge();
    }
    if hollow || has_local_writes || !config.replication.replica_read_only {
        server.persistence.schedule_rewrite();
    }
}

/// Tells all clients that wait for keys or replicas that this server is a replica now. Who only reads, and has said so, goes on
/// waiting; who can go elsewhere is told where; the others are disconnected, so that they look for the primary.
pub(crate) fn unblock_all(server: &Server, control: &Control) {
    for info in server.clients.connected.all() {
        if !info.is(Flag::Blocked) || info.is(Flag::Paused) {
            continue;
        }
        let last = RowId(info.last_command.load(Ordering::Relaxed) as u16);
        let writes = last.index() >= server.registry.id_count() || server.registry.row(last).has(Flags::WRITE);
        if info.is(Flag::ReadOnly) && !writes {
            continue;
        }
        let waits_for_keys = info.wait.lock().is_some();
        match &control.role {
            Role::Replica { host, port, .. } if waits_for_keys && info.is(Flag::CapaRedirect) => {
                server.unblock(&info, Some(error::common::redirect(host.as_bytes(), *port)));
            }
            _ => {
                server.unblock(&info, Some(error::client::UNBLOCKED_ROLE_CHANGE));
            }
        }
    }
}
