//! Shares a [`Member`] between the control thread, the threads that bring answers, and its Sentinel.
//!
//! ```text
//!   control thread ── Own ──► decide ──► Decision ──► INFO, the roster's gates, the server's own steps
//!   other threads ── Answer ──┘   └────► Membership ──► the Sentinel's control thread ── Status ──┐
//!                                 ▲───────────────────────────────────────────────────────────────┘
//! ```
//!
//! The Sentinel uses nothing else of its server, so it goes on while that loads, runs a script or sleeps.

mod file;
mod logins;
mod sentinel;
mod upgrade;

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use ::sentinel::member::{Membership, Status as SentinelStatus};
use acl::Users;
use authority::dataset::fields;
use command::registry::Registry;
use config::{Config, Endpoint};
use node::control::{Control, Role};
use node::feature::{Event, Feature};
use node::handle::Handle;
use parking_lot::Mutex;
use platform::sockets::{Peer, PeerReply, PeerRequest};
use platform::{Host, LogLevel};

pub use self::file::{read_former, read_stored, remove_former, remove_stored, was_member};
pub use self::sentinel::Embedded;
use crate::{Answer, Decision, Member, Own, Reason, Report, State, Status, Step, Stored};

/// How long a member may be silent.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a connection is reused. A failover needs new ones, which a certificate or a firewall may prevent.
const RECONNECT: Duration = Duration::from_secs(10);
/// How often a standby announces itself.
const ANNOUNCE_MS: u64 = 3_000;
/// A reason, or the state `joining`, is logged once it has lasted so long. Most are over sooner.
const LOG_AFTER_MS: u64 = 1_000;
/// A leader adds this argument to its `INFO`, with its run ID. Servers that do not know it ignore it.
const LEADER: &str = "leader=";
/// The commands that members and their Sentinels send to each other.
const NEEDED: [&str; 13] = [
    "auth",
    "client",
    "durability",
    "exec",
    "failover",
    "info",
    "multi",
    "ping",
    "psync",
    "publish",
    "replconf",
    "slaveof",
    "subscribe",
];

/// The feature. Every server has it, and it is idle without a list.
pub struct Group {
    inner: Mutex<Inner>,
    /// What `group.state` holds. Locked during disk I/O, before `inner`.
    written: Mutex<Option<Stored>>,
}

#[derive(Default)]
struct Inner {
    member: Member,
    decision: Decision,
    report: Option<Report>,
    /// The error of each address whose last request has failed.
    failures: Vec<(Endpoint, String)>,
    /// An answer or a new control value has come since the last decision.
    has_news: bool,
    /// The state whose write was requested last, and when a write has failed.
    requested: Option<Stored>,
    failed_at: Option<u64>,
    /// The file shows a membership.
    is_saved: bool,
    /// See [`Group::set_file_damaged`].
    is_file_damaged: bool,
    /// Since when the status has been what it is, and the one that was logged last.
    status_since: u64,
    logged: Status,
    /// What its Sentinel is given, while one is wanted, and what that has answered.
    membership: Option<Membership>,
    sentinel: Option<SentinelStatus>,
    logins: Option<(Arc<Config>, Arc<Users>)>,
    is_stopping: bool,
    /// When a standby announces itself next.
    announce_at: u64,
    /// Its Sentinel has found that the directory was rolled back, and the copy has yet to give up its ID.
    is_rolled_back: bool,
    releases: upgrade::Releases,
    /// A member that may run 0.9.0.
    older: Option<Endpoint>,
}

/// Fails if a server with these directives, users and commands cannot be a member. The error names the cause.
pub fn check_member(config: &Config, users: &Users, registry: &Registry) -> Result<(), String> {
    config.check_member().map_err(|why| why.to_string())?;
    let default = users.default_user();
    if config.security.member_password.is_none() && !(default.nopass && default.on && default.is_free()) {
        return Err("group needs member-password, because the default user has a password or is restricted".to_owned());
    }
    let is_renamed = |name: &&str| registry.command(name.as_bytes()) != registry.by_fullname(name.as_bytes());
    match NEEDED.into_iter().find(is_renamed) {
        Some(name) => Err(format!("group cannot be combined with rename-command {name}")),
        None => Ok(()),
    }
}

/// The server that this one replicates. A host that no list could name is replaced by one that does not exist.
pub fn upstream(control: &Control) -> Option<Endpoint> {
    let Role::Replica { host, port, .. } = &control.role else { return None };
    let valid = Endpoint::parse(&Endpoint { host: host.clone().into_bytes(), port: *port }.to_string());
    valid.or(Some(Endpoint { host: b"host.invalid".to_vec(), port: 1 }))
}

impl Group {
    /// `written` is what the file holds, and `stored` what it is to hold.
    pub fn new(stored: Option<Stored>, written: Option<Stored>) -> Group {
        let mut inner = Inner { has_news: true, requested: written.clone(), ..Inner::default() };
        inner.member = Member::new(stored);
        inner.is_saved = written.as_ref().is_some_and(|written| !written.is_dissolved);
        Group { inner: Mutex::new(inner), written: Mutex::new(written) }
    }

    /// Reads or changes the state machine.
    pub fn with<R>(&self, step: impl FnOnce(&mut Member) -> R) -> R {
        step(&mut self.inner.lock().member)
    }

    /// Whether a decision is due before the next tick.
    pub fn take_news(&self) -> bool {
        std::mem::take(&mut self.inner.lock().has_news)
    }

    /// Whether its Sentinel has found, since the last call, that the directory was rolled back.
    pub fn take_rollback(&self) -> bool {
        std::mem::take(&mut self.inner.lock().is_rolled_back)
    }

    /// The last decision, and the report that it was made with.
    pub fn last(&self) -> (Decision, Option<Report>) {
        let inner = self.inner.lock();
        (inner.decision.clone(), inner.report.clone())
    }

    /// Why a server that was given a list would not restart as a member.
    pub fn check_entered(&self) -> Result<(), String> {
        let inner = self.inner.lock();
        match (inner.member.membership(), inner.decision.status.reason) {
            (Some(_), _) if inner.is_saved => Ok(()),
            (Some(_), _) => Err(format!("{} has not been written; see the log", statefile::GROUP.name)),
            (None, Some(Reason::BadConfig)) => Err("its settings rule out a membership; see the log".to_owned()),
            (None, _) => Err("no address of the list has led to it; see INFO group".to_owned()),
        }
    }

    /// Whether this member may make the first roster.
    pub fn may_found(&self) -> bool {
        self.inner.lock().decision.may_found
    }

    /// Whether this process is the founder, whose data are to replace this member's.
    pub fn is_founder(&self, run_id: &[u8]) -> bool {
        self.inner.lock().decision.founder.as_ref().is_some_and(|founder| founder.as_bytes() == run_id)
    }

    /// False while the directory may be a copy, or its member has been removed. Without witnesses it cannot lead.
    pub fn accepts_witnesses(&self) -> bool {
        let inner = self.inner.lock();
        inner.decision.address.is_some() || inner.member.membership().is_none_or(|stored| stored.address.is_none())
    }

    /// Whether a Sentinel is to run.
    pub fn wants_sentinel(&self) -> bool {
        let inner = self.inner.lock();
        inner.membership.is_some() && !inner.is_stopping && !inner.is_file_damaged
    }

    /// `None` while none is running.
    pub fn sentinel(&self) -> Option<SentinelStatus> {
        self.inner.lock().sentinel.clone()
    }

    /// Decides, and passes the result on to the Sentinel, the file and the log. The caller carries out the rest.
    /// `obstacle` is why this server cannot become a member.
    pub fn decide(&self, server: &Handle<'_>, control: &Control, own: Own, obstacle: Option<String>) -> Decision {
        let (now, config) = (server.monotonic_ms(), &control.config);
        let inner = &mut *self.inner.lock();
        let unreached = inner.sentinel.as_ref().map(|sentinel| sentinel.unreached.as_slice());
        inner.member.set_unreached(now, unreached.unwrap_or_default());
        let mut decision = inner.member.decide(now, &own);
        let obstacle = obstacle.filter(|_| decision.step == Some(Step::Enter));
        if obstacle.is_some() {
            decision.step = None;
            decision.status.note(Reason::BadConfig, []);
        }
        inner.membership = decision.list.clone().zip(decision.address.clone()).map(|(list, address)| Membership {
            list,
            address,
            down_after_ms: config.group.down_after,
            password: config.security.member_password.clone(),
            context: config.login_context(),
            view: decision.view.clone(),
            members: decision.members.clone(),
            is_retiring: decision.is_retiring,
        });
        inner.logins = Some((config.clone(), control.users.clone()));
        inner.report = decision.list.clone().map(|list| Report { list, ..own.report });
        if inner.decision.status != decision.status {
            inner.status_since = now;
        }
        let is_passing = decision.status.reason.is_some() || decision.status.state == State::Joining;
        let has_lasted = !is_passing || now >= inner.status_since + LOG_AFTER_MS;
        if has_lasted && inner.logged != decision.status {
            inner.logged = decision.status.clone();
            log(server.host, &decision.status, obstacle.or_else(|| failure(&inner.failures, &decision.status)));
        }
        inner.decision = decision.clone();
        inner.request_write(server);
        decision
    }

    /// This server has no list, and is no member.
    pub fn clear(&self) {
        let inner = &mut *self.inner.lock();
        (inner.decision, inner.report, inner.membership, inner.logins, inner.older) = Default::default();
    }

    /// A client has sent `INFO` with this last argument. A new leader polls at once, so this is the first news of it.
    pub fn note_info(&self, host: &dyn Host, argument: &[u8]) {
        if argument.strip_prefix(LEADER.as_bytes()).is_some_and(|id| self.with(|member| member.leader_called(id))) {
            self.inner.lock().has_news = true;
            host.wake_control();
        }
    }

    /// Asks the addresses that are due. `peer` says how to connect and log in.
    pub fn poll(self: &Arc<Self>, now: u64, host: &Arc<dyn Host>, config: &Config, peer: impl Fn(&Endpoint) -> Peer) {
        self.update_fallback(config);
        let mut inner = self.inner.lock();
        let Some(list) = inner.decision.list.clone() else { return };
        let due = inner.member.due(now, &list);
        let claim = inner.report.as_ref().filter(|it| it.leads).map(|it| format!("{LEADER}{}", it.run_id));
        let words = Vec::from_iter(["INFO", "server", "group"].into_iter().chain(claim.as_deref()));
        let announces = inner.decision.is_standby && now >= inner.announce_at;
        if announces {
            inner.announce_at = now + ANNOUNCE_MS;
        }
        drop(inner);
        for member in list.members.iter().filter(|_| announces) {
            let (peer, command) = (peer(member), announcement(config));
            host.ask(PeerRequest { peer, command, max_age: RECONNECT, timeout: TIMEOUT }, Box::new(|_: PeerReply| ()));
        }
        for address in due {
            let mut request =
                PeerRequest { peer: peer(&address), command: Vec::new(), max_age: RECONNECT, timeout: TIMEOUT };
            resp::encode::command(&mut request.command, &words);
            let (group, waker) = (Arc::downgrade(self), Arc::downgrade(host));
            let done = move |reply: PeerReply| {
                let Some((group, host)) = group.upgrade().zip(waker.upgrade()) else { return };
                let mut inner = group.inner.lock();
                inner.failures.retain(|(failed, _)| !failed.is(&address));
                inner.failures.extend(reply.as_ref().err().map(|error| (address.clone(), error.to_string())));
                inner.releases.note(&address, &reply);
                inner.member.answered(&address, answer(reply));
                inner.has_news = true;
                drop(inner);
                host.wake_control();
            };
            host.ask(request, Box::new(done));
        }
    }
}

/// The command by which a standby gives a member the address that it has as a replica.
fn announcement(config: &Config) -> Vec<u8> {
    let (host, port) = config.announced_address();
    let port = if port == 0 { config.link_port() } else { port };
    let address = host.map_or_else(|| port.to_string(), |host| Endpoint { host: host.to_vec(), port }.to_string());
    let mut command = Vec::new();
    resp::encode::command(&mut command, &["REPLCONF", "standby", address.as_str()]);
    command
}

pub(crate) fn answer(reply: PeerReply) -> Answer {
    const REFUSALS: [&[u8]; 4] = [b"NOAUTH", b"WRONGPASS", b"NOPERM", b"DENIED"];
    let is_refusal = |text: &[u8]| REFUSALS.iter().any(|code| text.starts_with(code)) || text.ends_with(b"_member");
    let is_too_old = |(name, value): (&[u8], &[u8])| {
        name == b"rubellite_version" && str::from_utf8(value).is_ok_and(discovery::release::is_too_old)
    };
    match reply {
        Err(error) if error.to_string().contains("max number of clients") => Answer::Unreachable,
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Answer::LoginRefused,
        Ok(resp::Value::Error(text)) if is_refusal(&text) => Answer::LoginRefused,
        Ok(resp::Value::Bulk(info)) if fields(&info).any(is_too_old) => Answer::OldRelease,
        Ok(resp::Value::Bulk(info)) => match fields(&info).find(|(name, _)| *name == b"group_report") {
            None => Answer::NoGroup,
            // It is empty for a moment after a start.
            Some((_, text)) => {
                let report = str::from_utf8(text).ok().and_then(Report::parse);
                report.map_or(Answer::Unreachable, |report| Answer::Report(Box::new(report)))
            }
        },
        _ => Answer::Unreachable,
    }
}

/// Why a member cannot reach the addresses of its status, such as a certificate that is not trusted.
fn failure(failures: &[(Endpoint, String)], status: &Status) -> Option<String> {
    let applies = status.reason == Some(Reason::Unreachable) && status.state != State::Unlisted;
    let concerned = failures.iter().filter(|(address, _)| applies && status.concerned.iter().any(|it| it.is(address)));
    let texts = BTreeSet::from_iter(concerned.map(|(_, text)| text.as_str()));
    (!texts.is_empty()).then(|| Vec::from_iter(texts).join("; "))
}

fn log(host: &dyn Host, status: &Status, cause: Option<String>) {
    let primary = status.primary.as_ref().map_or_default(|primary| format!(", and the primary is {primary}"));
    let state = format!("Group: the state is {}{primary}", status.state.name());
    let Some(reason) = status.reason else { return host.log(LogLevel::Notice, &state) };
    let concerned: String = status.concerned.iter().map(|address| format!(" {address}")).collect();
    let detail = cause.map_or_default(|why| format!(": {why}"));
    let level =
        if status.state == State::Unlisted && detail.is_empty() { LogLevel::Verbose } else { LogLevel::Warning };
    host.log(level, &format!("{state}. Reason: {}{concerned}. {}{detail}", reason.name(), reason.text()));
}

impl Feature for Group {
    fn on_event(&self, server: &Handle<'_>, event: Event<'_>) {
        match event {
            Event::ControlChanged { after, .. } => {
                let inner = &mut *self.inner.lock();
                if let Some(stored) = &mut inner.member.stored {
                    stored.upstream = upstream(after);
                    if stored.password.is_some() {
                        stored.password.clone_from(&after.config.security.member_password);
                    }
                }
                inner.has_news = true;
                inner.request_write(server);
            }
            Event::Tick => self.inner.lock().request_write(server),
            Event::WriteFiles => self.write(server),
            Event::Stopping => self.inner.lock().is_stopping = true,
            _ => {}
        }
    }

    fn older_node(&self) -> Option<String> {
        self.inner.lock().older.as_ref().map(Endpoint::to_string)
    }

    fn unready(&self) -> Option<&'static str> {
        let inner = self.inner.lock();
        let is_exempt = inner.member.membership().is_none_or(|stored| stored.is_standalone);
        let Decision { status, waits, .. } = &inner.decision;
        // A member that only waits for the Sentinels serves. After a failover, all of them do so at once.
        let has_joined = matches!(status.state, State::Joining | State::Member)
            && inner.report.as_ref().is_some_and(|report| report.has_joined);
        let is_ready = is_exempt || has_joined || status.state == State::Dissolving && !*waits;
        (!is_ready).then_some(match status.state {
            State::Leaving => "the group's list no longer has this server; see INFO group",
            _ => "this member lacks its primary, its in-sync copy or its witness seat; see INFO group",
        })
    }
}
