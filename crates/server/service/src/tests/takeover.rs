//! A server that takes over under a roster serves as soon as the messages allow it, without waiting for a timer.

use authority::{Reason, Verdict};
use roster::{Moment, Promotion, Roster, Witnesses};

use crate::drive::assemble::recover;
use crate::testing::Node;

const DURABLE: &str = "durability replicated\ndurability-min-copies 2\nappendonly no";
const GROUP: &str = "group shop a:1 b:1 c:1";
/// The copy IDs of the former primary, of the other replica, and of a server outside the roster.
const FORMER: &str = "1";
const REPLICA: &str = "2";
const OUTSIDER: &str = "3";
/// The end of the stream, as the roster sees it.
const END: u64 = 100;

struct Successor {
    node: Node<'static>,
    witnesses: [Witnesses; 3],
}

impl Successor {
    /// A member that has just acknowledged its primary, and then taken over from it.
    fn take_over(node: Node<'static>) -> Successor {
        let mut it = Successor { node, witnesses: [1, 2, 3].map(Witnesses::new) };
        let seats = it.witnesses.iter_mut().enumerate().map(|(n, witness)| {
            let record = witness.answer("shop", None).to_string();
            format!("w{n}={}", record.split(' ').next().expect("its ID"))
        });
        let (seats, own) = (Vec::from_iter(seats).join(","), it.with(|state, _| state.member.stored().copy));
        let roster = format!("a/1/5/b/{FORMER}/1000/{FORMER},{REPLICA},{own}/{seats}/on").parse().expect("a roster");
        // A lease that the previous process has granted is over.
        it.node.pass_idle(2_000);
        it.with(|state, at| {
            state.role_changed(at, false);
            state.member.announced(at, &roster);
            state.member.acknowledge(at.now, at.end).expect("it follows the reign");
        });
        it.call_as_witnesses();
        assert_eq!(it.with(|state, at| state.member.take_over(at, false)), Promotion::Pending);
        it.call_as_witnesses();
        assert!(it.with(|state, _| state.member.has_won()));
        it.with(|state, at| state.role_changed(at, true));
        assert!(it.with(|state, _| state.member.leads()));
        it
    }

    fn with<R>(&self, step: impl FnOnce(&mut replication::durability::State, Moment) -> R) -> R {
        self.node.server.durability.with(|state, at| step(state, Moment { end: END, ..at })).expect("it has loaded")
    }

    /// Enough calls for one decision.
    fn call_as_witnesses(&mut self) {
        for n in (0..3).cycle().take(12) {
            let (name, record) = (format!("w{n}"), self.witnesses[n].answer("shop", None).clone());
            let request = self.with(|state, at| {
                state.sentinel_called(at, n as u64, &name, 3, &record);
                state.member.take_request(&name)
            });
            self.witnesses[n].answer("shop", request.as_ref());
        }
    }

    fn roster(&self) -> Roster {
        self.with(|state, _| state.member.roster().cloned()).expect("it has one")
    }

    /// Returns the committed offset.
    fn acknowledge(&self, copy: &str, reign: &str) -> u64 {
        let ack = format!("{copy}/{reign}/{END}").parse().expect("an acknowledgement");
        self.with(|state, at| {
            state.acknowledged(at, 10 + copy.parse::<u64>().expect("a number"), Some(ack));
            state.member.committed()
        })
    }
}

#[test]
fn a_former_primary_that_was_dropped_ends_its_lease_by_acknowledging() {
    let node = Node::start(DURABLE);
    recover(node.server, 1).expect("there are no files");
    let mut it = Successor::take_over(node);
    it.call_as_witnesses();
    assert_eq!(it.roster().members.len(), 2, "the former primary is dropped before it has connected");
    let reign = it.roster().reign.to_string();
    assert_eq!(it.acknowledge(REPLICA, &reign), 0, "the former primary may still answer reads");
    assert_eq!(it.acknowledge(OUTSIDER, &reign), 0, "another copy says nothing about that");
    assert_eq!(it.acknowledge(FORMER, "b"), 0, "nor does another reign");
    assert_eq!(it.acknowledge(FORMER, &reign), END);

    let is_newcomer = |it: &Successor| {
        it.acknowledge(OUTSIDER, &reign);
        it.with(|state, _| state.member.awaits(OUTSIDER.parse().expect("an ID")))
    };
    it.node.pass_idle(999);
    assert!(!is_newcomer(&it), "no copy joins while the witnesses' lease of a predecessor may last");
    it.node.pass_idle(1);
    assert!(is_newcomer(&it));
}

#[test]
fn in_a_group_the_witnesses_confirm_a_restarted_primary() {
    let file = format!("shop 127.0.0.1 6379 0 0 {:040} {:040} {:040}\n", 1, 2, 3);
    let held = Verdict::Hold(Reason::AwaitingSentinels);
    for (config, leads, expected) in [(GROUP, true, Verdict::Open), (GROUP, false, held), ("", true, held)] {
        let mut node = Node::with_files(&format!("{config}\n{DURABLE}"), &[("sentinels-6379.conf", file.as_bytes())]);
        recover(node.server, 1).expect("there are no data");
        assert_eq!(node.server.control.load().authority.on_writes(), held);
        if leads {
            node = Successor::take_over(node).node;
        }
        let executor = &mut node.worker(0).executor;
        let now = executor.server.engine.now();
        node::replication::watched::tick(executor, now);
        assert_eq!(node.server.control.load().authority.on_writes(), expected, "{config:?} {leads}");
    }
}

#[test]
fn a_primary_of_a_group_summons_its_witnesses_when_it_has_loaded() {
    let mut node = Node::start(&format!("{GROUP}\n{DURABLE}"));
    let sentinel = node.connect();
    node.say(sentinel, "SUBSCRIBE __sentinel__:hello");
    recover(node.server, 1).expect("there are no files");
    node.settle();
    assert!(node.heard(sentinel).ends_with("durability\r\n"));
}
