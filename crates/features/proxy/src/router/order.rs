//! Repairs the order after a part was refused while later parts were in flight.
//!
//! | A later request for the same key has run | Then |
//! |---|---|
//! | a read, after a refused write | the read is repeated after the write |
//! | a write | the refused request fails, because it can no longer run first |

use std::collections::BTreeSet;

use command::{Group, Lookup};

use super::Router;
use crate::client::Client;
use crate::link;
use crate::part::{Delivery, Part, State};

/// The keys that some requests name.
#[derive(Default)]
struct Footprint {
    keys: BTreeSet<Vec<u8>>,
    /// A request without keys may touch any, as `FLUSHALL` and `DBSIZE` do.
    is_everything: bool,
}

impl Footprint {
    fn is_empty(&self) -> bool {
        self.keys.is_empty() && !self.is_everything
    }

    fn add(&mut self, other: Footprint) {
        self.keys.extend(other.keys);
        self.is_everything |= other.is_everything;
    }

    fn meets(&self, other: &Footprint) -> bool {
        !self.is_empty()
            && !other.is_empty()
            && (self.is_everything || other.is_everything || other.keys.iter().any(|key| self.keys.contains(key)))
    }
}

impl Router {
    pub(super) fn restore_order(&mut self, client: &mut Client) {
        let mut unwritten = Footprint::default();
        for index in 0..client.queue.len() {
            let part = &client.queue[index];
            match part.state {
                State::Waiting if part.writes => unwritten.add(self.footprint(part)),
                State::Answered if !part.writes && !unwritten.is_empty() && unwritten.meets(&self.footprint(part)) => {
                    let error = resp::error::proxy::unavailable("an earlier write to the same key was refused");
                    client.update(index, State::Waiting, |part| part.set_error(&error));
                }
                _ => {}
            }
        }
        let mut written = Footprint::default();
        for index in (0..client.queue.len()).rev() {
            let part = &client.queue[index];
            match part.state {
                State::Answered if part.writes => written.add(self.footprint(part)),
                State::Waiting if !written.is_empty() && written.meets(&self.footprint(part)) => {
                    self.give_up(client, index, "it was redirected, and a later write to the same key has already run");
                }
                _ => {}
            }
        }
    }

    /// Whether a write to one of its keys follows the part at `index`.
    pub(super) fn precedes_write(&self, client: &Client, index: usize) -> bool {
        let mut writes = client.queue.iter().skip(index + 1).filter(|later| later.writes).peekable();
        writes.peek().is_some() && {
            let read = self.footprint(&client.queue[index]);
            writes.any(|later| read.meets(&self.footprint(later)))
        }
    }

    /// `ASKING` and `CLIENT CACHING` each apply to the next command only, so the target of a migration does not track what
    /// the part has read. The client must not keep it.
    #[cold]
    pub(super) fn invalidate_untracked(&self, client: &mut Client, index: usize) {
        let part = &client.queue[index];
        let footprint = self.footprint(part);
        if footprint.is_everything || matches!(part.delivery, Delivery::Task) {
            return client.invalidate_all();
        }
        let keys = link::request(&footprint.keys.into_iter().collect::<Vec<_>>());
        client.push(&[&b">2\r\n$10\r\ninvalidate\r\n"[..], &keys].concat());
    }

    fn footprint(&self, part: &Part) -> Footprint {
        let mut footprint = Footprint::default();
        part.commands(|args| {
            let Lookup::Found(id) = self.shared.registry.lookup(&args) else {
                return footprint.is_everything = true;
            };
            let row = self.shared.registry.row(id);
            let keys = row.routed_by(&args).unwrap_or_default();
            footprint.is_everything |= keys.is_empty() && !matches!(row.group, Group::Transactions | Group::Connection);
            footprint.keys.extend(keys.iter().map(|key| args.at(key.index as usize).to_vec()));
        });
        footprint
    }
}
