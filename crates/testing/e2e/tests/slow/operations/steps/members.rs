//! What only a group does: members that lose their disk or their host, and a new group from a backup.

use super::membership;
use crate::operations::checks::archive;
use crate::operations::deployment::Kind;
use crate::operations::finding::Checked;
use crate::operations::scene::Scene;

/// Each member in turn loses its disk, the primary last. In the end no first directory is left.
pub fn wipe_each(scene: &mut Scene) -> Checked {
    for id in [scene.nodes.replicas(), scene.nodes.primaries()].concat() {
        scene.nodes[id].kill();
        scene.nodes[id].wipe(&[]);
        scene.start(id);
        scene.settle()?;
    }
    Ok(())
}

/// The primary's host is lost for good, and one command puts a new one in its place.
pub fn replace_host(scene: &mut Scene) -> Checked {
    let old = scene.primary()?;
    scene.nodes[old].kill();
    scene.wait_for_service()?;
    scene.nodes[old].is_member = false;
    let primary = scene.primary()?;
    let new = scene.nodes.add(Kind::Server, primary);
    scene.start(new);
    membership::announce(scene)
}

/// Founds a new group from the archive and the shared configuration. A shutdown uploads the last writes.
pub fn restore(scene: &mut Scene) -> Checked {
    let members = [scene.nodes.replicas(), scene.nodes.primaries()].concat();
    members.iter().try_for_each(|id| scene.nodes[*id].stop())?;
    let (restored, founder) = (archive::restore(&scene.nodes, &[])?, scene.pick(&members)?);
    members.iter().for_each(|id| scene.nodes[*id].wipe(if *id == founder { &["shared.state"] } else { &[] }));
    scene.nodes[founder].copy_from(restored.path());
    members.iter().for_each(|id| scene.start(*id));
    Ok(())
}
