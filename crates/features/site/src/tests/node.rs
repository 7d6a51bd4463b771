//! A primary with one shard. The test carries its messages.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, LazyLock};

use command::context::{Context, Env, Interceptor, Random};
use command::effects::Effects;
use command::registry::{Lookup, Mode, Registry};
use keyspace::shadow::ROOT;
use keyspace::{DbIndex, OnExpired, Shard, ShardId, ShardMap, Space, UnixMillis};
use resp::args::OwnedArgs;
use resp::reply::{Proto, Reply};
use resp::value::{Decoder, Value};
use smallvec::SmallVec;
use value::Limits;

use crate::changes::Change;
use crate::crdt::{Dot, Header, Stamp, Writer};
use crate::editor::Notes;
use crate::export::Exporter;
use crate::shadow;
use crate::upkeep::{Progress, Upkeep};
use crate::{BySlot, Keyspace, Layout, MERGE, Settings, Site, inherit};

/// The only key.
pub const KEY: &[u8] = b"k";

/// Shared by all nodes. Each reading takes a microsecond, until the time is set.
#[derive(Default)]
pub struct Time(AtomicI64, AtomicBool);

impl Time {
    pub fn set(&self, ms: i64) {
        self.0.store(ms * 1000, Ordering::Relaxed);
        self.1.store(true, Ordering::Relaxed);
    }

    pub fn pass(&self, ms: i64) {
        self.0.fetch_add(ms * 1000, Ordering::Relaxed);
    }
}

impl engine::Clock for Time {
    fn unix_micros(&self) -> i64 {
        1_700_000_000_000_000 + self.0.fetch_add((!self.1.load(Ordering::Relaxed)).into(), Ordering::Relaxed)
    }

    fn nanos(&self) -> u64 {
        self.0.load(Ordering::Relaxed) as u64 * 1000
    }
}

/// A message, after the names that it is about.
type Named = (Vec<Box<[u8]>>, Vec<u8>);

pub struct Node {
    pub site: Site,
    shard: Shard,
    env: Env,
    random: Random,
    /// By receiver: the last change that it has been sent.
    cursors: BTreeMap<Writer, Stamp>,
    /// Whether its messages have [`Header::direct`].
    pub marks_direct: bool,
    /// What its operations have journaled and published.
    pub trace: Vec<String>,
    /// The notes that its commands have journaled.
    pub notes: Vec<Vec<u8>>,
}

impl Node {
    pub fn new(time: &Arc<Time>, seed: u64) -> Self {
        let map = ShardMap::new(1);
        let site = Site::new(format!("s{seed}"), 1, map, time.clone(), seed);
        site.set_layout(Some(Layout::standalone()));
        Node {
            site,
            shard: Shard::new(1, map),
            env: Env { notify: u32::MAX, ..Env::default() },
            random: Random::new(seed),
            cursors: BTreeMap::new(),
            marks_direct: false,
            trace: Vec::new(),
            notes: Vec::new(),
        }
    }

    pub fn space(&mut self) -> Space<'_> {
        let now = UnixMillis(self.site.clock.unix_millis());
        Space::new(self.site.map, SmallVec::inline([(ShardId(0), &mut self.shard)]), DbIndex(0), now)
    }

    pub fn say(&mut self, line: &str) -> Value {
        self.call(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>())
    }

    pub fn merge(&mut self, message: &[u8]) {
        let reply = self.call(&[b"SITE", b"MERGE", KEY, b"0", message]);
        assert!(matches!(reply, Value::Simple(_)), "{reply:?}");
    }

    /// An error is answered with a null.
    fn call(&mut self, words: &[&[u8]]) -> Value {
        static REGISTRY: LazyLock<Registry> = LazyLock::new(|| Registry::new(Mode::Server));
        let owned = OwnedArgs::from_slices(words);
        let Lookup::Found(id) = REGISTRY.lookup(&owned.as_args()) else { panic!("unknown command") };
        let (row, args, now) = (REGISTRY.row(id), owned.as_args(), UnixMillis(self.site.clock.unix_millis()));
        let space = &mut Space::new(self.site.map, SmallVec::inline([(ShardId(0), &mut self.shard)]), DbIndex(0), now);
        space.on_expired = OnExpired::Hide;
        let (reply, effects) = (&mut Reply::new(Proto::Resp2), &mut Effects::default());
        let mut ctx = Context { row, args, space, reply, effects, env: &self.env, random: &mut self.random };
        if self.site.call(commands::find(row.fullname).unwrap_or(&MERGE).handler, &mut ctx).is_err() {
            return Value::Null;
        }
        for (_, _, bytes) in effects.operation.iter() {
            let Ok((_, Some(Value::Array(words)))) = Decoder::new(Default::default()).decode(&bytes) else { panic!() };
            if words[0].as_bytes() == Some(&b"PING"[..]) {
                self.notes.extend(words[1].as_bytes().map(<[u8]>::to_vec));
            }
        }
        let journal = effects.operation.iter().map(|(db, _, bytes)| (db, bytes.escape_ascii().to_string()));
        self.trace.push(format!("{} {:?} {:?}", effects.dirty, effects.events, Vec::from_iter(journal)));
        Decoder::new(Default::default()).decode(&reply.bytes.copy_from(0)).unwrap().1.unwrap()
    }

    /// The messages for the changes that a peer has not been sent.
    pub fn changes_for(&mut self, receiver: Writer, max_bytes: usize) -> Vec<Named> {
        self.changes_if(receiver, max_bytes, |_| true)
    }

    /// The same without those that a third site sends itself.
    pub fn own_changes_for(&mut self, receiver: Writer) -> Vec<Named> {
        self.changes_if(receiver, usize::MAX, |change| !change.is_direct)
    }

    fn changes_if(&mut self, receiver: Writer, max_bytes: usize, is_wanted: fn(&Change) -> bool) -> Vec<Named> {
        let (list, cursor) = (self.site.lists[0].lock(), self.cursors.entry(receiver).or_default());
        let changes = list.after(*cursor).filter(|it| it.origin != receiver && it.key() == KEY && is_wanted(it));
        let mut names: Vec<Box<[u8]>> = changes.map(|change| change.name().into()).collect();
        *cursor = list.latest();
        drop(list);
        names.sort_unstable();
        names.dedup();
        if names.last().is_some_and(|name| **name == *inherit::ALL) {
            let space = self.space();
            names = shadow::names_for_base(&space, &space.key(KEY), &names.iter().map(|it| &**it).collect::<Vec<_>>());
        }
        self.messages(&names, max_bytes)
    }

    /// Those of a full exchange.
    pub fn everything(&mut self, max_bytes: usize) -> Vec<Named> {
        let space = self.space();
        let names = shadow::names(&space, &space.key(KEY));
        drop(space);
        self.messages(&names, max_bytes)
    }

    fn messages(&mut self, mut names: &[Box<[u8]>], max_bytes: usize) -> Vec<Named> {
        let (direct, is_short) = (self.marks_direct.then(|| self.site.clock.latest()), self.site.has_short_path());
        let (header, limits) = (Header { sender: self.site.writer(), direct, ..Header::default() }, &Limits::default());
        let exporter = Exporter { header, acknowledged: Stamp::END, patcher: None, ended: None, max_bytes, limits };
        let (mut space, mut messages) = (self.space(), Vec::new());
        while !names.is_empty() {
            let (key, mut message) = (space.key(KEY), Vec::new());
            let sent = match names {
                [name] if is_short && exporter.encode_plain(&space, &key, name, &mut message) => Some(1),
                _ => exporter.encode(&mut space, &key, names, &mut message),
            };
            let Some(sent) = sent else { break };
            messages.push((names[..sent].to_vec(), message));
            names = &names[sent..];
        }
        messages
    }

    /// All that `other` has written so far has arrived.
    pub fn note_cut(&self, other: &Node) {
        let dot = Dot { born: other.site.clock.tick(), writer: other.site.writer() };
        self.site.ledger.lock().vector.advance(dot, &BySlot::all(true));
    }

    /// All peers have everything, so the changes settle and their tombstones are collected.
    pub fn settle(&mut self) {
        let mut upkeep = Upkeep::new(self.site.writer());
        let settings = Settings { backlog_bytes: usize::MAX, ..Settings::default() };
        let keyspace = &mut OneShard(&mut self.shard, self.site.map, &mut self.trace);
        while upkeep.work(&self.site, keyspace) == Progress::More {}
        self.site.clock.advance_to(self.site.lists[0].lock().latest());
        upkeep.settle(&self.site, keyspace, &settings);
        while upkeep.work(&self.site, keyspace) == Progress::More {}
    }

    /// A peer is absent and the backlog overflows, so the changes settle without it. One of them can be spared.
    pub fn overflow(&mut self, time: &Time) {
        self.site.ledger.lock().configure(vec!["absent".into()]);
        let mut upkeep = Upkeep::new(self.site.writer());
        let settings = Settings { backlog_bytes: 1, ..Settings::default() };
        let keyspace = &mut OneShard(&mut self.shard, self.site.map, &mut Vec::new());
        for _ in 0..2 {
            time.pass(10_000);
            upkeep.settle(&self.site, keyspace, &settings);
        }
        while upkeep.work(&self.site, keyspace) == Progress::More {}
    }

    /// How many cells the shadow stores; `None` if there is no shadow.
    pub fn cells(&mut self) -> Option<usize> {
        let space = self.space();
        space.shadow(&space.key(KEY)).filter(|it| it.get(ROOT).is_some()).map(|shadow| shadow.element_count())
    }

    pub fn listed(&self) -> usize {
        self.site.lists[0].lock().len()
    }
}

struct OneShard<'s>(&'s mut Shard, ShardMap, &'s mut Vec<String>);

impl Keyspace for OneShard<'_> {
    fn read(&mut self, _: ShardId, work: &mut dyn FnMut(&mut Space<'_>)) {
        self.read_all(work);
    }

    fn read_all(&mut self, work: &mut dyn FnMut(&mut Space<'_>)) {
        work(&mut Space::new(self.1, SmallVec::inline([(ShardId(0), &mut *self.0)]), DbIndex(0), UnixMillis(0)));
    }

    fn keys(&self) -> u64 {
        0
    }

    fn write(&mut self, _: ShardId, work: &mut dyn FnMut(&mut Space<'_>, &mut Notes)) -> bool {
        let mut notes = Notes::new();
        self.read_all(&mut |space| work(space, &mut notes));
        self.2.extend(notes.iter().map(|(_, note)| note.escape_ascii().to_string()));
        true
    }

    fn revealed(&self) -> u64 {
        0
    }

    fn limits(&self) -> Limits {
        Limits::default()
    }
}
