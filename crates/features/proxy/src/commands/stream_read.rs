//! A blocking `XREAD` with `$`.
//!
//! Sent again after a failover or a migration, `$` would skip the entries that were added in between. It is therefore
//! replaced by the ID of the stream's last entry before the command is first sent.

use command::Row;
use resp::Args;
use resp::error::proxy as errors;

use super::task::{Flow, Task, call, deadline, fail, finish, start, words};
use crate::client::Client;
use crate::frame;
use crate::part::{Form, Part, State, Target, Timeout, Via};
use crate::router::Router;

pub struct Read {
    words: Vec<Vec<u8>>,
    /// For each `$`, the index of its key and its own.
    relative: Vec<(usize, usize)>,
    target: Target,
}

impl Read {
    /// `None` if the command has no `$`.
    pub fn new(row: &Row, args: Args<'_>, target: Target) -> Option<Read> {
        let keys = row.keys_of(&args).ok()?;
        let pairs = keys.iter().map(|key| (key.index as usize, key.index as usize + keys.len()));
        let relative: Vec<_> = pairs.filter(|&(_, id)| args.get(id) == Some(b"$")).collect();
        (!relative.is_empty()).then(|| Read { words: words(args, 0), relative, target })
    }

    /// `index` is that of the timeout argument.
    pub fn start(self, index: usize, timeout_ms: u64) -> Flow {
        start(move |router, client| {
            let timeout = Timeout { index: index as u32, is_millis: true, until: deadline(router.now, timeout_ms) };
            for &(key, _) in &self.relative {
                let last = Part::ask(&[&b"XREVRANGE"[..], &self.words[key], b"+", b"-", b"COUNT", b"1"], self.target);
                router.submit(
                    client,
                    last.via(Via::Private).form(Form::Blocking(Timeout { index: u32::MAX, ..timeout })),
                );
            }
            Some(Task::new(move |router, client, parts| self.block(router, client, &parts, timeout)).blocking())
        })
    }

    fn block(mut self, router: &mut Router, client: &mut Client, parts: &[Part], timeout: Timeout) -> Option<Task> {
        let mut is_relative = false;
        for (part, &(_, id)) in parts.iter().zip(&self.relative) {
            match frame::elements(part.reply()) {
                _ if part.state == State::Failed => return finish(client, part.reply()),
                Some(entries) => self.words[id] = entries.flat_map(frame::words).next().unwrap_or(b"0-0").to_vec(),
                // The user may not run `XREVRANGE`, or the key is no stream.
                None => is_relative = true,
            }
        }
        let mut part = Part::ask(&self.words, self.target).via(Via::Private).form(Form::Blocking(timeout));
        part.is_once = is_relative;
        // Time that was spent waiting for the shard counts against the timeout.
        part.retries = parts.iter().any(|part| part.retries > 0).into();
        let task = call(router, client, part, |_, client, part| {
            if part.is_once && part.state == State::Failed {
                return fail(
                    client,
                    &errors::unavailable("its server has changed, and the position of $ is not known"),
                );
            }
            finish(client, part.reply())
        });
        task.map(Task::blocking)
    }
}
