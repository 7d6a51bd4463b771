//! When the node's file is written, and when it is synced.
//!
//! ```text
//!   a vote, a new epoch          written and synced at once, before anything that follows is done
//!   a slot that was taken        synced before the answer leaves, and before the next packet: many together
//!   a command                    written before its answer leaves, synced within a second
//!   a slot that is on its way    synced before a key, or a client, has gone by it, and within a second
//!   what gossip has told         synced within a second
//! ```
//!
//! A sync takes milliseconds, and moving a slot changes the file about ten times on several nodes. What is not promised yet is
//! only noted as a debt. It is paid by whoever lets something leave that rests on it: the end of an event loop iteration, the bus before it sends, or the
//! clock.

use std::sync::atomic::{AtomicI64, AtomicU8, Ordering};

use ::cluster::{Cluster, Due};
use config::directives::cluster::ConfigSaveBehavior;
use engine::Engine;
use engine::control::Published;
use keyspace::UnixMillis;
use platform::{Host, LogLevel};

use super::ClusterNode;
use crate::control::Control;

/// For how long what nobody rests on may be without a sync.
const LATEST_MS: i64 = 1000;

/// What is owed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[repr(u8)]
enum Owed {
    Nothing = 0,
    /// It is out of date, or not on the disk for good, and nobody rests on that.
    Soon = 1,
    /// It is to be written before the answer.
    Answer = 2,
    /// It is to be synced before anything is told.
    Promise = 3,
}

/// See the head of this file.
#[derive(Default, Debug)]
pub(super) struct Debt {
    owed: AtomicU8,
    /// Since when, in ms.
    since: AtomicI64,
}

impl Debt {
    fn is(&self, least: Owed) -> bool {
        self.owed.load(Ordering::Acquire) >= least as u8
    }

    fn set(&self, now: UnixMillis, owed: Owed) {
        if !self.is(Owed::Soon) {
            self.since.store(now.0, Ordering::Relaxed);
        }
        self.owed.store(owed as u8, Ordering::Release);
    }

    /// The file is out of date. Said by who carries actions out.
    fn add(&self, now: UnixMillis, by: Due) {
        let owed = match by {
            Due::Soon => Owed::Soon,
            Due::Answer => Owed::Answer,
            Due::Promise => Owed::Promise,
        };
        if !self.is(owed) {
            self.set(now, owed);
        }
    }
}

/// Who pays.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Payer {
    /// Replies leave. `rests`: on slots that are on their way.
    Turn { rests: bool },
    /// Packets leave.
    Bus,
    /// Time has passed.
    Clock,
}

/// What writing the node's file needs of the server.
pub struct SaveContext<'s> {
    pub(crate) engine: &'s Engine,
    pub(crate) control: &'s Published<Control>,
    pub(crate) host: &'s dyn Host,
    /// Stops the server after a failed write.
    pub(crate) stop: &'s dyn Fn(),
}

impl ClusterNode {
    /// The file is out of date, and is to be written `by` then.
    pub(crate) fn config_changed(&self, now: UnixMillis, by: Due) {
        self.debt.add(now, by);
    }

    /// Writes the file, if that is due.
    pub(crate) fn pay(&self, cx: &SaveContext<'_>, payer: Payer) {
        if !self.debt.is(Owed::Soon) || self.is_due(payer, cx.engine.now()).is_none() {
            return;
        }
        // No other thread can write an older version after this one.
        let _hand = self.hand.lock();
        if let Some(fsync) = self.is_due(payer, cx.engine.now()) {
            self.write(cx, &self.ask(Cluster::saved_config), fsync, payer == Payer::Clock);
        }
    }

    /// Whether there is something to be done, and whether with a sync.
    fn is_due(&self, payer: Payer, now: UnixMillis) -> Option<bool> {
        let promised = self.debt.is(Owed::Promise);
        match payer {
            Payer::Turn { rests } => {
                (self.debt.is(Owed::Answer) || rests && self.debt.is(Owed::Soon)).then_some(promised || rests)
            }
            Payer::Bus => promised.then_some(true),
            Payer::Clock => {
                // The clock may have been set back.
                let is_old = (now.0 - self.debt.since.load(Ordering::Relaxed)).abs() >= LATEST_MS;
                (self.debt.is(Owed::Soon) && is_old).then_some(true)
            }
        }
    }

    /// Writes and syncs. False when that fails, and the server must not go on without.
    pub(crate) fn save_surely(&self, cx: &SaveContext<'_>, bytes: &[u8]) -> bool {
        self.write(cx, bytes, true, false)
    }

    /// `again`: only because the last attempt failed, maybe, which happens every second while the disk is full.
    fn write(&self, cx: &SaveContext<'_>, bytes: &[u8], fsync: bool, again: bool) -> bool {
        let now = cx.engine.now();
        let result = self.save(bytes, fsync);
        // What could not be written is tried again by the clock.
        self.debt.set(now, if fsync && result.is_ok() { Owed::Nothing } else { Owed::Soon });
        let Err(why) = result else { return true };
        self.debt.since.store(now.0, Ordering::Relaxed);
        let ends = cx.control.load().config.cluster.config_save_behavior == ConfigSaveBehavior::Sync;
        let complains = self.may_complain(now);
        if !again || ends || complains {
            cx.host.log(LogLevel::Warning, &why);
        }
        if ends {
            cx.host.log(LogLevel::Warning, log_text::cluster_node::CANNOT_SAVE);
            (cx.stop)();
        } else if complains {
            cx.host.log(LogLevel::Warning, log_text::cluster_node::SAVE_IGNORED);
        }
        !ends
    }
}
