//! Early failover: a primary whose process has crashed counts as down before `down-after-milliseconds`.
//!
//! ```text
//!   its subscription ends with a FIN ──► connections are refused for dead-grace-ms ──► a replica has its last reported offset
//!                                                            ──► a majority agrees ──► SDOWN; only such a replica is promoted
//! ```
//!
//! The failover must lose no write that waiting would have kept. So each of these has to hold:
//!
//! 1. The process has ended. Its host then closes its connections with a FIN, whereas a firewall only resets them. The subscription
//!    is used because a Sentinel sends nothing on it, and unread input would turn the FIN into a reset.
//! 2. The replica has every write. The primary's [offset reports](authority::offset_report) travel on that subscription, so the
//!    last one has arrived before the FIN. A member of a durability roster needs no report.
//! 3. It was no clean shutdown. `down-after-milliseconds` is meant for an administrator's restart.
//! 4. The primary holds its writes after a restart until its role is confirmed (`monitored.rs`), as its INFO says.
//! 5. It is addressed directly: it sees both ends of our connection as we do. A proxy's FIN or refusal says nothing about the server.
//! 6. No replica reports a working link to it.
//!
//! An explicit `dead-grace-ms` waives 4 to 6, and also 1 and 2 for a server that sends no reports, such as Redis or Valkey.

use std::net::SocketAddr;

use authority::offset_report::OffsetReport;
use newtypes::LogLevel;

use crate::event::{Broken, Outbox};
use crate::instance::{GroupId, Guard, Instance, InstanceId, Ms};
use crate::machine::{DEAD_GRACE, Sentinel};
use crate::text::text;

/// The refusals of a process that has ended begin within this time of its FIN.
const EXIT_MS: Ms = 1_000;

/// What the subscription to a server shows about its process.
#[derive(Debug, Default)]
pub(crate) struct Process {
    /// The server has sent a report on any connection, or has refused the subscription to them.
    sends_reports: bool,
    /// The last report on the current connection.
    report: Option<OffsetReport>,
    /// When the server closed the last connection, and the last report on it.
    exit: Option<(Ms, Option<OffsetReport>)>,
    /// The lack of a current replica has been logged.
    is_logged: bool,
}

impl Process {
    /// A message has arrived, so the process is running.
    pub fn heard(&mut self) {
        (self.exit, self.is_logged) = (None, false);
    }

    pub fn note_report(&mut self, report: Option<OffsetReport>) {
        (self.sends_reports, self.report) = (true, report);
    }

    /// A new connection is established. That does not undo an exit: the listener of an exiting process can still accept one.
    pub fn connected(&mut self) {
        self.report = None;
    }

    pub fn broken(&mut self, now: Ms, why: Broken) {
        let report = self.report.take();
        if why == Broken::Closed && (report.is_some() || self.exit.is_none()) {
            self.exit = Some((now, report));
        }
    }
}

/// Which replicas may be promoted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Requirement {
    /// The usual rules of selection are enough.
    #[default]
    None,
    /// Only those that have reached the primary's last report.
    Offset(OffsetReport),
}

impl Requirement {
    pub fn is_met_by(self, replica: &Instance) -> bool {
        let Requirement::Offset(report) = self else { return true };
        replica.data.history.first().is_some_and(|id| id == report.id.as_bytes()) && replica.offset >= report.offset
    }
}

impl Sentinel {
    /// How long this instance has to refuse connections. 0: there is no early failover.
    fn grace(&self, id: InstanceId) -> Ms {
        let instance = self.instance(id);
        if !instance.is_primary() || self.link(id).has_left {
            return 0;
        }
        let default = if self.is_guarded(id) { DEAD_GRACE } else { 0 };
        self.dead_grace.unwrap_or(default).min(self.group(instance.group).down_after)
    }

    /// Whether a server holds its writes after a restart, and is reached without a proxy or NAT.
    pub(crate) fn is_guarded(&self, id: InstanceId) -> bool {
        let server = self.instance(id);
        let target = server.addr.ip.map(|ip| SocketAddr::new(ip.to_canonical(), server.addr.port));
        let route = self.link(id).local.map(|ip| ip.to_canonical()).zip(target);
        let is_direct = server.data.watchers.iter().any(|watcher| watcher.id == self.myid && watcher.route == route);
        server.guard != Guard::Open && route.is_some() && is_direct
    }

    /// What its successor needs, if the primary has crashed and the grace is over.
    pub(crate) fn crash(&self, id: InstanceId) -> Option<Requirement> {
        let (link, is_explicit) = (self.link(id), self.dead_grace.is_some());
        let (first, last) = link.refused?;
        let (since, requirement) = if is_explicit && !link.process.sends_reports {
            (first, Requirement::None)
        } else {
            let (closed_at, report) = link.process.exit.filter(|(at, _)| first - at <= EXIT_MS)?;
            let is_durable = self.is_durable(self.instance(id).group);
            (first.max(closed_at), if is_durable { Requirement::None } else { Requirement::Offset(report?) })
        };
        let is_followed = !is_explicit && self.replicas_heard(id, first).any(|it| it.primary_link_up);
        let grace = self.grace(id);
        (grace > 0 && last - since >= grace && !is_followed).then_some(requirement)
    }

    /// What a failover that starts now demands of the replica.
    pub(crate) fn requirement(&self, id: GroupId) -> Requirement {
        let primary = self.primary_of(id);
        self.crash(primary.id).filter(|_| !primary.is_overdue).unwrap_or_default()
    }

    /// Whether the primary has crashed and can be replaced early. Once agreed, that outlasts the promotion of the replica.
    pub(crate) fn sees_dead(&self, id: InstanceId) -> bool {
        let group = self.group_of(id);
        self.crash(id).is_some_and(|requirement| {
            matches!(requirement, Requirement::None)
                || group.dead_agreed
                || self.reachable(group.id).any(|replica| requirement.is_met_by(replica))
        })
    }

    /// Whether the primary has crashed, and every replica has shown since then that it lacks writes. One that has not
    /// answered may have them, and one that has changed its role may have been promoted by another Sentinel.
    fn lacks_successor(&self, id: GroupId) -> bool {
        let primary = self.primary_of(id);
        self.crash(primary.id).zip(self.link(primary.id).refused).is_some_and(|(requirement, (since, _))| {
            let is_behind = |replica: &Instance| {
                replica.info_refresh > Some(since)
                    && replica.role_reported_since <= since
                    && !requirement.is_met_by(replica)
            };
            !primary.s_down && self.alive(id).all(is_behind)
        })
    }

    /// Agrees with the other Sentinels that the primary has crashed, or revokes that.
    pub(crate) fn check_dead(&mut self, id: GroupId, out: &mut Outbox) {
        let primary = self.group(id).primary;
        if !self.sees_dead(primary) {
            if std::mem::take(&mut self.group_mut(id).dead_agreed) {
                // SDOWN must end before an election can start on it.
                self.check_subjectively_down(primary, out);
            }
            if self.lacks_successor(id) && !std::mem::replace(&mut self.link_mut(primary).process.is_logged, true) {
                let what =
                    " has crashed, and is not replaced early by this Sentinel: it knows no replica with all its writes";
                self.log(LogLevel::Warning, text!(self.described(primary), what), out);
            }
        } else if !self.group(id).dead_agreed && self.seen_down_by(id) >= self.needed_votes(id) {
            self.group_mut(id).dead_agreed = true;
            self.draw_first_candidate(id);
            if !self.instance(primary).s_down {
                let what = " counts as down before down-after-milliseconds: it has refused connections for ";
                let why = " ms (dead-grace-ms), and a majority of Sentinels agree";
                self.log_step(LogLevel::Warning, text!(self.described(primary), what, self.grace(primary), why), out);
                self.set_s_down(primary);
                self.notify(LogLevel::Warning, "+sdown", primary, "", out);
            }
        }
    }
}
