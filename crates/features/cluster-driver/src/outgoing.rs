//! Packets and link operations that wait for `nodes.conf`.
//!
//! They leave in order once the promises before them are durable. If that takes long, those that promise nothing go ahead, so that
//! a slow disk does not make this node look dead.

use std::collections::VecDeque;

use cluster::{Action, AnnouncedClaim};

/// How long everything waits. It is well below any usable `cluster-node-timeout`.
const IN_ORDER_NANOS: u64 = 100_000_000;

/// Actions for the sockets, each with the pass of the disk thread that it waits for.
#[derive(Default)]
pub(super) struct Outgoing {
    pub(super) queue: VecDeque<(u64, Action)>,
    /// Those that others have gone ahead of.
    overtaken: VecDeque<(u64, Action)>,
    /// The pass that is being waited for, and since when.
    waiting: Option<(u64, u64)>,
    claim: AnnouncedClaim,
}

impl Outgoing {
    /// The next action that may be performed, given the last finished pass.
    pub(super) fn next(&mut self, done: u64, now_nanos: u64) -> Option<Action> {
        self.waiting.take_if(|(pass, _)| *pass <= done);
        let is_saved = |(pass, _): &mut (u64, Action)| *pass <= done;
        if let Some((_, action)) = self.overtaken.pop_front_if(is_saved).or_else(|| self.queue.pop_front_if(is_saved)) {
            if let Action::Send { bytes, .. } = &action {
                self.claim.note(bytes);
            }
            return Some(action);
        }
        let (_, since) = *self.waiting.get_or_insert((self.queue.front()?.0, now_nanos));
        if now_nanos.saturating_sub(since) < IN_ORDER_NANOS {
            return None;
        }
        loop {
            match self.queue.pop_front()? {
                (pass, Action::Send { link, bytes }) => match self.claim.restrict(&bytes) {
                    Some(bytes) => return Some(Action::Send { link, bytes }),
                    None => self.overtaken.push_back((pass, Action::Send { link, bytes })),
                },
                (pass, task @ Action::Migration(_)) => self.overtaken.push_back((pass, task)),
                (_, action) => {
                    if let Action::Close { link: closed } = &action {
                        self.overtaken.retain(|(_, held)| !matches!(held, Action::Send { link, .. } if link == closed));
                    }
                    return Some(action);
                }
            }
        }
    }
}
