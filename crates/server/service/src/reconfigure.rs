//! Puts another configuration or other users into effect, for a command or for the shared configuration. The executor
//! holds the global lock.

use std::sync::Arc;

use acl::{UserId, Users, allows_channel};
use config::{Config, Effect, Update};
use node::persistence::{moves, saving};
use node::run::Executor;
use node::server::LogLevel;
use session::pubsub::Kind;
use session::{Client, ClientKind};

/// Publishes a configuration that the process has already followed ([`platform::Process::config_changed`]).
pub(crate) fn publish(executor: &mut Executor<'_>, update: Update) {
    let (server, control, config) = (executor.server, executor.control(), Arc::new(update.config));
    crate::durability::takeover::configure(executor, &config);
    executor.publish_control(|control| *control = control.with_config(config.clone()));
    crate::durability::takeover::apply(executor);
    if server.persistence.recovery.configure(&control.config, &config) {
        executor.await_files(server.files.submit(|server| server.persistence.recovery.flush_unless_stalled()));
    }
    for directive in update.changed {
        take(executor, directive.effect, &config);
    }
    if moves::changes_aof(&control.config, &config) {
        executor.await_files(server.files.submit(|server| server.persistence.aof.catch_up()));
    }
    if let Some(node) = &server.cluster {
        node.with(|machine, out| machine.configure(node.now(), node::cluster::settings(&config), out));
        node::cluster_actions::carry_out(executor);
    }
    server.stats.configure(&config);
    server.clients.memory.configure(&config);
    let most_tracked = config.clients.tracking_table_max_keys;
    if most_tracked > 0 && server.engine.tracked().keys() as u64 > most_tracked {
        executor.drop_tracked(most_tracked);
    }
    // Timeouts and limits of clients are looked at again.
    server.recheck();
}

/// Carries out the part of an effect that concerns the node.
fn take(executor: &mut Executor<'_>, effect: Effect, config: &Config) {
    let server = executor.server;
    match effect {
        Effect::AppendOnly => {
            if !config.aof.appendonly {
                return server.persistence.stop_rewrites();
            }
            // What had happened to the former append-only file says nothing of the new one.
            server.aof_sync.set_failure(None);
            executor.publish_control(|control| (control.aof_failed, control.aof_unsynced) = (None, None));
            // An append-only file is worth nothing before it has a base.
            if executor.in_exec() || saving::begin_rewrite(executor).is_err() {
                server.host.log(LogLevel::Notice, log_text::aof::SCHEDULED);
                server.persistence.schedule_rewrite();
            }
        }
        Effect::Password => executor.publish_control(|control| {
            let password = config.security.requirepass.as_deref();
            control.users = Arc::new(control.users.with_default_password(password));
        }),
        Effect::MemberPassword => {
            executor.publish_control(|control| {
                control.users = Arc::new(node::users::with_member(&control.users, config));
            });
            // The baseline records a retired one.
            executor.await_files(server.files.thread.request());
            config.member_password_warning().into_iter().for_each(|text| server.host.log(LogLevel::Warning, text));
        }
        // What a smaller backlog does not hold is gone for replicas that come from now on.
        Effect::Backlog => server.journal.set_backlog_size(config.replication.repl_backlog_size),
        Effect::Guard => {
            if config.replication.sentinel_guard_ms == 0 {
                executor.observe(authority::Evidence::RoleConfirmed);
            }
        }
        Effect::Read
        | Effect::Restart
        | Effect::None(_)
        | Effect::Listeners
        | Effect::Tls
        | Effect::Keepalive
        | Effect::ZeroCopy
        | Effect::Descriptors
        | Effect::Directory
        | Effect::Log
        | Effect::CrashReports
        | Effect::Watchdog
        | Effect::Title
        | Effect::AofGarbage => {}
    }
}

/// Publishes other users, and closes the clients that they would not admit. The `caller` gets its reply first.
pub(crate) fn replace_users(executor: &mut Executor<'_>, mut caller: Option<&mut Client>, users: Users) {
    let (server, before, users) = (executor.server, executor.control().users.clone(), Arc::new(users));
    executor.publish_control(|control| control.users = users.clone());
    for info in server.clients.connected.all() {
        let name = info.texts.lock().user.clone();
        let (Some(old), new) = (before.named(&name), users.named(&name)) else { continue };
        let stays = match new {
            _ if info.kind() == ClientKind::Primary => true,
            None => false,
            Some(_) if info.kind() != ClientKind::PubSub => true,
            Some(new) => new.channels_left(old).is_none_or(|left| keeps_channels(executor, info.id, &left)),
        };
        if stays {
            continue;
        }
        if let Some(caller) = caller.as_deref_mut().filter(|caller| caller.id() == info.id) {
            if new.is_none() {
                server.clients.become_user(caller, UserId::DEFAULT, acl::DEFAULT_USER);
                caller.auth.set(false);
            }
            caller.close_after_reply = true;
        } else {
            server.kill(&info);
        }
    }
}

/// Whether all that a client has subscribed to is allowed.
fn keeps_channels(executor: &Executor<'_>, client: u64, allowed: &[Vec<u8>]) -> bool {
    [Kind::Channel, Kind::Pattern, Kind::Shard].into_iter().all(|kind| {
        let subscribed = executor.server.pubsub.of_client(kind, client);
        subscribed.iter().all(|channel| allows_channel(allowed, channel, kind == Kind::Pattern))
    })
}
