//! Random histories of one key at three sites.

use proptest::prelude::*;
use site::crdt::{Amount, Dot, Kind, Root, Stamp, Writer};

pub const SITES: usize = 3;

#[derive(Clone, Debug)]
pub enum Op {
    Set(&'static str, Option<i64>),
    Increment(i64),
    IncrementFloat(&'static str),
    Expire(Option<i64>),
    Delete,
    CreateSet,
    /// The site gets a new writer.
    Restart,
    /// Merges one of the states that any site has had so far.
    Receive(prop::sample::Index),
}

/// Operations on a string whose numbers are integers.
pub fn exact_op() -> impl Strategy<Value = Op> {
    let deadline = || prop::option::of(1..5i64);
    prop_oneof![
        2 => (prop::sample::select(&["7", "-100", "text"][..]), deadline()).prop_map(|(value, at)| Op::Set(value, at)),
        4 => (-9..9i64).prop_map(Op::Increment),
        1 => deadline().prop_map(Op::Expire),
        2 => Just(Op::Delete),
        1 => Just(Op::Restart),
        6 => any::<prop::sample::Index>().prop_map(Op::Receive),
    ]
}

pub fn any_op() -> impl Strategy<Value = Op> {
    prop_oneof![
        12 => exact_op(),
        2 => prop::sample::select(&["0.1", "-2.5e10", "1e300"][..]).prop_map(Op::IncrementFloat),
        1 => Just(Op::CreateSet),
    ]
}

pub fn steps(op: impl Strategy<Value = Op>) -> impl Strategy<Value = Vec<(usize, Op)>> {
    prop::collection::vec((0..SITES, op), 1..60)
}

/// The sites, and every state that one of them has had.
pub struct History {
    pub sites: [Root; SITES],
    writers: [Writer; SITES],
    pub states: Vec<Root>,
}

impl History {
    pub fn new() -> Self {
        History { sites: Default::default(), writers: [1, 2, 3].map(Writer), states: vec![Root::default()] }
    }

    pub fn of(steps: &[(usize, Op)]) -> Self {
        let mut history = History::new();
        steps.iter().for_each(|(site, op)| history.apply(*site, op));
        history
    }

    pub fn apply(&mut self, site: usize, op: &Op) {
        let time = self.states.len();
        let (root, dot) = (&mut self.sites[site], Dot { born: Stamp(time as u64), writer: self.writers[site] });
        let exists = root.string.is_live();
        if !exists && matches!(op, Op::Increment(_) | Op::IncrementFloat(_)) {
            root.head.create_implicitly(dot, Kind::String);
        }
        match *op {
            Op::Set(value, deadline) => {
                root.head.create(dot, Kind::String, deadline);
                root.string.write(dot, value.into());
            }
            Op::Increment(by) => root.string.increment(dot, by.into()),
            Op::IncrementFloat(by) => {
                root.string.increment(dot, Amount::between(Kind::String, None, by.as_bytes()).unwrap());
            }
            Op::Expire(deadline) if exists => root.head.set_deadline(dot, deadline),
            Op::Expire(_) => {}
            Op::Delete => {
                root.head.cancel();
                root.string.cancel();
            }
            Op::CreateSet => {
                root.head.create(dot, Kind::Set, None);
                root.string.cancel();
            }
            Op::Restart => self.writers[site] = Writer(1000 - time as u32),
            Op::Receive(index) => root.reconcile(index.get(&self.states), 0),
        }
        self.states.push(root.clone());
    }
}
