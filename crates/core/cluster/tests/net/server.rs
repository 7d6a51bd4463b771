//! What a server does for atomic slot migration: keys, a journal that replicas follow, and client connections.
//!
//! A slot's data are one number, which each write increments.

use cluster::Now;
use newtypes::UnixMillis;
use std::collections::{BTreeMap, VecDeque};

use cluster::{Barrier, CAPABILITY, LinkId, Outbox, Record, Report, SavedSlots, Slot, SlotSet, Task};
use resp::reply::Reply;
use resp::value::{Decoder, Limits};

use super::{Data, Net};

#[derive(Clone, PartialEq, Debug)]
enum Entry {
    Write(u16, u64),
    Drop(SlotSet),
    Record(Record),
}

/// The data of one node. The journal survives a restart, like an AOF.
#[derive(Default)]
pub struct Server {
    pub keys: BTreeMap<u16, u64>,
    journal: Vec<Entry>,
    barriers: Vec<(Barrier, usize)>,
    /// A replica that is connected and applies nothing.
    pub lags: bool,
    /// Bytes that its exports report as unsent.
    pub backlog: u64,
    /// Answers every command with this error.
    pub refuses: Option<&'static str>,
}

/// A connection to a client port. Its index is the client's ID.
pub struct Connection {
    caller: usize,
    callee: usize,
    link: LinkId,
    /// Whether the caller and the callee still have it.
    open: [bool; 2],
    is_connected: bool,
    /// Bytes for the caller and for the callee; `None` is the end of the stream.
    queues: [VecDeque<Option<Vec<u8>>>; 2],
    exported: SlotSet,
}

fn command(words: &[&str]) -> Vec<u8> {
    let mut bytes = Vec::new();
    resp::encode::command(&mut bytes, words);
    bytes
}

impl Server {
    pub fn keys(&self) -> Data {
        Data(self.keys.clone())
    }

    fn apply(&mut self, entry: Entry) {
        match &entry {
            Entry::Write(slot, value) => drop(self.keys.insert(*slot, *value)),
            Entry::Drop(slots) => self.keys.retain(|slot, _| !slots.contains(Slot::new(*slot).unwrap())),
            Entry::Record(_) => {}
        }
        self.journal.push(entry);
    }

    fn open_imports(&self) -> SavedSlots {
        let mut imports = SavedSlots::default();
        for entry in &self.journal {
            if let Entry::Record(record) = entry {
                imports.apply(record.clone());
            }
        }
        imports
    }
}

impl Net {
    pub fn report(&mut self, at: usize, report: Report<'_>) {
        self.ask(at, |cluster, now, out| cluster.report_migration(now, report, out));
    }

    /// Writes to a slot if the node would accept that, and returns the new value.
    pub fn write(&mut self, at: usize, slot: u16) -> Option<u64> {
        let (node, key) = (&mut self.nodes[at], Slot::new(slot).unwrap());
        let view = node.cluster.view();
        let is_serving =
            node.up && !node.paused && !node.is_replaced && view.is_ok() && node.cluster.lease_until() >= self.now;
        if !is_serving || !view.is_mine(key) || view.hold(key).is_some() {
            return None;
        }
        let value = node.server.keys.get(&slot).unwrap_or(&0) + 1;
        node.server.apply(Entry::Write(slot, value));
        for connection in self.connections.iter_mut().filter(|c| c.caller == at && c.exported.contains(key)) {
            connection.queues[1].push_back(Some(command(&["SET", &slot.to_string(), &value.to_string()])));
        }
        Some(value)
    }

    /// Stores or deletes the key of the tests' usual slot, as `MIGRATE` would.
    pub fn put_key(&mut self, at: usize, value: Option<u64>) {
        let slot = crate::named::SLOT;
        let deletion = || Entry::Drop(Slot::new(slot).into_iter().collect());
        self.nodes[at].server.apply(value.map_or_else(deletion, |value| Entry::Write(slot, value)));
    }

    /// Breaks all client connections, with what is on its way.
    pub fn break_connections(&mut self) {
        self.connections.iter_mut().for_each(|connection| connection.queues = [[None].into(), [None].into()]);
    }

    pub(super) fn drop_slots(&mut self, at: usize, slots: &SlotSet) {
        self.nodes[at].server.apply(Entry::Drop(slots.clone()));
    }

    pub(super) fn migration_task(&mut self, at: usize, task: Task, out: &mut Outbox) {
        let find = |net: &Net, link| net.connections.iter().rposition(|c| c.caller == at && c.link == link).unwrap();
        let now = self.clocks();
        match task {
            Task::Connect { link, host, .. } => self.connections.push(Connection {
                caller: at,
                callee: self.at_ip(String::from_utf8(host).unwrap().parse().unwrap()).unwrap(),
                link,
                open: [true, false],
                is_connected: false,
                queues: Default::default(),
                exported: SlotSet::new(),
            }),
            Task::Send { link, bytes } => {
                let id = find(self, link);
                self.connections[id].queues[1].push_back(Some(bytes.to_vec()));
            }
            Task::Close { link } => self.close_end(find(self, link), 0),
            Task::Export { link, slots, to_valkey, .. } => {
                assert!(!to_valkey);
                let id = find(self, link);
                for (slot, value) in &self.nodes[at].server.keys {
                    if slots.contains(Slot::new(*slot).unwrap()) {
                        let set = command(&["SET", &slot.to_string(), &value.to_string()]);
                        self.connections[id].queues[1].push_back(Some(set));
                    }
                }
                self.connections[id].exported = slots;
                self.nodes[at].cluster.report_migration(now, Report::SnapshotQueued { link }, out);
            }
            Task::Drain { link } => {
                let id = find(self, link);
                self.connections[id].exported = SlotSet::new();
                self.nodes[at].cluster.report_migration(now, Report::Drained { link }, out);
            }
            Task::AwaitReplicas { barrier, .. } | Task::AwaitCommit { barrier } => {
                let server = &mut self.nodes[at].server;
                server.barriers.push((barrier, server.journal.len()));
            }
            Task::Reply { client, bytes } => {
                self.connections[client as usize].queues[0].push_back(Some(bytes.to_vec()))
            }
            Task::Disconnect { client } => self.close_end(client as usize, 1),
            Task::Propagate(record) => self.nodes[at].server.apply(Entry::Record(record)),
        }
    }

    fn close_end(&mut self, id: usize, end: usize) {
        let connection = &mut self.connections[id];
        connection.open[end] = false;
        connection.queues[1 - end].push_back(None);
    }

    pub(super) fn kill_server(&mut self, at: usize) {
        self.nodes[at].server.barriers.clear();
        for id in 0..self.connections.len() {
            let Connection { caller, callee, .. } = self.connections[id];
            (0..2).filter(|end| [caller, callee][*end] == at).for_each(|end| self.close_end(id, end));
        }
    }

    pub(super) fn load_server(&mut self, at: usize, out: &mut Outbox) {
        let node = &mut self.nodes[at];
        node.cluster.data_replaced(
            Now { monotonic: self.now, unix: UnixMillis(self.now - self.set_back) },
            &node.server.open_imports(),
            out,
        );
    }

    /// One step of time: replicas catch up, barriers are passed, and what was sent before arrives.
    pub(super) fn serve(&mut self) {
        let due: Vec<[usize; 2]> = self.connections.iter().map(|c| [c.queues[0].len(), c.queues[1].len()]).collect();
        for at in 0..self.nodes.len() {
            if self.nodes[at].up && !self.nodes[at].frozen {
                self.pass_barriers(at);
                self.follow_journal(at);
            }
        }
        for (id, due) in due.into_iter().enumerate() {
            let Connection { caller, callee, link, open, is_connected, .. } = self.connections[id];
            if !self.can_reach(caller, callee) {
                continue;
            }
            if open[0] && !is_connected {
                let is_up = self.nodes[callee].up;
                let connection = &mut self.connections[id];
                (connection.open, connection.is_connected, connection.queues) = ([is_up; 2], true, Default::default());
                self.report(
                    caller,
                    if is_up { Report::Connected { link } } else { Report::Closed { link, error: None } },
                );
                continue;
            }
            if open[0] && !self.connections[id].exported.is_empty() {
                let (backlog, sent) = (self.nodes[caller].server.backlog, self.now as u64);
                self.report(caller, Report::Progress { link, backlog, sent });
            }
            for end in 0..2 {
                for _ in 0..due[end] {
                    if self.connections[id].open[end] && !self.nodes[[caller, callee][end]].frozen {
                        self.receive(id, end);
                    }
                }
            }
        }
    }

    fn receive(&mut self, id: usize, end: usize) {
        let connection = &mut self.connections[id];
        let Some(next) = connection.queues[end].pop_front() else { return };
        connection.open[end] = next.is_some();
        let Connection { caller, callee, link, .. } = *connection;
        match (end, next) {
            (0, Some(bytes)) => self.report(caller, Report::Received { link, bytes: &bytes }),
            (0, None) => self.report(caller, Report::Closed { link, error: None }),
            (_, Some(bytes)) => self.execute(callee, id, &bytes),
            (_, None) => self.report(callee, Report::Disconnected { client: id as u64 }),
        }
    }

    fn execute(&mut self, at: usize, id: usize, request: &[u8]) {
        let request = Decoder::new(Limits::default()).decode(request).unwrap().1.unwrap();
        let words: Vec<&[u8]> = request.as_array().unwrap().iter().map(|word| word.as_bytes().unwrap()).collect();
        let number = |word: &[u8]| str::from_utf8(word).unwrap().parse::<u64>().unwrap();
        let (client, mut reply) = (id as u64, Reply::default());
        match (self.nodes[at].server.refuses, &words[..]) {
            (Some(error), _) => reply.raw(format!("-{error}\r\n").as_bytes()),
            (_, [b"AUTH", b"unknown", _]) => reply.raw(b"-WRONGPASS\r\n"),
            (_, [b"AUTH", ..]) => reply.ok(),
            (_, [b"SET", slot, value]) => self.nodes[at].server.apply(Entry::Write(number(slot) as u16, number(value))),
            // The user has only the documented rights.
            (_, [name, ..]) if *name != b"CLUSTER" => reply.raw(b"-NOPERM\r\n"),
            (_, [_, b"NODES"]) => reply.bulk(self.nodes[at].text().as_bytes()),
            (_, [_, b"GETSLOTMIGRATIONS"]) => {
                let jobs = self.nodes[at].cluster.slot_migrations(self.nodes[at].cluster.view());
                reply.array(jobs.len());
                jobs.iter()
                    .for_each(|job| reply.raw(&command(&["name", job.name.as_str(), "state", job.state.name()])));
            }
            (_, [_, _, b"CAPA", ..]) => reply.status(CAPABILITY),
            (_, [_, _, b"ESTABLISH", rest @ ..]) => {
                match self.ask(at, |cluster, now, out| cluster.establish_import(now, client, rest, out)) {
                    Ok(()) => reply.ok(),
                    Err(error) => reply.error(&error),
                }
            }
            (_, [_, _, word]) => self.report(at, Report::Message { client, word }),
            _ => panic!("unexpected command {request:?}"),
        }
        let reply = reply.bytes.into_vec();
        self.connections[id].queues[0].extend((!reply.is_empty()).then_some(Some(reply)));
    }

    fn pass_barriers(&mut self, at: usize) {
        for (barrier, end) in std::mem::take(&mut self.nodes[at].server.barriers) {
            let view = self.nodes[at].cluster.view();
            let has_it = |replica: &cluster::ViewNode| {
                let replica = self.nodes.iter().find(|node| node.cluster.my_id() == replica.id).unwrap();
                replica.source == Some(at) && replica.server.journal.starts_with(&self.nodes[at].server.journal[..end])
            };
            let is_passed = view.replicas(view.my_index()).filter(|replica| replica.is_electable).all(has_it);
            match is_passed && !self.nodes[at].is_replaced {
                true => self.report(at, Report::Replicated { barrier }),
                false => self.nodes[at].server.barriers.push((barrier, end)),
            }
        }
    }

    /// Makes a replica's next sync a full one.
    pub fn diverge(&mut self, at: usize) {
        self.nodes[at].server.journal.push(Entry::Write(0, u64::MAX));
    }

    fn follow_journal(&mut self, at: usize) {
        let Some(from) = self.nodes[at].source.filter(|_| !self.nodes[at].server.lags) else { return };
        let journal = self.nodes[from].server.journal.clone();
        let Some(new) = journal.strip_prefix(&self.nodes[at].server.journal[..]) else {
            self.nodes[at].server = Server { keys: self.nodes[from].server.keys.clone(), journal, ..Server::default() };
            let imports = self.nodes[at].server.open_imports();
            return self.ask(at, |cluster, now, out| cluster.data_replaced(now, &imports, out));
        };
        for entry in new {
            self.nodes[at].server.apply(entry.clone());
            if let Entry::Record(record) = entry {
                self.ask(at, |cluster, now, out| cluster.follow_migration(now, record.clone(), out));
            }
        }
    }
}
