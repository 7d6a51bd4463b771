//! Finds a change of the list that this member has missed.
//!
//! The list arrives with the shared configuration, from a primary that the member finds through the list. So a member
//! that was away or wiped takes it from the report of one that has a later version, until it has that version itself.

use config::{Endpoint, GroupList};

use crate::polls::Polls;
use crate::report::{Holds, Report};

/// See the head of this file.
#[derive(Debug, Default)]
pub(crate) struct NewerList {
    /// The list of a working member, and the version of its shared configuration.
    found: Option<(u64, GroupList)>,
    /// The members of its own list, while another one is in effect before the first roster.
    own_members: Vec<Endpoint>,
    /// The primary that its Sentinel names. After several changes, the old list may have no other member left.
    primary: Option<Endpoint>,
}

impl NewerList {
    /// The addresses to ask, besides those of the list in effect.
    pub fn sources(&self) -> impl Iterator<Item = &Endpoint> {
        self.found.iter().flat_map(|(_, list)| &list.members).chain(&self.own_members).chain(&self.primary)
    }

    /// The list in effect for the member with the report `own`, which has found itself at `address`.
    pub fn update(&mut self, now: u64, polls: &Polls, address: Option<&Endpoint>, own: &Report) -> GroupList {
        self.primary = own.view().map(|view| view.primary.clone());
        let is_listed = |it: &Report| address.is_some_and(|address| it.list.has(address));
        let is_informed = |it: &&Report| {
            let is_ours = match (own.roster, it.roster) {
                (Some(own), Some(theirs)) => own.group == theirs.group && own.rank.0 <= theirs.rank.0,
                (None, Some(_)) => is_listed(it),
                (_, None) => false,
            };
            is_ours && it.is_current && it.list.name == own.list.name && it.run_id != own.run_id
        };
        let reports = self.sources().chain(&own.list.members).filter_map(|address| polls.report(now, address));
        let newest = reports.filter(is_informed).max_by_key(|it| it.version).map(|it| (it.version, it.list.clone()));
        self.found = newest.or(self.found.take()).filter(|(version, _)| *version > own.version);
        let growing = growing_server(now, polls, own).filter(|it| self.found.is_none() && is_listed(it));
        self.own_members = growing.map_or_default(|_| own.list.members.clone());
        growing.map_or(self.lasting(own), |it| &it.list).clone()
    }

    /// The list to store. That of a growing server counts only while the server shows it.
    pub fn lasting<'a>(&'a self, own: &'a Report) -> &'a GroupList {
        self.found.as_ref().map_or(&own.list, |(_, list)| list)
    }
}

/// The single server that is founding the group, if it has a later version. Its replicas may have missed that, and do
/// not sync again after its restart until the lists agree.
///
/// The member's own list must be fit for founding too. Otherwise a member that the other list omits may have the data.
fn growing_server<'a>(now: u64, polls: &'a Polls, own: &Report) -> Option<&'a Report> {
    let is_unfounded = |it: &Report| it.roster.is_none() && !it.is_loading && it.list.name == own.list.name;
    let reports = own.list.members.iter().map(|address| Some((address, polls.report(now, address)?)));
    let reports = reports.collect::<Option<Vec<_>>>().filter(|all| all.iter().all(|(_, it)| is_unfounded(it)))?;
    let may_follow = is_unfounded(own) && (own.upstream.is_some() || own.holds < Holds::Clients);
    let growing = reports.into_iter().filter(|(address, it)| it.is_standalone && it.list.has(address));
    growing.map(|(_, it)| it).max_by_key(|it| it.version).filter(|it| may_follow && it.version > own.version)
}
