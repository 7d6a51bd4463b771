//! `migrateFrom`: until the cutover, the first server replicates another Redis, and any further servers replicate the first.

use std::collections::BTreeMap;

use discovery::Fields;

use super::directives::Directives;
use super::secrets::Secrets;
use crate::names::PORT;
use crate::observed::Observed;
use crate::problem::{Cause::InvalidSpec, Problem};
use crate::resource::Migration;

/// The [origin](super::secrets::State::origin) of data that were moved in.
pub const ORIGIN: &str = "migration";

/// The source's directives that the cutover changes, and their values after it.
pub const LIMITS: [&str; 2] = ["min-replicas-to-write", "min-replicas-max-lag"];
pub const FENCE: [u64; 2] = [1_000_000, 10];

pub fn limits(source: &Fields) -> [u64; 2] {
    LIMITS.map(|name| source.number(name))
}

/// A lag of 0 disables the limit.
pub fn is_fenced(source: &Fields) -> bool {
    matches!(limits(source), [replicas, lag] if replicas >= FENCE[0] && lag > 0)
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
    /// Those and `replicaof`, for its configuration file.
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
        let directives = values.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let lines = format!("{}replicaof {} {}\n", file.text(), source.host, source.port);
        Ok(Following { source, directives, lines })
    }
}

/// Whether the primary has been a replica. With an image that knows no migrations, it starts as an empty primary.
pub fn is_promoted(observed: &Observed) -> bool {
    observed.primaries().any(|primary| primary.report.info.text("master_replid2").contains(|digit| digit != '0'))
}
