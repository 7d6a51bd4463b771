//! What the members agree on about their snapshots and AOF rewrites.

use config::GroupList;

use crate::founder::Peer;
use crate::report::{Holds, Report};

/// One member's part.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Housekeeping {
    /// Whether the group has no default save points. `None` while there is no group to go by.
    pub omits_save_points: Option<bool>,
    /// This member's position in the sorted list.
    pub rank: usize,
    /// Another member is rewriting its AOF.
    pub is_other_rewriting: bool,
}

impl Housekeeping {
    /// `peers` begins with this member.
    ///
    /// A member starts from its AOF, and never reads its snapshot file. But a script may copy that file, so only a group
    /// that is founded without data or clients omits it. Every member stores that, and a new one learns it from any.
    /// A founder that `rubellite group restore` has prepared brings the default of the former group.
    pub(crate) fn of(list: &GroupList, peers: &[Peer<'_>], is_founding: bool) -> Housekeeping {
        let reports = || peers.iter().map(|(_, report)| *report);
        let is_founded = |it: &&Report| it.roster.is_some() || it.lineage.is_some();
        let inherited = reports().filter(is_founded).map(|it| it.omits_save_points).max();
        let is_restored = reports().any(|it| it.holds == Holds::Data && it.omits_save_points && !it.is_standalone);
        let own = peers[0].0.to_string();
        Housekeeping {
            omits_save_points: inherited
                .or(is_founding.then(|| is_restored || reports().all(|it| it.holds <= Holds::Settings))),
            rank: list.members.iter().filter(|other| other.to_string() < own).count(),
            is_other_rewriting: reports().skip(1).any(|it| it.is_rewriting),
        }
    }
}
