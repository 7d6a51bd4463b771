//! Starts a scan again when its cursor reaches another server than the one that issued it.
//!
//! Servers order their keys differently, so continuing would omit keys. Starting again only repeats some, which a scan may.
//!
//! A cursor is known only by its value, so no server may issue a value at which a scan of another server is waiting. Such a page
//! is read again with a larger `COUNT`, which ends it elsewhere.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use resp::error::proxy as errors;
use resp::integer;

use super::Router;
use crate::client::Client;
use crate::slab::Key;
use crate::topology::Instance;
use crate::{frame, link};

impl Router {
    /// Returns whether the reply stands. `position` is the index of the cursor among the arguments.
    pub(super) fn follow_cursor(
        &mut self,
        client: &mut Client,
        index: usize,
        position: usize,
        link: Key,
        reply: &[u8],
    ) -> bool {
        let part = &client.queue[index];
        let name = |cursor: &[u8]| {
            let key = frame::words(part.request()).take(position).nth(1);
            let scan = (client.pool.profile.db, part.target, key, cursor);
            (cursor != b"0").then(|| BuildHasherDefault::<DefaultHasher>::default().hash_one(scan))
        };
        let given = frame::words(part.request()).nth(position).and_then(name);
        let next = frame::words(reply).next().and_then(name);
        let server = self.node_behind(link).map_or(Instance(0), |node| node.instance);
        let issuer = given.and_then(|given| client.cursors.take(given).or(self.shared.cursors.lock().take(given)));
        if issuer.is_some_and(|issuer| issuer != server) {
            self.refuse(client, index, |part| {
                part.set_request(part.request_with(position, b"0"));
                part.set_error(&errors::unavailable("its cursor is that of another server; start the scan again"));
            });
            return false;
        }
        let Some(next) = next else { return true };
        let mut cursors = self.shared.cursors.lock();
        if cursors.is_foreign(next, server) || client.cursors.is_foreign(next, server) {
            drop(cursors);
            self.refuse(client, index, |part| {
                part.set_request(with_larger_count(part.request()));
                part.set_error(&errors::unavailable("its next cursor is that of another server; repeat the command"));
            });
            return false;
        }
        cursors.insert(next, server);
        client.cursors.insert(next, server);
        true
    }
}

/// The request with twice its `COUNT`. Servers take the last one.
fn with_larger_count(request: &[u8]) -> Vec<u8> {
    let words = Vec::from_iter(frame::words(request));
    let given = words.windows(2).rfind(|pair| pair[0].eq_ignore_ascii_case(b"count"));
    let count = given.and_then(|pair| integer::parse(pair[1])).unwrap_or(10).max(1).saturating_mul(2).to_string();
    link::request(&[&words[..], &[b"COUNT", count.as_bytes()]].concat())
}
