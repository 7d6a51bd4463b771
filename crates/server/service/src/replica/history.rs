//! A replica takes over its primary's history, and records why it could not continue its own log.

use journal::{History, ReplId, ReplOffset};
use node::server::LogLevel;
use platform::replication_id;
use replication::FullSyncReason;
use replication::follower::Local;

use super::Applier;

impl Applier<'_> {
    /// The history of the primary's stream with this ID, if the primary has sent it.
    pub(super) fn history_of(&self, id: ReplId) -> Option<History> {
        self.primary_history.filter(|history| history.id == id)
    }

    /// The primary continues the history `asked` under `id`. The executor holds the global lock.
    pub(super) fn continue_history(&self, asked: ReplId, id: ReplId) {
        let server = self.server;
        let (own, at) = (server.journal.history(), server.journal.end());
        if server.host.logs_as_member() {
            server.host.log(LogLevel::Notice, "Successful partial resynchronization with the primary");
        }
        if id == own.id {
            return server.journal.set_history(self.history_of(id).unwrap_or(own));
        }
        let text = log_text::replica::second_id(&asked.to_string(), at.next_byte(), &id.to_string());
        server.host.log_step(LogLevel::Warning, &text);
        let own = if asked == own.id { own } else { History::new(asked) };
        server.journal.set_history(roster::continued_history(own, at, id, self.history_of(id)));
        if self.has_greeted {
            // The state file has to know the ID before the AOF has writes under it.
            server.describe_data();
        }
        server.disconnect_replicas();
    }

    /// Gives the log after `at` a new ID. The primary's stays in the history, or the checks before a full sync would refuse that
    /// server as unrelated. The executor holds the global lock.
    pub(super) fn disown_stream(&self, at: ReplOffset) {
        let (server, mut history) = (self.server, self.server.journal.history());
        server.host.log(LogLevel::Warning, "Damaged writes may have been applied, so this replica needs a full sync");
        server.durability.with(|state, at| state.diverge(at));
        history.follow(replication_id(&*server.host), at);
        server.journal.set_history(history);
        server.disconnect_replicas();
        server.persistence.aof.record_position();
        if !self.config().snapshot.save.is_empty() {
            // The snapshot file may have such writes under the primary's ID.
            server.persistence.schedule_save();
        }
    }

    /// Logs and counts a full sync to this offset.
    pub(super) fn note_full_sync(&self, offset: ReplOffset) {
        let (server, journal) = (self.server, &self.server.journal);
        let reason = match FullSyncReason::of(&journal.history(), journal.end(), self.primary_history.as_ref(), offset)
        {
            FullSyncReason::OtherRelease | FullSyncReason::UnknownHistory if self.is_empty() => FullSyncReason::Empty,
            _ if server.durability.with(|state, _| state.needs_full_sync()) == Some(true) => FullSyncReason::Unverified,
            reason => reason,
        };
        let reason = self.uncut.unwrap_or(reason);
        server.replication.with(|state| state.count_full_sync(reason));
        let opening = if server.host.logs_as_member() { "Full resync from the primary. " } else { "" };
        server.host.log(LogLevel::Notice, &format!("{opening}{}", reason.log_line()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::tests::attached;
    use crate::testing::Node;

    #[test]
    fn a_fork_is_exact_only_if_the_primary_has_sent_it() {
        let [a, b] = b"ab".map(|digit| ReplId::parse(&[digit; 40]).expect("an id"));
        let sent = format!("{b},{a}:100");
        for (sent, recorded, reason) in [(&*sent, &sent, "backlog"), ("", &format!("{b},{a}~50"), "other-release")] {
            let mut node = Node::start("");
            let client = node.connect();
            node.say(client, "SET k 1\r\nREPLICAOF 127.0.0.1 7000");
            node.server.journal.restart(History::new(a), ReplOffset(50), None);
            let mut applier = attached(&node);
            applier.primary_history = History::parse(sent.as_bytes());
            assert!(applier.resume(a, Some(b)).is_ok());
            assert_eq!(node.server.journal.history().to_string(), *recorded);
            assert!(applier.verify_full_sync(b, ReplOffset(200)).is_ok());
            assert!(node.say(client, "INFO replication").contains(&format!("full_sync_reasons:{reason}=1\r\n")));
        }
    }
}
