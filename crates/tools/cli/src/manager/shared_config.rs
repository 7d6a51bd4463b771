//! Nodes with `shared-config yes` keep only one value when they meet. `create` and `add-node` refuse to drop another.

use cluster_admin::NodeId;

use super::cluster::Cluster;
use crate::failure::Failure;

/// The `set` and `user` lines of a node's value, without its version.
type Items = Vec<Vec<u8>>;

impl Cluster<'_> {
    /// Fails unless all nodes that share hold the same items.
    pub fn insist_on_same_shared_items(&mut self) -> Result<(), Failure> {
        let mut first: Option<(NodeId, Items)> = None;
        for id in self.ids() {
            let Some(items) = self.shared_items(&id)? else { continue };
            match &first {
                Some((other, theirs)) if *theirs != items => return self.refuse_shared_items(&id, other),
                Some(_) => {}
                None => first = Some((id, items)),
            }
        }
        Ok(())
    }

    /// Fails if a new node holds items, and they are not those of `member`.
    pub fn insist_on_no_other_shared_items(&mut self, new: &NodeId, member: &NodeId) -> Result<(), Failure> {
        let Some(items) = self.shared_items(new)?.filter(|items| !items.is_empty()) else { return Ok(()) };
        match self.shared_items(member)? {
            Some(theirs) if theirs != items => self.refuse_shared_items(new, member),
            _ => Ok(()),
        }
    }

    /// `None` if the node does not share, or this user may not see the value.
    fn shared_items(&mut self, id: &NodeId) -> Result<Option<Items>, Failure> {
        match self.ask(id, &["REPLCONF", "shared-config", "", "for", "start"]) {
            Ok(reply) => {
                let lines = reply.as_bytes().unwrap_or_default().split(|byte| *byte == b'\n');
                let items = lines.filter(|line| line.starts_with(b"set ") || line.starts_with(b"user "));
                Ok(Some(items.map(<[u8]>::to_vec).collect()))
            }
            Err(refusal) if refusal.text().starts_with("ERR") || refusal.text().starts_with("NOPERM") => Ok(None),
            Err(refusal) => self.manager.fail(&format!("[ERR] Node {} {}\n", self.address(id), refusal.text())),
        }
    }

    fn refuse_shared_items(&self, one: &NodeId, other: &NodeId) -> Result<(), Failure> {
        let (one, other) = (self.address(one), self.address(other));
        self.manager.fail(&format!(
            "[ERR] Nodes {one} and {other} have different shared users or settings, and only one set would remain. \
             Make them equal, or on each new node run CONFIG UNSHARE for each of the shared_config_items in INFO.\n"
        ))
    }
}
