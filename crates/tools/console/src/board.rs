//! Everything that is known of the servers: a machine that takes in what they answer, and touches no socket.
//!
//! ```text
//!   probes (watch.rs) ──what a server said──► Board::take ──► nodes, slots, timeline ──► view.rs, explain.rs
//!                     ◄──who else there is───
//! ```
//!
//! A server is known by its *place*, the address at which it is asked. Others may know it by another one (a name, an address inside
//! of a container): then that is an alias.

use std::collections::BTreeMap;

use client::Address;
use discovery::{Fields, Kind};
use inspect::access::Failure;
use inspect::doctor::Verdict;
use inspect::group;
use inspect::picture::Server;

use crate::colours::Colours;
use crate::error::explain_failure;
use crate::node::{Node, Role, State};
use crate::slots::Slots;
use crate::timeline::{self, Belief, TakeOver, Timeline, Weight, seconds};

/// Servers that are followed at most.
const MOST: usize = 250;

/// How long a server that is gone and that nobody knows any more is still shown.
const FORGET: u64 = 60_000;

/// How long after a change of roles a change of slots is taken for its part.
const AFTERMATH: u64 = 10_000;

/// What follows from a round.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct News {
    /// Servers that are to be asked, too.
    pub found: Vec<Address>,
    /// This one need not be asked any more: it is gone, or somebody that we know under another address.
    pub is_over: bool,
}

#[derive(Default)]
pub struct Board {
    pub nodes: BTreeMap<String, Node>,
    aliases: BTreeMap<String, String>,
    /// The address that the console was started with, and its node once that is no longer shown.
    first: Option<Address>,
    departed: Option<Node>,
    pub slots: Slots,
    slots_at: u64,
    pub colours: Colours,
    /// When a server became primary last.
    promoted: BTreeMap<String, u64>,
    /// For each former primary, the replica that was promoted in its place, and has not restarted as a primary.
    successors: BTreeMap<String, String>,
    /// The promotions of the last minute that have not replaced their primary, with their times.
    detached: Vec<(u64, TakeOver)>,
    pub timeline: Timeline,
    /// Whether servers were found beyond the limit.
    pub is_partial: bool,
    /// `None` until the checks of `doctor` have run once.
    pub verdict: Option<Verdict>,
}

impl Board {
    /// Follows a server from now on, unless it is known; whether it was new.
    pub fn follow(&mut self, now: u64, address: &Address) -> bool {
        self.first.get_or_insert_with(|| address.clone());
        let place = self.place(address);
        if let Some(node) = self.nodes.get_mut(&place) {
            node.mentioned = now;
            return false;
        }
        if self.nodes.len() >= MOST {
            self.is_partial = true;
            return false;
        }
        self.nodes.insert(place, Node::new(address.clone(), now));
        true
    }

    /// The server that the console was started with.
    pub fn given(&self) -> Option<&Node> {
        self.nodes.get(&self.place(self.first.as_ref()?)).or(self.departed.as_ref())
    }

    /// Where a server is asked that has this address.
    pub fn place(&self, address: &Address) -> String {
        let address = address.to_string();
        self.aliases.get(&address).cloned().unwrap_or(address)
    }

    pub fn place_of(&self, host: &str, port: u16) -> String {
        self.place(&Address::tcp(host, port))
    }

    /// How many bytes and seconds a replica is behind its primary, in the eyes of that.
    pub fn lag(&self, replica: &Node) -> Option<(u64, u64)> {
        let Role::Replica(of) = &replica.role else { return None };
        let primary = self.nodes.get(of).filter(|primary| primary.is_up())?;
        let link = primary.server.info.replicas().find(|link| self.place(&link.address) == replica.place)?;
        Some((primary.server.info.offset().saturating_sub(link.offset?), link.lag_seconds))
    }

    /// Applies a reading, which may be a failure.
    pub fn take(&mut self, now: u64, server: Server, has_details: bool) -> News {
        let place: &str = &server.address.to_string();
        let Some(node) = self.nodes.get_mut(place) else { return News { is_over: true, ..News::default() } };
        if let Some(why) = server.failure() {
            self.lose(now, place, why);
            self.note_failovers(now);
            return News { is_over: self.forget(now, place), ..News::default() };
        }
        let listed = server.listed_address();
        if let Some(member) = listed.as_ref().filter(|_| group::is_embedded_sentinel(&server.info)) {
            self.merge(place, member.to_string());
            return News { found: Vec::from_iter(self.follow(now, member).then(|| member.clone())), is_over: true };
        }
        let run = server.info.text("run_id");
        let is_first = node.server.info.is_empty();
        if is_first && !run.is_empty() {
            let twin =
                self.nodes.values().find(|other| other.place != place && other.server.info.text("run_id") == run);
            match twin.map(|twin| twin.place.clone()) {
                // The other address may be a group port, which leads to another server after a failover.
                Some(twin) if listed.as_ref() == Some(&server.address) => self.merge(&twin, place.to_owned()),
                Some(twin) => {
                    self.merge(place, twin);
                    return News { is_over: true, ..News::default() };
                }
                None => {}
            }
        }
        let take_over = self.note_changes(now, place, &server.info);
        let role = self.role(&server.info);
        let Some(node) = self.nodes.get_mut(place) else { return News::default() };
        if role == Role::Primary {
            // A replica that was promoted beside a running primary is a copy, and another process may have other data.
            let is_new = node.server.info.text("run_id") != server.info.text("run_id");
            self.successors.retain(|old, new| old != place && !(is_new && new == place));
        }
        node.take(now, server);
        (node.role, node.mentioned, node.state) = (role, now, State::Up);
        if has_details {
            node.keep_details();
        }
        self.note_lag(place);
        self.note_beliefs(now, place);
        if let Some(it) = take_over {
            self.timeline.detach(now, &it);
            let it = TakeOver { elections: self.elections(place), patience: self.patience(&it.old), ..it };
            self.detached.push((now, it));
        }
        self.note_failovers(now);
        self.note_slots(now);
        News { found: self.neighbours(now, place), is_over: false }
    }

    /// A promotion is a failover if the old primary has not answered since, or has been replaced. A later reading may show that.
    fn note_failovers(&mut self, now: u64) {
        for (at, it) in std::mem::take(&mut self.detached) {
            let seen = self.nodes.get(&it.old).filter(|old| !old.is_up() && old.seen <= at).map(|old| old.seen);
            if seen.is_some() || self.has_replaced(&it.new, &it.old) {
                self.timeline.take_over(at, TakeOver { seen, ..it });
            } else if now.saturating_sub(at) < FORGET {
                self.detached.push((at, it));
            }
        }
    }

    /// Whether `old` replicates `new`, or a group, a cluster or the Sentinels of `old` have made `new` their primary.
    fn has_replaced(&self, new: &str, old: &str) -> bool {
        let is_chosen = |it: &Server| it.is_member() || it.myself().is_some_and(|own| !own.slots.is_empty());
        let names_new = |view: &&Fields| view.address("ip", "port").is_some_and(|it| self.place(&it) == new);
        let has_switched = |sentinel: &Server| {
            let mut of_old = sentinel.instances.iter().filter(|(_, it)| self.place(&it.address) == old);
            of_old.any(|(name, _)| sentinel.watched.iter().filter(names_new).any(|view| view.is("name", name)))
        };
        self.nodes.get(old).is_some_and(|node| matches!(&node.role, Role::Replica(of) if of == new))
            || self.nodes.get(new).is_some_and(|node| is_chosen(&node.server))
            || self.nodes.values().any(|node| has_switched(&node.server))
    }

    /// Makes `place` an alias.
    fn merge(&mut self, place: &str, into: String) {
        self.nodes.remove(place);
        self.aliases.insert(place.to_owned(), into);
    }

    /// The name of the group that lists a server, which need not have answered.
    pub fn group_of(&self, node: &Node) -> Option<&str> {
        let members = self.nodes.values().map(|other| &other.server).filter(|server| server.is_member());
        let mut listing = members.filter(|it| group::list(&it.info).any(|address| self.place(&address) == node.place));
        listing.find_map(|server| server.info.get("group_name"))
    }

    /// The node that has replaced a primary: the leader of its group, or the replica whose promotion was seen.
    pub fn successor(&self, place: &str) -> Option<&str> {
        let group = self.nodes.get(place).and_then(|node| self.group_of(node));
        let leads = |node: &&Node| node.is_up() && node.is_primary() && node.server.info.get("group_name") == group;
        let leader = group.and_then(|_| self.nodes.values().find(leads));
        leader.map(|node| &node.place).or_else(|| self.successors.get(place)).map(String::as_str)
    }

    /// How many elections there were at most until the server at `place` won one: each takes the next epoch. So does a slot that moves,
    /// and each replica of a new cluster has one that no line shows. 0 where nobody counts.
    fn elections(&self, place: &str) -> u64 {
        let Some(own) = self.nodes.get(place).and_then(|node| node.server.myself()) else { return 0 };
        let others = self.nodes.values().flat_map(|node| &node.server.nodes).filter(|other| other.id != own.id);
        own.config_epoch.saturating_sub(others.map(|other| other.config_epoch).max().unwrap_or(0))
    }

    /// How long a server must be silent until it is suspected.
    fn patience(&self, place: &str) -> Option<(&'static str, u64)> {
        let instances = self.nodes.values().flat_map(|node| &node.server.instances);
        let monitored = instances.filter(|(_, it)| self.place(&it.address) == place).map(|(_, it)| &it.fields);
        let mut settings = monitored.chain(self.verdict.iter().flat_map(Verdict::servers).map(|server| &server.config));
        let name = if self.slots.is_cluster() { "cluster-node-timeout" } else { "down-after-milliseconds" };
        settings.find_map(|fields| Some((name, fields.int(name)?.try_into().ok()?)))
    }

    /// Whether something goes on that is worth a closer look.
    pub fn is_uneasy(&self, now: u64) -> bool {
        let is_fresh =
            |node: &Node| matches!(node.state, State::Down { since, .. } if now.saturating_sub(since) < FORGET);
        self.nodes.values().any(is_fresh)
    }

    fn role(&self, info: &Fields) -> Role {
        match info.kind() {
            Some(Kind::Primary) => Role::Primary,
            Some(Kind::Replica) => Role::Replica(info.primary().map_or_default(|it| self.place(&it))),
            Some(Kind::Sentinel) => Role::Sentinel,
            Some(Kind::Proxy) => Role::Proxy,
            None => Role::Unknown,
        }
    }

    fn lose(&mut self, now: u64, place: &str, why: Failure) {
        let Some(node) = self.nodes.get_mut(place) else { return };
        let was = std::mem::replace(&mut node.state, State::New);
        let since = if let State::Down { since, .. } = &was { *since } else { now };
        node.state = State::Down { since, why: why.clone() };
        if was == State::Up {
            let (before, title) = (describe(node, &self.slots), format!("{place} is unreachable"));
            self.timeline.add(now, Weight::Bad, place, title, before, explain_failure(&why));
        }
    }

    /// Whether a server that does not answer is dropped, since nobody knows it any more.
    fn forget(&mut self, now: u64, place: &str) -> bool {
        let Some(node) = self.nodes.get(place) else { return true };
        let is_gone = self.nodes.len() > 1 && now.saturating_sub(node.mentioned) > FORGET;
        let is_known = self.nodes.values().any(Node::is_up);
        if is_gone && is_known {
            let before = describe(node, &self.slots);
            let is_given = self.given().is_some_and(|given| given.place == place);
            self.departed = self.nodes.remove(place).filter(|_| is_given).or(self.departed.take());
            self.is_partial = false;
            let after = "no other node lists it".to_owned();
            self.timeline.add(now, Weight::Note, place, format!("{place} was removed"), before, after);
        }
        is_gone && is_known
    }

    /// Compares what a server was with what it is about to be. The result is told when all that it says is known.
    fn note_changes(&mut self, now: u64, place: &str, info: &Fields) -> Option<TakeOver> {
        let role = self.role(info);
        let node = self.nodes.get(place).filter(|node| !node.server.info.is_empty())?;
        let before = describe(node, &self.slots);
        let mut add = |weight, title: String, before: &str, after: &str| {
            self.timeline.add(now, weight, place, title, before.to_owned(), after.to_owned());
        };
        if info.text("run_id") != node.server.info.text("run_id") {
            let after = format!("uptime {}", seconds(info.number("uptime_in_seconds").saturating_mul(1000)));
            add(Weight::Warning, format!("{place} restarted"), &before, &after);
        } else if let State::Down { since, .. } = node.state {
            let after = format!("after {}", seconds(now.saturating_sub(since)));
            add(Weight::Good, format!("{place} is reachable again"), "unreachable", &after);
        }
        for (field, what) in [
            ("rdb_last_bgsave_status", "RDB save"),
            ("aof_last_write_status", "AOF write"),
            ("aof_last_bgrewrite_status", "AOF rewrite"),
        ] {
            match (node.server.info.text(field), info.text(field)) {
                (old, "err") if old != "err" => {
                    add(Weight::Bad, format!("{place}: {what} failed"), "ok", "error; see the server log");
                }
                ("err", "ok") => add(Weight::Good, format!("{place}: {what} recovered"), "error", "ok"),
                _ => (),
            }
        }
        if let (Role::Replica(_), Role::Replica(of)) = (&node.role, &role) {
            let (old, new) = (node.server.info.text("master_link_status"), info.text("master_link_status"));
            match (old, new) {
                ("up", "down") => {
                    add(
                        Weight::Warning,
                        format!("{place} lost its replication link"),
                        &before,
                        &format!("link to {of} down"),
                    );
                }
                ("down", "up") => {
                    add(Weight::Good, format!("{place} is replicating from {of}"), "link down", "link up");
                }
                _ => (),
            }
        }
        match (&node.role, &role) {
            (Role::Replica(old), Role::Primary) => {
                let old = old.clone();
                self.promoted.insert(place.to_owned(), now);
                self.successors.insert(old.clone(), place.to_owned());
                return Some(TakeOver { new: place.to_owned(), old, before, ..TakeOver::default() });
            }
            (Role::Primary, Role::Replica(of)) => {
                add(Weight::Note, format!("{place} became a replica"), &before, &format!("replica of {of}"));
            }
            (Role::Replica(old), Role::Replica(of)) if old != of => {
                add(Weight::Note, format!("{place} switched to another primary"), &before, &format!("replica of {of}"));
            }
            _ => (),
        }
        None
    }

    /// Adds a replica's lag, which only its primary reports, to its latest sample.
    fn note_lag(&mut self, place: &str) {
        let linked = self.nodes.get(place).filter(|node| node.server.info.is_linked());
        let Some((bytes, _)) = linked.and_then(|node| self.lag(node)) else { return };
        if let Some(sample) = self.nodes.get_mut(place).and_then(|node| node.samples.back_mut()) {
            sample.lag = Some(bytes);
        }
    }

    /// Records which nodes the server at `place` suspects or has marked as failed.
    fn note_beliefs(&mut self, now: u64, place: &str) {
        let Some(node) = self.nodes.get(place) else { return };
        let others = node.server.nodes.iter().filter(|other| !other.has_flag("myself"));
        let cluster = others.map(|other| (self.place_of(&other.host, other.port), Belief::of(&other.flags.join(","))));
        let instances = node.server.instances.iter();
        let sentinel = instances.map(|(_, it)| (self.place(&it.address), Belief::of(it.fields.text("flags"))));
        let beliefs: Vec<_> = cluster.chain(sentinel).collect();
        for (subject, belief) in beliefs {
            self.timeline.believe(now, place, &subject, belief);
        }
    }

    /// Puts the slots together anew, at most once a second.
    fn note_slots(&mut self, now: u64) {
        if now.saturating_sub(self.slots_at) < 900 {
            return;
        }
        self.slots_at = now;
        let place = |node: &cluster_admin::Node| self.place_of(&node.host, node.port);
        let mut slots = Slots::read(&self.nodes, self.given().map_or("", |node| &node.place), &self.slots, place);
        slots.bridge(&self.slots, now);
        for moved in slots.moved_since(&self.slots) {
            let promoted = self.promoted.get(&moved.to).is_some_and(|at| now.saturating_sub(*at) < AFTERMATH);
            if !promoted {
                self.timeline.move_slots(now, moved);
            }
        }
        self.colours.update(&self.nodes, &slots);
        self.slots = slots;
    }

    /// Servers that the one at `place` knows and we do not.
    fn neighbours(&mut self, now: u64, place: &str) -> Vec<Address> {
        let Some(node) = self.nodes.get(place) else { return Vec::new() };
        // The address that a node announces leads to it, even if the console cannot reach that address.
        let announced = node.server.myself().filter(|own| !own.host.is_empty());
        let announced = announced.map(|own| Address::tcp(&own.host, own.port).to_string());
        if let Some(address) = announced.filter(|address| !self.nodes.contains_key(address)) {
            self.aliases.insert(address, place.to_owned());
        }
        let mut addresses = node.server.neighbours();
        // A proxy also names the Sentinel port of a member that is down.
        for member in Vec::from_iter(group::list(&node.server.info)) {
            if let Some(sentinel) = group::sentinel_of(&member) {
                self.merge(&sentinel.to_string(), member.to_string());
            }
        }
        addresses.retain(|address| self.follow(now, address));
        addresses
    }
}

/// What a server is, in a few words.
fn describe(node: &Node, slots: &Slots) -> String {
    match &node.role {
        Role::Primary => match slots.count(&node.place) {
            0 if slots.is_cluster() => "primary without slots".to_owned(),
            0 => "primary".to_owned(),
            count => format!("primary with {}", timeline::slots(count)),
        },
        Role::Replica(of) => format!("replica of {of}"),
        Role::Sentinel => "Sentinel".to_owned(),
        Role::Proxy => "proxy".to_owned(),
        Role::Unknown => String::new(),
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// A reading of `h:port`, with spaces between the fields of INFO.
    pub fn reading(port: u16, info: &str) -> Server {
        let mut server = Server::new(Address::tcp("h", port), String::new());
        server.info = Fields::of_lines(&info.replace(' ', "\n"));
        server
    }

    impl Board {
        pub fn add(&mut self, now: u64, server: Server) -> News {
            self.follow(now, &server.address);
            self.take(now, server, true)
        }
    }

    #[test]
    fn a_member_is_one_node_at_its_listed_address() {
        let member =
            "role:master run_id:a group_state:member group_name:shop group_members:h:1,h:2,h:3 group_address:h:1";
        let mut board = Board::default();
        let sentinel = reading(20_001, "redis_mode:sentinel run_id:s group_server_run_id:a group_address:h:1");
        assert_eq!(board.add(0, sentinel), News { found: vec![Address::tcp("h", 1)], is_over: true });
        for server in [gone(20_003), reading(10_002, member), reading(1, member)] {
            board.add(0, server);
        }
        assert_eq!(Vec::from_iter(board.nodes.keys()), ["h:1", "h:2", "h:3"]);
        assert!(board.nodes.values().all(|node| board.group_of(node) == Some("shop")));
    }

    fn gone(port: u16) -> Server {
        Server { away: Some(Failure::NotListening), ..reading(port, "") }
    }

    fn titles(board: &Board) -> Vec<&str> {
        board.timeline.events.iter().map(|event| event.title.as_str()).collect()
    }

    fn board() -> Board {
        let mut board = Board::default();
        let news = board.add(0, reading(1, "run_id:a role:master slave0:ip=h,port=2,state=online"));
        assert_eq!(news, News { found: vec![Address::tcp("h", 2)], is_over: false });
        let replica = "run_id:b role:slave master_host:h master_port:1 master_link_status:up";
        assert_eq!(board.add(0, reading(2, replica)), News::default());
        board
    }

    #[test]
    fn a_failover_is_seen_from_its_ends() {
        let mut board = board();
        board.add(1000, gone(1));
        board.add(2000, gone(1));
        board.add(3000, reading(2, "run_id:b role:master"));
        board.add(9000, reading(1, "run_id:c role:slave master_host:h master_port:2"));
        assert_eq!(
            titles(&board),
            ["h:1 is unreachable", "Failover: h:2 replaced h:1", "h:1 restarted", "h:1 became a replica"]
        );
        assert_eq!(board.timeline.events[1].before, "replica of h:1");
    }

    #[test]
    fn a_promotion_is_a_failover_only_if_the_primary_gives_way() {
        let primary = || reading(1, "run_id:a role:master");
        let replica = || reading(1, "run_id:a role:slave master_host:h master_port:2");
        let (detached, failover) = ("h:2 was detached from h:1", "Failover: h:2 replaced h:1");
        for (readings, expect) in [
            (vec![(2000, primary())], vec![detached]),
            (vec![(2000, primary()), (3000, gone(1))], vec![detached, "h:1 is unreachable"]),
            (vec![(2 * FORGET, primary()), (3 * FORGET, replica())], vec![detached, "h:1 became a replica"]),
            (vec![(2000, primary()), (3000, replica())], vec!["h:1 became a replica", failover]),
            (vec![(2000, gone(1))], vec!["h:1 is unreachable", failover]),
        ] {
            let mut board = board();
            board.add(1000, reading(2, "run_id:b role:master"));
            readings.into_iter().for_each(|(at, server)| drop(board.add(at, server)));
            assert_eq!(titles(&board), expect);
        }
    }

    #[test]
    fn slots_that_have_moved_are_no_elections() {
        let mut board = board();
        let lines = "b h:2@0 myself,master - 0 0 9 connected 0-5\nc h:3@0 master - 0 0 7 connected 6-9";
        board.nodes.get_mut("h:2").unwrap().server.nodes =
            lines.lines().filter_map(cluster_admin::Node::parse).collect();
        assert_eq!((board.elections("h:2"), board.elections("h:1")), (2, 0));
    }

    #[test]
    fn a_server_with_two_addresses_is_one() {
        let mut board = board();
        assert!(board.add(0, reading(9, "run_id:a role:master")).is_over);
        assert!(!board.follow(0, &Address::tcp("h", 9)));
        assert_eq!(board.nodes.len(), 2);
    }

    #[test]
    fn who_is_gone_and_unknown_is_forgotten() {
        let mut board = board();
        assert!(!board.take(1000, gone(2), false).is_over);
        assert!(!board.take(FORGET, gone(2), false).is_over);
        assert!(board.take(FORGET + 1, gone(2), false).is_over);
        assert_eq!(titles(&board), ["h:2 is unreachable", "h:2 was removed"]);
        board.take(2 * FORGET, gone(1), false);
        assert!(!board.take(9 * FORGET, gone(1), false).is_over, "the last one stays");
    }

    #[test]
    fn denied_commands_are_named_until_the_next_detailed_reading() {
        let mut board = board();
        let mut server = reading(1, "run_id:a role:master");
        server.unseen.push(("SLOWLOG GET 128".to_owned(), "NOPERM no".to_owned()));
        server.clients.push(Fields::default());
        board.add(1000, server);
        board.take(2000, reading(1, "run_id:a role:master"), false);
        let node = &board.nodes["h:1"];
        assert_eq!((node.denied.join(","), node.clients.1), ("SLOWLOG GET".to_owned(), 1));
    }

    #[test]
    fn servers_beyond_the_limit_make_the_board_partial() {
        let mut board = Board::default();
        (1..=MOST as u16).for_each(|port| drop(board.add(0, reading(port, "role:master cluster_enabled:1"))));
        assert!(!board.is_partial);
        assert!(!board.follow(0, &Address::tcp("other", 1)) && board.is_partial);
    }

    #[test]
    fn failed_saves_are_events() {
        let mut board = board();
        board.add(1000, reading(1, "run_id:a role:master rdb_last_bgsave_status:err"));
        board.add(2000, reading(1, "run_id:a role:master rdb_last_bgsave_status:ok"));
        assert_eq!(titles(&board), ["h:1: RDB save failed", "h:1: RDB save recovered"]);
    }
}
