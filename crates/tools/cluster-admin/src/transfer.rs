//! Slots that move from one node to another, and which of these transfers may run at the same time.

use std::collections::{BTreeMap, BTreeSet};

use crate::{NodeId, Slot, Step};

/// Slots from one node to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transfer {
    pub from: NodeId,
    pub to: NodeId,
    pub slots: Vec<Slot>,
}

impl Transfer {
    /// The moves among these steps, one transfer for each source and target.
    pub fn group(steps: &[Step]) -> Vec<Transfer> {
        let mut routes: BTreeMap<(&NodeId, &NodeId), Vec<Slot>> = BTreeMap::new();
        for step in steps {
            if let Step::Move { slot, from, to } = step {
                routes.entry((from, to)).or_default().push(*slot);
            }
        }
        routes.into_iter().map(|((from, to), slots)| Transfer { from: from.clone(), to: to.clone(), slots }).collect()
    }

    pub fn steps(&self) -> impl Iterator<Item = Step> {
        self.slots.iter().map(|slot| Step::Move { slot: *slot, from: self.from.clone(), to: self.to.clone() })
    }
}

/// Starts transfers so that each node takes part in one at a time. While a node imports and exports at once, the other nodes can
/// keep an old owner for many seconds.
pub struct Schedule<'t> {
    waiting: Vec<&'t Transfer>,
    busy: BTreeSet<&'t NodeId>,
}

impl<'t> Schedule<'t> {
    pub fn new(transfers: &'t [Transfer]) -> Self {
        Schedule { waiting: transfers.iter().collect(), busy: BTreeSet::new() }
    }

    /// The first waiting transfer whose nodes are both free.
    pub fn start(&mut self) -> Option<&'t Transfer> {
        let at = self.waiting.iter().position(|it| !self.busy.contains(&it.from) && !self.busy.contains(&it.to))?;
        let transfer = self.waiting.remove(at);
        self.busy.extend([&transfer.from, &transfer.to]);
        Some(transfer)
    }

    pub fn finish(&mut self, transfer: &Transfer) {
        self.busy.retain(|node| **node != transfer.from && **node != transfer.to);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::id;

    #[test]
    fn a_node_takes_part_in_one_transfer_at_a_time() {
        let transfers =
            [(0, 1), (0, 2), (3, 0), (3, 4)].map(|(a, b)| Transfer { from: id(a), to: id(b), slots: vec![] });
        let mut schedule = Schedule::new(&transfers);
        let started =
            |schedule: &mut Schedule<'_>| std::iter::from_fn(|| schedule.start().cloned()).collect::<Vec<_>>();
        assert_eq!(started(&mut schedule), [transfers[0].clone(), transfers[3].clone()]);
        schedule.finish(&transfers[3]);
        assert_eq!(started(&mut schedule), []);
        schedule.finish(&transfers[0]);
        assert_eq!(started(&mut schedule), transfers[1..2]);
        schedule.finish(&transfers[1]);
        assert_eq!(started(&mut schedule), transfers[2..3]);
    }
}
