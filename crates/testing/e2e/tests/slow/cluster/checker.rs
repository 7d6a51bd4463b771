//! A consistency checker that writes and reads while something happens to its cluster.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use e2e::cluster::Client;
use e2e::{Reply, wait};

/// Writes numbers over all slots, each greater than all before it, and looks whether they are still there.
///
/// What was acknowledged and is on a replica too must never be lost. What was only acknowledged may be, when a primary dies;
/// this is counted.
pub struct Checker {
    over: Arc<AtomicBool>,
    writes: Arc<AtomicUsize>,
    thread: JoinHandle<Checked>,
}

/// What a checker has seen.
#[derive(Debug, Default)]
pub struct Checked {
    pub writes: usize,
    /// Of these, how many were known to be on a replica when they were acknowledged.
    pub replicated: usize,
    /// Acknowledged, not known to be on a replica, and gone.
    pub lost: usize,
    /// The longest time that a command took, with everything that was tried again for it.
    pub longest: Duration,
}

/// What is known of a key.
#[derive(Default)]
struct Known {
    written: usize,
    replicated: usize,
}

const KEYS: usize = 500;
/// A checker gives up when a command has not been served for so long.
const PATIENCE: Duration = Duration::from_secs(30);

impl Checker {
    /// A checker that knows one node. With `replicated`, it asks after each write whether a replica has it.
    pub fn start(port: u16, replicated: bool) -> Checker {
        let (over, writes) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let thread = {
            let (over, writes) = (over.clone(), writes.clone());
            let client = Client::knowing(vec![SocketAddr::from(([127, 0, 0, 1], port))]);
            thread::spawn(move || check(client, replicated, &over, &writes))
        };
        let checker = Checker { over, writes, thread };
        wait::until("every key to be written", || checker.writes.load(Ordering::Relaxed) > KEYS);
        checker
    }

    /// The keys that it writes.
    pub fn keys() -> impl Iterator<Item = String> {
        (0..KEYS).map(key)
    }

    /// Reads everything once more, and tells.
    pub fn stop(self) -> Checked {
        self.over.store(true, Ordering::Relaxed);
        self.thread.join().expect("nothing that was replicated is lost")
    }
}

fn key(number: usize) -> String {
    format!("checked:{}", number % KEYS)
}

fn check(mut client: Client, replicated: bool, over: &AtomicBool, writes: &AtomicUsize) -> Checked {
    let mut checked = Checked::default();
    let mut known: HashMap<String, Known> = HashMap::new();
    let mut number = 0;
    while !over.load(Ordering::Relaxed) {
        number += 1;
        let key = key(number);
        let state = known.entry(key.clone()).or_default();
        state.verify(&key, &mut client, &mut checked);
        let begin = Instant::now();
        let reply = client.call(&key, &["SET", &key, &number.to_string()], PATIENCE).expect("a write is served");
        assert_eq!(reply.to_string(), "OK", "{key}");
        checked.longest = checked.longest.max(begin.elapsed());
        state.written = number;
        checked.writes += 1;
        writes.fetch_add(1, Ordering::Relaxed);
        if replicated && client.replicas() > 0 {
            state.replicated = number;
            checked.replicated += 1;
        }
        thread::sleep(Duration::from_millis(2));
    }
    for (key, state) in &mut known {
        state.verify(key, &mut client, &mut checked);
    }
    checked
}

impl Known {
    fn verify(&mut self, key: &str, client: &mut Client, checked: &mut Checked) {
        let begin = Instant::now();
        let reply = client.call(key, &["GET", key], PATIENCE).expect("a read is served");
        checked.longest = checked.longest.max(begin.elapsed());
        let found = if reply == Reply::Nil { 0 } else { reply.text().parse().expect("a number") };
        assert!(found >= self.replicated, "{key} is {found}, and {} was replicated", self.replicated);
        checked.lost += usize::from(found < self.written);
        self.written = found;
    }
}
