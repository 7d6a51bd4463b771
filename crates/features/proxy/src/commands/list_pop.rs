//! `BLPOP`, `BRPOP` and `BLMPOP` across slots, with `cross-slot split`.
//!
//! The keys are tried in order without blocking. If all are empty, the client waits until one has an element
//! (`router/list_waiters.rs`) and tries again. Real pops are never raced, because the loser's element would be lost.

use command::Row;
use resp::{Args, Reply};

use super::task::{Flow, Task, call, deadline, finish, start, words};
use crate::client::{Client, Outage};
use crate::frame;
use crate::link;
use crate::part::{Form, Part, Target};
use crate::router::Router;

/// Further keys are polled.
const MOST_WAITERS: usize = 32;
const POLL_MS: u64 = 100;
/// The keys are tried again after this time even if no waiter has answered.
const RECHECK_MS: u64 = 30_000;

pub struct Pop {
    keys: Vec<Vec<u8>>,
    /// What precedes and follows the key in the command that does not block.
    head: &'static [&'static str],
    tail: Vec<Vec<u8>>,
    until: u64,
}

impl Pop {
    pub fn new(row: &Row, args: Args<'_>) -> Option<Pop> {
        let keys: Vec<_> = row.keys_of(&args).ok()?.iter().map(|key| args[key.index as usize].to_vec()).collect();
        let (head, tail): (&[&str], _) = match row.fullname {
            "blpop" => (&["LPOP"], Vec::new()),
            "brpop" => (&["RPOP"], Vec::new()),
            "blmpop" => (&["LMPOP", "1"], words(args, 3 + keys.len())),
            _ => return None,
        };
        Some(Pop { keys, head, tail, until: 0 })
    }

    pub fn start(self, timeout_ms: u64) -> Flow {
        start(move |router, client| Pop { until: deadline(router.now, timeout_ms), ..self }.attempt(router, client, 0))
    }

    fn attempt(self, router: &mut Router, client: &mut Client, index: usize) -> Option<Task> {
        let Some(key) = self.keys.get(index) else { return self.wait(router, client) };
        let head = self.head.iter().map(|word| word.as_bytes());
        let words: Vec<&[u8]> = head.chain([&key[..]]).chain(self.tail.iter().map(Vec::as_slice)).collect();
        let part =
            Part::new(link::request(&words), Target::Slot(router.slot(key)), true).via(client.via()).form(Form::Pop);
        let task = call(router, client, part, move |router, client, part| {
            if frame::is_null(part.reply()) {
                return self.attempt(router, client, index + 1);
            }
            router.leave_lists(client);
            if frame::bulk(part.reply()).is_none() {
                return finish(client, part.reply());
            }
            client.answer(|reply| {
                reply.array(2);
                reply.bulk(&self.keys[index]);
                reply.raw(part.reply());
            });
            None
        });
        task.map(Task::blocking)
    }

    fn wait(self, router: &mut Router, client: &mut Client) -> Option<Task> {
        if router.now >= self.until || router.shared.is_stopping() {
            router.leave_lists(client);
            client.answer(Reply::null_array);
            return None;
        }
        if client.has_left {
            client.outage = Outage::Fatal;
            return None;
        }
        let awaited = self.keys.iter().take(MOST_WAITERS).filter_map(|key| router.await_list(client, key)).count();
        let pause = if awaited == self.keys.len() { RECHECK_MS } else { POLL_MS };
        let not_before = self.until.min(router.now + pause);
        Some(Task { not_before, ..Task::new(|router, client, _| self.attempt(router, client, 0)).blocking() })
    }
}
