//! The latest answers of each server, brought by a thread of its own.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use client::Address;
use discovery::Fields;

use crate::access::Access;
use crate::doctor::{self, Glance, Verdict};
use crate::group;
use crate::picture::Server;
use crate::probe::{Depth, Probe};

/// Servers that are watched at most.
const MOST: usize = 200;

/// How long an unreachable server stays on the screen. The server that was named always stays.
const FORGET: Duration = Duration::from_secs(600);

const FIGURES: Depth = Depth { commands: true, ..Depth::STATUS };

/// A server that was asked, and when.
#[derive(Clone, Debug)]
pub struct Sample {
    pub server: Server,
    pub at: Instant,
}

/// What is known about one server.
#[derive(Clone, Debug)]
pub struct Seat {
    pub address: Address,
    pub now: Option<Sample>,
    /// The one before, for what happened since.
    pub before: Option<Sample>,
    /// Since when it does not answer, and why.
    pub away: Option<(Instant, String)>,
}

/// All servers, the one that was named first.
pub struct Board {
    shared: Arc<Shared>,
}

struct Shared {
    access: Access,
    interval: Duration,
    seats: Mutex<Vec<Seat>>,
    verdict: Mutex<Option<Arc<Verdict>>>,
    /// Something has changed.
    news: Condvar,
    clients: AtomicBool,
}

impl Board {
    /// Asks the server that was named. If it does not answer at the very start, the name is wrong more often than the server.
    pub fn open(access: &Access, interval: Duration) -> Result<Board, Box<Server>> {
        let mut probe = Probe::new(access, access.server.address());
        let mut first = probe.read(FIGURES);
        if first.info.is_empty() {
            return Err(Box::new(first));
        }
        // A member is followed at its listed address, if that works from here.
        if let Some(listed) = first.listed_address().filter(|listed| *listed != first.address) {
            let mut direct = Probe::new(access, listed);
            let server = direct.read(FIGURES);
            if server.failure().is_none() {
                (probe, first) = (direct, server);
            }
        }
        let address = first.address.clone();
        let shared = Arc::new(Shared {
            access: access.clone(),
            interval,
            seats: Mutex::default(),
            verdict: Mutex::default(),
            news: Condvar::new(),
            clients: AtomicBool::new(false),
        });
        shared.lock().push(Seat { address, now: None, before: None, away: None });
        shared.put(0, first);
        let follower = shared.clone();
        thread::spawn(move || follower.follow(0, probe, interval));
        let checker = shared.clone();
        thread::spawn(move || checker.check());
        Ok(Board { shared })
    }

    /// `None` until the checks have run once.
    pub fn verdict(&self) -> Option<Arc<Verdict>> {
        self.shared.verdict.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// A copy of everything that is known now.
    pub fn seats(&self) -> Vec<Seat> {
        self.shared.lock().clone()
    }

    /// Whether the clients are to be listed, which costs a server with many of them something.
    pub fn watch_clients(&self, wanted: bool) {
        self.shared.clients.store(wanted, Relaxed);
    }

    /// Waits for a verdict, and until each server has answered twice, or is away.
    pub fn wait(&self, until: Instant) {
        let mut seats = self.shared.lock();
        while self.verdict().is_none() || !seats.iter().all(|seat| seat.before.is_some() || seat.away.is_some()) {
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            seats = self.shared.news.wait_timeout(seats, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Vec<Seat>> {
        self.seats.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs the checks of `doctor` as long as the program runs.
    fn check(&self) {
        let glance = || {
            let seats = self.lock();
            let shown = seats.iter().enumerate().filter(|(at, seat)| *at == 0 || !seat.is_gone());
            Some(shown.map(|(_, seat)| Glance::new(&seat.address, seat.info())).collect())
        };
        doctor::repeat(&self.access, glance, |verdict| {
            // Without this lock, `Board::wait` could miss the notification.
            let _seats = self.lock();
            *self.verdict.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(verdict));
            self.news.notify_all();
        });
    }

    /// Asks one server as long as the program runs.
    fn follow(self: Arc<Self>, at: usize, mut probe: Probe, pause: Duration) {
        thread::sleep(pause);
        loop {
            let began = Instant::now();
            // Only the first cluster node that answers is asked for the others.
            let nodes = !self.lock()[..at].iter().filter_map(Seat::info).any(Fields::is_cluster);
            self.put(at, probe.read(Depth { clients: self.clients.load(Relaxed), nodes, ..FIGURES }));
            thread::sleep(self.interval.saturating_sub(began.elapsed()).max(Duration::from_millis(20)));
        }
    }

    /// Takes in what a server has said, and whom it has named.
    fn put(self: &Arc<Self>, at: usize, server: Server) {
        let mut seats = self.lock();
        let named = server.neighbours();
        let seat = &mut seats[at];
        if server.failure().is_some() {
            let since = seat.away.as_ref().map_or_else(Instant::now, |(since, _)| *since);
            seat.away = Some((since, server.silence()));
            (seat.now, seat.before) = (None, None);
        } else {
            // After a restart everything is counted anew.
            let same = |sample: &Sample| sample.server.info.get("run_id") == server.info.get("run_id");
            seat.before = seat.now.take().filter(same);
            seat.away = None;
            seat.now = Some(Sample { server, at: Instant::now() });
        }
        for address in named {
            if seats.len() < MOST && seats.iter().all(|seat| seat.address != address) {
                let probe = Probe::new(&self.access, address.clone());
                seats.push(Seat { address, now: None, before: None, away: None });
                let (newcomer, at) = (self.clone(), seats.len() - 1);
                thread::spawn(move || newcomer.follow(at, probe, Duration::ZERO));
            }
        }
        drop(seats);
        self.news.notify_all();
    }
}

impl Seat {
    fn info(&self) -> Option<&Fields> {
        self.now.as_ref().map(|sample| &sample.server.info)
    }

    pub fn is_gone(&self) -> bool {
        self.away.as_ref().is_some_and(|(since, _)| since.elapsed() > FORGET)
    }

    /// Whether it is the Sentinel port of a group's member, which has a seat of its own.
    pub fn is_embedded_sentinel(&self, all: &[Seat]) -> bool {
        self.info().is_some_and(group::is_embedded_sentinel)
            || all.iter().filter_map(Seat::info).any(|info| group::has_sentinel_at(info, &self.address))
    }

    /// The same server may be named by several addresses: it is shown once.
    pub fn is_twin_of(&self, other: &Seat) -> bool {
        let id = |seat: &Seat| seat.now.as_ref().and_then(|sample| sample.server.info.get("run_id").map(str::to_owned));
        id(self).is_some() && id(self) == id(other)
    }
}
