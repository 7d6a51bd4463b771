//! Keeps an active-active [`Site`] in step with the control value.

use std::sync::Arc;

use crate::{Address, BySlot, Layout, Role, Settings, Site};
use cluster::View;
use config::directives::memory::MaxmemoryPolicy;
use config::{Config, Endpoint};
use node::control::Control;

/// `control` is about to replace `before`, under the global lock.
pub(crate) fn follow(site: &Site, before: Option<&Control>, control: &Control) {
    if before.is_none_or(|before| !Arc::ptr_eq(&before.config, &control.config)) {
        site.configure(settings(&control.config));
    }
    let leads = |control: &Control| !control.is_replica() && !control.loading;
    let state = |control: &Control| (leads(control), control.cluster.as_ref().map(Arc::as_ptr));
    if before.map(state) != Some(state(control)) {
        let layout = |view: &View| layout(view, control.config.tls.replication);
        site.set_layout(leads(control).then(|| control.cluster.as_deref().map_or_else(Layout::standalone, layout)));
    }
    if leads(control) && before.is_none_or(|before| before.loading && !before.is_replica()) {
        site.start();
    }
    if before.is_some_and(|before| before.role != control.role || before.loading != control.loading) {
        site.change_primary();
    }
}

fn address(host: &[u8], port: u16) -> Address {
    Address { host: String::from_utf8_lossy(host).into_owned(), port }
}

fn settings(config: &Config) -> Settings {
    let (site, memory) = (&config.site, &config.memory);
    let limit = config.memory_limit();
    let share = if limit == 0 { u64::MAX } else { limit / 10 };
    let addresses = |all: &[Endpoint]| all.iter().map(|it| address(&it.host, it.port)).collect();
    Settings {
        peers: site.peers.iter().map(|peer| (peer.name.clone(), addresses(&peer.addresses))).collect(),
        login: site.auth.iter().flat_map(|password| site.user.iter().chain([password])).cloned().collect(),
        settle_ms: u64::from(site.settle_time) * 1000,
        backlog_bytes: site.backlog_size.min(share).try_into().unwrap_or(usize::MAX),
        may_evict: limit > 0 && memory.maxmemory_policy != MaxmemoryPolicy::Noeviction,
        evicts_by_reads: memory.maxmemory_policy.is_lru() || memory.maxmemory_policy.is_lfu(),
        serves_stale_data: site.serve_stale_data,
    }
}

fn layout(view: &View, tls: bool) -> Layout {
    let mine = view.ranges().into_iter().filter(|(_, _, owner)| Some(*owner) == view.my_primary());
    let mut roles = BySlot::of_ranges(mine.map(|(first, last, _)| (first, last, Role::Stable)), Role::Elsewhere);
    let mut open: Vec<_> = view.open_slots().map(|(slot, ..)| (slot, slot, true)).collect();
    open.sort_unstable();
    roles = roles.zip(&BySlot::of_ranges(open, false), |role, is_open| match role {
        _ if !is_open => role,
        Role::Stable => Role::Migrating,
        _ => Role::Importing,
    });
    // The keys of an atomic import are hidden until it has ended.
    for job in view.jobs().iter().filter(|job| job.import.is_some()) {
        let hidden = BySlot::of_ranges(job.slots.ranges().into_iter().map(|(first, last)| (first, last, true)), false);
        roles = roles.zip(&hidden, |role, is_hidden| if is_hidden { Role::Elsewhere } else { role });
    }
    let primaries = view.nodes().iter().filter(|node| node.is_primary && node.has_address());
    let primaries = primaries.map(|node| address(view.endpoint(node, false), node.port_for(tls)));
    let unassigned = BySlot::of_ranges(view.ranges().into_iter().map(|(first, last, _)| (first, last, false)), true);
    Layout { roles, unassigned, primaries: primaries.filter(|it| !matches!(&*it.host, "" | "?")).collect() }
}
