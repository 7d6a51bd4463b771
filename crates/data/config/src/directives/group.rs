//! The directives of a group.

use super::Config;
use super::aof::AppendFsync;
use super::replication::Durability;
use crate::kind::{Endpoint, GROUP_PORT_OFFSET, GroupList, SENTINEL_PORT_OFFSET, YES_NO, group_list, int};
use crate::reason::Reason;

section! {
    /// Groups.
    Group in group;

    /// The name of a highly available group and its three to seven members: `shop db1:6379 db2:6379 db3:6379`.
    list: Option<GroupList> = None => "group", group_list(), [shared, announces];
    /// The port at which every member of a group answers as the primary. 0 means the server's port plus 10000.
    port: u16 = 0 => "group-port", int(0, 65_535), [immutable, restatable, per_process];
    /// Milliseconds for which the primary of a group may be silent before it is replaced.
    down_after: u32 = 5000 => "group-down-after", int(100, 86_400_000), [shared];
    /// Whether clients must log in at a member's Sentinel port before they discover the primary.
    discovery_login: bool = false => "group-discovery-login", YES_NO, [shared];
}

/// What a member knows about itself. A replica that only has the list from the shared configuration is no member.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Membership {
    /// Its address in the list, unless that is unknown or it was removed.
    pub address: Option<Endpoint>,
}

/// The directive whose default on a member is only a lower bound: a group of five or more needs more copies.
pub const MIN_COPIES: &str = "durability-min-copies";

/// The directives that have another default on a member, with that default.
pub const GROUP_DEFAULTS: [(&str, &str); 6] = [
    ("appendonly", "yes"),
    ("appendfsync", "always"),
    (MIN_COPIES, "2"),
    ("shutdown-on-sigterm", "failover"),
    ("repl-diskless-sync-delay", "0"),
    ("compare-interval", "1d"),
];

/// `rubellite group switch` fences a group by setting `min-replicas-to-write` to this value.
pub const SWITCH_FENCE: u32 = 99;
/// Before it opens the standby, it sets `min-replicas-max-lag` to this value.
pub const SWITCHED_LAG: u32 = 9_999;
/// `rubellite move` adds this to `min-replicas-to-write`, so that any run can work out the former value.
pub const CUT_OVER_FENCE: u32 = 9_000_000;

/// A member's other ports and its state files depend on these directives.
const FIXED: [&str; 5] = ["port", "tls-port", "tls-replication", "bind", "dir"];

impl Config {
    /// The address under which this server is listed in its group.
    pub fn member_address(&self) -> Option<&Endpoint> {
        self.membership.as_ref()?.address.as_ref()
    }

    /// The host and port that this server announces as a replica. Port 0 stands for its own.
    pub fn announced_address(&self) -> (Option<&[u8]>, u16) {
        let it = &self.replication;
        match self.member_address() {
            Some(address) => (Some(&address.host), address.port),
            None => (it.replica_announce_ip.as_deref(), it.replica_announce_port),
        }
    }

    /// Turns `shared-config` on, and applies [`GROUP_DEFAULTS`] to the directives that have not been set. `shared` are
    /// the items of the shared configuration.
    pub fn apply_group_defaults(&mut self, shared: &[&str]) {
        let usual = Config::default();
        for (name, value) in GROUP_DEFAULTS {
            let directive = super::find(name.as_bytes()).expect("a directive of the table");
            if directive.same(self, &usual) && !self.sources.names(name) && !shared.contains(&name) {
                directive.set_shown(self, value.as_bytes()).expect("a valid default");
            }
        }
        self.security.shared_config = true;
    }

    /// Whether a switch or a cut-over has moved the writes of this server's group elsewhere. A cut-over dissolves the group first.
    #[inline]
    pub fn is_superseded(&self) -> bool {
        let is_final = match self.replication.min_replicas_to_write {
            SWITCH_FENCE => self.replication.min_replicas_max_lag == SWITCHED_LAG,
            CUT_OVER_FENCE.. => self.group.list.is_none() && !self.cluster.enabled,
            _ => false,
        };
        is_final && self.security.shared_config
    }

    /// Whether this is a member whose files and flags leave [`MIN_COPIES`] to the group.
    pub fn has_default_min_copies(&self) -> bool {
        self.membership.is_some() && self.replication.durability_min_copies == 2 && !self.sources.names(MIN_COPIES)
    }

    /// The directives that protect less than [`GROUP_DEFAULTS`].
    pub fn weaker_than_group_defaults(&self) -> Vec<&'static str> {
        let checks = [
            ("appendonly", self.aof.appendonly),
            ("appendfsync", self.aof.appendfsync == AppendFsync::Always),
            (MIN_COPIES, self.replication.durability_min_copies >= 2),
            ("shutdown-on-sigterm", self.process.shutdown_on_sigterm.failover),
        ];
        checks.into_iter().filter(|(_, is_met)| !is_met).map(|(name, _)| name).collect()
    }

    /// Checks the directives that a member cannot have. The error names the one at fault.
    pub fn check_member(&self) -> Result<(), Reason> {
        let why = match (self.group_port(), self.group_sentinel_port()) {
            _ if self.cluster.enabled => "group cannot be combined with cluster-enabled",
            _ if self.site.name.is_some() => "group cannot be combined with site-name",
            _ if self.link_port() == 0 || self.network.bind.is_empty() => {
                "group needs bind, and port or else tls-port with tls-replication yes"
            }
            (None, _) | (_, None) => "group needs a port of at most 45535, because its Sentinel listens 20000 above it",
            (Some(port), Some(sentinel)) if [self.network.port, self.tls.port, sentinel].contains(&port) => {
                "the group-port of this group member is one of its other ports"
            }
            _ => return Ok(()),
        };
        Err(Reason::fixed(why))
    }

    /// Checks a member's `CONFIG SET` that leads to `next`. The error names the directive at fault.
    pub(crate) fn check_member_change(&self, next: &Config) -> Result<(), (&'static str, Reason)> {
        if self.membership.is_none() {
            return Ok(());
        }
        let has_changed = |name: &&str| super::find(name.as_bytes()).is_some_and(|it| !it.same(self, next));
        if let Some(name) = FIXED.into_iter().find(has_changed) {
            return Err((name, Reason::fixed("a member of a group needs a restart to change it")));
        }
        if has_changed(&"durability") {
            return Err(("durability", Reason::fixed("a group needs durability replicated, and sets it itself")));
        }
        Ok(())
    }

    /// What `CONFIG REWRITE` is to write. A member keeps its role elsewhere, and the line `group` would make a member
    /// of a server that is none. With shared settings, a line of a move would outlast the move.
    pub fn for_file(&self) -> Config {
        let mut config = self.clone();
        config.snapshot.dbfilename = self.configured_dbfilename().to_vec();
        if self.security.shared_config {
            (config.replication.moving_from, config.replication.move_record) = (None, None);
        }
        if self.membership.is_none() {
            config.group.list = None;
        } else if self.group.list.is_some() {
            (config.replication.replicaof, config.replication.durability) = (None, Durability::Replicated);
        }
        config
    }

    /// The group port of this server, or `None` if it would be above 65535.
    pub fn group_port(&self) -> Option<u16> {
        match self.group.port {
            0 => self.link_port().checked_add(GROUP_PORT_OFFSET),
            port => Some(port),
        }
    }

    /// The port of a group member's Sentinel, or `None` if it would be above 65535.
    pub fn group_sentinel_port(&self) -> Option<u16> {
        self.link_port().checked_add(SENTINEL_PORT_OFFSET)
    }
}
