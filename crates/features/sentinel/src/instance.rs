//! What is known of one server or Sentinel, and of one group of them.
//!
//! ```text
//!   Group "mymaster" ─┬─ primary   ── Instance ── link
//!                     ├─ replicas  ── Instance … by host:port
//!                     └─ sentinels ── Instance … by run ID; those of several groups share one link
//! ```
//!
//! All instances stand in one table and know each other by [`InstanceId`], which is never reused: a reply that comes
//! back for an instance that is gone finds nobody.

use crate::address::Addr;
use crate::dataset::Dataset;
use crate::event::ConnId;
use crate::failover::Failover;
use crate::link::LinkId;
use crate::succession::Succession;
use std::collections::BTreeMap;

/// Milliseconds of the monotonic clock, or a span of them.
pub(crate) type Ms = i64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct InstanceId(pub u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct GroupId(pub u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Primary,
    Replica,
    Sentinel,
}

impl Kind {
    /// As events and flags name it.
    pub fn word(self) -> &'static str {
        match self {
            Kind::Primary => "master",
            Kind::Replica => "slave",
            Kind::Sentinel => "sentinel",
        }
    }
}

/// Which role a server's INFO tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Primary,
    Replica,
    /// An INFO without a role.
    Unknown,
}

/// Whether a server knows the FAILOVER command, and is running one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HandOver {
    Unsupported,
    Idle,
    Running,
}

/// Whether a server that comes back after a death takes writes that it may lose: what it says of that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Guard {
    /// Nothing: it takes them.
    Open,
    /// It would not.
    Ready,
    /// It is back, and waits for us to say who leads.
    Waits,
    /// It is back, and holds its writes because a replica has newer data.
    Stale,
}

/// What is known about the process at a server's address. It is kept when a failover changes the roles.
#[derive(Clone, Debug, Default)]
pub(crate) struct Identity {
    /// The run ID of the last process here that had the group's history, and when it last reported INFO.
    pub member: Option<(Vec<u8>, Ms)>,
    /// That member was a replica then, so the group's clients do not write to this address.
    pub was_replica: bool,
    /// The run ID of the process that `predates` is about.
    pub judged: Option<Vec<u8>>,
    /// That process was already running while the member was here, so it is not the member restarted.
    pub predates: bool,
    /// The server here has no persistence. This survives a restart of the Sentinel.
    pub is_cache: bool,
    /// Until when a pause that this Sentinel has ordered, and not yet ended, lasts.
    pub paused_until: Option<Ms>,
}

/// How far a replica is on its way to the new primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reconf {
    No,
    Sent,
    InProgress,
    Done,
}

#[derive(Debug)]
pub(crate) struct Instance {
    pub id: InstanceId,
    pub group: GroupId,
    pub kind: Kind,
    /// The group's name, `host:port` of a replica, the run ID of a Sentinel.
    pub name: Vec<u8>,
    pub runid: Option<Vec<u8>>,
    pub addr: Addr,
    pub link: LinkId,
    /// When the last periodic lookup of its hostname began.
    pub looked_up: Option<Ms>,
    /// The last lookup has succeeded, and no other process has answered since.
    pub is_name_confirmed: bool,

    pub s_down: bool,
    pub s_down_since: Option<Ms>,
    /// It is SDOWN for another reason than an early detection of its crash.
    pub is_overdue: bool,
    pub o_down: bool,
    pub o_down_since: Option<Ms>,
    pub last_pub: Ms,

    // --- servers
    pub info: Option<Vec<u8>>,
    pub info_refresh: Option<Ms>,
    /// When an INFO, or a Sentinel's opinion, was last asked for and has not come yet.
    pub info_asked: Option<Ms>,
    pub role_reported: Role,
    pub role_reported_since: Ms,
    pub hand_over: HandOver,
    pub hand_over_since: Ms,
    pub guard: Guard,
    pub guard_since: Ms,
    pub data: Dataset,
    /// While it loads, what it reported before that.
    pub before_load: Option<Dataset>,
    pub identity: Identity,
    pub calls: crate::witness::Calls,
    /// The connection on which the last INFO arrived.
    pub info_conn: Option<ConnId>,
    /// The replicas that its INFO lists: host and port.
    pub listed: Vec<(Vec<u8>, i64)>,
    /// Those of them whose claim holds its writes.
    pub claimants: Vec<(Vec<u8>, i64)>,
    pub script_kill_sent: bool,
    /// Since when its INFO asks for a failover because it is shutting down.
    pub stopping_since: Option<Ms>,
    /// Since when it is known to have restarted without having answered `PONG`.
    pub rebooted_since: Option<Ms>,
    /// When a hello heard on it last spoke for another group.
    pub claimed_at: Option<Ms>,
    /// Logged as foreign, so that it is logged once.
    pub foreign: bool,

    // --- replicas
    pub promoted: bool,
    pub reconf: Reconf,
    pub reconf_sent_at: Ms,
    pub conf_changed_at: Ms,
    pub primary_host: Option<Vec<u8>>,
    pub primary_port: i64,
    pub primary_link_up: bool,
    pub primary_link_down_ms: Ms,
    pub priority: i64,
    pub announced: bool,
    pub offset: u64,
    /// Since when it is known to refuse a full sync.
    pub refuses_since: Option<Ms>,
    pub order: Option<PendingOrder>,
    /// The Sentinel and the epoch of a hello that names it as the primary, until its next INFO.
    pub named_by: Option<(InstanceId, u64)>,

    // --- Sentinels
    pub last_hello: Ms,
    /// It answered that it sees the primary down.
    pub says_down: bool,
    pub last_answer: Ms,
    pub vote: Option<Vec<u8>>,
    pub vote_epoch: u64,
    /// The last epoch in which it has given no vote when asked, although it sees the primary down.
    pub refused_epoch: u64,
}

impl Instance {
    pub fn new(id: InstanceId, group: GroupId, kind: Kind, name: Vec<u8>, addr: Addr, link: LinkId, now: Ms) -> Self {
        Instance {
            id,
            group,
            kind,
            name,
            runid: None,
            addr,
            link,
            looked_up: None,
            is_name_confirmed: false,
            s_down: false,
            s_down_since: None,
            is_overdue: false,
            o_down: false,
            o_down_since: None,
            last_pub: now,
            info: None,
            info_refresh: None,
            info_asked: None,
            role_reported: if kind == Kind::Replica { Role::Replica } else { Role::Primary },
            role_reported_since: now,
            hand_over: HandOver::Unsupported,
            hand_over_since: now,
            guard: Guard::Open,
            data: Dataset::default(),
            before_load: None,
            identity: Identity::default(),
            calls: Default::default(),
            info_conn: None,
            listed: Vec::new(),
            claimants: Vec::new(),
            script_kill_sent: false,
            stopping_since: None,
            rebooted_since: None,
            claimed_at: None,
            foreign: false,
            promoted: false,
            reconf: Reconf::No,
            reconf_sent_at: 0,
            conf_changed_at: now,
            primary_host: None,
            primary_port: 0,
            primary_link_up: false,
            primary_link_down_ms: 0,
            priority: 100,
            announced: true,
            offset: 0,
            refuses_since: None,
            order: None,
            named_by: None,
            guard_since: now,
            last_hello: now,
            says_down: false,
            last_answer: now,
            vote: None,
            vote_epoch: 0,
            refused_epoch: 0,
        }
    }

    pub fn is_primary(&self) -> bool {
        self.kind == Kind::Primary
    }

    pub fn is_replica(&self) -> bool {
        self.kind == Kind::Replica
    }

    pub fn is_sentinel(&self) -> bool {
        self.kind == Kind::Sentinel
    }

    /// Neither SDOWN nor ODOWN began within the last `span`.
    pub fn no_down_for(&self, span: Ms, now: Ms) -> bool {
        self.s_down_since.max(self.o_down_since).is_none_or(|since| now - since > span)
    }
}

/// A name and a password, and the password before it: while passwords rotate, both may be valid.
#[derive(Clone, Debug, Default)]
pub(crate) struct Credentials {
    pub user: Option<Vec<u8>>,
    pub password: Option<Vec<u8>>,
    pub former: Option<Vec<u8>>,
}

impl Credentials {
    /// A new password; an empty one forgets both.
    pub fn set_password(&mut self, password: &[u8]) {
        if password.is_empty() {
            self.password = None;
            self.former = None;
        } else if self.password.as_deref() != Some(password) {
            self.former = self.password.replace(password.to_vec());
        }
    }

    pub fn set_user(&mut self, user: &[u8]) {
        self.user = (!user.is_empty()).then(|| user.to_vec());
    }

    /// How many passwords there are to try.
    pub fn len(&self) -> usize {
        usize::from(self.password.is_some()) + usize::from(self.former.is_some())
    }
}

/// A primary's name and everything that belongs to it.
#[derive(Debug)]
pub(crate) struct Group {
    pub id: GroupId,
    pub name: Vec<u8>,
    pub primary: InstanceId,
    pub replicas: BTreeMap<Vec<u8>, InstanceId>,
    pub sentinels: BTreeMap<Vec<u8>, InstanceId>,

    pub quorum: u32,
    pub down_after: Ms,
    pub failover_timeout: Ms,
    pub parallel_syncs: i64,
    /// 0: a restart is no reason.
    pub reboot_down_after: Ms,
    pub auth: Credentials,
    /// By the command's name in upper case.
    pub renamed: BTreeMap<Vec<u8>, Vec<u8>>,
    pub notification_script: Option<Vec<u8>>,
    pub reconfig_script: Option<Vec<u8>>,

    pub config_epoch: u64,
    /// For whom we voted last, and in which epoch. The name is forgotten by a restart, the epoch is not.
    pub leader: Option<Vec<u8>>,
    pub leader_epoch: u64,
    /// No vote is given in an earlier epoch: this Sentinel may have voted in it before the group was removed and added again.
    pub first_epoch: u64,
    /// The [`crate::Action::Save`] that made our vote durable.
    pub vote_generation: u64,
    /// Until then nobody gets our vote: we have just told a primary that came back that it leads.
    pub vouched_until: Option<Ms>,
    /// Run IDs of processes that started empty at a member's address, newest first. They are no strangers at another address either.
    pub restarted: Vec<Vec<u8>>,
    /// IDs of Sentinels that are this deployment's although they are not in `sentinels`, newest first. Servers go on listing them.
    pub trusted: Vec<Vec<u8>>,
    pub failover: Failover,
    pub stale_clients: Option<crate::stale_clients::StaleClients>,
    /// A majority has seen the primary's process dead, and we still do.
    pub dead_agreed: bool,
    /// Replication histories that the primaries of this group have had, newest last.
    pub chain: Vec<Vec<u8>>,
    /// The newest history in which a primary was seen to have written something.
    pub written: Option<Vec<u8>>,
    pub succession: Succession,
}

/// An order to follow the primary, which waits for the primary's INFO.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingOrder {
    pub wanted_at: Ms,
    /// That INFO has arrived. Comparing times would miss a reply within the same millisecond.
    pub is_confirmed: bool,
}

/// The offset of a replica that has no stream, as all servers tell it.
pub(crate) const NOTHING: u64 = 1;

/// How many histories a group remembers.
const LONGEST_CHAIN: usize = 64;

/// How many IDs of Sentinels it remembers beside those that it knows.
const MOST_TRUSTED: usize = 64;

impl Group {
    /// Remembers that a Sentinel is, or was, one of this deployment.
    pub fn trust(&mut self, runid: &[u8]) {
        self.trusted.retain(|known| known != runid);
        self.trusted.truncate(MOST_TRUSTED - 1);
        self.trusted.insert(0, runid.to_vec());
    }

    /// Remembers what the primary's INFO tells of its history, oldest first.
    pub fn extend_chain(&mut self, history: &[Vec<u8>]) {
        for id in history.iter().rev() {
            if self.chain.last() != Some(id) {
                self.chain.retain(|known| known != id);
                self.chain.push(id.clone());
            }
        }
        let excess = self.chain.len().saturating_sub(LONGEST_CHAIN);
        self.chain.drain(..excess);
    }

    /// Remembers that a primary of this history has written, if its stream shows it.
    pub fn note_written(&mut self, history: &[Vec<u8>], end: u64) {
        if end > NOTHING {
            self.written = history.first().cloned();
        }
    }

    /// Whether a history is known, and none that a primary of the group has had.
    pub fn is_outside(&self, history: &[Vec<u8>]) -> bool {
        !self.chain.is_empty() && !history.is_empty() && self.place_in_chain(history).is_none()
    }

    /// Whether a server has nothing of a history in which something was written: a sync has emptied it and has not ended.
    pub fn has_emptied(&self, newest: Option<&Vec<u8>>, end: u64) -> bool {
        newest.is_some() && newest == self.written.as_ref() && end <= NOTHING
    }

    /// How new the newest of these histories is in this group; `None` when none of them is known.
    pub fn place_in_chain(&self, history: &[Vec<u8>]) -> Option<usize> {
        place_in(&self.chain, history)
    }

    pub fn renamed(&self, command: &str) -> Vec<u8> {
        self.renamed.get(command.as_bytes()).cloned().unwrap_or_else(|| command.as_bytes().to_vec())
    }
}

/// The position in `chain` of the newest of these histories; `None` when it has none of them.
pub(crate) fn place_in(chain: &[Vec<u8>], history: &[Vec<u8>]) -> Option<usize> {
    history.iter().filter_map(|id| chain.iter().position(|known| known == id)).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_former_password_is_kept_for_rotation() {
        let mut auth = Credentials::default();
        auth.set_password(b"old");
        auth.set_password(b"new");
        auth.set_password(b"new");
        assert_eq!((auth.password.as_deref(), auth.former.as_deref()), (Some(&b"new"[..]), Some(&b"old"[..])));
        auth.set_password(b"");
        assert_eq!(auth.len(), 0);
    }
}
