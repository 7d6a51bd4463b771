//! Whether servers are getting closer to being ready, which extends a wait.
//!
//! Only a value beyond the best so far counts. So a sync that starts over and over, a server that restarts in a loop and a
//! replica that merely keeps up with the writes all time out.

use std::collections::BTreeMap;

use discovery::Fields;

/// The `INFO` fields that grow during a load, a full sync or a snapshot.
const COUNTERS: [&str; 3] = ["loading_loaded_bytes", "master_sync_read_bytes", "current_fork_perc"];

#[derive(Default)]
pub struct Progress {
    /// By server and measure.
    best: BTreeMap<(usize, String), f64>,
    has_advanced: bool,
}

impl Progress {
    pub fn observe(&mut self, at: usize, info: &Fields, primary: Option<&Fields>) {
        // A server may load twice: its own files, and then a full sync.
        let phase = info.number("master_sync_in_progress");
        COUNTERS.iter().for_each(|name| self.note(at, &format!("{name} {phase}"), info.real(name)));
        for (name, index) in info.family("search_index_") {
            self.note(at, &format!("index {name}"), index.real("progress"));
            if index.real("progress") >= 1.0 {
                self.note(at, &format!("vectors {name}"), -index.real("pending_vectors"));
            }
        }
        if let Some(primary) = primary.filter(|it| info.is_linked() && !it.is_empty()) {
            self.note(at, "lag", -(primary.offset().saturating_sub(info.offset()) as f64));
        }
    }

    /// A higher value is better.
    pub fn note(&mut self, at: usize, measure: &str, value: f64) {
        let best = self.best.entry((at, measure.to_owned())).or_insert(value);
        self.has_advanced |= value > *best;
        *best = best.max(value);
    }

    /// Whether there was progress since the last call.
    pub fn take(&mut self) -> bool {
        std::mem::take(&mut self.has_advanced)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sync_that_starts_over_makes_no_progress_until_it_gets_further() {
        let mut progress = Progress::default();
        let seen = [0, 50, 50, 10, 40, 60].map(|bytes| {
            progress.observe(0, &Fields::of_lines(&format!("master_sync_read_bytes:{bytes}")), None);
            progress.take()
        });
        assert_eq!(seen, [false, true, false, false, false, true]);
    }

    #[test]
    fn a_replica_makes_progress_only_while_it_catches_up() {
        let mut progress = Progress::default();
        let seen = [(100, 10), (200, 150), (300, 250)].map(|(primary, own)| {
            let info = format!("role:slave\nmaster_link_status:up\nslave_repl_offset:{own}\nmaster_repl_offset:{own}");
            let primary = Fields::of_lines(&format!("role:master\nmaster_repl_offset:{primary}"));
            progress.observe(0, &Fields::of_lines(&info), Some(&primary));
            progress.take()
        });
        assert_eq!(seen, [false, true, false]);
    }
}
