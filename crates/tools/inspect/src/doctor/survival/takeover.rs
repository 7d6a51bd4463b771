//! Whether one replica would be promoted, and would then serve the clients of its primary.
//!
//! Replication copies data and functions, but neither users nor settings. Only what a replica lacks counts as a difference.

use std::collections::BTreeMap;
use std::fmt;

use discovery::Unready;

use crate::acl::User;
use crate::durability;
use crate::picture::Server;
use crate::text::{shell_word, shown};

/// Why a replica would not take over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    Down,
    PriorityZero,
    NoFailover,
    NotInSync,
    Unready(Unready),
    /// The Sentinels' user may not run these commands of a promotion.
    Forbidden {
        user: String,
        commands: Vec<&'static str>,
    },
}

/// A clause to follow the replica's name.
impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Obstacle::Down => "is down",
            Obstacle::PriorityZero => "has replica-priority 0",
            Obstacle::NoFailover => "has cluster-replica-no-failover yes",
            Obstacle::NotInSync => "is outside the in-sync set",
            Obstacle::Forbidden { user, commands } => {
                return write!(f, "does not let the Sentinels' user {} run {}", shown(user), commands.join(", "));
            }
            Obstacle::Unready(why) => return f.write_str(&shown(&why.to_string())),
        })
    }
}

/// What clients of the primary would miss on a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// `rules` are the arguments of `ACL SETUSER` that repair it, for a shell.
    User {
        name: String,
        lack: Lack,
        rules: String,
    },
    Setting {
        name: &'static str,
        primary: String,
        replica: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    Missing,
    Disabled,
    Password,
    Permissions,
}

/// Stands for a password in a command. A shell rejects it if it is not replaced.
const PASSWORD: &str = r"\><password>";

/// Whether the value on a replica, which differs from the primary's, would fail clients.
type Fails = fn(primary: &Server, wanted: &str, actual: &str) -> bool;

const SETTINGS: &[(&str, Fails)] = &[
    ("port", is_turned_off),
    ("tls-port", is_turned_off),
    ("tls-auth-clients", |primary, _, actual| primary.config.number("tls-port") > 0 && actual == "yes"),
    ("protected-mode", |primary, _, actual| actual == "yes" && has_open_default(primary)),
    ("databases", |primary, wanted, actual| !primary.is_in_cluster() && is_lower(primary, wanted, actual)),
    ("cluster-databases", |primary, wanted, actual| primary.is_in_cluster() && is_lower(primary, wanted, actual)),
    ("maxmemory", |primary, wanted, actual| actual != "0" && (wanted == "0" || is_lower(primary, wanted, actual))),
    ("maxmemory-policy", |primary, _, _| primary.info.number("maxmemory") > 0),
    ("maxclients", |primary, _, actual| is_lower(primary, primary.info.text("connected_clients"), actual)),
    ("proto-max-bulk-len", is_lower),
    // `A` stands for several classes of events.
    ("notify-keyspace-events", |_, wanted, actual| {
        wanted.chars().any(|flag| !(actual.contains(flag) || actual.contains('A') && "g$lshzxetd".contains(flag)))
    }),
];

fn is_turned_off(_: &Server, _: &str, actual: &str) -> bool {
    actual == "0"
}

fn is_lower(_: &Server, wanted: &str, actual: &str) -> bool {
    matches!((wanted.parse::<u64>(), actual.parse::<u64>()), (Ok(wanted), Ok(actual)) if actual < wanted)
}

fn has_open_default(server: &Server) -> bool {
    users(server).any(|user| user.name == "default" && user.is_on && user.is_nopass)
}

fn users(server: &Server) -> impl Iterator<Item = User<'_>> {
    server.users.iter().filter_map(|line| User::parse(line))
}

/// Whether its users and settings could be read.
pub fn is_comparable(server: &Server) -> bool {
    !server.users.is_empty() && !server.config.is_empty()
}

/// Whether the Sentinels are told never to promote it.
pub fn by_priority(replica: &Server) -> Option<Obstacle> {
    // INFO also shows 0 for a replica outside the in-sync set.
    let reported = || replica.info.get("slave_priority").filter(|_| !replica.info.is("durability_member", "0"));
    (replica.config.get("replica-priority").or_else(reported) == Some("0")).then_some(Obstacle::PriorityZero)
}

/// Whether its ACL keeps the Sentinels from promoting it. Those of Redis and Valkey need every command of their transaction
/// (`needs_all`). Rubellite's sends the commands one by one if the transaction is refused.
pub fn by_acl(replica: &Server, needs_all: bool) -> Option<Obstacle> {
    let (user, commands) = replica.denied_to_sentinels.clone()?;
    (needs_all || commands.contains(&"slaveof")).then_some(Obstacle::Forbidden { user, commands })
}

/// What keeps a replica from taking over at present.
pub fn obstacle(primary: &Server, replica: &Server) -> Option<Obstacle> {
    if durability::is_primary(&primary.info) && !durability::has_member(&primary.info, &replica.info) {
        return Some(Obstacle::NotInSync);
    }
    replica.readiness().err().map(Obstacle::Unready)
}

pub fn differences(primary: &Server, replica: &Server) -> Vec<Difference> {
    let own: Vec<User<'_>> = users(replica).collect();
    let wanted = users(primary).filter(|user| user.is_on && !own.is_empty());
    let users = wanted.flat_map(|user| user_differences(&user, own.iter().find(|own| own.name == user.name)));
    let settings = SETTINGS.iter().filter_map(|&(name, fails)| {
        let value = |server: &Server| server.config.get(name).or(server.info.get(name)).map(str::to_owned);
        let (wanted, actual) = (value(primary)?, value(replica)?);
        let fails = wanted != actual && fails(primary, &wanted, &actual);
        fails.then_some(Difference::Setting { name, primary: wanted, replica: actual })
    });
    users.chain(settings).collect()
}

/// What each server lacks of the users that are enabled on any of them. The most common definition of a user counts as right.
pub fn unshared_users<'s>(servers: &[&'s Server]) -> Vec<(&'s Server, Difference)> {
    let readable = servers.iter().filter(|server| !server.users.is_empty());
    let all: Vec<(&Server, Vec<User<'_>>)> = readable.map(|server| (*server, users(server).collect())).collect();
    let mut variants: BTreeMap<&str, Vec<(&User<'_>, usize)>> = BTreeMap::new();
    for user in all.iter().flat_map(|(_, users)| users).filter(|user| user.is_on) {
        let known = variants.entry(user.name).or_default();
        match known.iter_mut().find(|(other, _)| user_differences(other, Some(user)).is_empty()) {
            Some((_, count)) => *count += 1,
            None => known.push((user, 1)),
        }
    }
    let mut lacks = Vec::new();
    // A tie must not end in advice to remove a password.
    for (wanted, _) in
        variants.values().filter_map(|it| it.iter().max_by_key(|(user, count)| (*count, !user.is_nopass)))
    {
        for (server, own) in &all {
            let differences = user_differences(wanted, own.iter().find(|own| own.name == wanted.name));
            lacks.extend(differences.into_iter().map(|difference| (*server, difference)));
        }
    }
    lacks
}

fn user_differences(wanted: &User<'_>, actual: Option<&User<'_>>) -> Vec<Difference> {
    let login = if wanted.is_nopass { "nopass" } else { PASSWORD };
    let permissions = wanted.permissions.iter().map(|rule| shell_word(rule)).collect::<Vec<_>>().join(" ");
    let difference = |lack, rules: String| Difference::User { name: wanted.name.to_owned(), lack, rules };
    let Some(actual) = actual else {
        // A user without a password logs in with a certificate.
        let login = if wanted.is_nopass || !wanted.passwords.is_empty() { login } else { "resetpass" };
        return vec![difference(Lack::Missing, format!("on {login} {permissions}"))];
    };
    let accepts_login = wanted.is_nopass == actual.is_nopass && wanted.passwords.is_subset(&actual.passwords);
    let clear = if actual.permissions.iter().any(|rule| rule.starts_with('(')) { " clearselectors" } else { "" };
    let lacks = [
        (!actual.is_on).then(|| difference(Lack::Disabled, "on".to_owned())),
        (!accepts_login).then(|| difference(Lack::Password, login.to_owned())),
        (!wanted.has_permissions_of(actual))
            .then(|| difference(Lack::Permissions, format!("resetkeys resetchannels{clear} {permissions}"))),
    ];
    lacks.into_iter().flatten().collect()
}
