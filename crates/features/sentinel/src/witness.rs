//! A Sentinel's part in `durability replicated`: it is a witness of each group, and promotes only members.
//!
//! ```text
//!   server                                        Sentinel
//!   publishes "durability" to its subscribers ──►
//!                                             ◄── DURABILITY WITNESS name sentinels record     (also once a second)
//!   its state, and a request ───────────────────► applies it, saves its file
//!                                             ◄── DURABILITY WITNESS name sentinels record     (the answer)
//! ```
//!
//! Sentinels dial the servers, so requests travel in replies. The published word only makes the call come sooner, and carries
//! nothing that has to be trusted.
//!
//! The calls also carry each server's report on its copy to the other servers, which have no link to it if both are primaries.
//!
//! A record outlives `SENTINEL RESET` and `SENTINEL REMOVE`, which tools run on all Sentinels at once.

use newtypes::{HostPort, LogLevel};
use resp::Value;
use roster::{Phase, Record, Report, Request, STALL_TIMEOUTS, Witnesses};

use crate::event::{Action, ConnId, Outbox};
use crate::info::fields;
use crate::instance::{GroupId, Instance, InstanceId, Ms, Role};
use crate::link::Asked;
use crate::machine::Sentinel;
use crate::member::field;
use crate::succession::Verdict;
use crate::text::text;

/// How often a server is called that has not asked for it.
const CALL_MS: Ms = 1_000;
/// After so long without a call, a server may soon count this witness as missing.
const LAPSE_MS: Ms = 2_500;
/// How long a primary may be unable to lead before it counts as down. The news of its successor is usually on its way.
const DEPOSED_MS: Ms = 500;

/// A server's `INFO durability`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Part {
    /// `durability_state`; empty for a server without the feature.
    state: Vec<u8>,
    pub has_roster: bool,
    /// Its last roster has switched the mode off.
    is_closed: bool,
    pub is_member: bool,
    /// It is a primary that commits nothing, and reaches too few witnesses to change that.
    is_cut_off: bool,
}

impl Part {
    pub fn parse(info: &[u8]) -> Part {
        let mut part = Part::default();
        for (name, value) in fields(info) {
            match name {
                b"durability_state" => part.state = value.iter().take(32).copied().collect(),
                b"durability_version" => part.has_roster = value != b"0",
                b"durability_copies" => part.is_closed = value == b"0",
                b"durability_member" => part.is_member = value == b"1",
                _ => {}
            }
        }
        part.is_cut_off = part.state == b"stalled" && shortage(info).is_some();
        part
    }

    fn is_on(&self) -> bool {
        !self.state.is_empty() && self.state != b"off"
    }

    /// Whether it is a primary that has given up the lead, or cannot take it.
    pub fn is_outside(&self) -> bool {
        self.state == b"outside"
    }

    /// Whether it leads, or is about to.
    pub fn leads(&self) -> bool {
        self.is_member && matches!(self.state.as_slice(), b"leading" | b"stalled" | b"taking-over")
    }
}

/// A number in a server's last INFO.
pub(crate) fn reported<T: TryFrom<i64>>(server: &Instance, wanted: &[u8]) -> Option<T> {
    T::try_from(resp::integer::parse(field(server, wanted)?)?).ok()
}

/// Whether a server's last INFO reports a fault of its disk or clock, or too few witnesses for a takeover.
pub(crate) fn is_impaired(server: &Instance) -> bool {
    field(server, b"durability_impairment").is_some_and(|name| name != b"none") || reported_shortage(server).is_some()
}

/// How many witnesses answer a server, if its last INFO says that they are no majority.
fn reported_shortage(server: &Instance) -> Option<usize> {
    shortage(server.info.as_deref()?)
}

fn shortage(info: &[u8]) -> Option<usize> {
    let number = |wanted: &[u8]| {
        let (_, value) = fields(info).find(|(name, _)| *name == wanted)?;
        usize::try_from(resp::integer::parse(value)?).ok()
    };
    let seats = number(b"durability_witnesses").filter(|seats| *seats > 0)?;
    number(b"durability_witnesses_up").filter(|up| *up <= seats / 2)
}

/// The calls to one server.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    pub part: Part,
    /// Since when INFO has said so.
    since: Ms,
    /// The connection and time of the last call.
    last: Option<(ConnId, Ms)>,
    /// The first and the last answer since the calls last lapsed.
    answered: Option<(Ms, Ms)>,
    is_pending: bool,
    is_wanted: bool,
    /// A refusal has been logged.
    is_refused: bool,
    /// The report in the last reply, and its time.
    report: Option<(Vec<u8>, Ms)>,
}

/// The records, and whether their file can be written.
#[derive(Debug)]
pub(crate) struct Memory {
    witnesses: Witnesses,
    /// The content that is being written.
    saving: Option<Vec<u8>>,
    failed_at: Option<Ms>,
    /// The file was found to be rolled back, and the driver has yet to take that.
    was_rolled_back: bool,
}

impl Memory {
    pub fn new(witnesses: Witnesses) -> Memory {
        Memory { witnesses, saving: None, failed_at: None, was_rolled_back: false }
    }
}

impl Sentinel {
    /// Takes over the records of the previous process. To be called before [`crate::Event::Started`].
    pub fn restore_witness(&mut self, witnesses: Witnesses) {
        self.witness = Memory::new(witnesses);
    }

    /// Whether the witness file has proved to be rolled back since the last call. So has the rest of a group member's
    /// directory.
    pub fn take_rollback(&mut self) -> bool {
        std::mem::take(&mut self.witness.was_rolled_back)
    }

    fn record_name(&self, id: GroupId) -> String {
        roster::GroupId::named(&self.group(id).name).to_string()
    }

    /// The record of the group with this name.
    pub(crate) fn record_of(&self, name: &[u8]) -> Option<&Record> {
        self.witness.witnesses.get(&roster::GroupId::named(name).to_string())
    }

    pub(crate) fn knows_active_roster(&self, id: GroupId) -> bool {
        self.witness.witnesses.get(&self.record_name(id)).is_some_and(Record::is_active)
    }

    /// Whether the Sentinel with this run ID is a witness of the group's roster.
    pub(crate) fn has_seat(&self, id: GroupId, runid: &[u8]) -> bool {
        let record = self.witness.witnesses.get(&self.record_name(id));
        record.into_iter().flat_map(Record::seat_names).any(|name| name.as_bytes().starts_with(runid))
    }

    pub(crate) fn servers(&self, id: GroupId) -> impl Iterator<Item = &Instance> {
        let group = self.group(id);
        group.replicas.values().chain([&group.primary]).map(|id| self.instance(*id)).filter(|server| !server.foreign)
    }

    /// Whether only a member may be promoted. The record alone does not decide that: the group's name may have been reused.
    pub(crate) fn is_durable(&self, id: GroupId) -> bool {
        let record = self.witness.witnesses.get(&self.record_name(id));
        let is_bound = |server: &Instance| {
            let number = |name: &[u8]| reported::<u64>(server, name);
            // A replica keeps its directive when the mode is switched off, and the INFO of a server that is down is old.
            let is_over = || {
                let rank = || number(b"durability_generation").zip(number(b"durability_version"));
                let is_closed =
                    |record: &Record| !record.is_active() && rank().is_some_and(|it| record.is_off_since(it));
                server.calls.part.is_closed || record.is_some_and(is_closed)
            };
            server.calls.part.is_on() && server.calls.part.has_roster && !is_over()
        };
        self.servers(id).any(is_bound) || self.primary_of(id).info_refresh.is_none() && self.knows_active_roster(id)
    }

    /// How many witnesses of a group can vote, if that is no majority. `usable` are the other Sentinels that answer.
    pub(crate) fn witness_shortage(&self, id: GroupId, usable: &[InstanceId]) -> Option<usize> {
        if !self.is_durable(id) {
            return None;
        }
        let record = self.witness.witnesses.get(&self.record_name(id));
        let seats: Vec<&str> = record.into_iter().flat_map(Record::seat_names).collect();
        let ids = || usable.iter().filter_map(|id| self.instance(*id).runid.as_deref()).chain([&self.myid[..]]);
        let up = seats.iter().filter(|name| ids().any(|id| name.as_bytes().starts_with(id))).count();
        // Only a server notices a Sentinel that has kept its ID and lost its witness file.
        let primary = self.primary_of(id);
        (up <= seats.len() / 2).then_some(up).or_else(|| reported_shortage(primary).filter(|_| !primary.s_down))
    }

    /// Why a restarted primary is replaced instead of awaited. That needs a member that can commit without it.
    pub(crate) fn startup_failure(&self, id: GroupId) -> Option<&'static str> {
        let can_take_over = |replica: &Instance| reported::<u8>(replica, b"durability_can_take_over") == Some(1);
        self.group(id).succession.startup.failure(self.now as u64).filter(|_| self.alive(id).any(can_take_over))
    }

    /// Whether a durable replica still dials a former primary. Writes may wait for it, and the roster protects its data
    /// from a wrong order, so it is redirected before the failover timeout. The member of a group redirects itself.
    pub(crate) fn has_missed_takeover(&self, replica: &Instance) -> bool {
        let (group, primary) = (self.group(replica.group), self.primary_of(replica.group));
        let version = |server: &Instance| reported::<u64>(server, b"durability_version");
        // A server that is up may have just been promoted, and the hello about that be on its way.
        let is_settled = self.now - replica.conf_changed_at > self.periods.publish * 4;
        let is_gone = |server: &Instance| server.s_down || self.link(server.id).refused.is_some();
        let mut others = group.replicas.values().map(|id| self.instance(*id));
        self.member.is_none()
            && !group.failover.in_progress()
            && replica.calls.part.has_roster
            && !replica.primary_link_up
            && primary.calls.part.leads()
            && version(primary) >= version(replica)
            && others.any(|former| self.follows(replica, former) && (is_gone(former) || is_settled))
    }

    /// Whether the new primary of a `group` still waits for an absent member. Another failover would start that wait again.
    pub(crate) fn is_taking_over(&self, id: GroupId) -> bool {
        let primary = self.primary_of(id);
        let is_waiting = field(primary, b"durability_reason").is_some_and(|reason| reason == b"awaiting-members");
        self.member.is_some() && !primary.s_down && is_waiting
    }

    /// Whether a primary is known to be unable to lead its group.
    pub(crate) fn cannot_lead(&self, primary: &Instance) -> bool {
        let Calls { part, since, .. } = &primary.calls;
        // It has restarted without its files and without the directive.
        let is_earlier_member =
            |other: &Instance| other.calls.part.is_member && Some(other.calls.since) < primary.info_refresh;
        let is_ignorant = !part.is_on() && !part.has_roster && self.servers(primary.group).any(is_earlier_member);
        let has_lasted = self.now - since > DEPOSED_MS && !primary.data.loading;
        primary.role_reported == Role::Primary && (part.is_outside() || is_ignorant) && has_lasted
            || self.is_stranded(primary)
            || self.startup_failure(primary.group).is_some()
            || self.is_cut_off(primary)
    }

    /// Whether a primary has committed nothing for `down-after` and lacks a majority of the witnesses, while another member runs.
    /// It may still answer this Sentinel, without whose opinion the others are too few to replace it.
    pub(crate) fn is_cut_off(&self, primary: &Instance) -> bool {
        let (Calls { part, since, answered, .. }, group) = (&primary.calls, self.group(primary.group));
        // A Sentinel that waits for its own disk is one of the missing witnesses, and another primary would miss it too.
        let Some((answered_since, _)) = answered.filter(|(_, last)| self.now - last <= LAPSE_MS) else { return false };
        let has_lasted = || {
            // It reports the stall only after this long.
            let roster = self.record_of(&group.name).and_then(Record::roster);
            let unreported = roster.map_or(0, |it| Ms::from(it.timeout_ms) * STALL_TIMEOUTS as Ms);
            self.now - answered_since.max(*since) > (group.down_after - unreported).max(DEPOSED_MS)
        };
        part.is_cut_off && has_lasted() && self.alive(primary.group).next().is_some()
    }

    /// Whether the primary is a member that follows nobody's stream, as when it restarts before its promotion is in its file. It may be
    /// the only complete copy.
    pub(crate) fn is_stranded(&self, primary: &Instance) -> bool {
        let has_lasted = self.now - primary.role_reported_since > self.group(primary.group).down_after;
        primary.role_reported == Role::Replica && primary.calls.part.is_member && !primary.primary_link_up && has_lasted
    }

    /// Whether a replica that was told to take over has stopped trying, or never began.
    pub(crate) fn has_declined(&self, replica: &Instance) -> bool {
        let (part, ordered) = (&replica.calls.part, self.group(replica.group).failover.state_since);
        let is_idle = part.state != b"taking-over" && self.now - ordered > CALL_MS;
        self.is_durable(replica.group) && (!part.is_member || is_idle)
    }

    pub(crate) fn note_part(&mut self, id: InstanceId, part: Part) {
        let (now, server) = (self.now, self.instance(id));
        if server.is_primary() {
            let phase = match part.state.as_slice() {
                b"outside" if server.data.loading => Phase::Loading,
                b"taking-over" if part.has_roster => Phase::TakingOver,
                b"stalled" if self.group(server.group).succession.startup.is_starting() => Phase::TakingOver,
                _ => Phase::Started,
            };
            self.group_mut(server.group).succession.startup.observe(now as u64, phase);
        }
        let calls = &mut self.instance_mut(id).calls;
        if calls.part != part {
            (calls.part, calls.since) = (part, now);
        }
    }

    /// A server has a request, or has just entered the mode.
    pub(crate) fn summoned(&mut self, id: InstanceId, out: &mut Outbox) {
        self.instance_mut(id).calls.is_wanted = true;
        self.call_server(id, out);
    }

    /// Calls a server if that is due.
    pub(crate) fn call_server(&mut self, id: InstanceId, out: &mut Outbox) {
        let (now, server, wire) = (self.now, self.instance(id), &self.link(id).commands);
        let calls = &server.calls;
        let Some(conn) = wire.conn().filter(|_| wire.is_ready() && !calls.part.state.is_empty()) else { return };
        let last = calls.last.filter(|(on, _)| *on == conn).map(|(_, at)| at);
        if last.is_some_and(|at| calls.is_pending || !calls.is_wanted && now - at < CALL_MS) {
            return;
        }
        let (group, verdict) = (server.group, self.group_of(id).succession.verdict);
        if !(calls.is_wanted || calls.part.is_on() || calls.part.has_roster && self.knows_active_roster(group)) {
            return;
        }
        // A primary that may have lost data in a restart must not found a roster, which would declare it complete.
        // A replica of the group that has moved to the primary's address needs its witnesses to take over.
        let is_own_replica = server.role_reported == Role::Replica && self.is_member(server);
        let is_stranger = verdict == Verdict::Stranger && !is_own_replica;
        let is_doubtful = is_stranger || !verdict.serves() && !self.knows_active_roster(group);
        if server.foreign || !self.is_identified(id) || server.is_primary() && is_doubtful {
            return;
        }
        let name = self.record_name(group);
        let record = self.witness.witnesses.answer(&name, None).to_string();
        if self.save_witness(out) {
            self.instance_mut(id).calls.is_wanted = true;
            return;
        }
        let sentinels = if self.is_retiring() { 0 } else { self.group(group).sentinels.len() + 1 };
        let me = text!(self.myid, "-", name[..8]);
        let mut args =
            vec![self.renamed(id, "DURABILITY"), b"WITNESS".to_vec(), me, text!(sentinels), record.into_bytes()];
        args.push(self.reports_for(id));
        self.send(id, args, Asked::Witness, out);
        let calls = &mut self.instance_mut(id).calls;
        (calls.last, calls.is_pending, calls.is_wanted) = (Some((conn, now)), true, false);
    }

    /// The reports of the other servers that answer, one per line after its address, and this host's time.
    fn reports_for(&self, id: InstanceId) -> Vec<u8> {
        let others =
            self.servers(self.instance(id).group).filter(|it| it.id != id && self.link(it.id).commands.is_ready());
        let line = |server: &Instance| {
            let (report, _) = server.calls.report.as_ref().filter(|(_, at)| self.now - at <= 2 * CALL_MS)?;
            Some([&server.addr.host[..], format!(":{} ", server.addr.port).as_bytes(), report, b"\n"].concat())
        };
        others.filter_map(line).flatten().chain(format!("time {}\n", self.unix_ms).into_bytes()).collect()
    }

    /// Asks for the file to be written if it has to be. True while a record is not durable, and so must not be shown.
    fn save_witness(&mut self, out: &mut Outbox) -> bool {
        let memory = &mut self.witness;
        if memory.saving.is_some() {
            return true;
        }
        let Some(bytes) = memory.witnesses.unsaved() else { return false };
        if memory.failed_at.is_none_or(|at| self.now - at >= CALL_MS) {
            memory.saving = Some(bytes.clone());
            out.push(Action::SaveWitness { bytes });
        }
        true
    }

    pub(crate) fn witness_saved(&mut self, result: Result<(), String>, out: &mut Outbox) {
        let written = self.witness.saving.take();
        if let Err(why) = result {
            if self.witness.failed_at.replace(self.now).is_none() {
                let what = "Cannot write the witness file, so this Sentinel takes no part in durability decisions: ";
                self.log(LogLevel::Warning, text!(what, why.as_str()), out);
            }
            return;
        }
        // Records that have changed meanwhile need another save.
        if written == self.witness.witnesses.unsaved() {
            self.witness.witnesses.saved();
        }
        self.witness.failed_at = None;
        let waiting = self.instances.values().filter(|server| server.calls.is_wanted).map(|server| server.id);
        for id in waiting.collect::<Vec<_>>() {
            self.call_server(id, out);
        }
    }

    pub(crate) fn witness_answered(&mut self, id: InstanceId, value: &Value, out: &mut Outbox) {
        let now = self.now;
        let calls = &mut self.instance_mut(id).calls;
        calls.is_pending = false;
        let Some([state, Value::Integer(member), request, rest @ ..]) = value.as_array() else {
            if !std::mem::replace(&mut calls.is_refused, true) {
                let what = " refuses DURABILITY WITNESS, so this Sentinel cannot be its witness: ";
                self.log(LogLevel::Warning, text!(self.described(id), what, value.as_error().unwrap_or_default()), out);
            }
            return;
        };
        calls.is_refused = false;
        let unbroken = calls.answered.filter(|(_, last)| now - last <= LAPSE_MS);
        calls.answered = Some((unbroken.map_or(now, |(first, _)| first), now));
        let report = rest.first().and_then(Value::as_str).and_then(|text| text.parse::<Report>().ok());
        calls.report = report.map(|report| (report.to_string().into_bytes(), now));
        let has_changed = state.as_bytes() != Some(&calls.part.state) || (*member == 1) != calls.part.is_member;
        if let Some(request) = request.as_str().and_then(|text| text.parse::<Request>().ok()) {
            calls.is_wanted = true;
            let name = self.record_name(self.instance(id).group);
            self.witness.witnesses.answer(&name, Some(&request));
            if self.witness.witnesses.take_rollback() {
                self.witness.was_rolled_back = true;
                let what =
                    " has seen a later state of this witness. Its directory was rolled back, so it takes a new ID";
                self.log(LogLevel::Warning, text!(self.described(id), what), out);
            }
        }
        // After a reset, only this shows the replicas of a primary that has lost its data. They need this witness to take over.
        if self.instance(id).is_primary() {
            let addresses = rest.iter().skip(1).filter_map(|address| HostPort::split(address.as_bytes()?));
            let named = addresses.filter_map(|(host, port)| Some((host.to_vec(), resp::integer::parse(port)?)));
            self.note_replicas(id, &named.collect::<Vec<_>>(), out);
        }
        self.call_server(id, out);
        let server = self.instance(id);
        let is_old = server.is_primary() && server.info_refresh.is_some_and(|at| self.now - at >= CALL_MS);
        if has_changed || is_old && (server.calls.part.state == b"stalled" || reported_shortage(server).is_some()) {
            self.send_info(id, out);
        }
    }
}
