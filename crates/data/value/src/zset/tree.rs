//! A large sorted set with its undo log.

use structures::hash::Map;
use structures::sorted_set::{Change, SortedSet};
use structures::undo::{LogSlot, Meter, Record};

#[derive(Clone)]
pub(crate) struct Tree {
    /// Its members are changed only through the methods here.
    pub(crate) set: SortedSet,
    /// While it counts as a `listpack`: the length of the longest member that it has had.
    pub(super) listed: Option<usize>,
    pub(crate) log: LogSlot<Log>,
}

/// The score that each changed member had first, if it had one.
pub(crate) struct Log {
    scores: Map<Box<[u8]>, Option<f64>>,
    meter: Meter,
}

fn note(log: &mut LogSlot<Log>, member: &[u8], score: Option<f64>) {
    if let Some(log) = log.as_mut().filter(|log| !log.scores.contains_key(member)) {
        log.meter.add(structures::hash::slot_bytes::<(Box<[u8]>, Option<f64>)>() + member.len());
        log.scores.insert(member.into(), score);
    }
}

impl Tree {
    #[inline]
    pub(super) fn update(&mut self, member: &[u8], choose: impl FnOnce(Option<f64>) -> Option<f64>) -> Change {
        let change = self.set.update(member, choose);
        match change {
            Change::Added => note(&mut self.log, member, None),
            Change::Updated { old } => note(&mut self.log, member, Some(old)),
            Change::Same => {}
        }
        change
    }

    pub(super) fn remove(&mut self, member: &[u8]) -> Option<f64> {
        self.set.remove(member).inspect(|&score| note(&mut self.log, member, Some(score)))
    }

    pub(super) fn remove_range(&mut self, ranks: std::ops::Range<usize>, mut f: impl FnMut(&[u8], f64)) {
        self.set.remove_range(ranks, |member, score| {
            note(&mut self.log, member, Some(score));
            f(member, score);
        });
    }
}

impl Record for Tree {
    fn record(&mut self, meter: &Meter) {
        self.log.start(|| Log { scores: Map::default(), meter: meter.clone() });
    }

    fn is_recording(&self) -> bool {
        self.log.is_some()
    }

    fn commit(&mut self) {
        *self.log = None;
    }

    fn rollback(&mut self) {
        let Some(log) = self.log.take() else { return };
        // All leave first: the set does not grow meanwhile, and a zero gets its sign back.
        log.scores.keys().for_each(|member| _ = self.set.remove(member));
        for (member, score) in log.scores {
            self.set.update(&member, |_| score);
        }
    }
}
