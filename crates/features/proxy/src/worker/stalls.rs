//! Replaces a shared link on which one request holds up the others: a paused write, or a long script.
//!
//! A spare link is opened first. If the server confirms its greeting while the old link is still silent, the request is
//! the cause and not the server. New requests then take the spare, and so do the reads that are stuck. A stuck write
//! stays, because the server may still run it.

use std::collections::BTreeSet;

use resp::error::proxy as errors;

use super::Worker;
use crate::link::{End, Link, Purpose, Recipient};
use crate::pool::Login;
use crate::slab::Key;

const STALL_MS: u64 = 200;
/// The pause before another spare is opened, if the server has refused one.
const REOPEN_MS: u64 = 1000;

impl Worker {
    pub(super) fn relieve_stalled_links(&mut self) {
        let (links, now) = (&self.router.links, self.router.now);
        let is_stalled = |link: &&Link| {
            let is_shared =
                link.purpose == Purpose::Shared && matches!(link.pool.profile.login, Login::Anonymous | Login::Auth(_));
            is_shared
                && link.is_ready
                && link.is_usable()
                && !link.pending.is_empty()
                && now >= link.active_at + STALL_MS
        };
        let stalled: Vec<Key> = links.values().filter(is_stalled).map(|link| link.key).collect();
        let mut unused: BTreeSet<Key> =
            links.values().filter(|link| link.purpose == Purpose::Spare).map(|link| link.key).collect();
        for spare in stalled.into_iter().filter_map(|key| self.relieve(key)) {
            unused.remove(&spare);
        }
        unused.into_iter().for_each(|spare| self.router.close(spare, End::Unused));
    }

    /// Returns the link's spare.
    fn relieve(&mut self, key: Key) -> Option<Key> {
        let router = &mut self.router;
        let link = router.links.get(key)?;
        let (pool, node, attempt) = (link.pool.clone(), link.node?, link.spare);
        match attempt.and_then(|(spare, _)| router.links.get_mut(spare)).filter(|spare| spare.is_usable()) {
            // After a stall of the whole server, the spare's reply may come just before those on the old link.
            Some(spare) if spare.is_ready && router.now >= spare.active_at + STALL_MS / 2 => {
                spare.purpose = Purpose::Shared;
                pool.set_link(node, Some(spare.key));
                router.retire(key);
                self.repeat_stuck_reads(key);
            }
            None if attempt.is_none_or(|(_, at)| router.now >= at + REOPEN_MS) => {
                let spare = router.open(&pool, node);
                spare.purpose = Purpose::Spare;
                router.links.get_mut(key)?.spare = Some((spare.key, router.now));
            }
            _ => {}
        }
        self.router.links.get(key)?.spare.map(|(spare, _)| spare)
    }

    /// A client's reads are repeated if it has nothing else on the link, so that its order is kept.
    fn repeat_stuck_reads(&mut self, key: Key) {
        let Some(link) = self.router.links.get_mut(key) else { return };
        let (mut reads, mut staying) = (Vec::new(), BTreeSet::new());
        for (place, pending) in link.pending.iter().enumerate() {
            if let Recipient::Part { client, number } | Recipient::Check { client, number } = pending.recipient
                && let Some(connection) = self.connections.get(client)
            {
                let index = (number - connection.client.first) as usize;
                let part = &connection.client.queue[index];
                // A read-only script may itself be the cause: a server holds earlier replies back while it runs.
                if part.writes || part.is_once || part.calls_scripts || place == 0 {
                    staying.insert(client);
                } else {
                    reads.push((place, client, index));
                }
            }
        }
        reads.retain(|(_, client, _)| !staying.contains(client));
        reads.iter().for_each(|&(place, ..)| link.pending[place].recipient = Recipient::Nobody);
        let error = errors::unavailable("another client's request has stalled its connection");
        for (_, client, index) in reads {
            if let Some(connection) = self.connections.get_mut(client) {
                self.router.refuse(&mut connection.client, index, |part| part.set_error(&error));
                self.schedule(client);
            }
        }
    }
}
