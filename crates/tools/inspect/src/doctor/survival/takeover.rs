//! Whether one replica would be promoted.

use std::fmt;

use command::registry::Mode;
use discovery::Unready;

use super::logins;
use crate::durability;
use crate::picture::Server;
use crate::text::shown;

/// Why a replica would not take over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    Down,
    PriorityZero,
    NoFailover,
    NotInSync,
    Unready(Unready),
    /// The Sentinels' user lacks these ACL rules for a promotion.
    Forbidden {
        user: String,
        rules: Vec<String>,
    },
    /// No Sentinel could log in anew and promote it.
    RefusesSentinels,
}

/// A clause to follow the replica's name.
impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Obstacle::Down => "is down",
            Obstacle::PriorityZero => "has replica-priority 0",
            Obstacle::NoFailover => "has cluster-replica-no-failover yes",
            Obstacle::NotInSync => "is outside the in-sync set",
            Obstacle::RefusesSentinels => "would refuse the login or the commands of its Sentinels",
            Obstacle::Forbidden { user, rules } => {
                return write!(f, "does not grant the Sentinels' user {} {}", shown(user), rules.join(" "));
            }
            Obstacle::Unready(why) => return f.write_str(&shown(&why.to_string())),
        })
    }
}

/// Whether its users and settings could be read.
pub fn is_comparable(server: &Server) -> bool {
    !server.users.is_empty() && !server.config.is_empty()
}

/// Whether the ACL keeps every connected Sentinel from promoting it. `needs_all` is as for [`logins::promotion`].
pub fn by_acl(replica: &Server, needs_all: bool) -> Option<Obstacle> {
    let names = logins::sentinel_users(replica);
    let users = replica.acl_users().filter(|user| names.contains(user.name));
    let missing = users.map(|user| (user.name, user.missing_rules(Mode::Server, logins::promotion(needs_all))));
    let (user, rules) = missing.min_by_key(|(_, rules)| rules.len())?;
    (!rules.is_empty()).then(|| Obstacle::Forbidden { user: user.to_owned(), rules })
}

/// What keeps a replica from taking over at present.
pub fn obstacle(primary: &Server, replica: &Server) -> Option<Obstacle> {
    if durability::is_primary(&primary.info) && !durability::has_member(&primary.info, &replica.info) {
        return Some(Obstacle::NotInSync);
    }
    replica.readiness().err().map(Obstacle::Unready)
}
