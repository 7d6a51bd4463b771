//! The tables of operations and failures.
//!
//! A step begins with a healthy deployment, and ends with as many nodes as before, all running. It checks only that its commands
//! succeed and that the tools are right about what it does: the same other checks follow every step.

mod backups;
mod batches;
mod domains;
mod failures;
mod members;
mod membership;
mod restarts;
mod settings;
mod slots;

use super::deployment::{Kind, Level};
use super::features::Feature::{self, *};
use super::features::Topology::{self, *};
use super::features::{ANY, Setup, WITH_FAILOVER, WITH_REPLICAS};
use super::finding::Checked;
use super::scene::Scene;

pub struct Step {
    pub name: &'static str,
    topologies: &'static [Topology],
    needs: &'static [Feature],
    pub perform: fn(&mut Scene) -> Checked,
}

const fn step(
    name: &'static str,
    topologies: &'static [Topology],
    needs: &'static [Feature],
    perform: fn(&mut Scene) -> Checked,
) -> Step {
    Step { name, topologies, needs, perform }
}

/// `ANY`, `WITH_REPLICAS` and `WITH_FAILOVER`, for the steps that also apply to a group.
const ALL: &[Topology] = &[Standalone, Replication, Sentinel, Cluster, Group];
const REPLICATED: &[Topology] = &[Replication, Sentinel, Cluster, Group];
const AUTOMATIC: &[Topology] = &[Sentinel, Cluster, Group];

/// Every run of a group has all of these that apply.
pub const GROUP: &[Step] = &[
    step("wipe-each-member", &[Group], &[], members::wipe_each),
    step("replace-host", &[Group], &[], members::replace_host),
    step("restore-group", &[Group], &[Archive], members::restore),
];

pub const OPERATIONS: &[Step] = &[
    step("restart-primary", ALL, &[], restarts::primary),
    step("restart-replica", REPLICATED, &[], restarts::replica),
    step("restart-proxy", ALL, &[Proxy], |scene| restarts::each(scene, Kind::Proxy)),
    step("restart-site", ANY, &[Sites], |scene| restarts::each(scene, Kind::Remote)),
    step("restart-all", ALL, &[], restarts::all),
    step("rolling-restart", REPLICATED, &[], restarts::rolling),
    step("fail-over", REPLICATED, &[], restarts::fail_over),
    step("regenerate-config", ALL, &[], restarts::with_regenerated_files),
    step("replace-replica", REPLICATED, &[], membership::replace_replica),
    step("replace-primary", REPLICATED, &[], membership::replace_primary),
    step("replace-sentinels", &[Sentinel], &[], membership::replace_sentinels),
    step("remove-and-return", WITH_REPLICAS, &[], membership::remove_and_return),
    step("clone-replica", &[Replication, Sentinel], &[], membership::clone_replica),
    step("change-port", WITH_REPLICAS, &[], membership::change_port),
    step("rebuild-site", ANY, &[Sites], membership::rebuild_site),
    step("reshard", &[Cluster], &[], |scene| slots::reshard(scene, "")),
    step("reshard-by-key", &[Cluster], &[], |scene| slots::reshard(scene, " --cluster-no-atomic-slot-migration")),
    step("scale-out-and-in", &[Cluster], &[], slots::scale_out_and_in),
    step("rotate-app-password", ALL, &[Acl], settings::rotate_app_password),
    step("rotate-password", ALL, &[Acl], settings::rotate_password),
    step("rotate-certificate", ALL, &[Tls], settings::rotate_certificate),
    step("toggle-aof", ANY, &[Aof], settings::toggle_aof),
    step("toggle-durability", ANY, &[Durability], settings::toggle_durability),
    step("save", ALL, &[], |scene| scene.nodes.data_nodes().try_for_each(backups::save)),
    step("rewrite-aof", ALL, &[Aof], |scene| scene.nodes.data_nodes().try_for_each(backups::rewrite_aof)),
    step("download-rdb", ALL, &[], backups::download_rdb),
    step("archive-base", ALL, &[Archive], backups::archive_base),
    step("restore-and-continue", &[Standalone], &[Archive], backups::restore_and_continue),
    step("start-staging-copy", &[Standalone, Replication, Sentinel, Group], &[Archive], backups::start_staging_copy),
    step("run-report", ALL, &[], batches::report),
    step("import-and-delete", ALL, &[], batches::import_and_delete),
];

pub const FAILURES: &[Step] = &[
    step("primary-crashes", ALL, &[], failures::primary_crashes),
    step("primary-dies", AUTOMATIC, &[], failures::primary_dies),
    step("primary-hangs", AUTOMATIC, &[], failures::primary_hangs),
    step("primary-loses-disk", AUTOMATIC, &[], failures::primary_loses_disk),
    step("host-dies", WITH_FAILOVER, &[], |scene| domains::lose(scene, Level::Host)),
    step("zone-dies", WITH_FAILOVER, &[], |scene| domains::lose(scene, Level::Zone)),
    step("replica-dies", REPLICATED, &[], failures::replica_dies),
    step("all-crash", ALL, &[Aof], failures::all_crash),
    step("proxy-crashes", ALL, &[Proxy], failures::proxy_crashes),
    step("site-dies", ANY, &[Sites], failures::site_dies),
];

impl Step {
    pub fn named(name: &str) -> &'static Step {
        OPERATIONS
            .iter()
            .chain(FAILURES)
            .chain(GROUP)
            .find(|step| step.name == name)
            .unwrap_or_else(|| panic!("unknown step '{name}'"))
    }

    /// The last step of every run, which shows that the deployment still survives the failure of a primary.
    pub fn last(setup: &Setup) -> &'static Step {
        Step::named(if setup.has_failover() { "primary-dies" } else { "primary-crashes" })
    }

    pub fn applies_to(&self, setup: &Setup) -> bool {
        setup.matches(self.topologies, self.needs)
    }
}
