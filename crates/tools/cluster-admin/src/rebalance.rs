//! As many slots for each primary as its weight says.

use crate::picture::Picture;
use crate::transfer::Transfer;
use crate::{Node, NodeId};
use newtypes::{Slot, SlotSet};

/// What each primary shall have, and when it is near enough.
#[derive(Clone, Debug, PartialEq)]
pub struct Weights {
    /// Of the nodes named; every other primary weighs 1.
    pub named: Vec<(NodeId, f32)>,
    /// Whether primaries without slots get some.
    pub use_empty: bool,
    /// Percent by which a node may be off.
    pub threshold: f32,
}

impl Weights {
    /// The primaries that take part, each with its weight.
    pub fn of<'p>(&self, picture: &'p Picture) -> Vec<(&'p Node, f32)> {
        let weight = |id: &NodeId| self.named.iter().rev().find(|(named, _)| named == id).map_or(1.0, |(_, w)| *w);
        let involved = picture.primaries().filter(|node| self.use_empty || !node.slots.is_empty());
        involved.map(|node| (node, weight(&node.id))).collect()
    }
}

/// A node and how many slots it has too many, or too few when negative.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Balance {
    pub node: NodeId,
    pub slots: i64,
}

/// What there is to do.
#[derive(Clone, Debug, PartialEq)]
pub struct Rebalance {
    pub total_weight: f32,
    /// The nodes that take part, those that lack most first.
    pub balances: Vec<Balance>,
    pub transfers: Vec<Transfer>,
}

impl Rebalance {
    /// `None` when every node is within the threshold or as close as whole slots allow, or no node has any weight. A threshold of
    /// zero is never exceeded, as in Redis. O(primaries × slots).
    pub fn of(picture: &Picture, weights: &Weights) -> Option<Rebalance> {
        let involved = weights.of(picture);
        let total_weight: f32 = involved.iter().map(|(_, weight)| weight).sum();
        if total_weight <= 0.0 {
            return None;
        }
        let mean_weight = total_weight / involved.iter().filter(|(_, weight)| *weight > 0.0).count() as f32;
        let mut is_off = false;
        let (mut balances, mut allowances) = (Vec::new(), Vec::new());
        for (node, weight) in &involved {
            let has = node.slots.len() as i64;
            let expected = ((Slot::COUNT as f32 / total_weight) * weight) as i64;
            // Its part of the rounding remainder: at most one slot if the weights are equal.
            let allowance = if *weight > 0.0 { ((weight / mean_weight).round() as i64).max(1) } else { 0 };
            balances.push(Balance { node: node.id.clone(), slots: has - expected });
            allowances.push(allowance);
            is_off |= weights.threshold > 0.0
                && !(0..=allowance).contains(&(has - expected))
                && match has {
                    0 => expected > 1,
                    has => (100.0 - 100.0 * expected as f64 / has as f64).abs() > f64::from(weights.threshold),
                };
        }
        if !is_off {
            return None;
        }
        spread_remainder(&mut balances, allowances);
        balances.sort_by_key(|balance| balance.slots);
        let transfers = transfers(picture, balances.clone());
        Some(Rebalance { total_weight, balances, transfers })
    }
}

/// Assigns the slots that rounding leaves over: first to the nodes that receive slots anyway, as Redis does, then to those that
/// can keep them, then to the rest. With this order, a caller that plans again after each transfer also converges.
fn spread_remainder(balances: &mut [Balance], mut allowances: Vec<i64>) {
    let mut remainder: i64 = balances.iter().map(|balance| balance.slots).sum();
    let turns: [fn(i64) -> bool; 3] = [|slots| slots < 0, |slots| slots > 0, |_| true];
    for has_turn in turns {
        let mut before = 0;
        while remainder != before {
            before = remainder;
            for (balance, allowance) in balances.iter_mut().zip(&mut allowances) {
                if remainder > 0 && *allowance > 0 && has_turn(balance.slots) {
                    balance.slots -= 1;
                    *allowance -= 1;
                    remainder -= 1;
                }
            }
        }
    }
}

/// Pairs who lacks most with who has most, until one side is served.
fn transfers(picture: &Picture, mut balances: Vec<Balance>) -> Vec<Transfer> {
    let mut transfers = Vec::new();
    let mut given = SlotSet::default();
    let (mut low, mut high) = (0, balances.len().saturating_sub(1));
    while low < high {
        let count = (-balances[low].slots).max(0).min(balances[high].slots.max(0));
        if count > 0 {
            let source = picture.node(&balances[high].node);
            let free = source.into_iter().flat_map(|node| node.slots.iter()).filter(|slot| !given.contains(*slot));
            let slots: Vec<Slot> = free.take(count as usize).collect();
            slots.iter().for_each(|slot| {
                given.insert(*slot);
            });
            transfers.push(Transfer { from: balances[high].node.clone(), to: balances[low].node.clone(), slots });
            balances[low].slots += count;
            balances[high].slots -= count;
        }
        let (served, empty) = (balances[low].slots >= 0, balances[high].slots <= 0);
        low += usize::from(served);
        high -= usize::from(empty);
    }
    transfers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::Step;
    use crate::testing::{cluster, id, nodes};
    use proptest::prelude::*;

    fn weights(use_empty: bool) -> Weights {
        Weights { named: Vec::new(), use_empty, threshold: 2.0 }
    }

    fn apply(picture: &mut Picture, transfers: &[Transfer]) {
        for Transfer { from, to, slots } in transfers {
            for slot in slots {
                assert!(picture.node(from).unwrap().slots.contains(*slot));
                picture.apply(&Step::Move { slot: *slot, from: from.clone(), to: to.clone() });
            }
        }
    }

    #[test]
    fn an_even_cluster_is_left_alone() {
        let mut picture = cluster(3);
        assert_eq!(Rebalance::of(&picture, &weights(false)), None);
        picture.nodes.push(nodes(4).pop().unwrap());
        assert_eq!(Rebalance::of(&picture, &weights(false)), None);
        let rebalance = Rebalance::of(&picture, &weights(true)).unwrap();
        assert_eq!(rebalance.balances[0], Balance { node: id(3), slots: -4096 });
        assert_eq!(rebalance.transfers.iter().map(|t| t.slots.len()).collect::<Vec<_>>(), [1366, 1365, 1365]);
        let nothing = Weights { named: (0..4).map(|n| (id(n), 0.0)).collect(), ..weights(true) };
        assert_eq!(Rebalance::of(&picture, &nothing), None);
    }

    #[test]
    fn a_node_without_weight_is_drained() {
        let mut picture = cluster(3);
        let drain = Weights { named: vec![(id(1), 0.0)], ..weights(false) };
        let rebalance = Rebalance::of(&picture, &drain).unwrap();
        apply(&mut picture, &rebalance.transfers);
        assert_eq!(picture.nodes.iter().map(|node| node.slots.len()).collect::<Vec<_>>(), [8192, 0, 8192]);
    }

    #[test]
    fn the_remainder_is_spread() {
        for shards in [5, 29, 100] {
            let mut picture = cluster(shards - 1);
            picture.nodes.extend(nodes(shards).pop());
            let rebalance = Rebalance::of(&picture, &weights(true)).unwrap();
            apply(&mut picture, &rebalance.transfers);
            let fair = Slot::COUNT / shards;
            assert!(picture.nodes.iter().all(|node| (fair..=fair + 1).contains(&node.slots.len())), "{shards}");
            assert_eq!(Rebalance::of(&picture, &Weights { threshold: 0.001, ..weights(true) }), None);
        }
    }

    /// As the operator does. With 330 shards, one slot is more than the threshold.
    #[test]
    fn planning_again_after_each_transfer_converges() {
        for (before, after) in [(329, 330), (331, 330)] {
            let mut picture = cluster(before);
            picture.nodes.extend(nodes(after).into_iter().skip(before));
            let weights = Weights { named: (after..before).map(|n| (id(n), 0.0)).collect(), ..weights(true) };
            let mut steps = 0;
            while let Some(Rebalance { transfers, .. }) = Rebalance::of(&picture, &weights) {
                let slots: SlotSet = transfers[0].slots.iter().copied().collect();
                picture.node_mut(&transfers[0].from).unwrap().slots.subtract(&slots);
                picture.node_mut(&transfers[0].to).unwrap().slots.unite(&slots);
                steps += 1;
                assert!(steps < 100, "{before} to {after} shards");
            }
            assert!(picture.nodes[..after].iter().all(|node| (49..=50).contains(&node.slots.len())));
        }
    }

    proptest! {
        #[test]
        fn every_node_ends_with_its_share(
            owners in prop::collection::vec(0usize..5, 64),
            shares in prop::collection::vec(0u8..4, 5),
            use_empty in any::<bool>(),
        ) {
            let mut picture = Picture::new(nodes(5));
            for slot in Slot::all() {
                picture.nodes[owners[slot.index() / 256]].slots.insert(slot);
            }
            let named: Vec<_> = shares.iter().enumerate().map(|(n, share)| (id(n), f32::from(*share))).collect();
            let weights = Weights { named, ..weights(use_empty) };
            let before = picture.clone();
            let takes_part = |n: usize| use_empty || !before.nodes[n].slots.is_empty();
            let total: f32 = (0..5).filter(|n| takes_part(*n)).map(|n| f32::from(shares[n])).sum();
            if let Some(rebalance) = Rebalance::of(&picture, &weights) {
                apply(&mut picture, &rebalance.transfers);
                for n in (0..5).filter(|n| takes_part(*n)) {
                    let expected = Slot::COUNT as f32 / total * f32::from(shares[n]);
                    let has = picture.nodes[n].slots.len() as f32;
                    prop_assert!((has - expected).abs() <= 5.0, "node {n} has {has}, not {expected}");
                }
                prop_assert_eq!(Rebalance::of(&picture, &weights), None);
            }
            prop_assert_eq!(picture.nodes.iter().map(|node| node.slots.len()).sum::<usize>(), Slot::COUNT);
        }
    }
}
