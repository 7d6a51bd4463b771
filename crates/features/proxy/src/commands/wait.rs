//! `WAIT` and `WAITAOF`.
//!
//! A server's `WAIT` covers only the writes of its own connection, so it is sent on the links that carried the client's
//! writes. Those leave the pool first, and the client uses private links from then on. Other clients may need the same
//! links for their own `WAIT`, so the wait is made in short slices.

use resp::error::proxy as errors;
use resp::{Args, integer};

use super::fan_out;
use super::task::{Flow, Task, deadline, fail, finish, start, words};
use crate::client::{Client, Outage};
use crate::frame;
use crate::link::Purpose;
use crate::part::{Part, State, Target, Via};
use crate::router::Router;

const SLICE_MS: u64 = 25;

struct Wait {
    words: Vec<Vec<u8>>,
    /// The counts that the client asks for: one for `WAIT`, two for `WAITAOF`.
    wanted: Vec<i64>,
    targets: Vec<Target>,
    /// `None` if the timeout is invalid, which the server reports.
    until: Option<u64>,
}

pub fn wait(args: Args<'_>) -> Flow {
    let words = words(args, 0);
    start(move |router, client| {
        let (timeout, counts) = words[1..].split_last()?;
        let timeout_ms = integer::parse(timeout).and_then(|ms| u64::try_from(ms).ok());
        let until = timeout_ms.map(|ms| deadline(router.now, ms));
        let wanted = counts.iter().map(|count| integer::parse(count).unwrap_or(0)).collect();
        let is_lost = std::mem::take(&mut client.has_lost_writes)
            || client.written.iter().any(|written| !router.leads_to_primary(written.link));
        client.waited.extend(client.written.drain(..).map(|written| written.link));
        client.waited.retain(|&key| router.leads_to_primary(key));
        let mut wait = Wait { words, wanted, targets: fan_out::live_shards(router), until };
        if is_lost {
            return wait.lost(client);
        }
        if !client.waited.is_empty() {
            client.is_dedicated = true;
            wait.targets = client.waited.iter().map(|&key| Target::Link(key)).collect();
            for &key in &client.waited {
                if router.links.get(key).is_some_and(|link| link.purpose == Purpose::Shared) {
                    router.retire(key);
                }
            }
        }
        wait.slice(router, client)
    })
}

impl Wait {
    /// Nothing can be said about writes whose connection or primary is gone.
    fn lost(&self, client: &mut Client) -> Option<Task> {
        if self.wanted.iter().any(|&count| count > 0) {
            fail(client, &errors::WAIT_LOST)
        } else {
            answer(client, &vec![0; self.wanted.len()])
        }
    }

    fn slice(mut self, router: &mut Router, client: &mut Client) -> Option<Task> {
        if let Some((until, timeout)) = self.until.zip(self.words.last_mut()) {
            *timeout = until.saturating_sub(router.now).clamp(1, SLICE_MS).to_string().into_bytes();
        }
        for &target in &self.targets {
            router.submit(client, Part::ask(&self.words, target).via(Via::Private));
        }
        Some(Task::new(|router, client, parts| self.count(router, client, &parts)).blocking())
    }

    fn count(self, router: &mut Router, client: &mut Client, parts: &[Part]) -> Option<Task> {
        let mut least = vec![i64::MAX; self.wanted.len()];
        for part in parts {
            if frame::error(part.reply()).is_some() {
                let is_gone = matches!(part.target, Target::Link(key) if part.state == State::Failed || !router.leads_to_primary(key));
                return if is_gone { self.lost(client) } else { finish(client, part.reply()) };
            }
            let counts: Vec<&[u8]> =
                frame::elements(part.reply()).map_or_else(|| vec![part.reply()], Iterator::collect);
            for (index, least) in least.iter_mut().enumerate() {
                *least = counts.get(index).and_then(|count| frame::int(count)).unwrap_or(0).min(*least);
            }
        }
        let is_satisfied = least.iter().zip(&self.wanted).all(|(count, wanted)| count >= wanted);
        if is_satisfied || self.until.is_none_or(|until| router.now >= until) || router.shared.is_stopping() {
            return answer(client, &least);
        }
        if client.has_left {
            client.outage = Outage::Fatal;
            return None;
        }
        self.slice(router, client)
    }
}

fn answer(client: &mut Client, counts: &[i64]) -> Option<Task> {
    client.answer(|reply| {
        if counts.len() > 1 {
            reply.array(counts.len());
        }
        counts.iter().for_each(|&count| reply.integer(count));
    });
    None
}
