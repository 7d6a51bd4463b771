//! `# Group`: a member's state. The other members read `group_report`, and Sentinels `group_name`.

use config::Endpoint;
use group::driver::{Embedded, Group};
use node::server::Server;

use super::Page;
use crate::group::standbys;

pub(super) fn is_there(server: &Server) -> bool {
    let control = server.control.load();
    let has_group = control.config.group.list.is_some() || control.config.membership.is_some();
    if server.is_sentinel() { server.features.get::<Embedded>().is_some() } else { has_group }
}

fn joined<'a>(addresses: impl IntoIterator<Item = &'a Endpoint>) -> String {
    Vec::from_iter(addresses.into_iter().map(Endpoint::to_string)).join(",")
}

pub(super) fn write(page: &mut Page<'_>) {
    let (server, config) = (page.server, page.control.config.clone());
    let embedded = server.features.get::<Embedded>();
    let Some(group) = embedded.map(|it| &*it.group).or(server.features.get::<Group>()) else { return };
    let (decision, report) = group.last();
    let list = decision.list.as_ref().or(config.group.list.as_ref());
    page.field("group_name", list.map_or("", |list| &list.name));
    page.field("group_address", joined(&decision.address));
    if embedded.is_some() {
        return page.field("group_server_run_id", report.map_or_default(|report| report.run_id));
    }
    page.field("group_members", joined(list.into_iter().flat_map(|list| &list.members)));
    page.field("group_port", config.group_port().unwrap_or_default());
    page.field("group_sentinel_port", config.group_sentinel_port().unwrap_or_default());
    page.field("group_primary", joined(&decision.status.primary));
    page.field("group_state", decision.status.state.name());
    page.field("group_reason", decision.status.reason.map_or("none", |reason| reason.name()));
    page.field("group_waiting_for", joined(&decision.status.concerned));
    page.field("group_standbys", joined(standbys::known(group).addresses()));
    let stale = report.as_ref().is_some_and(|report| report.leads).then(|| standbys::stale(server, group));
    page.field("group_stale_standbys", joined(stale.unwrap_or_default().addresses()));
    let weakened = config.membership.as_ref().map(|_| crate::group::weakened(server, &page.control));
    page.field("group_weakened", weakened.unwrap_or_default().join(","));
    page.field("group_damaged_files", crate::group::Damage::of(server).map_or_default(|it| it.files()));
    page.field("group_relayed_clients", crate::group::port::relayed_clients(server));
    page.field("group_sentinel_id", group.sentinel().map_or_default(|sentinel| sentinel.id));
    page.field("group_login", if config.login_context().may_fall_back() { "optional" } else { "challenge" });
    page.field("group_report", report.map_or_default(|report| report.to_string()));
}
