//! The changes that a member makes to its own server. The executor holds the global lock.

use std::sync::Arc;

use ::group::driver::{Group, upstream};
use ::group::{Decision, Step, Stored};
use authority::Evidence;
use config::directives::group::Membership;
use config::directives::replication::Durability;
use config::{Config, Endpoint, Update};
use node::control::Role;
use node::persistence::moves;
use node::replication::role::change_role;
use node::run::Executor;
use node::server::LogLevel;
use session::ClientKind;

use super::port;
use crate::reconfigure;
use crate::shared::{SharedConfig, stock};

/// Whether a decision changes the address that the configuration has. The stored one stands until it is refuted.
pub(super) fn moves(config: &Config, decision: &Decision) -> bool {
    let is_known = decision.address.is_some() || decision.is_excluded;
    config.membership.as_ref().is_some_and(|it| is_known && it.address != decision.address)
}

pub(super) fn apply(executor: &mut Executor<'_>, group: &Group, decision: Decision) {
    let (server, control) = (executor.server, executor.control());
    if executor.is_news(Evidence::GroupWaiting(decision.waits)) {
        executor.observe(Evidence::GroupWaiting(decision.waits));
    }
    if moves(&control.config, &decision) {
        configure(executor, |config| config.membership = Some(Membership { address: decision.address.clone() }));
        if decision.address.is_some() && control.is_replica() {
            // The next handshake announces it.
            server.replication.close_link();
        }
    }
    let notice = |text: &str| server.host.log(LogLevel::Notice, text);
    match decision.step {
        None => {}
        Some(Step::Enter) if control.loading => {}
        Some(Step::Enter) => enter(executor, false),
        Some(Step::Follow(leader)) => {
            // The client that has sent `CONFIG SET group` to an empty server may still await its reply.
            let is_standalone = group.with(|member| member.membership().is_some_and(|stored| stored.is_standalone));
            follow(executor, &leader, !decision.waits && !is_standalone);
        }
        Some(Step::Promote) => {
            change_role(executor, Role::Primary);
            notice("Group: this server is the founder, and stops replicating");
        }
        Some(Step::Detach) => {
            server.durability.with(|state, at| state.member.discard_copy(at.now));
            change_role(executor, Role::Primary);
            notice("Group: this server is no member, and stops replicating. It keeps its data");
        }
        Some(Step::SetReplicated(is_replicated)) => configure(executor, |config| {
            config.replication.durability = if is_replicated { Durability::Replicated } else { Durability::Async };
        }),
        Some(Step::Withdraw) => {
            let is_withdrawn = server.durability.with(|state, at| state.member.withdraw(at.now)) != Some(false);
            if is_withdrawn {
                configure(executor, |config| config.replication.durability = Durability::Async);
                notice("Group: a member has failed before the first roster, so this server goes on serving alone");
            }
        }
        Some(Step::Leave) => {
            group.with(|member| member.leave());
            group.clear();
            server.persistence.set_turn(Default::default());
            port::set_listed(server, false);
            configure(executor, |config| {
                (config.membership, config.replication.durability) = (None, Durability::Async)
            });
            executor.observe(Evidence::GroupWaiting(false));
            notice("Group: the group is dissolved, and replication is asynchronous. Run CONFIG REWRITE to keep that");
        }
    }
}

fn follow(executor: &mut Executor<'_>, leader: &Endpoint, has_served_group: bool) {
    let (server, was_primary) = (executor.server, !executor.control().is_replica());
    let host = String::from_utf8_lossy(&leader.host).into_owned();
    change_role(executor, Role::Replica { host, port: leader.port, online: false });
    server.host.log_step(LogLevel::Notice, &log_text::replica::following(&leader.to_string(), "the group"));
    if was_primary && has_served_group {
        // As after a Sentinel's order: many clients ask for the primary only when their connection closes.
        let connected = server.clients.connected.all();
        for info in connected.iter().filter(|info| matches!(info.kind(), ClientKind::Normal | ClientKind::PubSub)) {
            server.kill(info);
        }
    }
}

/// Makes a running server a member of the group that its configuration names. `is_commanded`: the list is neither in
/// its files nor in the shared configuration.
pub(crate) fn enter(executor: &mut Executor<'_>, is_commanded: bool) {
    let (server, control) = (executor.server, executor.control());
    let (Some(group), Some(list)) = (server.features.get::<Group>(), &control.config.group.list) else { return };
    let items = SharedConfig::of(server).map_or_default(|shared| shared.value().items());
    let lineage = server.durability.with(|state, _| state.member.roster().map(|roster| roster.group)).flatten();
    let is_standalone = lineage.is_none() && !control.is_replica();
    let mut files = server.files.stored.lock();
    let password = control.config.security.member_password.clone();
    let password = password.filter(|_| files.config.security.member_password.is_none());
    // A change that is lost returns to these values.
    let own = Arc::make_mut(&mut files.config);
    let mut stock_lines = stock::at_entry(server, own);
    stock_lines.retain(|name| !items.contains(name));
    own.apply_group_defaults(&[]);
    own.group.list = is_commanded.then(|| list.clone()).or(own.group.list.take());
    drop(files);
    let stored = Stored { is_aof_pending: !control.config.aof.appendonly, ..Stored::new(list.clone()) };
    let upstream = upstream(&control);
    group.with(|member| member.enter(Stored { upstream, lineage, is_commanded, password, is_standalone, ..stored }));
    SharedConfig::turn_on(server);
    configure(executor, |config| {
        config.ignore_stock_lines(&stock_lines);
        config.apply_group_defaults(&items);
        config.membership = Some(Membership::default());
    });
    server.host.log(LogLevel::Notice, &format!("Group: this server is now a member of {list}"));
    warn_of_weak_values(&*server.host, &executor.control().config);
    if control.is_replica() {
        // The next handshake says that it shares the configuration.
        server.replication.close_link();
    } else if let Some(shared) = SharedConfig::of(server) {
        shared.expect_founding();
    }
    server.host.wake_control();
}

pub(crate) fn warn_of_weak_values(host: &dyn platform::Host, config: &Config) {
    let (topic, kind) = if config.cluster.enabled { ("Cluster", "named cluster") } else { ("Group", "group") };
    for name in config.weaker_than_group_defaults() {
        let value = config::directives::find(name.as_bytes()).map_or_default(|it| it.show(config));
        let value = String::from_utf8_lossy(&value);
        host.log(LogLevel::Warning, &format!("{topic}: '{name} {value}' is weaker than the default of a {kind}"));
    }
}

/// None of the directives that a member sets has an effect outside the node.
pub(super) fn configure(executor: &mut Executor<'_>, change: impl FnOnce(&mut Config)) {
    let old = executor.control().config.clone();
    let mut config = Config::clone(&old);
    change(&mut config);
    executor.server.host.membership_changed(config.membership.is_some());
    let changed = config::directives::all().filter(|directive| !directive.same(&old, &config)).collect();
    // It fails only for a new `dir`. A directory that cannot be written shows in the status of the AOF.
    let _ = moves::follow(executor.server, &old, &config, Ok(()));
    reconfigure::publish(executor, Update { config, changed });
}
