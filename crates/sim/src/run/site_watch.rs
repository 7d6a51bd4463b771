//! What must hold at active-active sites throughout a run: the backlog is bounded, and nothing that was deleted returns.

use std::collections::{BTreeMap, BTreeSet};

use keyspace::{DbIndex, ShardId};
use value::Set;

use super::World;
use crate::process::site_client::ONCE;
use crate::world::Pid;

type Names = BTreeSet<Vec<u8>>;

/// For each life of a server: the keys and members with [`ONCE`] that it has now, and those that it has ever had.
#[derive(Default)]
pub(super) struct Watch(BTreeMap<(Pid, u32), (Names, Names)>);

impl World<'_> {
    pub(super) fn watch_sites(&self, watch: &mut Watch) -> Result<(), String> {
        for process in &self.processes[..self.servers] {
            let Some(server) = process.server().map(|it| it.server) else { continue };
            let backlog = site_driver::site(&server.features).map_or(0, |site| site.report().backlog_bytes);
            if backlog > self.scenario.max_backlog {
                return Err(format!("server {} has a backlog of {backlog} bytes", process.pid.0));
            }
            let (mut names, mut unread) = (Names::new(), server.engine.map.shards());
            for id in (0..unread as u16).map(ShardId).filter(|_| self.scenario.deletes_are_final) {
                server.engine.shards.glance(id, |shard| {
                    unread -= 1;
                    for view in shard.db(DbIndex(0)).views().filter(|view| view.key().starts_with(ONCE.as_bytes())) {
                        match view.collection::<Set>() {
                            Ok(set) => names.extend(set.iter().map(|member| member.to_vec())),
                            Err(_) => _ = names.insert(view.key().to_vec()),
                        }
                    }
                });
            }
            if unread > 0 {
                continue;
            }
            let (present, ever) = watch.0.entry((process.pid, process.life)).or_default();
            if let Some(name) = names.difference(present).find(|name| !ever.insert((*name).clone())) {
                return Err(format!("{} has returned at server {}", name.escape_ascii(), process.pid.0));
            }
            *present = names;
        }
        Ok(())
    }
}
