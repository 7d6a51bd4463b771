//! What is left of a plan, told by the cluster as it is now.
//!
//! ```text
//!   a step ──► its end is seen in the picture       done, left out
//!          ──► the ground it was planned on is gone  an obstacle: nothing of the plan is done
//!          ──► else                                  left
//! ```
//!
//! Moves are judged one by one: a slot is at its source or at its goal. A repair is several steps about one slot, and many
//! a state comes twice in it (a node is opened, emptied and closed), so they are judged together. What counts is who owns
//! the slot, and who holds keys of it: the owner that the repair is for, or somebody that the repair takes it from.
//!
//! The picture must tell the keys of the [repaired slots](Plan::repaired_slots), and, for plans by which nodes come or go,
//! who knows whom.

use std::collections::BTreeMap;
use std::fmt;

use crate::NodeId;
use crate::picture::Picture;
use crate::plan::Plan;
use crate::step::Step;
use newtypes::Slot;

/// Why a plan cannot be gone on with: the cluster is no longer the one it was made for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// A node of the plan is not in the picture.
    UnknownNode(NodeId),
    /// A node that was to be a primary is a replica by now.
    Replica(NodeId),
    /// A node that was to leave, or to become a replica, has slots.
    HasSlots(NodeId),
    /// The slot is neither where it was to come from nor where it was to go to.
    Elsewhere { slot: Slot, owner: NodeId },
    /// Nobody claims the slot.
    Unowned(Slot),
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::UnknownNode(node) => write!(f, "node {node} is not in the cluster"),
            Obstacle::Replica(node) => write!(f, "node {node} is now a replica"),
            Obstacle::HasSlots(node) => write!(f, "node {node} now has slots"),
            Obstacle::Elsewhere { slot, owner } => write!(f, "slot {slot} now belongs to node {owner}"),
            Obstacle::Unowned(slot) => write!(f, "slot {slot} is unassigned"),
        }
    }
}

impl Plan {
    /// What is left to do, given what the cluster looks like now; a slot that is half moved is moved to its end. O(steps ×
    /// nodes).
    pub fn remaining(&self, picture: &Picture) -> Result<Plan, Obstacle> {
        let repairs = self.repairs();
        for (slot, steps) in &repairs {
            check_ground(*slot, steps, picture)?;
        }
        let mut steps = Vec::new();
        for step in &self.steps {
            let repair = step.slot().and_then(|slot| repairs.get(&slot));
            steps.extend(match (step, repair) {
                (Step::Move { slot, from, to }, _) => rest_of_move(*slot, from, to, picture)?,
                (_, Some(repair)) => is_repair_left(step, repair, picture).then(|| step.clone()),
                _ => is_left(step, picture)?.then(|| step.clone()),
            });
        }
        Ok(Plan { name: self.name.clone(), nodes: self.nodes.clone(), steps })
    }

    /// The slots about which more is to be done than a move.
    pub fn repaired_slots(&self) -> Vec<Slot> {
        self.repairs().into_keys().collect()
    }

    fn repairs(&self) -> BTreeMap<Slot, Vec<&Step>> {
        let mut repairs: BTreeMap<Slot, Vec<&Step>> = BTreeMap::new();
        for step in &self.steps {
            if let Some(slot) = step.slot() {
                repairs.entry(slot).or_default().push(step);
            }
        }
        repairs.retain(|_, steps| !steps.iter().all(|step| matches!(step, Step::Move { .. })));
        repairs
    }
}

fn rest_of_move(slot: Slot, from: &NodeId, to: &NodeId, picture: &Picture) -> Result<Option<Step>, Obstacle> {
    let node = |id: &NodeId| picture.node(id).ok_or_else(|| Obstacle::UnknownNode(id.clone()));
    let (source, target) = (node(from)?, node(to)?);
    if target.is_replica() {
        return Err(Obstacle::Replica(to.clone()));
    }
    if target.slots.contains(slot) {
        // The new owner knows; whether the old one does is the question.
        let is_open = source.migrating_to(slot).is_some();
        let is_unaware = !source.is_replica() && (source.slots.contains(slot) || is_open);
        return Ok(is_unaware.then(|| Step::Assign { slot, at: from.clone(), owner: to.clone() }));
    }
    if !source.slots.contains(slot) {
        return Err(match picture.claimants(slot).first() {
            Some(owner) => Obstacle::Elsewhere { slot, owner: owner.id.clone() },
            None => Obstacle::Unowned(slot),
        });
    }
    match source.is_replica() {
        true => Err(Obstacle::Replica(from.clone())),
        false => Ok(Some(Step::Move { slot, from: from.clone(), to: to.clone() })),
    }
}

/// Whether the slot is where its repair found it, or on the way from there to the owner that the repair is for.
fn check_ground(slot: Slot, repair: &[&Step], picture: &Picture) -> Result<(), Obstacle> {
    for id in repair.iter().flat_map(|step| step.nodes()) {
        picture.node(id).ok_or_else(|| Obstacle::UnknownNode(id.clone()))?;
    }
    if repair.iter().all(|step| matches!(step, Step::Close { .. })) {
        return Ok(());
    }
    let goal = repair.iter().rev().find_map(|step| match step {
        Step::Move { to: owner, .. }
        | Step::MoveKeys { to: owner, .. }
        | Step::Assign { owner, .. }
        | Step::Import { from: owner, .. }
        | Step::Claim { at: owner, .. } => Some(owner),
        _ => None,
    });
    let claimants = picture.claimants(slot);
    let keys = |id: Option<&NodeId>| id.map_or(0, |id| picture.keys(slot, id));
    for node in claimants.iter().filter(|node| Some(&node.id) != goal) {
        let gives = repair.iter().any(|step| match step {
            Step::Move { from, .. } => *from == node.id,
            // The last one that claims a slot loses it only to who holds more keys, which is why the repair was planned so.
            Step::Drop { at, .. } => *at == node.id && (claimants.len() > 1 || keys(goal) > keys(Some(at))),
            Step::Assign { at, .. } => *at == node.id && claimants.len() > 1,
            _ => false,
        });
        if !gives {
            return Err(Obstacle::Elsewhere { slot, owner: node.id.clone() });
        }
    }
    if let Some(goal) = goal.and_then(|id| picture.node(id)).filter(|node| node.is_replica()) {
        return Err(Obstacle::Replica(goal.id.clone()));
    }
    match claimants.is_empty() && !repair.iter().any(|step| matches!(step, Step::Claim { .. })) {
        true => Err(Obstacle::Unowned(slot)),
        false => Ok(()),
    }
}

/// Whether a step of a slot's repair, whose ground is as it was, has still something to do.
fn is_repair_left(step: &Step, repair: &[&Step], picture: &Picture) -> bool {
    let claims = |slot: &Slot, id: &NodeId| picture.node(id).is_some_and(|node| node.slots.contains(*slot));
    let has_keys = |slot: &Slot, id: &NodeId| picture.keys(*slot, id) > 0;
    // What a primary is told goes to its replicas, too.
    let is_open = |slot: &Slot, id: &NodeId| {
        let mut told = picture.nodes.iter().filter(|node| node.id == *id || node.primary.as_ref() == Some(id));
        told.any(|node| node.migrating_to(*slot).or(node.importing_from(*slot)).is_some())
    };
    match step {
        Step::Drop { slot, at } => claims(slot, at),
        Step::Claim { slot, at, .. } => !claims(slot, at) || picture.claimants(*slot).len() > 1,
        Step::Assign { slot, at, owner } if at == owner => !claims(slot, at) || is_open(slot, at),
        Step::Assign { slot, at, .. } => claims(slot, at) || is_open(slot, at) || has_keys(slot, at),
        Step::MoveKeys { slot, from, .. } => has_keys(slot, from),
        // A node is opened so that keys can leave it or come to it.
        Step::Import { at, .. } => repair.iter().any(|step| match step {
            Step::MoveKeys { slot, from, to } => {
                has_keys(slot, from) && (from == at || (to == at && !claims(slot, to)))
            }
            _ => false,
        }),
        Step::Close { slot, at } => {
            let opens = |step: &&Step| matches!(step, Step::Import { at: opened, .. } if opened == at);
            is_open(slot, at) || repair.iter().any(|step| opens(step) && is_repair_left(step, repair, picture))
        }
        _ => true,
    }
}

/// Whether a step that is about nodes is to be done.
fn is_left(step: &Step, picture: &Picture) -> Result<bool, Obstacle> {
    let node = |id: &NodeId| picture.node(id).ok_or_else(|| Obstacle::UnknownNode(id.clone()));
    let insist_on_empty = |id: &NodeId| match picture.node(id).is_some_and(|node| !node.slots.is_empty()) {
        true => Err(Obstacle::HasSlots(id.clone())),
        false => Ok(()),
    };
    match step {
        Step::Take { first, last, at } => {
            let taker = node(at)?;
            let mut lacking = None;
            let range = || (first.index()..=last.index()).filter_map(Slot::at);
            for slot in range().filter(|slot| !taker.slots.contains(*slot)) {
                if let Some(owner) = picture.claimants(slot).first() {
                    return Err(Obstacle::Elsewhere { slot, owner: owner.id.clone() });
                }
                lacking = lacking.or(Some(slot));
            }
            // They are taken all at once, so who has some of them had all.
            match lacking.filter(|_| range().any(|slot| taker.slots.contains(slot))) {
                Some(slot) => Err(Obstacle::Unowned(slot)),
                None => Ok(lacking.is_some()),
            }
        }
        // A replica reports its primary's epoch, which is 0 until it has learned it.
        Step::Epoch { at, .. } => node(at).map(|node| node.config_epoch == 0 && !node.is_replica()),
        Step::Meet { at, with } => {
            node(at).and(node(with))?;
            Ok(!picture.knows(at, with))
        }
        Step::Replicate { at, primary } => {
            if node(at)?.primary.as_ref() == Some(primary) {
                return Ok(false);
            }
            if node(primary)?.is_replica() {
                return Err(Obstacle::Replica(primary.clone()));
            }
            insist_on_empty(at).map(|()| true)
        }
        Step::Forget { at, node: leaver } => {
            node(at)?;
            insist_on_empty(leaver)?;
            Ok(picture.knows(at, leaver))
        }
        // Who does not answer cannot be told.
        Step::Reset { at } => {
            insist_on_empty(at)?;
            Ok(picture.node(at).is_some_and(|node| node.reachable) && !picture.is_alone(at))
        }
        _ => Ok(true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fix;
    use crate::testing::{cluster, id, moves, nodes, slot};
    use proptest::prelude::*;

    #[test]
    fn what_is_done_is_not_done_again() {
        let mut picture = cluster(3);
        let plan = Plan::new("reshard", &picture, moves(0..10));
        assert_eq!(plan.remaining(&picture).unwrap(), plan);
        plan.steps[..4].iter().for_each(|step| picture.apply(step));
        // The fifth is in the middle: open on both sides.
        picture.node_mut(&id(0)).unwrap().migrating.push((slot(4), id(1)));
        picture.node_mut(&id(1)).unwrap().importing.push((slot(4), id(0)));
        assert_eq!(plan.remaining(&picture).unwrap().steps, plan.steps[4..]);
        // Its new owner knows already, the old one does not.
        picture.node_mut(&id(1)).unwrap().slots.insert(slot(4));
        let left = plan.remaining(&picture).unwrap();
        assert_eq!(left.steps[0], Step::Assign { slot: slot(4), at: id(0), owner: id(1) });
        // What is left is a plan, too.
        assert_eq!(left.remaining(&picture).as_ref(), Ok(&left));
        left.steps.iter().for_each(|step| picture.apply(step));
        assert_eq!(plan.remaining(&picture).unwrap().steps, []);
    }

    #[test]
    fn a_cluster_that_was_made_is_not_made_again() {
        let mut picture = Picture::new(nodes(6));
        let plan = crate::create::Layout::of(&picture, 1).plan(&picture);
        for (done, step) in plan.steps.iter().enumerate() {
            assert_eq!(plan.remaining(&picture).unwrap().steps, plan.steps[done..]);
            picture.apply(step);
        }
        assert_eq!(plan.remaining(&picture).unwrap().steps, []);
        // It has given a slot away since.
        let Step::Take { first, at, .. } = &plan.steps[0] else { panic!("{}", plan.steps[0]) };
        let Step::Take { at: other, .. } = &plan.steps[1] else { panic!("{}", plan.steps[1]) };
        picture.apply(&Step::Move { slot: *first, from: at.clone(), to: other.clone() });
        assert_eq!(plan.remaining(&picture), Err(Obstacle::Elsewhere { slot: *first, owner: other.clone() }));
    }

    #[test]
    fn a_plan_for_another_cluster_is_refused() {
        let mut picture = cluster(3);
        let plan = Plan::new("reshard", &picture, moves(0..2));
        picture.apply(&Step::Move { slot: slot(1), from: id(0), to: id(2) });
        assert_eq!(plan.remaining(&picture), Err(Obstacle::Elsewhere { slot: slot(1), owner: id(2) }));
        picture.apply(&Step::Drop { slot: slot(1), at: id(2) });
        assert_eq!(plan.remaining(&picture), Err(Obstacle::Unowned(slot(1))));
        picture.apply(&Step::Replicate { at: id(1), primary: id(2) });
        assert_eq!(plan.remaining(&picture), Err(Obstacle::Replica(id(1))));
        picture.nodes.remove(1);
        assert_eq!(plan.remaining(&picture), Err(Obstacle::UnknownNode(id(1))));
    }

    #[test]
    fn a_slot_that_was_covered_is_not_taken_back() {
        let mut picture = cluster(3);
        picture.apply(&Step::Drop { slot: slot(5), at: id(0) });
        let plan = Plan::new("fix", &picture, vec![Step::Claim { slot: slot(5), at: id(0), close: false }]);
        assert_eq!(plan.remaining(&picture).as_ref(), Ok(&plan));
        picture.apply(&plan.steps[0]);
        assert_eq!(plan.remaining(&picture).unwrap().steps, []);
        picture.apply(&Step::Move { slot: slot(5), from: id(0), to: id(1) });
        picture.set_keys(slot(5), &id(1), 1);
        assert_eq!(plan.remaining(&picture), Err(Obstacle::Elsewhere { slot: slot(5), owner: id(1) }));
    }

    #[test]
    fn a_slot_whose_owners_were_several_stays_where_it_went_afterwards() {
        let mut picture = cluster(3);
        picture.nodes[1].slots.insert(slot(5));
        picture.set_keys(slot(5), &id(0), 1);
        picture.set_keys(slot(5), &id(1), 2);
        let repair = fix::several_owners(&picture, slot(5));
        let plan = Plan::new("fix", &picture, repair.steps().cloned().collect());
        plan.steps.iter().for_each(|step| picture.apply(step));
        assert_eq!(plan.remaining(&picture).unwrap().steps, []);
        for (from, to) in [(1, 0), (0, 2)] {
            picture.apply(&Step::Move { slot: slot(5), from: id(from), to: id(to) });
            assert_eq!(plan.remaining(&picture), Err(Obstacle::Elsewhere { slot: slot(5), owner: id(to) }));
        }
    }

    #[test]
    fn a_node_that_has_slots_is_not_expelled() {
        let mut picture = cluster(3);
        picture.nodes.extend(nodes(4).pop());
        for (a, b) in (0..4).flat_map(|a| (0..4).map(move |b| (a, b))).filter(|(a, b)| a != b) {
            picture.set_known(&id(a), &id(b));
        }
        let mut steps = Vec::from_fn(3, |n| Step::Forget { at: id(n), node: id(3) });
        steps.push(Step::Reset { at: id(3) });
        let plan = Plan::new("del-node", &picture, steps);
        let mut resharded = picture.clone();
        resharded.apply(&Step::Move { slot: slot(5), from: id(0), to: id(3) });
        assert_eq!(plan.remaining(&resharded), Err(Obstacle::HasSlots(id(3))));
        for (done, step) in plan.steps.iter().enumerate() {
            assert_eq!(plan.remaining(&picture).unwrap().steps, plan.steps[done..]);
            picture.apply(step);
        }
        assert_eq!(plan.remaining(&picture).unwrap().steps, []);
    }

    /// What is wrong with the slot at one node: whether it claims it, what it says is open and with whom, how many keys it has.
    fn wound() -> impl Strategy<Value = (bool, u8, usize, u64)> {
        (any::<bool>(), 0u8..4, 0usize..4, prop_oneof![Just(0u64), 1u64..9])
    }

    proptest! {
        #[test]
        fn a_repair_that_was_cut_off_comes_to_its_end(wounds in prop::collection::vec(wound(), 4), cut in 0usize..20) {
            let slot = slot(7);
            let mut picture = cluster(4);
            for (n, (claims, open, other, keys)) in wounds.into_iter().enumerate() {
                let node = &mut picture.nodes[n];
                node.slots.remove(slot);
                if claims {
                    node.slots.insert(slot);
                }
                match open {
                    0 => node.migrating.push((slot, id(other))),
                    1 => node.importing.push((slot, id(other))),
                    _ => (),
                }
                picture.set_keys(slot, &id(n), keys);
            }
            let mut model = picture.clone();
            let mut steps = Vec::new();
            let is_open = crate::check::open_slots(&picture).contains_key(&slot);
            let mut repairs = Vec::new();
            if is_open {
                repairs.push(fix::open_slot(&model, slot));
                repairs[0].steps().for_each(|step| model.apply(step));
            }
            let coverage = fix::coverage(&model).unwrap();
            repairs.extend(coverage.nowhere.into_iter().chain(coverage.single).chain(coverage.several));
            repairs.iter().skip(usize::from(is_open)).flat_map(|repair| repair.steps()).for_each(|step| model.apply(step));
            repairs.push(fix::several_owners(&model, slot));
            repairs.iter().for_each(|repair| steps.extend(repair.steps().cloned()));
            let plan = Plan::new("fix", &picture, steps);
            plan.steps.iter().take(cut).for_each(|step| picture.apply(step));
            let left = plan.remaining(&picture);
            prop_assert!(left.is_ok(), "{left:?} of {plan} in {picture:?}");
            left.unwrap().steps.iter().for_each(|step| picture.apply(step));
            prop_assert_eq!(picture.claimants(slot).len(), 1, "{}", plan);
            prop_assert_eq!(crate::check::contested(&picture, slot), None, "{}", plan);
            prop_assert!(crate::check::open_slots(&picture).is_empty(), "{}", plan);
            prop_assert_eq!(plan.remaining(&picture).unwrap().steps, []);
        }
    }
}
