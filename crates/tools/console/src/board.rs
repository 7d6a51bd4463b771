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

use client::{Address, Value};
use discovery::{Fields, sentinel};
use inspect::facts;

use crate::colours::Colours;
use crate::link::{self, Trouble};
use crate::node::{Node, Role, State, Watched};
use crate::slots::Slots;
use crate::timeline::{self, Belief, TakeOver, Timeline, Weight, seconds};

/// Servers that are followed at most.
const MOST: usize = 250;

/// How long a server that is gone and that nobody knows any more is still shown.
const FORGET: u64 = 60_000;

/// How long after a change of roles a change of slots is taken for its part.
const AFTERMATH: u64 = 10_000;

/// What a question is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    Nodes,
    /// How long nodes of a cluster wait until they suspect one.
    Patience,
    Commands,
    Histograms,
    Slow,
    Clients,
    /// The primaries that a Sentinel watches.
    Masters,
    /// The replicas, or the other Sentinels, of one of them.
    Around,
}

impl Subject {
    /// What is missing on the page when the question is refused.
    pub fn shows(self) -> &'static str {
        match self {
            // Whoever may read settings may read passwords, so most consoles may not.
            Subject::Patience => "",
            Subject::Nodes => "CLUSTER NODES: slots and the other nodes are not shown",
            Subject::Commands => "INFO COMMANDSTATS: command statistics are not shown",
            Subject::Histograms => "LATENCY HISTOGRAM: mean latency is shown instead of p99",
            Subject::Slow => "SLOWLOG GET: the slow log is not shown",
            Subject::Clients => "CLIENT LIST: clients are not shown",
            Subject::Masters | Subject::Around => "SENTINEL: monitored primaries are not shown",
        }
    }
}

/// What one server answered in one round.
#[derive(Debug, Default)]
pub struct Reading {
    pub info: Fields,
    pub answers: Vec<(Subject, Value)>,
    /// The groups of `answers` about [`Subject::Around`], in their order.
    pub groups: Vec<String>,
}

/// What follows from a round.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct News {
    /// Servers that are to be asked, too.
    pub found: Vec<Address>,
    /// This one need not be asked any more: it is gone, or somebody that we know under another address.
    pub is_over: bool,
}

#[derive(Debug, Default)]
pub struct Board {
    pub nodes: BTreeMap<String, Node>,
    aliases: BTreeMap<String, String>,
    pub slots: Slots,
    slots_at: u64,
    pub colours: Colours,
    /// When a server became primary last.
    promoted: BTreeMap<String, u64>,
    pub timeline: Timeline,
    /// Whether servers were found beyond the limit.
    pub is_partial: bool,
}

impl Board {
    /// Follows a server from now on, unless it is known; whether it was new.
    pub fn follow(&mut self, now: u64, address: &Address) -> bool {
        let place = self.place(&address.to_string());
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

    /// Where a server is asked that has this address.
    fn place(&self, address: &str) -> String {
        self.aliases.get(address).map_or(address, String::as_str).to_owned()
    }

    pub fn place_of(&self, host: &str, port: u16) -> String {
        self.place(&Address::tcp(host, port).to_string())
    }

    /// How many bytes and seconds a replica is behind its primary, in the eyes of that.
    pub fn lag(&self, replica: &Node) -> Option<(u64, u64)> {
        let Role::Replica(of) = &replica.role else { return None };
        let primary = self.nodes.get(of).filter(|primary| primary.is_up())?;
        let is_it = |line: &Fields| self.place_of(line.text("ip"), line.number("port") as u16) == replica.place;
        let line = primary.info.numbered("slave").map(|(_, line)| line).find(is_it)?;
        line.get("offset")?;
        Some((primary.info.number("master_repl_offset").saturating_sub(line.number("offset")), line.number("lag")))
    }

    /// Takes in what the server at `place` said, or why it said nothing.
    pub fn take(&mut self, now: u64, place: &str, said: Result<Reading, Trouble>) -> News {
        let Some(node) = self.nodes.get_mut(place) else { return News { is_over: true, ..News::default() } };
        let reading = match said {
            Ok(reading) => reading,
            Err(why) => {
                self.lose(now, place, why);
                return News { is_over: self.forget(now, place), ..News::default() };
            }
        };
        let run = reading.info.text("run_id");
        let is_first = node.info.is_empty();
        if is_first && !run.is_empty() {
            let twin = self.nodes.values().find(|other| other.place != place && other.info.text("run_id") == run);
            if let Some(twin) = twin.map(|twin| twin.place.clone()) {
                self.nodes.remove(place);
                self.aliases.insert(place.to_owned(), twin);
                return News { is_over: true, ..News::default() };
            }
        }
        let take_over = self.note_changes(now, place, &reading.info);
        let role = self.role(&reading.info);
        let Some(node) = self.nodes.get_mut(place) else { return News::default() };
        node.take_info(now, reading.info);
        node.role = role;
        node.mentioned = now;
        node.state = State::Up;
        let mut calls = None;
        let mut histograms = None;
        let mut groups = reading.groups.into_iter();
        for (subject, answer) in reading.answers {
            let group = if subject == Subject::Around { groups.next() } else { None };
            if answer.as_error().is_some() {
                if link::is_forbidden(&answer) && !subject.shows().is_empty() {
                    node.refused.insert(subject.shows());
                }
                continue;
            }
            node.refused.remove(subject.shows());
            match subject {
                Subject::Nodes => node.cluster = cluster_admin::Node::parse_valid(&answer),
                Subject::Patience => {
                    node.patience =
                        Fields::of_reply(&answer).int("cluster-node-timeout").and_then(|ms| ms.try_into().ok());
                }
                Subject::Commands => calls = Some(facts::commands(&Fields::of_info(&answer))),
                Subject::Histograms => histograms = Some(facts::histograms(&answer)),
                Subject::Slow => node.slow = facts::slow_log(&answer),
                Subject::Clients => node.take_clients(&String::from_utf8_lossy(answer.as_bytes().unwrap_or_default())),
                Subject::Masters => node.watched = watched(&answer, None),
                Subject::Around => node.watched.extend(watched(&answer, group)),
            }
        }
        if let Some(calls) = calls {
            node.take_commands(now, calls, histograms.as_ref());
        }
        self.note_lag(place);
        self.note_beliefs(now, place);
        if let Some(it) = take_over {
            self.timeline
                .take_over(now, TakeOver { elections: self.elections(place), patience: self.patience(&it.old), ..it });
        }
        self.note_slots(now);
        News { found: self.neighbours(now, place), is_over: false }
    }

    /// How many elections there were at most until the server at `place` won one: each takes the next epoch. So does a slot that moves,
    /// and each replica of a new cluster has one that no line shows. 0 where nobody counts.
    fn elections(&self, place: &str) -> u64 {
        let Some(own) = self.nodes.get(place).and_then(Node::myself) else { return 0 };
        let others = self.nodes.values().flat_map(|node| &node.cluster).filter(|other| other.id != own.id);
        own.config_epoch.saturating_sub(others.map(|other| other.config_epoch).max().unwrap_or(0))
    }

    /// How long a server must be silent until it is suspected.
    fn patience(&self, place: &str) -> Option<(&'static str, u64)> {
        let watched = self.nodes.values().flat_map(|node| &node.watched);
        let mut own = watched.filter(|other| self.place_of(&other.host, other.port) == place);
        let sentinel = own.find_map(|other| Some(("down-after-milliseconds", other.patience?)));
        sentinel.or_else(|| {
            let cluster = self.nodes.values().filter(|node| node.is_up()).find_map(|node| node.patience);
            Some(("cluster-node-timeout", cluster?))
        })
    }

    /// Whether something goes on that is worth a closer look.
    pub fn is_uneasy(&self, now: u64) -> bool {
        let is_fresh =
            |node: &Node| matches!(node.state, State::Down { since, .. } if now.saturating_sub(since) < FORGET);
        self.nodes.values().any(is_fresh)
    }

    fn role(&self, info: &Fields) -> Role {
        if info.is_sentinel() {
            return Role::Sentinel;
        }
        if info.is_proxy() {
            return Role::Proxy;
        }
        match info.text("role") {
            "slave" | "replica" => {
                let port = info.number("master_port") as u16;
                Role::Replica(self.place_of(info.text("master_host"), port))
            }
            "master" | "primary" => Role::Primary,
            _ => Role::Unknown,
        }
    }

    fn lose(&mut self, now: u64, place: &str, why: Trouble) {
        let Some(node) = self.nodes.get_mut(place) else { return };
        let was = std::mem::replace(&mut node.state, State::New);
        let since = if let State::Down { since, .. } = &was { *since } else { now };
        node.state = State::Down { since, why: why.clone() };
        if was == State::Up {
            let (before, title) = (describe(node, &self.slots), format!("{place} is unreachable"));
            self.timeline.add(now, Weight::Bad, place, title, before, why.to_string());
        }
    }

    /// Whether a server that does not answer is dropped, since nobody knows it any more.
    fn forget(&mut self, now: u64, place: &str) -> bool {
        let Some(node) = self.nodes.get(place) else { return true };
        let is_gone = self.nodes.len() > 1 && now.saturating_sub(node.mentioned) > FORGET;
        let is_known = self.nodes.values().any(Node::is_up);
        if is_gone && is_known {
            let before = describe(node, &self.slots);
            self.nodes.remove(place);
            let after = "no other node lists it".to_owned();
            self.timeline.add(now, Weight::Note, place, format!("{place} was removed"), before, after);
        }
        is_gone && is_known
    }

    /// Compares what a server was with what it is about to be. The result is told when all that it says is known.
    fn note_changes(&mut self, now: u64, place: &str, info: &Fields) -> Option<TakeOver> {
        let role = self.role(info);
        let node = self.nodes.get(place).filter(|node| !node.info.is_empty())?;
        let before = describe(node, &self.slots);
        let mut add = |weight, title: String, before: &str, after: &str| {
            self.timeline.add(now, weight, place, title, before.to_owned(), after.to_owned());
        };
        if info.text("run_id") != node.info.text("run_id") {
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
            match (node.info.text(field), info.text(field)) {
                (old, "err") if old != "err" => {
                    add(Weight::Bad, format!("{place}: {what} failed"), "ok", "error; see the server log");
                }
                ("err", "ok") => add(Weight::Good, format!("{place}: {what} recovered"), "error", "ok"),
                _ => (),
            }
        }
        if let (Role::Replica(_), Role::Replica(of)) = (&node.role, &role) {
            let (old, new) = (node.info.text("master_link_status"), info.text("master_link_status"));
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
                let (old, primary) = (old.clone(), self.nodes.get(old));
                let seen = primary.filter(|primary| !primary.is_up()).map(|primary| primary.seen);
                self.promoted.insert(place.to_owned(), now);
                return Some(TakeOver { new: place.to_owned(), old, seen, before, ..TakeOver::default() });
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
        let linked = self.nodes.get(place).filter(|node| node.info.is("master_link_status", "up"));
        let Some((bytes, _)) = linked.and_then(|node| self.lag(node)) else { return };
        if let Some(sample) = self.nodes.get_mut(place).and_then(|node| node.samples.back_mut()) {
            sample.lag = Some(bytes);
        }
    }

    /// Records which nodes the server at `place` suspects or has marked as failed.
    fn note_beliefs(&mut self, now: u64, place: &str) {
        let Some(node) = self.nodes.get(place) else { return };
        let others = node.cluster.iter().filter(|other| !other.has_flag("myself"));
        let cluster = others.map(|other| (self.place_of(&other.host, other.port), Belief::of(&other.flags.join(","))));
        let sentinel =
            node.watched.iter().map(|other| (self.place_of(&other.host, other.port), Belief::of(&other.flags)));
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
        let mut slots = Slots::read(&self.nodes, place);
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
        let mut all: Vec<(String, u16)> = Vec::new();
        if let Some(own) = node.myself() {
            // The address by which the others know it leads here, even if it cannot be reached from where we are.
            let address = Address::tcp(&own.host, own.port).to_string();
            if !own.host.is_empty() && address != place && !self.nodes.contains_key(&address) {
                self.aliases.insert(address, place.to_owned());
            }
            let is_there = |node: &&cluster_admin::Node| {
                !["myself", "noaddr", "handshake"].into_iter().any(|flag| node.has_flag(flag)) && !node.host.is_empty()
            };
            let Some(node) = self.nodes.get(place) else { return Vec::new() };
            all.extend(node.cluster.iter().filter(is_there).map(|node| (node.host.clone(), node.port)));
        } else {
            let address = |fields: &Fields, host, port| (fields.text(host).to_owned(), fields.number(port) as u16);
            if matches!(node.role, Role::Replica(_)) {
                all.push(address(&node.info, "master_host", "master_port"));
            }
            all.extend(node.info.numbered("slave").map(|(_, line)| address(&line, "ip", "port")));
            all.extend(node.watched.iter().map(|other| (other.host.clone(), other.port)));
        }
        all.retain(|(host, port)| !host.is_empty() && *port != 0);
        let mut addresses: Vec<Address> = all.iter().map(|(host, port)| Address::tcp(host, *port)).collect();
        addresses.extend(self.nodes.get(place).into_iter().flat_map(|node| node.info.upstreams()));
        addresses.retain(|address| self.follow(now, address));
        addresses
    }
}

/// What a Sentinel says of servers; of primaries, `group` is their own name.
fn watched(answer: &Value, group: Option<String>) -> Vec<Watched> {
    let server = |sentinel::Instance { address, fields }| {
        let Address::Tcp { host, port } = address else { return None };
        Some(Watched {
            group: group.clone().or_else(|| fields.get("name").map(str::to_owned))?,
            host,
            port,
            flags: fields.get("flags")?.to_owned(),
            patience: fields.int("down-after-milliseconds").and_then(|ms| ms.try_into().ok()),
        })
    };
    sentinel::instances(answer).filter_map(server).collect()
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
mod tests {
    use super::*;

    fn said(info: &str) -> Result<Reading, Trouble> {
        Ok(Reading { info: Fields::of_lines(info), ..Reading::default() })
    }

    fn titles(board: &Board) -> Vec<&str> {
        board.timeline.events.iter().map(|event| event.title.as_str()).collect()
    }

    fn board() -> Board {
        let mut board = Board::default();
        board.follow(0, &Address::tcp("h", 1));
        let news = board.take(0, "h:1", said("run_id:a\nrole:master\nslave0:ip=h,port=2,state=online"));
        assert_eq!(news, News { found: vec![Address::tcp("h", 2)], is_over: false });
        let replica = "run_id:b\nrole:slave\nmaster_host:h\nmaster_port:1\nmaster_link_status:up";
        assert_eq!(board.take(0, "h:2", said(replica)), News::default());
        board
    }

    #[test]
    fn a_failover_is_seen_from_its_ends() {
        let mut board = board();
        board.take(1000, "h:1", Err(Trouble::Away("gone".to_owned())));
        board.take(2000, "h:1", Err(Trouble::Away("gone".to_owned())));
        board.take(3000, "h:2", said("run_id:b\nrole:master"));
        board.take(9000, "h:1", said("run_id:c\nrole:slave\nmaster_host:h\nmaster_port:2"));
        assert_eq!(
            titles(&board),
            ["h:1 is unreachable", "Failover: h:2 replaced h:1", "h:1 restarted", "h:1 became a replica"]
        );
        assert_eq!(board.timeline.events[1].before, "replica of h:1");
    }

    #[test]
    fn slots_that_have_moved_are_no_elections() {
        let mut board = board();
        let lines = "b h:2@0 myself,master - 0 0 9 connected 0-5\nc h:3@0 master - 0 0 7 connected 6-9";
        board.nodes.get_mut("h:2").unwrap().cluster = lines.lines().filter_map(cluster_admin::Node::parse).collect();
        assert_eq!((board.elections("h:2"), board.elections("h:1")), (2, 0));
    }

    #[test]
    fn a_server_with_two_addresses_is_one() {
        let mut board = board();
        assert!(board.follow(0, &Address::tcp("other", 1)));
        assert!(board.take(0, "other:1", said("run_id:a\nrole:master")).is_over);
        assert!(!board.follow(0, &Address::tcp("other", 1)));
        assert_eq!(board.nodes.len(), 2);
    }

    #[test]
    fn who_is_gone_and_unknown_is_forgotten() {
        let mut board = board();
        let gone = || Err(Trouble::Away("gone".to_owned()));
        assert!(!board.take(1000, "h:2", gone()).is_over);
        assert!(!board.take(FORGET, "h:2", gone()).is_over);
        assert!(board.take(FORGET + 1, "h:2", gone()).is_over);
        assert_eq!(titles(&board), ["h:2 is unreachable", "h:2 was removed"]);
        board.take(2 * FORGET, "h:1", gone());
        assert!(!board.take(9 * FORGET, "h:1", gone()).is_over, "the last one stays");
    }

    #[test]
    fn what_is_refused_is_told_and_the_rest_shown() {
        let mut board = board();
        let answers = vec![
            (Subject::Slow, Value::Error(b"NOPERM no".to_vec())),
            (Subject::Clients, Value::Bulk(b"addr=x:1\n".to_vec())),
        ];
        let info = Fields::of_lines("run_id:a\nrole:master");
        board.take(1000, "h:1", Ok(Reading { info, answers, groups: vec![] }));
        let node = &board.nodes["h:1"];
        assert_eq!((node.refused.len(), node.clients.1), (1, 1));
    }

    #[test]
    fn failed_saves_are_events() {
        let mut board = board();
        board.take(1000, "h:1", said("run_id:a\nrole:master\nrdb_last_bgsave_status:err"));
        board.take(2000, "h:1", said("run_id:a\nrole:master\nrdb_last_bgsave_status:ok"));
        assert_eq!(titles(&board), ["h:1: RDB save failed", "h:1: RDB save recovered"]);
    }
}
