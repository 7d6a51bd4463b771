//! The long-running operations of all threads: what `SCRIPT KILL` ends, and what other clients get `-BUSY` for.
//!
//! `run/busy.rs` serves other clients while one runs, and `run/script/keeping.rs` lets a long script hold only its keys.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicUsize, Ordering};

use engine::lease::Attempt;
use parking_lot::Mutex;
use resp::error::{self, Error};

use crate::control::PRODUCT;

/// Units of all threads that run for longer than `busy-reply-threshold`.
#[derive(Default)]
pub struct Busy {
    units: Mutex<Vec<Arc<LongUnit>>>,
    /// How many they are.
    count: AtomicUsize,
    /// Scripts that let others run, long before that.
    pub(crate) keepers: Keepers,
}

/// What a unit that runs for long does, for those who ask.
#[derive(Clone, Debug, Default)]
pub struct About {
    /// What is called: a function's name, or a script's SHA1.
    pub name: Vec<u8>,
    /// The command as it was sent.
    pub command: Vec<Vec<u8>>,
    /// It is a function, which FUNCTION KILL ends, and not a script.
    pub is_function: bool,
    /// Our primary has sent it: it is not for our clients to end.
    pub is_obeyed: bool,
    /// It stands in an append-only file that is being loaded.
    pub is_loaded: bool,
    /// It has changed data, and that cannot be rolled back.
    pub is_final: bool,
}

/// One of them.
pub struct LongUnit {
    /// What it does.
    pub about: About,
    /// When it began, on the engine's clock in ns.
    pub began: u64,
    /// The client that has called it.
    client: u64,
    /// It lets others run who do not need what it keeps.
    makes_way: bool,
    fate: AtomicU8,
}

/// A unit may be killed until it is final, or become final until it is killed: whichever is first.
const OPEN: u8 = 0;
const FINAL: u8 = 1;
const KILLED: u8 = 2;

impl LongUnit {
    /// It can no longer be rolled back, and so not be killed. False if it has been killed already.
    pub(crate) fn settle(&self) -> bool {
        self.decide(FINAL)
    }

    pub(crate) fn is_killed(&self) -> bool {
        self.fate.load(Ordering::Acquire) == KILLED
    }

    fn decide(&self, fate: u8) -> bool {
        let now = self.fate.compare_exchange(OPEN, fate, Ordering::AcqRel, Ordering::Acquire);
        now.is_ok() || now == Err(fate)
    }
}

impl Busy {
    /// Registers the operation of `client`, which began at `began`. `makes_way`: others run beside it.
    pub(crate) fn add(&self, about: About, began: u64, client: u64, makes_way: bool) -> Arc<LongUnit> {
        let fate = AtomicU8::new(if about.is_final { FINAL } else { OPEN });
        let unit = Arc::new(LongUnit { about, began, client, makes_way, fate });
        self.units.lock().push(unit.clone());
        self.count.fetch_add(1, Ordering::AcqRel);
        unit
    }

    /// It has ended, and can no longer be found to be killed.
    pub(crate) fn remove(&self, unit: &Arc<LongUnit>) {
        self.units.lock().retain(|other| !Arc::ptr_eq(other, unit));
        self.count.fetch_sub(1, Ordering::AcqRel);
    }

    /// Whether there is any.
    pub fn is_busy(&self) -> bool {
        self.count.load(Ordering::Acquire) > 0
    }

    /// Whether a parked unit waits for one of them.
    pub fn holds_up(&self, attempt: &Attempt) -> bool {
        self.is_busy()
            && self.units.lock().iter().any(|unit| match attempt.keeper() {
                0 if unit.makes_way => attempt.waits_for_all(),
                0 => attempt.is_queued(),
                keeper => keeper == unit.client,
            })
    }

    /// The one that has run for longest.
    pub fn first(&self) -> Option<Arc<LongUnit>> {
        self.units.lock().first().cloned()
    }

    /// SCRIPT KILL, or FUNCTION KILL: tells them to end.
    pub fn kill(&self, functions: bool) -> Result<(), Error> {
        let units = self.units.lock();
        let first = units.first().ok_or(error::script::NOTBUSY)?;
        if first.about.is_obeyed {
            return Err(error::script::UNKILLABLE_PRIMARY);
        }
        if first.fate.load(Ordering::Acquire) == FINAL {
            return Err(error::script::UNKILLABLE_WROTE);
        }
        if first.about.is_function != functions {
            return Err(first.refusal());
        }
        let mut any = false;
        units.iter().filter(|unit| unit.about.is_function == functions).for_each(|unit| any |= unit.decide(KILLED));
        if any { Ok(()) } else { Err(error::script::UNKILLABLE_WROTE) }
    }

    /// The reply that other clients get meanwhile.
    pub fn refusal(&self) -> Error {
        self.first().map_or_else(|| error::common::busy_script(PRODUCT), |unit| unit.refusal())
    }
}

impl LongUnit {
    fn refusal(&self) -> Error {
        match self.about.is_function {
            _ if self.about.is_loaded => error::common::loading(PRODUCT),
            true => error::common::busy_function(PRODUCT),
            false => error::common::busy_script(PRODUCT),
        }
    }
}

/// Clients whose scripts run for long and let others run.
#[derive(Debug, Default)]
pub struct Keepers {
    count: AtomicUsize,
    clients: Mutex<Vec<u64>>,
    /// A client waits for one to end.
    awaited: AtomicBool,
}

impl Keepers {
    /// Whether there is none; one load.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.count.load(Ordering::Acquire) == 0
    }

    /// Whether this client's script still runs. If so, whoever asks waits for its end, and is told by a recheck.
    pub fn goes_on(&self, client: u64) -> bool {
        self.note_waiter();
        self.clients.lock().contains(&client)
    }

    /// A client waits for the end of one of them.
    pub(crate) fn note_waiter(&self) {
        self.awaited.store(true, Ordering::SeqCst);
    }

    /// A long script holds its keys from now on.
    pub(crate) fn add(&self, client: u64) {
        let mut clients = self.clients.lock();
        clients.push(client);
        self.count.store(clients.len(), Ordering::Release);
    }

    /// A long script has ended. Returns whether a client waits for that, and so has to be woken.
    pub(crate) fn remove(&self, client: u64) -> bool {
        let mut clients = self.clients.lock();
        clients.retain(|other| *other != client);
        self.count.store(clients.len(), Ordering::Release);
        drop(clients);
        self.awaited.swap(false, Ordering::SeqCst)
    }
}
