//! A server in this process, and the ways in which its data reach another.

use std::sync::Arc;

use engine::lease::{Attempt, Taken};
use journal::{ReplId, ReplOffset};
use keyspace::{Account, Db, DbIndex, View};
use node::import::{Event, Renamed, Resolved, Snapshot, Source};
use node::run::Executor;
use node::run::execution::busy::NoOtherClients;
use persistence::records::{Accesses, Records};
use resp::args::OwnedArgs;
use service::testing::{Node, Peer};
use session::{Client, ClientInfo};

#[derive(Clone, Copy, Debug)]
pub enum Route {
    /// A restart from an RDB file, which is also the base of an AOF.
    Restart,
    FullSync,
    /// The commands of a slot migration, which are also those of an AOF base without an RDB preamble.
    Migration,
    /// An AOF that was never rewritten.
    Replay,
}

impl Route {
    pub const ALL: [Route; 4] = [Route::Restart, Route::FullSync, Route::Migration, Route::Replay];
}

pub struct Instance<'s> {
    node: Node<'s>,
    client: Peer,
    journal_start: ReplOffset,
}

fn words(line: &str) -> OwnedArgs {
    OwnedArgs::from_slices(&line.split(' ').collect::<Vec<_>>())
}

/// Splits arrays of bulk strings.
fn parse(mut bytes: &[u8]) -> Vec<OwnedArgs> {
    fn length(bytes: &mut &[u8]) -> usize {
        let end = bytes.iter().position(|byte| *byte == b'\r').expect("a line");
        let length = String::from_utf8_lossy(&bytes[1..end]).parse().expect("a length");
        *bytes = &bytes[end + 2..];
        length
    }
    let mut commands = Vec::new();
    while !bytes.is_empty() {
        let mut words = Vec::new();
        for _ in 0..length(&mut bytes) {
            let len = length(&mut bytes);
            words.push(&bytes[..len]);
            bytes = &bytes[len + 2..];
        }
        commands.push(OwnedArgs::from_slices(&words));
    }
    commands
}

impl<'s> Instance<'s> {
    /// Starts an empty server. The number of shards is all that `threads` changes in the keyspace.
    pub fn lend(shards: usize, work: impl FnOnce(&mut Instance<'_>)) {
        families::install();
        Node::lend("enable-debug-command yes\nrdbcompression no\nrdbchecksum no", 1, shards, |mut node| {
            let client = node.connect();
            node.server.journal.wake(ReplId::NONE);
            let journal_start = node.server.journal.end();
            work(&mut Instance { node, client, journal_start });
        });
    }

    /// What counts against `maxmemory`.
    pub fn memory(&self) -> u64 {
        self.node.server.engine.ledger.bytes(Account::Keyspace)
    }

    pub fn integer(&mut self, line: &str) -> u64 {
        self.node.say(self.client, line)[1..].trim_end().parse().expect("an integer")
    }

    pub fn run(&mut self, lines: &[String]) {
        for lines in lines.chunks(100) {
            let mut requests = Vec::new();
            lines.iter().for_each(|line| words(line).as_args().encode_into(&mut requests));
            self.node.send(self.client, &requests);
            let replies = self.node.heard(self.client);
            assert_eq!(replies.lines().find(|line| line.starts_with('-')), None, "near {:.200}", lines[0]);
        }
    }

    /// Empties the database, and returns what a background thread would free.
    pub fn flush(&self) -> Vec<Db> {
        let mut executor = self.lock();
        let mut space = executor.lease.space(DbIndex(0));
        space.flush(DbIndex(0));
        std::mem::take(&mut space.detached)
    }

    pub fn types(&self) -> Vec<String> {
        let mut types = Vec::new();
        self.each_key(|view| types.push(view.type_name().to_owned()));
        types
    }

    pub fn memory_of_copy(&mut self, route: Route, shards: usize) -> u64 {
        let mut memory = 0;
        Instance::lend(shards, |copy| {
            self.copy_into(copy, route);
            memory = copy.memory();
        });
        memory
    }

    /// Loads its data into a server that has no keys.
    pub fn copy_into(&mut self, copy: &mut Instance<'_>, route: Route) {
        match route {
            Route::Restart => {
                copy.node.disk.put("dump.rdb", &self.save());
                assert_eq!(copy.node.say(copy.client, "DEBUG RELOAD NOSAVE"), "+OK\r\n");
            }
            Route::FullSync => {
                let (server, mut executor) = (copy.node.server, copy.lock());
                let mut snapshot = Snapshot::new(&mut executor, false);
                assert!(snapshot.feed(server, &self.save()).is_ok());
                let Ok(staged) = snapshot.finish(server) else { panic!("the snapshot is incomplete") };
                staged.install(&mut executor);
            }
            Route::Migration => {
                let mut bytes = Vec::new();
                self.each_key(|view| {
                    let meta = Accesses::default().meta(view.expire().map(|at| at.0), 0);
                    assert!(Records::Commands.record(&mut bytes, &view.key(), &meta, view.payload()).is_ok());
                });
                copy.import(Source::Migration, &parse(&bytes));
            }
            Route::Replay => {
                let journal = self.node.server.journal.read(self.journal_start, usize::MAX).expect("it is kept");
                let mut commands = parse(&journal.pieces.concat());
                commands.retain(|command| !matches!(command.as_args().at(0), b"MULTI" | b"EXEC"));
                copy.import(Source::File, &commands);
            }
        }
        assert_eq!(copy.integer("DBSIZE"), self.integer("DBSIZE"), "{route:?}");
    }

    fn save(&self) -> Vec<u8> {
        assert!(self.lock().save_now().is_ok());
        self.node.disk.get("dump.rdb").expect("it was saved")
    }

    fn executor(&self) -> Executor<'s> {
        Executor::new(self.node.server, service::commands::table(), 1)
    }

    /// An executor with the global lock.
    fn lock(&self) -> Executor<'s> {
        let mut executor = self.executor();
        assert_eq!(executor.lease.take_global_lock(&mut Attempt::new(1 << 40)), Taken::Yes);
        executor
    }

    fn each_key(&self, mut visit: impl FnMut(View<'_>)) {
        let mut executor = self.lock();
        executor.lease.all_shards().for_each(|shard| shard.db(DbIndex(0)).views().for_each(&mut visit));
    }

    fn import(&self, source: Source, commands: &[OwnedArgs]) {
        let (server, mut executor) = (self.node.server, self.executor());
        let mut client = Client::new(Arc::new(ClientInfo::new(99, 0, -1, 0)), true);
        let (multi, exec) = (words("MULTI"), words("EXEC"));
        for commands in commands.chunks(100) {
            let commands = [&multi].into_iter().chain(commands).chain([&exec]).map(OwnedArgs::as_args);
            let resolved = Resolved::resolve(server, source, &mut Renamed::default(), commands);
            assert_eq!(resolved.lock(&mut executor, &mut client), Taken::Yes);
            resolved.run(&mut executor, &mut client, &mut NoOtherClients, |_, event| {
                if let Event::Refused(_, refusal) = event {
                    panic!("{refusal:?}");
                }
            });
            resolved.commit(&mut executor, &mut client);
            executor.lease.release();
        }
    }
}
