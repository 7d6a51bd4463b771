//! CLIENT TRACKING: clients that keep copies of keys hear when these are of no use any more.
//!
//! ```text
//!   a read ─► under the key's name in its shard (`keyspace::Tracked`) ─┐  the key changes
//!   BCAST ──► prefixes, here                                          ─┴─► the client's line ─► it, or who hears in its place
//! ```
//!
//! A message is in the line of its reader before the unit that has caused it lets go of the key, and after the reply to whatever the
//! reader has read before; so nobody keeps an old copy for good. The reader of a key whose own command changes it hears that behind
//! the reply. Changes under prefixes are told once a turn, all keys together.
//!
//! A client that does not read what it hears is told once that all copies are old, and then nothing until it has read something:
//! what waits for it does not grow without end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use command::row::Row;
use command::traits::Traits;
use engine::lease::Taken;
use keyspace::{Changes, Shard, ShardId};
use parking_lot::Mutex;
use pubsub::{Push, Unheard, What};
use resp::args::Args;
use session::{Choice, Client, ClientCard, Flag, Tracks, Waiting};
use structures::hash::Map;
use structures::trim::Trim;

use crate::clients::owed::Changed;
use crate::run::{Executor, OwnTask};
use crate::server::Server;
use crate::stats::Counters;

/// A client with so much unread output hears no single keys any more.
const MOST_UNREAD: usize = 4 << 20;

/// So many names give way at most when one read has found the table too full.
const EACH_READ: usize = 16;

/// And so many at once by the clock or when the limit is lowered: nobody waits for long.
const EACH_TICK: usize = 10_000;

/// What a prefix costs its client: its name stands once, for all.
const PREFIX_BYTES: usize = 24;

/// Names of keys that have changed, each with the client that has done it.
type Keys<'k> = Vec<(&'k [u8], u64)>;

/// Who hears of which prefixes.
#[derive(Default)]
struct Prefixes {
    clients: Map<Arc<[u8]>, Vec<Arc<ClientCard>>>,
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
    pub unheard: Unheard,
}

impl Tracking {
    /// How many prefixes there are.
    pub fn prefixes(&self) -> usize {
        self.prefixes.lock().clients.len()
    }

    fn join(&self, server: &Server, card: &Arc<ClientCard>, prefix: &[u8]) -> Arc<[u8]> {
        let mut prefixes = self.prefixes.lock();
        let Prefixes { clients, lengths } = &mut *prefixes;
        let name = match clients.get_key_value(prefix) {
            Some((name, _)) => name.clone(),
            None => {
                *lengths.entry(prefix.len()).or_default() += 1;
                prefix.into()
            }
        };
        clients.entry(name.clone()).or_default().push(card.clone());
        server.engine.tell_all(true);
        name
    }

    fn leave(&self, server: &Server, id: u64, prefix: &[u8]) {
        let mut prefixes = self.prefixes.lock();
        let Prefixes { clients, lengths } = &mut *prefixes;
        let Some(list) = clients.get_mut(prefix) else { return };
        list.retain(|card| card.id != id);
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
        server.engine.tell_all(!clients.is_empty());
    }
}

/// What CLIENT TRACKING ON asks for.
#[derive(Default)]
pub(crate) struct Wish<'w> {
    /// Who is to hear in the client's place; 0 if nobody is.
    pub(crate) redirect: u64,
    /// It wants to hear of all changes under prefixes.
    pub(crate) broadcast: bool,
    /// Which; the empty one if none is named.
    pub(crate) prefixes: Vec<&'w [u8]>,
    /// Which of the keys that it reads count.
    pub(crate) choice: Choice,
    /// It does not want to hear of its own changes.
    pub(crate) no_loop: bool,
}

/// Begins to tell a client, or changes what it is told.
pub(crate) fn begin(server: &Server, client: &mut Client, wish: Wish<'_>) {
    let card = client.card.clone();
    if client.tracks.is_none() {
        server.clients.tracking.clients.fetch_add(1, Ordering::SeqCst);
    }
    let tracks = client.tracks.get_or_insert_default();
    tracks.choice = wish.choice;
    card.redirect.store(wish.redirect, Ordering::Relaxed);
    for (flag, on) in [(Flag::BrokenRedirect, false), (Flag::NoLoop, wish.no_loop), (Flag::Broadcast, wish.broadcast)] {
        card.set(flag, on);
    }
    card.set(Flag::Tracking, true);
    if wish.broadcast {
        let known = tracks.prefixes.get_or_insert_default();
        let named = if wish.prefixes.is_empty() { vec![&b""[..]] } else { wish.prefixes };
        for prefix in named {
            if !known.contains(prefix) {
                known.insert(server.clients.tracking.join(server, &card, prefix));
                card.register(PREFIX_BYTES);
            }
        }
    }
}

/// A client keeps no copies any more, or is gone. What it has read is forgotten when it changes.
pub(crate) fn end(server: &Server, client: &mut Client) {
    let Some(tracks) = client.tracks.take() else { return };
    server.clients.tracking.clients.fetch_sub(1, Ordering::SeqCst);
    for flag in [Flag::Tracking, Flag::Broadcast, Flag::BrokenRedirect, Flag::NoLoop, Flag::Remembers] {
        client.card.set(flag, false);
    }
    for prefix in tracks.prefixes.iter().flatten() {
        server.clients.tracking.leave(server, client.card.id, prefix);
        client.card.deregister(PREFIX_BYTES);
    }
}

/// Notes that a client has read a key, and lets others give way if there are too many.
fn note(
    server: &Server,
    shard: &mut Shard,
    name: &[u8],
    reader: u64,
    max: u64,
    coin: &mut impl FnMut() -> u64,
    gone: &mut Vec<keyspace::Changed>,
) {
    let tracked = &mut shard.watched.tracked;
    tracked.add(name, reader, |id| server.clients.cards.get(id).is_some());
    for _ in 0..EACH_READ {
        if max == 0 || tracked.total() as u64 <= max {
            break;
        }
        gone.extend(tracked.take_any(coin()));
    }
}

impl Executor<'_> {
    /// A client that keeps copies has run a command that reads: the keys are remembered under the locks under which they were
    /// read. The unit is not committed yet, or was just now.
    pub(crate) fn remember(&mut self, client: &Client, tracks: &Tracks, row: &Row, args: &Args<'_>) {
        let remembers = tracks.remembers();
        if matches!(client.waiting, Waiting::Keys(_)) {
            client.card.set(Flag::Remembers, remembers);
        }
        // What a script reads is remembered command by command.
        if !remembers || row.is(Traits::RUNS_SCRIPT) {
            return;
        }
        let max = self.seen.latest().config.clients.tracking_table_max_keys;
        let map = self.server.engine.map;
        let (lease, random) = (&mut self.lease, &mut self.random);
        let mut gone = Vec::new();
        for at in row.keys_of(args).into_iter().flatten() {
            let name = args.at(at.index as usize);
            if let Some(shard) = lease.shard_mut(map.of_key(name)) {
                note(self.server, shard, name, client.card.id, max, &mut || random.draw(), &mut gone);
            }
        }
        gone.iter().for_each(|changed| tell_readers(self.server, self.counters, changed, 0, 0));
    }

    /// The command of a client that keeps copies is over: it hears what that has changed.
    pub(crate) fn end_tracked(&mut self, client: &mut Client) {
        client.is_deaf = false;
        let last = client.card.last_command.load(Ordering::Relaxed) as u16;
        let is_about_clients = self.server.registry.row(command::registry::RowId(last)).parent() == Some("client");
        if let Some(tracks) = &mut client.tracks
            && client.multi.is_none()
            && !is_about_clients
        {
            tracks.caching = false;
        }
        if matches!(client.waiting, Waiting::No) && self.counters.owed.has_any() {
            crate::run::subscriptions::hear_now(self, client);
        }
    }

    /// Forgets tracked keys by the clock: those beyond the limit, or all once no client has tracking on.
    pub(crate) fn trim_tracked(&mut self) {
        let max = match self.control().config.clients.tracking_table_max_keys {
            _ if self.server.clients.tracking.clients.load(Ordering::SeqCst) == 0 => 0,
            0 => u64::MAX,
            max => max,
        };
        let paused = self.server.life.switches.cron_paused.load(Ordering::Relaxed);
        if paused || self.server.engine.tracked().keys() as u64 <= max {
            return;
        }
        let mut attempt = self.new_attempt(OwnTask::InPassing);
        if self.lease.enter(&mut attempt) != Taken::Yes {
            return;
        }
        self.drop_tracked(max);
        self.lease.release();
    }

    /// The same at once. The lease has entered; shards that others have are passed over.
    pub(crate) fn drop_tracked(&mut self, max: u64) {
        let shards = self.server.engine.map.shards();
        let mut gone = Vec::new();
        let mut found = true;
        while found && gone.len() < EACH_TICK {
            found = false;
            let first = self.random.below(shards);
            for n in 0..shards {
                let id = ShardId(((first + n) % shards) as u16);
                let too_many = (self.server.engine.tracked().keys() as u64).saturating_sub(max) as usize;
                if too_many == 0 {
                    break;
                }
                if !self.lease.try_take(id) {
                    continue;
                }
                let Some(shard) = self.lease.shard_mut(id) else { continue };
                let share = too_many.div_ceil(shards).min(EACH_TICK / shards + 1);
                let random = &mut self.random;
                let some = (0..share).map_while(|_| shard.watched.tracked.take_any(random.draw()));
                let before = gone.len();
                gone.extend(some);
                found |= gone.len() > before;
            }
        }
        gone.iter().for_each(|changed| tell_readers(self.server, self.counters, changed, 0, 0));
    }
}

/// Remembers what a blocked client has read that was served just now.
pub(crate) fn remember_served(
    server: &Server,
    by: &Counters,
    card: &ClientCard,
    name: &[u8],
    shard: &mut Shard,
    max: u64,
) {
    let mut gone = Vec::new();
    note(server, shard, name, card.id, max, &mut || server.host.entropy(), &mut gone);
    gone.iter().for_each(|changed| tell_readers(server, by, changed, 0, 0));
}

/// Tells who has to hear of a unit's changes, which are in the journal up to `offset`. `actor`: the client that has made them, or 0.
pub(crate) fn tell(server: &Server, by: &Counters, changes: Changes, offset: u64, actor: u64) {
    if changes.all {
        tell_all(server, by, offset);
    }
    changes.keys.iter().for_each(|changed| tell_readers(server, by, changed, offset, actor));
    if server.engine.tells_all() {
        let told = changes.keys.into_iter().map(|changed| (changed.name, if changed.by_itself { 0 } else { actor }));
        if by.owed.note_changed(told, offset) {
            broadcast(server, by);
        }
    }
}

fn tell_readers(server: &Server, by: &Counters, changed: &keyspace::Changed, offset: u64, actor: u64) {
    if changed.readers.is_empty() {
        return;
    }
    let push = Push::changed(&[&changed.name], &server.clients.tracking.unheard);
    for id in &changed.readers {
        let Some(card) = server.clients.cards.get(*id) else { continue };
        let is_own = *id == actor && !changed.by_itself && card.is(Flag::NoLoop);
        if card.is(Flag::Tracking) && !card.is(Flag::Broadcast) && !is_own {
            send(server, by, &card, &push, offset);
        }
    }
}

/// Databases were emptied or exchanged: whoever keeps copies is told that none is good.
pub(crate) fn tell_all(server: &Server, by: &Counters, offset: u64) {
    if server.clients.tracking.clients.load(Ordering::SeqCst) == 0 {
        return;
    }
    let push = Push::all_changed(&server.clients.tracking.unheard);
    for card in server.clients.cards.all().iter().filter(|card| card.is(Flag::Tracking)) {
        send(server, by, card, &push, offset);
    }
}

/// Tells those who hear of prefixes what has changed in this turn: one message for each prefix, without the names of keys
/// that their user may not read.
pub(crate) fn broadcast(server: &Server, by: &Counters) {
    let Changed { keys, offset } = by.owed.take_changed();
    // Of several changes of a key the last one counts.
    let changed: BTreeMap<Arc<[u8]>, u64> = keys.into_iter().collect();
    let control = server.control.load();
    let prefixes = server.clients.tracking.prefixes.lock();
    let mut told: BTreeMap<&Arc<[u8]>, Keys<'_>> = BTreeMap::new();
    for (name, actor) in &changed {
        for prefix in prefixes.of(name) {
            told.entry(prefix).or_default().push((name, *actor));
        }
    }
    for (prefix, keys) in told {
        let names: Vec<&[u8]> = keys.iter().map(|(name, _)| *name).collect();
        let actors: BTreeSet<u64> = keys.iter().map(|(_, actor)| *actor).collect();
        let push = Push::changed(&names, &server.clients.tracking.unheard);
        for card in prefixes.clients.get(prefix).into_iter().flatten() {
            let Some(user) = control.users.named(&card.texts.lock().user) else { continue };
            let skips_own = card.is(Flag::NoLoop) && actors.contains(&card.id);
            if !skips_own && (user.is_free() || names.iter().all(|name| user.may_read(name))) {
                send(server, by, card, &push, offset);
                continue;
            }
            let heard = keys.iter().filter(|(name, actor)| !(skips_own && *actor == card.id) && user.may_read(name));
            let others: Vec<&[u8]> = heard.map(|(name, _)| *name).collect();
            if !others.is_empty() {
                send(server, by, card, &Push::changed(&others, &server.clients.tracking.unheard), offset);
            }
        }
    }
}

/// Puts a message into the line of a client, or of the one that hears in its place.
fn send(server: &Server, by: &Counters, card: &Arc<ClientCard>, push: &Arc<Push>, offset: u64) {
    let speaks_resp3 = |card: &ClientCard| card.resp.load(Ordering::Relaxed) == 3;
    let put = |card: &ClientCard, push: &Arc<Push>| {
        card.line.put(What::Push(push.clone()), offset);
        by.owed.add(server, &card.listener());
    };
    let redirect = card.redirect.load(Ordering::Relaxed);
    if redirect == 0 {
        // RESP2 has no place for what is no reply.
        if speaks_resp3(card) {
            put(card, push);
        }
        return;
    }
    let is_open = |card: &Arc<ClientCard>| !card.is(Flag::CloseAfterReply) && !card.is(Flag::CloseAsap);
    match server.clients.cards.get(redirect).filter(is_open) {
        Some(other) if speaks_resp3(&other) || other.is(Flag::PubSub) => put(&other, push),
        Some(_) => {}
        None => {
            card.set(Flag::BrokenRedirect, true);
            if speaks_resp3(card) {
                put(card, &Push::redirection_broken(redirect, &server.clients.tracking.unheard));
            }
        }
    }
}

/// Gives a client a message, unless it speaks another protocol by now.
pub(crate) fn hear(executor: &mut Executor<'_>, client: &mut Client, push: &Push, offset: u64) {
    if !client.out.is_resp3() && !client.is_subscribed() {
        return;
    }
    executor.hold_output(client, client.out.len(), offset);
    if client.out.len() <= MOST_UNREAD {
        client.out.bytes.link(push.bytes(client.out.proto).clone());
    } else if !std::mem::replace(&mut client.is_deaf, true) {
        let push = Push::all_changed(&executor.server.clients.tracking.unheard);
        client.out.bytes.link(push.bytes(client.out.proto).clone());
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Node, Peer};

    fn invalidates(names: &[&str]) -> String {
        let names: String = names.iter().map(|name| format!("${}\r\n{name}\r\n", name.len())).collect();
        format!(">2\r\n$10\r\ninvalidate\r\n*{}\r\n{names}", names.matches('$').count())
    }

    fn tracker(node: &mut Node, thread: usize, options: &str) -> Peer {
        let client = node.connect_to(thread, "127.0.0.1:7000");
        node.say(client, "HELLO 3");
        assert_eq!(node.say(client, &format!("CLIENT TRACKING ON {options}")), "+OK\r\n");
        client
    }

    #[test]
    fn who_has_read_a_key_hears_once_that_it_has_changed() {
        for (threads, shards) in [(1, 1), (2, 8)] {
            let mut node = Node::with_threads("", threads, shards);
            let writer = node.connect();
            let reader = tracker(&mut node, threads - 1, "");
            node.say(reader, "GET k");
            node.say(writer, "SET k 1");
            node.say(writer, "SET k 2");
            assert_eq!(node.heard(reader), invalidates(&["k"]));
            assert_eq!(node.say(reader, "GET k"), "$1\r\n2\r\n");
            node.say(writer, "FLUSHALL");
            assert_eq!(node.heard(reader), ">2\r\n$10\r\ninvalidate\r\n_\r\n");
            node.say(writer, "SET k 3");
            assert_eq!(node.heard(reader), "", "it has not read it since");
            node.say(reader, "GET k");
            node.say(reader, "CLIENT TRACKING OFF");
            node.say(writer, "SET k 4");
            assert_eq!(node.heard(reader), "");
        }
    }

    #[test]
    fn the_own_change_comes_behind_its_reply_and_before_the_next() {
        let mut node = Node::start("");
        let client = tracker(&mut node, 0, "");
        node.say(client, "GET k");
        node.send(client, b"SET k 1\r\nPING\r\n");
        assert_eq!(node.heard(client), format!("+OK\r\n{}+PONG\r\n", invalidates(&["k"])));
        node.say(client, "GET k");
        node.send(client, b"MULTI\r\nSET k 2\r\nPING\r\nEXEC\r\n");
        let heard = node.heard(client);
        assert!(heard.ends_with(&format!("*2\r\n+OK\r\n+PONG\r\n{}", invalidates(&["k"]))), "{heard}");
        node.say(client, "GET k");
        node.say(client, "CLIENT REPLY OFF");
        assert_eq!(node.say(client, "SET k 3"), invalidates(&["k"]), "what is no reply is sent all the same");
    }

    #[test]
    fn prefixes_are_told_once_a_turn() {
        let mut node = Node::with_threads("", 2, 4);
        let writer = node.connect();
        let all = tracker(&mut node, 1, "BCAST");
        let some = tracker(&mut node, 1, "BCAST PREFIX a: PREFIX b:");
        node.send(writer, b"SET a:1 1\r\nSET a:2 1\r\nSET c 1\r\nSET a:1 2\r\n");
        assert_eq!(node.heard(all), invalidates(&["a:1", "a:2", "c"]));
        assert_eq!(node.heard(some), invalidates(&["a:1", "a:2"]));
        node.close(all);
        node.say(some, "RESET");
        assert_eq!(node.server.clients.tracking.prefixes(), 0);
        assert!(!node.server.engine.tells_all(), "nobody asks any more");
    }

    #[test]
    fn no_loop_spares_only_the_own_changes() {
        let mut node = Node::start("");
        let other = node.connect();
        for mode in ["NOLOOP", "BCAST NOLOOP"] {
            let client = tracker(&mut node, 0, mode);
            node.say(client, "GET a");
            node.say(client, "GET b");
            node.say(client, "SET a 1");
            node.say(other, "SET b 1");
            assert_eq!(node.heard(client), invalidates(&["b"]), "{mode}");
            node.close(client);
        }
    }

    #[test]
    fn another_client_hears_in_its_place() {
        let mut node = Node::start("");
        let (client, writer, listener) = (node.connect(), node.connect(), node.connect());
        node.say(listener, "SUBSCRIBE __redis__:invalidate");
        assert_eq!(node.say(client, &format!("CLIENT TRACKING ON REDIRECT {}", listener.id)), "+OK\r\n");
        assert_eq!(node.say(client, "CLIENT GETREDIR"), format!(":{}\r\n", listener.id));
        node.say(client, "GET k");
        node.say(writer, "SET k 1");
        assert_eq!(node.heard(listener), "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n*1\r\n$1\r\nk\r\n");
        assert_eq!(node.heard(client), "");
        node.say(client, "HELLO 3");
        node.say(client, "GET k");
        node.close(listener);
        node.say(writer, "SET k 2");
        assert_eq!(node.heard(client), format!(">2\r\n$21\r\ntracking-redir-broken\r\n:{}\r\n", listener.id));
        assert!(node.say(client, "CLIENT TRACKINGINFO").contains("broken_redirect"));
    }

    #[test]
    fn a_full_table_forgets_keys_and_says_so() {
        let mut node = Node::with_threads("tracking-table-max-keys 10", 1, 4);
        let client = tracker(&mut node, 0, "");
        for n in 0..100 {
            node.say(client, &format!("GET k{n}"));
        }
        assert_eq!(node.server.engine.tracked().keys(), 10);
        let other = node.connect();
        node.say(other, "CONFIG SET tracking-table-max-keys 3");
        assert_eq!(node.heard(client).matches("invalidate").count(), 7);
        assert!(node.say(other, "INFO stats").contains("tracking_total_keys:3\r\n"));
    }

    #[test]
    fn who_does_not_read_is_told_that_all_is_old() {
        let mut node = Node::start("");
        let writer = node.connect();
        let client = tracker(&mut node, 0, "BCAST");
        let name = "n".repeat(1 << 20);
        for n in 0..20 {
            node.send(writer, format!("SET {name}{n} 1\r\n").as_bytes());
        }
        let unread = node.client(client).map_or(0, |client| client.out.len());
        assert!(unread < super::MOST_UNREAD + (2 << 20), "{unread}");
        assert!(node.heard(client).ends_with(">2\r\n$10\r\ninvalidate\r\n_\r\n"));
        node.say(writer, "SET k 1");
        assert_eq!(node.heard(client), invalidates(&["k"]), "it hears again when it has read");
    }

    #[test]
    fn who_waits_hears_its_reply_first() {
        let mut node = Node::with_threads("", 2, 4);
        let pusher = node.connect();
        let client = tracker(&mut node, 1, "");
        node.say(client, "GET l");
        node.say(client, "BLPOP l 0");
        node.say(pusher, "LPUSH l v");
        let heard = node.heard(client);
        // The push is another's change; taking the element is its own, of a key that it has not read since.
        assert!(heard.starts_with(&invalidates(&["l"])) && heard.ends_with("$1\r\nv\r\n"), "{heard}");
    }
}
