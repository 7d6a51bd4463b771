//! A node of ours becomes a replica in the shard of an old one, and is compared with it.

use client::Address;
use cluster_admin::check::strangers;
use cluster_admin::{Node, NodeId};
use inspect::text::several;
use operate::Error as Common;
use operate::wait::Seen;

use super::members::{self, Side};
use crate::error::{Error, Result};
use crate::pair::Pair;
use crate::step::Step;
use crate::work::Work;

pub struct Join(pub Pair);

/// Differences that are shown.
const SHOWN: usize = 5;

impl Step for Join {
    fn name(&self) -> String {
        format!("join-{}", self.0.number)
    }

    fn plan(&self) -> String {
        format!("add {} to the cluster as a replica in the shard of {}", self.0.ours(), self.0.old)
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        let old = members::old_id(work, self.0.number, &self.0.old)?;
        introduce(work, &self.0)?;
        let ours = self.0.ours();
        work.wait("waiting for the full sync", |work| {
            // Any old node can tell whose shard it is: the one beside ours may be gone.
            let told = told_by_old(work)?;
            let Some(primary) = primary(&told, &old) else {
                return Err(Error::LeftCluster(self.0.old.clone()));
            };
            let mut link = work.connect(&ours)?;
            let own = members::myself(&mut link)?;
            if own.id == primary.id {
                // It was elected meanwhile.
                return Ok(Seen::Is(()));
            }
            if own.primary.as_ref() != Some(&primary.id) {
                let refusal = link.try_ask(&["CLUSTER", "REPLICATE", primary.id.as_str()])?;
                let refusal = refusal.as_error().map(|text| String::from_utf8_lossy(text).into_owned());
                return Ok(Seen::NotYet(refusal.unwrap_or_else(|| "has become a replica".to_owned())));
            }
            let source = work.info(&Address::tcp(&primary.host, primary.port)).ok();
            if let Some(state) = members::copying(&link.info()?, source.as_ref()) {
                return Ok(Seen::NotYet(state));
            }
            // Who votes for it has to know whose replica it is.
            let unknown = strangers(&beliefs(work)).into_iter().filter(|(about, _)| *about == own.id).count();
            Ok(if unknown == 0 {
                Seen::Is(())
            } else {
                Seen::NotYet(format!("is not yet known to {}", several(unknown as i64, "node")))
            })
        })
    }

    fn undo(&self, work: &mut Work) -> Result<()> {
        let members = members::all(work);
        let ours = members.iter().find(|member| member.side == Side::Ours && member.pair == self.0.number);
        let id = match (ours, work.record.note(&noted(&self.0))) {
            (Some(ours), _) if ours.leads() => {
                return Err(Error::PrimaryAgain(ours.address.clone()));
            }
            (Some(ours), _) => ours.node().id.clone(),
            (None, Some(id)) => NodeId::new(id),
            (None, None) => return Ok(()),
        };
        for member in members.iter().filter(|member| member.node().id != id) {
            forget(work, member, &id)?;
        }
        if let Some(ours) = ours {
            // Keys are left only where it never became a replica, and then they are nobody's.
            let mut link = work.connect(&ours.address)?;
            if !ours.node().is_replica() {
                link.ask(&["FLUSHALL"])?;
            }
            link.ask(&["CLUSTER", "RESET", "HARD"])?;
        }
        Ok(())
    }
}

/// In the record: the id of ours, for when it does not answer any more.
fn noted(pair: &Pair) -> String {
    format!("joined-{}", pair.number)
}

/// Makes ours known to the cluster, unless it is.
fn introduce(work: &mut Work, pair: &Pair) -> Result<()> {
    let mut link = work.connect(&pair.ours())?;
    let nodes = members::nodes(&mut link)?;
    let own = members::own(&nodes).ok_or_else(|| link.bad_reply("CLUSTER NODES"))?;
    work.record.set_note(&noted(pair), own.id.as_str())?;
    if nodes.len() > 1 {
        return Ok(());
    }
    if link.info()?.numbered("db").next().is_some() {
        // Left by an adoption that was taken back: nobody has had them since.
        link.ask(&["FLUSHALL"])?;
    }
    let members = members::all(work);
    let old = members.iter().find(|member| member.side == Side::Old).ok_or(Error::NoOldNode)?;
    // By the address that the cluster uses: ours is known from then on by the one from which it calls, and another may lead here alone.
    let Address::Tcp { host, .. } = &old.address else { return Ok(()) };
    let host = if old.node().host.is_empty() { host } else { &old.node().host };
    let (host, port) = (members::digits(host)?.to_string(), old.node().port.to_string());
    let bus = (old.node().bus_port != 0).then(|| old.node().bus_port.to_string());
    let words = ["CLUSTER", "MEET", &host, &port].into_iter().chain(bus.as_deref());
    Ok(link.ask(&words.collect::<Vec<&str>>()).map(drop)?)
}

/// The cluster, in the words of the first old node that answers.
fn told_by_old(work: &Work) -> Result<Vec<Node>> {
    let told = work.record.pairs.iter().find_map(|pair| {
        let nodes = members::nodes(&mut work.connect(&pair.old).ok()?).ok()?;
        Some((nodes, pair.old.clone()))
    });
    let (mut nodes, address) = told.ok_or(Error::NoOldNode)?;
    // A node may not know its own address, and the way by which it was reached is good.
    if let (Some(own), Address::Tcp { host, port }) = (nodes.iter_mut().find(|node| node.has_flag("myself")), address) {
        (own.host, own.port) = (host, port);
    }
    Ok(nodes)
}

/// What everybody who answers says of everybody.
fn beliefs(work: &Work) -> Vec<(NodeId, Vec<Node>)> {
    members::all(work).into_iter().map(|member| (member.node().id.clone(), member.report.nodes)).collect()
}

/// The primary of a node's shard.
fn primary<'a>(nodes: &'a [Node], id: &NodeId) -> Option<&'a Node> {
    let find = |id: &NodeId| nodes.iter().find(|node| node.id == *id);
    let node = find(id)?;
    node.primary.as_ref().map_or(Some(node), find)
}

/// Has a node forget another. That it does not know it is as good.
pub fn forget(work: &Work, member: &members::Member, id: &NodeId) -> Result<()> {
    match work.connect(&member.address)?.ask(&["CLUSTER", "FORGET", id.as_str()]) {
        Err(Common::Refused { reply, .. }) if reply.contains("Unknown node") => Ok(()),
        other => Ok(other.map(drop)?),
    }
}

/// Looks whether a copy is one.
pub struct Compare(pub Pair);

impl Step for Compare {
    fn name(&self) -> String {
        format!("compare-{}", self.0.number)
    }

    fn plan(&self) -> String {
        format!("compare the data of {} and {}", self.0.old, self.0.ours())
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        let old = twin(work, &self.0)?;
        let found = work.compare(&old, &self.0.ours())?;
        work.screen.tell(&found.line());
        if !found.busy.is_empty() {
            // Replication is what they are left to; all others show that it works.
            work.screen.tell(&format!("{} keys change too often to be compared", found.busy.len()));
        }
        if found.different.is_empty() {
            return Ok(());
        }
        let shown: Vec<&str> = found.different.iter().map(String::as_str).take(SHOWN).collect();
        Err(Error::KeysDiffer { old, keys: shown.join(", ") })
    }

    fn undo(&self, _: &mut Work) -> Result<()> {
        Ok(())
    }
}

/// The old node beside ours, or another of its shard when that is gone.
fn twin(work: &Work, pair: &Pair) -> Result<Address> {
    let members = members::all(work);
    let ours = members.iter().find(|member| member.side == Side::Ours && member.pair == pair.number);
    let ours = ours.ok_or_else(|| Error::Unreachable(pair.ours()))?;
    let shard = ours.node().primary.as_ref().unwrap_or(&ours.node().id);
    let is_of_it =
        |member: &&members::Member| member.node().id == *shard || member.node().primary.as_ref() == Some(shard);
    let old = members.iter().filter(|member| member.side == Side::Old).filter(is_of_it);
    let twin = old.min_by_key(|member| member.pair != pair.number);
    twin.map(|member| member.address.clone()).ok_or(Error::NoOldNode)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_is_found_by_any_of_its_nodes() {
        let lines = ["aa h:1@2 master - 0 0 1 connected 0-9", "bb h:2@3 slave aa 0 0 1 connected"];
        let nodes: Vec<Node> = lines.iter().filter_map(|line| Node::parse(line)).collect();
        for (id, expect) in [("aa", Some("aa")), ("bb", Some("aa")), ("cc", None)] {
            assert_eq!(primary(&nodes, &NodeId::new(id)).map(|node| node.id.as_str()), expect, "{id}");
        }
    }
}
