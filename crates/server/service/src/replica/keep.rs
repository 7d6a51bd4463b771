//! Keeps a replica's files in `diverged-files` before a full sync from unrelated or edited data, or one that discards writes
//! which this process has acknowledged as a primary.
//!
//! The sync goes ahead even if nothing can be kept. A failover after a crash keeps nothing, or disks would fill.

use std::path::Path;

use authority::dataset::fields;
use journal::{ReplId, ReplOffset};
use node::server::{LogLevel, Server};
use persistence::save::Kind;

use crate::group::aside;

/// How far the files are kept, across the attempts to sync.
#[derive(Default)]
pub(super) struct Keeper {
    /// The position of the data in question.
    position: Option<(ReplId, ReplOffset)>,
    /// The number of saves that there are once those data are saved.
    saves: u64,
    is_done: bool,
}

impl Keeper {
    /// `info` is the primary's. Without an AOF this fails, with a line for the log, until a background save has ended.
    pub fn keep_files(&mut self, server: &Server, info: &[u8]) -> Result<(), String> {
        let (config, has_aof) = (server.control.load().config.clone(), server.persistence.aof.is_on());
        let position = Some((server.journal.history().id, server.journal.end()));
        let is_new = std::mem::replace(&mut self.position, position) != position;
        if !is_new && self.is_done || !has_aof && config.snapshot.save.is_empty() {
            return Ok(());
        }
        let (status, has_room) = (server.persistence.status(), has_room(server, info));
        let is_saving = server.persistence.running() == Some(Kind::Dump);
        if is_new {
            // A save that is already running has older data.
            (self.saves, self.is_done) = (status.history.saves + 1 + u64::from(is_saving), false);
        }
        if has_room && !has_aof && status.history.saves < self.saves {
            if !is_saving {
                server.persistence.schedule_save();
            }
            return Err(log_text::replica::SAVING_FIRST.to_owned());
        }
        self.is_done = true;
        let outcome = match has_room {
            true if !has_aof && !status.history.last_ok => {
                "The files are not kept, because the save has failed".to_owned()
            }
            true => aside::keep_all(&*server.disk, &config)
                .unwrap_or_else(|error| format!("Cannot write {}: {error}", error.path.display())),
            false => "The files are not kept, because the free space is less than twice the larger data set".to_owned(),
        };
        server.host.log(LogLevel::Warning, &log_text::replica::overwritten(&outcome));
        Ok(())
    }
}

/// Whether there is room for a snapshot, and for the next one beside it. This replica's data count too: it may have to save them first,
/// and a primary that has started empty soon grows to their size.
fn has_room(server: &Server, info: &[u8]) -> bool {
    let used =
        fields(info).find(|(name, _)| *name == b"used_memory").and_then(|(_, it)| structures::number::parse_u64(it));
    let larger = used.unwrap_or(0).max(server.host.used_memory() as u64);
    server.disk.space(Path::new(".")).is_none_or(|space| space.free / 2 >= larger)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Node;

    const SMALL_PRIMARY: &[u8] = b"used_memory:1000\r\n";

    fn has_logged(node: &Node<'_>, text: &str) -> bool {
        node.notes.log.lock().iter().any(|line| line.contains(text))
    }

    #[test]
    fn a_replica_saves_nothing_that_would_fill_its_disk() {
        let node = Node::start("save 3600 1");
        node.set_other_memory(1_000_000);
        node.disk.set_free_space(900_000);
        assert_eq!(Keeper::default().keep_files(node.server, SMALL_PRIMARY), Ok(()));
        assert!(has_logged(&node, "The files are not kept"));
    }

    #[test]
    fn a_failed_save_is_reported_and_does_not_stop_the_sync() {
        let (mut node, mut keeper) = (Node::start("save 3600 1"), Keeper::default());
        node.disk.refuse_new_files();
        assert!(keeper.keep_files(node.server, SMALL_PRIMARY).is_err());
        let client = node.connect();
        node.say(client, "BGSAVE");
        crate::drive::snapshot::work(node.server, 1, node.server.persistence.jobs.take().expect("a save"));
        assert_eq!(keeper.keep_files(node.server, SMALL_PRIMARY), Ok(()));
        assert!(has_logged(&node, "The files are not kept") && !has_logged(&node, "are kept in"));
    }
}
