//! What a primary knows of the members that relay to it: their keys, and for how long they have been silent.
//!
//! Invariants
//! 1. A header is accepted at most once.
//! 2. A pause of this server does not count as a member's silence.

use std::collections::BTreeSet;

use super::header::{HEARTBEAT_MS, Header};

/// Each start of a member takes one entry, until that is forgotten.
const MAX_RELAYS: usize = 256;
/// How many later headers may overtake one.
const WINDOW: usize = 16_384;

/// One process of a member.
#[derive(Default)]
pub(super) struct Relay {
    /// Marks its clients.
    pub id: u64,
    /// For the log.
    pub address: String,
    pub silent_ms: u64,
    run_id: String,
    key: String,
    /// The highest sequence numbers that it has used.
    used: BTreeSet<u64>,
}

#[derive(Default)]
pub(super) struct Relays {
    pub all: Vec<Relay>,
    last_id: u64,
    checked_at: u64,
}

impl Relays {
    /// The key of a process, or `None` if there are too many.
    pub fn key(&mut self, run_id: &str, address: &str, new_key: impl FnOnce() -> String) -> Option<String> {
        if self.all.len() < MAX_RELAYS && self.all.iter().all(|it| it.run_id != run_id) {
            self.last_id += 1;
            let (run_id, address) = (run_id.to_owned(), address.to_owned());
            self.all.push(Relay { id: self.last_id, address, run_id, key: new_key(), ..Relay::default() });
        }
        self.all.iter().find(|it| it.run_id == run_id).map(|it| it.key.clone())
    }

    /// Returns a valid header with the ID of its relay, or why it is refused.
    pub fn accept<'a>(&mut self, group: &str, line: &'a [u8]) -> Result<(u64, Header<'a>), &'static str> {
        let header = Header::parse(line).ok_or("its header is malformed")?;
        if header.group != group {
            return Err("it is meant for another group");
        }
        let relay = self.all.iter_mut().find(|it| it.run_id == header.run_id && header.verify(line, &it.key));
        let relay = relay.ok_or("its sender has no key from this primary")?;
        let is_new = relay.used.insert(header.sequence);
        if !is_new || relay.used.len() > WINDOW && relay.used.pop_first() == Some(header.sequence) {
            return Err("its header is repeated or outdated");
        }
        relay.silent_ms = 0;
        Ok((relay.id, header))
    }

    /// Adds the time since the last check to each silence. Returns false if no check is due.
    pub fn advance(&mut self, now: u64) -> bool {
        let elapsed = now.saturating_sub(self.checked_at);
        let is_due = elapsed >= HEARTBEAT_MS / 2;
        if is_due {
            self.checked_at = now;
            self.all.iter_mut().for_each(|relay| relay.silent_ms += elapsed.min(HEARTBEAT_MS));
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(sequence: u64) -> Header<'static> {
        Header { group: "shop", run_id: "b", sequence, client: "[fd00::1]:5000".parse().ok() }
    }

    fn relays() -> Relays {
        let mut relays = Relays::default();
        for offered in ["key", "another"] {
            assert_eq!(relays.key("b", "b:1", || offered.to_owned()).unwrap(), "key");
        }
        relays
    }

    #[test]
    fn a_header_needs_the_group_and_the_key_and_every_byte() {
        let (mut relays, line) = (relays(), header(1).sign("key"));
        assert!(relays.accept("staging", &line).is_err());
        assert!(relays.accept("shop", &header(1).sign("another")).is_err());
        for at in 0..line.len() {
            let mut changed = line.clone();
            changed[at] ^= 1;
            assert!(relays.accept("shop", &changed).is_err() && relays.accept("shop", &line[..at]).is_err(), "{at}");
        }
        assert_eq!(relays.accept("shop", &line), Ok((1, header(1))));
    }

    #[test]
    fn headers_are_accepted_in_any_order_but_only_once() {
        let mut relays = relays();
        let accepts = |relays: &mut Relays, sequence| relays.accept("shop", &header(sequence).sign("key")).is_ok();
        assert_eq!([2, 1, 2, 1].map(|it| accepts(&mut relays, it)), [true, true, false, false]);
        relays.all[0].used.extend((100..).take(WINDOW - 2));
        assert_eq!([4, 3, 1, 2, 3].map(|it| accepts(&mut relays, it)), [true, true, false, false, false]);
        assert_eq!(relays.all[0].used.len(), WINDOW);
    }

    #[test]
    fn a_pause_of_the_primary_is_no_silence() {
        let mut relays = relays();
        assert!(relays.advance(60_000));
        assert_eq!(relays.all[0].silent_ms, HEARTBEAT_MS);
    }
}
