//! The load that tracks acknowledged writes: clients, each on its own thread, that record the outcome of every request.
//!
//! ```text
//!   let load = Load::start(Endpoint::sentinels(&group), [Job::append(keys("key", 100))]);
//!   group.kill_primary();
//!   load.finish();    // panics if a write is lost, doubled, reordered or torn, or was applied although it was refused,
//!                     // or if a primary has answered a read with stale data
//! ```
//!
//! Each request appends its number to a list, so the lists are the history of what the servers have applied.

mod client;
mod ledger;
mod reader;

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::{Reply, wait};
pub use client::{Client, Discovery, Endpoint, Failure};
pub use ledger::{Ledger, Outcome};

/// What a job's requests leave behind, from which [`Record::verify`] learns which of them were applied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Trace {
    None,
    /// Each request appends its ID to `$KEY`. Its reply is the new length, or an array that begins with it.
    Log,
    /// It also increments `$KEY:count`, atomically. The key needs a hash tag.
    CountedLog,
    /// It appends its ID to `$KEY:queue`, and another job moves it to `$KEY`.
    Queue,
}

/// A request that one client sends again and again.
#[derive(Clone)]
pub struct Job {
    /// The requests take these in turn.
    pub keys: Vec<String>,
    /// Commands separated by `; `. `$KEY` is the key, `$ID` the request's number, and `$SHA` names `script`.
    pub request: &'static str,
    pub script: Option<&'static str>,
    pub trace: Trace,
    /// How many requests are sent at once.
    pub pipeline: usize,
    /// The pause after a success, which bounds the CPU time and the data of a test.
    pub pause: Duration,
    /// The pause after a failure.
    pub backoff: Duration,
    /// A write is at risk unless `WAIT` then confirms that a replica has it.
    pub needs_replica: bool,
    /// A second client reads the lists, and a primary must show it every acknowledged write. It has to be off where a replaced primary
    /// may go on answering, as in a partition without `durability replicated`.
    pub checks_reads: bool,
}

/// `{name:0}`, `{name:1}` and so on, which are in different slots.
pub fn keys(name: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{{{name}:{number}}}")).collect()
}

impl Job {
    pub fn new(keys: Vec<String>, trace: Trace, request: &'static str) -> Job {
        let (pause, backoff) = (Duration::from_millis(2), client::BACKOFF);
        Job {
            keys,
            request,
            script: None,
            trace,
            pipeline: 1,
            pause,
            backoff,
            needs_replica: false,
            checks_reads: true,
        }
    }

    pub fn append(keys: Vec<String>) -> Job {
        Job::new(keys, Trace::Log, "RPUSH $KEY $ID")
    }

    pub fn transaction(keys: Vec<String>) -> Job {
        Job::new(keys, Trace::CountedLog, "MULTI; RPUSH $KEY $ID; INCR $KEY:count; EXEC")
    }
}

/// One client's settings and history.
#[derive(Clone)]
pub struct Record {
    pub job: Job,
    /// Read before each request.
    pub endpoint: Endpoint,
    pub ledger: Ledger,
    pub failures: Vec<Failure>,
    longest_gap: Duration,
}

impl Record {
    /// Compares the data at an endpoint with the ledger. `was_merged` says that a site may have got lost writes back from its peer, which
    /// happens key by key, and after it may have repeated a pop.
    pub fn verify(&self, endpoint: &Endpoint, was_merged: bool) -> Result<(), String> {
        let (mut client, mut lists, trace) = (Client::new(endpoint.clone()), Vec::new(), self.job.trace);
        let number = |reply: &Reply| if *reply == Reply::Nil { 0 } else { reply.text().parse().expect("a number") };
        for key in &self.job.keys {
            let request = match trace {
                Trace::None => return Ok(()),
                Trace::Log => format!("LRANGE {key} 0 -1"),
                Trace::CountedLog => format!("MULTI; LRANGE {key} 0 -1; GET {key}:count; EXEC"),
                Trace::Queue => format!("MULTI; LRANGE {key} 0 -1; LRANGE {key}:queue 0 -1; EXEC"),
            };
            let reply = client.retry(key, &request).map_err(|failure| format!("cannot read {key}: {failure:?}"))?;
            let mut ids: Vec<usize> = match (trace, reply.items()) {
                (Trace::CountedLog, [log, count]) if number(count) != log.items().len() && !was_merged => {
                    return Err(format!("{key}: a write is torn: {} IDs, but a count of {count}", log.items().len()));
                }
                (Trace::CountedLog, [log, _]) => log.items().iter().map(number).collect(),
                (Trace::Queue, lists) => lists.iter().flat_map(Reply::items).map(number).collect(),
                (_, log) => log.iter().map(number).collect(),
            };
            if was_merged && trace == Trace::Queue {
                ids.sort_unstable();
                ids.dedup();
            }
            if let Some(id) = ids.iter().find(|id| **id % self.job.keys.len() != lists.len()) {
                return Err(format!("{key}: write {id} was sent to another key"));
            }
            lists.push(ids);
        }
        let has_lengths = trace != Trace::Queue && !was_merged;
        let lengths = || match has_lengths {
            true => self.ledger.verify_lengths(lists.len()).and_then(|()| self.ledger.verify_reads(lists.len())),
            false => Ok(()),
        };
        self.ledger.verify(&lists).and_then(|()| lengths()).map_err(|fault| format!("{}: {fault}", self.job.keys[0]))
    }
}

/// The clients stop when it is dropped.
#[derive(Default)]
pub struct Load {
    records: Vec<Arc<Mutex<Record>>>,
    /// A thread ends when its sender is dropped.
    threads: Vec<(Sender<()>, JoinHandle<()>)>,
}

impl Load {
    /// Starts a client for each job, and waits until each has written as often as it has keys.
    pub fn start(endpoint: Endpoint, jobs: impl IntoIterator<Item = Job>) -> Load {
        let mut load = Load::default();
        jobs.into_iter().for_each(|job| load.add(endpoint.clone(), job));
        let keys = load.records().map(|record| record.job.keys.len()).max();
        load.wait_for(keys.expect("a job"));
        load
    }

    /// Starts one more client, and returns at once.
    pub fn add(&mut self, endpoint: Endpoint, job: Job) {
        let has_reader = job.checks_reads && matches!(job.trace, Trace::Log | Trace::CountedLog);
        let (ledger, failures, longest_gap) = Default::default();
        let record = Arc::new(Mutex::new(Record { job, endpoint, ledger, failures, longest_gap }));
        self.spawn(&record, send_requests);
        if has_reader {
            self.spawn(&record, reader::send_reads);
        }
        self.records.push(record);
    }

    fn spawn(&mut self, record: &Arc<Mutex<Record>>, client: fn(&Mutex<Record>, &Receiver<()>)) {
        let (record, (running, stopped)) = (Arc::clone(record), channel());
        self.threads.push((running, std::thread::spawn(move || client(&record, &stopped))));
    }

    /// The records in the order of their jobs. A client waits while its record is held.
    pub fn records(&self) -> impl Iterator<Item = MutexGuard<'_, Record>> {
        self.records.iter().map(|record| lock(record))
    }

    /// Waits until each client has succeeded with this many requests that it sent after this call.
    pub fn wait_for(&self, writes: usize) {
        self.wait_until(|record, first| record.ledger.count(first, Outcome::Acknowledged) >= writes);
    }

    /// Waits until each key has got an acknowledged write that was sent after this call. So every shard accepts writes.
    pub fn wait_for_every_key(&self) {
        self.wait_until(|record, first| record.ledger.covers(first, record.job.keys.len()));
    }

    /// The condition gets a client's record, and the ID of its first request after this call.
    fn wait_until(&self, condition: impl Fn(&Record, usize) -> bool) {
        let firsts: Vec<_> = self.records().map(|record| record.ledger.finished() + record.job.pipeline).collect();
        for (record, first) in self.records.iter().zip(firsts) {
            wait::until(
                || format!("a client to be served; its last failure: {:?}", lock(record).failures.last()),
                || condition(&lock(record), first),
            );
        }
    }

    /// Waits until every client is served, and returns the failures since the last call. Panics on an unexpected error.
    pub fn take_failures(&self) -> Vec<Failure> {
        if !self.threads.is_empty() {
            self.wait_for(1);
        }
        self.assert_no_unexpected_error();
        self.records().flat_map(|mut record| std::mem::take(&mut record.failures)).collect()
    }

    fn assert_no_unexpected_error(&self) {
        let is_unexpected = |failure: &Failure| matches!(failure, Failure::Unexpected(_));
        assert_eq!(self.records().flat_map(|record| record.failures.clone()).find(is_unexpected), None);
    }

    /// The number of requests with this outcome.
    pub fn count(&self, outcome: Outcome) -> usize {
        self.records().map(|record| record.ledger.count(0, outcome)).sum()
    }

    /// Panics if a client has got an unexpected error.
    pub fn stop(&mut self) {
        let threads: Vec<_> = self.threads.drain(..).map(|(_, thread)| thread).collect();
        threads.into_iter().for_each(|thread| thread.join().expect("a client does not panic"));
        self.assert_no_unexpected_error();
    }

    /// Asserts that the servers at an endpoint have every client's writes.
    #[track_caller]
    pub fn verify_at(&self, endpoint: &Endpoint) {
        let records: Vec<Record> = self.records().map(|record| record.clone()).collect();
        records.iter().try_for_each(|record| record.verify(endpoint, false)).unwrap_or_else(|fault| panic!("{fault}"));
    }

    /// Waits until every key accepts writes, stops the clients, and verifies their writes. Returns the remaining failures.
    #[track_caller]
    pub fn finish(&mut self) -> Vec<Failure> {
        self.wait_for_every_key();
        self.stop();
        let endpoint = lock(&self.records[0]).endpoint.clone();
        let gap = self.records().map(|record| record.longest_gap).max();
        let counts =
            [Outcome::Acknowledged, Outcome::AtRisk, Outcome::Unknown, Outcome::Refused].map(|it| (it, self.count(it)));
        println!("requests: {counts:?}; the longest time between two successes: {:?}", gap.unwrap_or_default());
        self.verify_at(&endpoint);
        self.take_failures()
    }
}

fn lock(record: &Mutex<Record>) -> MutexGuard<'_, Record> {
    record.lock().expect("no panic while a record is held")
}

fn send_requests(record: &Mutex<Record>, stopped: &Receiver<()>) {
    let Record { job, endpoint, .. } = lock(record).clone();
    let (mut client, mut last_success) = (Client::new(endpoint), Instant::now());
    client.script = job.script;
    let key = |id: usize| &job.keys[id % job.keys.len()];
    let request = |id: usize| job.request.replace("$KEY", key(id)).replace("$ID", &id.to_string());
    for first in (0..).step_by(job.pipeline) {
        client.reconfigure(&lock(record).endpoint);
        let results = client.send(key(first), &Vec::from_iter((first..first + job.pipeline).map(request)));
        let has_succeeded = results.iter().all(Result::is_ok);
        let is_safe = !job.needs_replica || has_succeeded && client.is_replicated();
        let mut record = lock(record);
        for result in results {
            let outcome = match &result {
                Ok(_) if is_safe => Outcome::Acknowledged,
                Ok(_) => Outcome::AtRisk,
                Err(Failure::Unreachable(_) | Failure::Refused(_)) => Outcome::Refused,
                Err(_) => Outcome::Unknown,
            };
            record.ledger.record(outcome, result.as_ref().ok().and_then(length));
            record.failures.extend(result.err());
        }
        if has_succeeded {
            record.longest_gap = record.longest_gap.max(last_success.elapsed());
            last_success = Instant::now();
        }
        drop(record);
        if stopped.recv_timeout(if has_succeeded { job.pause } else { job.backoff }) != Err(RecvTimeoutError::Timeout) {
            break;
        }
    }
    // The nodes with which it began may have left the cluster when its writes are verified.
    lock(record).endpoint.addresses.append(&mut client.learned);
}

fn length(reply: &Reply) -> Option<i64> {
    match reply {
        Reply::Integer(length) => Some(*length),
        Reply::Array(replies) => length(replies.first()?),
        _ => None,
    }
}
