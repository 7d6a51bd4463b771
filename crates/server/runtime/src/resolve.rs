//! Addresses of host names.
//!
//! The system's resolver may answer at once from a file, or after half a minute when a name server is gone. So an event
//! loop asks with [`later`], which gives each lookup a thread.
//!
//! **Only a lookup that succeeds replaces a name's addresses.** The error of one that fails proves nothing: glibc
//! reports that of the last source in `nsswitch.conf`, so a DNS outage can look like a name that does not exist.
//!
//! A slow lookup may outlast the connection attempt that began it, and so may every further one. Its answer is
//! therefore [`kept`] for the next attempts, for a time in proportion to what it took. After a fast one, the next
//! attempt waits for its own lookup, because the name may have moved while the old server still accepts connections.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::time::Instant;

use parking_lot::Mutex;

use crate::{errno, log};

/// An answer is kept for this many times the duration of its lookup: for a minute, if a name server has timed out.
const KEEP_FACTOR: u32 = 12;

/// Beyond this many names, the one that has been unused for longest is forgotten.
const MAX_NAMES: usize = 4096;

struct Answer {
    /// From the last lookup that has succeeded.
    addresses: Vec<SocketAddr>,
    expiry: Instant,
    has_failed: bool,
}

struct Answers {
    latest: BTreeMap<Vec<u8>, Answer>,
    pinned: Vec<Vec<u8>>,
}

static ANSWERS: Mutex<Answers> = Mutex::new(Answers::new());

impl Answers {
    const fn new() -> Answers {
        Answers { latest: BTreeMap::new(), pinned: Vec::new() }
    }

    /// Records a lookup, which has failed if it has `found` nothing. Returns the addresses to use, and whether the
    /// lookup before it had failed.
    fn record(&mut self, name: &[u8], found: Vec<SocketAddr>, began: Instant, now: Instant) -> (Vec<SocketAddr>, bool) {
        let (last, has_failed) = (self.latest.remove(name), found.is_empty());
        if self.latest.len() >= MAX_NAMES {
            let oldest = self.latest.values().map(|answer| answer.expiry).min();
            self.latest.retain(|_, answer| Some(answer.expiry) != oldest);
        }
        let had_failed = last.as_ref().is_some_and(|last| last.has_failed);
        let addresses = last.filter(|_| has_failed).map_or(found, |last| last.addresses);
        let expiry = now + (now - began) * KEEP_FACTOR;
        self.latest.insert(name.to_vec(), Answer { addresses: addresses.clone(), expiry, has_failed });
        (addresses, had_failed)
    }

    fn get(&self, name: &[u8], now: Instant) -> Vec<SocketAddr> {
        let answer = self.latest.get(name).filter(|answer| now < answer.expiry || self.is_pinned(name));
        answer.map_or_default(|answer| answer.addresses.clone())
    }

    fn is_pinned(&self, name: &[u8]) -> bool {
        self.pinned.iter().any(|pinned| pinned == name)
    }
}

/// The caller checks the identity of the servers with these names. So their last addresses are always [`kept`], and
/// never [unconfirmed](is_unconfirmed).
pub fn pin(names: Vec<Vec<u8>>) {
    ANSWERS.lock().pinned = names;
}

/// Whether the latest lookup of a name has failed, so that its last address may have a new owner.
pub fn is_unconfirmed(name: &[u8]) -> bool {
    let answers = ANSWERS.lock();
    answers.latest.get(name).is_some_and(|answer| answer.has_failed) && !answers.is_pinned(name)
}

/// The addresses that may be tried while a lookup of the name is slow.
pub fn kept(name: &[u8]) -> Vec<SocketAddr> {
    ANSWERS.lock().get(name, Instant::now())
}

/// The first address of a name, or of an address as text, unless it is unconfirmed. As long as the resolver takes.
pub fn now(name: &[u8]) -> Option<IpAddr> {
    all(name).first().map(SocketAddr::ip).filter(|_| !is_unconfirmed(name))
}

/// All addresses of a name in the resolver's order, each with port 0 and with the zone that a link-local address may have.
/// If the lookup fails, these are the last known ones. The first failure and the recovery are logged.
pub fn all(name: &[u8]) -> Vec<SocketAddr> {
    let (Ok(text), began) = (std::str::from_utf8(name), Instant::now()) else { return Vec::new() };
    let (found, error) = match (text, 0).to_socket_addrs() {
        Ok(found) => (Vec::from_iter(found), None),
        Err(error) => (Vec::new(), Some(errno::text(&error))),
    };
    let (addresses, had_failed) = ANSWERS.lock().record(name, found, began, Instant::now());
    let (name, first) = (name.escape_ascii(), addresses.first().map(SocketAddr::ip));
    match (error, had_failed) {
        (Some(error), false) => {
            let remedy = first.map_or("No address is known".to_owned(), |ip| format!("Using its last address, {ip}"));
            let error = error.trim_start_matches("failed to lookup address information: ");
            log::warning(format!("The DNS resolver has failed for '{name}': {error}. {remedy}"));
        }
        (None, true) => log::notice(format!("The DNS resolver answers for '{name}' again")),
        _ => {}
    }
    addresses
}

/// The same on another thread, which calls `done` there. If no thread can be started, the lookup counts as failed.
pub fn later(name: Vec<u8>, done: impl FnOnce(Vec<u8>, Vec<SocketAddr>) + Send + Sync + 'static) {
    let question = std::sync::Arc::new(Mutex::new(Some((name, done))));
    let there = question.clone();
    let answer = move || {
        if let Some((name, done)) = there.lock().take() {
            let addresses = all(&name);
            done(name, addresses);
        }
    };
    let spawned = std::thread::Builder::new().name("resolve".to_owned()).stack_size(1024 * 1024).spawn(answer);
    if spawned.is_err()
        && let Some((name, done)) = question.lock().take()
    {
        let (addresses, _) = ANSWERS.lock().record(&name, Vec::new(), Instant::now(), Instant::now());
        done(name, addresses);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use std::time::Duration;

    #[test]
    fn addresses_and_names_have_addresses() {
        assert_eq!(now(b"192.0.2.7"), Some(IpAddr::from([192, 0, 2, 7])));
        assert_eq!(now(b"::1"), "::1".parse().ok());
        assert!(now(b"localhost").is_some_and(|ip| ip.is_loopback()));
        assert_eq!(now(b"no such name"), None);
        assert_eq!(now(b"\xff"), None);
    }

    #[test]
    fn an_answer_is_kept_in_proportion_to_its_lookup_unless_it_is_pinned() {
        let (start, address) = (Instant::now(), SocketAddr::from(([10, 0, 0, 1], 0)));
        let at = |ms| start + Duration::from_millis(ms);
        let mut answers = Answers { pinned: vec![b"member".to_vec()], ..Answers::new() };
        answers.record(b"fast", vec![address], at(0), at(1));
        answers.record(b"member", vec![address], at(0), at(1));
        assert_eq!([answers.get(b"fast", at(100)), answers.get(b"member", at(100))], [vec![], vec![address]]);
        answers.record(b"slow", vec![address], at(0), at(5000));
        assert_eq!([answers.get(b"slow", at(64_000)), answers.get(b"slow", at(66_000))], [vec![address], vec![]]);
    }

    #[test]
    fn only_a_lookup_that_succeeds_replaces_an_address() {
        let (start, [old, new]) = (Instant::now(), [1, 2].map(|last| SocketAddr::from(([10, 0, 0, last], 0))));
        let (at, mut answers) = (|seconds| start + Duration::from_secs(seconds), Answers::new());
        assert_eq!(answers.record(b"db", vec![old], at(0), at(0)), (vec![old], false));
        assert_eq!(answers.record(b"other", vec![], at(9000), at(9000)), (vec![], false));
        assert_eq!(answers.record(b"db", vec![], at(9000), at(9010)), (vec![old], false));
        assert_eq!(answers.get(b"db", at(9020)), [old], "it is tried while the next lookup hangs");
        assert_eq!(answers.record(b"db", vec![], at(9020), at(9020)), (vec![old], true));
        assert_eq!(answers.record(b"db", vec![new], at(9030), at(9030)), (vec![new], true));
    }

    #[test]
    fn the_name_that_has_been_unused_for_longest_is_forgotten() {
        let (start, mut answers) = (Instant::now(), Answers::new());
        for number in 0..=MAX_NAMES as u64 {
            let now = start + Duration::from_secs(number);
            answers.record(&number.to_be_bytes(), Vec::new(), now, now);
        }
        assert_eq!(answers.latest.len(), MAX_NAMES);
        assert!(!answers.latest.contains_key(&[0; 8][..]));
    }

    #[test]
    fn an_answer_comes_later() {
        let (tx, rx) = mpsc::channel();
        let tx = Mutex::new(tx);
        later(b"127.0.0.1".to_vec(), move |name, address| tx.lock().send((name, address)).unwrap());
        assert_eq!(rx.recv().unwrap(), (b"127.0.0.1".to_vec(), vec![SocketAddr::from(([127, 0, 0, 1], 0))]));
    }
}
