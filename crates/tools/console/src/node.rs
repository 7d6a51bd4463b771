//! One server as it is known, with what it was in the last minutes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use client::Address;
use discovery::{Fields, Kind};
use inspect::access::Failure;
use inspect::facts::{self, BUCKETS, Calls, Histogram, Slow};
use inspect::picture::Server;
use inspect::traffic::OwnCalls;

use crate::link;
use crate::upkeep::Upkeep;

/// Samples that are kept, one a second: ten minutes.
const SAMPLES: usize = 600;

/// Seconds for which a sample stands, at most: a server that is slow to tell of itself is asked that rarely.
const HELD: u64 = 8;

/// Clients of a server that are kept: lists show no more.
const CLIENTS: usize = 50;

/// Columns of commands that are kept, one in five seconds or more: ten minutes or more.
const COLUMNS: usize = 120;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// It has not been asked yet.
    New,
    Up,
    Down {
        since: u64,
        why: Failure,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    Unknown,
    Primary,
    /// Of the server at this place.
    Replica(String),
    Sentinel,
    Proxy,
}

impl Role {
    pub fn name(&self) -> &'static str {
        match self {
            Role::Primary => "primary",
            Role::Replica(_) => "replica",
            Role::Sentinel => "sentinel",
            Role::Proxy => "proxy",
            Role::Unknown => "server",
        }
    }
}

/// Figures of one moment; rates are per second since the moment before.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sample {
    /// Milliseconds since 1970, as all times here.
    pub at: u64,
    pub is_replica: bool,
    /// Without the console's own commands, and those that servers send to each other.
    pub ops: f64,
    pub memory: f64,
    pub clients: f64,
    pub hits: f64,
    pub misses: f64,
    pub input: f64,
    pub output: f64,
    /// Processors that it kept busy.
    pub cpu: f64,
    pub evicted: f64,
    pub expired: f64,
    pub errors: f64,
    /// The errors that are `MOVED`, `ASK` or `REDIRECT`.
    pub redirections: f64,
    /// Replication lag in bytes: of a replica, or of a primary's slowest replica.
    pub lag: Option<u64>,
    pub keys: f64,
    /// Parts of the memory: values and keys, buffers of clients, what replicas have still to get, what is kept for those that come back.
    pub data: f64,
    pub buffers: f64,
    pub feeds: f64,
    pub backlog: f64,
}

/// What one command did between two looks.
#[derive(Clone, Debug)]
pub struct Work {
    pub name: String,
    /// Whether the calls came from replication rather than from clients.
    pub is_replication: bool,
    pub calls: u64,
    pub micros: u64,
    /// How long single calls took, where the server counts that.
    pub histogram: Option<Histogram>,
}

/// All commands between two looks.
#[derive(Clone, Debug)]
pub struct Column {
    pub from: u64,
    pub at: u64,
    pub work: Vec<Work>,
}

/// A server and what is known of it.
#[derive(Debug)]
pub struct Node {
    pub place: String,
    /// The last complete reading.
    pub server: Server,
    pub state: State,
    /// When it answered last.
    pub seen: u64,
    /// When somebody knew it last.
    pub mentioned: u64,
    pub role: Role,
    pub samples: VecDeque<Sample>,
    pub columns: VecDeque<Column>,
    /// The error codes of the latest sample, with their rates.
    pub errors: BTreeMap<String, f64>,
    pub slow: Vec<Slow>,
    /// Those that take the most memory, and how many there are.
    pub clients: (Vec<Fields>, usize),
    /// The commands that the ACL user may not run.
    pub denied: Vec<String>,
    /// The command statistics of the last detailed reading, its time, and the console's own calls until then.
    totals: BTreeMap<String, (Calls, Histogram)>,
    totals_at: u64,
    own_calls: OwnCalls,
    upkeep: Upkeep,
}

impl Node {
    pub fn new(address: Address, now: u64) -> Node {
        Node {
            place: address.to_string(),
            server: Server::new(address, String::new()),
            state: State::New,
            seen: 0,
            mentioned: now,
            role: Role::Unknown,
            samples: VecDeque::new(),
            columns: VecDeque::new(),
            errors: BTreeMap::new(),
            slow: Vec::new(),
            clients: (Vec::new(), 0),
            denied: Vec::new(),
            totals: BTreeMap::new(),
            totals_at: 0,
            own_calls: OwnCalls::default(),
            upkeep: Upkeep::default(),
        }
    }

    pub fn is_up(&self) -> bool {
        self.state == State::Up
    }

    pub fn is_primary(&self) -> bool {
        self.role == Role::Primary
    }

    pub fn latest(&self) -> Sample {
        self.samples.back().copied().unwrap_or_default()
    }

    /// What held in each of these seconds: the latest sample, until there is another, or the server has gone silent.
    pub fn seconds(&self, first: u64, last: u64) -> impl Iterator<Item = Option<&Sample>> {
        let mut samples = self.samples.iter().peekable();
        let mut held = None;
        (first..=last).map(move |second| {
            while let Some(next) = samples.next_if(|sample| sample.at / 1000 <= second) {
                held = Some(next);
            }
            // Who was silent did nothing that we know of.
            let is_fresh = |sample: &&Sample| second <= sample.at / 1000 + HELD;
            held.filter(is_fresh).filter(|_| samples.peek().is_some() || self.is_up())
        })
    }

    /// Adds the sample of a new reading.
    pub fn take(&mut self, now: u64, server: Server) {
        let is_same = server.info.text("run_id") == self.server.info.text("run_id");
        let seconds = now.saturating_sub(self.seen).max(1) as f64 / 1000.0;
        let own = server.own_calls.since(&self.server.own_calls);
        let old = std::mem::replace(&mut self.server, server).info;
        let info = &self.server.info;
        // After a start all counters begin anew.
        let rate = |name: &str| if is_same { (info.real(name) - old.real(name)).max(0.0) / seconds } else { 0.0 };
        if !is_same {
            self.totals.clear();
        }
        let calls = ((rate("total_commands_processed") * seconds).round() as u64).saturating_sub(own.values().sum());
        let replicas = || info.replicas().filter(|replica| replica.is_online);
        // Without command statistics: each replica sends REPLCONF ACK once a second.
        let upkeep = self.upkeep.between(&old, info, &own, seconds);
        let upkeep = upkeep.map_or(replicas().count() as f64, |calls| calls as f64 / seconds);
        let before: BTreeMap<&str, Fields> = old.family("errorstat_").collect();
        let errors = info.family("errorstat_").map(|(code, now)| {
            let more = now.real("count") - before.get(code).map_or(0.0, |before| before.real("count"));
            (code.to_owned(), more / seconds)
        });
        self.errors = errors.filter(|(_, rate)| is_same && *rate > 0.0).collect();
        let sample = Sample {
            at: now,
            is_replica: info.kind() == Some(Kind::Replica),
            ops: (calls as f64 / seconds - upkeep).max(0.0),
            expired: rate("expired_keys"),
            errors: rate("total_error_replies"),
            redirections: ["MOVED", "ASK", "REDIRECT"].iter().filter_map(|code| self.errors.get(*code)).sum(),
            lag: replicas().filter_map(|replica| Some(info.offset().saturating_sub(replica.offset?))).max(),
            memory: info.real("used_memory"),
            clients: info.real("connected_clients"),
            hits: rate("keyspace_hits"),
            misses: rate("keyspace_misses"),
            input: rate("total_net_input_bytes"),
            output: rate("total_net_output_bytes"),
            cpu: rate("used_cpu_user") + rate("used_cpu_sys"),
            evicted: rate("evicted_keys"),
            keys: info.keys() as f64,
            data: info.real("used_memory_dataset"),
            buffers: info.real("mem_clients_normal"),
            feeds: info.real("mem_clients_slaves"),
            backlog: info.real("mem_replication_backlog"),
        };
        push(&mut self.samples, SAMPLES, sample);
        self.seen = now;
    }

    /// Keeps what only a detailed reading has, after [`Node::take`].
    pub fn keep_details(&mut self) {
        let mut clients = std::mem::take(&mut self.server.clients);
        let count = clients.len();
        clients.sort_by_cached_key(rank);
        clients.truncate(CLIENTS);
        self.clients = (clients, count);
        self.slow = std::mem::take(&mut self.server.slow);
        let denied = self.server.unseen.iter().filter(|(_, why)| why.starts_with("NOPERM"));
        self.denied = denied.map(|(command, _)| Vec::from_iter(command.split(' ').take(2)).join(" ")).collect();
        self.denied.sort();
        self.denied.dedup();
        self.add_column();
    }

    /// Adds the commands since the last detailed reading.
    fn add_column(&mut self) {
        let own = self.server.own_calls.since(&self.own_calls);
        self.own_calls = self.server.own_calls.clone();
        let upkeep = std::mem::take(&mut self.upkeep.subtracted);
        let is_first = self.totals.is_empty();
        let is_replica = self.latest().is_replica;
        let mut work = Vec::new();
        let mut totals = BTreeMap::new();
        for (name, calls) in facts::commands(&self.server.info) {
            let histogram = self.server.histograms.get(&name).copied();
            let (old, old_histogram) = self.totals.get(&name).copied().unwrap_or_default();
            let all = if is_first { 0 } else { calls.calls.saturating_sub(old.calls) };
            let done =
                [&own, &upkeep].iter().filter_map(|it| it.get(&name)).fold(all, |left, it| left.saturating_sub(*it));
            if done > 0 {
                let since = |new: Histogram| {
                    let mut difference = [0; BUCKETS];
                    for (place, count) in difference.iter_mut().enumerate() {
                        *count = new[place].saturating_sub(old_histogram[place]);
                    }
                    difference
                };
                work.push(Work {
                    name: name.clone(),
                    is_replication: facts::is_replication(&name, is_replica),
                    calls: done,
                    micros: (calls.micros.saturating_sub(old.micros) as f64 * (done as f64 / all as f64)) as u64,
                    histogram: histogram.map(since).filter(|counts| counts.iter().any(|count| *count > 0)),
                });
            }
            totals.insert(name, (calls, histogram.unwrap_or_default()));
        }
        self.totals = totals;
        let from = std::mem::replace(&mut self.totals_at, self.seen);
        if !is_first {
            push(&mut self.columns, COLUMNS, Column { from, at: self.seen, work });
        }
    }
}

/// What a client takes of a server's memory; those before Redis 7 tell only what waits for it.
pub fn memory(client: &Fields) -> u64 {
    client.number("tot-mem").max(client.number("omem"))
}

/// The place of a client in a list: who takes the most memory comes first, consoles last.
pub fn rank(client: &Fields) -> (bool, Reverse<u64>, Option<i64>) {
    (client.text("name") == link::NAME, Reverse(memory(client)), client.int("idle"))
}

fn push<T>(ring: &mut VecDeque<T>, limit: usize, item: T) {
    if ring.len() == limit {
        ring.pop_front();
    }
    ring.push_back(item);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::reading;

    #[test]
    fn rates_are_what_has_happened_since_and_begin_anew_after_a_start() {
        let mut node = Node::new(Address::tcp("h", 1), 0);
        let info = |id: &str, count: u64| reading(1, &format!("run_id:{id} total_commands_processed:{count}"));
        node.take(1000, info("a", 100));
        node.take(3000, info("a", 300));
        assert_eq!(node.latest().ops, 100.0);
        node.take(4000, info("b", 10_000));
        assert_eq!((node.latest().ops, node.samples.len()), (0.0, 3));
        (0..2 * SAMPLES as u64).for_each(|at| node.take(5000 + at, info("b", 10_000)));
        assert_eq!(node.samples.len(), SAMPLES);
    }

    #[test]
    fn a_column_holds_the_commands_since_the_last() {
        let mut node = Node::new(Address::tcp("h", 1), 0);
        let mut histogram = [0; BUCKETS];
        for (at, calls) in [(0, 5), (5000, 5), (10_000, 9)] {
            histogram[3] = calls;
            let mut server = reading(1, &format!("cmdstat_get:calls={calls},usec={}", calls * 10));
            server.histograms.insert("get".to_owned(), histogram);
            node.take(at, server);
            node.keep_details();
        }
        assert_eq!((node.columns.len(), node.columns[0].work.len()), (2, 0));
        let work = &node.columns[1].work[0];
        assert_eq!((work.calls, work.micros, work.histogram.unwrap()[3]), (4, 40, 4));
    }
}
