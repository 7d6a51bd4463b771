//! Fills a round from the change lists, oldest changes first.
//!
//! Most changes are read shard by shard. The last ones are read with all shards locked, so that the round ends between two
//! operations. A cell that has changed again meanwhile is in the round twice, and the later state wins.
//!
//! A cell is read when it is sent, so a cell that changes often is sent less often than it changes.

use crate::crdt::{Stamp, Writer};
use keyspace::shadow::shadows_of;
use keyspace::{ShardId, Space};
use smallvec::SmallVec;

use super::flow::Phase;
use super::outlet::{Body, Outlet, STEP_WEIGHT, Source, is_uncommitted};
use super::relay::Relay;
use crate::Keyspace;
use crate::changes::Change;

/// The most changes that are read in one hold of a shard.
const PER_HOLD: usize = 1024;

/// So many keys are prefetched together.
const PREFETCHED: usize = 16;

/// Passes over the shards before other work gets its turn.
const PASSES: usize = 16;

/// So many changes are read with all shards locked: at once, and after a pass.
const FEW: usize = 128;
const SOME: usize = 4096;

/// The weights at which a round is given up as atomic: on a new connection, and on one that has kept up.
const FIRST_WEIGHT: usize = 4 << 20;
const MAX_WEIGHT: usize = 32 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    /// The connection has not had a complete round yet.
    Starting,
    Streaming,
    /// Rounds are small, and end between any two keys.
    CatchingUp,
}

/// Why reading has stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    /// All lists are read to their ends.
    End,
    /// The rest is to be read with all shards locked.
    NearEnd,
    /// The round must be sent as it is.
    Full,
    /// The rest is behind a key of a long script.
    Blocked,
    /// Other work gets its turn.
    Yield,
}

/// How the shards are reached.
pub(super) enum Access<'a, 's> {
    OneByOne(&'a mut dyn Keyspace),
    All(&'a mut Space<'s>),
}

/// The unread changes of the shards that are not blocked.
struct Survey {
    /// Each with its oldest one.
    shards: Vec<(ShardId, Stamp)>,
    count: usize,
    /// No shard has more than a stride of them up to this stamp.
    until: Stamp,
}

/// A session's position in the change lists.
pub(super) struct Feed {
    /// By shard: the last change that was read or skipped, and whether the next belongs to the same command and key.
    cursors: Box<[(Stamp, bool)]>,
    /// Changes that a pass takes from one shard. It follows their size.
    stride: usize,
    pub pace: Pace,
    pub relay: Relay,
    pub body: Body,
    /// All changes before this have been read, or need not be.
    pub reached: Stamp,
    /// Whether a cursor has moved since this was last cleared.
    pub has_moved: bool,
}

impl Feed {
    pub fn new(shards: usize) -> Self {
        let (relay, body, reached) = Default::default();
        let cursors = vec![(Stamp::NEVER, false); shards].into();
        Feed { cursors, stride: 1, pace: Pace::Starting, relay, body, reached, has_moved: false }
    }

    /// Continues with the changes from `stamp` on.
    pub fn seek(&mut self, stamp: Stamp) {
        self.cursors.fill((Stamp(stamp.0.saturating_sub(1)), false));
    }

    /// Reads the changes from `stamp` on again.
    pub fn rewind(&mut self, stamp: Stamp) {
        self.cursors.iter_mut().for_each(|cursor| *cursor = (cursor.0.min(Stamp(stamp.0.saturating_sub(1))), false));
    }

    /// Adds changes to the round. Those that are listed afterwards get stamps after `fence`.
    pub fn read(&mut self, fence: Stamp, outlet: &mut Outlet<'_>, mut access: Access<'_, '_>) -> Stop {
        let (mut blocked, mut passes, is_cut) = (Vec::new(), 0, matches!(access, Access::All(_)));
        loop {
            let Survey { shards, count, until } = self.survey(fence, &blocked, outlet);
            match () {
                () if shards.is_empty() && blocked.is_empty() => return Stop::End,
                () if self.is_full() => return Stop::Full,
                () if shards.is_empty() => return Stop::Blocked,
                () if is_cut && count > 4 * SOME => return Stop::Yield,
                () if is_cut => {}
                () if blocked.is_empty() && count <= if passes == 0 { FEW } else { SOME } => return Stop::NearEnd,
                () if passes == PASSES => return Stop::Yield,
                () => {}
            }
            let weight = self.body.weight;
            for (id, _) in shards.into_iter().filter(|(_, oldest)| *oldest <= until) {
                let mut read =
                    |space: &mut Space<'_>| blocked.extend((!self.read_shard(id, until, outlet, space)).then_some(id));
                match &mut access {
                    Access::OneByOne(keyspace) => keyspace.read(id, &mut read),
                    Access::All(space) => read(space),
                }
            }
            self.stride = match self.body.weight - weight {
                added if added > STEP_WEIGHT => self.stride.div_ceil(2),
                added if added < STEP_WEIGHT / 2 && until != Stamp::END => PER_HOLD.min(2 * self.stride),
                _ => self.stride,
            };
            passes += 1;
        }
    }

    fn is_full(&self) -> bool {
        let limit = match self.pace {
            _ if self.cursors.iter().any(|(_, is_within_key)| *is_within_key) => MAX_WEIGHT,
            Pace::Starting => FIRST_WEIGHT,
            Pace::Streaming => MAX_WEIGHT,
            Pace::CatchingUp => STEP_WEIGHT,
        };
        self.body.weight >= limit
    }

    #[inline]
    fn wants(&mut self, change: &Change, outlet: &Outlet<'_>) -> bool {
        let flow = outlet.flows.get_with(|| change.slot());
        flow.phase != Phase::Off
            && change.stamp >= flow.base
            && change.origin != outlet.receiver
            && !self.relay.skips(change)
    }

    /// Passes over unwanted changes without locking a shard.
    fn survey(&mut self, fence: Stamp, blocked: &[ShardId], outlet: &Outlet<'_>) -> Survey {
        let mut survey = Survey { shards: Vec::new(), count: 0, until: Stamp::END };
        self.reached = fence;
        for (at, list) in outlet.site.lists.iter().enumerate() {
            let (mut list, id) = (list.lock(), ShardId(at as u16));
            list.fence(fence);
            if !list.has_grown_since(self.cursors[at].0) {
                continue;
            }
            let (mut count, mut changes) = list.counted_after(self.cursors[at].0);
            let oldest = changes.find(|change| {
                let is_wanted = self.wants(change, outlet);
                if !is_wanted {
                    (self.cursors[at], self.has_moved) = ((change.stamp, false), true);
                    count -= 1;
                }
                is_wanted
            });
            let Some(oldest) = oldest else { continue };
            self.reached = self.reached.min(oldest.stamp);
            if !blocked.contains(&id) {
                survey.shards.push((id, oldest.stamp));
                survey.count += count.min(list.len());
                if count > self.stride {
                    let beyond = changes.take_while(|change| change.stamp <= survey.until).nth(self.stride - 1);
                    survey.until = beyond.map_or(survey.until, |change| Stamp(change.stamp.0 - 1));
                }
            }
        }
        self.reached = self.reached.min(self.relay.first_open().unwrap_or(Stamp::END));
        survey
    }

    /// Returns false if it has met a key of a long script.
    fn read_shard(&mut self, id: ShardId, until: Stamp, outlet: &mut Outlet<'_>, space: &mut Space<'_>) -> bool {
        let mut list = outlet.site.lists[id.index()].lock();
        list.replace_after(self.cursors[id.index()].0);
        let (mut changes, mut next) = (SmallVec::<_, 8>::new(), None);
        for change in list.after(self.cursors[id.index()].0) {
            if changes.len() == PER_HOLD || change.stamp > until {
                next = Some(change);
                break;
            }
            changes.push(change);
        }
        let mut runs = changes.chunk_by(|one, next| (one.db, one.key()) == (next.db, next.key()));
        for (number, run) in runs.clone().enumerate() {
            if number.is_multiple_of(PREFETCHED) {
                prefetch(space, id, runs.by_ref().take(PREFETCHED).map(|run| run[0]));
            }
            let (key, mut source) = ((run[0].db, run[0].key()), None);
            if is_uncommitted(space, id, key.1) {
                return false;
            }
            if self.body.weight >= MAX_WEIGHT {
                return true;
            }
            let mut names = SmallVec::<&[u8], 4>::new();
            for change in run.iter().filter(|change| self.wants(change, outlet)) {
                names.push(change.name());
                source = source.max(Some(source_of(change)));
            }
            if let Some(source) = source {
                if names.len() > 1 {
                    names.sort_unstable();
                    names.dedup();
                }
                outlet.add_changes(&mut self.body, space, key, &names, source);
            }
            (self.cursors[id.index()], self.has_moved) = ((run[run.len() - 1].stamp, false), true);
        }
        if let Some(last) = changes.last() {
            self.cursors[id.index()].1 = next.is_some_and(|next| next.continues(last));
        }
        true
    }
}

/// Requests the keys and the shadows of changes in one shard.
fn prefetch<'c>(space: &Space<'_>, id: ShardId, changes: impl Iterator<Item = &'c Change>) {
    let Some(shard) = space.shard_ref(id) else { return };
    keyspace::prefetch(changes.flat_map(|change| {
        let hash = space.key(change.key()).hash;
        [change.db, shadows_of(change.db)].map(|db| (shard.db(db), hash))
    }));
}

fn source_of(change: &Change) -> Source {
    match change.origin {
        Writer::NONE => Source::Own,
        _ if change.is_direct => Source::Other,
        _ => Source::Passed,
    }
}
