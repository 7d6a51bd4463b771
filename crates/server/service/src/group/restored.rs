//! `archive-restore-on-start` on a member. It restores before it can ask the others, so its data only count for a founding.

use ::group::driver::Group;
use node::server::Server;

/// Whether this directory needs no restore, because it has had one or was emptied for another member's.
pub fn is_restored(server: &Server) -> bool {
    let group = server.features.get::<Group>();
    group.is_some_and(|group| group.with(|member| member.membership().is_some_and(|stored| stored.is_restored)))
}

/// Records that all data of a new member are from the archive. It waits for the disk.
pub fn note_restore(server: &Server) -> Result<(), String> {
    let Some(group) = server.features.get::<Group>() else { return Ok(()) };
    group.with(|member| {
        if let Some(stored) = &mut member.stored {
            stored.is_restored = stored.lineage.is_none() && !stored.is_standalone && !stored.is_dissolved;
        }
    });
    group.save(&*server.disk)
}
