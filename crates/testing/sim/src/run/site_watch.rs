//! What must hold at active-active sites throughout a run: the backlog is bounded, and nothing that was deleted returns.

use std::collections::{BTreeMap, BTreeSet};

use keyspace::{DbIndex, ShardId};
use node::server::memory::Figures;
use value::Set;

use super::World;
use super::sites::SENTINELS;
use crate::net::Rejection;
use crate::process::host::CONFIG;
use crate::process::site_client::ONCE;
use crate::scenario::SiteShape;
use crate::world::{Micros, Pid};

const SECOND: Micros = 1_000_000;

type Names = BTreeSet<Vec<u8>>;

/// For each life of a server: the keys and members with [`ONCE`] that it has now, and those that it has ever had.
#[derive(Default)]
pub(super) struct Watch(BTreeMap<(Pid, u32), (Names, Names)>);

impl World<'_> {
    /// Cuts or restores the network between one server and the others.
    pub(super) fn cut_off(&mut self, who: Pid, begins: bool) {
        for other in (0..self.servers as u16).map(Pid).filter(|other| *other != who) {
            self.u.net.cut(who, other, begins);
            self.u.net.cut(other, who, begins);
        }
    }

    /// Rejects the connections from one site to another, for each such pair that has its bit in `pairs`.
    pub(super) fn reject_links(&mut self, pairs: u64, begins: bool) {
        let sites = self.scenario.sites.iter().enumerate().flat_map(|(site, shape)| vec![site; shape.servers()]);
        let servers: Vec<_> = sites.zip((0..).map(Pid)).collect();
        for (from, caller) in &servers {
            for (_, called) in servers.iter().filter(|(to, _)| to != from && pairs >> (8 * from + to) & 1 == 1) {
                self.u.net.reject(Rejection { between: [*caller, *called], port: None, is_one_way: true }, begins);
            }
        }
    }

    /// Cuts or restores the network around the first replica and the Sentinels of a site. All sites have Sentinels.
    pub(super) fn split_site(&mut self, choice: u64, begins: bool) {
        let sites = self.scenario.sites.len();
        let site = choice as usize % sites;
        let (replica, sentinels) = (site * SiteShape::Sentinel.servers() + 1, self.servers + site * SENTINELS);
        let is_inside = |at: &usize| *at == replica || (sentinels..sentinels + SENTINELS).contains(at);
        let (inside, outside): (Vec<_>, Vec<_>) = (0..self.servers + sites * SENTINELS).partition(is_inside);
        for (one, other) in inside.iter().flat_map(|one| outside.iter().map(|other| (*one as u16, *other as u16))) {
            self.u.net.cut(Pid(one), Pid(other), begins);
            self.u.net.cut(Pid(other), Pid(one), begins);
        }
    }

    /// Sets `maxmemory` so that a server is short of memory, or removes it.
    pub(super) fn limit_memory(&mut self, who: Pid, begins: bool) {
        let process = &mut self.processes[who.index()];
        let used = process.server().filter(|_| begins).map_or(0, |it| Figures::of(it.server).counted);
        let (limit, mut config) =
            ((used * 100 / 85).to_string(), process.disk.look(CONFIG.as_ref()).unwrap_or_default());
        config.extend(format!("\nmaxmemory {limit}\n").bytes());
        process.disk.place(CONFIG, config);
        self.order(who, &["CONFIG", "SET", "maxmemory", &limit]);
    }

    /// A last outage, during which the clients stop. Every backlog must then shrink to the limit.
    pub(super) fn check_backlogs(
        &mut self,
        limit: usize,
        stop_clients: impl FnOnce(),
        watch: &mut Watch,
    ) -> Result<(), String> {
        self.cut_off(Pid(0), true);
        self.pass(self.u.now + 2 * SECOND)?;
        stop_clients();
        for _ in 0..20 + self.settings.extra.settle_ms / 1000 {
            self.watch_sites(watch)?;
            let servers = self.processes[..self.servers].iter().filter_map(|process| process.server());
            let mut sites = servers.filter_map(|it| site::driver::site(&it.server.features));
            if sites.all(|site| site.report().backlog_bytes <= limit) {
                self.cut_off(Pid(0), false);
                return Ok(());
            }
            self.pass(self.u.now + SECOND)?;
        }
        Err(format!("a backlog stays above {limit} bytes during an outage"))
    }

    pub(super) fn watch_sites(&self, watch: &mut Watch) -> Result<(), String> {
        for process in &self.processes[..self.servers] {
            let Some(server) = process.server().map(|it| it.server) else { continue };
            let (mut names, mut unread) = (Names::new(), server.engine.map.shards());
            for id in (0..unread as u16).map(ShardId).filter(|_| self.scenario.deletes_are_final) {
                server.engine.shards.inspect(id, |shard| {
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
