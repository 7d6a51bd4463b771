//! Reads `INFO durability`, so that `doctor`, `top` and the console give the same explanations.

use std::collections::BTreeMap;

pub use cluster_admin::health::has_member;
use discovery::Fields;
use resp::Value;

use crate::group;
use crate::text::shown;

/// Something that needs attention on a primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// A clause that starts in lower case.
    pub cause: String,
    pub remedy: &'static str,
}

/// A replica that is connected to a primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replica {
    pub address: String,
    /// Whether it is in the in-sync set.
    pub is_member: bool,
    /// Its time to acknowledge, if it is in that set and the primary has measured it.
    pub ack_micros: Option<u64>,
}

const RESTORE_WITNESSES: &str = "Restore the Sentinels or cluster nodes, or the network to them. \
                                 A Sentinel's ACL user needs +durability|witness.";

const RESTORE_MEMBERS: &str = "Restore the other members, or the network to all their ports. Only if most of them are \
                               gone for good, run DURABILITY FORCE on the server that rubellite doctor names.";

/// Whether the server is in the mode. One that is still loading its data does not count.
pub fn is_on(info: &Fields) -> bool {
    info.get("durability_reason").is_some()
}

/// Whether the server is a primary in the mode.
pub fn is_primary(info: &Fields) -> bool {
    is_on(info) && info.is("role", "master")
}

fn is_leading(info: &Fields) -> bool {
    info.is("durability_state", "leading")
}

/// The replicas that are connected to a primary, without the standbys of a group.
pub fn replicas(primary: &Fields) -> Vec<Replica> {
    let address = |line: &Fields| shown(&format!("{}:{}", line.text("ip"), line.text("port")));
    let members = BTreeMap::from_iter(member_lines(primary).map(|line| (address(&line), line)));
    let is_listed = |line: &Fields| group::list(primary).any(|member| line.address("ip", "port") == Some(member));
    let lines = primary.numbered("slave").map(|(_, line)| line);
    let lines =
        lines.filter(|line| !group::is_member(primary) || is_listed(line) || members.contains_key(&address(line)));
    let addresses = lines.map(|line| address(&line));
    let replica = |address: String| {
        let line = members.get(&address);
        Replica { is_member: line.is_some(), ack_micros: line.and_then(|it| it.get("ack_usec")?.parse().ok()), address }
    };
    addresses.map(replica).collect()
}

fn member_lines(primary: &Fields) -> impl Iterator<Item = Fields> {
    primary.numbered("durability_replica").map(|(_, line)| line).filter(|line| line.is("member", "1"))
}

/// From `DURABILITY STATUS`: the name of each witness, and whether it is up.
pub(crate) fn witnesses(status: &Value) -> Vec<(String, bool)> {
    let seats = status.field("witnesses").and_then(Value::as_array).unwrap_or_default().iter().map(Fields::of_reply);
    seats.map(|seat| (seat.text("name").to_owned(), seat.is("status", "up"))).collect()
}

/// Why a primary refuses or holds writes.
pub fn stall(info: &Fields) -> Option<Problem> {
    let reason = info.get("durability_reason").filter(|reason| *reason != "none" && is_primary(info))?;
    let (cause, remedy) = match reason {
        "too-few-witnesses" => (
            format!("too few witnesses for a first roster ({} up)", info.number("durability_witnesses_up")),
            "Start at least three Rubellite Sentinels or cluster nodes; they must also be a majority of all. \
             For a group without them, run DURABILITY FORCE once on the primary.",
        ),
        "no-witness-majority" => (
            format!("no witness majority ({})", witnesses_up(info)),
            "Restore the Sentinels or cluster nodes, or the network to them. Only if most of them are gone for good, run \
             DURABILITY FORCE on the server that rubellite doctor names.",
        ),
        "too-few-copies" => (
            format!("fewer than {} copies are in sync", info.number("durability_min_copies")),
            "Restore a replica, or lower durability-min-copies.",
        ),
        "awaiting-members" => (
            "this server has restarted, and waits to compare its data with another in-sync copy".to_owned(),
            "Start the other servers of the in-sync set. Only if their data are gone, run DURABILITY FORCE on the server \
             that rubellite doctor names.",
        ),
        "behind" => (
            "a replica has data that this server lacks".to_owned(),
            "Let that replica be promoted. If it is outside the in-sync set, or there are no Sentinels or cluster nodes, run \
             DURABILITY FORCE on it.",
        ),
        "not-a-member" => (
            "this server may lack committed writes".to_owned(),
            "Bring back a server of the in-sync set. Only if none is left, run DURABILITY FORCE on the server that \
             rubellite doctor names; the writes that it lacks are lost.",
        ),
        "replaced" => (
            "another server has become the primary".to_owned(),
            "The Sentinels or the cluster will make it a replica. Without them, use REPLICAOF.",
        ),
        "handed-over" => (
            "a FAILOVER did not complete".to_owned(),
            "Run REPLICAOF NO ONE on its target, or DURABILITY FORCE on this server if the target is down.",
        ),
        "other-group" => (
            "the voting servers know another deployment of this name".to_owned(),
            "If that deployment is gone for good, run DURABILITY FORCE on this server.",
        ),
        other => (shown(other), "See DURABILITY STATUS and the server's log."),
    };
    let remedy = match reason {
        "too-few-witnesses" | "no-witness-majority" if group::is_member(info) => RESTORE_MEMBERS,
        "replaced" if group::is_member(info) => "It becomes a replica by itself.",
        _ => remedy,
    };
    Some(Problem { cause, remedy })
}

/// A primary that commits with no replica in sync.
pub fn single_copy(info: &Fields) -> Option<Problem> {
    (is_leading(info) && info.is("durability_copies", "1")).then(|| Problem {
        cause: "no replica is in sync".to_owned(),
        remedy: "Restore or add a replica. With durability-min-copies 2, writes are refused in this state.",
    })
}

/// A primary that commits, but whose witnesses have no majority or would lose it with one more failure.
pub fn witness_shortage(info: &Fields) -> Option<Problem> {
    let (all, up) = (info.number("durability_witnesses"), info.number("durability_witnesses_up"));
    let majority = all / 2 + 1;
    if !is_leading(info) || up > majority {
        return None;
    }
    if group::is_member(info) {
        return Some(Problem { cause: witnesses_up(info), remedy: RESTORE_MEMBERS });
    }
    if all == 0 {
        let remedy = "For automatic failover, monitor it with at least three Rubellite Sentinels.";
        return Some(Problem { cause: "no Sentinel or cluster node can confirm a primary".to_owned(), remedy });
    }
    let outlook = if up < majority { "which is no majority" } else { "the fewest that make a majority" };
    Some(Problem { cause: format!("{}, {outlook}", witnesses_up(info)), remedy: RESTORE_WITNESSES })
}

fn witnesses_up(info: &Fields) -> String {
    format!("{} of {} witnesses up", info.number("durability_witnesses_up"), info.number("durability_witnesses"))
}

/// `INFO` of real primaries with two replicas and three Sentinels.
#[cfg(test)]
pub(crate) mod recorded {
    use discovery::Fields;

    const HEALTHY: &str = "role:master
slave0:ip=127.0.0.1,port=7001,state=online,offset=2392,lag=0,type=replica
slave1:ip=127.0.0.1,port=7002,state=online,offset=2392,lag=0,type=replica
durability_mode:replicated
durability_state:leading
durability_version:3
durability_generation:1
durability_reason:none
durability_member:1
durability_copy:28b377d50aa17f05
durability_copies:3
durability_min_copies:1
durability_witnesses:3
durability_witnesses_up:3
durability_committed_offset:2392
durability_replica0:ip=127.0.0.1,port=7001,copy=aad2e793ce1d5384,member=1,offset=2392
durability_replica1:ip=127.0.0.1,port=7002,copy=800b3dcdc5ca9e90,member=1,offset=2392";

    /// The second replica hangs.
    pub const DROPPED: &str = "durability_copies:2
durability_replica1:ip=127.0.0.1,port=7002,copy=800b3dcdc5ca9e90,member=0,offset=2406";

    /// A replica hangs, and two Sentinels are down.
    pub const NO_MAJORITY: &str = "durability_state:stalled
durability_reason:no-witness-majority
durability_witnesses_up:1";

    /// A healthy primary with these lines changed.
    pub fn primary(changes: &str) -> Fields {
        Fields::of_lines(&format!("{HEALTHY}\n{changes}"))
    }
}

#[cfg(test)]
mod tests {
    use super::recorded::{DROPPED, NO_MAJORITY, primary};
    use super::*;

    #[test]
    fn membership_is_as_the_primary_reports_it() {
        let info = primary(&format!("{DROPPED}\nslave2:ip=10.0.0.9,port=6379,state=online"));
        let members: Vec<bool> = replicas(&info).iter().map(|replica| replica.is_member).collect();
        assert_eq!(members, [true, false, false]);
        let replica = Fields::of_lines("durability_member:1\ndurability_copy:800b3dcdc5ca9e90");
        assert!(has_member(&primary(""), &replica) && !has_member(&info, &replica));
    }

    #[test]
    fn only_a_primary_with_a_reason_is_stalled() {
        assert_eq!(stall(&primary(NO_MAJORITY)).unwrap().cause, "no witness majority (1 of 3 witnesses up)");
        assert_eq!(stall(&primary("durability_reason:new\x1b")).unwrap().cause, r"new\x1b");
        assert_eq!(stall(&primary("")), None);
        assert_eq!(stall(&primary("role:slave\ndurability_state:outside\ndurability_reason:not-a-member")), None);
        let loading = "role:master\ndurability_mode:replicated\ndurability_state:outside\ndurability_version:0";
        assert_eq!(stall(&Fields::of_lines(loading)), None);
    }

    #[test]
    fn witnesses_are_short_when_none_can_be_spared() {
        for (all, up, is_short) in
            [(3, 3, false), (3, 2, true), (3, 1, true), (5, 4, false), (4, 3, true), (0, 0, true)]
        {
            let info = primary(&format!("durability_witnesses:{all}\ndurability_witnesses_up:{up}"));
            assert_eq!(witness_shortage(&info).is_some(), is_short, "{up} of {all}");
        }
    }
}
