//! Whether the standbys that a group remembers still follow it.

use client::Address;

use super::Gravity::Warning;
use super::{Case, Check, Look};
use crate::picture::Picture;
use crate::text::{shell_word, shown};

pub const CHECKS: &[Check] = &[Check {
    name: "group-standby-stale",
    gravity: Warning,
    title: "A standby does not follow its group",
    why: "It lacks the latest writes, so a switch to it would lose them.",
    look: Look::Cases(stale),
}];

fn stale(picture: &Picture) -> Vec<Case> {
    let Some(leader) = picture.data().find(|server| server.leads_group()) else { return Vec::new() };
    let (host, port) = crate::picture::order(&leader.address);
    let case = |standby: Address| {
        let place = shown(&standby.to_string());
        let forget = format!("rubellite group forget {} --standby {}", leader.address, shell_word(&place));
        Case { place, ..Case::new(shown(&format!("it does not replicate from {}", leader.address))) }
            .say("Start it, or see its log: it needs the group's member-password.")
            .say(shown(&format!(
                "If the group was restored, REPLICAOF {host} {port} on the standby replaces its data."
            )))
            .say(shown(&format!("If you have switched to it, stop this group. If it is gone, run: {forget}")))
    };
    crate::standbys::stale(picture).into_iter().map(case).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::group::recorded::member;

    /// The leader is new, and only another member remembers the standby.
    pub fn example(leader: &str) -> Picture {
        let servers = vec![member("a", leader), member("b", "group_standbys:d:1"), member("c", "")];
        Picture { servers, ..Picture::default() }
    }

    #[test]
    fn a_standby_is_stale_unless_the_leader_streams_to_it() {
        let places = |leader: &str| Vec::from_iter(stale(&example(leader)).into_iter().map(|case| case.place));
        assert_eq!(places(""), ["d:1"]);
        assert_eq!(places("slave2:ip=d,port=1,state=online"), [""; 0]);
        assert_eq!(places("slave2:ip=d,port=1,state=online group_stale_standbys:d:1"), ["d:1"]);
    }
}
