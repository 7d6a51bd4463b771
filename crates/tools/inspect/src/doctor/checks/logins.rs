//! Logins that would fail at the next failover, and the findings that are only their symptoms.

use super::Gravity::Danger;
use super::causes::Symptoms;
use super::{Case, Check, Finding, Look};
use crate::compare::PASSWORD;
use crate::doctor::survival::logins::{MEMBER, Problem, Refusal, refusals, refused_after_restart};
use crate::login::Link;
use crate::picture::{Picture, Server};
use crate::text::{listed, shell_word, shown};

const NAME: &str = "login-fails";

pub const CHECKS: &[Check] = &[Check {
    name: NAME,
    gravity: Danger,
    title: "A replica, Sentinel or proxy would be refused",
    why: "Its open connections may still work, but a failover needs new logins and further commands.",
    look: Look::Cases(cases),
}];

/// One case for each cause, however many processes it affects.
fn cases(picture: &Picture) -> Vec<Case> {
    let mut causes: Vec<Vec<Refusal<'_>>> = Vec::new();
    for refusal in refusals(picture).into_iter().filter(|it| !is_no_way_back(it)) {
        let is_alike = |Refusal { login, problem, .. }: &Refusal<'_>| {
            // A Sentinel has one login for the other Sentinels of all its groups.
            (login.link, &login.user, problem) == (refusal.login.link, &refusal.login.user, &refusal.problem)
                && (login.link == Link::Sentinels || login.group == refusal.login.group)
        };
        match causes.iter_mut().find(|cause| is_alike(&cause[0])) {
            Some(cause) => cause.push(refusal),
            None => causes.push(vec![refusal]),
        }
    }
    after_restart(picture).into_iter().chain(causes.iter().map(|cause| case(cause))).collect()
}

fn after_restart(picture: &Picture) -> Option<Case> {
    let sentinels = distinct(refused_after_restart(picture).into_iter());
    (!sentinels.is_empty()).then(|| {
        let why = "with shared-config, a server that has restarted admits only _member";
        Case::new(format!("the login of {}, for monitoring: {why}", names(&sentinels)))
            .say("Restart each Sentinel with member-password, and without auth-pass and auth-user.")
    })
}

fn names(servers: &[&Server]) -> String {
    listed(&Vec::from_iter(servers.iter().map(|it| shown(&it.address.to_string()))))
}

/// A primary with `requirepass` and without `primaryauth` has a check of its own.
fn is_no_way_back(Refusal { source, login, problem, .. }: &Refusal<'_>) -> bool {
    let is_protected = !source.config.text("requirepass").is_empty();
    login.link == Link::Primary && *problem == Problem::NoPassword && !source.is_replica() && is_protected
}

fn case(cause: &[Refusal<'_>]) -> Case {
    let Refusal { login, problem, .. } = &cause[0];
    let sources = distinct(cause.iter().map(|it| it.source));
    let targets = distinct(cause.iter().map(|it| it.target));
    let (what, directive, setter) = match login.link {
        Link::Primary => ("replication", "primaryauth", Some("CONFIG SET masterauth".to_owned())),
        Link::Servers => {
            ("monitoring", "auth-pass", Some(format!("SENTINEL SET {} auth-pass", shell_word(&login.group))))
        }
        Link::Sentinels => ("votes", "sentinel-pass", Some("SENTINEL CONFIG SET sentinel-pass".to_owned())),
        Link::Upstream => ("the topology", "upstream-password", None),
    };
    let (user, is_member) = (login.user_name(), login.user_name() == MEMBER);
    let directive = if is_member { "member-password" } else { directive };
    let why = match problem {
        Problem::NoPassword => format!("a password is required, and {directive} is not set"),
        Problem::UnwantedPassword => format!("{directive} is set, and the default user has no password"),
        Problem::WrongPassword => format!("{directive} is not a password of the user {user}"),
        Problem::NoUser => format!("the user {user} is missing"),
        Problem::DisabledUser => format!("the user {user} is disabled"),
        Problem::Forbidden { user, rules } => format!("the user {user} lacks {}", rules.join(" ")),
        Problem::UnknownCommands(commands) => format!("rename-command hides {}", commands.join(", ")),
    };
    let case =
        Case::new(format!("the login of {} at {}, for {what}: {}", names(&sources), names(&targets), shown(&why)));
    let on = |case: Case, servers: &[&Server], words: &str| servers.iter().fold(case, |case, it| case.tell(it, words));
    let set_user =
        |case, user: &str, rules: &str| on(case, &targets, &format!("ACL SETUSER {} {rules}", shell_word(user)));
    match (problem, setter) {
        (Problem::UnknownCommands(_), _) if login.link == Link::Servers => case.say(
            "Remove those rename-command lines and restart the servers. If a command has a new name, give every \
             Sentinel the same with SENTINEL SET <group> rename-command <command> <name>.",
        ),
        (Problem::UnknownCommands(_), _) => case.say("Remove those rename-command lines, and restart the servers."),
        (Problem::Forbidden { user, rules }, _) => {
            set_user(case, user, &Vec::from_iter(rules.iter().map(|rule| shell_word(rule))).join(" "))
        }
        _ if is_member => case.say("Give every server and Sentinel the same member-password."),
        (Problem::DisabledUser, _) => set_user(case, user, "on"),
        (Problem::NoUser, _) => case.say("Create the user with ACL SETUSER, or log in as another."),
        (Problem::UnwantedPassword, _) => set_user(case, user, PASSWORD),
        (Problem::NoPassword | Problem::WrongPassword, Some(setter)) => {
            on(case, &sources, &format!("{setter} <password>"))
        }
        (Problem::NoPassword | Problem::WrongPassword, None) => {
            case.say("Set upstream-password in the proxy's configuration file, and restart it.")
        }
    }
}

fn distinct<'p>(servers: impl Iterator<Item = &'p Server>) -> Vec<&'p Server> {
    let mut servers: Vec<&Server> = servers.collect();
    servers.sort_by_key(|server| &server.address);
    servers.dedup_by_key(|server| server.address.clone());
    servers
}

/// The checks that a refusal sets off at its two ends, or at the primary of its target.
fn symptoms(picture: &Picture, Refusal { source, target, login, problem }: &Refusal<'_>) -> &'static [&'static str] {
    let is_its_primary = || picture.primary_of(source).is_some_and(|primary| primary.address == target.address);
    // A Sentinel whose connections are older than the problem still sees the whole group.
    let is_blind = || {
        let flags = picture.monitors(target).find(|it| it.0.address == source.address).map(|it| it.1.text("flags"));
        flags.is_some_and(|flags| flags != "master")
            || matches!(problem, Problem::Forbidden { rules, .. } if rules.iter().any(|rule| rule != "+slaveof"))
    };
    match login.link {
        Link::Primary if !source.info.is_linked() && is_its_primary() => &[
            "link-down",
            "not-serving",
            "no-successor",
            "no-way-back",
            "single-copy",
            "replica-not-in-sync",
            "too-few-copies-left",
            "writes-stalled",
            "wrong-passwords",
        ],
        Link::Primary => &["no-way-back"],
        Link::Servers if target.is_replica() || !is_blind() => &["no-successor", "wrong-passwords"],
        Link::Servers => &[
            "watched-down",
            "nobody-watches",
            "nobody-to-promote",
            "few-sentinels",
            "quorum-unreachable",
            "too-few-witnesses",
            "majority-at-risk",
            "no-successor",
            "wrong-passwords",
        ],
        Link::Sentinels => &["quorum-unreachable", "majority-at-risk"],
        Link::Upstream => &["wrong-passwords"],
    }
}

/// Replaces the cases that refused logins explain by one line under their cause.
pub fn fold_symptoms(picture: &Picture, findings: &mut Vec<Finding>) {
    if findings.iter().all(|finding| finding.check.name != NAME) {
        return;
    }
    let mut explained = Symptoms::default();
    for refusal in refusals(picture).iter().filter(|it| !is_no_way_back(it)) {
        let monitored = picture.data().filter(|primary| {
            refusal.login.link == Link::Sentinels
                && picture.monitors(primary).any(|it| it.0.address == refusal.source.address)
        });
        let ends = [refusal.source, refusal.target].into_iter().chain(picture.primary_of(refusal.target));
        for place in ends.chain(monitored) {
            explained.add(symptoms(picture, refusal), &place.address);
        }
    }
    explained.fold_into(NAME, findings);
}

#[cfg(test)]
pub(super) mod tests;
