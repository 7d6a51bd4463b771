//! `migrateFrom`: until the cutover, the first server replicates another Redis, and any further servers replicate the first.

use std::collections::BTreeMap;

use discovery::Fields;

use super::directives::Directives;
use super::secrets::{Secrets, State, hash};
use crate::names::PORT;
use crate::observed::Observed;
use crate::problem::Cause::{InvalidSpec, MigrationFailing, MigrationRefused};
use crate::problem::Problem;
use crate::resource::Migration;

/// The [origin](super::secrets::State::origin) of data that were moved in.
pub const ORIGIN: &str = "migration";

/// The source's directives that the cutover changes.
pub const LIMITS: [&str; 2] = ["min-replicas-to-write", "min-replicas-max-lag"];
/// The directive with which the first server keeps its data if the source loses them.
const GUARD: &str = "repl-sync-guard";
/// A fence demands at least this many replicas.
const FENCED: u64 = 1_000_000;

/// The values of [`LIMITS`] after the cutover of the resource with this UID. They identify it, because several can follow one source.
pub fn fence(uid: &str) -> [u64; 2] {
    let digest = u64::from_str_radix(&hash(uid)[..7], 16).expect("a hash is hexadecimal");
    [FENCED + digest, 10]
}

pub fn limits(source: &Fields) -> [u64; 2] {
    LIMITS.map(|name| source.number(name))
}

/// Whether any resource has fenced the source. A lag of 0 disables the limit.
pub fn is_fenced(source: &Fields) -> bool {
    matches!(limits(source), [replicas, lag] if replicas >= FENCED && lag > 0)
}

/// The command with which a person lets the source accept writes again.
pub fn unfence_command(state: &State) -> String {
    let [replicas, lag] = state.source_limits.unwrap_or([0, 10]);
    format!("CONFIG SET {} {replicas} {} {lag}", LIMITS[0], LIMITS[1])
}

/// Whether the source has neither the history in which it had keys, nor has loaded any from a file.
pub fn has_started_over(source: &Fields, state: &State) -> bool {
    let has_loaded =
        source.number("rdb_last_load_keys_loaded") > 0 || source.is("aof_enabled", "1") && source.keys() > 0;
    // A primary also takes a new replication ID when it frees its backlog, after `repl-backlog-ttl` without a replica.
    let has_kept_running = source.keys() > 0 && state.source_process.as_ref().is_some_and(|id| source.is("run_id", id));
    let is_lost = |id: &String| !source.is("master_replid", id) && !source.is("master_replid2", id);
    let may_have_data = has_loaded || has_kept_running || source.is("loading", "1");
    state.source_history.as_ref().is_some_and(is_lost) && !may_have_data
}

/// Updates [`State::source_history`]. Redis chooses a new ID for its first replica, so one counts only once a server
/// has it too.
pub fn record_history(state: &mut State, observed: &Observed) {
    let is_copied = |source: &Fields| {
        let id = source.get("master_replid");
        id.is_some() && observed.servers().any(|it| it.report.info.get("master_replid") == id)
    };
    let source = observed.source.iter().flatten().find(|it| it.keys() > 0 && !has_started_over(it, state));
    if !state.is_following {
        (state.source_history, state.source_process) = (None, None);
    } else if let Some(source) = source.filter(|it| is_copied(it)) {
        state.source_history = source.get("master_replid").map(str::to_owned);
        state.source_process = source.get("run_id").map(str::to_owned);
    }
}

/// The field of the source's report that says whether its Sentinels call their group as this resource is called.
pub const SAME_GROUP: &str = "has_same_sentinel_group";

/// The data of a fenced source lack the writes since its cutover.
pub fn fenced_earlier(host: &str, state: &State) -> Problem {
    MigrationRefused.with(format!(
        "{host} refuses writes since an earlier cutover, so its data may be stale. To use it anyway, send it {}",
        unfence_command(state)
    ))
}

/// Nothing is created until the source has passed this, so `migrateFrom` can still be removed.
pub fn check_source(host: &str, state: &State, observed: &Observed) -> Result<(), Problem> {
    let name = &observed.names.resource;
    match observed.source.as_ref().filter(|_| !state.is_following) {
        Some(Err(cause)) => Err(MigrationFailing.with(format!("cannot use {host}: {cause}"))),
        Some(Ok(report)) if is_fenced(report) => Err(fenced_earlier(host, state)),
        // Their hello messages would be replicated, and ours would join them and monitor the source for good.
        Some(Ok(report)) if report.is(SAME_GROUP, "1") => Err(MigrationRefused
            .with(format!("the Sentinels of {host} call their group {name}. Give the resource another name"))),
        _ => Ok(()),
    }
}

/// The server from which the data come.
#[derive(Clone)]
pub struct Source {
    pub host: String,
    pub port: u16,
    pub tls: bool,
    /// Empty for the default user.
    pub user: String,
    pub password: String,
}

impl Source {
    pub fn new(migration: &Migration, secrets: &Secrets) -> Result<Source, Problem> {
        let is_plain = migration.host.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c));
        InvalidSpec
            .unless(is_plain && !migration.host.is_empty(), "migrateFrom.host must be a host name or an IP address")?;
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        let (user, password) = match &migration.credentials_secret {
            Some(name) => {
                (text(secrets.key(name, "username").unwrap_or_default()), text(secrets.key(name, "password")?))
            }
            None => Default::default(),
        };
        let port = migration.port.and_then(|port| port.try_into().ok()).unwrap_or(PORT);
        Ok(Source { host: migration.host.clone(), port, tls: migration.tls, user, password })
    }
}

/// A migration that has not been cut over.
pub struct Following {
    pub source: Source,
    /// The run-time directives in which the first server differs from the others.
    pub directives: BTreeMap<String, String>,
    /// Those but [`GUARD`], and `replicaof`, for its configuration file.
    pub lines: String,
}

impl Following {
    pub fn new(source: Source) -> Result<Following, Problem> {
        let values = [
            ("primaryuser", &*source.user),
            ("primaryauth", &*source.password),
            ("tls-replication", if source.tls { "yes" } else { "no" }),
            // The source's Sentinels must not offer it to their clients.
            ("replica-announced", "no"),
            ("durability", "async"),
        ];
        let mut file = Directives::default();
        values.iter().try_for_each(|(name, value)| file.set(name, value))?;
        // `pod-init` adds the guard to the file.
        let directives = values.into_iter().chain([(GUARD, "yes")]);
        let directives = directives.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let lines = format!("{}replicaof {} {}\n", file.text(), source.host, source.port);
        Ok(Following { source, directives, lines })
    }
}

/// Whether the primary has been a replica.
pub fn is_promoted(observed: &Observed) -> bool {
    observed.primaries().any(|primary| primary.report.info.text("master_replid2").contains(|digit| digit != '0'))
}
