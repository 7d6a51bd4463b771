//! The state that all threads of a node share.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use crate::crdt::{Dot, Header, Root, Stamp, Writer};
use command::context::{Context, Done, Handler, Interceptor, Random};
use command::row::Flags;
use keyspace::shadow::{Note, ROOT};
use keyspace::{DbIndex, Key, ShardId, ShardMap, Space};
use newtypes::{Slot, SlotSet};
use parking_lot::Mutex;
use resp::error::{self, Error};
use value::Limits;

use crate::changes::{Change, ChangeList};
use crate::check::Checks;
use crate::clock::Clock;
use crate::expiry::Pass;
use crate::export::Exporter;
use crate::ledger::{Ledger, Serving};
use crate::outbox::Outbox;
use crate::patches::EditLog;
use crate::reads::Reads;
use crate::receipts::Receipts;
use crate::refusal::refusal;
use crate::report::LinkState;
use crate::shadow;
use crate::splice;
use crate::{BySlot, Layout, MERGE, Settings, Unmergeable, flush, merge, record, visible};

/// One node of an active-active site.
pub struct Site {
    pub(crate) name: String,
    pub(crate) databases: u16,
    pub(crate) map: ShardMap,
    pub(crate) clock: Clock,
    /// When the process started. The files that it has loaded hold no later write.
    pub(crate) started: Stamp,
    /// A copy of the ledger's writer, for commands. It changes only under the global lock.
    writer: AtomicU32,
    /// More copies of what the ledger says. See [`Site::publish_state`].
    serving: AtomicU8,
    /// `serving` has changed since the links last reported it.
    pub(crate) has_new_state: AtomicBool,
    /// A note has come from the present primary, so that is a node of a site.
    has_seen_note: AtomicBool,
    random: Mutex<Random>,
    /// By shard.
    pub(crate) lists: Box<[Mutex<ChangeList>]>,
    pub(crate) edits: Box<[Mutex<EditLog>]>,
    /// The sum over the change lists.
    pub(crate) tombstone_bytes: AtomicUsize,
    /// All peers have acknowledged the direct changes up to this stamp.
    pub(crate) delivered: AtomicU64,
    pub(crate) outbox: Mutex<Outbox>,
    pub(crate) receipts: Mutex<Receipts>,
    pub(crate) reads: Reads,
    pub(crate) checks: Mutex<Checks>,
    pub(crate) expiry_passes: Mutex<BTreeMap<(ShardId, DbIndex), Pass>>,
    pub(crate) is_memory_short: AtomicBool,
    /// No peer can extend an earlier deadline any more, as of the last step of active expiry.
    pub(crate) passed_ms: AtomicI64,
    pub(crate) sent_bytes: AtomicU64,
    pub(crate) dropped_messages: AtomicU64,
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
    /// How many writes have taken the short path; `None` turns it off.
    #[cfg(test)]
    pub(crate) short_writes: Option<AtomicUsize>,
    #[cfg(test)]
    pub(crate) folds: AtomicBool,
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
            return match self.reads.is_open() {
                true => self.reads.watch(ctx, |ctx| record::read(handler, ctx)),
                false => record::read(handler, ctx),
            };
        }
        if self.writer() == Writer::NONE {
            return Err(error::common::READONLY.into());
        }
        if ctx.row.fullname == MERGE.name {
            return merge::merge(self, ctx);
        }
        if flush::is_flush(ctx.row) {
            return flush::flush(self, ctx);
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
            started: Stamp::from_micros(clock.unix_micros()),
            clock: Clock::new(clock),
            writer: AtomicU32::new(Writer::NONE.0),
            random: Mutex::new(Random::new(seed)),
            lists: (0..map.shards()).map(|_| Mutex::default()).collect(),
            edits: (0..map.shards()).map(|_| Mutex::default()).collect(),
            serving: AtomicU8::new(Serving::Open as u8),
            has_new_state: AtomicBool::new(false),
            has_seen_note: AtomicBool::new(false),
            tombstone_bytes: AtomicUsize::new(0),
            delivered: AtomicU64::new(0),
            outbox: Mutex::default(),
            receipts: Mutex::default(),
            reads: Reads::default(),
            checks: Mutex::default(),
            expiry_passes: Mutex::default(),
            is_memory_short: AtomicBool::new(false),
            passed_ms: AtomicI64::new(0),
            sent_bytes: AtomicU64::new(0),
            dropped_messages: AtomicU64::new(0),
            unmergeable: Mutex::default(),
            settings: Mutex::default(),
            links: Mutex::default(),
            awaited: AtomicU64::new(0),
            full_exchanges: AtomicU64::new(0),
            shadow_bytes: AtomicUsize::new(0),
            wakes_on_change: AtomicBool::new(false),
            wake: OnceLock::new(),
            #[cfg(test)]
            short_writes: Some(AtomicUsize::new(0)),
            #[cfg(test)]
            folds: AtomicBool::new(true),
        }
    }

    pub(crate) fn writer(&self) -> Writer {
        Writer(self.writer.load(Ordering::Acquire))
    }

    /// A writer that has not been used.
    pub(crate) fn draw_writer(&self) -> Writer {
        Writer((self.random.lock().draw() as u32).max(1))
    }

    /// What the node does with commands on data.
    pub fn serving(&self) -> Serving {
        let all = [Serving::Open, Serving::Unconfirmed, Serving::Waiting, Serving::Refilling];
        all[usize::from(self.serving.load(Ordering::Acquire))]
    }

    /// Whether edited JSON documents are folded. Only tests turn that off, to get their oracle and the documents of old files.
    pub(crate) fn folds(&self) -> bool {
        cfg_select! {
            test => self.folds.load(Ordering::Relaxed),
            _ => true,
        }
    }

    /// Copies from the ledger what commands read without a lock.
    pub(crate) fn publish_state(&self, ledger: &mut Ledger) {
        let is_forced = self.settings.lock().serves_stale_data;
        let serving = if is_forced { Serving::Open } else { ledger.serving(self.clock.monotonic_ms()) };
        if self.serving.swap(serving as u8, Ordering::AcqRel) != serving as u8 {
            self.has_new_state.store(true, Ordering::Release);
            self.wake_links();
        }
    }

    pub(crate) fn wake_links(&self) {
        if let Some(wake) = self.wake.get() {
            wake();
        }
    }

    /// Adds a change to the list of a shard that the caller holds. See [`ChangeList::push`].
    pub(crate) fn list(&self, shard: ShardId, mut change: Change, previous: Stamp) -> Stamp {
        if self.map.is_by_slot() {
            change.remember_slot();
        }
        let delivered = Stamp(self.delivered.load(Ordering::Relaxed));
        let stamp = self.edit_list(shard, |list| list.push(change, previous, delivered));
        self.note_change();
        stamp
    }

    /// See [`Change::is_direct`]. The message is merged at `now`.
    pub(crate) fn is_direct(&self, key: &[u8], header: &Header, now: Stamp) -> bool {
        // Receipts say nothing about a message that was delayed on an earlier connection.
        let is_late = |born| self.ledger.lock().vector.covers(key, Dot { born, writer: header.sender });
        header.direct.is_some_and(|sent| sent < now && !is_late(sent))
    }

    /// Adds or removes changes.
    pub(crate) fn edit_list<R>(&self, shard: ShardId, edit: impl FnOnce(&mut ChangeList) -> R) -> R {
        let mut list = self.lists[shard.index()].lock();
        let (before, result) = (list.tombstone_bytes(), edit(&mut list));
        if list.tombstone_bytes() != before {
            self.tombstone_bytes.fetch_add(list.tombstone_bytes().wrapping_sub(before), Ordering::Relaxed);
        }
        result
    }

    /// The links have something to send.
    pub(crate) fn note_change(&self) {
        if self.wakes_on_change.load(Ordering::SeqCst) && self.wakes_on_change.swap(false, Ordering::SeqCst) {
            self.wake_links();
        }
    }

    /// Sets the directives that can change.
    pub fn configure(&self, settings: Settings) {
        let mut ledger = self.ledger.lock();
        ledger.configure(settings.peers.iter().map(|(name, _)| name.clone()).collect());
        *self.settings.lock() = Arc::new(settings);
        self.publish_state(&mut ledger);
        self.wake_links();
    }

    /// The node has started as a primary, and asks its peers whether its data are current.
    pub fn start(&self) {
        let mut ledger = self.ledger.lock();
        ledger.refill.start(self.clock.monotonic_ms());
        self.publish_state(&mut ledger);
    }

    /// The node has a new link to a primary, or none.
    pub fn change_primary(&self) {
        self.has_seen_note.store(false, Ordering::Relaxed);
    }

    /// The primary has sent a write without notes. A node of a site does so only for what stays within the site.
    pub fn note_plain_write(&self) {
        if !self.has_seen_note.load(Ordering::Relaxed) {
            let mut ledger = self.ledger.lock();
            ledger.is_untracked |= !ledger.terms.is_empty();
        }
    }

    /// Sets what the node serves as a primary; `None` on a replica and while loading. The caller holds the global lock.
    pub fn set_layout(&self, layout: Option<Layout>) {
        let mut ledger = self.ledger.lock();
        match layout {
            Some(layout) if ledger.writer != Writer::NONE => ledger.change_layout(layout, self.clock.monotonic_ms()),
            layout => self.begin_term(&mut ledger, layout),
        }
        self.publish_state(&mut ledger);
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
            (0..self.lists.len() as u16).for_each(|id| drop(self.edit_list(ShardId(id), std::mem::take)));
            self.edits.iter().for_each(|log| log.lock().trim(Stamp::END));
            *self.checks.lock() = Checks::default();
        }
        if let Some(layout) = layout {
            ledger.may_adopt |= ledger.terms.is_empty() || ledger.site != self.name;
            ledger.activate(self.draw_writer(), layout);
        }
        self.passed_ms.store(0, Ordering::Relaxed);
        self.writer.store(ledger.writer.0, Ordering::Release);
    }

    /// The note with this node's state, for a snapshot. The caller holds the global lock.
    pub fn state_note(&self) -> Vec<u8> {
        let mut ledger = self.ledger.lock();
        ledger.note_quiescence(self.clock.tick());
        Note::state(&ledger.save(self.clock.latest()))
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
        self.publish_state(&mut ledger);
    }

    /// Applies a note from a journal. `space` holds the shard of its key.
    pub fn apply_note(&self, space: &mut Space<'_>, note: &Note<'_>, limits: &Limits) {
        if !self.has_seen_note.load(Ordering::Relaxed) {
            self.has_seen_note.store(true, Ordering::Relaxed);
        }
        match note {
            Note::State(state) => self.restore(Some(state)),
            // The primary has reset the slot when it began to migrate. A replica may not have heard of that.
            // If the shadow is gone already, the key has stayed: up to 0.9.0, this note followed each `shadow::removal`.
            Note::Remove(key) if self.writer() == Writer::NONE && space.shadow(&space.key(key)).is_some() => {
                self.ledger.lock().reset(&BySlot::only(Slot::of(key)))
            }
            Note::Splice(key, name, splice) => {
                let key = space.key(key);
                match space.shadow(&key).and_then(|shadow| shadow.get(name)).map(|old| splice::apply(old, splice)) {
                    Some(Some(new)) => space.set_shadow_field(&key, name, Some(&new), limits),
                    // An earlier record was skipped, so the shadow no longer describes the key.
                    Some(None) => self.ledger.lock().is_untracked = true,
                    None => {}
                }
            }
            Note::Remove(_) | Note::Update(..) => {}
        }
        shadow::apply_note(space, note, limits);
    }

    /// The keys of these slots were dropped without tombstones.
    pub fn forget_slots(&self, slots: &SlotSet) {
        let ranges = slots.ranges().into_iter().map(|(first, last)| (first, last, true));
        let (mut ledger, slots) = (self.ledger.lock(), BySlot::of_ranges(ranges, false));
        ledger.note_left(&slots);
        ledger.reset(&slots);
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
        self.ledger.lock().note_left(&BySlot::only(Slot::of(key.bytes)));
        let header = Header { sender: self.writer(), ..Header::default() };
        let exporter =
            Exporter { header, acknowledged: Stamp::NEVER, patcher: None, ended: None, max_bytes: usize::MAX, limits };
        let (names, mut message) = (shadow::names(space, key), Vec::new());
        exporter.encode(space, key, &names, &mut message).map(|_| message)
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

    pub(crate) fn peer<'n>(&self, ledger: &Ledger, name: &'n [u8]) -> Result<&'n str, Error> {
        let known = std::str::from_utf8(name).ok().filter(|name| ledger.is_peer(name));
        known.ok_or_else(|| error::site::unknown_peer(&self.name, name))
    }

    /// What keeps the links down in both directions.
    pub(crate) fn obstacle(&self, ledger: &Ledger) -> Option<Error> {
        self.unmergeable
            .lock()
            .as_ref()
            .map(Unmergeable::error)
            .or(ledger.is_untracked.then_some(error::site::UNTRACKED))
    }
}
