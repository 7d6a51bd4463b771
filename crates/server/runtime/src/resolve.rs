//! Addresses of host names.
//!
//! The system's resolver answers when it pleases: at once from a file, after half a minute when a name server is gone. So a
//! loop asks with [`later`], on a thread of the question's own: one name that takes long holds up no other.
//!
//! A slow lookup may outlast the connection attempt that began it, and so may every further one. Its answer is
//! therefore kept for the next attempts, for a time in proportion to what it took. A fast answer expires at once.
//! Only the answer for a name given to [`pin`] outlasts an outage of the name servers.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::time::Instant;

use parking_lot::Mutex;

/// An answer is kept for this many times the duration of its lookup: for a minute, if a name server has timed out.
const KEEP_FACTOR: u32 = 12;

struct Answers {
    /// The latest answer for each name, with the time at which it expires.
    latest: BTreeMap<Vec<u8>, (Vec<SocketAddr>, Instant)>,
    /// The names whose answers do not expire.
    pinned: Vec<Vec<u8>>,
}

static ANSWERS: Mutex<Answers> = Mutex::new(Answers::new());

impl Answers {
    const fn new() -> Answers {
        Answers { latest: BTreeMap::new(), pinned: Vec::new() }
    }

    /// Records the result of a lookup, which is `None` if no name server has answered. Returns the addresses to use.
    fn record(&mut self, name: &[u8], found: Option<Vec<SocketAddr>>, began: Instant, now: Instant) -> Vec<SocketAddr> {
        let addresses = match found {
            None if self.is_pinned(name) => self.get(name, now),
            found => found.unwrap_or_default(),
        };
        self.latest.retain(|name, (_, expiry)| now < *expiry || self.pinned.contains(name));
        self.latest.insert(name.to_vec(), (addresses.clone(), now + (now - began) * KEEP_FACTOR));
        addresses
    }

    fn get(&self, name: &[u8], now: Instant) -> Vec<SocketAddr> {
        let answer = self.latest.get(name).filter(|(_, expiry)| now < *expiry || self.is_pinned(name));
        answer.map(|(addresses, _)| addresses.clone()).unwrap_or_default()
    }

    fn is_pinned(&self, name: &[u8]) -> bool {
        self.pinned.iter().any(|pinned| pinned == name)
    }
}

/// Keeps the last addresses of these names, and of no others, for as long as no name server answers. The caller must
/// check the identity of the servers there, because an old address may have a new owner.
pub fn pin(names: Vec<Vec<u8>>) {
    ANSWERS.lock().pinned = names;
}

/// Whether a lookup has failed without an answer. The standard library reports `EAI_AGAIN` only as text.
fn is_outage(error: &io::Error) -> bool {
    let text = error.to_string().to_ascii_lowercase();
    error.raw_os_error().is_some() || text.contains("temporary failure") || text.contains("try again")
}

/// The addresses that the latest lookup of a name has found, unless they have expired.
pub fn kept(name: &[u8]) -> Vec<SocketAddr> {
    ANSWERS.lock().get(name, Instant::now())
}

/// The first address of a name, or of an address as text. As long as the resolver takes.
pub fn now(name: &[u8]) -> Option<IpAddr> {
    all(name).first().map(SocketAddr::ip)
}

/// All addresses of a name in the resolver's order, each with port 0 and with the zone that a link-local address may have.
pub fn all(name: &[u8]) -> Vec<SocketAddr> {
    let began = Instant::now();
    let found = match std::str::from_utf8(name).map(|name| (name, 0).to_socket_addrs()) {
        Ok(Ok(addresses)) => Some(Vec::from_iter(addresses)),
        Ok(Err(error)) if is_outage(&error) => None,
        _ => Some(Vec::new()),
    };
    let now = Instant::now();
    ANSWERS.lock().record(name, found, began, now)
}

/// The same on another thread, which calls `done` there. Without a thread to be had, the answer is that there is none.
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
        done(name, Vec::new());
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
    fn an_answer_is_kept_in_proportion_to_its_lookup_and_until_the_next() {
        let (start, address) = (Instant::now(), SocketAddr::from(([10, 0, 0, 1], 0)));
        let (at, mut answers) = (|ms| start + Duration::from_millis(ms), Answers::new());
        answers.record(b"fast", Some(vec![address]), at(0), at(1));
        assert_eq!(answers.get(b"fast", at(100)), []);
        answers.record(b"slow", Some(vec![address]), at(0), at(5000));
        assert_eq!([answers.get(b"slow", at(64_000)), answers.get(b"slow", at(66_000))], [vec![address], vec![]]);
        assert_eq!(answers.latest.len(), 1, "expired answers are removed");
        answers.record(b"slow", None, at(6000), at(7000));
        assert_eq!(answers.get(b"slow", at(7000)), []);
    }

    #[test]
    fn a_pinned_name_keeps_its_address_until_a_name_server_says_otherwise() {
        let (start, address) = (Instant::now(), SocketAddr::from(([10, 0, 0, 1], 0)));
        let at = |ms| start + Duration::from_millis(ms);
        let mut answers = Answers { pinned: vec![b"member".to_vec()], ..Answers::new() };
        answers.record(b"member", Some(vec![address]), at(0), at(1));
        answers.record(b"other", Some(vec![address]), at(1000), at(1001));
        assert_eq!(answers.get(b"member", at(2000)), [address], "it is tried while a lookup hangs");
        assert_eq!(answers.record(b"other", None, at(2000), at(2001)), []);
        assert_eq!(answers.record(b"member", None, at(3000), at(3001)), [address]);
        assert_eq!(answers.record(b"member", Some(Vec::new()), at(4000), at(4001)), []);
        assert_eq!(answers.record(b"member", None, at(5000), at(5001)), []);
    }

    #[test]
    fn an_unknown_name_is_no_outage() {
        let failed = |why| is_outage(&io::Error::other(format!("failed to lookup address information: {why}")));
        assert!(failed("Temporary failure in name resolution") && failed("Try again"));
        assert!(!failed("Name or service not known"));
    }

    #[test]
    fn an_answer_comes_later() {
        let (tx, rx) = mpsc::channel();
        let tx = Mutex::new(tx);
        later(b"127.0.0.1".to_vec(), move |name, address| tx.lock().send((name, address)).unwrap());
        assert_eq!(rx.recv().unwrap(), (b"127.0.0.1".to_vec(), vec![SocketAddr::from(([127, 0, 0, 1], 0))]));
    }
}
