//! Whether all nodes run supported releases, and have the same users, settings and functions, now and after a restart.

use super::Gravity::{Advice, Warning};
use super::{Case, Check, Look};
use crate::compare::{self, Difference, Drift};
use crate::doctor::survival::Risk;
use crate::picture::{Picture, Server};
use crate::text::{bytes, listed, shell_word, shown};

pub const CHECKS: &[Check] = &[
    Check {
        name: "old-release",
        gravity: Warning,
        title: "A node runs a release that is too old for this one",
        why: "Servers of this release refuse it as a replica, a member or a site, so a rolling upgrade would lose copies.",
        look: Look::Cases(|picture| {
            let case = |server: &Server| {
                let case = Case::new(shown(&format!("it runs Rubellite {}", server.unsupported_version()?)));
                Some(Case { place: server.address.to_string(), ..case }.say(discovery::release::advice() + "."))
            };
            picture.servers.iter().filter_map(case).collect()
        }),
    },
    Check {
        name: "replica-differs",
        gravity: Warning,
        title: "A replica would not serve the clients of its primary",
        why: "Clients that need these users, settings or commands would fail after a failover.",
        look: Look::Risk(|_, risk| of_replica(risk, |it| it.fails_clients() && !is_about(it, &["maxmemory"]))),
    },
    Check {
        name: "smaller-replica",
        gravity: Warning,
        title: "A replica has a lower maxmemory than its primary",
        why: "After a failover, it may evict keys or reject writes.",
        look: Look::Risk(|_, risk| of_replica(risk, |it| it.fails_clients() && is_about(it, &["maxmemory"]))),
    },
    Check {
        name: "replica-drifts",
        gravity: Warning,
        title: "A failover would change users or settings",
        why: "The replica's own would apply: a revoked password would work again, or data would be kept differently.",
        look: Look::Risk(|_, risk| of_replica(risk, |it| !it.fails_clients() && !is_about(it, CHECKED_ELSEWHERE))),
    },
    Check {
        name: "primaries-differ",
        gravity: Warning,
        title: "The primaries of a cluster have different users, settings or functions",
        why: "What a client may do, and what happens to its data, depends on the shard of its keys.",
        look: Look::Cases(primaries_differ),
    },
    Check {
        name: "unsaved-users",
        gravity: Warning,
        title: "Changes to users are not saved",
        why: "A restart undoes them: new users and passwords are gone, and revoked ones may work again.",
        look: Look::Data(|server| {
            let command = match server.config.get("aclfile")? {
                "" => server.info.get("config_file").filter(|file| !file.is_empty()).map(|_| "CONFIG REWRITE")?,
                _ => "ACL SAVE",
            };
            (server.info.is("acl_unsaved", "1") && !server.shares("users"))
                .then(|| Case::new("the users differ from those in its files").tell(server, command))
        }),
    },
    Check {
        name: "shared-config-failed",
        gravity: Warning,
        title: "A node cannot share its configuration",
        why: "It may miss changes to users and settings, or hold them up.",
        look: Look::Data(|server| {
            let status = server.info.get("shared_config_status").filter(|status| *status != "ok")?;
            Some(Case::new(format!("shared_config_status is {}", shown(status))).say("See the server's log."))
        }),
    },
    Check {
        name: "shared-config-off",
        gravity: Warning,
        title: "A node that may be a primary does not share the configuration",
        why: "It misses changes to users and settings, and would serve with its own.",
        look: Look::Member(|picture, server| {
            if server.shares_config() || !server.may_lead() || picture.is_standby(server) {
                return None;
            }
            let other = picture.data().find(|other| other.shares_config())?;
            let case = Case::new(format!("shared-config is off, and on at {}", shown(&other.address.to_string())));
            Some(case.say("Start it with shared-config yes. Redis and Valkey need replacing first."))
        }),
    },
    Check {
        name: "shared-config-local",
        gravity: Warning,
        title: "CONFIG SETLOCAL overrides shared directives on a node",
        why: "The node differs from the deployment, and a restart or a failover ends the override.",
        look: Look::Data(|server| {
            let names = server.info.get("shared_config_local").filter(|names| !names.is_empty())?;
            let remedy =
                "When the emergency is over, run CONFIG SET on this node with the values that all should have.";
            Some(Case::new(shown(&names.replace(',', ", "))).say(remedy))
        }),
    },
    Check {
        name: "disabled-user-enabled",
        gravity: Warning,
        title: "A user that a node's files turn off can log in",
        why: "The shared users override the files. After a move into a group, the first server's passwords still work.",
        look: Look::Data(|server| {
            let names = server.info.get("shared_config_enabled_users").filter(|names| !names.is_empty())?;
            let case = Case::new(shown(names)).say("Correct the files, or move the clients to other users and run:");
            Some(
                names
                    .split(' ')
                    .fold(case, |case, it| case.tell(server, &format!("ACL SETUSER {} off", shell_word(it)))),
            )
        }),
    },
    Check {
        name: "shared-config-overrides",
        gravity: Advice,
        title: "The shared configuration overrides lines of a node's files",
        why: "These lines have no effect. An edit applies only if the line matched the shared value before.",
        look: Look::Data(|server| {
            // After a host was replaced, `group` is listed until a restart, even if its line has been corrected.
            let items = server.info.get("shared_config_overrides")?.split(',').filter(|item| *item != "group");
            let items = Vec::from_iter(items).join(", ");
            let remedy = "Remove or correct the lines. To use the files again, run CONFIG UNSHARE with the name.";
            (!items.is_empty()).then(|| Case::new(shown(&items)).say(remedy))
        }),
    },
];

/// Directives whose difference on a replica another check reports, with its own consequences.
const CHECKED_ELSEWHERE: &[&str] =
    &["durability", "durability-min-copies", "durability-timeout", "group", "member-password", "replica-read-only"];

fn is_about(difference: &Difference, names: &[&str]) -> bool {
    matches!(difference, Difference::Setting { directive, .. } if names.contains(&directive.name))
}

fn of_replica(risk: Risk<'_>, applies: fn(&Difference) -> bool) -> Option<Case> {
    let Risk::Differs(shard, replica, difference) = risk else { return None };
    let server = replica.member.server.filter(|_| applies(difference) && !is_about(difference, &["shared-config"]))?;
    if let (Difference::Setting { directive, wanted, actual }, Some(primary)) = (difference, shard.primary.server)
        && server.profile.is(directive.name, actual)
        && !directive.flags.per_host
    {
        let reverse = Difference::Setting { directive, wanted: actual.clone(), actual: wanted.clone() };
        return Some(case(primary, &reverse, &format!("its replica {}, as in the profile", replica.member.name())));
    }
    Some(case(server, difference, &format!("its primary {}", shard.primary.name())))
}

fn primaries_differ(picture: &Picture) -> Vec<Case> {
    let Some(cluster) = picture.cluster() else { return Vec::new() };
    let is_primary = |id| cluster.node(id).is_some_and(|node| !node.is_replica());
    let mut primaries: Vec<_> = picture.data().filter(|it| it.myself().is_some_and(|it| is_primary(&it.id))).collect();
    primaries.sort_by_key(|server| &server.address);
    let mut outliers = compare::outliers(&primaries);
    outliers.retain(|(_, difference)| !is_about(difference, &["durability", "shared-config"]));
    // The outliers of one item are neighbours. Many nodes with the same difference get one case.
    let merged = |alike: &[(&Server, Difference)]| {
        let cases: Vec<Case> = alike.iter().map(|(server, it)| case(server, it, "other primaries")).collect();
        let places: Vec<String> = cases.iter().map(|case| shown(&case.place)).collect();
        let mut remedies: Vec<_> = cases.iter().flat_map(|case| case.remedies.clone()).collect();
        remedies.sort_by_key(|remedy| matches!(remedy, super::Remedy::Say(_)));
        let mut merged = Case::new(format!("on {}, {}", listed(&places), cases[0].fact));
        for remedy in remedies {
            if !merged.remedies.contains(&remedy) {
                merged.remedies.push(remedy);
            }
        }
        merged
    };
    outliers.chunk_by(|(_, one), (_, other)| one == other).map(merged).collect()
}

/// `reference` names the node or nodes that `server` should equal.
fn case(server: &Server, difference: &Difference, reference: &str) -> Case {
    let (case, can_be_shared) = match difference {
        Difference::User { name, drift, rules } => {
            let drift = match drift {
                Drift::Missing => "is missing".to_owned(),
                Drift::Disabled => "is disabled".to_owned(),
                Drift::LacksPassword => format!("does not have the passwords that it has on {reference}"),
                Drift::Permissions => format!("has other permissions than on {reference}"),
                Drift::Revoked => format!("can log in, but is disabled or deleted on {reference}"),
                Drift::RevokedPassword => format!("accepts a password that it does not have on {reference}"),
            };
            let (noun, name) = crate::compare::user_or_role(name);
            let case = Case::new(format!("the {noun} {} {drift}", shown(name)))
                .tell(server, &format!("ACL SET{} {} {rules}", noun.to_uppercase(), shell_word(name)));
            let keep =
                "To keep users across restarts, run ACL SAVE if there is an aclfile, and otherwise CONFIG REWRITE.";
            (if server.shares_config() { case } else { case.say(keep) }, true)
        }
        Difference::Setting { directive, wanted, actual } => {
            let (flags, own_name) = (directive.flags, directive.names().find(|it| server.config.get(it).is_some()));
            let name = own_name.unwrap_or(directive.name);
            let value = |text: &str| match text.parse() {
                Ok(0) if name == "maxmemory" => "unlimited".to_owned(),
                Ok(limit) if name == "maxmemory" => bytes(limit),
                _ => shell_word(text),
            };
            let (fact, wanted) = match flags.sensitive {
                true => (format!("{name} has another value than on {reference}"), "<secret>".to_owned()),
                false => {
                    (format!("{name} is {}, and {} on {reference}", value(actual), value(wanted)), shell_word(wanted))
                }
            };
            let case = match flags.immutable || flags.per_host {
                true => Case::new(fact).say(format!("Set {name} in the node's configuration file, and restart it.")),
                false => Case::new(fact).tell(server, &format!("CONFIG SET {name} {wanted}")),
            };
            (case, flags.shared)
        }
        Difference::Command { name, wanted, actual } => {
            let [wanted, actual] = [wanted, actual].map(|state| state.unwrap_or("not renamed"));
            let case = Case::new(format!("{} is {actual}, and {wanted} on {reference}", shown(&name.to_uppercase())));
            (case.say("Give all nodes the same rename-command lines, and restart them."), false)
        }
        Difference::Library { name, is_wanted, is_there } => {
            let drift = match (is_wanted, is_there) {
                (true, true) => format!("has other code than on {reference}"),
                (true, false) => "is missing".to_owned(),
                (false, _) => format!("is not on {reference}"),
            };
            let remedy = "Run FUNCTION LOAD REPLACE, or FUNCTION DELETE, on every primary.";
            (Case::new(format!("the function library {name} {drift}")).say(remedy), false)
        }
    };
    let case = Case { place: server.address.to_string(), ..case };
    match can_be_shared && server.program().0 == "Rubellite" && !server.shares_config() {
        true => case.say("With shared-config yes on every node, one command makes such a change on all."),
        false => case,
    }
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("old-release", "rubellite_version:0.8.0"),
    ("unsaved-users", "acl_unsaved:1; aclfile=users.acl"),
    ("unsaved-users", "acl_unsaved:1; aclfile=; config_file:/a.conf; shared_config_items:hz"),
    ("shared-config-failed", "shared_config_status:cannot-save"),
    ("shared-config-off", "shared_config_version:1; another; role:slave; master_link_status:up"),
    ("shared-config-local", "shared_config_local:hz,maxmemory"),
    ("disabled-user-enabled", "shared_config_enabled_users:default"),
    ("shared-config-overrides", "shared_config_overrides:users,hz"),
];

/// None of these checks finds anything here.
#[cfg(test)]
pub const HEALTHY: &[&str] = &[
    "acl_unsaved:0; aclfile=users.acl",
    "shared_config_overrides:group; shared_config_conflicts:",
    "acl_unsaved:1; aclfile=users.acl; shared_config_items:hz,users",
    "shared_config_version:1; shared_config_status:ok; shared_config_local:; shared_config_overrides:",
    "shared_config_version:1; another; role:slave; master_link_status:up; replica-priority=0",
];
