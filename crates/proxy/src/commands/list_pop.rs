//! `BLPOP`, `BRPOP` and `BLMPOP` across slots, with `cross-slot split`.
//!
//! The keys are tried in order without blocking. If all are empty, one link per key waits with `BLMOVE k k LEFT LEFT`,
//! which consumes nothing, and the keys are tried again when one returns. Real pops are never raced, because the loser's
//! element would be lost.

use command::Row;
use resp::{Args, Reply};

use super::task::{Flow, Task, call, deadline, finish, start, words};
use crate::client::Client;
use crate::frame;
use crate::link::{self, Purpose, Recipient};
use crate::part::{Form, Part, Target};
use crate::router::Router;

/// Further keys are polled.
const MOST_WAITERS: usize = 32;
const POLL_MS: u64 = 100;
/// A waiter outlives the command that started it, and serves the client's next one, for up to this long.
const WAITER_SECONDS: u64 = 5;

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
            client.answer(Reply::null_array);
            return None;
        }
        router.release(client, |link| matches!(&link.purpose, Purpose::ListWaiter(key) if !self.keys.contains(key)));
        let armed = self.keys.iter().take(MOST_WAITERS).filter(|key| arm(router, client, key).is_some()).count();
        let pause = if armed == self.keys.len() { WAITER_SECONDS * 1000 } else { POLL_MS };
        let not_before = self.until.min(router.now + pause);
        Some(Task { not_before, ..Task::new(|router, client, _| self.attempt(router, client, 0)).blocking() })
    }
}

/// Makes sure that a link waits for the list.
fn arm(router: &mut Router, client: &mut Client, key: &[u8]) -> Option<()> {
    let node = router.node_of(Target::Slot(router.slot(key)), None).ok()?;
    let link = router.ensure_link(client, node, Purpose::ListWaiter(key.to_vec()))?;
    if router.links.get(link)?.pending.is_empty() {
        let request = link::request(&[b"BLMOVE", key, key, b"LEFT", b"LEFT", WAITER_SECONDS.to_string().as_bytes()]);
        router.send_aside(link, &request, 1, Recipient::Task, router.now + WAITER_SECONDS * 1000);
    }
    Some(())
}
