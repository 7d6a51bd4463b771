//! Whether every listed member of a group takes part. A member that is down or waits is reported as the one cause.

use std::collections::BTreeSet;
use std::net::IpAddr;

use client::Address;
use config::directives::group::{GROUP_DEFAULTS, MIN_COPIES};

use super::Gravity::{Advice, Danger, Warning};
use super::serving::write_error;
use super::{Case, Check, Finding, Look};
use crate::access::Failure;
use crate::picture::{Picture, Server, order};
use crate::text::{listed, shown};
use crate::{durability, group};

pub const CHECKS: &[Check] = &[
    Check {
        name: "group-down",
        gravity: Danger,
        title: "A group accepts no writes",
        why: "It needs most of its members, one of them with all the data, and the copies that its settings require. A \
              new group needs every member.",
        look: Look::Cases(|picture| only(!is_serving(picture), [down(picture), waiting(picture)].concat())),
    },
    Check {
        name: "group-member-down",
        gravity: Warning,
        title: "A member of the group is down",
        why: "The others serve, but may not survive another failure.",
        look: Look::Cases(|picture| only(is_serving(picture), down(picture))),
    },
    Check {
        name: "group-member-waits",
        gravity: Warning,
        title: "A member does not take part in its group",
        why: "The others serve, but may not survive another failure.",
        look: Look::Cases(|picture| only(is_serving(picture), waiting(picture))),
    },
    Check {
        name: "group-member-removed",
        gravity: Warning,
        title: "A server that was removed from its group is still running",
        why: "It serves no data to clients that use its address.",
        look: Look::Cases(removed),
    },
    Check {
        name: "group-port-fails",
        gravity: Warning,
        title: "A member's group port or Sentinel port does not lead to the primary",
        why: "Clients that use this address are not served.",
        look: Look::Member(port_fails),
    },
    Check {
        name: "group-certificate-names",
        gravity: Warning,
        title: "A member's certificate lacks names that clients dial",
        why: "TLS ends at the primary on every group port. While this member leads, clients that verify those names \
              cannot connect.",
        look: Look::Member(missing_names),
    },
    Check {
        name: "group-weakened",
        gravity: Warning,
        title: "A member's settings are weaker than the defaults of a group",
        why: "A failure can lose acknowledged writes, or interrupt the service for longer.",
        look: Look::Data(weakened),
    },
    Check {
        name: "group-save-points",
        gravity: Advice,
        title: "A member writes snapshots that it never reads",
        why: "It starts from its AOF. The default save points write all data as often as once a minute, and need disk \
              space for two more copies.",
        look: Look::Data(|server| {
            let has_both = server.config.is("appendonly", "yes") && server.config.is("save", "3600 1 300 100 60 10000");
            // A new member learns the default of its group when it joins.
            (server.info.is("group_state", "member") && has_both).then(|| {
                Case::new("save has its default beside appendonly yes").tell(server, "CONFIG SET save ''").say(
                    "Also put save \"\" into each member's file. Keep the save points if a script copies dump.rdb.",
                )
            })
        }),
    },
    Check {
        name: "group-even-members",
        gravity: Advice,
        title: "The group has an even number of members",
        why: "It survives no more failures than with one member less, and stops if the network splits it in halves.",
        look: Look::All(|picture| {
            let count = picture.listed().len();
            let case = Case::new(format!("{count} members")).say("Add or remove one with CONFIG SET group.");
            (count > 0 && count.is_multiple_of(2)).then_some(case)
        }),
    },
];

/// The checks that report a cause, and those that it sets off at the members.
const CAUSES: [&str; 3] = ["group-down", "group-member-down", "group-member-waits"];
const SYMPTOMS: [&str; 10] = [
    "link-down",
    "majority-at-risk",
    "no-successor",
    "not-serving",
    "replica-late",
    "replica-not-in-sync",
    "single-copy",
    "too-few-copies-left",
    "too-few-witnesses",
    "writes-stalled",
];

pub fn fold_symptoms(picture: &Picture, findings: &mut Vec<Finding>) {
    if findings.iter().any(|finding| CAUSES.contains(&finding.check.name)) {
        for Finding { check, cases, .. } in findings.iter_mut() {
            let is_symptom = |member: &Server| match check.name {
                "shared-config-failed" => !member.info.is_linked() && !leads(member),
                name => SYMPTOMS.contains(&name),
            };
            cases.retain(|case| !members(picture).any(|it| it.address.to_string() == case.place && is_symptom(it)));
        }
        findings.retain(|finding| !finding.cases.is_empty());
    }
}

fn only(applies: bool, cases: Vec<Case>) -> Vec<Case> {
    if applies { cases } else { Vec::new() }
}

fn members(picture: &Picture) -> impl Iterator<Item = &Server> {
    picture.data().filter(|server| server.is_member())
}

fn is_serving(picture: &Picture) -> bool {
    members(picture).any(|member| leads(member) && write_error(member).is_none())
}

/// A server that was given a list at run time serves on its own until the group is founded.
fn leads(member: &Server) -> bool {
    let is_open = member.info.is("serving_state", "open") && durability::stall(&member.info).is_none();
    member.info.is("durability_state", "leading") || is_open && !member.is_replica()
}

fn at(server: &Server, fact: String) -> Case {
    Case { place: server.address.to_string(), ..Case::new(fact) }
}

fn names(addresses: impl Iterator<Item = Address>) -> String {
    listed(&Vec::from_iter(addresses.map(|address| shown(&address.to_string()))))
}

/// Whether a server is a listed member that is down, and not merely out of this tool's reach.
pub fn is_down(picture: &Picture, server: &Server) -> bool {
    let is_missed = || members(picture).any(|it| group::awaited(&it.info).any(|address| address == server.address));
    let answers_elsewhere = || members(picture).any(|it| it.listed_address().as_ref() == Some(&server.address));
    server.info.is_empty()
        && server.away.as_ref().is_some_and(|why| *why == Failure::NotListening || why.is_down() && is_missed())
        && picture.listed().contains(&server.address)
        && !answers_elsewhere()
}

/// The in-sync members that most witnesses answer. One of them has to lead.
fn candidates(picture: &Picture) -> impl Iterator<Item = &Server> {
    members(picture).filter(|it| {
        let has_majority = it.info.number("durability_witnesses_up") * 2 > it.info.number("durability_witnesses");
        it.info.is("durability_member", "1") && has_majority
    })
}

/// Adds what to expect of a group without a primary that commits. It advises waiting only if the running members can resume.
fn with_prospect(picture: &Picture, case: Case) -> Case {
    let can_store = |it: &&Server| it.info.get("dir_status").is_none_or(|status| status == "ok");
    let running = members(picture).filter(can_store).count();
    let can_commit = |it: &&Server| running as u64 >= it.info.number("durability_min_copies");
    let mut candidates = Vec::from_iter(candidates(picture).filter(can_store).filter(can_commit));
    let is_excluded = |it: &Server| it.is_replica() && it.has_priority_zero();
    candidates.sort_by_key(|it| is_excluded(it));
    match candidates.first().filter(|_| running * 2 > picture.listed().len()) {
        Some(member) if is_excluded(member) => case
            .say(format!("{} is in sync, but replica-priority 0 keeps it from taking over:", member.address))
            .tell(member, "CONFIG SET replica-priority 100"),
        Some(_) => case.say("The running members are a majority, so run doctor again in a few seconds."),
        None => case.say("No running member has both all the data and enough votes and copies to take over."),
    }
}

fn down(picture: &Picture) -> Vec<Case> {
    let down: Vec<&Server> = picture.servers.iter().filter(|server| is_down(picture, server)).collect();
    let has_roster = members(picture).any(|member| member.info.number("durability_version") > 0);
    let has_majority = down.len() * 2 < picture.listed().len();
    let lacks_leader = !members(picture).any(leads) && has_roster && has_majority;
    let if_gone = match has_majority {
        true => "start a server on another one, and run rubellite group replace",
        false => "a minority cannot replace it: see Recovery in docs/guide/failures.md",
    };
    let case = |server: &&Server| {
        let case = at(server, server.silence()).say(format!(
            "Start it. If its disk is lost, start it with an empty directory, never with a backup. If its host is \
             gone, {if_gone}."
        ));
        if lacks_leader { with_prospect(picture, case) } else { case }
    };
    down.iter().map(case).collect()
}

/// What the members report, except for the consequences of one that is down.
fn waiting(picture: &Picture) -> Vec<Case> {
    let is_gone = |address: Address| picture.find(&address).is_some_and(|server| is_down(picture, server));
    let sorted = |server: &Server| BTreeSet::from_iter(group::list(&server.info));
    let lists_differ = members(picture).any(|one| members(picture).any(|other| sorted(one) != sorted(other)));
    let case = |server: &Server| {
        let info = &server.info;
        let (state, reason) = (info.get("group_state")?, info.text("group_reason"));
        let remedy = match (state, reason) {
            ("unlisted", _) => return None,
            ("leaving", _) => "Keep it running until all listed members have joined, and its state is removed.",
            (_, "none" | "lists-differ") if lists_differ => {
                let fact = format!("lists-differ: it lists {}", shown(&info.text("group_members").replace(',', " ")));
                return Some(at(server, fact).say(remedy("lists-differ")));
            }
            ("member", "none") => return None,
            (_, "unreachable") if group::awaited(info).all(is_gone) => return None,
            (_, "no-primary") if picture.listed().into_iter().any(is_gone) => return None,
            _ => remedy(reason),
        };
        let mut fact = format!("{}: {}", shown(state), shown(reason));
        match (reason, group::awaited(info).next()) {
            ("none", _) => fact = format!("group_state is {}", shown(state)),
            (_, Some(_)) => fact += &format!(" ({})", names(group::awaited(info))),
            _ => {}
        }
        if reason == "old-release" {
            return Some(at(server, fact).say(discovery::release::advice() + "."));
        }
        if reason != "no-primary" {
            return Some(at(server, fact).say(remedy));
        }
        let case = with_prospect(picture, at(server, fact));
        Some(match durability::stall(info) {
            Some(stall) => case.say(format!("{}: {}. {}", server.address, stall.cause, stall.remedy)),
            None => case,
        })
    };
    picture.data().filter_map(case).collect()
}

fn removed(picture: &Picture) -> Vec<Case> {
    let case = |server: &Server| {
        at(server, format!("the members are {}", names(group::list(&server.info))))
            .say("Stop it. To let it return in place of another member, run rubellite group replace.")
    };
    picture.servers.iter().filter(|server| group::is_removed(&server.info)).map(case).collect()
}

fn remedy(reason: &str) -> &'static str {
    match reason {
        "none" | "loading" => "Wait until the members have their data. If it makes no progress, see the member's log.",
        "unreachable" => {
            "Check bind, the firewall, the names and the certificates: each member must reach all three ports of \
             every member, including its own."
        }
        "login-refused" => "Give every member the same member-password. Without one, protected-mode refuses them.",
        "lists-differ" => "Give every member the same group line, and restart those that you change.",
        "not-listed" => "Correct its group line. If it is to take the place of a member, run rubellite group replace.",
        "listed-twice" => "Two of the addresses lead to one server. Correct the group line on every member.",
        "several-with-data" => {
            "A new group takes its data from one server. Stop the others, move their directories away, and start them."
        }
        "other-data" => {
            "Its data are not the group's. Check the address. To discard them, stop it, move its directory away, and \
             start it."
        }
        "damaged" => {
            "That member refills by itself once another one leads. If none can, its log says how to repair the file."
        }
        "copied-directory" => {
            "Its directory is a copy of another member's. Stop it, and empty the directory or run rubellite \
             reset-identity on it."
        }
        "impaired" => "The finding server-impaired has the cause and the remedy.",
        "no-group-port" => "Open the group port of every member to the other members.",
        "no-sentinel" => {
            "Its Sentinel port, which is its own port plus 20000, must be free and open to the other members. See its \
             log."
        }
        _ => "See the member's log.",
    }
}

fn port_fails(picture: &Picture, server: &Server) -> Option<Case> {
    let primary = group::primary(&server.info).filter(|_| members(picture).any(leads))?;
    let fault = |port: &Server, named: Option<Address>| match named {
        _ if port.failure().is_some() => Some(format!("{}: {}", shown(&port.address.to_string()), port.silence())),
        Some(named) if named == primary => None,
        _ if !port.unseen.is_empty() => None,
        _ => Some(format!(
            "{} does not lead to {}",
            names([port.address.clone()].into_iter()),
            shown(&primary.to_string())
        )),
    };
    let front = server.front.as_deref().and_then(|port| fault(port, port.listed_address()));
    let sentinel = server.sentinel.as_deref().filter(|_| server.info.is("group_state", "member"));
    let sentinel = sentinel.and_then(|port| fault(port, port.watched.first().and_then(|it| it.address("ip", "port"))));
    let faults: Vec<String> = front.into_iter().chain(sentinel).collect();
    (!faults.is_empty()).then(|| {
        Case::new(faults.join("; ")).say(
            "Open all three ports of each member to the clients and to the other members, and see the member's log. \
             During a failover, run doctor again.",
        )
    })
}

/// A certificate needs the listed hosts, and what all the others have, such as the name of a load balancer.
fn missing_names(picture: &Picture, server: &Server) -> Option<Case> {
    let own = server.certified.as_ref().filter(|_| server.is_member())?;
    let others = members(picture).filter(|it| it.address != server.address).filter_map(|it| it.certified.as_ref());
    let others = Vec::from_iter(others);
    let is_common = |name: &&String| !name.starts_with('*') && others.iter().all(|names| covers(names, name));
    let common = others.iter().skip(1).copied().flatten().filter(is_common).cloned();
    let needed = BTreeSet::from_iter(group::list(&server.info).map(|address| order(&address).0).chain(common));
    let missing = Vec::from_iter(needed.iter().filter(|name| !covers(own, name)).map(|name| shown(name)));
    (!missing.is_empty()).then(|| {
        Case::new(format!("it is not valid for {}", listed(&missing)))
            .say("Give every member a certificate with all these alternative names, as rubellite certificates does.")
    })
}

/// Whether a client that dials `host` accepts a certificate with these names.
pub(super) fn covers(names: &[String], host: &str) -> bool {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    match host.parse::<IpAddr>() {
        Ok(address) => names.contains(&address.to_string()),
        Err(_) => {
            names.contains(&host) || host.find('.').is_some_and(|at| names.contains(&format!("*{}", &host[at..])))
        }
    }
}

fn weakened(server: &Server) -> Option<Case> {
    weaker_settings(server, "group_weakened").filter(|_| server.is_member())
}

/// The directives that this field of `INFO` lists, with the commands that restore their defaults.
pub(super) fn weaker_settings(server: &Server, field: &str) -> Option<Case> {
    let names = server.info.get(field).filter(|names| !names.is_empty())?;
    let weak = GROUP_DEFAULTS.into_iter().filter(|(name, _)| names.split(',').any(|it| it == *name));
    let case = Case::new(shown(&names.replace(',', ", ")));
    let half = server.info.text("group_members").split(',').count().div_ceil(2).max(2).to_string();
    Some(weak.fold(case, |case, (name, value)| {
        case.tell(server, &format!("CONFIG SET {name} {}", if name == MIN_COPIES { &half } else { value }))
    }))
}

#[cfg(test)]
pub(super) mod tests;
