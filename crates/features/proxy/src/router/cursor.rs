//! Starts a scan again when its cursor reaches another server than the one that issued it.
//!
//! Servers order their keys differently, so continuing would omit keys. Starting again only repeats some, which a scan may.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use resp::error::proxy as errors;

use super::Router;
use crate::client::Client;
use crate::frame;
use crate::slab::Key;
use crate::topology::Instance;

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
        if let Some(next) = next {
            client.cursors.insert(next, server);
            self.shared.cursors.lock().insert(next, server);
        }
        true
    }
}
