//! Servers with the default interval, their store and their clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use archive::catalog::Catalog;
use archive::format::{Fork, ONLY_SHARD, TICKET_FILE};
use archive::plan::{Point, plan};
use archive::{Error, Expired, Loaded, Maintenance, Refusal, Situation};
use journal::{DbIndex, History, Kind, Operation, ReplId, ReplOffset};

use crate::parts::{Files, Memory, Node, policy, started};

pub struct Server {
    pub node: Node,
    pub situation: Situation,
    maintenance: Maintenance,
    pub retention: i64,
    pub error: Option<Error>,
    /// The result of its last run of retention that has succeeded.
    pub expired: Expired,
}

pub fn id(number: u8) -> ReplId {
    ReplId::from_entropy([number; 20])
}

impl Server {
    pub fn append(&self, words: &[&[u8]]) {
        let mut operation = Operation::new();
        operation.command(DbIndex(0), Kind::Command, words, None);
        self.node.journal.append(&operation);
    }

    pub fn write(&self) {
        self.append(&[b"INCR", b"n"]);
    }

    pub fn save(&mut self) -> Option<Fork> {
        let journal = &self.node.journal;
        self.situation.snapshot = Some(Fork { id: journal.history().id.to_string(), offset: journal.end().0 });
        self.situation.snapshot.clone()
    }

    pub fn promote(&mut self, number: u8) {
        self.node.journal.change_id(id(number));
        self.situation.is_primary = true;
    }

    pub fn is_writer(&self) -> bool {
        self.error.is_none() && self.node.archiver.status().covers(0)
    }

    pub fn refusal(&self) -> Option<Refusal> {
        if let Some(Error::Refused(refusal)) = self.error { Some(refusal) } else { None }
    }
}

pub struct Bench {
    pub store: Memory,
    pub clock: Arc<AtomicI64>,
    /// The sum of the jumps of the wall clock.
    jumped: AtomicI64,
}

impl Bench {
    /// An archive, and its writer with history 1 and one write.
    pub fn new() -> (Bench, Server) {
        let bench = Bench {
            store: Memory::default(),
            clock: Arc::new(AtomicI64::new(1_800_000_000_000)),
            jumped: AtomicI64::new(0),
        };
        let mut first = bench.start(1, &Files::default(), None, "here");
        bench.run(2, [&mut first]);
        first.write();
        bench.run(2, [&mut first]);
        (bench, first)
    }

    pub fn now(&self) -> i64 {
        self.clock.load(Ordering::Relaxed)
    }

    pub fn server(&self, history: History, offset: u64, files: &Files, loaded: Loaded) -> Server {
        let node = started(&self.clock, history, ReplOffset(offset), Files(files.0.lock().clone().into()), loaded);
        let (shard, committed) = (ONLY_SHARD.to_owned(), u64::MAX);
        let situation = Situation { shard, may_begin: true, committed, interval: 1000, ..Situation::default() };
        Server {
            node,
            situation,
            maintenance: Maintenance::default(),
            retention: 7 * 86_400_000,
            error: None,
            expired: Expired::default(),
        }
    }

    /// A primary with a copy of these files, and the snapshot of this position or none.
    pub fn start(&self, number: u8, files: &Files, position: Option<Fork>, place: &str) -> Server {
        let second =
            position.as_ref().map(|it| (ReplId::parse(it.id.as_bytes()).expect("an ID"), ReplOffset(it.offset)));
        let loaded =
            Loaded { is_empty: position.is_none(), position: position.clone(), is_aof: false, place: place.into() };
        let mut history = History::new(second.map_or(id(number), |it| it.0));
        if let Some((_, fork)) = second {
            history.shift(id(number), fork);
        }
        let mut server = self.server(history, second.map_or(0, |it| it.1.0), files, loaded);
        (server.situation.is_primary, server.situation.snapshot) = (true, position);
        server
    }

    pub fn replica(&self, primary: &Server, files: &Files) -> Server {
        let journal = &primary.node.journal;
        let mut replica = self.server(History::new(journal.history().id), journal.end().0, files, Loaded::default());
        replica.situation.is_linked = true;
        replica
    }

    /// A primary on the files that `rubellite restore` writes.
    pub fn restored(&self, number: u8, is_latest: bool, offset: u64) -> Server {
        let (catalog, files) = (Catalog::read(&self.store).expect("an archive"), Files::default());
        let plan = plan(&self.store, &catalog, Point::Latest, None).expect("a plan").shards.remove(0);
        let ticket = plan.ticket(&catalog.shards[ONLY_SHARD], is_latest, offset);
        files.0.lock().insert(TICKET_FILE.to_owned(), ticket.to_text());
        self.start(number, &files, Some(plan.position(offset)), "elsewhere")
    }

    /// Moves the wall clock, and not the monotonic one.
    pub fn jump(&self, ms: i64) {
        self.clock.fetch_add(ms, Ordering::Relaxed);
        self.jumped.fetch_add(ms, Ordering::Relaxed);
    }

    pub fn run<const N: usize>(&self, seconds: i64, servers: [&mut Server; N]) {
        self.run_in_steps(seconds * 1000, 500, servers);
    }

    pub fn run_in_steps<const N: usize>(&self, ms: i64, step: i64, mut servers: [&mut Server; N]) {
        for _ in 0..ms / step {
            let now = self.clock.fetch_add(step, Ordering::Relaxed) + step;
            let monotonic = now - self.jumped.load(Ordering::Relaxed);
            for server in &mut servers {
                let situation = Situation { now, monotonic, ..server.situation.clone() };
                let Node { archiver, uploader, files, .. } = &mut server.node;
                match uploader.step(archiver, &self.store, &*files, &situation) {
                    Ok(false) => {}
                    result => server.error = result.err().or(uploader.warning()),
                }
                let (time, policy) = ((now, monotonic), policy(server.retention));
                let _ = server.maintenance.audit(archiver, &self.store, time);
                if let Some(Ok(expired)) = server.maintenance.expire(archiver, &self.store, time, policy) {
                    server.expired = expired;
                }
                if server.maintenance.is_base_due(archiver, time, policy) {
                    server.node.store_base(&self.store, now, b"data");
                }
            }
        }
    }

    /// The number of the history that a restore follows.
    pub fn follows(&self, point: Point) -> Result<u8, Error> {
        let catalog = Catalog::read(&self.store)?;
        Ok(plan(&self.store, &catalog, point, None)?.shards[0].position(0).id[..2].parse().expect("a number"))
    }

    pub fn count(&self, part: &str) -> usize {
        self.store.objects.lock().keys().filter(|key| key.contains(part)).count()
    }

    pub fn take_requests(&self) -> usize {
        self.store.requests.swap(0, Ordering::Relaxed)
    }
}
