//! The executor's part of `CLIENT TRACKING`: it records the keys that a command has read, and keeps the table within its limit.
//! `clients/tracking.rs` describes the protocol.

use std::sync::atomic::Ordering;

use command::row::Row;
use command::traits::Traits;
use engine::lease::Taken;
use keyspace::ShardId;
use pubsub::Push;
use resp::args::Args;
use session::{Client, Flag, Tracks, Waiting};

use super::{Executor, OwnTask};

/// A client with so much unread output hears no single keys any more.
const MOST_UNREAD: usize = 4 << 20;

/// So many keys are forgotten at once by the clock or when the limit is lowered: nobody waits for long.
const EACH_TICK: usize = 10_000;

impl Executor<'_> {
    /// A client that keeps copies has run a command that reads: the keys are remembered under the locks under which they were
    /// read. The operation is not committed yet, or was just now.
    pub(crate) fn remember(&mut self, client: &Client, tracks: &Tracks, row: &Row, args: &Args<'_>) {
        let remembers = tracks.remembers();
        if matches!(client.waiting, Waiting::Keys(_)) {
            client.info.set(Flag::Remembers, remembers);
        }
        // What a script reads is remembered command by command.
        if !remembers || row.is(Traits::RUNS_SCRIPT) {
            return;
        }
        let max = self.seen.latest().config.clients.tracking_table_max_keys;
        let map = self.server.engine.map;
        let (lease, random) = (&mut self.lease, &mut self.random);
        let (tracker, mut gone) = (self.server.tracker(self.counters), Vec::new());
        for at in row.keys_of(args).into_iter().flatten() {
            let name = args.at(at.index as usize);
            if let Some(shard) = lease.shard_mut(map.of_key(name)) {
                tracker.note(shard, name, client.info.id, max, &mut || random.draw(), &mut gone);
            }
        }
        gone.iter().for_each(|changed| tracker.tell_readers(changed, 0, 0));
    }

    /// The command of a client that keeps copies is over: it hears what that has changed.
    pub(crate) fn end_tracked(&mut self, client: &mut Client) {
        client.is_deaf = false;
        let last = client.info.last_command.load(Ordering::Relaxed) as u16;
        let is_about_clients = self.server.registry.row(command::registry::RowId(last)).parent() == Some("client");
        if let Some(tracks) = &mut client.tracks
            && client.multi.is_none()
            && !is_about_clients
        {
            tracks.caching = false;
        }
        if matches!(client.waiting, Waiting::No) && self.server.clients.owed(self.counters).has_any() {
            crate::run::subscriptions::hear_now(self, client);
        }
    }

    /// Forgets tracked keys by the clock: those beyond the limit, or all once no client has tracking on.
    pub(crate) fn trim_tracked(&mut self) {
        let max = match self.control().config.clients.tracking_table_max_keys {
            _ if !self.server.clients.tracking.has_clients() => 0,
            0 => u64::MAX,
            max => max,
        };
        let paused = self.server.life.switches.cron_paused.is_on();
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
        let (tracker, mut gone) = (self.server.tracker(self.counters), Vec::new());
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
        gone.iter().for_each(|changed| tracker.tell_readers(changed, 0, 0));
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
        let push = executor.server.clients.tracking.all_changed();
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
