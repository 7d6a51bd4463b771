//! The nodes of an adoption, old ones and ours, each in its own words.

use std::net::{IpAddr, ToSocketAddrs};

use client::Address;
use cluster_admin::{Node, NodeId};
use discovery::Fields;
use operate::link::Link;

use crate::error::{Error, Result};
use crate::recipe::Pair;
use crate::work::Work;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Old,
    Ours,
}

/// A node that answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub side: Side,
    /// The number of its pair.
    pub pair: usize,
    pub address: Address,
    pub node: Node,
    /// A replica that gets everything from its primary.
    pub is_linked: bool,
}

impl Member {
    /// It serves slots.
    pub fn leads(&self) -> bool {
        !self.node.is_replica() && !self.node.slots.is_empty()
    }
}

/// All that answer.
pub fn all(work: &Work) -> Vec<Member> {
    let sides = |pair: &Pair| [(Side::Old, pair.number, pair.old.clone()), (Side::Ours, pair.number, pair.ours())];
    let places = work.record.pairs.iter().flat_map(sides);
    places.filter_map(|(side, pair, address)| member(work, side, pair, address).ok()).collect()
}

fn member(work: &Work, side: Side, pair: usize, address: Address) -> Result<Member> {
    let mut link = work.connect(&address)?;
    let node = myself(&mut link)?;
    let is_linked = link.info()?.is_linked();
    Ok(Member { side, pair, address, node, is_linked })
}

/// Whom a node knows, itself included.
pub fn nodes(link: &mut Link) -> Result<Vec<Node>> {
    Node::parse_all(&link.ask(&["CLUSTER", "NODES"])?).map_err(|_| link.bad_reply("CLUSTER NODES").into())
}

/// A node's own line of `CLUSTER NODES`.
pub fn myself(link: &mut Link) -> Result<Node> {
    own(&nodes(link)?).ok_or_else(|| link.bad_reply("CLUSTER NODES").into())
}

/// What a node says of itself.
pub fn own(nodes: &[Node]) -> Option<Node> {
    nodes.iter().find(|node| node.has_flag("myself")).cloned()
}

/// The id of an old node, noted while it lives, so that its shard is known afterwards.
pub fn old_id(work: &mut Work, pair: usize, old: &Address) -> Result<NodeId> {
    let name = format!("node-{pair}");
    if let Some(id) = work.record.note(&name) {
        return Ok(NodeId::new(id));
    }
    let own = myself(&mut work.connect(old)?)?;
    work.record.set_note(&name, own.id.as_str())?;
    Ok(own.id)
}

/// How far a replica is with the copy of its primary's data; `None` when it has all of it. As long as something happens, the text
/// changes.
pub fn copying(replica: &Fields, primary: Option<&Fields>) -> Option<String> {
    if replica.is("role", "slave") && replica.is_linked() && !replica.is("loading", "1") {
        return None;
    }
    if let Some(why) = replica.get("master_link_down_reason") {
        return Some(format!("the full sync is failing: {why}"));
    }
    if let Some(bytes) = replica.int("master_sync_read_bytes").filter(|bytes| *bytes > 0) {
        return Some(format!("{} copied", inspect::text::bytes(bytes)));
    }
    let saves = primary.and_then(|primary| primary.int("rdb_current_bgsave_time_sec")).filter(|seconds| *seconds >= 0);
    Some(match saves {
        Some(seconds) => format!("the old node has been writing the snapshot for {seconds} s"),
        None => "waiting for the full sync".to_owned(),
    })
}

/// The address in digits, which CLUSTER MEET wants.
pub fn digits(host: &str) -> Result<IpAddr> {
    let found =
        (host, 0).to_socket_addrs().and_then(|mut found| found.next().ok_or(std::io::ErrorKind::NotFound.into()));
    found.map(|address| address.ip()).map_err(|reason| Error::Resolve { host: host.to_owned(), reason })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_that_goes_on_is_told_in_other_words_each_time() {
        let told = |replica: &str, primary: &str| copying(&Fields::of_lines(replica), Some(&Fields::of_lines(primary)));
        assert_eq!(told("role:slave\nmaster_link_status:up\nloading:0", ""), None);
        let down = "role:slave\nmaster_link_status:down\n";
        assert!(told(&format!("{down}master_sync_read_bytes:2048"), "").is_some_and(|text| text == "2.0K copied"));
        assert!(told(down, "rdb_current_bgsave_time_sec:7").is_some_and(|text| text.contains("7 s")));
        assert!(told(&format!("{down}master_link_down_reason:no X"), "").is_some_and(|text| text.ends_with("no X")));
        assert!(told("role:master", "rdb_current_bgsave_time_sec:-1").is_some());
    }
}
