//! Loads a script on a link before its first call there.
//!
//! Libraries send a script once per connection, and a client's connection outlives the servers. Waiting for `NOSCRIPT`
//! would be too late inside a transaction, or before a later write. A transaction also waits for the reply to the load: a server
//! that is finishing its start could refuse the load and then run the transaction without the script.

use std::sync::atomic::Ordering;

use resp::error::proxy as errors;

use super::Router;
use crate::client::Client;
use crate::frame;
use crate::link::{self, Recipient};
use crate::part::Part;
use crate::scripts::MOST_SCRIPTS;
use crate::slab::Key;

impl Router {
    pub(super) fn preload(&mut self, key: Key, part: &Part) {
        let Some(link) = self.links.get_mut(key) else { return };
        let flushes = self.shared.script_flushes.load(Ordering::Relaxed);
        if std::mem::replace(&mut link.script_flushes, flushes) != flushes || link.scripts.len() > MOST_SCRIPTS {
            link.scripts.clear();
        }
        for sha in part.scripts() {
            if !link.scripts.contains(&sha)
                && let Some(body) = self.shared.scripts.lock().get(&sha)
            {
                link.scripts.insert(sha);
                link.script_loads += 1;
                link.put(&link::request(&[&b"SCRIPT"[..], b"LOAD", &body]));
                link.expect(Recipient::ScriptLoad, 0, 0, 0, self.now);
            }
        }
    }

    /// The server may lack the scripts that were loaded through this link.
    pub fn forget_loaded(&mut self, key: Key) {
        if let Some(link) = self.links.get_mut(key) {
            link.scripts.clear();
        }
    }

    /// A script can still be missing: the proxy has dropped it, or the user may not load it. If the server may have changed
    /// since the client sent its scripts, the client is disconnected, so that its library sends them again.
    pub(super) fn check_transaction_scripts(&mut self, client: &mut Client, link: Key, reply: &[u8]) {
        if frame::elements(reply).into_iter().flatten().filter_map(frame::error).any(errors::is_noscript) {
            self.forget_loaded(link);
            client.is_closing |= client.scripts_epoch.is_some_and(|epoch| epoch != self.epoch);
        }
    }
}
