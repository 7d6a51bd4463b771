//! CLIENT TRACKING: clients that keep copies of keys hear when these are of no use any more.
//!
//! ```text
//!   a read ─► under the key's name in its shard (`keyspace::Tracked`) ─┐  the key changes
//!   BCAST ──► prefixes, here                                          ─┴─► the client's line ─► it, or who hears in its place
//! ```
//!
//! A message is in the line of its reader before the operation that has caused it lets go of the key, and after the reply to whatever the
//! reader has read before; so nobody keeps an old copy for good. The reader of a key whose own command changes it hears that behind
//! the reply. Changes under prefixes are told once a turn, all keys together.
//!
//! A client that does not read what it hears is told once that all copies are old, and then nothing until it has read something:
//! what waits for it does not grow without end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use engine::Engine;
use engine::control::Published;
use keyspace::{Changes, Shard};
use parking_lot::Mutex;
use platform::Host;
use session::pubsub::{Push, Unheard, What};
use session::{Choice, Client, ClientInfo, Flag};
use structures::hash::Map;
use structures::trim::Trim;

use super::Clients;
use super::owed::{Changed, Owed};
use crate::control::Control;

/// So many names give way at most when one read has found the table too full.
const EACH_READ: usize = 16;

/// The memory of a prefix apart from its name, if no other client has it.
const PREFIX_BYTES: usize = 200;

/// Names of keys that have changed, each with the client that has done it.
type Keys<'k> = Vec<(&'k [u8], u64)>;

/// Who hears of which prefixes.
#[derive(Default)]
struct Prefixes {
    clients: Map<Arc<[u8]>, Vec<Arc<ClientInfo>>>,
    /// How many prefixes there are of each length, so that a key is looked up once a length.
    lengths: BTreeMap<usize, usize>,
}

impl Prefixes {
    /// The prefixes of a key.
    fn of(&self, name: &[u8]) -> impl Iterator<Item = &Arc<[u8]>> {
        let lengths = self.lengths.range(..=name.len());
        lengths.filter_map(move |(length, _)| Some(self.clients.get_key_value(&name[..*length])?.0))
    }
}

/// What a server knows of clients that keep copies.
#[derive(Default)]
pub struct Tracking {
    clients: AtomicUsize,
    prefixes: Mutex<Prefixes>,
    /// Bytes of messages that have not been sent.
    unheard: Unheard,
}

impl Tracking {
    /// How many prefixes there are.
    pub fn prefixes(&self) -> usize {
        self.prefixes.lock().clients.len()
    }

    /// Whether any client has tracking on.
    pub(crate) fn has_clients(&self) -> bool {
        self.clients.load(Ordering::SeqCst) > 0
    }

    /// The bytes of invalidation messages that have not been sent.
    pub(super) fn unsent_bytes(&self) -> u64 {
        self.unheard.load(Ordering::Relaxed)
    }

    /// The message that invalidates all keys.
    pub(crate) fn all_changed(&self) -> Arc<Push> {
        Push::all_changed(&self.unheard)
    }

    fn join(&self, engine: &Engine, info: &Arc<ClientInfo>, prefix: &[u8]) -> Arc<[u8]> {
        let mut prefixes = self.prefixes.lock();
        let Prefixes { clients, lengths } = &mut *prefixes;
        let name = match clients.get_key_value(prefix) {
            Some((name, _)) => name.clone(),
            None => {
                *lengths.entry(prefix.len()).or_default() += 1;
                prefix.into()
            }
        };
        clients.entry(name.clone()).or_default().push(info.clone());
        engine.tell_all(true);
        name
    }

    fn leave(&self, engine: &Engine, id: u64, prefix: &[u8]) {
        let mut prefixes = self.prefixes.lock();
        let Prefixes { clients, lengths } = &mut *prefixes;
        let Some(list) = clients.get_mut(prefix) else { return };
        list.retain(|info| info.id != id);
        if list.is_empty() {
            clients.remove(prefix);
            clients.trim();
            if let Some(count) = lengths.get_mut(&prefix.len()) {
                *count -= 1;
                if *count == 0 {
                    lengths.remove(&prefix.len());
                }
            }
        }
        engine.tell_all(!clients.is_empty());
    }
}

/// What CLIENT TRACKING ON asks for.
#[derive(Default)]
pub struct Wish<'w> {
    /// Who is to hear in the client's place; 0 if nobody is.
    pub redirect: u64,
    /// It wants to hear of all changes under prefixes.
    pub broadcast: bool,
    /// Which; the empty one if none is named.
    pub prefixes: Vec<&'w [u8]>,
    /// Which of the keys that it reads count.
    pub choice: Choice,
    /// It does not want to hear of its own changes.
    pub no_loop: bool,
}

/// Records what clients read, and sends them invalidations, on behalf of one executor.
#[derive(Clone, Copy)]
pub struct Tracker<'s> {
    pub clients: &'s Clients,
    pub(crate) owed: &'s Owed,
    pub engine: &'s Engine,
    pub control: &'s Published<Control>,
    pub host: &'s dyn Host,
}

impl Tracker<'_> {
    /// Begins to tell a client, or changes what it is told.
    pub fn begin(&self, client: &mut Client, wish: Wish<'_>) {
        let info = client.info.clone();
        if client.tracks.is_none() {
            self.clients.tracking.clients.fetch_add(1, Ordering::SeqCst);
        }
        let tracks = client.tracks.get_or_insert_default();
        tracks.choice = wish.choice;
        info.redirect.store(wish.redirect, Ordering::Relaxed);
        for (flag, on) in
            [(Flag::BrokenRedirect, false), (Flag::NoLoop, wish.no_loop), (Flag::Broadcast, wish.broadcast)]
        {
            info.set(flag, on);
        }
        info.set(Flag::Tracking, true);
        if wish.broadcast {
            let known = tracks.prefixes.get_or_insert_default();
            let named = if wish.prefixes.is_empty() { vec![&b""[..]] } else { wish.prefixes };
            for prefix in named {
                if !known.contains(prefix) {
                    known.insert(self.clients.tracking.join(self.engine, &info, prefix));
                    info.register(PREFIX_BYTES + prefix.len());
                }
            }
        }
    }

    /// A client keeps no copies any more, or is gone. What it has read is forgotten when it changes.
    pub fn end(&self, client: &mut Client) {
        let Some(tracks) = client.tracks.take() else { return };
        self.clients.tracking.clients.fetch_sub(1, Ordering::SeqCst);
        for flag in [Flag::Tracking, Flag::Broadcast, Flag::BrokenRedirect, Flag::NoLoop, Flag::Remembers] {
            client.info.set(flag, false);
        }
        for prefix in tracks.prefixes.iter().flatten() {
            self.clients.tracking.leave(self.engine, client.info.id, prefix);
            client.info.deregister(PREFIX_BYTES + prefix.len());
        }
    }

    /// Notes that a client has read a key, and lets others give way if there are too many.
    pub fn note(
        &self,
        shard: &mut Shard,
        name: &[u8],
        reader: u64,
        max: u64,
        coin: &mut impl FnMut() -> u64,
        gone: &mut Vec<keyspace::Changed>,
    ) {
        let tracked = &mut shard.watched.tracked;
        tracked.add(name, reader, |id| self.clients.connected.get(id).is_some());
        for _ in 0..EACH_READ {
            if max == 0 || tracked.total() as u64 <= max {
                break;
            }
            gone.extend(tracked.take_any(coin()));
        }
    }

    /// Remembers what a blocked client has read that was served just now.
    pub(crate) fn remember_served(&self, info: &ClientInfo, name: &[u8], shard: &mut Shard, max: u64) {
        let mut gone = Vec::new();
        self.note(shard, name, info.id, max, &mut || self.host.entropy(), &mut gone);
        gone.iter().for_each(|changed| self.tell_readers(changed, 0, 0));
    }

    /// Tells who has to hear of an operation's changes, which are in the journal up to `offset`. `actor`: the client that has made them, or 0.
    pub fn tell(&self, changes: Changes, offset: u64, actor: u64) {
        if changes.all {
            self.tell_all(offset);
        }
        changes.keys.iter().for_each(|changed| self.tell_readers(changed, offset, actor));
        if self.engine.tells_all() {
            let told =
                changes.keys.into_iter().map(|changed| (changed.name, if changed.by_itself { 0 } else { actor }));
            if self.owed.note_changed(told, offset) {
                self.broadcast();
            }
        }
    }

    /// Invalidates a key for the clients that have read it.
    pub(crate) fn tell_readers(&self, changed: &keyspace::Changed, offset: u64, actor: u64) {
        if changed.readers.is_empty() {
            return;
        }
        let push = Push::changed(&[&changed.name], &self.clients.tracking.unheard);
        for id in &changed.readers {
            let Some(info) = self.clients.connected.get(*id) else { continue };
            let is_own = *id == actor && !changed.by_itself && info.is(Flag::NoLoop);
            if info.is(Flag::Tracking) && !info.is(Flag::Broadcast) && !is_own {
                self.send(&info, &push, offset);
            }
        }
    }

    /// Databases were emptied or exchanged: whoever keeps copies is told that none is good.
    pub fn tell_all(&self, offset: u64) {
        if !self.clients.tracking.has_clients() {
            return;
        }
        let push = self.clients.tracking.all_changed();
        for info in self.clients.connected.all().iter().filter(|info| info.is(Flag::Tracking)) {
            self.send(info, &push, offset);
        }
    }

    /// Queues the `BCAST` invalidations for this executor's changes.
    pub(crate) fn broadcast(&self) {
        self.broadcast_changes_of(self.owed);
    }

    /// Queues those of all executors, including the ones that have not finished their event loop iteration. Under the global lock,
    /// every earlier write is then reported before the next reply to a tracking client.
    pub fn broadcast_all(&self) {
        self.clients.owed.iter().for_each(|owed| self.broadcast_changes_of(owed));
    }

    /// Sends one message for each prefix, without the names of keys that the recipient's user may not read.
    fn broadcast_changes_of(&self, owed: &Owed) {
        // Locked first, so that `broadcast_all` waits for changes that another thread has taken and not yet queued.
        let prefixes = self.clients.tracking.prefixes.lock();
        let Changed { keys, offset } = owed.take_changed();
        // Of several changes of a key the last one counts.
        let changed: BTreeMap<Arc<[u8]>, u64> = keys.into_iter().collect();
        let control = self.control.load();
        let mut told: BTreeMap<&Arc<[u8]>, Keys<'_>> = BTreeMap::new();
        for (name, actor) in &changed {
            for prefix in prefixes.of(name) {
                told.entry(prefix).or_default().push((name, *actor));
            }
        }
        for (prefix, keys) in told {
            let names: Vec<&[u8]> = keys.iter().map(|(name, _)| *name).collect();
            let actors: BTreeSet<u64> = keys.iter().map(|(_, actor)| *actor).collect();
            let push = Push::changed(&names, &self.clients.tracking.unheard);
            for info in prefixes.clients.get(prefix).into_iter().flatten() {
                let id = control.users.id_of_login(&info.texts.lock().user);
                let Some(user) = id.and_then(|id| control.users.get(id)) else { continue };
                let skips_own = info.is(Flag::NoLoop) && actors.contains(&info.id);
                if !skips_own && (user.is_free() || names.iter().all(|name| user.may_read(name))) {
                    self.send(info, &push, offset);
                    continue;
                }
                let heard =
                    keys.iter().filter(|(name, actor)| !(skips_own && *actor == info.id) && user.may_read(name));
                let others: Vec<&[u8]> = heard.map(|(name, _)| *name).collect();
                if !others.is_empty() {
                    self.send(info, &Push::changed(&others, &self.clients.tracking.unheard), offset);
                }
            }
        }
    }

    /// Puts a message into the line of a client, or of the one that hears in its place.
    fn send(&self, info: &Arc<ClientInfo>, push: &Arc<Push>, offset: u64) {
        let speaks_resp3 = |info: &ClientInfo| info.resp.load(Ordering::Relaxed) == 3;
        let put = |info: &ClientInfo, push: &Arc<Push>| {
            info.line.put(What::Push(push.clone()), offset);
            self.owed.add(&info.listener());
        };
        let redirect = info.redirect.load(Ordering::Relaxed);
        if redirect == 0 {
            // RESP2 has no place for what is no reply.
            if speaks_resp3(info) {
                put(info, push);
            }
            return;
        }
        let is_open = |info: &Arc<ClientInfo>| !info.is(Flag::CloseAfterReply) && !info.is(Flag::CloseAsap);
        match self.clients.connected.get(redirect).filter(is_open) {
            Some(other) if speaks_resp3(&other) || other.is(Flag::PubSub) => put(&other, push),
            Some(_) => {}
            None => {
                info.set(Flag::BrokenRedirect, true);
                if speaks_resp3(info) {
                    put(info, &Push::redirection_broken(redirect, &self.clients.tracking.unheard));
                }
            }
        }
    }
}
