//! Saves which servers have no persistence, so that a restarted Sentinel does not wait for data that cannot return.
//!
//! ```text
//!   # Server without persistence: 10.0.0.1:6379
//! ```
//!
//! The lines are comments, because Redis Sentinel and 0.9.0 refuse a file with an unknown option.

use std::collections::BTreeSet;

use config::Generated;

use crate::instance::InstanceId;
use crate::machine::Sentinel;
use crate::text::text;

const PREFIX: &str = "# Server without persistence: ";

/// The text without these lines. A rewrite keeps comments, so they are removed before it.
pub fn without_caches(text: &[u8]) -> Vec<u8> {
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    lines.filter(|line| !line.starts_with(PREFIX.as_bytes())).flatten().copied().collect()
}

impl Sentinel {
    /// Reads these lines from the text of the configuration file.
    pub fn restore_caches(&mut self, text: &[u8]) {
        let lines = text.split(|byte| *byte == b'\n');
        let listed = BTreeSet::from_iter(lines.filter_map(|line| line.strip_prefix(PREFIX.as_bytes())));
        for server in self.instances.values_mut() {
            server.identity.is_cache = listed.contains(&self.names.joined(&server.addr)[..]);
        }
    }

    /// Records what the last INFO says, unless it may be another deployment's.
    pub(crate) fn note_persistence(&mut self, id: InstanceId) {
        let server = self.instance(id);
        let is_ours = if server.is_primary() { self.group_of(id).succession.verdict.serves() } else { !server.foreign };
        let is_cache = server.data.is_cache && !server.data.loading && (is_ours || server.identity.is_cache);
        if is_cache != server.identity.is_cache && self.member.is_none() {
            self.instance_mut(id).identity.is_cache = is_cache;
            self.saving.dirty = true;
        }
    }

    pub(super) fn cache_lines(&self) -> Generated {
        let caches = self.instances.values().filter(|server| server.identity.is_cache);
        let lines = caches.map(|server| text!(PREFIX, self.names.joined(&server.addr))).collect();
        Generated { option: PREFIX.into(), lines }
    }
}
