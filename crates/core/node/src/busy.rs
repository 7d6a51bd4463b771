//! The long-running operations of all threads: what `SCRIPT KILL` ends, and what other clients get `-BUSY` for.
//!
//! `run/execution/busy.rs` serves other clients while one runs, and `run/script/keeping.rs` lets a long script hold
//! only its keys.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering};

use engine::lease::Attempt;
use engine::wait_queue::WaitQueue;
use keyspace::ShardId;
use parking_lot::Mutex;
use resp::error::{self, Error};

use crate::control::PRODUCT;

/// Operations of all threads that run for longer than `busy-reply-threshold`.
#[derive(Default)]
pub struct Busy {
    operations: Mutex<Vec<Arc<LongOperation>>>,
    /// How many they are.
    count: AtomicUsize,
    /// The scripts that hold keys, which they do long before that, and the requests that wait.
    pub queue: Arc<WaitQueue>,
}

/// What an operation that runs for long does, for those who ask.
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
pub struct LongOperation {
    /// What it does.
    pub about: About,
    /// When it began, on the engine's clock in ns.
    pub began: u64,
    /// The client that has called it.
    client: u64,
    /// It lets others run who do not need what it keeps.
    makes_way: bool,
    /// The shards that it keeps locked all the same, as on a replica.
    shards: Mutex<Vec<ShardId>>,
    fate: AtomicU8,
}

/// An operation may be killed until it is final, or become final until it is killed: whichever is first.
const OPEN: u8 = 0;
const FINAL: u8 = 1;
const KILLED: u8 = 2;

impl LongOperation {
    /// It can no longer be rolled back, and so not be killed. False if it has been killed already.
    pub fn settle(&self) -> bool {
        self.decide(FINAL)
    }

    /// Makes it end and roll back. False if it cannot.
    pub fn kill(&self) -> bool {
        !self.about.is_obeyed && self.decide(KILLED)
    }

    /// Records the shards that it keeps locked. Returns whether they have changed.
    pub(crate) fn set_shards(&self, shards: Vec<ShardId>) -> bool {
        let mut known = self.shards.lock();
        std::mem::replace(&mut *known, shards) != *known
    }

    fn holds_up(&self, attempt: &Attempt) -> bool {
        if !self.makes_way {
            return attempt.is_waiting();
        }
        attempt.waits_for_all()
            || attempt.waits_for_lag()
            || attempt.waits_for_script(self.client)
            || attempt.shard().is_some_and(|id| self.shards.lock().contains(&id))
    }

    pub fn is_killed(&self) -> bool {
        self.fate.load(Ordering::Acquire) == KILLED
    }

    fn decide(&self, fate: u8) -> bool {
        let now = self.fate.compare_exchange(OPEN, fate, Ordering::AcqRel, Ordering::Acquire);
        now.is_ok() || now == Err(fate)
    }
}

impl Busy {
    /// Registers the operation of `client`, which began at `began`. `makes_way`: others run beside it.
    pub fn add(&self, about: About, began: u64, client: u64, makes_way: bool) -> Arc<LongOperation> {
        let fate = AtomicU8::new(if about.is_final { FINAL } else { OPEN });
        let operation = Arc::new(LongOperation { about, began, client, makes_way, shards: Mutex::default(), fate });
        self.operations.lock().push(operation.clone());
        self.count.fetch_add(1, Ordering::AcqRel);
        operation
    }

    /// It has ended, and can no longer be found to be killed.
    pub fn remove(&self, operation: &Arc<LongOperation>) {
        self.operations.lock().retain(|other| !Arc::ptr_eq(other, operation));
        self.count.fetch_sub(1, Ordering::AcqRel);
    }

    /// Whether there is any.
    pub fn is_busy(&self) -> bool {
        self.count.load(Ordering::Acquire) > 0
    }

    /// Whether a parked operation waits for one of them.
    pub fn holds_up(&self, attempt: &Attempt) -> bool {
        self.is_busy() && self.operations.lock().iter().any(|operation| operation.holds_up(attempt))
    }

    /// The one that has run for longest.
    pub fn first(&self) -> Option<Arc<LongOperation>> {
        self.operations.lock().first().cloned()
    }

    /// `SCRIPT KILL` or `FUNCTION KILL`: ends the script or function that has run for longest.
    pub fn kill(&self, functions: bool) -> Result<(), Error> {
        let operations = self.operations.lock();
        let first = operations
            .iter()
            .min_by_key(|operation| (operation.about.is_function != functions, operation.is_killed(), operation.began));
        let first = first.ok_or(error::script::NOTBUSY)?;
        if first.about.is_obeyed {
            return Err(error::script::UNKILLABLE_PRIMARY);
        }
        if first.fate.load(Ordering::Acquire) == FINAL {
            return Err(error::script::UNKILLABLE_WROTE);
        }
        if first.about.is_function != functions {
            return Err(first.refusal());
        }
        if first.kill() { Ok(()) } else { Err(error::script::UNKILLABLE_WROTE) }
    }

    /// The reply that other clients get meanwhile.
    pub fn refusal(&self) -> Error {
        self.first().map_or_else(|| error::common::busy_script(PRODUCT), |operation| operation.refusal())
    }
}

impl LongOperation {
    fn refusal(&self) -> Error {
        match self.about.is_function {
            _ if self.about.is_loaded => error::common::loading(PRODUCT),
            true => error::common::busy_function(PRODUCT),
            false => error::common::busy_script(PRODUCT),
        }
    }
}
