//! Reads the nodes' `availability-zone`, and reports which zones a planned layout would not survive.

use cluster_admin::{Node, Picture};
use discovery::Fields;
use placement::{Domain, Loss};

use super::Manager;
use super::cluster::Cluster;
use crate::failure::Failure;

impl Cluster<'_> {
    /// A node that refuses `INFO` has no zone.
    pub fn read_zones(&mut self) {
        for id in self.ids() {
            if let Ok(info) = self.ask(&id, &["INFO", "server"]) {
                self.picture.set_zone(&id, Fields::of_info(&info).text("availability_zone"));
            }
        }
    }
}

impl Manager {
    /// Prints nothing unless the nodes differ in their zones.
    pub fn show_zones(&self, planned: &Picture) -> Result<(), Failure> {
        if !planned.spans_zones() {
            return Ok(());
        }
        let without: Vec<_> =
            planned.nodes.iter().filter(|node| planned.zone(&node.id).is_empty()).map(Node::address).collect();
        if !without.is_empty() {
            self.warn(&format!(
                "[WARNING] availability-zone is not set on {}, so a zone may hold more nodes than it seems to.\n",
                without.join(", ")
            ))?;
        }
        let (layout, owners): (_, Vec<_>) = (planned.layout(), planned.owners().map(Node::address).collect());
        let mut losses = layout.losses();
        losses.retain(|loss| matches!(loss.domain, Domain::Zone(_)));
        for Loss { domain, missing_majority, shards } in &losses {
            let majority = missing_majority.map(|(left, needed)| {
                format!(
                    "{left} of {} {} would remain, and a failover needs {needed}",
                    owners.len(),
                    self.words.primaries
                )
            });
            let alone: Vec<&str> = shards.iter().map(|shard| owners[*shard].as_str()).collect();
            let replicas =
                (!alone.is_empty()).then(|| format!("no replica outside it can replace {}", alone.join(", ")));
            let reasons: Vec<String> = majority.into_iter().chain(replicas).collect();
            self.warn(&format!(
                "[WARNING] The cluster would not survive the loss of {domain}: {}.\n",
                reasons.join("; ")
            ))?;
        }
        if losses.is_empty() && without.is_empty() {
            self.good("[OK] This layout survives the loss of any one zone.\n")?;
        }
        Ok(())
    }
}
