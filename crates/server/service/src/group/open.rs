//! The start of a member: `group.state`, the defaults of a group, and the configurations that cannot work.
//!
//! ```text
//!   files and flags ─► Opening::new: the group's defaults ─► shared.state outranks them ─► Opening::finish: the role
//! ```

use std::path::Path;
use std::sync::Arc;

use ::group::Stored;
use ::group::driver::{self, Group};
use authority::Evidence;
use command::registry::Registry;
use config::Config;
use config::directives::group::Membership;
use config::directives::replication::Durability;
use node::control::Control;
use persistence::load::{DamagedFile, peek};
use platform::{Platform, state_file};
use statefile::{DURABILITY, GROUP, SHARED, SHARED_RECEIPT, WITNESS};

use super::damage::{Damage, Findings};
use super::steps::warn_of_weak_values;
use crate::shared::{self, Value};

/// What is known before the shared configuration is read. Errors are for the log.
pub(crate) struct Opening {
    written: Option<Stored>,
    /// The files or flags have these directives.
    has_list: bool,
    has_password: bool,
    is_shard: bool,
    findings: Findings,
}

/// Whether other members have this one's data.
fn can_refill(stored: &Stored) -> bool {
    !stored.is_dissolved && !stored.is_standalone
}

fn refuse<T>(why: impl std::fmt::Display) -> Result<T, String> {
    Err(format!("Group: {why}"))
}

impl Opening {
    /// Reads `group.state`, and completes the configuration of the files if the server is or was a member. `is_shard`: it
    /// has been a durable node of a named cluster, and refills like a member.
    pub fn new(config: &mut Arc<Config>, is_shard: bool, platform: &Platform) -> Result<Opening, String> {
        let (has_list, has_password) = (config.group.list.is_some(), config.security.member_password.is_some());
        let mut findings = Findings::default();
        let mut written = if state_file::is_damaged(&*platform.disk, &GROUP, Path::new(GROUP.name)) {
            if !has_list {
                return refuse(format!(
                    "{} is damaged. Add the line 'group' to the configuration, and this member refills",
                    GROUP.name
                ));
            }
            findings.needed.push(DamagedFile { path: GROUP.name.into(), why: "it cannot be decoded".to_owned() });
            None
        } else {
            driver::read_stored(&*platform.disk)?
        };
        let had_shared = written.as_ref().is_some_and(|stored| stored.has_shared_state);
        if (written.as_ref().map_or(has_list, can_refill) || is_shard && config.security.shared_config)
            && let Some(why) = shared::loss(&*platform.disk, had_shared)
        {
            findings.needed.push(DamagedFile { path: SHARED.name.into(), why: why.to_owned() });
        }
        let is_rewritten =
            config.security.shared_config && config.sources.names("appendonly") || config.cluster.enabled;
        if written.take_if(|stored| stored.is_dissolved && !has_list && is_rewritten).is_some() {
            driver::remove_stored(&*platform.disk);
        }
        if has_list && config.sources.names("durability") && config.replication.durability == Durability::Async {
            return refuse("group cannot be combined with durability async");
        }
        if has_list && config.sources.names("shared-config") && !config.security.shared_config {
            return refuse("group cannot be combined with shared-config no");
        }
        if has_list || written.is_some() {
            Arc::make_mut(config).apply_group_defaults(&[]);
        }
        let begins_aof = match &written {
            Some(stored) => stored.is_aof_pending,
            None => has_list && !driver::was_member(&*platform.disk),
        };
        if begins_aof
            && findings.needed.is_empty()
            && !config.sources.names("appendonly")
            && peek::hides_later_snapshot(&*platform.disk, config)
        {
            return refuse(
                "the directory has an AOF and a later snapshot. A member has appendonly yes by default, and would \
                 ignore the snapshot. If the AOF is current, add appendonly yes. Otherwise move the AOF away",
            );
        }
        if let Some(stored) = &written {
            let config = Arc::make_mut(config);
            if stored.is_commanded && !stored.is_dissolved && !has_list {
                config.group.list = Some(stored.list.clone());
                platform.warning(format!("Group: add this line to the configuration file: group {}", stored.list));
            }
            if stored.password.is_some() && !has_password {
                config.security.member_password.clone_from(&stored.password);
                platform.warning("Group: add member-password to the configuration file");
            }
            if had_shared && !can_refill(stored) && platform.disk.len(Path::new(SHARED.name)).is_none() {
                let (group, shared) = (GROUP.name, SHARED.name);
                return refuse(format!("{group} needs {shared}, which is missing. Copy it from another member"));
            }
        }
        Ok(Opening { written, has_list, has_password, is_shard, findings })
    }

    /// Whether the member starts without its shared configuration.
    pub fn has_lost_shared(&self) -> bool {
        self.findings.lacks(SHARED.name)
    }

    /// Gives the first control value, which has the `shared` configuration, the membership and the stored role.
    pub fn finish(
        mut self,
        control: &mut Control,
        shared: &Value,
        registry: &Registry,
        platform: &Platform,
    ) -> Result<(Group, Option<Damage>), String> {
        if let Some(stored) = self.written.as_ref().filter(|_| self.has_lost_shared()) {
            // The list of the configuration file may be outdated.
            let list = &mut Arc::make_mut(&mut control.config).group.list;
            if list.as_ref().is_none_or(|list| list.name == stored.list.name) {
                *list = Some(stored.list.clone());
            }
        }
        let mut stored = self.state(&control.config, shared.items().contains(&"group"), platform)?;
        let Some(state) = &mut stored else {
            if self.findings.lacks(GROUP.name) {
                return refuse(format!(
                    "{} is damaged, and the group was dissolved. Remove that file, and configure this server's role",
                    GROUP.name
                ));
            }
            driver::remove_former(&*platform.disk);
            return Ok((Group::new(None, None), self.is_shard.then(|| Damage::new(self.findings, control))));
        };
        state.is_commanded &= !self.has_list;
        state.password.take_if(|_| self.has_password);
        let config = Arc::make_mut(&mut control.config);
        if !state.is_dissolved {
            driver::check_member(config, &control.users, registry).or_else(refuse)?;
            if config.replication.replicaof.is_some() {
                platform.warning("Group: replicaof is ignored, because the members of a group choose their primary");
            }
            warn_of_weak_values(&*platform.host, config);
            let address = state.address.clone().filter(|address| state.list.has(address));
            config.membership = Some(Membership { address });
            config.replication.durability =
                if state.is_standalone { Durability::Async } else { Durability::Replicated };
            control.authority.observe(0, Evidence::GroupWaiting(!state.is_standalone));
        } else {
            if self.has_list {
                // A rewrite during the membership has left `durability replicated` beside that line.
                config.replication.durability = Durability::Async;
            }
            platform.warning(format!(
                "Group: the group was dissolved. Until CONFIG REWRITE, the role is the one in {}, and the defaults are \
                 those of a member",
                GROUP.name
            ));
        }
        config.replication.replicaof.clone_from(&state.upstream);
        platform.host.role_changed(state.upstream.is_some());
        // Until the first AOF is complete, a crash can leave a base without a manifest.
        if can_refill(state)
            && state.lineage.is_some()
            && !state.is_aof_pending
            && let Some(path) = peek::lost_manifest(&*platform.disk, config)
        {
            self.findings.needed.push(DamagedFile { path, why: "it is missing".to_owned() });
        }
        let others = [
            (&DURABILITY, DURABILITY.of_port(config.main_port()).into()),
            (&WITNESS, WITNESS.beside(Path::new(GROUP.name))),
            (&SHARED_RECEIPT, SHARED_RECEIPT.name.into()),
        ];
        let damaged = others.into_iter().filter(|(file, path)| state_file::is_damaged(&*platform.disk, file, path));
        self.findings.others = damaged.map(|(_, path)| path).collect();
        self.findings.is_foreign = state.lineage.is_none() && !self.findings.lacks(GROUP.name);
        let heals = can_refill(state);
        let group = Group::new(stored, self.written);
        if self.findings.lacks(GROUP.name) {
            group.set_file_damaged(true);
        }
        let damage = Damage::new(self.findings, control);
        Ok((group, heals.then_some(damage)))
    }

    /// The state to start with. `is_shared`: the list of `config`, or its absence, is from the shared configuration.
    fn state(&self, config: &Config, is_shared: bool, platform: &Platform) -> Result<Option<Stored>, String> {
        let file = GROUP.name;
        Ok(match (self.written.clone(), config.group.list.clone()) {
            (Some(stored), _) if stored.is_dissolved && (is_shared || !self.has_list) => Some(stored),
            // The group is being dissolved.
            (Some(stored), None) if is_shared => Some(stored),
            (Some(stored), None) => {
                return refuse(format!(
                    "{file} shows that this directory is a member's, but the configuration has no line 'group {}'. \
                     Add it, or run rubellite reset-identity and start with appendonly yes to keep the data outside \
                     the group",
                    stored.list
                ));
            }
            (Some(stored), Some(list)) if !stored.is_dissolved && stored.list.name == list.name => {
                Some(Stored { list, ..stored })
            }
            (Some(stored), Some(list)) if !stored.is_dissolved && stored.lineage.is_some() => {
                return refuse(format!("{file} belongs to the group {}, not to {}", stored.list.name, list.name));
            }
            (None, _) if !self.has_list => None,
            (_, list) => list.map(|list| {
                // The data of a copied directory may be replaced by those of the group that they came from.
                let lineage = driver::read_former(&*platform.disk).and_then(|former| former.lineage);
                Stored { lineage, ..Stored::new(list) }
            }),
        })
    }
}
