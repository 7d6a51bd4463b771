//! A member of a group. Crate `group` decides; this module describes the server to it, and changes the server.

pub(crate) mod aside;
mod damage;
mod housekeeping;
pub(crate) mod kills;
mod open;
mod own;
pub mod port;
mod restored;
pub(crate) mod standbys;
mod steps;

use std::sync::Arc;

use ::group::driver::{Embedded, Group};
use ::group::{Decision, Step};
use authority::Evidence;
use config::Config;
use config::directives::group::MIN_COPIES;
use engine::lease::{Attempt, Taken};
use node::control::Control;
use node::run::{Executor, OwnTask};
use node::server::Server;
use resp::Error;

pub(crate) use self::damage::Damage;
pub(crate) use self::open::Opening;
pub(crate) use self::own::has_data;
pub use self::restored::{is_restored, note_restore};
pub(crate) use self::steps::{enter, warn_of_weak_values};
use crate::reconfigure;
use crate::shared::{self, SharedConfig};

/// Whether the program is to run this server's Sentinel. See [`crate::drive::member_sentinel`].
pub fn wants_sentinel(server: &Server) -> bool {
    server.features.get::<Group>().is_some_and(Group::wants_sentinel)
}

/// Whether the members have chosen the process with this run ID to found their group.
pub(crate) fn is_founder(server: &Server, run_id: &[u8]) -> bool {
    server.features.get::<Group>().is_some_and(|group| group.is_founder(run_id))
}

/// Whether no file, flag or command has set `durability-min-copies`. A member then raises it with the size of its group.
fn scales_copies(server: &Server, control: &Control) -> bool {
    control.config.has_default_min_copies()
        && !control.overridden.contains_key(MIN_COPIES)
        && SharedConfig::of(server).is_none_or(|shared| !shared.value().items().contains(&MIN_COPIES))
}

/// The directives that protect this member less than the defaults of its group.
pub(crate) fn weakened(server: &Server, control: &Control) -> Vec<&'static str> {
    let mut names = control.config.weaker_than_group_defaults();
    let half = control.config.group.list.as_ref().map_or(0, |list| list.members.len().div_ceil(2));
    let is_low = (control.config.replication.durability_min_copies as usize) < half && !scales_copies(server, control);
    names.extend(Some(MIN_COPIES).filter(|name| is_low && !names.contains(name)));
    names
}

/// Whether this is a member's Sentinel.
pub fn is_embedded(server: &Server) -> bool {
    server.features.get::<Embedded>().is_some()
}

/// Fails on a member's Sentinel, which has no users or end of its own.
pub(crate) fn check_not_embedded(server: &Server) -> Result<(), Error> {
    if is_embedded(server) { Err(resp::error::group::MANAGED_SENTINEL) } else { Ok(()) }
}

/// Writes the `group.state` of a new member. It waits for the disk.
pub(crate) fn save_entry(server: &Server) -> Result<(), Error> {
    shared::stock::save_entry(server).map_err(|why| resp::error::group::not_entered(&why))?;
    let saved = server.features.get::<Group>().map_or(Ok(()), |group| group.save(&*server.disk));
    saved.map_err(|why| resp::error::group::not_entered(&format!("cannot write {}: {why}", statefile::GROUP.name)))
}

/// `CONFIG REWRITE` has written this configuration. It waits for the disk.
pub(crate) fn config_rewritten(server: &Server, config: &Config) {
    if let Some(group) = server.features.get::<Group>().filter(|_| config.membership.is_none()) {
        group.forget_dissolved(&*server.disk);
    }
}

/// The control thread's part, on a server and on its Sentinel.
pub(crate) struct GroupCron {
    attempt: Attempt,
    save_default: housekeeping::SaveDefault,
}

impl GroupCron {
    pub fn new(executor: &Executor<'_>) -> Self {
        GroupCron { attempt: executor.new_attempt(OwnTask::Group), save_default: Default::default() }
    }

    /// Does what is due. Between ticks, that is only what follows from an answer or a new control value.
    pub fn work(&mut self, executor: &mut Executor<'_>, is_tick: bool) {
        let server = executor.server;
        if server.is_sentinel() {
            return server.features.get::<Embedded>().into_iter().for_each(|it| self.follow_server(executor, it));
        }
        let control = executor.present();
        if control.config.group.list.is_none() && control.config.membership.is_none() {
            return self.attempt.reset();
        }
        let Some(group) = server.features.shared::<Group>() else { return };
        if !(group.take_news() || is_tick || self.attempt.is_queued()) {
            return;
        }
        let decision = decide(executor, &group);
        let keeps_default = !self.save_default.is_outdated(&executor.control().config, &group);
        if keeps_default && decision.is_none_or(|decision| is_in_effect(executor, &decision)) {
            self.attempt.reset();
        } else if executor.lease.take_global_lock(&mut self.attempt) == Taken::Yes {
            // A command may have changed the role, or written the first key, meanwhile.
            decide(executor, &group).into_iter().for_each(|decision| steps::apply(executor, &group, decision));
            self.save_default.update(executor, &group);
            executor.lease.release();
            self.attempt.reset();
            server.host.wake_control();
        }
        let config = executor.control().config.clone();
        group.poll(server.monotonic_ms(), &server.host, &config, |address| shared::member(&config, address));
    }

    fn follow_server(&mut self, executor: &mut Executor<'_>, embedded: &Embedded) {
        let server = executor.server;
        if !embedded.group.wants_sentinel() && !server.is_over() {
            return server.stop(0);
        }
        if !embedded.has_new_logins() {
            self.attempt.reset();
        } else if executor.lease.take_global_lock(&mut self.attempt) == Taken::Yes {
            if let Some((config, users)) = embedded.logins(&executor.control().users, &server.registry) {
                executor.publish_control(|control| *control = control.with_config(Arc::new(config)));
                reconfigure::replace_users(executor, None, users);
            }
            executor.lease.release();
            self.attempt.reset();
        }
        // Not before the old password has ended here too.
        if !embedded.has_new_logins() {
            kills::apply(server);
        }
    }
}

/// Decides, and carries out what needs no lock.
fn decide(executor: &mut Executor<'_>, group: &Group) -> Option<Decision> {
    let (server, control) = (executor.server, executor.control());
    // While the data are loading there is no copy yet, and the finding is kept.
    server.durability.with(|state, at| group.take_rollback().then(|| state.member.rolled_back(at.now)));
    let own = own::describe(server, &control, group)?;
    let is_member = control.config.membership.is_some();
    let obstacle = (!is_member).then(|| obstacle(server, &control, &control.config)).flatten();
    let is_current = own.report.is_current;
    let mut decision = group.decide(&server.handle(), &control, own, obstacle);
    if let Some(damage) = Damage::of(server) {
        damage.review(control.is_replica(), is_current, &mut decision);
    }
    // Outside a group nothing would keep it from serving its empty keyspace.
    decision.step.take_if(|step| control.is_damaged && *step == Step::Leave);
    if group.with(|member| member.take_dead_link()) {
        server.replication.close_link();
    }
    let listed = if is_member { own::listed(group, &decision) } else { Vec::new() };
    let scales_copies = scales_copies(server, &control);
    server.durability.with(|state, _| {
        state.is_retiring = decision.is_retiring;
        state.member.set_list(listed, scales_copies);
    });
    port::set_listed(server, is_member && !decision.is_excluded);
    housekeeping::set_turn(server, &decision);
    Some(decision)
}

fn is_in_effect(executor: &mut Executor<'_>, decision: &Decision) -> bool {
    let control = executor.control();
    let step = decision.step.as_ref().filter(|step| !(control.loading && **step == Step::Enter));
    step.is_none()
        && !steps::moves(&control.config, decision)
        && !executor.is_news(Evidence::GroupWaiting(decision.waits))
}

/// Why a running server cannot become a member with this configuration.
fn obstacle(server: &Server, control: &Control, config: &Config) -> Option<String> {
    ::group::driver::check_member(config, &control.users, &server.registry).err()
}
