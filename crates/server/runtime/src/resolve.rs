//! Addresses of host names.
//!
//! The system's resolver answers when it pleases: at once from a file, after half a minute when a name server is gone. So a
//! loop asks with [`later`], on a thread of the question's own: one name that takes long holds up no other.
//!
//! A slow lookup may outlast the connection attempt that began it, and so may every further one. Its answer is
//! therefore kept for the next attempts, for a time in proportion to what it took. A fast answer expires at once.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::time::Instant;

use parking_lot::Mutex;

/// An answer is kept for this many times the duration of its lookup: for a minute, if a name server has timed out.
const KEEP_FACTOR: u32 = 12;

/// The latest answer for each name, with the time at which it expires.
struct Answers(BTreeMap<Vec<u8>, (Vec<SocketAddr>, Instant)>);

static ANSWERS: Mutex<Answers> = Mutex::new(Answers(BTreeMap::new()));

impl Answers {
    fn record(&mut self, name: &[u8], addresses: Vec<SocketAddr>, began: Instant, now: Instant) {
        self.0.retain(|_, (_, expiry)| now < *expiry);
        self.0.insert(name.to_vec(), (addresses, now + (now - began) * KEEP_FACTOR));
    }

    fn get(&self, name: &[u8], now: Instant) -> Vec<SocketAddr> {
        let answer = self.0.get(name).filter(|(_, expiry)| now < *expiry);
        answer.map(|(addresses, _)| addresses.clone()).unwrap_or_default()
    }
}

/// The addresses that the latest lookup of a name has found, unless they have expired.
pub(crate) fn kept(name: &[u8]) -> Vec<SocketAddr> {
    ANSWERS.lock().get(name, Instant::now())
}

/// The first address of a name, or of an address as text. As long as the resolver takes.
pub fn now(name: &[u8]) -> Option<IpAddr> {
    all(name).first().map(SocketAddr::ip)
}

/// All addresses of a name in the resolver's order, each with port 0 and with the zone that a link-local address may have.
pub fn all(name: &[u8]) -> Vec<SocketAddr> {
    let began = Instant::now();
    let found = std::str::from_utf8(name).ok().and_then(|name| (name, 0).to_socket_addrs().ok());
    let addresses: Vec<SocketAddr> = found.map(Iterator::collect).unwrap_or_default();
    let now = Instant::now();
    ANSWERS.lock().record(name, addresses.clone(), began, now);
    addresses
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
        let (at, mut answers) = (|ms| start + Duration::from_millis(ms), Answers(BTreeMap::new()));
        answers.record(b"fast", vec![address], at(0), at(1));
        assert_eq!(answers.get(b"fast", at(100)), []);
        answers.record(b"slow", vec![address], at(0), at(5000));
        assert_eq!([answers.get(b"slow", at(64_000)), answers.get(b"slow", at(66_000))], [vec![address], vec![]]);
        assert_eq!(answers.0.len(), 1, "expired answers are removed");
        answers.record(b"slow", Vec::new(), at(6000), at(7000));
        assert_eq!(answers.get(b"slow", at(7000)), []);
    }

    #[test]
    fn an_answer_comes_later() {
        let (tx, rx) = mpsc::channel();
        let tx = Mutex::new(tx);
        later(b"127.0.0.1".to_vec(), move |name, address| tx.lock().send((name, address)).unwrap());
        assert_eq!(rx.recv().unwrap(), (b"127.0.0.1".to_vec(), vec![SocketAddr::from(([127, 0, 0, 1], 0))]));
    }
}
