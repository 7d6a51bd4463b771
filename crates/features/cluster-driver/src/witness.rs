//! Connects the roster's machine to the cluster's, and makes this node a witness for all shards.
//!
//! ```text
//!   <group> request <Request>  ─►  the witness's file  ─►  <group> record <Record>
//! ```

use std::sync::Arc;

use cluster::{NodeId, Participation, View};
use config::directives::replication::Durability;
use node::cluster::ClusterNode;
use node::cluster_actions::BusHandle;
use parking_lot::Mutex;
use platform::LogLevel;
use replication::durability::WitnessFile;
use roster::{GroupId, Phase, Promotion, Record, Report, Request, Standing, StartupWatch, Witnesses};

/// The protocol repeats requests that are dropped.
const MOST_WAITING: usize = 4096;
/// How often this node reports its copy to the others of its shard.
const REPORT_MS: u64 = 1_000;

/// See the head of this file.
#[derive(Default)]
pub(super) struct Witness {
    /// Shared with the disk thread, which has it while `is_busy`.
    memory: Arc<Mutex<Memory>>,
    /// Requests that wait for the disk thread to finish.
    waiting: Vec<(NodeId, GroupId, Request)>,
    /// The view that the roster's machine was last told of.
    view: Option<Arc<View>>,
    /// Added to the time in a poll, so that the answer to a poll of an earlier process is not taken for a recent one.
    salt: Option<u64>,
    next_report_at: u64,
    /// This replica's primary, and its progress after restarts.
    startup: Option<(NodeId, StartupWatch)>,
}

#[derive(Default)]
struct Memory {
    /// Read when the first request comes.
    loaded: Option<(WitnessFile, Witnesses)>,
    is_busy: bool,
    /// Answers that have become durable.
    answers: Vec<(NodeId, GroupId, Record)>,
    has_failed: bool,
}

impl Witness {
    /// Passes on what either machine has for the other.
    pub fn exchange(&mut self, server: &BusHandle<'_>, node: &ClusterNode) {
        let (messages, candidacy) = node.with(|it, _| (it.take_durability_messages(), it.take_candidacy()));
        let view = node.view();
        let (me, group) = (view.me().id, GroupId::named(view.me().shard.as_bytes()));
        let (mut requests, mut records, mut polls) = (Vec::new(), Vec::new(), Vec::new());
        let mut outgoing = Vec::new();
        for (sender, message) in messages {
            match parse(&message) {
                Some((of, Message::Request(request))) => requests.push((sender, of, request)),
                Some((of, Message::Record(record))) if of == group => records.push((sender, record)),
                Some((of, Message::Poll(stamp))) => polls.push((sender, of, stamp)),
                Some((of, Message::Polled(stamp, record))) if of == group => {
                    self.polled(server, sender, stamp, &record)
                }
                Some((of, Message::Report(report))) if of == group => receive_report(server, &view, sender, report),
                Some((of, Message::AskTime(stamp))) => {
                    outgoing.push((sender, format!("{of} time {stamp} {}", server.clock.system().unix_millis())))
                }
                Some((_, Message::Time(stamp, unix_ms))) => {
                    server.clock.reported(sender.as_str(), Some(stamp), unix_ms)
                }
                _ => {}
            }
        }
        let control = server.control.load();
        let is_serving = control.authority.leads();
        loop {
            for (asker, of, record) in self.answer(server, &view, std::mem::take(&mut requests)) {
                match asker == me {
                    true => records.push((me, record)),
                    false => outgoing.push((asker, format!("{of} record {record}"))),
                }
            }
            let asked = server.durability.with(|state, at| {
                let is_known = self.view.as_ref().is_some_and(|known| Arc::ptr_eq(known, &view));
                if !is_known && (state.member.is_on() || state.member.stored().roster.is_some()) {
                    server.enter_shard(state, at);
                    self.view = Some(view.clone());
                }
                records.drain(..).for_each(|(witness, record)| state.member.hear(at, witness.as_str(), &record));
                // Another thread may have moved the machine to another shard since `view` was read.
                if state.member.shard() == Some(group) && !state.is_saving() {
                    state.member.take_requests()
                } else {
                    Vec::new()
                }
            });
            for (name, request) in asked.into_iter().flatten() {
                if !is_serving {
                    // A vote must not arrive before the voter's time.
                    ask_time(server, me, group, &name, &mut outgoing);
                }
                match NodeId::parse(name.as_bytes()) {
                    Some(to) if to != me => outgoing.push((to, format!("{group} request {request}"))),
                    _ => requests.push((me, group, request)),
                }
            }
            if requests.is_empty() {
                break;
            }
        }
        self.poll(server, &view, polls, &mut outgoing);
        self.report(server, &view, group, &mut outgoing);
        self.watch_primary(server, node);
        let part = server.durability.with(|state, at| {
            match candidacy.map(|candidacy| state.member.take_over(at, candidacy.is_planned)) {
                Some(Promotion::Refused(reason)) => {
                    server.host.log(LogLevel::Warning, &format!("Durability: takeover refused: {}", reason.text()));
                }
                Some(Promotion::Now | Promotion::Pending) | None => {}
            }
            Participation {
                is_active: state.member.roster().is_some(),
                is_member: state.member.is_member(),
                is_deposed: control.authority.is_deposed(),
                is_loading: false,
                is_taking_over: state.member.roster().is_some()
                    && !state.member.leads()
                    && matches!(state.standing(at.now), Standing::TakingOver | Standing::Stalled(_)),
                is_impaired: state.member.impairment(at.now).is_some(),
            }
        });
        let is_loading = control.loading && control.config.replication.durability == Durability::Replicated;
        let now = node.now();
        node.with(|machine, out| {
            machine.set_read_lease(server.durability.read_lease().deadline());
            machine.participate(now, part.unwrap_or(Participation { is_loading, ..Participation::default() }), out);
            outgoing.iter().for_each(|(to, message)| machine.send_durability(now, to, message.as_bytes(), out));
        });
    }

    /// Starts an election if this replica's primary has restarted and takes too long to lead again.
    fn watch_primary(&mut self, server: &BusHandle<'_>, node: &ClusterNode) {
        let (now, primary) = (server.monotonic_ms(), node.ask(|machine| machine.primary_participation()));
        self.startup.take_if(|(known, _)| primary.is_none_or(|(id, _)| id != *known));
        let failure = primary.and_then(|(id, part)| {
            let (_, watch) = self.startup.get_or_insert_with(|| (id, StartupWatch::default()));
            let phase = match part {
                Participation { is_loading: true, .. } => Phase::Loading,
                Participation { is_taking_over: true, .. } => Phase::TakingOver,
                _ => Phase::Started,
            };
            watch.observe(now, phase);
            let why = watch.failure(now)?;
            server.durability.with(|state, at| state.member.can_replace_primary(at.now))?.then_some((id, why))
        });
        let is_new = node.with(|machine, _| machine.set_overdue_primary(failure.map(|(id, _)| id)));
        if let Some((id, why)) = failure.filter(|_| is_new) {
            server.host.log(LogLevel::Warning, &format!("Durability: primary {id} counts as down: it {why}"));
        }
    }

    /// Answers the polls with which leaders renew their read leases, and sends this server's own if they are due. A poll that finds
    /// the records in use is not answered; the next follows soon.
    fn poll(
        &mut self,
        server: &BusHandle<'_>,
        view: &View,
        mut polls: Vec<(NodeId, GroupId, u64)>,
        outgoing: &mut Vec<(NodeId, String)>,
    ) {
        let due = server.durability.with(|state, at| {
            let roster = state.take_poll(at.now).then(|| state.member.roster().cloned()).flatten()?;
            Some((at.now, roster))
        });
        let me = view.me().id;
        if let Some((now, roster)) = due.flatten() {
            let stamp = now.wrapping_add(*self.salt.get_or_insert_with(|| server.host.entropy()));
            for to in roster.witnesses.iter().filter_map(|seat| NodeId::parse(seat.name.as_bytes())) {
                match to == me {
                    true => polls.push((me, roster.group, stamp)),
                    false => outgoing.push((to, format!("{} poll {stamp}", roster.group))),
                }
            }
        }
        for (asker, of, stamp) in polls {
            let record = self.memory.lock().loaded.as_ref().and_then(|(_, all)| all.get(&of.to_string()).cloned());
            match record {
                Some(record) if asker == me => self.polled(server, me, stamp, &record),
                Some(record) => outgoing.push((asker, format!("{of} polled {stamp} {record}"))),
                None => {}
            }
        }
    }

    /// Reports this node's copy to the others of its shard, and asks its witnesses for the time, if that is due.
    fn report(&mut self, server: &BusHandle<'_>, view: &View, group: GroupId, outgoing: &mut Vec<(NodeId, String)>) {
        let now = server.monotonic_ms();
        if now < self.next_report_at {
            return;
        }
        self.next_report_at = now + REPORT_MS;
        let seats = server.durability.with(|state, _| state.member.roster().map(|it| it.witnesses.clone())).flatten();
        seats.iter().flatten().for_each(|seat| ask_time(server, view.me().id, group, &seat.name, outgoing));
        let Some(report) = server.durability.with(|state, at| state.member.report(at)).flatten() else { return };
        let others = view.nodes().iter().filter(|node| node.shard == view.me().shard && node.id != view.me().id);
        outgoing.extend(others.map(|node| (node.id, format!("{group} copy {report}"))));
    }

    /// A witness has answered a poll.
    fn polled(&self, server: &BusHandle<'_>, witness: NodeId, stamp: u64, record: &Record) {
        let asked_at = self.salt.map(|salt| stamp.wrapping_sub(salt)).filter(|at| *at <= server.monotonic_ms());
        if let Some(asked_at) = asked_at {
            server.durability.with(|state, _| state.polled(witness.as_str(), asked_at, record));
        }
    }

    /// Applies requests. Returns the answers, to these or earlier ones, that are durable.
    fn answer(
        &mut self,
        server: &BusHandle<'_>,
        view: &View,
        requests: Vec<(NodeId, GroupId, Request)>,
    ) -> Vec<(NodeId, GroupId, Record)> {
        self.waiting.extend(requests);
        self.waiting.drain(..self.waiting.len().saturating_sub(MOST_WAITING));
        let mut memory = self.memory.lock();
        let mut durable = std::mem::take(&mut memory.answers);
        if self.waiting.is_empty() || memory.is_busy {
            return durable;
        }
        let shared = self.memory.clone();
        let Some((file, mut witnesses)) = memory.loaded.take() else {
            memory.is_busy = true;
            server.submit(move |server| {
                let file = WitnessFile::beside(&server.node.file.path());
                let witnesses = file.load(server.disk, server.host);
                *shared.lock() = Memory { loaded: Some((file, witnesses)), ..Memory::default() };
            });
            return durable;
        };
        let is_shard =
            |group: &str| view.nodes().iter().any(|it| GroupId::named(it.shard.as_bytes()).to_string() == group);
        witnesses.prune(2 * view.nodes().len() + 16, is_shard);
        let apply = |(asker, of, request): (NodeId, GroupId, Request)| {
            (asker, of, witnesses.answer(&of.to_string(), Some(&request)).clone())
        };
        let mut answers: Vec<_> = self.waiting.drain(..).map(apply).collect();
        let Some(bytes) = witnesses.unsaved() else {
            memory.loaded = Some((file, witnesses));
            durable.append(&mut answers);
            return durable;
        };
        memory.is_busy = true;
        let had_failed = memory.has_failed;
        server.submit(move |server| {
            let result = file.save(server.disk, &bytes);
            match &result {
                Ok(()) => witnesses.saved(),
                Err(_) => answers.clear(),
            }
            if let (Err(error), false) = (&result, had_failed) {
                let text = format!("Durability: cannot write the witness file, so this node has no vote: {error}");
                server.host.log(LogLevel::Warning, &text);
            }
            *shared.lock() =
                Memory { loaded: Some((file, witnesses)), is_busy: false, answers, has_failed: result.is_err() };
        });
        durable
    }
}

fn ask_time(server: &BusHandle<'_>, me: NodeId, group: GroupId, witness: &str, outgoing: &mut Vec<(NodeId, String)>) {
    let now = server.monotonic_ms();
    match NodeId::parse(witness.as_bytes()) {
        Some(to) if to != me => outgoing.push((to, format!("{group} ask-time {now}"))),
        _ => server.clock.reported(witness, Some(now), server.clock.system().unix_millis()),
    }
}

fn receive_report(server: &BusHandle<'_>, view: &View, sender: NodeId, report: Report) {
    let Some(node) = view.find(&sender).map(|at| view.node(at)) else { return };
    let address = format!("{}:{}", node.ip.escape_ascii(), node.port_for(node.port == 0));
    server.durability.with(|state, at| state.member.reported(at.now, sender.as_str(), [(address, report)]));
}

enum Message {
    Request(Request),
    Record(Record),
    /// Asks for the record, with a stamp that the answer repeats. Earlier releases ignore it.
    Poll(u64),
    Polled(u64, Record),
    /// Earlier releases ignore it.
    Report(Report),
    /// Asks for the Unix time in ms. The answer repeats the sender's monotonic time. Earlier releases ignore it.
    AskTime(u64),
    Time(u64, i64),
}

fn parse(message: &[u8]) -> Option<(GroupId, Message)> {
    let (group, rest) = std::str::from_utf8(message).ok()?.split_once(' ')?;
    let message = match rest.split_once(' ')? {
        ("request", text) => Message::Request(text.parse().ok()?),
        ("record", text) => Message::Record(text.parse().ok()?),
        ("copy", text) => Message::Report(text.parse().ok()?),
        ("poll", stamp) => Message::Poll(stamp.parse().ok()?),
        ("polled", text) => {
            let (stamp, record) = text.split_once(' ')?;
            Message::Polled(stamp.parse().ok()?, record.parse().ok()?)
        }
        ("ask-time", stamp) => Message::AskTime(stamp.parse().ok()?),
        ("time", text) => {
            let (stamp, unix_ms) = text.split_once(' ')?;
            Message::Time(stamp.parse().ok()?, unix_ms.parse().ok()?)
        }
        _ => return None,
    };
    Some((group.parse().ok()?, message))
}
