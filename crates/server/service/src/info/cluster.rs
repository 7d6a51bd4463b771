//! `# Cluster`: whether this is a node of one, and nothing else, since clients compare the whole section. What a node has set aside
//! stands in a section of its own, and in `CLUSTER INFO`.

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    page.flag("cluster_enabled", page.server.cluster.is_some());
}

/// `# Aside`, in a cluster.
pub(super) fn write_aside(page: &mut Page<'_>) {
    if let Some(node) = &page.server.cluster {
        page.field("cluster_slots_set_aside", node.aside.slots());
        page.field("cluster_keys_set_aside", node.aside.keys());
    }
}
