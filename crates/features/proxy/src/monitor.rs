//! Keeps the topology current.
//!
//! One *source* at a time is asked: every second, and sooner when a worker is redirected or loses a connection. The next
//! candidate takes over if the source fails, if its view is older than the current one, or if workers keep complaining
//! while its view stays the same. With Sentinels, one more connection to each of them listens for failovers.
//!
//! No source is believed alone. Its view must describe the known deployment (`identity`), and each node is asked about
//! itself (`probe`).

mod compare;
mod connections;
mod identity;
mod probe;
mod probes;
mod survey;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use discovery::Address;
use discovery::sentinel::SwitchMaster;
use newtypes::LogLevel;
use resp::Value;

use self::connections::Connections;
pub use self::connections::{Action, ConnId};
use self::identity::{Identity, Relation, Votes};
use self::probes::Probes;
use self::survey::{Finding, Question, View};
use crate::shared::Shared;
use crate::stats::Stat;
use crate::topology::{Health, Kind, Topology};

const POLL_MS: u64 = 1000;
/// The least time between two refreshes.
const PAUSE_MS: u64 = 20;
/// The pause after every candidate has failed, and the least time before complaints replace a source.
const ROUND_MS: u64 = 250;
/// How long a source gets to connect and answer.
const ANSWER_MS: u64 = 2000;
/// Older and doubtful views are ignored until there has been no better one for this long.
const STALE_MS: u64 = 10_000;
/// The longest time for which a Sentinel's announcement of a failover holds requests back.
const HOLD_MS: u64 = 10_000;
/// How long the hold continues after the promotion, which the Sentinel follows by disconnecting the new primary's clients too.
const SETTLE_MS: u64 = 300;

/// The first event of a failover. The Sentinel will soon pause the primary and disconnect its clients.
const FAILOVER_BEGINS: &str = "+elected-leader";
const PROMOTED: &str = "+promoted-slave";

/// A refresh in progress.
struct Refresh {
    question: Question,
    replies: Vec<Value>,
    expected: usize,
    deadline: u64,
    was_requested: bool,
}

/// A failover that a Sentinel has announced.
struct Hold {
    leader: Address,
    primary: Address,
    until: u64,
}

/// The state machine that reads the topology and publishes it to the workers.
pub struct Monitor {
    shared: Arc<Shared>,
    connections: Connections,
    /// The connections that listen for Sentinels' events.
    listeners: BTreeMap<ConnId, Address>,
    probes: Probes,
    /// The topology as the source reported it.
    view: Topology,
    identity: Identity,
    votes: Votes,
    source: Option<ConnId>,
    source_since: u64,
    /// The servers that can be asked. The first is the source, or will be.
    candidates: Vec<Address>,
    /// How many candidates have failed in a row.
    failures: usize,
    refresh: Option<Refresh>,
    refreshed_at: u64,
    poll_at: u64,
    name: Option<String>,
    kind: Kind,
    /// The configuration epoch of the current view, and when a view that new was last seen.
    epoch: (u64, u64),
    /// One per leader. Leaders of different epochs can overlap, and their events arrive in any order.
    holds: Vec<Hold>,
}

impl Monitor {
    pub fn new(shared: Arc<Shared>) -> Monitor {
        Monitor {
            connections: Connections::new(shared.settings.login.clone(), shared.settings.context.clone()),
            listeners: BTreeMap::new(),
            probes: Probes::default(),
            view: Topology::default(),
            identity: Identity::None,
            votes: Votes::default(),
            source: None,
            source_since: 0,
            candidates: shared.settings.seeds.clone(),
            failures: 0,
            refresh: None,
            refreshed_at: 0,
            poll_at: 0,
            name: shared.settings.name.clone(),
            kind: Kind::Unknown,
            epoch: (0, 0),
            holds: Vec::new(),
            shared,
        }
    }

    pub fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.connections.actions)
    }

    /// When [`Monitor::tick`] is due.
    pub fn deadline(&self) -> u64 {
        self.holds.iter().map(|hold| hold.until).fold(self.refresh_at().min(self.probes.deadline()), u64::min)
    }

    fn refresh_at(&self) -> u64 {
        match &self.refresh {
            Some(refresh) => refresh.deadline,
            None if self.shared.wants_refresh() && self.failures == 0 => self.poll_at.min(self.refreshed_at + PAUSE_MS),
            None => self.poll_at,
        }
    }

    pub fn tick(&mut self, now: u64) {
        if self.end_holds(|hold| now >= hold.until) | self.probes.tick(&mut self.connections, now) {
            self.publish(now);
        }
        if now < self.refresh_at() {
        } else if self.refresh.is_some() {
            self.fail("it did not answer in time", now);
        } else {
            self.ask(now);
        }
    }

    /// Returns whether any hold has ended.
    fn end_holds(&mut self, has_ended: impl Fn(&Hold) -> bool) -> bool {
        let before = self.holds.len();
        self.holds.retain(|hold| !has_ended(hold));
        self.holds.len() < before
    }

    pub fn received(&mut self, id: ConnId, bytes: &[u8], now: u64) {
        self.connections.received(id, bytes);
        while let Some(reply) = self.connections.next_reply(id).transpose() {
            let Ok(reply) = reply else { return self.closed(id, "its reply is not valid RESP", now) };
            if self.source == Some(id) {
                self.read_reply(id, reply, now);
            } else if let Some(sentinel) = self.listeners.get(&id) {
                self.read_event(sentinel.clone(), &reply, now);
            } else if self
                .probes
                .with_connection(id)
                .is_some_and(|probe| probe.read(&reply, &mut self.connections, now))
            {
                self.publish(now);
            }
        }
        if self.connections.have_refusals_changed {
            self.publish(now);
        }
    }

    /// The connection has ended, or could not be made.
    pub fn closed(&mut self, id: ConnId, reason: &str, now: u64) {
        self.connections.close(id);
        self.listeners.remove(&id);
        if let Some(probe) = self.probes.with_connection(id) {
            probe.disconnect(&mut self.connections, now);
            self.publish(now);
        } else if self.source.take_if(|source| *source == id).is_some() && self.refresh.is_some() {
            self.fail(reason, now);
        }
    }

    /// The addresses in use, whose host names the driver has to watch.
    pub fn addresses(&self) -> impl Iterator<Item = &Address> {
        self.connections.addresses().map(|(_, address)| address)
    }

    /// The host name in `address` now leads to another IP address. All connections follow it, or a client's requests would
    /// reach two servers.
    pub fn name_moved(&mut self, address: &Address, now: u64) {
        self.probes.name_moved(address);
        let old: Vec<ConnId> =
            self.connections.addresses().filter(|(_, to)| *to == address).map(|(id, _)| id).collect();
        for id in old {
            if self.source == Some(id) { self.switch_source(0) } else { self.closed(id, "its name has moved", now) }
        }
        self.publish(now);
    }

    /// Makes the candidate at `index` the next source.
    fn switch_source(&mut self, index: usize) {
        self.refresh = None;
        if let Some(source) = self.source.take() {
            self.connections.close(source);
        }
        let len = self.candidates.len();
        self.candidates.rotate_left(index % len);
    }

    fn switch_source_to(&mut self, address: &Address) {
        self.switch_source(self.candidates.iter().position(|known| known == address).unwrap_or(0));
    }

    fn ask(&mut self, now: u64) {
        let source = self.source.unwrap_or_else(|| {
            self.source_since = now;
            self.connections.open(self.candidates[0].clone())
        });
        self.source = Some(source);
        self.connections.renew_login(source, now);
        let question = Question::new(self.kind, self.name.clone());
        let commands = question.commands();
        commands.iter().for_each(|command| self.connections.send(source, command));
        let (expected, was_requested) = (commands.len(), self.shared.take_refresh_request());
        self.refresh =
            Some(Refresh { question, replies: Vec::new(), expected, deadline: now + ANSWER_MS, was_requested });
    }

    fn read_reply(&mut self, id: ConnId, reply: Value, now: u64) {
        let Some(refresh) = &mut self.refresh else { return self.switch_source(0) };
        refresh.replies.push(reply);
        let Some(refresh) = self.refresh.take_if(|refresh| refresh.replies.len() == refresh.expected) else { return };
        let Some(connection) = self.connections.get(id) else { return };
        let has_choice = self.shared.settings.seeds.len() > 1;
        match refresh.question.read(
            &refresh.replies,
            &connection.address,
            connection.login_error.as_deref(),
            has_choice,
        ) {
            Ok(Finding::Sentinel(name)) => {
                (self.kind, self.name) = (Kind::Sentinel, Some(name));
                self.ask(now);
            }
            Ok(Finding::Changing) => self.ask(now),
            Ok(Finding::View(view)) => self.judge(*view, refresh.was_requested, now),
            Err(reason) => self.fail(&reason, now),
        }
    }

    fn judge(&mut self, view: View, was_requested: bool, now: u64) {
        if self.identity == Identity::None && view.topology.kind != Kind::Standalone && !self.is_elected(&view) {
            self.switch_source(1);
            (self.refreshed_at, self.poll_at) = (now, now + PAUSE_MS);
            return;
        }
        let is_stale = now >= self.epoch.1 + STALE_MS;
        match self.identity.relation(&view.identity) {
            Relation::Foreign if view.identity == Identity::None => self.fail("it knows no node with hash slots", now),
            Relation::Foreign if is_stale && self.is_recreated(&view.topology) => {
                let line =
                    format!("The deployment is gone. Using the one that has replaced it at {}", self.candidates[0]);
                self.shared.process.log(LogLevel::Warning, &line);
                self.accept(view, was_requested, now);
            }
            Relation::Foreign => {
                self.holds.retain(|hold| hold.leader != self.candidates[0]);
                self.fail("it belongs to another deployment; restart the proxy to use that one", now);
            }
            relation if !is_stale && (relation == Relation::Doubtful || view.epoch < self.epoch.0) => {
                self.switch_source(1);
                (self.refreshed_at, self.poll_at) = (now, now + ROUND_MS);
            }
            _ => self.accept(view, was_requested, now),
        }
    }

    /// Whether the seeds agree on this view, as the first one. Those that it lists need not be asked.
    fn is_elected(&mut self, view: &View) -> bool {
        let seeds = &self.shared.settings.seeds;
        self.votes.record(&self.candidates[0], view.identity.clone());
        let listed = seeds.iter().filter(|seed| lists(&view.topology, seed)).count();
        (view.identity != Identity::None && listed * 2 > seeds.len()) || self.votes.elects(&view.identity, seeds)
    }

    /// Whether an unknown deployment has taken the place of the known one, and not just one of its addresses: no known
    /// server is left, and it has most of their addresses, or the name of a seed has followed it to others.
    fn is_recreated(&self, other: &Topology) -> bool {
        let (current, source) = (self.shared.topology(), &self.candidates[0]);
        let taken = current.nodes.iter().filter(|node| lists(other, &node.address)).count();
        let is_name = matches!(source, Address::Tcp { host, .. } if host.parse::<IpAddr>().is_err());
        current.nodes.iter().all(|node| node.health != Health::Answering)
            && (taken * 2 > current.nodes.len()
                || (taken == 0 && is_name && self.shared.settings.seeds.contains(source)))
    }

    fn accept(&mut self, view: View, was_requested: bool, now: u64) {
        let View { topology, identity, epoch, is_failing_over, down_after_ms } = view;
        if self.view.kind == Kind::Unknown && (1..=down_after_ms).contains(&self.shared.settings.failover_wait_ms) {
            let line = format!(
                "The Sentinels' down-after-milliseconds is {down_after_ms}, so requests can fail before a hung primary is \
                 replaced. Set failover-wait above it"
            );
            self.shared.process.log(LogLevel::Warning, &line);
        }
        (self.identity, self.epoch) = (identity, (epoch, now));
        let source = self.candidates[0].clone();
        let is_promoted = |hold: &Hold| topology.nodes[0].address != hold.primary;
        for hold in self.holds.iter_mut().filter(|hold| is_promoted(hold)) {
            hold.until = hold.until.min(now + SETTLE_MS);
        }
        let is_aborted = self.end_holds(|hold| hold.leader == source && !is_failing_over && !is_promoted(hold));
        (self.kind, self.failures, self.refreshed_at) = (topology.kind, 0, now);
        self.poll_at = now + if self.holds.is_empty() { POLL_MS } else { 5 * PAUSE_MS };
        let is_doubted = (was_requested || topology.gap().is_some()) && topology == self.view;
        self.probes.follow(&topology, &mut self.connections);
        self.view = topology;
        self.publish(now);
        self.learn_candidates(&self.shared.topology());
        let may_be_cut_off = is_doubted && self.holds.is_empty() && now >= self.source_since + ROUND_MS;
        if may_be_cut_off && self.kind != Kind::Standalone {
            self.switch_source(1);
        } else if is_aborted && let Some(leader) = self.holds.last().map(|hold| hold.leader.clone()) {
            // Only its leader knows whether the remaining failover has been aborted too.
            self.switch_source_to(&leader);
        }
    }

    /// Keeps the order of the candidates, so that each gets its turn.
    fn learn_candidates(&mut self, topology: &Topology) {
        let listed: Vec<&Address> = match topology.kind {
            Kind::Cluster => topology.nodes.iter().filter(|node| !node.is_failed).map(|node| &node.address).collect(),
            _ => topology.sentinels.iter().filter(|(_, is_up)| *is_up).map(|(address, _)| address).collect(),
        };
        let (source, seeds) = (self.candidates[0].clone(), &self.shared.settings.seeds);
        self.candidates.retain(|known| *known == source || listed.contains(&known) || seeds.contains(known));
        for &address in &listed {
            if !self.candidates.contains(address) {
                self.candidates.push(address.clone());
            }
        }
        if topology.kind != Kind::Sentinel {
            return;
        }
        self.listeners.retain(|id, address| {
            let is_wanted = self.candidates.contains(address);
            if !is_wanted {
                self.connections.close(*id);
            }
            is_wanted
        });
        for address in &self.candidates {
            if self.listeners.values().all(|known| known != address) {
                let id = self.connections.open(address.clone());
                self.connections.send(id, &["SUBSCRIBE", SwitchMaster::CHANNEL, FAILOVER_BEGINS, PROMOTED]);
                self.listeners.insert(id, address.clone());
            }
        }
    }

    /// An event is only a reason to ask its Sentinel, whose epoch says whether it is current.
    fn read_event(&mut self, sentinel: Address, message: &Value, now: u64) {
        let Some([word, channel, text]) = message.as_array() else { return };
        let text = text.as_str().filter(|_| word.as_str() == Some("message")).unwrap_or_default();
        if !text.split(' ').any(|word| Some(word) == self.name.as_deref()) {
            return;
        }
        let primary = self.shared.topology().primaries().next().map(|node| node.address.clone());
        if let Some(primary) = primary.filter(|_| channel.as_str() == Some(FAILOVER_BEGINS)) {
            self.holds.retain(|hold| hold.leader != sentinel);
            self.holds.push(Hold { leader: sentinel.clone(), primary, until: now + HOLD_MS });
            self.publish(now);
        }
        self.switch_source_to(&sentinel);
        self.ask(now);
    }

    fn fail(&mut self, reason: &str, now: u64) {
        let problem = format!("cannot read the topology from {}: {reason}", self.candidates[0]);
        if self.identity == Identity::None {
            self.votes.record(&self.candidates[0], Identity::None);
        }
        // A standalone server that is only unreachable may still take writes, so no other seed replaces it.
        let stays = self.kind == Kind::Standalone && reason != survey::IS_REPLICA && self.failures == 0;
        self.switch_source(usize::from(!stays));
        self.failures += 1;
        self.refreshed_at = now;
        self.poll_at = now;
        if stays || self.failures >= self.candidates.len() {
            self.poll_at += ROUND_MS;
            self.failures = if stays { 0 } else { self.failures };
            if self.view.problem.is_none() {
                self.shared.process.log(LogLevel::Warning, &format!("The proxy {problem}"));
                self.view.problem = Some(problem);
                self.publish(now);
            }
        }
    }

    fn publish(&mut self, now: u64) {
        let (current, mut topology) = (self.shared.topology(), self.probes.apply(&self.view, now));
        topology.is_held = !self.holds.is_empty();
        (topology.refused_logins, self.connections.have_refusals_changed) = (self.connections.refusals(), false);
        if *current == topology {
            return;
        }
        if let Some(difference) = topology.difference.as_ref().filter(|_| topology.difference != current.difference) {
            self.shared.process.log(LogLevel::Warning, &format!("The nodes are not configured alike: {difference}"));
        }
        // Without a topology, the log already has the reason.
        let is_news = current.refused_logins.is_empty() && current.kind != Kind::Unknown && current.problem.is_none();
        if let Some(address) = topology.refused_logins.first().filter(|_| is_news) {
            let line = format!("{address} refuses upstream-user and upstream-password. A failover would go unnoticed");
            self.shared.process.log(LogLevel::Warning, &line);
        }
        for subject in topology.uncompared.iter().filter(|subject| !current.uncompared.contains(subject)) {
            let line = format!("Cannot compare the nodes' {subject}: upstream-user may not read them");
            self.shared.process.log(LogLevel::Notice, &line);
        }
        if !topology.routes_like(&current) || (current.problem.is_some() && topology.problem.is_none()) {
            let primaries: Vec<String> = topology.primaries().map(|node| node.address.to_string()).collect();
            let line = format!("Upstream ({}) primaries: {}", topology.kind_name(), primaries.join(" "));
            let is_same = topology.primaries().eq(current.primaries()) && current.problem.is_none();
            self.shared.process.log(if is_same { LogLevel::Verbose } else { LogLevel::Notice }, &line);
        }
        if current.kind != Kind::Unknown && !topology.routes_like(&current) {
            self.shared.count(Stat::Topologies);
        }
        self.shared.publish(topology);
    }
}

/// Whether a working node or Sentinel of the view has this address.
fn lists(view: &Topology, address: &Address) -> bool {
    view.find(address).is_some_and(|node| !view.nodes[node].is_failed)
        || view.sentinels.iter().any(|(known, is_up)| known == address && *is_up)
}
