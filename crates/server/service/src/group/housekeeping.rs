//! Applies [`::group::Housekeeping`] to this server: its default save points, and its turn to rewrite the AOF.

use ::group::Decision;
use ::group::driver::Group;
use config::Config;
use node::run::Executor;
use node::server::Server;
use persistence::save::Turn;

use super::steps;

pub(super) fn omits_save_points(group: &Group) -> bool {
    group.with(|member| member.membership().is_some_and(|stored| stored.omits_save_points))
}

pub(super) fn set_turn(server: &Server, decision: &Decision) {
    let (it, members) = (decision.housekeeping, decision.list.as_ref().map_or(0, |list| list.members.len()));
    let free_space = server.files.space.lock().map(|space| space.free);
    server.persistence.set_turn(Turn { rank: it.rank, members, is_taken: it.is_other_rewriting, free_space });
}

/// The default of `save`. It is applied only when it changes, so that a later `CONFIG SET save` stays.
#[derive(Default)]
pub(super) struct SaveDefault {
    is_none: bool,
    /// This has removed the save points, so it restores them when the AOF is turned off or the group is dissolved.
    has_removed: bool,
}

impl SaveDefault {
    pub(super) fn is_outdated(&self, config: &Config, group: &Group) -> bool {
        self.is_none != (config.aof.appendonly && omits_save_points(group))
    }

    /// The executor holds the global lock.
    pub(super) fn update(&mut self, executor: &mut Executor<'_>, group: &Group) {
        let config = executor.control().config.clone();
        if !self.is_outdated(&config, group) {
            return;
        }
        self.is_none = !self.is_none;
        let usual = Config::default().snapshot.save;
        if self.is_none && config.snapshot.save == usual && !config.sources.names("save") {
            self.has_removed = true;
            steps::configure(executor, |config| config.snapshot.save.clear());
        } else if std::mem::take(&mut self.has_removed) && config.snapshot.save.is_empty() {
            steps::configure(executor, |config| config.snapshot.save = usual);
        }
    }
}
