//! The rules around `rubellite restore`, which gives the first node of a line the files of one shard: its *founder*.
//!
//! ```text
//!   a founder that knows no peer ─► forget the lost nodes ─► meet ─► DURABILITY FORCE ─► the planner attaches its replicas
//! ```
//!
//! Invariants
//! 1. No slot is assigned or moved, so a slot opens only with its keys.
//! 2. A founder joins only if no other copy of its slots answers.
//! 3. Only the sole copy of a shard is forced.

use discovery::DurabilityReason;

use super::input::{bad_input, bad_layout, describe, lacking, unreported};
use super::survey::Survey;
use crate::planner::{Cause, Kind, Member, Next, Step, step};
use crate::{Node, SlotSet, command};

impl Survey {
    /// Why the listed nodes cannot take a restore of all shards.
    pub fn restore_refusal(&self) -> Option<Next> {
        let running = self.members().filter(|it| it.is_leaving).map(|it| it.name.clone());
        bad_layout(self).or_else(|| self.silence()).map(bad_input).or_else(|| lacking(running, "stop them"))
    }

    /// The same for a restore of the lost shards alone. It waits for the peers' verdict on their nodes.
    pub fn lost_shards_refusal(&self) -> Option<Next> {
        let dropped = self.absent.iter().filter(|it| self.has_copy(&it.id) && !self.is_replaced(it)).map(describe);
        let no_shard = "no listed node has slots. To restore all shards, give --to-time";
        self.restore_refusal()
            .or_else(|| (!self.anchor.knows_slots()).then(|| bad_input(no_shard.to_owned())))
            .or_else(|| lacking(dropped, "list blank nodes in their place"))
            .or_else(|| unreported(self))
    }

    /// The slots of which no node that answers has a copy, also if their owner is forgotten.
    pub fn lost_slots(&self) -> SlotSet {
        let mut lost = SlotSet::full();
        self.owners_with_copy().for_each(|node| lost.subtract(&node.slots));
        lost
    }

    /// The indexes of the lines whose nodes have neither keys nor peers.
    pub fn blank_lines(&self) -> Vec<usize> {
        let is_blank = |it: &Member| it.report.nodes.len() == 1 && it.slots() == 0 && it.report.info.keys() == 0;
        (0..self.numbers.len()).filter(|at| self.cluster.lines[*at].iter().all(is_blank)).collect()
    }

    /// The next step once the founders run. The layout must have `balance manual`.
    pub fn next_after_restore(&self) -> Next {
        if let Some(state) = self.silence() {
            return Next::Wait(state);
        }
        let is_alone = |it: &&Member| it.report.nodes.iter().filter(|node| !node.has_flag("handshake")).count() == 1;
        if let Some(next) = self.listed().filter(|it| it.slots() > 0).find(is_alone).and_then(|it| self.join(it)) {
            return next;
        }
        match self.next(false) {
            Next::Step(Step { kind: Kind::AssigningSlots, .. }) => {
                let lost = self.lost_slots();
                Next::Blocked(Cause::ShardLost, format!("no node has the data of the slots {lost}"))
            }
            next @ (Next::Step(Step { kind: Kind::Replicating, .. }) | Next::Wait(_)) => self.force().unwrap_or(next),
            next => next,
        }
    }

    fn silence(&self) -> Option<String> {
        self.listed().find(|it| !it.answers()).map(|it| format!("{} does not answer: {}", it.name, it.report.error))
    }

    fn owners_with_copy(&self) -> impl Iterator<Item = &Node> {
        let own = self.members().filter_map(Member::node);
        let reported = self.anchor.report.nodes.iter().filter(|node| !node.slots.is_empty() && self.has_copy(&node.id));
        own.chain(reported)
    }

    fn join(&self, founder: &Member) -> Option<Next> {
        let own = founder.node()?;
        let is_rival = |it: &&Node| it.id != own.id && it.slots.difference(&own.slots).len() < it.slots.len();
        if let Some(rival) = self.owners_with_copy().find(is_rival) {
            let (rival, name) = (describe(rival), &founder.name);
            return Some(bad_input(format!(
                "the shard of {rival} has slots that were restored to {name}. Wipe {name}"
            )));
        }
        // A founder has the ID of its lost shard, so it would become a replica of a lost node.
        let lost = self.absent.iter().filter(|it| !self.has_copy(&it.id));
        let forgets = lost.flat_map(|node| {
            self.listed().filter(|it| it.view(&node.id).is_some()).map(|it| it.send(&command::forget(&node.id)))
        });
        let peer = self.listed().filter(|it| it.name != founder.name).max_by_key(|it| it.report.nodes.len())?;
        let meet = founder.send(&command::meet(&peer.ip, peer.port, peer.node()?.bus_port));
        unreported(self)
            .or_else(|| step(Kind::Forgetting, "forgetting the lost nodes", forgets))
            .or_else(|| step(Kind::Joining, format!("joining {} to the cluster", founder.name), [meet]))
    }

    /// The witnesses remember the roster of a lost shard. Its replicas are attached only when the founder has a new one.
    fn force(&self) -> Option<Next> {
        let unattached = self.cluster.lines.iter().filter(|line| line.iter().all(Member::is_primary));
        let is_outside = |it: &&Member| it.slots() > 0 && !it.report.info.is("durability_member", "1");
        let founder = unattached.flatten().find(is_outside)?;
        match founder.report.info.durability_reason() {
            Some(DurabilityReason::NotMember | DurabilityReason::OtherGroup) => {
                let message = format!("making {} the leader of its shard", founder.name);
                step(Kind::Promoting, message, [founder.send(&["DURABILITY", "FORCE"])])
            }
            _ => Some(Next::Wait(format!("{} does not lead its shard yet", founder.name))),
        }
    }
}
