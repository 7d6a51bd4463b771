//! Documents at sites that run real commands and merges, without a server. Each site has a replica.

mod commands;
mod folding;
mod oracle;

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, LazyLock};

use command::context::{Context, Env, Interceptor, Random, Stop};
use command::effects::Effects;
use command::family::Family;
use command::registry::{Lookup, Mode, Registry};
use json::write::Node;
use keyspace::shadow::Note;
use keyspace::{DbIndex, OnExpired, Shard, ShardId, ShardMap, Space, UnixMillis};
use resp::args::OwnedArgs;
use resp::reply::{Proto, Reply};
use resp::value::{Decoder, Value};
use smallvec::SmallVec;
use value::Limits;

use super::{cells, orphans};
use crate::crdt::json::{BASE, render_base, shown_base};
use crate::crdt::{Delta, DeltaWriter, Dot, Stamp};
use crate::editor::{Editor, Notes};
use crate::{BySlot, Layout, MERGE, Site, shadow, upkeep, whole};

const KEY: &[u8] = b"k";

type Words = Vec<Vec<u8>>;

static REGISTRY: LazyLock<Registry> = LazyLock::new(|| {
    static ALL: &[&Family] = &[&json::FAMILY];
    command::family::install(ALL);
    Registry::new(Mode::Server)
});

/// How a site stores documents.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Folding {
    All,
    /// It folds, but has not yet converted the document that it has loaded.
    Pending,
    /// As in the files of release 0.6.0.
    None,
}

/// In milliseconds.
struct Time(AtomicI64);

impl engine::Clock for Time {
    fn unix_micros(&self) -> i64 {
        self.0.load(Ordering::Relaxed) * 1000
    }

    fn nanos(&self) -> u64 {
        0
    }
}

struct Data(Shard);

impl Data {
    fn new() -> Self {
        Data(Shard::new(1, ShardMap::new(1)))
    }

    fn space(&mut self, now: i64) -> Space<'_> {
        Space::new(ShardMap::new(1), SmallVec::inline([(ShardId(0), &mut self.0)]), DbIndex(0), UnixMillis(now))
    }

    fn root(&mut self) -> Option<Node> {
        let space = self.space(0);
        cells::visible(&space, &space.key(KEY)).map(|root| root.cloned())
    }

    fn text(&mut self) -> Option<String> {
        self.root().map(|root| text(&root))
    }

    /// Those of the shadow.
    fn fields(&mut self) -> std::collections::BTreeMap<Vec<u8>, Vec<u8>> {
        let space = self.space(0);
        let fields = space
            .shadow(&space.key(KEY))
            .into_iter()
            .flat_map(|it| it.elements().chain(it.get(b"").map(|root| (&b""[..], root))));
        fields.map(|(name, value)| (name.to_vec(), value.to_vec())).collect()
    }

    fn replay(&mut self, site: &Site, now: i64, journal: &[Words]) {
        for words in journal {
            match Note::parse(&words[1]).filter(|_| words[0] == b"PING") {
                Some(note) => site.apply_note(&mut self.space(now), &note, &Limits::default()),
                None => assert!(!self.call_as(None, true, now, words).0.starts_with('-')),
            }
        }
    }

    /// A client's command. Returns the reply and the journal.
    fn call(&mut self, site: Option<&Site>, now: i64, words: &[impl AsRef<[u8]>]) -> (String, Vec<Words>) {
        self.call_as(site, false, now, words)
    }

    fn call_as(
        &mut self,
        site: Option<&Site>,
        obey: bool,
        now: i64,
        words: &[impl AsRef<[u8]>],
    ) -> (String, Vec<Words>) {
        let owned = OwnedArgs::from_slices(words);
        let (args, env) = (owned.as_args(), &Env { databases: 1, obey, ..Env::default() });
        let Lookup::Found(id) = REGISTRY.lookup(&args) else { panic!("no such command: {args:?}") };
        let (row, mut space) = (REGISTRY.row(id), self.space(now));
        space.on_expired = if site.is_some() { OnExpired::Hide } else { OnExpired::Obey };
        let (mut reply, mut effects, random) = (Reply::new(Proto::Resp2), Effects::default(), &mut Random::new(1));
        let ctx = &mut Context { row, args, space: &mut space, reply: &mut reply, effects: &mut effects, env, random };
        let handler = ::commands::find(row.fullname).unwrap_or(&MERGE).handler;
        let done = match site {
            Some(site) => site.call(handler, ctx),
            None => handler(ctx),
        };
        if let Err(Stop::Error(error)) = done {
            reply.error(&error);
        }
        let mut journal: Vec<_> = space.expired.iter().map(|(_, key)| vec![b"DEL".to_vec(), key.to_vec()]).collect();
        for (_, _, bytes) in effects.operation.iter() {
            let Ok((_, Some(Value::Array(words)))) = Decoder::new(Default::default()).decode(&bytes) else { panic!() };
            journal.push(words.iter().filter_map(Value::as_bytes).map(<[u8]>::to_vec).collect());
        }
        (String::from_utf8_lossy(&reply.bytes.into_vec()).into_owned(), journal)
    }
}

fn text(value: &Node) -> String {
    String::from_utf8(json::read::compact(value.get())).unwrap()
}

struct Member {
    site: Site,
    data: Data,
    replica: Data,
    /// The time and the journal of each operation.
    log: Vec<(i64, Vec<Words>)>,
}

impl Member {
    /// Checks that the replica follows an operation, and that the document is what its cells show.
    fn commit(&mut self, now: i64, journal: Vec<Words>) {
        self.replica.replay(&self.site, now, &journal);
        self.log.push((now, journal));
        assert_eq!(self.replica.text(), self.data.text(), "the replica of {:?}", self.site);
        assert_eq!(self.replica.fields(), self.data.fields(), "the replica of {:?}", self.site);
        assert_eq!(rendered(&mut self.replica), self.data.text(), "the cells of {:?}", self.site);
    }

    fn in_background(&mut self, now: i64, work: impl FnOnce(&mut Editor<'_>, &mut Space<'_>)) {
        let (mut space, mut notes, limits) = (self.data.space(now), Notes::new(), Limits::default());
        let mut editor = Editor::open(&self.site, &space, space.key(KEY), &limits);
        work(&mut editor, &mut space);
        let is_changed = editor.finish(&mut space, &mut notes);
        drop(space);
        if is_changed {
            self.commit(now, notes.into_iter().map(|(_, note)| vec![b"PING".to_vec(), note]).collect());
        }
    }
}

struct Sites {
    all: Vec<Member>,
    time: Arc<Time>,
    random: Random,
    /// The first dot of each writer.
    writers: Vec<Dot>,
}

impl Sites {
    fn new(count: usize, seed: u64) -> Self {
        LazyLock::force(&REGISTRY);
        let (time, mut random) = (Arc::new(Time(AtomicI64::new(1_700_000_000_000))), Random::new(seed));
        let member = |at| Member {
            site: Site::new(format!("s{at}"), 1, ShardMap::new(1), time.clone(), random.draw()),
            data: Data::new(),
            replica: Data::new(),
            log: Vec::new(),
        };
        let mut sites = Sites { all: (0..count).map(member).collect(), time, random, writers: Vec::new() };
        (0..count).for_each(|at| sites.restart(at));
        sites
    }

    fn below(&mut self, limit: usize) -> usize {
        self.random.draw() as usize % limit
    }

    fn tick(&self) -> i64 {
        self.time.0.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// The site gets a new writer, and loses its index.
    fn restart(&mut self, at: usize) {
        let Member { site, data, .. } = &mut self.all[at];
        site.set_layout(None);
        site.set_layout(Some(Layout::standalone()));
        let mut space = data.space(0);
        space.remove_index(&space.key(KEY));
        self.writers.push(Dot { born: site.clock.tick(), writer: site.writer() });
    }

    /// The site changes its form of storage, whatever the others have received.
    fn convert(&mut self, at: usize, folding: Folding) {
        println!("{at}: folds {folding:?}");
        let (now, member) = (self.tick(), &mut self.all[at]);
        member.site.folds.store(folding != Folding::None, Ordering::Relaxed);
        match folding {
            _ if member.data.root().is_none() => {}
            Folding::All => member.in_background(now, super::convert),
            Folding::Pending => {}
            Folding::None => member.in_background(now, |editor, space| {
                if crate::shadow::needs_format_7(space, &editor.key) {
                    super::folding::unfold(editor, space, crate::crdt::json::BASE);
                }
                space.remove_index(&editor.key);
            }),
        }
    }

    fn convert_at_random(&mut self) {
        let (at, choice) = (self.below(self.all.len()), self.below(10));
        if let Some(folding) = [Folding::All, Folding::All, Folding::All, Folding::Pending, Folding::None].get(choice) {
            self.convert(at, *folding);
        }
    }

    fn call(&mut self, at: usize, words: &[impl AsRef<[u8]>]) -> (String, Vec<Words>) {
        let now = self.tick();
        let Member { site, data, .. } = &mut self.all[at];
        let (reply, journal) = data.call(Some(site), now, words);
        self.all[at].commit(now, journal.clone());
        (reply, journal)
    }

    /// The same for a client's command, which must do what it does on a plain server.
    fn run(&mut self, at: usize, line: &str) {
        println!("{at}: {line}");
        let (words, mut plain, now) = (line.split(' ').collect::<Vec<_>>(), Data::new(), self.tick());
        let space = self.all[at].data.space(now);
        let is_due = space.stored(&space.key(KEY)).is_some_and(|view| view.expire().is_some_and(|at| at.0 <= now + 1));
        drop(space);
        self.all[at].data.text().iter().for_each(|text| drop(plain.call(None, now, &["JSON.SET", "k", "$", text])));
        let found = (self.call(at, &words).0, self.all[at].data.text());
        if line.starts_with("JSON") && !is_due {
            assert_eq!(found, (plain.call(None, now, &words).0, plain.text()));
        }
    }

    /// All that a site has, as messages of a few cells each, in any order.
    fn messages(&mut self, from: usize) -> Vec<Vec<u8>> {
        let Member { site, data, .. } = &mut self.all[from];
        let mut space = data.space(0);
        let key = space.key(KEY);
        let Some(all) = site.export(&mut space, &key, &Limits::default()) else { return Vec::new() };
        drop(space);
        let Delta { header, mut root, elements } = Delta::parse(&all).unwrap();
        let (count, mut messages) = (1 + self.below(4), Vec::new());
        let parts: Vec<_> = elements.iter().map(|_| self.below(count)).collect();
        for part in 0..count {
            let mut message = Vec::new();
            let mut writer = DeltaWriter::new(&mut message, &header, &root);
            for ((name, cell), _) in elements.iter().zip(&parts).filter(|(_, its)| **its == part) {
                writer.add(name, cell);
            }
            messages.push(message);
            root.cleared = Default::default();
        }
        messages
    }

    fn merge(&mut self, at: usize, message: &[u8]) -> (String, Vec<Words>) {
        self.call(at, &[b"SITE", &b"MERGE"[..], KEY, b"0", message])
    }

    fn deliver(&mut self, at: usize, messages: &[Vec<u8>]) {
        messages.iter().for_each(|message| assert_eq!(self.merge(at, message).0, "+OK\r\n"));
        println!("{at} has merged: {:?}", self.all[at].data.text());
    }

    /// Exchanges everything, and checks that the sites are equal.
    fn sync(&mut self) {
        let count = self.all.len();
        for from in (0..count).cycle().take(3 * count) {
            let messages = self.messages(from);
            (0..count).filter(|to| *to != from).for_each(|to| self.deliver(to, &messages));
        }
        let texts: Vec<_> = self.all.iter_mut().map(|it| it.data.text()).collect();
        assert!(texts.iter().all(|text| *text == texts[0]), "{texts:#?}");
    }

    /// Also collects all tombstones. The version vectors take their place.
    fn settle(&mut self) {
        println!("settling");
        // The first collection cancels the writes that others have beaten.
        self.collect(false);
        self.collect(true);
    }

    fn collect(&mut self, is_last: bool) {
        self.sync();
        let (now, limits) = (self.tick(), Limits::default());
        for member in &mut self.all {
            for dot in &self.writers {
                let dot = Dot { born: Stamp::from_millis(now), ..*dot };
                member.site.ledger.lock().vector.advance(dot, &BySlot::all(true));
            }
            let space = member.data.space(now);
            let (key, names) = (space.key(KEY), shadow::names(&space, &space.key(KEY)));
            drop(space);
            for name in names.into_iter().chain([Box::default()]) {
                member.in_background(now, |editor, space| upkeep::collect(editor, space, &name, Stamp::END));
            }
            let (site, space) = (&member.site, member.data.space(now));
            let (editor, is_document) =
                (Editor::open(site, &space, key, &limits), cells::visible(&space, &key).is_some());
            for (name, cell) in shadow::cells(&space, &key).filter(|(name, _)| is_last && name.starts_with(BASE)) {
                let is_bound = orphans::binding(&editor, &space, &name) == orphans::Binding::Intact;
                assert!(is_document && cell.state.is_live() && is_bound, "{name:?} is left: {cell:?}");
            }
        }
    }
}

/// The document that the cells show.
fn rendered(data: &mut Data) -> Option<String> {
    let space = &mut data.space(0);
    let key = &space.key(KEY);
    let cells = super::outgoing(space, key, BASE, &Limits::default());
    space.remove_index(key);
    assert!(cells[1..].iter().all(|(_, cell)| cell.is_live()), "a folded write is out of sight: {cells:?}");
    let (dot, payload) = shown_base(&cells[0].1)?;
    let content = json::read::root(&whole::decode(payload, &Limits::default()).unwrap()).unwrap().cloned();
    Some(text(&render_base(dot, content, &cells[1..])))
}
