//! What a running server reports to the check of its next start, and the rules by which that start must not be worse.
//!
//! Each rule refuses only a change for the worse, so a restart can still repair a server.

use std::path::Path;

use acl::Users;
use config::directives::memory::MaxmemoryPolicy;
use config::directives::tls::AuthClients;
use config::{Config, directives};
use keyspace::shadow::Layer;
use node::control::Control;
use node::server::{Server, counted_memory};
use operate::refusal::Refusal;
use platform::disk;

use super::facts::{Facts, Lines, PRIMARY, REPLICA};
use super::listeners::{Listener, Port};
use super::peer_check::{self, Visit};
use super::tls::keys;
use super::{aof_databases, clients};

/// The directives that choose the data files, each with the one that must be `yes` for it to matter.
const DATA_FILES: [(&str, Option<&str>); 7] = [
    ("dir", None),
    ("dbfilename", None),
    ("appendonly", None),
    ("appenddirname", Some("appendonly")),
    ("appendfilename", Some("appendonly")),
    ("cluster-enabled", None),
    ("cluster-config-file", Some("cluster-enabled")),
];
const SOCKET: &str = "unixsocket";
const PASSWORD: &str = "member-password";
const AUTHORITIES: &str = "authorities";
const PEER: &str = "peer";

pub struct Running {
    facts: Facts,
    /// These also have directives and ports under their own names, and lists.
    pub lines: Lines,
}

fn show(config: &Config, name: &str) -> Vec<u8> {
    directives::find(name.as_bytes()).expect("a directive").show(config)
}

fn needs_password(users: &Users) -> bool {
    !(users.default_user().on && users.default_user().nopass)
}

fn needs_certificate(config: &Config) -> bool {
    config.network.port == 0 && config.tls.port != 0 && config.tls.auth_clients == AuthClients::Yes
}

fn needed_replicas(config: &Config) -> u32 {
    if config.replication.min_replicas_max_lag == 0 { 0 } else { config.replication.min_replicas_to_write }
}

impl Running {
    /// It waits for the server's peers. `caller` is the ID of the client that has asked for the check.
    pub fn encode(server: &Server, caller: u64) -> Vec<u8> {
        let (control, files, mut lines) =
            (server.control.load().clone(), server.files.stored.lock().clone(), Lines::default());
        for name in DATA_FILES.map(|(name, _)| name).into_iter().chain([SOCKET, PASSWORD]) {
            lines.add(name, [show(&control.config, name)]);
        }
        lines.add(AUTHORITIES, keys().shared_authorities());
        peer_check::survey(&control).iter().for_each(|visit| lines.add(PEER, visit.encode()));
        for port in Port::ALL {
            lines.add(port.name(), [port.wanted(&control.config).map_or(0, |listener| listener.number).to_string()]);
        }
        clients::describe(server, caller, &mut lines);
        let mut counts = server.engine.counts();
        counts.retain(|db, it| it.keys > 0 && Layer::of(*db, control.env.databases.into()) == Layer::Keys);
        let (keys, expires) = counts.values().fold((0, 0), |sums, it| (sums.0 + it.keys, sums.1 + it.expires));
        let bytes = counted_memory::stored(server);
        let facts = Facts {
            role: Some(if control.is_replica() { REPLICA } else { PRIMARY }.to_owned()),
            needs_password: Some(needs_password(&control.users)),
            files_need_password: Some(needs_password(&files.users)),
            needs_certificate: Some(needs_certificate(&control.config)),
            maxmemory: Some(control.config.memory.maxmemory),
            files_maxmemory: Some(files.config.memory.maxmemory),
            files_min_replicas: Some(needed_replicas(&files.config)),
            replicas: (!control.is_replica()).then(|| server.replication.replica_count() as u32),
            databases: Some(control.env.databases),
            databases_used: Some(counts.keys().last().map_or(0, |db| db.index() + 1)),
            memory: Some(bytes),
            memory_without_ttl: (u128::from(bytes) * keys.saturating_sub(expires) as u128 / keys.max(1) as u128)
                .try_into()
                .ok(),
        };
        facts.add_to(&mut lines);
        lines.encode()
    }

    pub fn decode(text: &[u8]) -> Running {
        let lines = Lines::decode(text);
        Running { facts: Facts::of(&lines), lines }
    }

    pub fn may_listen_on(&self, listener: &Listener) -> bool {
        self.lines.get(listener.port.name()).is_none()
            || Port::ALL.iter().any(|port| self.lines.parse(port.name()) == Some(listener.number))
    }

    pub fn may_have_socket(&self, path: &Path) -> bool {
        self.lines.get(SOCKET).is_none_or(|own| disk::path(own).canonicalize().ok() == path.canonicalize().ok())
    }

    /// Fails if the `next` server would be worse than this one, apart from its clients and [its role](Running::compare_role).
    pub fn compare(&self, next: &Server) -> Result<(), (Refusal, String)> {
        let (control, files) = (next.control.load().clone(), next.files.stored.lock().clone());
        self.compare_data(&control).map_err(Refusal::Data.with())?;
        // An edit of the files replaces the shared value soon after the start.
        let is_edited = self.facts.files_maxmemory != Some(files.config.memory.maxmemory);
        let limit = if is_edited { &files.config } else { &control.config }.memory.maxmemory;
        self.compare_memory(limit, control.config.memory.maxmemory_policy).map_err(Refusal::Data.with())?;
        self.compare_replicas(needed_replicas(&control.config), needed_replicas(&files.config))
            .map_err(Refusal::Replication.with())?;
        // A member that has lost the shared users admits no client until it has them again.
        let is_open = !needs_password(&control.users) && !control.lacks_users
            || self.facts.files_need_password == Some(true) && !needs_password(&files.users);
        self.compare_login(is_open, &control.config).map_err(Refusal::Open.with())?;
        self.compare_credentials(&control.config).map_err(Refusal::Replication.with())
    }

    fn compare_data(&self, next: &Control) -> Result<(), String> {
        for (name, switch) in DATA_FILES {
            let matters = switch.is_none_or(|switch| self.lines.get(switch) == Some(b"yes"));
            if matters && self.lines.get(name).is_some_and(|value| value != show(&next.config, name)) {
                return Err(format!(
                    "a start would read other data files, because {name} would change. Correct the configuration, or \
                     run CONFIG REWRITE"
                ));
            }
        }
        let name = if next.config.cluster.enabled { "cluster-databases" } else { "databases" };
        if let Some(used) = self.facts.databases_used.filter(|used| *used > next.env.databases.into()) {
            return Err(format!("database {} has keys, so {name} must be at least {used}", used - 1));
        }
        if !next.config.aof.appendonly || self.facts.databases.is_none_or(|it| it <= next.env.databases) {
            return Ok(());
        }
        let why = match aof_databases::highest(&next.config) {
            Ok(db) if db < next.env.databases.into() => return Ok(()),
            Ok(db) => format!("still has writes to database {db}"),
            Err(_) => "cannot be read".to_owned(),
        };
        Err(format!("{name} would fall, but the AOF {why}. Run BGREWRITEAOF, and let it finish"))
    }

    /// Fails if the server would lose its place among the others. Members and cluster nodes have their role in a state file.
    pub fn compare_role(&self, next: &Config) -> Result<(), (Refusal, String)> {
        if let Some(address) = next.member_address().filter(|it| it.port != next.link_port())
            && let Some(port) =
                [Port::Plain, Port::Tls].iter().find(|it| self.lines.parse(it.name()) == Some(address.port))
        {
            return Err((
                Refusal::Replication,
                format!("{} would change, but the group lists this member as {address}", port.name()),
            ));
        }
        let (kind, why) = match (self.facts.role.as_deref(), &next.replication.replicaof) {
            _ if next.membership.is_some() || next.cluster.enabled => return Ok(()),
            (Some(PRIMARY), Some(_)) => {
                (Refusal::Replication, "this primary would start as a replica, and discard its data")
            }
            (Some(REPLICA), None) => {
                (Refusal::NoReplicaof, "this replica would start as a primary, because replicaof is missing")
            }
            _ => return Ok(()),
        };
        Err((kind, format!("{why}. Run CONFIG REWRITE")))
    }

    fn compare_memory(&self, limit: u64, policy: MaxmemoryPolicy) -> Result<(), String> {
        let needed = match policy {
            MaxmemoryPolicy::Noeviction => self.facts.memory,
            _ if policy.is_volatile() => self.facts.memory_without_ttl,
            _ => None,
        };
        let is_lowered = limit != 0 && self.facts.maxmemory.is_some_and(|present| present == 0 || limit < present);
        let Some(needed) = needed.filter(|needed| is_lowered && *needed > limit) else { return Ok(()) };
        let [limit, needed] = [limit, needed].map(structures::number::human_bytes);
        Err(format!("maxmemory would fall to {limit}, but {needed} cannot be evicted, so writes would fail"))
    }

    /// The first restart applies the edit of a shared value to all nodes, so no roll could stop before the writes do.
    fn compare_replicas(&self, shared: u32, of_files: u32) -> Result<(), String> {
        let is_edited = self.facts.files_min_replicas != Some(of_files);
        match self.facts.replicas.filter(|count| is_edited && (shared..of_files).contains(count)) {
            Some(count) => Err(format!(
                "min-replicas-to-write would rise to {of_files} on all nodes, but the primary has {count} replicas, so \
                 writes would fail"
            )),
            None => Ok(()),
        }
    }

    fn compare_login(&self, is_open: bool, next: &Config) -> Result<(), String> {
        let why = match () {
            () if is_open && self.facts.needs_password == Some(true) => {
                "a password, because neither requirepass nor a 'user default' line requires one"
            }
            () if is_open && self.facts.needs_certificate == Some(true) && !needs_certificate(next) => {
                "a certificate or a password, because port or tls-auth-clients would change"
            }
            () => return Ok(()),
        };
        Err(format!("a start would admit clients without {why}. Correct the configuration, or run CONFIG REWRITE"))
    }

    fn compare_credentials(&self, next: &Config) -> Result<(), String> {
        let visits = Vec::from_iter(self.lines.all(PEER).filter_map(Visit::decode));
        let is_repair = peer_check::compare(&visits, next)?;
        // A peer need not verify the certificate of a caller, so a visit does not show whether it would accept this one.
        let authorities = self.lines.all(AUTHORITIES).next().filter(|all| !all.is_empty());
        if authorities.is_some()
            && let Some(why) = keys().rejection(authorities.filter(|_| !is_repair && !visits.is_empty()))
        {
            return Err(why);
        }
        let (present, accepted) = (self.lines.get(PASSWORD).unwrap_or_default(), show(next, PASSWORD));
        let is_space = |byte: &u8| *byte == b' ';
        let is_kept = present.split(is_space).any(|it| accepted.split(is_space).any(|word| word == it));
        if !present.is_empty() && !is_kept && !is_repair {
            return Err(format!("a start would accept no present {PASSWORD}, so the node could not rejoin"));
        }
        Ok(())
    }
}
