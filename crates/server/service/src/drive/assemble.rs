//! A server is put together: of its configuration, and of what its files say.

use std::sync::Arc;

use acl::Declared;
use command::registry::{Mode, Registry};
use config::Config;
use node::clock::CheckedClock;
use node::cluster::ClusterNode;
use node::control::{Control, Role};
use node::server::Server;
use node::server::files::Stored;
use node::users;
use persistence::aof::outlasts_failures;
use persistence::load::LoadError;
use platform::Platform;
use platform::disk_monitor::DiskMonitor;

use super::recover;
use crate::group::Opening;
use crate::revocations::Revocations;
use crate::shared::SharedConfig;
use crate::{commands, named_cluster};

/// Executors of threads without clients, by their place behind the I/O threads. The control thread has the first two.
pub const LINK: usize = 2;
/// The thread that loads at the start, and then writes snapshots.
pub const SNAPSHOTS: usize = 3;
/// The thread that takes the archive's bases.
pub const ARCHIVE: usize = 4;
/// The thread that hashes the data for comparisons.
pub const COMPARE: usize = 5;
/// The thread for the links of an active-active site, which other servers do not have.
pub const SITE: usize = 6;
/// How many there are without it.
const EXECUTORS: usize = 6;

/// What is known of a server before there is one.
pub struct Parts {
    /// As its process has taken it.
    pub config: Arc<Config>,
    /// The users that it declares.
    pub declared: Vec<Declared>,
    /// Its commands; they say whether it is a Sentinel.
    pub registry: Registry,
    /// How many threads serve clients.
    pub threads: usize,
    /// Into how many shards the keyspace is divided: a power of two, normally [`shards_for`] the threads.
    pub shards: usize,
}

/// One shard for one thread, so that a turn takes one lock; else many for each thread, so that they seldom meet, even in
/// commands of ten keys. A shard without keys takes about a kilobyte.
pub fn shards_for(threads: usize) -> usize {
    if threads == 1 { 1 } else { (threads * 64).next_power_of_two().min(keyspace::ShardMap::MOST) }
}

/// Puts a server together. It has no data yet. The error is for the log.
pub fn assemble(parts: Parts, mut platform: Platform) -> Result<Server, String> {
    let Parts { mut config, declared, registry, threads, shards } = parts;
    if !config.challenges.has_secret() {
        Arc::make_mut(&mut config).challenges = challenge::Context::new(platform.host.secret());
    }
    let monitor = DiskMonitor::install(&mut platform);
    if registry.mode() == Mode::Server {
        crate::shared::stock::at_start(&mut config, &platform)?;
    }
    let is_named_cluster = config.cluster.name.is_some();
    let is_shard = is_named_cluster && named_cluster::was_durable(&config, &platform);
    let opening = (registry.mode() == Mode::Server).then(|| Opening::new(&mut config, is_shard, &platform));
    let opening = opening.transpose()?;
    crate::shared::member_password::at_start(&mut config, opening.is_some(), &platform)?;
    let users = users::at_start(&config, &declared, &registry, &platform)?;
    let stored = Stored { config, users: Arc::new(users) };
    let is_lost = opening.as_ref().is_some_and(Opening::has_lost_shared);
    let (shared, mut control) = SharedConfig::open(&stored, is_lost, &registry, &platform)?;
    let are_shared = shared.shares_users();
    let revocations =
        opening.is_some().then(|| Revocations::open(&stored.users, &mut control, are_shared, &registry, &platform));
    let group = opening.map(|it| it.finish(&mut control, &shared.value(), &registry, &platform)).transpose()?;
    if group.as_ref().is_some_and(|(group, _)| group.with(|it| it.membership().is_some_and(|it| it.is_standalone))) {
        shared.expect_founding();
    }
    group.iter().for_each(|(group, _)| group.update_fallback(&control.config));
    // The last directives may change what commands depend on.
    let control = control.with_config(control.config.clone());
    let has_data = registry.mode() == Mode::Server;
    if has_data {
        platform.disk.keep_reserve(control.config.aof.appendonly && outlasts_failures(&control.config));
    }
    let mut server = build(control, registry, (threads, shards), &platform, monitor)?;
    if is_named_cluster {
        named_cluster::check_start(&server.control.load(), &platform).map_err(|why| format!("Cluster: {why}"))?;
        server.features.attach(Arc::new(named_cluster::lost_slots::LostSlots::default()));
    }
    let is_alone = named_cluster::is_alone(&server.control.load());
    if is_alone && is_lost {
        // It fails, and says how to replace the file.
        SharedConfig::open(&stored, false, &server.registry, &platform)?;
    }
    server.features.attach(Arc::new(shared));
    revocations.into_iter().for_each(|it| server.features.attach(Arc::new(it)));
    if let Some((group, damage)) = group {
        server.features.attach(Arc::new(group));
        server.features.attach(Arc::new(crate::group::kills::Kills::default()));
        damage.filter(|_| !is_alone).into_iter().for_each(|damage| server.features.attach(Arc::new(damage)));
    }
    *server.files.stored.get_mut() = stored;
    let space = server.measure_space(&server.control.load().config);
    *server.files.space.get_mut() = space.filter(|_| has_data);
    if has_data {
        server.check_dir(&server.control.load().config);
    }
    Ok(server)
}

/// A server that only works on data. It ignores the state files of the working directory, which may be another's.
pub fn offline(config: Arc<Config>, registry: Registry, mut platform: Platform) -> Result<Server, String> {
    let monitor = DiskMonitor::install(&mut platform);
    // No locks are contended, and a command that runs alone visits every shard. So there are only enough to divide a load.
    // On a site every command runs alone.
    let shards = match platform.host.parallelism().threads {
        threads if threads == 1 || config.site.name.is_some() => 1,
        threads => 4 * threads.min(8).next_power_of_two(),
    };
    build(Control::new(config, Arc::default()), registry, (1, shards), &platform, monitor)
}

pub(super) fn build(
    mut control: Control,
    registry: Registry,
    (threads, shards): (usize, usize),
    platform: &Platform,
    monitor: Arc<DiskMonitor>,
) -> Result<Server, String> {
    let (config, has_data) = (control.config.clone(), registry.mode() == Mode::Server);
    let mut platform = platform.clone();
    let (clock, platform) = (CheckedClock::install(&mut platform), &platform);
    let member = config.cluster.enabled.then(|| ClusterNode::join(&config, platform)).transpose()?;
    (control.loading, control.recovering) = (has_data, has_data);
    if let Some(primary) = config.replication.replicaof.as_ref().filter(|_| has_data) {
        let host = String::from_utf8_lossy(&primary.host).into_owned();
        control.role = Role::Replica { host, port: primary.port, online: false };
    }
    control.cluster = member.as_ref().map(ClusterNode::view);
    named_cluster::restore_hostname(&mut control);
    let executors = threads + EXECUTORS + usize::from(config.site.name.is_some());
    let mut server = crate::features::attach(control, shards, platform, |control| {
        Server::new(control, threads, executors, shards, platform.clone(), registry, &commands::ALL)
    });
    server.features.attach(Arc::new(crate::group::port::GroupPort::default()));
    server.features.attach(Arc::new(crate::durability::levelling::Levelling::default()));
    server.cluster = member;
    server.clock = clock;
    server.files.monitor = monitor;
    platform.host.membership_changed(config.membership.is_some());
    crate::group::port::set_listed(&server, config.membership.is_some());
    Ok(server)
}

/// Loads what there is, and lets those go on who wait for data. `executor` is this thread's alone.
pub fn recover(server: &Server, executor: usize) -> Result<(), LoadError> {
    let offset = recover::recover(server, commands::table(), executor)?;
    server.recheck();
    if let Some(node) = &server.cluster {
        node.announce_data(offset);
        server.host.wake_control();
    }
    // The link to a primary begins only now.
    server.replication.wake_link();
    Ok(())
}
