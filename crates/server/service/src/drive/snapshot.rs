//! Connects the snapshot and comparison threads of the `persistence` crate to a server.

use std::sync::Arc;
use std::time::Duration;

use config::Config;
use engine::background::Background;
use engine::id::ExecutorId;
use keyspace::Shard;
use node::persistence::saving;
use node::server::Server;
use persistence::save::{Job, Owner, SaveError, Saved};
use session::Message;

use crate::shutdown;

/// Runs jobs until the server exits. The thread is executor `me`, and does nothing else.
pub fn run(server: &Server, me: usize) {
    server.persistence.run_jobs(&ServerOwner(server), &mut background(server, me));
}

/// The same for the walks of comparisons.
pub fn run_comparisons(server: &Server, me: usize) {
    server.persistence.comparisons.run(&|| server.is_over(), &mut background(server, me));
}

/// Runs one job to its end.
pub fn work(server: &Server, me: usize, job: Job) {
    server.persistence.run_job(&ServerOwner(server), &mut background(server, me), job);
}

/// Whether [`work`] would still sleep before it ends this job. A driver without threads postpones the job instead.
pub fn would_wait(server: &Server, job: &Job, waited: Duration) -> bool {
    matches!(job, Job::Save(job) if server.persistence.awaits_commit(&ServerOwner(server), job, waited))
}

/// The access to shards with which executor `me` steps an export.
pub fn background(server: &Server, me: usize) -> Background<'_, Shard> {
    Background::new(&server.engine.gate, &server.engine.shards, ExecutorId(me as u16), (1 << 61) + me as u64)
}

struct ServerOwner<'s>(&'s Server);

impl Owner for ServerOwner<'_> {
    fn config(&self) -> Arc<Config> {
        self.0.control.load().config.clone()
    }

    fn is_over(&self) -> bool {
        self.0.is_over()
    }

    fn is_uncommitted(&self, offset: u64) -> bool {
        self.0.durability.with(|it, _| it.member.roster().is_some() && it.member.known_committed() < offset)
            == Some(true)
    }

    fn activity(&self) -> u64 {
        self.0.stats.sum(|counters| &counters.turns)
    }

    fn write_set_aside(&self, times_put_back: Option<u64>) -> Result<(), SaveError> {
        let server = self.0;
        // Neither `nodes.conf` nor the empty snapshot of an earlier FLUSHALL may be written after this file.
        server.write_files();
        let Some(node) = &server.cluster else { return Ok(()) };
        node.aside.write(&*server.disk, &server.control.load(), times_put_back).map_err(|reason| {
            if times_put_back.is_none() {
                server.complain(&server.complaints.aside, &reason);
            }
            SaveError::SetAside(reason)
        })
    }

    fn wake_replicas(&self) {
        self.0.clients.mailboxes.iter().for_each(|mailbox| mailbox.post(Message::Stream));
    }

    fn disconnect(&self, client: u64) {
        if let Some(info) = self.0.clients.connected.get(client) {
            self.0.kill(&info);
        }
    }

    fn saved(&self, Saved { succeeded, waiters, exit }: Saved) {
        if !exit.is_some_and(|exit| shutdown::saved(self.0, succeeded, exit)) {
            // First, so that the commands that wait run before this client's next `SAVE`.
            self.0.recheck();
            saving::answer(self.0, waiters, succeeded);
            shutdown::continue_after_save(self.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::Node;

    #[test]
    fn old_values_beyond_the_limit_reach_the_snapshot_with_or_without_disk_space() {
        for (limit, room, logged) in
            [("64mb", usize::MAX, ""), ("1mb", usize::MAX, "Moving"), ("1mb", 500_000, "stay in memory")]
        {
            let mut node =
                Node::start(&format!("enable-debug-command yes\nrdbcompression no\nsnapshot-memory-limit {limit}"));
            node.disk.limit_scratch_files(room);
            let a = node.connect();
            let old = |n: usize| format!("<{n}{}>", "o".repeat(10_000));
            (0..300).for_each(|n| drop(node.say(a, &format!("SET k{n} {}", old(n)))));
            node.say(a, "BGSAVE");
            (0..300).for_each(|n| drop(node.say(a, &format!("SET k{n} new"))));
            super::work(node.server, 1, node.server.persistence.jobs.take().expect("a save"));

            let log = node.notes.log.lock().join("\n");
            assert_eq!(log.contains("snapshot-memory-limit"), !logged.is_empty(), "{log}");
            assert!(log.contains(logged), "{log}");
            assert_eq!(node.say(a, "DEBUG RELOAD NOSAVE"), "+OK\r\n");
            assert_eq!(node.say(a, "DBSIZE"), ":300\r\n");
            assert!((0..300).all(|n| node.say(a, &format!("GET k{n}")).contains(&old(n))), "{limit}, {room}");
        }
    }
}
