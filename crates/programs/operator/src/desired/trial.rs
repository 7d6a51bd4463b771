//! Which shards must wait for a trial.
//!
//! No replica takes over from a shard's only server, and its replacement may turn out to be unschedulable or unable to start. So the
//! shard's StatefulSet keeps its template until an empty pod with the new settings has started beside the server.
//!
//! Servers with replicas share one configuration file, which any of them reads if it restarts. So new startup directives get a trial
//! too, in one pod that needs no room.

use std::collections::BTreeSet;

use super::Revisions;
use crate::names::Group;
use crate::observed::{Member, Observed};
use crate::resource::Spec;

pub struct Trials {
    /// The shards that keep their old settings for now.
    pub held: BTreeSet<Group>,
    /// The one whose trial pod should exist. Each shard needs room of its own, so its turn comes when the previous one has restarted.
    pub current: Option<Group>,
}

impl Trials {
    /// `is_file_new` says whether the startup directives differ from those that the pods mount.
    pub fn new(spec: &Spec, revisions: &Revisions, is_file_new: bool, observed: &Observed) -> Trials {
        let is_current = |member: &Member| member.pod.revision == revisions.server;
        let has_passed = |group| {
            let mut pods = observed.trial.iter().flat_map(|trial| &trial.pods);
            observed.tried.get(&group) == Some(&revisions.tried)
                || observed.of(group).next().is_some() && observed.of(group).all(is_current)
                || pods.any(|pod| pod.has_started && pod.revision == revisions.trial(&observed.names, group))
        };
        let is_needed = (spec.shard_size() == 1 || is_file_new) && !spec.skip_trial;
        // The new settings may be the repair.
        let is_broken =
            |group| observed.of(group).next().is_some() && observed.of(group).all(|it| it.pod.failure.is_some());
        let held: BTreeSet<Group> =
            observed.shards().filter(|group| is_needed && !has_passed(*group) && !is_broken(*group)).collect();
        let has_restarted = |name: &str| observed.member(name).is_some_and(|it| is_current(it) && it.pod.is_running);
        let mut servers = observed.expected().filter(|(group, _)| *group != Group::Sentinels);
        let have_restarted = servers.all(|(group, name)| held.contains(&group) || has_restarted(&name));
        // The trial pod names the server's volume, which Kubernetes would attach to its node once the server has left.
        let is_running = |group: &Group| observed.of(*group).any(|it| it.pod.is_running && !it.pod.is_terminating);
        Trials { current: held.first().copied().filter(|group| have_restarted && is_running(group)), held }
    }
}
