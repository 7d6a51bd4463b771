//! The state that all threads of a node share.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use command::context::{Context, Done, Handler, Interceptor, Random};
use command::row::Flags;
use crdt::codec::Codec;
use crdt::{Root, Stamp, Writer};
use keyspace::shadow::{Note, ROOT};
use keyspace::{Key, ShardId, ShardMap, Space, UnixMillis};
use newtypes::{Slot, SlotSet};
use parking_lot::Mutex;
use resp::error::{self, Error};
use value::Limits;

use crate::changes::{Change, ChangeList};
use crate::clock::Clock;
use crate::ledger::Ledger;
use crate::message::{Beat, Status};
use crate::report::LinkState;
use crate::shadow::{self, Exporter};
use crate::{BySlot, Layout, MERGE, Settings, Unmergeable, merge, record, refusal, visible};

/// One node of an active-active site.
pub struct Site {
    pub(crate) name: String,
    pub(crate) databases: u16,
    pub(crate) map: ShardMap,
    pub(crate) clock: Clock,
    /// A copy of the ledger's writer, for commands. It changes only under the global lock.
    writer: AtomicU32,
    random: Mutex<Random>,
    /// By shard.
    pub(crate) lists: Box<[Mutex<ChangeList>]>,
    pub(crate) ledger: Mutex<Ledger>,
    pub(crate) settings: Mutex<Arc<Settings>>,
    /// See [`Site::set_unmergeable`].
    pub(crate) unmergeable: Mutex<Option<Unmergeable>>,
    /// What the links have last published, by peer.
    pub(crate) links: Mutex<BTreeMap<String, LinkState>>,
    /// The latest stamp that a `SITE WAIT` waits for.
    pub(crate) awaited: AtomicU64,
    pub(crate) full_exchanges: AtomicU64,
    pub(crate) shadow_bytes: AtomicUsize,
    /// The links sleep until the next change wakes them.
    pub(crate) wakes_on_change: AtomicBool,
    pub(crate) wake: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl fmt::Debug for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Site").field(&self.name).finish()
    }
}

impl Interceptor for Site {
    fn stream_sequence(&self, least: u64) -> Option<u64> {
        crate::stream::sequence(self.writer(), least)
    }

    fn call(&self, handler: Handler, ctx: &mut Context<'_, '_>) -> Done {
        if !ctx.row.has(Flags::WRITE) {
            return record::read(handler, ctx);
        }
        if self.writer() == Writer::NONE {
            return Err(error::common::READONLY.into());
        }
        if ctx.row.fullname == MERGE.name {
            return merge::merge(self, ctx);
        }
        match refusal(ctx.row, &ctx.args) {
            Some(error) => Err(error.into()),
            None => record::write(self, handler, ctx),
        }
    }
}

impl Site {
    /// A node without peers that is no primary yet. Its writers are drawn from `seed`.
    pub fn new(name: String, databases: u16, map: ShardMap, clock: Arc<dyn engine::Clock>, seed: u64) -> Self {
        Site {
            ledger: Mutex::new(Ledger::new(name.clone())),
            name,
            databases,
            map,
            clock: Clock::new(clock),
            writer: AtomicU32::new(Writer::NONE.0),
            random: Mutex::new(Random::new(seed)),
            lists: (0..map.shards()).map(|_| Mutex::default()).collect(),
            unmergeable: Mutex::default(),
            settings: Mutex::default(),
            links: Mutex::default(),
            awaited: AtomicU64::new(0),
            full_exchanges: AtomicU64::new(0),
            shadow_bytes: AtomicUsize::new(0),
            wakes_on_change: AtomicBool::new(false),
            wake: OnceLock::new(),
        }
    }

    pub(crate) fn writer(&self) -> Writer {
        Writer(self.writer.load(Ordering::Acquire))
    }

    fn wake_links(&self) {
        if let Some(wake) = self.wake.get() {
            wake();
        }
    }

    /// Adds a change to the list of a shard that the caller holds. See [`ChangeList::push`].
    pub(crate) fn list(&self, shard: ShardId, change: Change, previous: Stamp) -> Stamp {
        let stamp = self.lists[shard.index()].lock().push(change, previous);
        if self.wakes_on_change.load(Ordering::SeqCst) && self.wakes_on_change.swap(false, Ordering::SeqCst) {
            self.wake_links();
        }
        stamp
    }

    /// Sets the directives that can change.
    pub fn configure(&self, settings: Settings) {
        self.ledger.lock().configure(settings.peers.iter().map(|(name, _)| name.clone()).collect());
        *self.settings.lock() = Arc::new(settings);
        self.wake_links();
    }

    /// Sets what the node serves as a primary; `None` on a replica and while loading. The caller holds the global lock.
    pub fn set_layout(&self, layout: Option<Layout>) {
        let mut ledger = self.ledger.lock();
        match layout {
            Some(layout) if ledger.writer != Writer::NONE => ledger.change_layout(layout),
            layout => self.begin_term(&mut ledger, layout),
        }
        self.wake_links();
    }

    /// Called before each change of role, with such a key if the node is about to become a primary. Its primary may have been
    /// a plain server. The links in both directions stay down until clients have deleted all such keys.
    pub fn set_unmergeable(&self, key: Option<Unmergeable>) {
        *self.unmergeable.lock() = key;
    }

    /// Ends the term as a primary, if there is one, and begins another if there is a layout.
    fn begin_term(&self, ledger: &mut Ledger, layout: Option<Layout>) {
        if ledger.writer != Writer::NONE {
            ledger.deactivate();
            self.lists.iter().for_each(|list| *list.lock() = ChangeList::default());
        }
        if let Some(layout) = layout {
            ledger.activate(Writer((self.random.lock().draw() as u32).max(1)), layout);
        }
        self.writer.store(ledger.writer.0, Ordering::Release);
    }

    /// The note with this node's state, for a snapshot.
    pub fn state_note(&self) -> Vec<u8> {
        Note::state(&self.ledger.lock().save(self.clock.latest()))
    }

    /// The data were replaced, by those of a snapshot with this state or by others. A primary holds the global lock.
    pub fn restore(&self, state: Option<&[u8]>) {
        let mut ledger = self.ledger.lock();
        self.clock.advance_to(ledger.restore(state).min(Stamp::from_micros(i64::MAX)));
        if ledger.writer != Writer::NONE {
            let layout = ledger.layout();
            self.begin_term(&mut ledger, Some(layout));
            self.wake_links();
        }
    }

    /// Applies a note from a journal. `space` holds the shard of its key.
    pub fn apply_note(&self, space: &mut Space<'_>, note: &Note<'_>, limits: &Limits) {
        match note {
            Note::State(state) => self.restore(Some(state)),
            // The primary has reset the slot when it began to migrate. A replica may not have heard of that.
            Note::Remove(key) if self.writer() == Writer::NONE => {
                self.ledger.lock().reset(&BySlot::only(Slot::of(key)))
            }
            Note::Remove(_) | Note::Update(..) => {}
        }
        space.apply_note(note, limits);
    }

    /// The keys of these slots were dropped without tombstones.
    pub fn forget_slots(&self, slots: &SlotSet) {
        let ranges = slots.ranges().into_iter().map(|(first, last)| (first, last, true));
        self.ledger.lock().reset(&BySlot::of_ranges(ranges, false));
    }

    /// Keys were added without commands. They get their shadows in the background.
    pub fn adopt_keys(&self) {
        self.ledger.lock().rescan();
        self.wake_links();
    }

    /// The message that brings a key to another node of this site, tombstones included; `None` if it has no valid shadow.
    pub fn export(&self, space: &mut Space<'_>, key: &Key<'_>, limits: &Limits) -> Option<Vec<u8>> {
        let root = shadow::read::<Root>(space, key, ROOT).state;
        if space.stored(key).is_some_and(|view| visible::kind(&view).is_none_or(|kind| !shadow::describes(&root, kind)))
        {
            return None;
        }
        let exporter = Exporter { sender: self.writer(), horizon: None, max_bytes: usize::MAX, limits };
        let (names, mut message) = (shadow::names(space, key), Vec::new());
        exporter.encode(space, key, &names, &mut message).map(|_| message)
    }

    /// For each slot, the time before which active expiry may delete keys, at most `now`. Any extension of their deadlines has
    /// arrived.
    pub fn expiry_limits(&self, now: UnixMillis) -> BySlot<UnixMillis> {
        let received = self.ledger.lock().received_in_held_slots();
        received.map(|received| now.min(UnixMillis(received.unwrap_or(Stamp::NEVER).millis())))
    }

    /// Answers `SITE HELLO`.
    pub fn hello(&self, from: &[u8], to: &[u8]) -> Result<Vec<u8>, Error> {
        if to != self.name.as_bytes() {
            return Err(error::site::wrong_name(&self.name, to));
        }
        let ledger = self.ledger.lock();
        self.status(&ledger, self.peer(&ledger, from)?, u64::MAX)
    }

    /// Answers `SITE BEAT`.
    pub fn beat(&self, from: &[u8], message: &[u8]) -> Result<Vec<u8>, Error> {
        let beat = Beat::from_bytes(message).map_err(|_| error::site::MALFORMED)?;
        let mut ledger = self.ledger.lock();
        let peer = self.peer(&ledger, from)?;
        self.clock.observe(beat.dot.born);
        ledger.hear(peer, &beat);
        self.status(&ledger, peer, beat.basis)
    }

    /// `SITE RESYNC`.
    pub fn resync(&self, peer: &[u8]) -> Result<(), Error> {
        let mut ledger = self.ledger.lock();
        let peer = self.peer(&ledger, peer)?;
        ledger.resync(peer);
        drop(ledger);
        self.request_beat();
        Ok(())
    }

    /// Sends heartbeats at once, and returns the stamp to ask [`Site::acknowledged`] about.
    pub fn request_beat(&self) -> u64 {
        let stamp = self.clock.tick().0;
        self.awaited.fetch_max(stamp, Ordering::AcqRel);
        self.wake_links();
        stamp
    }

    fn peer<'n>(&self, ledger: &Ledger, name: &'n [u8]) -> Result<&'n str, Error> {
        let known = std::str::from_utf8(name).ok().filter(|name| ledger.is_peer(name));
        known.ok_or_else(|| error::site::unknown_peer(&self.name, name))
    }

    fn status(&self, ledger: &Ledger, peer: &str, basis: u64) -> Result<Vec<u8>, Error> {
        if let Some(key) = &*self.unmergeable.lock() {
            return Err(key.error());
        }
        let status = Status {
            name: self.name.clone(),
            unix_ms: self.clock.unix_millis(),
            databases: self.databases,
            writer: ledger.writer,
            generation: ledger.generation,
            slots: ledger.standing(peer, basis),
            primaries: ledger.primaries.clone(),
            terms: ledger.terms.clone(),
        };
        Ok(status.to_bytes())
    }
}
