//! Some nodes on an invented network in invented time.
//!
//! ```text
//!   Net ── now, in steps of 10 ms
//!    ├─ nodes: a Cluster each, an address, a file, an offset, whom it follows
//!    ├─ wires: link of one node ◄──► link of the other
//!    └─ mail:  (when, in order) ─► event
//! ```
//!
//! Connections to a node that is down are refused; across a partition they hang, and what is sent is lost. Replication is
//! a number: a replica that can reach its primary has its offset.
#![allow(dead_code, reason = "each file of tests uses some of it")]

mod server;

use cluster::Now;
use cluster::{
    Action, Announced, Asker, Cluster, Config, Event, Fitness, Keys, LinkId, Loaded, NodeId, Outbox, Participation,
    PrimaryLink, Replication, Saved, Slot, SlotSet,
};
use newtypes::UnixMillis;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, Ipv4Addr};

pub const START: i64 = 1_700_000_000_000;
pub const TIMEOUT: i64 = 1000;
const STEP: i64 = 10;
/// The offset of a header field, and one of its bits.
const PLACEMENT_BYTE: usize = 2254;
const FEATURES_BYTE: usize = 2227;
const ENTRIES: u8 = 1 << 3;
const MAY_TAKE_OVER: u8 = 1 << 2;

/// What a node holds, as commands ask for it.
#[derive(Default, Clone)]
pub struct Data(pub BTreeMap<u16, u64>);

impl Keys for Data {
    fn count(&self, slot: Slot) -> u64 {
        self.0.get(&slot.number()).copied().unwrap_or(0)
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

pub struct Sim {
    pub cluster: Cluster,
    pub ip: IpAddr,
    pub hostname: String,
    pub up: bool,
    /// It does nothing, and finds everything that came meanwhile when it does again.
    pub frozen: bool,
    /// A firewall refuses connections to its bus port, and from it to others.
    rejects_bus: bool,
    /// It sees connections arrive at this address instead of its own.
    pub behind_nat: Option<IpAddr>,
    /// Packets between two nodes are late by the difference of these, in ms.
    pub distance: i64,
    pub offset: u64,
    /// The slots in which it finds keys when it restarts.
    pub held: SlotSet,
    pub heard: i64,
    /// A full sync has taken its data and not brought the new.
    pub hollow: bool,
    pub is_shutting_down: bool,
    /// The digest of its ACL users.
    pub users: u16,
    pub fitness: Fitness,
    /// Its headers lack what only this release sends.
    pub is_foreign: bool,
    /// Its headers lack the bit for slot entries, as those of 0.9.0 do.
    pub lacks_entries: bool,
    /// As a replica, it stays so many bytes behind.
    pub lag: u64,
    /// Its replication link is reported like this, whatever happens.
    pub stuck_link: Option<PrimaryLink>,
    /// As a primary, it reports its offset.
    pub reports: bool,
    /// False for a replica that accepts any full sync, as Redis does.
    pub compares_offsets: bool,
    /// In a durable cluster: the roster has chosen another node of its shard, so it has no read lease and answers no client.
    pub is_replaced: bool,
    /// In a durable cluster: its shard has a roster.
    pub has_roster: bool,
    pub follows: Option<IpAddr>,
    /// The node whose stream it receives.
    source: Option<usize>,
    pub resyncs: Vec<bool>,
    pub paused: bool,
    pub pauses: usize,
    pub file: Vec<u8>,
    pub before: Vec<u8>,
    pub set_aside: SlotSet,
    pub messages: Vec<(bool, Vec<u8>)>,
    pub flushed: usize,
    pub log: Vec<String>,
    pub server: server::Server,
    seed: u64,
}

enum Mail {
    Accepted(LinkId, IpAddr),
    Up(LinkId, IpAddr),
    Down(LinkId),
    Closed(LinkId),
    Refused(LinkId),
    Bytes(LinkId, Vec<u8>),
}

pub struct Net {
    pub now: i64,
    /// How far the wall clocks are behind `now`.
    set_back: i64,
    pub nodes: Vec<Sim>,
    pub cut: BTreeSet<(usize, usize)>,
    /// Pairs whose bus packets are lost, while replication goes on.
    pub cut_bus: BTreeSet<(usize, usize)>,
    /// Bus packets from the first node of each pair to the second wait here for [`Net::deliver_delayed`].
    delayed: BTreeMap<(usize, usize), Vec<Mail>>,
    /// The first node of each pair does not see what the second one offers.
    pub blind: Vec<(usize, usize)>,
    pub config: Config,
    /// The shards have rosters, as those of a named cluster always do.
    pub is_durable: bool,
    /// Nodes do not announce the names under which they can be found.
    nameless: bool,
    mail: BTreeMap<(i64, u64), (usize, Mail)>,
    sent: u64,
    wires: HashMap<(usize, LinkId), (usize, LinkId)>,
    connections: Vec<server::Connection>,
    inbound: u64,
    random: u64,
}

impl Net {
    pub fn new(count: usize, seed: u64) -> Net {
        Net::with(count, seed, Config { node_timeout_ms: TIMEOUT as u64, ..Config::default() })
    }

    pub fn with(count: usize, seed: u64, config: Config) -> Net {
        Net::with_names(count, seed, config, false)
    }

    fn with_names(count: usize, seed: u64, config: Config, nameless: bool) -> Net {
        let mut net = Net {
            now: START,
            set_back: 0,
            nodes: Vec::new(),
            cut: BTreeSet::new(),
            cut_bus: BTreeSet::new(),
            delayed: BTreeMap::new(),
            blind: Vec::new(),
            is_durable: config.is_named,
            config,
            nameless,
            mail: BTreeMap::new(),
            sent: 0,
            wires: HashMap::new(),
            connections: Vec::new(),
            inbound: 0,
            random: seed,
        };
        for _ in 0..count {
            net.add();
        }
        net
    }

    /// Starts one more node, which knows nobody.
    pub fn add(&mut self) -> usize {
        let at = self.nodes.len();
        let ip = IpAddr::V4(Ipv4Addr::new(10, 0, 0, u8::try_from(at + 1).unwrap()));
        let hostname = format!("node-{at}.example");
        let seed = self.roll();
        let mut out = Outbox::new();
        let told = if self.nameless { Vec::new() } else { hostname.clone().into_bytes() };
        let announced = Announced { hostname: told, ..Announced::default() };
        let config = Config { announced, ..self.config.clone() };
        let cluster = Cluster::new(config, Saved::default(), seed, self.clocks(), &mut out).unwrap();
        self.nodes.push(Sim {
            cluster,
            ip,
            hostname,
            up: true,
            frozen: false,
            rejects_bus: false,
            behind_nat: None,
            distance: 0,
            offset: 1,
            held: SlotSet::new(),
            heard: self.now,
            hollow: false,
            is_shutting_down: false,
            users: 0,
            fitness: Fitness::default(),
            is_foreign: false,
            lacks_entries: false,
            lag: 0,
            stuck_link: None,
            reports: true,
            compares_offsets: true,
            is_replaced: false,
            has_roster: true,
            follows: None,
            source: None,
            resyncs: Vec::new(),
            paused: false,
            pauses: 0,
            file: Vec::new(),
            before: Vec::new(),
            set_aside: SlotSet::new(),
            messages: Vec::new(),
            flushed: 0,
            log: Vec::new(),
            server: server::Server::default(),
            seed,
        });
        self.carry_out(at, &mut out);
        at
    }

    pub fn roll(&mut self) -> u64 {
        self.random = self.random.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        self.random >> 16
    }

    pub fn id(&self, at: usize) -> NodeId {
        self.nodes[at].cluster.my_id()
    }

    /// Asks something of a node and carries out what comes of it.
    pub fn ask<R>(&mut self, at: usize, what: impl FnOnce(&mut Cluster, Now, &mut Outbox) -> R) -> R {
        let mut out = Outbox::new();
        let now = self.clocks();
        let answer = what(&mut self.nodes[at].cluster, now, &mut out);
        self.carry_out(at, &mut out);
        answer
    }

    pub fn tell(&mut self, at: usize, event: Event<'_>) {
        self.ask(at, |cluster, now, out| cluster.handle(now, event, out));
    }

    /// Sets the wall clock of all nodes back.
    pub fn set_clock_back(&mut self, millis: i64) {
        self.set_back += millis;
    }

    pub fn clocks(&self) -> Now {
        Now { monotonic: self.now, unix: UnixMillis(self.now - self.set_back) }
    }

    fn can_reach(&self, one: usize, other: usize) -> bool {
        !self.cut.contains(&(one.min(other), one.max(other)))
    }

    /// Divides the nodes: these on one side, the others on the other.
    pub fn partition(&mut self, side: &[usize]) {
        for one in 0..self.nodes.len() {
            for other in one + 1..self.nodes.len() {
                if side.contains(&one) != side.contains(&other) {
                    self.cut.insert((one, other));
                }
            }
        }
    }

    pub fn heal(&mut self) {
        self.cut.clear();
    }

    /// Holds back the bus packets that `from` sends to `to`.
    pub fn delay(&mut self, from: usize, to: usize) {
        self.delayed.entry((from, to)).or_default();
    }

    pub fn deliver_delayed(&mut self, from: usize, to: usize) {
        self.delayed.remove(&(from, to)).unwrap().into_iter().for_each(|mail| self.deliver(to, mail));
    }

    fn at_ip(&self, ip: IpAddr) -> Option<usize> {
        self.nodes.iter().position(|node| node.ip == ip)
    }

    fn post(&mut self, to: usize, mail: Mail) {
        self.sent += 1;
        self.mail.insert((self.now + STEP, self.sent), (to, mail));
    }

    fn carry_out(&mut self, at: usize, out: &mut Outbox) {
        loop {
            let actions: Vec<Action> = out.drain().collect();
            if actions.is_empty() {
                return;
            }
            for action in actions {
                self.act(at, action, out);
            }
        }
    }

    fn act(&mut self, at: usize, action: Action, out: &mut Outbox) {
        let now = self.clocks();
        match action {
            Action::Connect { link, host, port } => {
                assert_eq!(port, 16379);
                let to = self.nodes.iter().position(|node| node.hostname == host || host.parse() == Ok(node.ip));
                self.dial(at, link, to);
            }
            Action::Send { link, bytes } => {
                let count = bytes.len() as u64;
                if let Some((to, other)) = self.wires.get(&(at, link)).copied()
                    && self.can_reach(at, to)
                    && !self.cut_bus.contains(&(at.min(to), at.max(to)))
                {
                    let delay = STEP + (self.nodes[at].distance - self.nodes[to].distance).abs();
                    self.sent += 1;
                    let mut bytes = bytes.to_vec();
                    if let Some(placement) = bytes.get_mut(PLACEMENT_BYTE) {
                        *placement &= if self.nodes[at].is_foreign { 0 } else { !0 };
                        *placement &= if self.blind.contains(&(to, at)) { !MAY_TAKE_OVER } else { !0 };
                    }
                    if self.nodes[at].lacks_entries && bytes.len() > PLACEMENT_BYTE {
                        bytes[FEATURES_BYTE] &= !ENTRIES;
                    }
                    let mail = Mail::Bytes(other, bytes);
                    match self.delayed.get_mut(&(at, to)) {
                        Some(delayed) => delayed.push(mail),
                        None => _ = self.mail.insert((self.now + delay, self.sent), (to, mail)),
                    }
                }
                self.nodes[at].cluster.handle(now, Event::Sent { link, bytes: count }, out);
            }
            Action::Close { link } => self.hang_up(at, link),
            Action::SaveConfig { bytes } => {
                let node = &mut self.nodes[at];
                node.before = std::mem::replace(&mut node.file, bytes);
            }
            Action::ConfigChanged { .. } | Action::RefreshConfig => {
                let node = &mut self.nodes[at];
                node.before = std::mem::replace(&mut node.file, node.cluster.saved_config());
            }
            Action::PauseWrites { .. } => {
                let node = &mut self.nodes[at];
                node.paused = true;
                node.pauses += 1;
                let offset = node.offset;
                node.cluster.handle(now, Event::WritesPaused { offset }, out);
            }
            Action::Unpause => self.nodes[at].paused = false,
            Action::Follow { ip, resync, .. } => {
                self.nodes[at].follows = String::from_utf8(ip).ok().and_then(|ip| ip.parse().ok());
                self.nodes[at].source = None;
                self.nodes[at].resyncs.push(resync);
            }
            Action::Lead => {
                let node = &mut self.nodes[at];
                node.follows = None;
                node.cluster.adopt(now, &node.server.keys.keys().copied().filter_map(Slot::new).collect(), out);
            }
            Action::SetAside { slots, .. } | Action::JournalSetAside { slots, .. } => {
                self.nodes[at].set_aside.unite(&slots);
                self.drop_slots(at, &slots);
            }
            Action::DeliverPublish { message, sharded, .. } => {
                self.nodes[at].messages.push((sharded, message.to_vec()))
            }
            Action::FlushAll => self.nodes[at].flushed += 1,
            Action::Log { text, .. } => self.nodes[at].log.push(text),
            Action::Migration(task) => self.migration_task(at, task, out),
            Action::DropSlotKeys { slots } => self.drop_slots(at, &slots),
            Action::Settle => {
                let node = &mut self.nodes[at];
                node.cluster.settle(now, &node.server.keys(), out);
            }
            Action::Recheck | Action::ViewChanged(_) | Action::DropShardChannels { .. } => {}
        }
    }

    fn dial(&mut self, at: usize, link: LinkId, to: Option<usize>) {
        match to.filter(|_| !self.nodes[at].rejects_bus) {
            Some(to) if self.nodes[to].up && !self.nodes[to].rejects_bus && self.can_reach(at, to) => {
                self.inbound += 1;
                let other = LinkId::inbound(self.inbound);
                self.wires.insert((at, link), (to, other));
                self.wires.insert((to, other), (at, link));
                let (mine, theirs) = (self.nodes[at].ip, self.nodes[to].ip);
                self.post(to, Mail::Accepted(other, mine));
                self.post(at, Mail::Up(link, theirs));
            }
            Some(to) if self.can_reach(at, to) => self.post(at, Mail::Refused(link)),
            None => self.post(at, Mail::Down(link)),
            Some(_) => {}
        }
    }

    fn hang_up(&mut self, at: usize, link: LinkId) {
        if let Some((to, other)) = self.wires.remove(&(at, link)) {
            self.wires.remove(&(to, other));
            self.post(to, if self.nodes[at].rejects_bus { Mail::Down(other) } else { Mail::Closed(other) });
        }
    }

    /// Kills a node: its connections break, its memory is gone.
    pub fn kill(&mut self, at: usize) {
        self.nodes[at].up = false;
        self.kill_server(at);
        self.nodes[at].source = None;
        self.nodes.iter_mut().filter(|node| node.source == Some(at)).for_each(|node| node.source = None);
        self.break_links(at);
    }

    /// Puts a firewall in front of a node's bus. Replication goes on.
    pub fn reject_bus(&mut self, at: usize) {
        self.nodes[at].rejects_bus = true;
        self.break_links(at);
    }

    pub fn break_links(&mut self, at: usize) {
        let broken: Vec<LinkId> = self.wires.keys().filter(|(node, _)| *node == at).map(|(_, link)| *link).collect();
        broken.into_iter().for_each(|link| self.hang_up(at, link));
    }

    /// Starts it again with what it had saved, at the same or another address.
    pub fn restart(&mut self, at: usize, ip: Option<IpAddr>) {
        let seed = self.nodes[at].seed ^ self.roll();
        let mut out = Outbox::new();
        let node = &mut self.nodes[at];
        let config = node.cluster.config().clone();
        let saved = Saved { newest: Some(&node.file), previous: Some(&node.before) };
        node.cluster = Cluster::new(
            config,
            saved,
            seed,
            Now { monotonic: self.now, unix: UnixMillis(self.now - self.set_back) },
            &mut out,
        )
        .unwrap();
        node.ip = ip.unwrap_or(node.ip);
        node.up = true;
        node.follows = None;
        node.paused = false;
        node.heard = self.now;
        self.load_server(at, &mut out);
        let node = &mut self.nodes[at];
        let loaded = Loaded { offset: node.offset, slots: &node.held, saved_at: None };
        node.cluster.loaded(Now { monotonic: self.now, unix: UnixMillis(self.now - self.set_back) }, loaded, &mut out);
        self.carry_out(at, &mut out);
    }

    /// Lets time pass.
    pub fn run(&mut self, millis: i64) {
        let end = self.now + millis;
        while self.now < end {
            self.now += STEP;
            while let Some((&(when, order), _)) = self.mail.first_key_value() {
                if when > self.now {
                    break;
                }
                let (to, mail) = self.mail.remove(&(when, order)).unwrap();
                if self.nodes[to].frozen {
                    self.mail.insert((when + STEP, order), (to, mail));
                } else {
                    self.deliver(to, mail);
                }
            }
            self.replicate();
            self.serve();
            for at in 0..self.nodes.len() {
                let node = &self.nodes[at];
                if node.up && !node.frozen && node.cluster.deadline() <= self.now {
                    self.tell(at, Event::Timer);
                }
            }
        }
    }

    /// Lets time pass until something is so; tells how long it took.
    pub fn until(&mut self, most: i64, what: &str, so: impl Fn(&Net) -> bool) -> i64 {
        let start = self.now;
        while !so(self) {
            assert!(self.now - start < most, "not within {most} ms: {what}\n{}", self.picture());
            self.run(STEP);
        }
        self.now - start
    }

    fn deliver(&mut self, to: usize, mail: Mail) {
        if !self.nodes[to].up {
            return;
        }
        let local = self.nodes[to].ip;
        match mail {
            Mail::Accepted(link, peer) => {
                self.tell(to, Event::Accepted { link, peer, local: self.nodes[to].behind_nat.unwrap_or(local) })
            }
            Mail::Up(link, peer) => self.tell(to, Event::LinkUp { link, peer, local: Some(local) }),
            Mail::Refused(link) => self.tell(to, Event::Refused { link }),
            Mail::Closed(link) => self.tell(to, Event::Closed { link }),
            Mail::Down(link) => self.tell(to, Event::LinkDown { link }),
            Mail::Bytes(link, bytes) => self.tell(to, Event::Received { link, bytes: &bytes }),
        }
    }

    fn replicate(&mut self) {
        for at in 0..self.nodes.len() {
            if !self.nodes[at].up || self.nodes[at].frozen {
                continue;
            }
            if self.is_durable {
                self.act_as_roster(at);
            }
            let source = self.nodes[at].follows.and_then(|ip| self.at_ip(ip));
            let source =
                source.filter(|from| self.nodes[*from].up && !self.nodes[*from].frozen && self.can_reach(at, *from));
            self.nodes[at].source = source.filter(|from| self.nodes[at].source == source || self.handshake(at, *from));
            if let Some(from) = self.nodes[at].source {
                self.nodes[at].offset = self.nodes[from].offset - self.nodes[at].lag;
                self.nodes[at].heard = self.now;
            }
            let (offset, heard) = (self.nodes[at].offset, UnixMillis(self.nodes[at].heard - self.set_back));
            let link = if heard == self.clocks().unix { PrimaryLink::Up { heard } } else { PrimaryLink::Down };
            let link = self.nodes[at].stuck_link.unwrap_or(link);
            if self.nodes[at].reports && self.is_primary(at) {
                self.ask(at, |cluster, now, out| cluster.report_offset(now, offset, out));
            }
            let Sim { hollow, is_shutting_down, users, fitness, .. } = self.nodes[at];
            self.tell(
                at,
                Event::Replication(Replication {
                    offset,
                    data_offset: offset,
                    link,
                    hollow,
                    is_shutting_down,
                    users,
                    fitness,
                }),
            );
        }
    }

    /// Every node is a member, and the witnesses agree to every candidate at once.
    fn act_as_roster(&mut self, at: usize) {
        let Sim { has_roster, is_replaced, .. } = self.nodes[at];
        let part = Participation { is_active: has_roster, is_member: has_roster, ..Participation::default() };
        self.nodes[at].cluster.set_read_lease(if is_replaced { 0 } else { u64::MAX });
        self.ask(at, |cluster, now, out| cluster.participate(now, part, out));
        if self.nodes[at].cluster.take_candidacy().is_some() {
            let shard = self.nodes[at].cluster.view().me().shard;
            for (other, node) in self.nodes.iter_mut().enumerate() {
                node.is_replaced = other != at && (node.is_replaced || node.cluster.view().me().shard == shard);
            }
            self.ask(at, |cluster, now, out| cluster.promote(now, out));
        }
    }

    /// Whether the checks of both sides let a replica sync from a node.
    fn handshake(&mut self, at: usize, from: usize) -> bool {
        let (id, offset, compares) = (self.id(from), self.nodes[from].offset, self.nodes[at].compares_offsets);
        let accepts = self.ask(at, |cluster, now, out| {
            cluster.verify_primary(now, Some(id.as_bytes()), out).is_ok()
                && (!compares || cluster.verify_full_sync(now, offset, cluster::Precedence::Recent(None), out).is_ok())
        });
        accepts && !self.nodes[from].cluster.view().state().has_unverified_data
    }

    // --- a usual cluster

    /// `primaries` nodes share the slots, the others replicate them in turn; all have met.
    pub fn form(count: usize, primaries: usize, seed: u64) -> Net {
        Net::form_with(count, primaries, seed, Config { node_timeout_ms: TIMEOUT as u64, ..Config::default() })
    }

    pub fn form_with(count: usize, primaries: usize, seed: u64, config: Config) -> Net {
        Net::with(count, seed, config).formed(primaries)
    }

    /// The same, of nodes that announce no names.
    pub fn nameless(count: usize, primaries: usize, seed: u64, config: Config) -> Net {
        Net::with_names(count, seed, config, true).formed(primaries)
    }

    pub fn formed(self, primaries: usize) -> Net {
        let mut net = self;
        let count = net.nodes.len();
        for at in 1..count {
            net.meet(at, 0);
        }
        net.until(10_000, "everybody knows everybody", |net| {
            net.nodes
                .iter()
                .all(|node| node.cluster.view().nodes().len() == count && !node.text().contains("handshake"))
        });
        for at in 0..primaries {
            let (from, to) = (16384 * at / primaries, 16384 * (at + 1) / primaries);
            net.give(at, from as u16..to as u16);
        }
        for at in primaries..count {
            let primary = net.id(at % primaries);
            net.ask(at, |cluster, now, out| cluster.replicate(now, primary.as_bytes(), &Data::default(), out)).unwrap();
        }
        net.until(10 * net.config.node_timeout_ms.max(1000) as i64, "the cluster is formed", Net::is_settled);
        net
    }

    pub fn meet(&mut self, at: usize, other: usize) {
        let ip = self.nodes[other].ip.to_string();
        self.ask(at, |cluster, now, out| cluster.meet(now, ip.as_bytes(), 6379, 16379, out)).unwrap();
    }

    pub fn give(&mut self, at: usize, slots: std::ops::Range<u16>) {
        let slots: Vec<Slot> = slots.filter_map(Slot::new).collect();
        self.ask(at, |cluster, now, out| cluster.add_slots(now, &slots, out)).unwrap();
    }

    pub fn living(&self) -> impl Iterator<Item = &Sim> {
        self.nodes.iter().filter(|node| node.up)
    }

    /// All living nodes serve, and agree on owners, epochs and roles.
    pub fn is_settled(&self) -> bool {
        let claims = |node: &Sim| {
            let view = node.cluster.view();
            let owners: Vec<_> = view.ranges().into_iter().map(|(a, b, of)| (a, b, view.node(of).id)).collect();
            let mut roles: Vec<_> = view
                .nodes()
                .iter()
                .filter(|n| !n.failed)
                .map(|n| {
                    (
                        n.id,
                        n.is_primary,
                        n.shard,
                        n.config_epoch,
                        view.primary_of(view.find(&n.id).unwrap()).map(|p| p.id),
                    )
                })
                .collect();
            roles.sort_by_key(|role| role.0);
            (owners, roles)
        };
        let Some(first) = self.living().next().map(claims) else { return true };
        let covered: usize = first.0.iter().map(|(a, b, _)| b.index() - a.index() + 1).sum();
        let epochs: BTreeSet<_> = first.1.iter().filter(|role| role.1).map(|role| role.3).collect();
        covered == Slot::COUNT
            && epochs.len() == first.1.iter().filter(|role| role.1).count()
            && self.living().all(|node| node.cluster.view().is_ok() && claims(node) == first)
    }

    /// Who owns a slot, in a node's opinion.
    pub fn owner(&self, of: usize, slot: u16) -> Option<usize> {
        let view = self.nodes[of].cluster.view();
        let id = view.node(view.owner(Slot::new(slot).unwrap())?).id;
        self.nodes.iter().position(|node| node.cluster.my_id() == id)
    }

    pub fn is_primary(&self, at: usize) -> bool {
        self.nodes[at].cluster.view().me().is_primary
    }

    pub fn picture(&self) -> String {
        self.nodes
            .iter()
            .map(|node| format!("-- {} up {}\n{}{}\n", node.ip, node.up, node.text(), node.log.join("\n")))
            .collect()
    }
}

impl Sim {
    /// Its file, as if it had taken this config epoch and no other node had heard of that.
    pub fn file_with_epoch(&self, epoch: u64) -> Vec<u8> {
        let edit = |line: &str| {
            let mut words = Vec::from_iter(line.split(' ').map(str::to_owned));
            if line.contains("myself") {
                words[6] = epoch.to_string();
            }
            if let Some(at) = words.iter().position(|word| word == "checksum") {
                words.drain(at..at + 2);
            }
            words.join(" ") + "\n"
        };
        String::from_iter(String::from_utf8_lossy(&self.file).lines().map(edit)).into_bytes()
    }

    pub fn text(&self) -> String {
        String::from_utf8(self.cluster.nodes_text(Asker::default())).unwrap()
    }

    pub fn has_logged(&self, text: &str) -> bool {
        self.log.iter().any(|line| line.contains(text))
    }
}
