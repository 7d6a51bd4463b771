//! Taking and restoring backups, as in `guide/backup.md`.

use e2e::{Output, Program};

use crate::operations::checks::archive;
use crate::operations::deployment::{Kind, Node};
use crate::operations::finding::{Checked, ensure, eventually};
use crate::operations::scene::Scene;

pub fn save(node: &Node) -> Checked {
    eventually(|| node.run("BGSAVE"))?;
    eventually(|| node.shows("persistence", "rdb_bgsave_in_progress:0 rdb_last_bgsave_status:ok"))
}

pub fn rewrite_aof(node: &Node) -> Checked {
    eventually(|| node.run("BGREWRITEAOF"))?;
    wait_for_aof(node)
}

pub fn wait_for_aof(node: &Node) -> Checked {
    eventually(|| {
        node.shows("persistence", "aof_rewrite_scheduled:0 aof_rewrite_in_progress:0 aof_last_bgrewrite_status:ok")
    })
}

pub fn download_rdb(scene: &mut Scene) -> Checked {
    let server = scene.any(Kind::Server)?;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("backup.rdb");
    scene.nodes.cli(&format!("-p {} --rdb {}", scene.nodes[server].port(), file.display()))?;
    let mut checker = Program::ours().tool("check-rdb");
    checker.arg(file);
    let output = Output::of(checker);
    ensure!(Procedure, output.status.success(), "redis-check-rdb: {}{}", output.stdout, output.stderr);
    Ok(())
}

pub fn archive_base(scene: &mut Scene) -> Checked {
    scene.nodes.primaries().into_iter().try_for_each(|id| scene.nodes[id].run("ARCHIVE BASE"))
}

/// Replaces the server's directory with a restore. A shutdown uploads the last writes, so none may be lost.
pub fn restore_and_continue(scene: &mut Scene) -> Checked {
    let server = scene.primary()?;
    scene.nodes[server].stop()?;
    scene.nodes[server].wipe(&[]);
    scene.nodes[server].copy_from(archive::restore(&scene.nodes, &[])?.path());
    scene.start(server);
    Ok(())
}

/// Uses a restore for a while beside the deployment, with the same `archive-url`.
pub fn start_staging_copy(scene: &mut Scene) -> Checked {
    let restored = archive::restore(&scene.nodes, &[])?;
    let mut staging = Node::standalone(restored.path(), &format!("archive-url {}", scene.nodes.archive.url));
    staging.run("FLUSHALL")?;
    scene.settle()?;
    staging.stop()
}
