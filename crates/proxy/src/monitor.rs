//! Keeps the topology current.
//!
//! One *source* at a time is asked: every second, and sooner when a worker is redirected or loses a connection. The next
//! candidate takes over if the source fails, if its view is older than the current one, or if workers keep complaining
//! while its view stays the same. With Sentinels, one more connection to each of them listens for failovers.

mod survey;

use std::collections::BTreeMap;
use std::sync::Arc;

use discovery::Address;
use discovery::sentinel::SwitchMaster;
use newtypes::LogLevel;
use resp::{Decoder, Value, encode};

use self::survey::{Finding, Question};
use crate::shared::Shared;
use crate::stats::Stat;
use crate::topology::{Kind, Topology};

const POLL_MS: u64 = 1000;
/// The least time between two refreshes.
const PAUSE_MS: u64 = 20;
/// The pause after every candidate has failed, and the least time before complaints replace a source.
const ROUND_MS: u64 = 250;
/// How long a source gets to connect and answer.
const ANSWER_MS: u64 = 2000;
/// Older views are ignored for this long. After that the deployment is taken to have been recreated.
const STALE_MS: u64 = 10_000;
/// The longest time for which a Sentinel's announcement of a failover holds requests back.
const HOLD_MS: u64 = 10_000;
/// How long the hold continues after the promotion, which the Sentinel follows by disconnecting the new primary's clients too.
const SETTLE_MS: u64 = 300;

/// The first event of a failover. The Sentinel will soon pause the primary and disconnect its clients.
const FAILOVER_BEGINS: &str = "+elected-leader";
const PROMOTED: &str = "+promoted-slave";

/// Names one of the monitor's connections. No number is used twice.
pub type ConnId = u64;

/// What the driver has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Connect(ConnId, Address),
    /// Sends the bytes, once the connection is established.
    Send(ConnId, Vec<u8>),
    Close(ConnId),
}

struct Connection {
    address: Address,
    decoder: Decoder,
    input: Vec<u8>,
    /// The reply to `AUTH` is still to come.
    is_logging_in: bool,
    /// Why `AUTH` failed. That matters only if the server then demands it.
    login_error: Option<String>,
}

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
    actions: Vec<Action>,
    connections: BTreeMap<ConnId, Connection>,
    last_id: ConnId,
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
    hold: Option<Hold>,
}

impl Monitor {
    pub fn new(shared: Arc<Shared>) -> Monitor {
        Monitor {
            actions: Vec::new(),
            connections: BTreeMap::new(),
            last_id: 0,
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
            hold: None,
            shared,
        }
    }

    pub fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    /// When [`Monitor::tick`] is due.
    pub fn deadline(&self) -> u64 {
        let next = match &self.refresh {
            Some(refresh) => refresh.deadline,
            None if self.shared.wants_refresh() && self.failures == 0 => self.poll_at.min(self.refreshed_at + PAUSE_MS),
            None => self.poll_at,
        };
        self.hold.as_ref().map_or(next, |hold| next.min(hold.until))
    }

    pub fn tick(&mut self, now: u64) {
        if self.hold.take_if(|hold| now >= hold.until).is_some() {
            self.amend(|topology| topology.is_held = false);
        }
        if now < self.deadline() {
        } else if self.refresh.is_some() {
            self.fail("it did not answer in time", now);
        } else {
            self.ask(now);
        }
    }

    pub fn received(&mut self, id: ConnId, bytes: &[u8], now: u64) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.input.extend_from_slice(bytes);
        while let Some(connection) = self.connections.get_mut(&id) {
            let Ok((used, value)) = connection.decoder.decode(&connection.input) else {
                self.actions.push(Action::Close(id));
                return self.closed(id, "its reply is not valid RESP", now);
            };
            connection.input.drain(..used);
            let Some(value) = value else { return };
            if std::mem::take(&mut connection.is_logging_in) {
                connection.login_error = value.as_error().map(|error| String::from_utf8_lossy(error).into_owned());
            } else if self.source == Some(id) {
                self.read_reply(id, value, now);
            } else {
                let sentinel = connection.address.clone();
                self.read_event(sentinel, &value, now);
            }
        }
    }

    /// The connection has ended, or could not be made.
    pub fn closed(&mut self, id: ConnId, reason: &str, now: u64) {
        self.connections.remove(&id);
        if self.source.take_if(|source| *source == id).is_some() && self.refresh.is_some() {
            self.fail(reason, now);
        }
    }

    fn open(&mut self, address: Address) -> ConnId {
        self.last_id += 1;
        let (id, login) = (self.last_id, self.shared.settings.login.clone());
        self.actions.push(Action::Connect(id, address.clone()));
        let is_logging_in = !login.is_empty();
        self.connections.insert(
            id,
            Connection { address, decoder: Decoder::default(), input: Vec::new(), is_logging_in, login_error: None },
        );
        if is_logging_in {
            self.send(id, &[&[b"AUTH".to_vec()], &login[..]].concat());
        }
        id
    }

    fn send(&mut self, id: ConnId, words: &[impl AsRef<[u8]>]) {
        let mut request = Vec::new();
        encode::command(&mut request, words);
        self.actions.push(Action::Send(id, request));
    }

    fn close(&mut self, id: ConnId) {
        self.connections.remove(&id);
        self.actions.push(Action::Close(id));
    }

    /// Makes the candidate at `index` the next source.
    fn switch_source(&mut self, index: usize) {
        self.refresh = None;
        if let Some(source) = self.source.take() {
            self.close(source);
        }
        let len = self.candidates.len();
        self.candidates.rotate_left(index % len);
    }

    fn ask(&mut self, now: u64) {
        let source = self.source.unwrap_or_else(|| {
            self.source_since = now;
            self.open(self.candidates[0].clone())
        });
        self.source = Some(source);
        let question = Question::new(self.kind, self.name.clone());
        let commands = question.commands();
        commands.iter().for_each(|command| self.send(source, command));
        let (expected, was_requested) = (commands.len(), self.shared.take_refresh_request());
        self.refresh =
            Some(Refresh { question, replies: Vec::new(), expected, deadline: now + ANSWER_MS, was_requested });
    }

    fn read_reply(&mut self, id: ConnId, reply: Value, now: u64) {
        let Some(refresh) = &mut self.refresh else { return self.switch_source(0) };
        refresh.replies.push(reply);
        let Some(refresh) = self.refresh.take_if(|refresh| refresh.replies.len() == refresh.expected) else { return };
        let connection = &self.connections[&id];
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
            Ok(Finding::View { epoch, .. }) if epoch < self.epoch.0 && now < self.epoch.1 + STALE_MS => {
                self.switch_source(1);
                (self.refreshed_at, self.poll_at) = (now, now + ROUND_MS);
            }
            Ok(Finding::View { topology, epoch, is_failing_over }) => {
                self.epoch = (epoch, now);
                self.accept(topology, is_failing_over, refresh.was_requested, now);
            }
            Err(reason) => self.fail(&reason, now),
        }
    }

    fn accept(&mut self, mut topology: Topology, is_failing_over: bool, was_requested: bool, now: u64) {
        let source = self.candidates[0].clone();
        if let Some(hold) = self.hold.as_mut().filter(|hold| topology.nodes[0].address != hold.primary) {
            hold.until = hold.until.min(now + SETTLE_MS);
        } else {
            self.hold.take_if(|hold| source == hold.leader && !is_failing_over);
        }
        topology.is_held = self.hold.is_some();
        (self.kind, self.failures, self.refreshed_at) = (topology.kind, 0, now);
        self.poll_at = now + if topology.is_held { 5 * PAUSE_MS } else { POLL_MS };
        self.learn_candidates(&topology);
        let is_news = self.publish(topology);
        let may_be_cut_off = was_requested && !is_news && self.hold.is_none() && now >= self.source_since + ROUND_MS;
        if may_be_cut_off && self.kind != Kind::Standalone {
            self.switch_source(1);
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
        let listeners = self.connections.iter().filter(|(id, _)| self.source != Some(**id));
        let listeners: Vec<(ConnId, Address)> =
            listeners.map(|(id, connection)| (*id, connection.address.clone())).collect();
        let wanted: Vec<Address> = self.candidates.clone();
        for (id, _) in listeners.iter().filter(|(_, address)| !wanted.contains(address)) {
            self.close(*id);
        }
        for address in wanted.into_iter().filter(|address| listeners.iter().all(|(_, known)| known != address)) {
            let id = self.open(address);
            self.send(id, &["SUBSCRIBE", SwitchMaster::CHANNEL, FAILOVER_BEGINS, PROMOTED]);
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
            self.hold = Some(Hold { leader: sentinel.clone(), primary, until: now + HOLD_MS });
            self.amend(|topology| topology.is_held = true);
        }
        self.switch_source(self.candidates.iter().position(|known| *known == sentinel).unwrap_or(0));
        self.ask(now);
    }

    fn fail(&mut self, reason: &str, now: u64) {
        let problem = format!("cannot read the topology from {}: {reason}", self.candidates[0]);
        // A standalone server that is only unreachable may still take writes, so no other seed replaces it.
        let stays = self.kind == Kind::Standalone && reason != survey::IS_REPLICA && self.failures == 0;
        self.switch_source(usize::from(!stays));
        self.failures += 1;
        self.refreshed_at = now;
        self.poll_at = now;
        if stays || self.failures >= self.candidates.len() {
            self.poll_at += ROUND_MS;
            self.failures = if stays { 0 } else { self.failures };
            if self.shared.topology().problem.is_none() {
                self.shared.process.log(LogLevel::Warning, &format!("The proxy {problem}"));
                self.amend(|topology| topology.problem = Some(problem));
            }
        }
    }

    fn amend(&mut self, change: impl FnOnce(&mut Topology)) {
        let mut topology = (*self.shared.topology()).clone();
        change(&mut topology);
        self.publish(topology);
    }

    /// Returns whether the topology differs from the current one.
    fn publish(&mut self, topology: Topology) -> bool {
        let current = self.shared.topology();
        if *current == topology {
            return false;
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
        true
    }
}
