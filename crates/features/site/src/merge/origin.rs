//! Decides who must get the result of a merge.
//!
//! | The result | Is sent to | Because |
//! |---|---|---|
//! | differs from what came | all peers | the sender is behind |
//! | takes back an expiry | all peers | the message may be late, and its sender may have expired the entry since |
//! | differs from what was here | all but the sender | a link may be broken, or a site may have lost its write |
//! | is equal to both | nobody | no change may circulate for ever |
//!
//! Skipping the sender assumes that its state has only grown, so that it would ignore what it once sent. A restored
//! entry is the exception: a site that has expired it needs it again.

use crate::crdt::{Cell, Root, Writer};

/// What is merged and listed as a unit.
pub(super) trait State: PartialEq {
    fn cell(&self) -> &Cell;
}

impl State for Cell {
    fn cell(&self) -> &Cell {
        self
    }
}

impl State for Root {
    fn cell(&self) -> &Cell {
        &self.string
    }
}

/// If a merged state must be listed: the node that has it already, if any.
pub(super) fn origin<T: State>(merged: &T, mine: &T, theirs: &T, sender: Writer) -> Option<Writer> {
    if merged != theirs {
        return Some(Writer::NONE);
    }
    (merged != mine).then(|| if merged.cell().has_restored(mine.cell()) { Writer::NONE } else { sender })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::Index;

    use super::*;
    use crate::crdt::{Dot, Head, Kind, Stamp};

    const DEADLINE: i64 = 10;
    const NOW: i64 = 20;

    fn writer(site: usize) -> Writer {
        Writer(1 + site as u32)
    }

    fn dot(site: usize, at_ms: i64) -> Dot {
        Dot { born: Stamp::from_micros(at_ms * 1000), writer: writer(site) }
    }

    /// One field of a hash at each site, and the messages on their way as (sender, receiver, state).
    struct Network {
        sites: Vec<(Head, Cell)>,
        messages: Vec<(usize, usize, (Head, Cell))>,
    }

    impl Network {
        /// Site 0 writes the field and sets a short TTL. Site 1 creates the same key with a long one.
        fn new(sites: usize, is_counter: bool) -> Self {
            let mut network = Network { sites: vec![Default::default(); sites], messages: Vec::new() };
            let (head, cell) = &mut network.sites[0];
            head.create(dot(0, 1), Kind::Hash, Some(DEADLINE));
            if is_counter {
                cell.increment(dot(0, 1), 1.into());
            } else {
                cell.write(dot(0, 1), b"1".to_vec());
            }
            network.sites[1].0.create(dot(1, 2), Kind::Hash, Some(9000));
            network.send(0, Writer::NONE);
            network
        }

        fn send(&mut self, from: usize, origin: Writer) {
            for to in (0..self.sites.len()).filter(|to| *to != from && writer(*to) != origin) {
                self.messages.push((from, to, self.sites[from].clone()));
            }
        }

        fn expire(&mut self, site: usize) {
            let (head, cell) = &mut self.sites[site];
            if cell.is_live() && head.deadline() == Some(DEADLINE) {
                cell.expire(head.expiry_mark().unwrap());
                head.cancel();
                self.send(site, Writer::NONE);
            }
        }

        fn deliver(&mut self, message: usize) {
            let (from, to, (their_head, theirs)) = self.messages.remove(message);
            let (head, mine) = &mut self.sites[to];
            head.0.merge(&their_head.0);
            let mut merged = theirs.clone();
            merged.reconcile(mine, head, NOW);
            if let Some(origin) = origin(&merged, mine, &theirs, writer(from)) {
                *mine = merged;
                self.send(to, origin);
            }
        }

        fn drain(&mut self) {
            for _ in 0..10_000 {
                if self.messages.is_empty() {
                    return;
                }
                self.deliver(0);
            }
            panic!("a change circulates for ever");
        }
    }

    #[test]
    fn a_late_message_that_restores_an_entry_restores_it_at_its_sender_too() {
        for is_counter in [false, true] {
            let mut network = Network::new(2, is_counter);
            network.expire(0);
            network.deliver(1);
            network.drain();
            assert!(network.sites.iter().all(|(_, cell)| cell.is_live()), "{:#?}", network.sites);
        }
    }

    #[test]
    fn a_write_that_replaces_an_expired_entry_is_not_sent_back() {
        let mut network = Network::new(2, false);
        network.expire(0);
        let expired = &network.sites[0].1;
        let mut written = expired.clone();
        written.write(dot(1, NOW), b"2".to_vec());
        assert_eq!(origin(&written, expired, &written, writer(1)), Some(writer(1)));
    }

    proptest! {
        #[test]
        fn sites_converge_in_any_order_of_expiry_and_delivery(
            sites in 2..5usize,
            is_counter: bool,
            steps in prop::collection::vec((prop::bool::weighted(0.4), any::<Index>()), 0..20),
        ) {
            let mut network = Network::new(sites, is_counter);
            for (expires, index) in steps {
                if expires {
                    network.expire(index.index(sites));
                } else if !network.messages.is_empty() {
                    network.deliver(index.index(network.messages.len()));
                }
            }
            network.drain();
            prop_assert!(network.sites.iter().all(|(_, cell)| *cell == network.sites[0].1), "{:#?}", network.sites);
        }
    }
}
