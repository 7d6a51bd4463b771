//! Where a request goes: its dataset, the node that has its key now, and a connection to that node.
//!
//! A poll can be seconds old. So before a change, [`Target::connect`] asks the servers again, and refuses unless
//! 1. the node at which the user saw the data still belongs to the dataset,
//! 2. the primary, and each server that leads to it, is the same process in the same role as at the last poll, and
//! 3. the primary has the replication history that the user saw.

use std::thread;
use std::time::{Duration, Instant};

use client::{Address, Limits, Value};
use cluster_admin::Slot;
use discovery::{Fields, Refusal, sentinel};
use inspect::group;

use crate::dataset::{self, Dataset};
use crate::error::Error;
use crate::link::{LIMITS, Link};
use crate::node::{Node, Role};
use crate::watch::Watch;

/// How long a request waits for the polling to find a new owner. A slow server is polled every five seconds.
const WAIT: Duration = Duration::from_secs(6);

/// Each text may be empty.
#[derive(Clone, Copy)]
pub struct Target<'a> {
    pub watch: &'a Watch,
    /// The ID of a dataset, in place of the default one.
    pub dataset: &'a str,
    /// The node that the user has chosen, in place of the key's owner.
    pub node: &'a str,
    /// The node at which the user saw the data, and its replication ID at that time.
    pub near: &'a str,
    pub history: &'a str,
    pub database: i64,
    pub is_change: bool,
}

impl Target<'_> {
    pub fn dataset(&self) -> Result<Dataset, Error> {
        let board = self.watch.board();
        let all = dataset::all(&board);
        let has_near = |it: &&Dataset| !self.near.is_empty() && it.includes(&board, self.near);
        let default = all.iter().find(|it| it.is_default);
        let found = match self.dataset {
            "" if self.is_change => default.or_else(|| all.iter().find(has_near)),
            "" => default.filter(has_near).or_else(|| all.iter().find(has_near)).or(default),
            id => Some(all.iter().find(|it| it.id == id).ok_or(Error::DatasetGone)?),
        };
        let found = found.ok_or(if all.is_empty() { Error::NoPrimary } else { Error::SeveralDatasets })?;
        let is_elsewhere = !found.nodes.contains(self.node) && all.iter().any(|it| it.nodes.contains(self.node));
        if is_elsewhere {
            return Err(Error::OtherDataset(self.node.to_owned()));
        }
        if self.is_change && !self.near.is_empty() && self.near != self.node && !has_near(&found) {
            let error = if board.nodes.contains_key(self.near) { Error::OtherDataset } else { Error::NotMonitored };
            return Err(error(self.near.to_owned()));
        }
        Ok(found.clone())
    }

    /// The chosen node, or else the reachable primaries, of which there is at least one.
    pub fn places(&self) -> Result<Vec<String>, Error> {
        let places = if self.node.is_empty() { self.dataset()?.primaries } else { vec![self.node.to_owned()] };
        if places.is_empty() { Err(Error::NoPrimary) } else { Ok(places) }
    }

    /// The chosen node, or else the primary that owns a key. Without a key, the given server is preferred.
    pub fn owner(&self, key: Option<&[u8]>) -> Result<String, Error> {
        if !self.node.is_empty() {
            return Ok(self.node.to_owned());
        }
        let (dataset, board) = (self.dataset()?, self.watch.board());
        let by_slot = key.filter(|_| dataset.is_cluster).and_then(|key| board.slots.owner(Slot::of(key)));
        let only = dataset.expected.first().filter(|_| !dataset.is_cluster && (key.is_some() || self.is_change));
        if let Some(owner) = by_slot.or(only.map(String::as_str)) {
            return Ok(owner.to_owned());
        }
        let given = board.given().map(|node| if let Role::Replica(of) = &node.role { of } else { &node.place });
        let reachable = dataset.nodes.iter().filter(|place| board.nodes.get(*place).is_some_and(Node::is_up));
        let best = reachable.min_by_key(|place| (!dataset.primaries.contains(place), Some(*place) != given));
        best.cloned().ok_or(Error::NoNode)
    }

    /// Runs `request` at the key's owner. If that node did not execute it because it is down or no longer the owner, the request is
    /// repeated as soon as the polling has caught up.
    pub fn run<T>(&self, key: &[u8], mut request: impl FnMut(&mut Link) -> Result<T, Error>) -> Result<T, Error> {
        let deadline = Instant::now() + WAIT;
        let mut place = self.owner(Some(key))?;
        loop {
            let mut result = self.connect(&place).and_then(|mut link| request(&mut link));
            if let Err(Error::Refused(text)) = &result
                && text.starts_with(b"ASK ")
                && let Some(mut link) = self.redirect(&place, text)?
            {
                result = request(&mut link);
            }
            let is_stale = matches!(result, Err(Error::Stale(_)));
            let may_move = self.node.is_empty() && self.watch.board().nodes.len() > 1;
            if !(is_stale || may_move && result.as_ref().is_err_and(Error::is_misdirected)) {
                return result;
            }
            let former = place.clone();
            while place == former {
                if Instant::now() >= deadline {
                    return result;
                }
                thread::sleep(Duration::from_millis(100));
                place = self.owner(Some(key))?;
                if is_stale {
                    break;
                }
            }
        }
    }

    /// Connects to the node that a `MOVED` or `ASK` from `place` names.
    pub fn redirect(&self, place: &str, error: &[u8]) -> Result<Option<Link>, Error> {
        let Some(Refusal::Moved(to) | Refusal::Ask(to)) = Refusal::parse(error) else { return Ok(None) };
        let board = self.watch.board();
        let other = board.place(&match board.nodes.get(place).map(|node| &node.server.address) {
            Some(Address::Tcp { host, .. }) => to.address(host),
            _ => to.address(""),
        });
        drop(board);
        let mut link = self.connect(&other)?;
        link.is_asking = error.starts_with(b"ASK ");
        Ok(Some(link))
    }

    pub fn connect(&self, place: &str) -> Result<Link, Error> {
        let dataset = (self.node.is_empty() || !self.dataset.is_empty()).then(|| self.dataset()).transpose()?;
        let mut link = connect(self.watch, place, self.database, LIMITS)?;
        let holds_data = |node: &Node| matches!(node.role, Role::Primary | Role::Replica(_));
        if !self.is_change || !self.node.is_empty() && !self.watch.board().nodes.get(place).is_some_and(holds_data) {
            return Ok(link);
        }
        let info = self.check(&mut link)?;
        // A key may have moved to another shard, and a member knows its successor.
        let is_vouched = place != self.near && dataset.as_ref().is_some_and(|it| it.has_members);
        let has_history = ["master_replid", "master_replid2"].iter().any(|name| info.is(name, self.history));
        if !(self.history.is_empty() || has_history || is_vouched) {
            return Err(Error::OtherHistory(place.to_owned()));
        }
        if let Some(dataset) = dataset {
            self.check_sources(&dataset, place)?;
            // The board may have changed between the choice of `place` and the checks.
            let now = self.dataset()?;
            let is_fit = now.nodes.contains(place) && (now.is_cluster || now.primaries.iter().any(|it| it == place));
            if now.id != dataset.id || self.node.is_empty() && !is_fit {
                return Err(Error::Stale(place.to_owned()));
            }
        }
        Ok(link)
    }

    /// Checks that a server still is what it was at the last poll, and returns its `INFO`.
    pub fn check(&self, link: &mut Link) -> Result<Fields, Error> {
        let info = Fields::of_info(&link.ask(&["INFO"])?);
        let is_same = |node: &Node| identity(&node.server.info) == identity(&info);
        let is_current = self.watch.board().nodes.get(&link.place).is_some_and(is_same);
        if is_current { Ok(info) } else { Err(Error::Stale(link.place.clone())) }
    }

    /// Checks the reachable servers that lead to the primaries, except for `checked`.
    pub fn check_sources(&self, dataset: &Dataset, checked: &str) -> Result<(), Error> {
        let is_up = |place: &&String| self.watch.board().nodes.get(*place).is_some_and(Node::is_up);
        for place in dataset.sources.iter().filter(|place| *place != checked).filter(is_up) {
            let mut link = connect(self.watch, place, 0, LIMITS).map_err(|_| Error::Stale(place.clone()))?;
            let Some(name) = &dataset.monitored_as else {
                self.check(&mut link)?;
                continue;
            };
            let named = sentinel::primary_address(&link.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name])?);
            // The user may lack this command.
            if named.is_ok_and(|it| it.map(|it| self.watch.board().place(&it)).as_slice() != dataset.expected) {
                return Err(Error::Stale(place.clone()));
            }
        }
        Ok(())
    }
}

/// The process, its role, and the primary that it replicates.
pub fn identity(info: &Fields) -> String {
    let fields = ["run_id", "role", "master_host", "master_port", "group_name"].map(|name| info.text(name));
    format!("{fields:?} {}", group::is_member(info))
}

/// Connects to the server at `place`, which must be monitored. Reading a key there does not reset its idle time.
pub fn connect(watch: &Watch, place: &str, database: i64, limits: Limits) -> Result<Link, Error> {
    let known = |node: &Node| {
        let reads_replica = node.server.is_in_cluster() && matches!(node.role, Role::Replica(_));
        (node.server.address.clone(), reads_replica, node.server.info.text("master_replid").to_owned())
    };
    let Some((address, reads_replica, history)) = watch.board().nodes.get(place).map(known) else {
        return Err(Error::NotMonitored(place.to_owned()));
    };
    let mut link = Link::open(&watch.access, address, limits)?;
    link.history = history;
    let mut words = vec![vec!["CLIENT".to_owned(), "NO-TOUCH".to_owned(), "ON".to_owned()]];
    if reads_replica {
        words.push(vec!["READONLY".to_owned()]);
    }
    if database != 0 {
        words.push(vec!["SELECT".to_owned(), database.to_string()]);
    }
    match link.pipeline(&words)?.last().and_then(Value::as_error) {
        Some(text) if database != 0 => Err(Error::Refused(text.to_vec())),
        _ => Ok(link),
    }
}

/// Connects for a `SENTINEL` command, which a group's member takes at its Sentinel port.
pub fn connect_to_sentinel(watch: &Watch, place: &str) -> Result<Link, Error> {
    let member = watch.board().nodes.get(place).and_then(|node| node.server.listed_address());
    match member.and_then(|member| group::sentinel_of(&member)) {
        Some(address) => Link::open(&watch.access, address, LIMITS),
        None => connect(watch, place, 0, LIMITS),
    }
}
