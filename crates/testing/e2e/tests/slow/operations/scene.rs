//! What a step acts on: the deployment under its workload.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;

use super::checks::archive::RestorePoint;
use super::checks::{health, status};
use super::deployment::{Deployment, Kind, NodeId};
use super::features::Feature;
use super::finding::{Check, Checked, Finding, eventually};
use super::workload::Workload;
use super::workload::jobs::TAGS;

pub struct Scene {
    pub workload: Workload,
    pub nodes: Deployment,
    pub random: SmallRng,
    /// Findings of the current step after which the run can continue.
    pub findings: Vec<Finding>,
    pub restore_points: Vec<RestorePoint>,
}

impl Scene {
    /// Records a finding without ending the run.
    pub fn observe(&mut self, result: Checked) {
        self.findings.extend(result.err());
    }

    pub fn pick(&mut self, candidates: &[NodeId]) -> Checked<NodeId> {
        candidates
            .choose(&mut self.random)
            .copied()
            .ok_or_else(|| Check::Health.failed("no node has the role that the step needs"))
    }

    pub fn any(&mut self, kind: Kind) -> Checked<NodeId> {
        self.pick(&self.nodes.ids(kind))
    }

    /// The primary that has most of the clients.
    pub fn primary(&self) -> Checked<NodeId> {
        eventually(|| self.nodes.owner(&TAGS[0]))
    }

    /// That primary and one of its replicas.
    pub fn pair(&mut self) -> Checked<(NodeId, NodeId)> {
        let primary = self.primary()?;
        Ok((primary, self.pick(&self.nodes.replicas_of(primary))?))
    }

    /// Starts a node, and probes it at once as an orchestrator would.
    pub fn start(&mut self, id: NodeId) {
        if self.nodes[id].kind == Kind::Proxy {
            // A proxy never rewrites its file, and its seeds may have been replaced.
            self.nodes.configure(id, id);
        }
        self.nodes[id].start();
        self.observe(status::readiness_is_true(&self.nodes[id]));
    }

    pub fn restart(&mut self, id: NodeId) -> Checked {
        self.nodes[id].stop().map(|()| self.start(id))
    }

    /// Gives the current addresses to the application and to the other site.
    pub fn announce(&self) -> Checked {
        self.workload.reconfigure(&self.nodes);
        self.nodes
            .all(Kind::Remote)
            .try_for_each(|remote| remote.set(&format!("site-peers {}", self.nodes.site_peers(Kind::Remote))))
    }

    /// Waits until the clients of the site under test are served.
    pub fn wait_for_service(&self) -> Checked {
        self.workload.wait_for_progress(Kind::Server)
    }

    pub fn wait_for_health(&self) -> Checked {
        eventually(|| health::is_healthy(&self.nodes))
    }

    /// Waits until all nodes are healthy, all clients are served, and their writes are archived.
    pub fn settle(&mut self) -> Checked {
        self.wait_for_health()?;
        self.wait_for_service()?;
        self.workload.wait_for_progress(Kind::Remote)?;
        if self.nodes.setup.has(Feature::Archive) {
            self.restore_points.push(RestorePoint::confirm(&self.nodes, self.workload.records())?);
        }
        Ok(())
    }
}
