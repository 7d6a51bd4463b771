//! What one server reports, and the commands that ask a cluster node for it.

use std::collections::BTreeMap;

use discovery::Fields;
use discovery::sentinel::Instance;
use resp::Value;

use super::step::{Command, command};
use crate::execute::Refusal;
use crate::{Node, NodeId, Slot};

/// The code of each function library, by its name.
pub type Functions = BTreeMap<Vec<u8>, Vec<u8>>;

/// The default is that of a node that does not answer.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// `INFO` and `CLUSTER INFO`.
    pub info: Fields,
    pub nodes: Vec<Node>,
    pub migrations: Vec<Fields>,
    /// Those of its shard's roster.
    pub witnesses: Vec<NodeId>,
    /// `None` if they were not read.
    pub functions: Option<Functions>,
    /// The number of keys by slot; empty if they were not counted.
    pub slot_keys: Vec<u64>,
    /// The directives and the names of the users, if the caller has read them.
    pub config: Fields,
    pub users: Vec<String>,
    /// What a Sentinel monitors: the primary, the replicas and the other Sentinels.
    pub instances: Vec<Instance>,
    /// Why something could not be read.
    pub error: String,
}

impl Report {
    /// None of these waits for a commit.
    pub fn commands() -> Vec<Command> {
        let lines = ["INFO", "CLUSTER INFO", "CLUSTER NODES", "CLUSTER GETSLOTMIGRATIONS", "DURABILITY STATUS"];
        lines.iter().map(|line| command(&Vec::from_iter(line.split(' ')))).collect()
    }

    /// From the replies to [`Report::commands`].
    pub fn parse(replies: &[Value]) -> Report {
        let [info, cluster, nodes, migrations, roster] = replies else { return Report::default() };
        let mut fields = Fields::of_info(info);
        Fields::of_info(cluster).iter().for_each(|(name, value)| fields.set(name, value));
        let seats = roster.field("witnesses").map_or_default(elements);
        Report {
            nodes: if fields.is_empty() { Vec::new() } else { Node::parse_valid(nodes) },
            info: fields,
            migrations: elements(migrations).iter().map(Fields::of_reply).collect(),
            witnesses: seats.iter().filter_map(|seat| seat.field("name")?.as_str()).map(NodeId::new).collect(),
            error: replies.iter().find_map(Refusal::of).map_or_default(|it| it.text().to_owned()),
            ..Report::default()
        }
    }

    /// From `FUNCTION LIST WITHCODE`.
    pub fn parse_functions(reply: &Value) -> Option<Functions> {
        let bytes = |library: &Value, name| Some(library.field(name)?.as_bytes()?.to_vec());
        reply.as_array()?.iter().map(|it| bytes(it, "library_name").zip(bytes(it, "library_code"))).collect()
    }

    /// From `CLUSTER SLOT-STATS`.
    pub(crate) fn parse_slot_keys(reply: &Value) -> Option<Vec<u64>> {
        let mut keys = vec![0; Slot::COUNT];
        for entry in reply.as_array()? {
            let [slot, stats] = elements(entry) else { return None };
            *keys.get_mut(usize::try_from(slot.as_int()?).ok()?)? = stats.field("key-count")?.as_int()?.unsigned_abs();
        }
        Some(keys)
    }

    /// Its own line of `CLUSTER NODES`.
    pub fn node(&self) -> Option<&Node> {
        self.nodes.iter().find(|node| node.has_flag("myself"))
    }

    pub fn running_migrations(&self) -> impl Iterator<Item = &Fields> {
        self.migrations.iter().filter(|job| !matches!(job.text("state"), "success" | "failed" | "cancelled"))
    }
}

fn elements(reply: &Value) -> &[Value] {
    reply.as_array().unwrap_or_default()
}
