//! A writer of the keys 0, 1, 2 and so on, and the check of what a restore has of them.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use e2e::cluster::Client;
use e2e::{Server, wait};

use crate::support::archive::{Archive, instant};

#[derive(Default)]
pub struct Load {
    acknowledged: AtomicUsize,
    is_over: AtomicBool,
}

/// A time, the writes that were acknowledged before it, and the most that can have been sent.
#[derive(Debug)]
pub struct Moment {
    pub time: String,
    pub acknowledged: usize,
    sent: usize,
}

/// Sets a key on the node that serves it.
pub fn writer(nodes: &[Server]) -> impl FnMut(&str) + Send + use<> {
    let mut client = Client::of(nodes).patient();
    move |key| client.set(key, "value", wait::PATIENCE)
}

/// Runs `work` while another thread writes. `write` returns when its key is acknowledged.
pub fn under_load<R>(mut write: impl FnMut(&str) + Send, work: impl FnOnce(&Load) -> R) -> R {
    struct Stop<'a>(&'a Load);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.is_over.store(true, Ordering::SeqCst);
        }
    }
    let load = Load::default();
    thread::scope(|scope| {
        let _stop = Stop(&load);
        scope.spawn(|| {
            while !load.is_over.load(Ordering::SeqCst) {
                write(&load.count().to_string());
                load.acknowledged.fetch_add(1, Ordering::SeqCst);
                // Each restore replays every write, so their number is kept small.
                thread::sleep(Duration::from_micros(300));
            }
        });
        load.wait_for(200);
        work(&load)
    })
}

impl Load {
    fn count(&self) -> usize {
        self.acknowledged.load(Ordering::SeqCst)
    }

    /// Waits for this many more writes.
    pub fn wait_for(&self, writes: usize) {
        let start = self.count();
        wait::until("more writes", || self.count() >= start + writes);
    }

    pub fn moment(&self) -> Moment {
        Moment { acknowledged: self.count(), time: instant(), sent: self.count() + 1 }
    }
}

/// The keys of all servers, in order.
pub fn keys(servers: &[Server]) -> Vec<usize> {
    let replies: Vec<_> = servers.iter().map(|server| server.run("KEYS *")).collect();
    let mut keys: Vec<_> = replies.iter().flat_map(|it| it.items()).filter_map(|key| key.text().parse().ok()).collect();
    keys.sort_unstable();
    keys
}

impl Moment {
    /// The servers have every write that was acknowledged before it once, and none that was sent later.
    pub fn check_on(&self, servers: &[Server]) {
        let keys = keys(servers);
        assert!(keys.iter().copied().eq(0..keys.len()), "a key is missing or doubled at {self:?}");
        assert!((self.acknowledged..=self.sent).contains(&keys.len()), "{} keys at {self:?}", keys.len());
    }

    pub fn check(&self, archive: &Archive) {
        self.check_on(&archive.restore(&["--to-time", &self.time]));
    }
}
