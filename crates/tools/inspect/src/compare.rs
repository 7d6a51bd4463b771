//! Whether an application sees the same server on two nodes: their users, settings, commands and function libraries.
//!
//! The directive table says which settings are compared: all that have an effect and are not per host. What one of the
//! nodes does not report is no difference, and neither are the defaults of different releases.

use std::collections::{BTreeMap, BTreeSet};

use config::{Config, Directive, Effect, directives};

use crate::acl::User;
use crate::picture::Server;
use crate::text::shell_word;

/// How a node differs from the one that it should equal.
#[derive(Clone, Debug, PartialEq)]
pub enum Difference {
    /// `rules` are the arguments of `ACL SETUSER` that repair it, for a shell. The name `role NAME` stands for a role and
    /// `ACL SETROLE`. Roles come before the users that may hold them.
    User { name: String, drift: Drift, rules: String },
    /// The values of a sensitive directive are digests, and must not be shown.
    Setting { directive: &'static Directive, wanted: String, actual: String },
    /// On each node it is `renamed`, `disabled` or, with `None`, has its own name.
    Command { name: String, wanted: Option<&'static str>, actual: Option<&'static str> },
    /// Whether each node has it. If both do, its code differs.
    Library { name: String, is_wanted: bool, is_there: bool },
}

/// How a user differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drift {
    Missing,
    Disabled,
    LacksPassword,
    Permissions,
    /// It can log in, but is disabled or deleted on the other node.
    Revoked,
    /// It accepts a password that the other node refuses.
    RevokedPassword,
}

/// Stands for a password in a command. A shell rejects it if it is not replaced.
pub(crate) const PASSWORD: &str = r"\><password>";

impl Difference {
    /// Whether clients of the first node may fail on the second. Other differences show later, or admit too many.
    pub fn fails_clients(&self) -> bool {
        match self {
            Difference::User { drift, .. } => !matches!(drift, Drift::Revoked | Drift::RevokedPassword),
            Difference::Setting { directive, wanted, actual } => {
                let is_more = match (wanted.parse::<u64>(), actual.parse::<u64>()) {
                    // A limit of 0 is none.
                    (Ok(wanted), Ok(actual)) => wanted != 0 && (actual == 0 || actual > wanted),
                    _ => false,
                };
                let is_visible = matches!(directive.section(), "network" | "tls" | "clients" | "memory" | "events");
                directive.effect == Effect::Listeners || (is_visible || directive.flags.immutable) && !is_more
            }
            Difference::Command { wanted, .. } => *wanted != Some("disabled"),
            Difference::Library { is_wanted, .. } => *is_wanted,
        }
    }
}

/// How `other` differs from `reference`, in both directions.
pub fn differences(reference: &Server, other: &Server) -> Vec<Difference> {
    let mut all = Vec::new();
    if !reference.users.is_empty() && !other.users.is_empty() {
        all.extend(User::roles(&reference.users).filter_map(|it| role(it.name, reference, other)));
        let (wanted, actual) = (users_by_name(reference), users_by_name(other));
        let names: BTreeSet<&str> = wanted.keys().chain(actual.keys()).copied().collect();
        all.extend(names.into_iter().flat_map(|name| user(wanted.get(name), actual.get(name))));
    }
    all.extend(directives::all().filter_map(|directive| setting(directive, reference, other)));
    all.extend(hidden_commands(&[reference, other]).into_iter().filter_map(|name| command(name, reference, other)));
    all.extend(library_names(&[reference, other]).into_iter().filter_map(|name| library(name, reference, other)));
    all
}

/// The roles that only `other` has, each after the users that hold it. They admit no client, so [`differences`] omits them.
pub fn surplus_roles(reference: &Server, other: &Server) -> Vec<Difference> {
    let difference = |name: String, drift| Difference::User { name, drift, rules: String::new() };
    let mut all = Vec::new();
    for role in
        User::roles(&other.users).filter(|it| !reference.users.is_empty() && role_of(reference, it.name).is_none())
    {
        let holders = other.acl_users().filter(|user| user.roles.iter().any(|held| held.name == role.name));
        all.extend(holders.map(|user| difference(user.name.to_owned(), Drift::Permissions)));
        all.push(difference(format!("role {}", role.name), Drift::Revoked));
    }
    all
}

/// How each of several nodes differs from the rest. The most common variant of an item counts as right, and a user or
/// library that any node has is wanted on all.
pub fn outliers<'s>(servers: &[&'s Server]) -> Vec<(&'s Server, Difference)> {
    let mut all: Vec<(&'s Server, Difference)> = Vec::new();
    let mut add = |reference: Option<&Server>, compare: &dyn Fn(&Server, &Server) -> Option<Difference>| {
        all.extend(servers.iter().filter_map(|server| Some((*server, compare(reference?, server)?))));
    };
    for name in BTreeSet::from_iter(servers.iter().flat_map(|it| User::roles(&it.users)).map(|it| it.name)) {
        add(most_common(servers, |it| Some(role_of(it, name)?.permissions)), &|a, b| role(name, a, b));
    }
    for directive in directives::all() {
        add(most_common(servers, |it| value(directive, it)), &|a, b| setting(directive, a, b));
    }
    for name in hidden_commands(servers) {
        add(most_common(servers, |it| Some(it.hidden.as_ref()?.state(name))), &|a, b| command(name, a, b));
    }
    for name in library_names(servers) {
        add(most_common(servers, |it| it.libraries.as_ref()?.get(name)), &|a, b| library(name, a, b));
    }
    let after_roles = all.partition_point(|(_, it)| matches!(it, Difference::User { .. }));
    all.splice(after_roles..after_roles, user_outliers(servers));
    all
}

/// The first server with the most common key.
fn most_common<'s, K: Ord>(servers: &[&'s Server], key: impl Fn(&'s Server) -> Option<K>) -> Option<&'s Server> {
    let mut counts: BTreeMap<K, (usize, &Server)> = BTreeMap::new();
    for (key, server) in servers.iter().filter_map(|server| Some((key(server)?, *server))) {
        counts.entry(key).or_insert((0, server)).0 += 1;
    }
    counts.into_values().max_by_key(|(count, _)| *count).map(|(_, server)| server)
}

fn value<'s>(directive: &Directive, server: &'s Server) -> Option<&'s str> {
    // A user who may not run CONFIG GET still sees this one.
    let reported = || server.info.get("maxmemory").filter(|_| directive.name == "maxmemory");
    directive.names().find_map(|name| server.config.get(name)).or_else(reported)
}

fn setting(directive: &'static Directive, reference: &Server, other: &Server) -> Option<Difference> {
    let (wanted, actual) = (value(directive, reference)?, value(directive, other)?);
    let differs = match directive.effect {
        _ if wanted == actual || has_new_default(directive.name, reference, other) => false,
        // The default user is compared instead of `requirepass`.
        Effect::None(_) | Effect::Password => false,
        // A port may have any number, but not be closed.
        Effect::Listeners => actual == "0",
        _ if directive.flags.per_host => false,
        _ => {
            let is_default = |value: &str| {
                directive.is_default_elsewhere(value.as_bytes())
                    || canonical(directive, value) == directive.show(&Config::default())
            };
            canonical(directive, wanted) != canonical(directive, actual)
                && !(reference.program() != other.program() && is_default(wanted) && is_default(actual))
        }
    };
    differs.then(|| Difference::Setting { directive, wanted: wanted.to_owned(), actual: actual.to_owned() })
}

/// Whether one server has the former default of a directive, and the other has the current one.
pub fn has_new_default(name: &str, one: &Server, other: &Server) -> bool {
    let is_former = |it: &Server| it.info.former_default(name).is_some_and(|value| it.config.is(name, value));
    let is_current = |it: &Server| {
        let is_default = |directive: &Directive| directive.show(&Config::default()) == it.config.text(name).as_bytes();
        it.info.former_default(name).is_none() && directives::find(name.as_bytes()).is_some_and(is_default)
    };
    is_former(one) && is_current(other) || is_former(other) && is_current(one)
}

/// Releases spell some values differently, such as the order of `notify-keyspace-events`.
fn canonical(directive: &Directive, value: &str) -> Vec<u8> {
    let mut config = Config::default();
    directive.set_shown(&mut config, value.as_bytes()).map_or_else(|_| value.into(), |_| directive.show(&config))
}

fn hidden_commands<'s>(servers: &[&'s Server]) -> BTreeSet<&'s String> {
    servers.iter().filter_map(|server| server.hidden.as_ref()).flat_map(|hidden| hidden.commands()).collect()
}

fn command(name: &str, reference: &Server, other: &Server) -> Option<Difference> {
    let (wanted, actual) = (reference.hidden.as_ref()?.state(name), other.hidden.as_ref()?.state(name));
    (wanted != actual).then(|| Difference::Command { name: name.to_owned(), wanted, actual })
}

fn library_names<'s>(servers: &[&'s Server]) -> BTreeSet<&'s String> {
    servers.iter().filter_map(|server| server.libraries.as_ref()).flat_map(BTreeMap::keys).collect()
}

fn library(name: &str, reference: &Server, other: &Server) -> Option<Difference> {
    let (wanted, actual) = (reference.libraries.as_ref()?.get(name), other.libraries.as_ref()?.get(name));
    let (is_wanted, is_there) = (wanted.is_some(), actual.is_some());
    (wanted != actual).then(|| Difference::Library { name: name.to_owned(), is_wanted, is_there })
}

fn role_of<'s>(server: &'s Server, name: &str) -> Option<User<'s>> {
    User::roles(&server.users).find(|role| role.name == name)
}

/// A role that only `other` has is no difference, because its users are compared.
fn role(name: &str, reference: &Server, other: &Server) -> Option<Difference> {
    let wanted = role_of(reference, name).filter(|_| !other.users.is_empty())?;
    let (drift, reset) = match role_of(other, name) {
        None => (Drift::Missing, ""),
        Some(actual) if wanted.has_permissions_of(&actual) => return None,
        Some(_) => (Drift::Permissions, "resetkeys resetchannels alldbs clearselectors "),
    };
    let rules = wanted.permissions.iter().map(|rule| shell_word(rule)).collect::<Vec<_>>().join(" ");
    Some(Difference::User { name: format!("role {name}"), drift, rules: format!("{reset}{rules}") })
}

/// The noun and the plain name for the `name` of a [`Difference::User`].
pub fn user_or_role(name: &str) -> (&'static str, &str) {
    name.strip_prefix("role ").map_or(("user", name), |name| ("role", name))
}

fn users_by_name(server: &Server) -> BTreeMap<&str, User<'_>> {
    server.acl_users().map(|user| (user.name, user)).collect()
}

fn user_outliers<'s>(servers: &[&'s Server]) -> Vec<(&'s Server, Difference)> {
    let readable = servers.iter().filter(|server| !server.users.is_empty());
    let all: Vec<_> = readable.map(|server| (*server, users_by_name(server))).collect();
    let mut variants: BTreeMap<&str, Vec<(&User<'_>, usize)>> = BTreeMap::new();
    for one in all.iter().flat_map(|(_, users)| users.values()).filter(|user| user.is_on) {
        let known = variants.entry(one.name).or_default();
        match known.iter_mut().find(|(other, _)| user(Some(other), Some(one)).is_empty()) {
            Some((_, count)) => *count += 1,
            None => known.push((one, 1)),
        }
    }
    // A tie must not end in advice to do without a password.
    let wanted = variants.values().filter_map(|it| it.iter().max_by_key(|(user, count)| (*count, !user.is_nopass)));
    let mut outliers = Vec::new();
    for (wanted, _) in wanted {
        for (server, own) in &all {
            outliers.extend(user(Some(wanted), own.get(wanted.name)).into_iter().map(|it| (*server, it)));
        }
    }
    outliers
}

fn user(wanted: Option<&User<'_>>, actual: Option<&User<'_>>) -> Vec<Difference> {
    let name = wanted.or(actual).map_or("", |user| user.name);
    let difference = |drift, rules: String| Difference::User { name: name.to_owned(), drift, rules };
    let Some(wanted) = wanted.filter(|user| user.is_on) else {
        return Vec::from_iter(actual.filter(|it| it.is_on).map(|_| difference(Drift::Revoked, "off".to_owned())));
    };
    let passwords = vec![PASSWORD; wanted.passwords.len()].join(" ");
    let login = match wanted.is_nopass {
        true => "nopass",
        // A user without a password logs in with a certificate.
        false if passwords.is_empty() => "resetpass",
        false => &passwords,
    };
    let permissions = wanted.permissions.iter().map(|rule| shell_word(rule)).collect::<Vec<_>>().join(" ");
    let Some(actual) = actual else { return vec![difference(Drift::Missing, format!("on {login} {permissions}"))] };
    let lacks = !actual.is_nopass && (wanted.is_nopass || !wanted.passwords.is_subset(&actual.passwords));
    let has_more = !wanted.is_nopass && (actual.is_nopass || !actual.passwords.is_subset(&wanted.passwords));
    let password = match (lacks, has_more) {
        (false, false) => None,
        (true, false) if !wanted.is_nopass => Some(difference(Drift::LacksPassword, PASSWORD.to_owned())),
        (true, false) => Some(difference(Drift::LacksPassword, login.to_owned())),
        (true, true) => Some(difference(Drift::LacksPassword, format!("resetpass {passwords}"))),
        // `AUTH` with a password alone fails where none is needed.
        (false, true) if actual.is_nopass => Some(difference(Drift::LacksPassword, login.to_owned())),
        (false, true) => Some(difference(Drift::RevokedPassword, r"\<<password>".to_owned())),
    };
    let clear = if actual.permissions.iter().any(|rule| rule.starts_with('(')) { " clearselectors" } else { "" };
    let roles = if actual.permissions.iter().any(|rule| rule.starts_with("role=")) { " resetroles" } else { "" };
    let drifts = [
        (!actual.is_on).then(|| difference(Drift::Disabled, "on".to_owned())),
        password,
        (!wanted.has_permissions_of(actual))
            .then(|| difference(Drift::Permissions, format!("resetkeys resetchannels{clear}{roles} {permissions}"))),
    ];
    drifts.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use client::Address;
    use discovery::Fields;

    use super::*;

    fn server(program: &str, config: &str) -> Server {
        let (info, config) = (Fields::of_lines(program), Fields::of_words(config, ','));
        Server { info, config, ..Server::new(Address::tcp("h", 1), String::new()) }
    }

    #[test]
    fn a_surplus_role_follows_its_users_even_if_they_are_disabled() {
        let with =
            |lines: &[&str]| Server { users: lines.iter().map(|it| (*it).to_owned()).collect(), ..server("", "") };
        let reference = with(&["role kept +get", "user a on role=kept"]);
        let other = with(&["role gone +set", "role kept +get", "user a on role=kept", "user b off role=kept,gone"]);
        let name = |it| if let Difference::User { name, .. } = it { name } else { String::new() };
        assert_eq!(Vec::from_iter(surplus_roles(&reference, &other).into_iter().map(name)), ["b", "role gone"]);
        assert_eq!(surplus_roles(&with(&[]), &other), [], "users that cannot be read prove nothing");
    }

    #[test]
    fn the_table_decides_which_settings_differ() {
        const OURS: &str = "rubellite_version:1\nrecovery_log_state:off";
        const FORMER: &str = "rubellite_version:1";
        const REDIS: &str = "redis_version:7.0.0";
        for (one, program, other, differs) in [
            ("hz=10", OURS, "hz=20", true),
            ("slowlog-max-len=1", REDIS, "commandlog-slow-execution-max-len=2", true),
            ("site-auth=a1", OURS, "site-auth=b2", true),
            ("lazyfree-lazy-expire=yes", OURS, "lazyfree-lazy-expire=no", true),
            ("repl-backlog-size=5000000", REDIS, "repl-backlog-size=1048576", true),
            ("lazyfree-lazy-expire=yes", REDIS, "lazyfree-lazy-expire=no", false),
            ("notify-keyspace-events=xE", REDIS, "notify-keyspace-events=Ex", false),
            (
                "durability-min-copies=0,search-min-prefix=1",
                FORMER,
                "durability-min-copies=1,search-min-prefix=2",
                false,
            ),
            ("durability-min-copies=0", OURS, "durability-min-copies=1", true),
            ("durability-min-copies=2", FORMER, "durability-min-copies=1", true),
            ("durability=replicated", REDIS, "hz=10", false),
            ("port=1,dir=/a,threads=1,dynamic-hz=no", OURS, "port=2,dir=/b,threads=2,dynamic-hz=yes", false),
        ] {
            let (a, b) = (server(OURS, one), server(program, other));
            assert_eq!([differences(&a, &b).len(), differences(&b, &a).len()], [usize::from(differs); 2], "{one}");
        }
    }
}
