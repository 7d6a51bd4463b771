//! Which members of a group this Sentinel could rely on in a failover now. A server reports `group_state:member` only
//! after all Sentinels have named it here.

use config::Endpoint;
use roster::Record;

use crate::event::Outbox;
use crate::instance::{GroupId, Guard, HandOver, Instance, Ms, Role};
use crate::machine::Sentinel;
use crate::member::Membership;

/// How often a listed server is asked for `INFO` until it is ready. The usual period is ten seconds.
const REFRESH_MS: Ms = 200;

impl Sentinel {
    /// The members whose Sentinel has a seat and answers, and whose server leads or could be promoted.
    pub(crate) fn ready_members(&self, id: GroupId, given: &Membership) -> Vec<Endpoint> {
        let group = self.group(id);
        let others = self.reachable_voters(id).filter_map(|other| other.runid.as_deref());
        let voters = Vec::from_iter(others.chain([&self.myid[..]]));
        // The seat of a former Sentinel counts against the majority until the leader has removed it.
        let known = || given.members.iter().filter_map(|(_, runid)| Some(runid.as_ref()?.as_bytes()));
        let is_vacant = |seat: &str| !known().chain(voters.iter().copied()).any(|it| seat.as_bytes().starts_with(it));
        let has_vacant_seat = known().count() >= given.list.members.len()
            && self.record_of(&group.name).into_iter().flat_map(Record::seat_names).any(is_vacant);
        let may_vote = self.tilt.since.is_none() && group.vouched_until.is_none_or(|until| self.now >= until);
        if !may_vote || has_vacant_seat || group.failover.in_progress() || !self.is_ready(self.primary_of(id)) {
            return Vec::new();
        }
        let is_ready = |(address, runid): &&(Endpoint, Option<String>)| {
            runid.as_ref().map(String::as_bytes).is_some_and(|it| voters.contains(&it) && self.has_seat(id, it))
                && self.servers(id).any(|it| self.listed(it).is_some_and(|at| at.is(address)) && self.is_ready(it))
        };
        given.members.iter().filter(is_ready).map(|(address, _)| address.clone()).collect()
    }

    fn is_ready(&self, server: &Instance) -> bool {
        let (link, part) = (self.link(server.id), &server.calls.part);
        let has_its_role = match server.role_reported {
            Role::Primary => server.is_primary() && part.leads() && server.guard != Guard::Waits,
            Role::Replica => server.is_replica() && part.is_member && server.primary_link_up,
            Role::Unknown => false,
        };
        let answers = !server.s_down && !link.disconnected() && link.auth_error.is_none();
        has_its_role && answers && server.info_conn == link.commands.conn() && server.hand_over != HandOver::Running
    }

    /// Asks the listed servers that were not ready for a new `INFO`.
    pub(crate) fn refresh_unready(&mut self, id: GroupId, out: &mut Outbox) {
        let is_due =
            |it: &&Instance| it.info_asked.is_none() && it.info_refresh.is_some_and(|at| self.now - at >= REFRESH_MS);
        let unready = self.servers(id).filter(is_due).filter(|it| self.listed(it).is_some() && !self.is_ready(it));
        for server in Vec::from_iter(unready.map(|it| it.id)) {
            self.send_info(server, out);
        }
    }
}
