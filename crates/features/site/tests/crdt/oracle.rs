//! Compares what is shown with an oracle that keeps every operation, and each site's sets of known and cancelled ones.

use std::collections::BTreeSet;

use proptest::prelude::*;
use site::crdt::Kind;

use crate::history::{History, Op, SITES, exact_op, steps};

/// Operations are named by their times.
#[derive(Clone, Default)]
struct Knowledge {
    known: BTreeSet<usize>,
    cancelled: BTreeSet<usize>,
}

impl Knowledge {
    fn cancel(&mut self) {
        self.cancelled.clone_from(&self.known);
    }

    fn overwrite(&mut self, time: usize) {
        self.cancel();
        self.known.insert(time);
    }

    fn learn(&mut self, other: &Knowledge) {
        self.known.extend(&other.known);
        self.cancelled.extend(&other.cancelled);
    }

    fn live<'a>(&'a self, ops: &'a [(usize, Op)]) -> impl Iterator<Item = &'a Op> {
        self.known.difference(&self.cancelled).map(|time| &ops[*time].1)
    }
}

#[derive(Clone, Default)]
struct Site {
    value: Knowledge,
    deadline: Knowledge,
}

impl Site {
    fn value(&self, ops: &[(usize, Op)]) -> Option<String> {
        let (mut latest, mut sum) = (None, None);
        for op in self.value.live(ops) {
            match *op {
                Op::Set(value, _) => latest = Some(value),
                Op::Increment(by) => sum = Some(sum.unwrap_or(0) + by),
                _ => unreachable!("only those change the value"),
            }
        }
        match (latest.unwrap_or("0").parse::<i64>(), sum) {
            (Ok(base), Some(sum)) => Some((base + sum).to_string()),
            _ => latest.map(str::to_owned),
        }
    }

    /// When the key was created, as a command that sets its deadline sees it.
    fn creation(&self, creations: &[usize]) -> usize {
        let live = self.deadline.known.difference(&self.deadline.cancelled);
        live.map(|time| creations[*time]).max().or(self.deadline.known.last().map(|time| creations[*time])).unwrap_or(0)
    }

    /// The value that wins has only the deadlines that were stated for it.
    fn cancel_rivals(&mut self, ops: &[(usize, Op)], creations: &[usize]) {
        let is_set = |time: &usize| matches!(ops[*time].1, Op::Set(..));
        let live = self.deadline.known.difference(&self.deadline.cancelled).copied();
        let stated: Vec<_> = live.filter(|time| !matches!(ops[*time].1, Op::Increment(_))).collect();
        let winner = self.value.known.difference(&self.value.cancelled).copied().filter(is_set).max();
        let Some(winner) = winner.filter(|it| stated.iter().map(|time| creations[*time]).max() == Some(*it)) else {
            return;
        };
        let has_deadline = stated.iter().any(|time| matches!(ops[*time].1, Op::Set(_, Some(_)) | Op::Expire(Some(_))));
        if has_deadline && stated.iter().any(|time| creations[*time] < winner) {
            self.deadline.cancelled.extend(self.deadline.known.iter().filter(|time| creations[**time] < winner));
            self.value.cancelled.extend(self.value.known.range(..winner).filter(|time| is_set(time)));
        }
    }

    fn deadline(&self, ops: &[(usize, Op)]) -> Option<i64> {
        let deadline = |op: &Op| if let Op::Set(_, at) | Op::Expire(at) = *op { at } else { None };
        let stated = self.deadline.live(ops).filter(|op| !matches!(op, Op::Increment(_)));
        let unstated = self.deadline.live(ops).next().map(|_| None);
        let longest = stated.map(deadline).max_by_key(|at| at.unwrap_or(i64::MAX));
        longest.or(unstated).unwrap_or_else(|| self.deadline.known.last().and_then(|time| deadline(&ops[*time].1)))
    }
}

proptest! {
    #[test]
    fn values_and_deadlines_agree_with_the_oracle(ops in steps(exact_op())) {
        let (mut history, mut sites, mut states) = (History::new(), <[Site; SITES]>::default(), vec![Site::default()]);
        let mut creations = Vec::new();
        for (time, (at, op)) in ops.iter().enumerate() {
            let site = &mut sites[*at];
            let exists = site.value(&ops).is_some();
            creations.push(if matches!(op, Op::Expire(_)) { site.creation(&creations) } else { time });
            match op {
                Op::Set(..) => {
                    site.value.overwrite(time);
                    site.deadline.overwrite(time);
                }
                Op::Increment(_) => {
                    site.value.known.insert(time);
                    if !exists {
                        site.deadline.overwrite(time);
                    }
                }
                Op::Expire(_) if exists => site.deadline.overwrite(time),
                Op::Delete => {
                    site.value.cancel();
                    site.deadline.cancel();
                }
                Op::Receive(index) => {
                    let other = index.get(&states);
                    site.value.learn(&other.value);
                    site.deadline.learn(&other.deadline);
                    site.cancel_rivals(&ops, &creations);
                }
                _ => {}
            }
            states.push(site.clone());
            history.apply(*at, op);
            let root = &history.sites[*at];
            let shown = root.string.shown(Kind::String).map(|value| String::from_utf8_lossy(&value).into_owned());
            prop_assert_eq!(shown, site.value(&ops));
            prop_assert_eq!(root.head.deadline(), site.deadline(&ops));
        }
    }
}
