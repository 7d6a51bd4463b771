//! Links that wait until a list has an element, for blocking pops across slots.
//!
//! A waiter runs `BLMOVE k k LEFT LEFT`, which consumes nothing. The clients of a pool share one per list. Each reply wakes
//! one client, and the waiter is armed again when that client has popped, so an element does not wake them all.

use super::Router;
use crate::client::Client;
use crate::link::{self, End, Purpose, Recipient};
use crate::part::Target;
use crate::slab::Key;

/// The timeout of the waiter's command, after which a silent server is noticed.
const WAITER_SECONDS: u64 = 5;

impl Router {
    /// Queues the client to be woken when the list has an element. `None` means that its shard is unavailable.
    pub fn await_list(&mut self, client: &mut Client, list: &[u8]) -> Option<()> {
        let node = self.node_of(Target::Slot(self.slot(list)), None).ok()?;
        let known = client.pool.list_waiters.borrow().get(list).copied();
        let key = match known.and_then(|key| self.links.get(key)) {
            Some(link) if link.is_usable() && link.node == Some(node) => link.key,
            _ if self.down_reason(node).is_some() => return None,
            _ => {
                known.into_iter().for_each(|old| self.close(old, End::Unused));
                let link = self.open(&client.pool, node);
                link.purpose = Purpose::ListWaiter(list.to_vec());
                client.pool.list_waiters.borrow_mut().insert(list.to_vec(), link.key);
                link.key
            }
        };
        let sleepers = &mut self.links.get_mut(key)?.sleepers;
        if !sleepers.contains(&client.key) {
            sleepers.push_back(client.key);
        }
        client.awaited.retain(|&old| old != key && self.links.get(old).is_some());
        client.awaited.push(key);
        self.arm(key);
        Some(())
    }

    /// Takes the client out of all queues, and gives the next clients their turn.
    pub fn leave_lists(&mut self, client: &mut Client) {
        for key in std::mem::take(&mut client.awaited) {
            if let Some(link) = self.links.get_mut(key) {
                link.sleepers.retain(|&sleeper| sleeper != client.key);
                self.arm(key);
            }
        }
    }

    pub fn arm(&mut self, key: Key) {
        if let Some(link) = self.links.get(key).filter(|link| link.pending.is_empty() && !link.sleepers.is_empty())
            && let Purpose::ListWaiter(list) = &link.purpose
        {
            let request =
                link::request(&[&b"BLMOVE"[..], list, list, b"LEFT", b"LEFT", WAITER_SECONDS.to_string().as_bytes()]);
            self.send_aside(key, &request, 1, Recipient::ListWaiter, self.now + WAITER_SECONDS * 1000);
        }
    }

    /// Arms the waiters whose woken client is held up on another shard, and closes those that have run out unneeded.
    pub fn tend_list_waiters(&mut self) {
        let idle = self
            .links
            .values()
            .filter(|link| matches!(link.purpose, Purpose::ListWaiter(_)) && link.pending.is_empty());
        for (key, is_unused) in idle.map(|link| (link.key, link.sleepers.is_empty())).collect::<Vec<_>>() {
            if is_unused { self.close(key, End::Unused) } else { self.arm(key) }
        }
    }
}
