//! `# Sites`: active-active replication. Only a server with `site-name` has this section.

use site::PeerReport;

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let Some(report) = site::driver::site(&page.server.features).map(|site| site.report()) else { return };
    page.field("site_name", report.name);
    page.field("site_state", report.serving.name());
    page.field("site_unsettled", report.unsettled);
    page.field("site_tombstones", report.tombstones);
    page.field("site_memory", report.memory);
    page.field("site_full_exchanges", report.full_exchanges);
    page.field("site_backlog_bytes", report.backlog_bytes);
    page.field("site_backlog_limit", report.backlog_limit);
    page.field("site_sent_bytes", report.sent_bytes);
    page.field("site_dropped_messages", report.dropped_messages);
    for PeerReport { name, down, lag_ms, pending, state, protocol } in report.peers {
        let state = state.map_or_default(|state| format!(",state={state}"));
        let protocol = protocol.map_or_default(|protocol| format!(",protocol={protocol}"));
        let (link, reason) = down.map_or(("up", String::new()), |reason| ("down", format!(",reason={reason}")));
        page.field(
            &format!("site_peer_{name}"),
            format_args!("link={link},lag_ms={lag_ms},pending={pending}{state}{protocol}{reason}"),
        );
    }
}
