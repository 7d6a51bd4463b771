//! Stops the writes of a group with a shared setting, which outlasts failovers and restarts and reaches its replicas.
//!
//! `switch` and `move` both fence the old side, wait until the new one has its last write, and only then let that take over.

use std::time::Duration;

use config::directives::group::{CUT_OVER_FENCE, SWITCH_FENCE, SWITCHED_LAG};
use discovery::Fields;

pub const MIN_REPLICAS: &str = "min-replicas-to-write";
pub const MAX_LAG: &str = "min-replicas-max-lag";
pub const VERSION: &str = "shared_config_version";
/// A hand-over that stalls for this long lifts its fence.
pub const MAX_STALL: Duration = Duration::from_secs(10);

/// The task that has fenced a group. Neither goes on behind the other's fence, because each would open its own new side.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fence {
    Switch,
    CutOver,
}

/// The values of [`MIN_REPLICAS`] and [`MAX_LAG`].
#[derive(Clone, Copy, PartialEq)]
pub struct WriteLimit {
    pub replicas: u64,
    pub lag: u64,
}

impl WriteLimit {
    /// The fence of a finished switch, behind which the group refuses reads too.
    pub const SWITCHED: WriteLimit = WriteLimit { replicas: Self::SWITCH, lag: SWITCHED_LAG as u64 };
    const SWITCH: u64 = SWITCH_FENCE as u64;
    const CUT_OVER: u64 = CUT_OVER_FENCE as u64;
    const DEFAULT_LAG: u64 = 10;

    pub fn of(directives: &Fields) -> WriteLimit {
        WriteLimit { replicas: directives.number(MIN_REPLICAS), lag: directives.number(MAX_LAG) }
    }

    /// The number of replicas that a write needs.
    pub fn needed(self) -> u64 {
        if self.lag == 0 { 0 } else { self.replicas }
    }

    pub fn fence(self) -> Option<Fence> {
        match self.needed() {
            Self::SWITCH => Some(Fence::Switch),
            Self::CUT_OVER.. => Some(Fence::CutOver),
            _ => None,
        }
    }

    pub fn with(self, fence: Fence) -> WriteLimit {
        let former = self.before_cut_over();
        match fence {
            Fence::Switch => WriteLimit { replicas: Self::SWITCH, lag: Self::DEFAULT_LAG },
            Fence::CutOver => WriteLimit { replicas: former.replicas + Self::CUT_OVER, ..former },
        }
    }

    pub fn before_cut_over(self) -> WriteLimit {
        let lag = if self.lag == 0 { Self::DEFAULT_LAG } else { self.lag };
        WriteLimit { replicas: self.needed() % Self::CUT_OVER, lag }
    }

    /// The command that sets it.
    pub fn command(self) -> [String; 6] {
        ["CONFIG", "SET", MIN_REPLICAS, &self.replicas.to_string(), MAX_LAG, &self.lag.to_string()].map(str::to_owned)
    }
}

/// A position at or after the last write of a fenced primary. Heartbeats keep advancing the primary's own offset.
#[derive(Default)]
pub struct LastWrite {
    id: String,
    version: u64,
    pub offset: u64,
}

impl LastWrite {
    pub fn of(info: &Fields) -> LastWrite {
        LastWrite { id: info.text("master_replid").to_owned(), version: info.number(VERSION), offset: info.offset() }
    }

    /// Offsets are comparable only under one replication ID, and a shared change may have lifted the fence in between.
    pub fn update(&mut self, primary: &Fields) {
        if !primary.is("master_replid", &self.id) || primary.number(VERSION) != self.version {
            *self = LastWrite::of(primary);
        }
    }

    pub fn is_on(&self, replica: &Fields) -> bool {
        replica.is("master_replid", &self.id)
            && replica.offset() >= self.offset
            && (replica.get(VERSION).is_none() || replica.number(VERSION) >= self.version)
            && !replica.is("loading", "1")
            && !replica.is("master_sync_in_progress", "1")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_fence_is_recognised_and_a_cut_over_keeps_the_former_value() {
        for (replicas, lag, needed) in [(0, 10, 0), (1, 5, 1), (2, 0, 0), (99, 0, 0)] {
            let limit = WriteLimit { replicas, lag };
            assert_eq!(limit.fence(), None);
            for fence in [Fence::Switch, Fence::CutOver] {
                assert_eq!(limit.with(fence).fence(), Some(fence));
            }
            assert_eq!(limit.with(Fence::CutOver).with(Fence::CutOver).before_cut_over().needed(), needed);
        }
    }
}
