//! `# Cluster`: whether this is a node of one. Only a named cluster has more, since clients compare the whole section.
//! What a node has set aside stands in a section of its own, and in `CLUSTER INFO`.

use ::cluster::{SlotWait, View};
use authority::{Authority, Reason, Verdict};
use node::cluster::ClusterNode;

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    page.flag("cluster_enabled", page.server.cluster.is_some());
    let control = page.server.control.load();
    if let Some(name) = &control.config.cluster.name {
        let damage = crate::group::Damage::of(page.server).filter(|_| control.is_damaged);
        page.field("cluster_name", name.escape_ascii().to_string());
        page.field("cluster_weakened", control.config.weaker_than_group_defaults().join(","));
        page.field("cluster_damaged_files", damage.map_or_default(|it| it.files()));
        page.field(
            "cluster_node_state",
            if crate::durability::sync_checks::is_removed(page.server) { "removed" } else { "" },
        );
        let voting = page.server.cluster.iter().flat_map(|node| node.ask(|machine| machine.voting_fields()));
        Vec::from_iter(voting).into_iter().for_each(|(name, value)| page.field(name, value));
        let login = page.server.cluster.as_ref().and_then(|node| node.ask(|machine| machine.required_login()));
        page.field("cluster_bus_login", login.unwrap_or_default());
    }
}

/// `# Aside`, in a cluster.
pub(super) fn write_aside(page: &mut Page<'_>) {
    if let Some(node) = &page.server.cluster {
        page.field("cluster_slots_set_aside", node.aside.slots());
        page.field("cluster_keys_set_aside", node.aside.keys());
        if let Some((slots, node)) = node.ask(|it| it.stalled_recording()) {
            page.field("cluster_slots_unrecorded", format!("count={slots},node={node}"));
        }
        for (n, SlotWait { slots, kind, node }) in node.ask(|it| it.slot_waits()).into_iter().enumerate() {
            page.field(
                &format!("cluster_slot_wait{n}"),
                format!("operation={},slots={slots},node={node}", kind.name()),
            );
        }
    }
}

/// The fields that `CLUSTER INFO` and the metrics share.
pub(crate) fn state(node: &ClusterNode, view: &View, authority: &Authority) -> Vec<u8> {
    let mut text = node.ask(|machine| machine.info_text(view));
    // The cluster bus knows nothing of the roster or the disk.
    let stall = match authority.verdict(false) {
        Verdict::Refuse(reason @ (Reason::CannotCommit(_) | Reason::CannotLead(_) | Reason::DiskStalled)) => {
            Some(reason)
        }
        _ => None,
    };
    let has_slots = || !view.slots_of(view.my_index()).is_empty();
    if let Some(reason) = stall.filter(|_| has_slots())
        && let Some(rest) = text.strip_prefix(b"cluster_state:ok")
    {
        text = [&b"cluster_state:fail"[..], rest].concat();
        text.extend(format!("cluster_shard_stalled:{}\r\n", reason.name()).bytes());
    }
    text
}
