//! RESTORE of a big payload: another thread makes the value before the command has any lock.
//!
//! ```text
//!   RESTORE key 0 payload ─► payload copied, client parked ─► Host::elsewhere: the value is made
//!                                       woken ◄───────────────────────────┘
//!   the command from the start, with the value at hand: one entry is inserted
//! ```
//!
//! In Redis, and for small payloads here, the command makes the value itself while everybody waits. The price of not waiting
//! are two copies of the payload. In a transaction, and on a replica, the command does it all.

use command::context::Env;
use command::row::Row;
use command::traits::Traits;
use command::unpacked::Unpacked;
use rdb::{Acceptance, Bounds, Content, Kind, dump};
use resp::args::Args;
use session::{Client, Message};

use crate::run::Executor;

/// Payloads up to this many bytes are unpacked where the command runs.
const SMALL: usize = 256 * 1024;

impl Executor<'_> {
    /// Whether a command can run now: what it is to unpack is small, or has been unpacked. Otherwise that has begun, and the
    /// client will be woken.
    pub(crate) fn is_unpacked(&self, client: &mut Client, row: &Row, args: &Args<'_>, env: &Env) -> bool {
        if !row.is(Traits::UNPACKS) {
            return true;
        }
        if let Some(unpacked) = client.request.progress().and_then(|progress| progress.unpacked.as_ref()) {
            return unpacked.is_ready();
        }
        let payload = args.get(3).unwrap_or_default();
        if payload.len() <= SMALL || payload[0] == Kind::STRING.0 {
            return true;
        }
        let unpacked = client.request.progress_mut().unpacked.insert(Unpacked::default()).clone();
        let done = unpacked.clone();
        let acceptance = if env.rdb_relaxed { Acceptance::Relaxed } else { Acceptance::Strict };
        let (payload, limits, check_sum) = (payload.to_vec(), env.limits, !env.skip_checksum);
        // Beyond this the command decides, because it knows how much memory is free.
        let expansion = if env.max_memory == 0 { env.max_string } else { env.max_string.min(payload.len() * 4) };
        let bounds = Bounds { expansion, max_string: env.max_string };
        let (mailbox, client) = (self.server.clients.mailboxes[self.me].clone(), client.id());
        self.server.host.elsewhere(Box::new(move || {
            let value = match dump::read_within(&payload, &limits, acceptance, check_sum, bounds) {
                Ok(Content::Value(value)) => Some(value),
                // What is wrong with it, the command finds out itself.
                _ => None,
            };
            done.finish(value);
            mailbox.post(Message::Wake { client });
        }));
        unpacked.is_ready()
    }
}
