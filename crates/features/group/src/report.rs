//! What a member shows the others: the field `group_report` of `INFO group`.
//!
//! ```text
//!   run=4f1c…,list=shop db1:6379 db2:6379 db3:6379,version=2,holds=data,offset=912,chain=9be0…,roster=77aa…/1/4,leads=1
//! ```
//!
//! Items that do not apply are left out, and unknown ones are ignored. This release writes two items that it does not read:
//! `history` for 0.9.0, and `release` for later releases.

use std::fmt;

use authority::hello::{MAX_EPOCH, is_runid};
use config::{Endpoint, GroupList};
use journal::{History, ReplOffset};
use roster::{GroupId, Roster};
use sentinel::member::View;

/// What a server would lose in a full sync.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Holds {
    Nothing,
    /// Only a shared configuration.
    Settings,
    /// Only data from the archive. They can found a group, and give way to any others.
    Backup,
    /// No data yet, but clients that may write some at any time.
    Clients,
    /// Keys, functions or search indexes.
    Data,
}

/// The newest roster that a member knows, as a server or as a witness.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KnownRoster {
    pub group: GroupId,
    /// The generation and the version.
    pub rank: (u64, u64),
}

impl KnownRoster {
    pub fn of(roster: &Roster) -> KnownRoster {
        KnownRoster { group: roster.group, rank: roster.rank() }
    }
}

/// A member's Sentinel.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SentinelReport {
    pub id: String,
    pub view: Option<View>,
    /// It is connected to the primary of its view.
    pub is_watching: bool,
    /// The members that it could rely on in a failover now.
    pub ready: Vec<Endpoint>,
}

/// See the head of this file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Report {
    pub run_id: String,
    pub list: GroupList,
    /// The version of the shared configuration that it has.
    pub version: u64,
    /// `group` has been set to nothing. `list` is the last one.
    pub is_dissolving: bool,
    pub is_loading: bool,
    /// It cannot read its files. It also reports `is_loading`, so that no group is founded without its data.
    pub is_damaged: bool,
    /// It has served on its own, and does so until the first roster.
    pub is_standalone: bool,
    /// See [`crate::Stored::omits_save_points`].
    pub omits_save_points: bool,
    /// It is rewriting its AOF.
    pub is_rewriting: bool,
    pub holds: Holds,
    /// The roster group whose data it has had.
    pub lineage: Option<GroupId>,
    pub offset: u64,
    /// Its replication IDs.
    pub history: Box<History>,
    /// The server that it replicates.
    pub upstream: Option<Endpoint>,
    /// The link to that server is up.
    pub is_linked: bool,
    /// It has refused a full sync from that server, which seems to have lost data.
    pub is_refusing: bool,
    pub roster: Option<KnownRoster>,
    /// It is the primary of that roster, and leads it or is about to.
    pub leads: bool,
    /// It commits, or is linked to the leader.
    pub is_current: bool,
    /// It is current, and has its copy and its seat in the roster.
    pub has_joined: bool,
    pub sentinel: Option<SentinelReport>,
}

impl Report {
    /// Reads the value of the field.
    pub fn parse(text: &str) -> Option<Report> {
        let item = |name: &str| text.split(',').find_map(|item| item.strip_prefix(name)?.strip_prefix('='));
        let is_set = |name| item(name) == Some("1");
        let id = |text: &str| is_runid(text.as_bytes()).then(|| text.to_owned());
        let roster = |text: &str| {
            let (group, (generation, version)) =
                text.split_once('/').and_then(|(a, b)| Some((a, b.split_once('/')?)))?;
            Some(KnownRoster { group: group.parse().ok()?, rank: (generation.parse().ok()?, version.parse().ok()?) })
        };
        let view = |text: &str| {
            let (primary, epoch) = text.split_once('/')?;
            Some(View { primary: Endpoint::parse(primary)?, epoch: epoch.parse().ok().filter(|it| *it < MAX_EPOCH)? })
        };
        let sentinel = |text: &str| {
            Some(SentinelReport {
                id: id(text)?,
                view: optional(item("view"), view)?,
                is_watching: is_set("watching"),
                ready: item("ready")?.split_terminator(' ').map(Endpoint::parse).collect::<Option<_>>()?,
            })
        };
        Some(Report {
            run_id: id(item("run")?)?,
            list: GroupList::parse(item("list")?)?,
            version: item("version")?.parse().ok()?,
            is_dissolving: is_set("dissolving"),
            is_loading: is_set("loading"),
            is_damaged: is_set("damaged"),
            is_standalone: is_set("standalone"),
            omits_save_points: is_set("no-save-points"),
            is_rewriting: is_set("rewriting"),
            holds: match is_set("backup") {
                true => Holds::Backup,
                false => HOLDS.iter().rfind(|(_, name)| Some(*name) == item("holds"))?.0,
            },
            lineage: optional(item("lineage"), |text| text.parse().ok())?,
            offset: item("offset")?.parse().ok()?,
            history: Box::new(History::parse(item("chain")?.replace('/', ",").as_bytes())?),
            upstream: optional(item("upstream"), Endpoint::parse)?,
            is_linked: is_set("linked"),
            is_refusing: is_set("refusing"),
            roster: optional(item("roster"), roster)?,
            leads: is_set("leads"),
            is_current: is_set("current"),
            has_joined: is_set("joined"),
            sentinel: optional(item("sentinel"), sentinel)?,
        })
    }

    pub(crate) fn follows(&self, address: &Endpoint) -> bool {
        self.upstream.as_ref().is_some_and(|upstream| upstream.is(address))
    }

    pub(crate) fn shares_history(&self, other: &Report) -> bool {
        self.continues(other) || other.continues(self)
    }

    /// Whether its log has had the replication ID in which that of `other` ends.
    pub(crate) fn continues(&self, other: &Report) -> bool {
        let ids = [other.history.id, other.history.last_written(ReplOffset(other.offset))];
        ids.iter().any(|id| self.history.includes(id))
    }

    pub(crate) fn view(&self) -> Option<&View> {
        self.sentinel.as_ref()?.view.as_ref()
    }
}

/// A backup is written as `data` with a flag.
const HOLDS: [(Holds, &str); 5] = [
    (Holds::Nothing, "nothing"),
    (Holds::Settings, "settings"),
    (Holds::Backup, "data"),
    (Holds::Clients, "clients"),
    (Holds::Data, "data"),
];

/// `None` if the item is there and malformed.
pub(crate) fn optional<T>(text: Option<&str>, parse: impl FnOnce(&str) -> Option<T>) -> Option<Option<T>> {
    text.map_or(Some(None), |text| parse(text).map(Some))
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Report { run_id, list, version, offset, .. } = self;
        let (holds, history) = (HOLDS[self.holds as usize].1, self.history.id);
        write!(f, "run={run_id},list={list},version={version},holds={holds},offset={offset},history={history}")?;
        if let Some((former, _)) = self.history.second() {
            write!(f, "/{former}")?;
        }
        write!(f, ",chain={}", self.history.to_string().replace(',', "/"))?;
        write!(f, ",release={}", env!("CARGO_PKG_VERSION"))?;
        if let Some(lineage) = self.lineage {
            write!(f, ",lineage={lineage}")?;
        }
        if let Some(upstream) = &self.upstream {
            write!(f, ",upstream={upstream}")?;
        }
        if let Some(KnownRoster { group, rank: (generation, version) }) = self.roster {
            write!(f, ",roster={group}/{generation}/{version}")?;
        }
        if let Some(sentinel) = &self.sentinel {
            write!(f, ",sentinel={}", sentinel.id)?;
        }
        if let Some(View { primary, epoch }) = self.view() {
            write!(f, ",view={primary}/{epoch}")?;
        }
        if let Some(SentinelReport { ready, .. }) = &self.sentinel {
            write!(f, ",ready={}", Vec::from_iter(ready.iter().map(Endpoint::to_string)).join(" "))?;
        }
        let flags = [
            ("backup", self.holds == Holds::Backup),
            ("dissolving", self.is_dissolving),
            ("loading", self.is_loading),
            ("damaged", self.is_damaged),
            ("standalone", self.is_standalone),
            ("no-save-points", self.omits_save_points),
            ("rewriting", self.is_rewriting),
            ("linked", self.is_linked),
            ("refusing", self.is_refusing),
            ("leads", self.leads),
            ("current", self.is_current),
            ("joined", self.has_joined),
            ("watching", self.sentinel.as_ref().is_some_and(|sentinel| sentinel.is_watching)),
        ];
        flags.iter().filter(|(_, is_set)| *is_set).try_for_each(|(name, _)| write!(f, ",{name}=1"))
    }
}
