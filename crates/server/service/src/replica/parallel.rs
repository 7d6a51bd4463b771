//! Applies a backlog of the primary's stream on several threads.
//!
//! The plain operations at the start of a large batch run as one atomic operation under all shards
//! ([`node::import::parallel`]), with one journal append and one commit. Anything else ends that part of the batch, and
//! is left to `stream.rs`.

use node::control::{Pause, PauseReason};
use node::import::Source;
use node::import::parallel::Plan;
use replication::follower::LinkError;
use replication::stream::Batch;

use super::Applier;
use super::intake::changes_no_data;

/// After a batch could not be divided, the next attempt comes after this many times the least number of operations.
const BACKOFF: usize = 16;

impl Applier<'_> {
    /// Whether a large batch could be divided now.
    pub(super) fn may_divide(&mut self) -> bool {
        self.operations_serial == 0 && Plan::is_possible(self.server, self.executor.present())
    }

    /// Applies and journals operations at the start of the batch, if that can be done in parallel, and returns their number.
    #[inline]
    pub(super) fn apply_in_parallel(&mut self, batch: &Batch) -> Result<Option<usize>, LinkError> {
        if batch.operations().len() < self.grain || !self.may_divide() {
            return Ok(None);
        }
        let mut plan = Plan::new(self.server, Source::Primary, self.client.db);
        plan.reserve(batch.operations().len());
        let (mut size, mut ends) = (0, Vec::with_capacity(batch.operations().len()));
        for operation in batch.operations() {
            if !plan.add(operation.commands()) {
                break;
            }
            size += operation.size();
            ends.push((size, Some(plan.db)));
        }
        // A `SELECT` at the end is journaled alone, so that its bytes do not count as data.
        let last_write = batch.operations().take(ends.len()).rposition(|operation| !changes_no_data(&operation));
        let operations = last_write.map_or(0, |last| last + 1);
        ends.drain(operations..).for_each(|_| plan.pop_select());
        // A single operation that cannot be divided, such as a `PING`, delays only itself.
        let backoff = match operations < batch.operations().len() && self.has_divided {
            true if operations < self.grain => operations + 1,
            _ => operations.max(BACKOFF * self.grain),
        };
        self.has_divided = false;
        if let Some(division) = plan.divide() {
            self.wait_for(|executor, client| division.lock(executor, client));
            self.check_current()?;
            if self.executor.present().pauses[PauseReason::Client as usize].what == Pause::None {
                self.has_divided = division.run(&mut self.executor, &mut self.client);
                if self.has_divided {
                    let end = self.intake.applied(batch, &ends);
                    self.executor.lease.all_shards().for_each(|shard| shard.last_offset = end);
                }
                let committed = self.executor.commit(self.client.db);
                self.executor.settle(&mut self.client, committed);
            }
            // Readers get their turn while the next batch is parsed.
            self.executor.lease.release();
        }
        self.operations_serial = if self.has_divided { 0 } else { backoff };
        Ok(self.has_divided.then_some(operations))
    }
}

#[cfg(test)]
mod tests {
    use journal::{DbIndex, History, ReplId, ReplOffset};
    use replication::follower::Local;
    use replication::stream::Cutter;
    use structures::random::Random;

    use super::super::tests::attached;
    use crate::testing::Node;

    /// Writes of all common kinds, with transactions, commands with several keys, and a few that cannot be divided.
    fn random_stream(random: &mut Random) -> Vec<String> {
        let mut lines = Vec::new();
        for n in 1..500 {
            let (a, b) = (random.below(60), random.below(60));
            let line = match random.below(100) {
                0 | 97 | 98 => format!("SELECT {}", a % 2),
                95 => format!("MULTI;INCR n{a};SELECT {};INCR n{a};EXEC", b % 2),
                96 => format!("MOVE s{a} 2"),
                1 => format!("PUBLISH c {n}"),
                2 => format!("MSET s{a} {n} s{b} {n}"),
                3 => format!("LMOVE l{a} l{b} LEFT RIGHT"),
                4 => format!("COPY s{a} s{b} REPLACE"),
                5 => format!("SUNIONSTORE t{a} t{a} t{b}"),
                6..15 => format!("MULTI;INCR n{a};DECR n{b};EXEC"),
                15..35 => format!("APPEND s{a} {n}"),
                35..45 => format!("SET s{a} {n} PXAT {}", 1 + (b % 2) * 4_000_000_000_000),
                45..60 => format!("RPUSH l{a} {n}"),
                60..70 => format!("HSET h{} f{b} {n}", a % 8),
                70..78 => format!("ZINCRBY z{} {n} m{b}", a % 8),
                78..86 => format!("SADD t{a} {b}"),
                86..92 => format!("XADD x{a} {n}-0 f v"),
                _ => format!("DEL {}{a}", ["s", "l", "h"][b % 3]),
            };
            lines.extend(line.split(';').map(str::to_owned));
        }
        lines
    }

    /// Applies a stream in batches of this size. Returns all that clients can observe, and how many commands ran in parallel.
    fn observed(config: &str, first: &str, stream: &[String], batch: usize) -> (Vec<String>, u64) {
        observed_at(0, config, first, stream, batch)
    }

    /// The same if each command takes this many milliseconds.
    fn observed_at(millis: i64, config: &str, first: &str, stream: &[String], batch: usize) -> (Vec<String>, u64) {
        let config = format!(
            "enable-debug-command yes\nnotify-keyspace-events KEAn\nhash-max-listpack-entries 2\n\
             zset-max-listpack-entries 2\ncommandlog-request-larger-than 48\n{config}"
        );
        let mut node = Node::with_threads(&config, 1, 16);
        let [client, listener, other, watcher] = [(); 4].map(|()| node.connect());
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        let history = History::new(ReplId::parse(&[b'a'; 40]).expect("an id"));
        node.server.journal.restart(history, ReplOffset(0), Some(DbIndex(0)));
        node.server.replication.with(|state| state.link_reached(replication::LinkStage::Connected));
        node.say(listener, "PSUBSCRIBE *");
        first.split(';').for_each(|line| drop(node.say(other, line)));
        node.say(watcher, "WATCH s1 s2 s3 s4");
        let (mut applier, mut cutter, mut bytes) = (attached(&node), Cutter::default(), Vec::new());
        stream.iter().for_each(|line| resp::encode::command(&mut bytes, &line.split(' ').collect::<Vec<_>>()));
        cutter.feed(&bytes);
        node.looks_take(millis);
        let mut result = Ok(false);
        while result.is_ok()
            && let Some(mut batch) = cutter.next_batch(batch).expect("a good stream")
        {
            result = applier.apply(&mut batch);
        }
        node.looks_take(0);
        applier.rest();
        node.settle();
        let (journal, totals) = (&node.server.journal, node.server.stats.totals());
        let end = journal.end().0;
        let boundaries: Vec<_> = (0..=end).step_by(7).map(|at| journal.boundary_at_or_before(ReplOffset(at))).collect();
        if result.is_ok() {
            assert_eq!(journal.read(ReplOffset(0), usize::MAX).expect("it is awake").pieces.concat(), bytes);
        }
        let mut heard: Vec<_> = node.heard(other).lines().map(str::to_owned).collect();
        heard.sort();
        let data_end = authority::dataset::Dataset::parse(node.say(client, "INFO replication").as_bytes()).data_end;
        let counts = [end, totals.changes, totals.processed, totals.errors, totals.hits, totals.misses];
        let figures = format!("{result:?} data offset {data_end:?} {counts:?} {boundaries:?}");
        let mut seen = vec![node.heard(listener), heard.concat(), figures];
        let questions = ["DEBUG DIGEST", "INFO keyspace", "INFO commandstats", "COMMANDLOG GET 100 large-request"];
        seen.extend(questions.map(|line| node.say(client, line)));
        seen.extend(["MULTI", "EXEC"].map(|line| node.say(watcher, line)));
        (seen, totals.applied_in_parallel)
    }

    #[test]
    fn a_divided_batch_has_the_same_effects_as_operations_one_by_one() {
        let mut random = Random::new(1);
        for (first, is_divided) in [
            ("PING", true),
            ("HELLO 3;CLIENT TRACKING ON;MGET s1 s2 s3 n1 n2 n3", true),
            ("XREAD BLOCK 0 STREAMS x1 x2 x3 never 0 0 0 0", false),
            ("MONITOR", false),
        ] {
            let stream = random_stream(&mut random);
            let ((divided, commands), (serial, none)) =
                (observed("", first, &stream, 64), observed("", first, &stream, 1));
            assert_eq!((divided, none), (serial, 0), "{first}");
            assert_eq!(commands > 100, is_divided, "{first}: {commands}");
        }
    }

    #[test]
    fn the_data_offset_of_a_replica_ends_with_the_last_write() {
        let stream = ["SET k v", "PING", "PUBLISH channel text"].map(str::to_owned);
        let (seen, _) = observed("", "PING", &stream, 64);
        let write = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n";
        assert!(seen[2].contains(&format!(" data offset Some({})", write.len())), "{}", seen[2]);
    }

    #[test]
    fn select_does_not_end_a_batch() {
        let write = |n: usize| [format!("SELECT {}", n % 3), format!("APPEND s{} {n}", n % 50)];
        let stream: Vec<_> = (0..200).flat_map(write).chain(["SELECT 5".to_owned()]).collect();
        let ((divided, commands), (serial, _)) = (observed("", "PING", &stream, 401), observed("", "PING", &stream, 1));
        assert_eq!((divided, commands), (serial, 400));
    }

    #[test]
    fn a_slow_batch_is_rolled_back_and_applied_one_by_one() {
        let stream = Vec::from_fn(400, |n| format!("INCR n{}", n % 50));
        let [(fast, divided), (slow, none)] = [0, 2].map(|millis| observed_at(millis, "", "PING", &stream, 400));
        assert_eq!((divided, none), (400, 0));
        // Up to the digest; the statistics that follow include times.
        assert_eq!(fast[..4], slow[..4]);
    }

    #[test]
    fn nothing_after_a_command_that_fails_is_applied_early() {
        let mut random = Random::new(2);
        for round in 0..12 {
            let mut stream = random_stream(&mut random);
            let failing = ["SET s1 v NEWOPTION", "LMOVE l1 l2 UP DOWN"][round % 2];
            stream.insert(random.below(stream.len()), failing.to_owned());
            let config = if round % 3 == 0 { "propagation-error-behavior ignore" } else { "" };
            let (divided, serial) = (observed(config, "PING", &stream, 64).0, observed(config, "PING", &stream, 1).0);
            assert_eq!(divided[2].starts_with("Err"), config.is_empty());
            assert_eq!(divided, serial, "round {round}");
        }
    }
}
