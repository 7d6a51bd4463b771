//! `# Cluster`: whether this is a node of one. Only a named cluster has more, since clients compare the whole section.
//! What a node has set aside stands in a section of its own, and in `CLUSTER INFO`.

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    page.flag("cluster_enabled", page.server.cluster.is_some());
    let control = page.server.control.load();
    if let Some(name) = &control.config.cluster.name {
        let damage = crate::group::Damage::of(page.server).filter(|_| control.is_damaged);
        page.field("cluster_name", name.escape_ascii().to_string());
        page.field("cluster_weakened", control.config.weaker_than_group_defaults().join(","));
        page.field("cluster_damaged_files", damage.map(|it| it.files()).unwrap_or_default());
    }
}

/// `# Aside`, in a cluster.
pub(super) fn write_aside(page: &mut Page<'_>) {
    if let Some(node) = &page.server.cluster {
        page.field("cluster_slots_set_aside", node.aside.slots());
        page.field("cluster_keys_set_aside", node.aside.keys());
    }
}
