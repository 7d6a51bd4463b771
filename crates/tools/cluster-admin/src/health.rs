//! Whether servers run and are in sync: the one verdict of `upgrade` and `group`, the planner, the operator and `up`. To be
//! healthy, they must also have no [defect](crate::defect).
//!
//! A caller states what it [`Needs`], and adds only its own facts, such as the state of a pod.

use std::fmt;

use discovery::{DurabilityState, Fields, Kind, ServingState, Unready};

use crate::{Node, Slot, SlotSet};

/// What a caller requires of a server. It must always have loaded its data, and a replica must have its link.
#[derive(Clone, Copy, Debug)]
pub struct Needs {
    pub service: Service,
    /// A replica is in the in-sync set.
    pub is_in_sync: bool,
    /// A primary with `durability replicated` leads such a roster.
    pub roster: Option<Roster>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// Nothing more.
    Loaded,
    /// It reports that it is ready, as `/readyz` does.
    Ready,
    /// A primary has the right to serve. Its writes may fail, as on a full disk.
    Open,
    /// A primary accepts writes.
    Writable,
}

#[derive(Clone, Copy, Debug)]
pub struct Roster {
    /// The least number of copies that are in sync, including the primary's.
    pub copies: u64,
    pub witnesses: Witnesses,
}

/// How many of them a primary reaches.
#[derive(Clone, Copy, Debug)]
pub enum Witnesses {
    Majority,
    AtLeast(u64),
    All,
}

impl Needs {
    /// Before `upgrade` or `group` restarts a server. An outdated replica, or a primary that cannot save, may be unable to
    /// become ready until its restart. `can_join`: the settings of a replica let it be in its primary's in-sync set.
    pub fn of_restart(info: &Fields, is_outdated: bool, can_join: bool) -> Needs {
        let is_excused = is_outdated && (info.kind() == Some(Kind::Replica) || write_error(info) == Some("MISCONF"));
        let roster = Roster { copies: 0, witnesses: Witnesses::Majority };
        Needs {
            service: if is_excused { Service::Loaded } else { Service::Ready },
            is_in_sync: can_join && !is_excused,
            roster: (!info.is("durability_version", "0")).then_some(roster),
        }
    }

    /// Before the planner moves slots or roles in the shard of `primary`. A full disk may be the reason why a node leaves.
    pub fn of_layout(primary: &Fields, is_leaving: bool) -> Needs {
        Needs {
            service: if is_leaving { Service::Open } else { Service::Writable },
            is_in_sync: is_durable(primary),
            roster: Some(Roster { copies: 0, witnesses: Witnesses::All }),
        }
    }

    /// Of a pod that the operator counts as working. With the `copies` of its shard, also before another pod is taken away.
    pub fn of_pod(info: &Fields, copies: Option<u64>) -> Needs {
        let copies = copies.filter(|_| info.is_leading());
        Needs {
            service: Service::Open,
            is_in_sync: info.durability_state() == Some(DurabilityState::Following),
            roster: copies.map(|copies| Roster { copies, witnesses: Witnesses::All }),
        }
    }

    /// Before `up` returns. Three witnesses are the fewest that can lose one. `copies` is `None` until they have been started.
    pub fn of_start(info: &Fields, copies: Option<u64>) -> Needs {
        Needs {
            service: if copies.is_some() { Service::Ready } else { Service::Loaded },
            is_in_sync: copies.is_some() && is_durable(info),
            roster: copies.map(|copies| Roster { copies, witnesses: Witnesses::AtLeast(3) }),
        }
    }
}

/// Why a server is not healthy. It is printed after the server's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    Unready(Unready),
    NotInSync,
    /// With the reason that the primary reports.
    NoWrites(String),
    Copies {
        found: u64,
        needed: u64,
    },
    Witnesses {
        found: u64,
        needed: u64,
    },
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Unready(unready) => unready.fmt(f),
            Fault::NotInSync => f.write_str("is not in the in-sync set"),
            Fault::NoWrites(reason) => write!(f, "takes no writes: {reason}"),
            Fault::Copies { found, needed } => write!(f, "has {found} of {needed} copies in the in-sync set"),
            Fault::Witnesses { found, needed } => write!(f, "reaches {found} of {needed} witnesses"),
        }
    }
}

/// The first fault in the `INFO` of a server. A replica that was dropped from the in-sync set may not know it yet, so the `INFO` of
/// its `primary` counts too. A server's first second is no fault.
pub fn fault(info: &Fields, primary: Option<&Fields>, needs: Needs) -> Option<Fault> {
    let unready = match info.readiness() {
        Err(why @ (Unready::Loading { .. } | Unready::LinkDown { .. })) => return Some(Fault::Unready(why)),
        Err(why @ Unready::Reported(_)) if needs.service == Service::Ready => Some(Fault::Unready(why)),
        _ => None,
    };
    let is_outside = || info.is("durability_member", "0") || primary.is_some_and(|it| !has_member(it, info));
    let cause = match info.kind() {
        Some(Kind::Primary) => primary_fault(info, needs),
        Some(Kind::Replica) if needs.is_in_sync && is_outside() => Some(Fault::NotInSync),
        _ => None,
    };
    cause.or(unready)
}

fn primary_fault(info: &Fields, needs: Needs) -> Option<Fault> {
    let (roster, must_serve) =
        (needs.roster.filter(|_| is_durable(info)), matches!(needs.service, Service::Open | Service::Writable));
    let is_stalled = roster.is_some() && !info.is_leading();
    let refusals = [
        ("durability_reason", info.durability_reason().is_some() && (is_stalled || roster.is_some() && must_serve)),
        ("durability_state", is_stalled),
        ("serving_reason", must_serve && info.serving_reason().is_some()),
        ("serving_state", must_serve && info.serving_state().is_some_and(|it| it != ServingState::Open)),
        ("serving_write_error", needs.service == Service::Writable && write_error(info).is_some()),
    ];
    if let Some((field, _)) = refusals.into_iter().find(|(_, applies)| *applies) {
        return Some(Fault::NoWrites(info.text(field).to_owned()));
    }
    let (Roster { copies, witnesses }, all) = (roster?, info.number("durability_witnesses"));
    let needed = match witnesses {
        Witnesses::Majority => all.min(all / 2 + 1),
        Witnesses::AtLeast(count) => count,
        Witnesses::All => all,
    };
    match (info.number("durability_copies"), info.number("durability_witnesses_up")) {
        (found, _) if found < copies => Some(Fault::Copies { found, needed: copies }),
        (_, found) => (found < needed).then_some(Fault::Witnesses { found, needed }),
    }
}

/// The code of the error that a write would get.
pub(crate) fn write_error(info: &Fields) -> Option<&str> {
    info.get("serving_write_error").filter(|code| *code != "none")
}

/// Whether a server has `durability replicated`.
pub fn is_durable(info: &Fields) -> bool {
    info.durability_state().is_some_and(|state| state != DurabilityState::Off)
}

/// Whether a primary has a connected replica in its in-sync set.
pub fn has_member(primary: &Fields, replica: &Fields) -> bool {
    let is_it =
        |line: Fields| line.is("member", "1") && replica.get("durability_copy").is_some_and(|it| line.is("copy", it));
    primary.numbered("durability_replica").any(|(_, line)| is_it(line))
}

/// The name of a cluster node, and its `CLUSTER NODES`.
pub type View<'a> = (&'a str, &'a [Node]);

/// The first of these nodes that another does not know.
pub fn stranger<'a>(views: impl Iterator<Item = View<'a>>) -> Option<String> {
    compare(views, |_, seen| seen.is_none().then_some("does not yet know"))
}

/// The first of these nodes that another sees otherwise than it sees itself. They may belong to several clusters.
pub fn disagreement<'a>(views: impl Iterator<Item = View<'a>>) -> Option<String> {
    compare(views, |own, seen| match seen? {
        seen if ["fail", "fail?", "noaddr"].iter().any(|flag| seen.has_flag(flag)) => {
            Some("still reports a failure of")
        }
        seen if !seen.connected => Some("has no link to"),
        seen => ((&seen.primary, &seen.slots, &seen.hostname) != (&own.primary, &own.slots, &own.hostname))
            .then_some("has an outdated view of"),
    })
}

fn compare<'a>(
    views: impl Iterator<Item = View<'a>>,
    differs: impl Fn(&Node, Option<&Node>) -> Option<&'static str>,
) -> Option<String> {
    let views = Vec::from_iter(views.filter(|(_, nodes)| !nodes.is_empty()));
    views.iter().find_map(|(name, nodes)| {
        let own = nodes.iter().find(|node| node.has_flag("myself"))?;
        views.iter().find_map(|(observer, known)| {
            Some(format!("{observer} {} {name}", differs(own, known.iter().find(|seen| seen.id == own.id))?))
        })
    })
}

/// Slots that are on their way from one node to another.
pub fn open_slots<'a>(nodes: impl Iterator<Item = &'a Node>) -> SlotSet {
    nodes.flat_map(|node| node.migrating.iter().chain(&node.importing)).map(|(slot, _)| *slot).collect()
}

/// Slots that none of these leads.
pub fn uncovered<'a>(nodes: impl Iterator<Item = &'a Node>) -> SlotSet {
    let mut covered = SlotSet::default();
    nodes.filter(|node| !node.is_replica()).for_each(|node| covered.unite(&node.slots));
    Slot::all().filter(|slot| !covered.contains(*slot)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIMARY: &str = "role:master ready:yes serving_state:open durability_state:leading durability_reason:none \
        durability_version:1 durability_copies:3 durability_witnesses:5 durability_witnesses_up:5 \
        durability_replica0:copy=c,member=1";
    const REPLICA: &str =
        "role:slave ready:yes master_link_status:up durability_state:following durability_member:1 durability_copy:c";

    #[test]
    fn a_primary_that_cannot_save_may_be_restarted() {
        let info = Fields::of_lines(&format!("{PRIMARY} ready:no serving_write_error:MISCONF").replace(' ', "\n"));
        let has_fault = |is_outdated| fault(&info, None, Needs::of_restart(&info, is_outdated, false)).is_some();
        assert_eq!([true, false].map(has_fault), [false, true]);
    }

    /// The letters are the callers that see the fault: `upgrade`, the planner of a layout, the operator, and the start by `up`.
    #[test]
    fn each_caller_sees_the_faults_that_matter_to_it() {
        let info = |base: &str, changes: &str| Fields::of_lines(&format!("{base} {changes}").replace(' ', "\n"));
        for (base, changes, callers, text) in [
            (PRIMARY, "", "", ""),
            (PRIMARY, "ready:undecided", "", ""),
            (PRIMARY, "durability_state:off durability_copies:0 durability_witnesses_up:0", "", ""),
            (PRIMARY, "loading:1 loading_loaded_perc:12.5", "ulos", "is loading its data, 12 %"),
            (PRIMARY, "ready:no ready_reason:indexes", "us", "is not ready: indexes"),
            (PRIMARY, "serving_state:closed serving_reason:disk-stalled", "lo", "takes no writes: disk-stalled"),
            (PRIMARY, "serving_write_error:MISCONF", "l", "takes no writes: MISCONF"),
            (PRIMARY, "durability_state:taking-over", "uls", "takes no writes: taking-over"),
            (PRIMARY, "durability_state:taking-over durability_version:0", "ls", "takes no writes: taking-over"),
            (
                PRIMARY,
                "durability_state:outside durability_reason:not-a-member",
                "uls",
                "takes no writes: not-a-member",
            ),
            (PRIMARY, "durability_reason:too-few-copies", "lo", "takes no writes: too-few-copies"),
            (PRIMARY, "durability_copies:2", "os", "has 2 of 3 copies in the in-sync set"),
            (PRIMARY, "durability_witnesses_up:3", "lo", "reaches 3 of 5 witnesses"),
            (PRIMARY, "durability_witnesses:3 durability_witnesses_up:2", "los", "reaches 2 of 3 witnesses"),
            (PRIMARY, "durability_witnesses:3 durability_witnesses_up:1", "ulos", "reaches 1 of"),
            (REPLICA, "", "", ""),
            (REPLICA, "master_link_status:down", "ulos", "is not connected to its primary"),
            (REPLICA, "ready:no ready_reason:indexes", "us", "is not ready: indexes"),
            (REPLICA, "durability_member:0", "ulos", "is not in the in-sync set"),
            (REPLICA, "durability_copy:dropped", "ulos", "is not in the in-sync set"),
        ] {
            let (own, primary) = (info(base, changes), info(PRIMARY, if base == PRIMARY { changes } else { "" }));
            for (caller, needs) in [
                ('u', Needs::of_restart(&own, false, true)),
                ('l', Needs::of_layout(&primary, false)),
                ('o', Needs::of_pod(&own, Some(3))),
                ('s', Needs::of_start(&own, Some(3))),
            ] {
                let found = fault(&own, Some(&primary), needs).map(|it| it.to_string());
                assert_eq!(
                    found.as_ref().map(|it| it.starts_with(text)),
                    callers.contains(caller).then_some(true),
                    "{caller}, {changes}: {found:?}"
                );
            }
        }
    }
}
