//! Whether an active-active site exchanges its changes with all of its peers.

use super::Gravity::{Danger, Warning};
use super::{Case, Check, Look};
use crate::picture::{Picture, Server};
use crate::sites::Link;
use crate::text::shown;

pub const CHECKS: &[Check] = &[
    Check {
        name: "site-peers-one-sided",
        gravity: Danger,
        title: "A peer does not list this site",
        why: "Two sites exchange nothing until each lists the other, so their data drift apart.",
        look: Look::Data(one_sided),
    },
    Check {
        name: "site-peer-absent",
        gravity: Warning,
        title: "A site has no link to a peer",
        why: "The sites do not see each other's writes until the link is back.",
        look: Look::Data(absent),
    },
    Check {
        name: "site-peer-late",
        gravity: Warning,
        title: "A peer is behind",
        why: "Its clients read old data, and the loss of this site would lose the pending changes.",
        look: Look::Data(late),
    },
    Check {
        name: "site-not-ready",
        gravity: Warning,
        title: "A node may lack the data of the other sites",
        why: "It fails /readyz, and answers LOADING while a peer refills it.",
        look: Look::Data(|server| {
            let state = server.info.get("site_state").filter(|state| *state != "serving")?;
            Some(
                Case::new(format!("site_state is {}", shown(state)))
                    .say("Check the links in both directions. If the peers are lost, set site-serve-stale-data yes."),
            )
        }),
    },
    Check {
        name: "site-peer-outdated",
        gravity: Warning,
        title: "A peer runs an unsupported release",
        why: "An upgraded site sends it no changes.",
        look: Look::Data(|server| {
            let (peer, _) = server.info.family("site_peer_").find(|(_, link)| link.get("protocol").is_some())?;
            Some(Case::new(shown(peer)).say(format!("{}.", discovery::release::advice())))
        }),
    },
    Check {
        name: "site-without-peers",
        gravity: Warning,
        title: "A node of a site has no peers",
        why: "As a primary it exchanges nothing, and collects tombstones that the other sites have not received.",
        look: Look::Data(without_peers),
    },
    Check {
        name: "site-nodes-differ",
        gravity: Danger,
        title: "The nodes of a site have different names or peers",
        why: "CONFIG SET changes one node only. After a failover or a resharding, some data would not reach every site.",
        look: Look::All(nodes_differ),
    },
];

fn is_one_sided(reason: &str) -> bool {
    reason.contains("in its site-peers")
}

/// The absent peers whose reason fits, as a sentence.
fn peers(server: &Server, fits: impl Fn(&str) -> bool) -> Option<Case> {
    let absent = server.info.absent_sites().filter(|(_, reason)| fits(reason));
    let lines: Vec<String> = absent.map(|(name, reason)| shown(&format!("{name} ({reason})"))).collect();
    (!lines.is_empty()).then(|| Case::new(format!("no link to {}", lines.join(", "))))
}

fn one_sided(server: &Server) -> Option<Case> {
    let name = shown(server.info.text("site_name"));
    Some(peers(server, is_one_sided)?.say(format!("Add {name} to site-peers on every node of the peer.")))
}

fn absent(server: &Server) -> Option<Case> {
    let remedy = "Restore the peer or the network to it. If it is gone for good, remove it from site-peers.";
    Some(
        peers(server, |reason| !is_one_sided(reason) && !reason.contains("too old"))?
            .say(remedy)
            .tell(server, "INFO sites"),
    )
}

fn late(server: &Server) -> Option<Case> {
    let link = Link::all(&server.info).filter(Link::is_late).max_by_key(|link| link.lag_ms)?;
    let fact = format!("the link to {} is {}", shown(&link.peer), link.describe());
    Some(Case::new(fact).say("Unless it is catching up after an outage, check the peer's load and the network."))
}

fn without_peers(server: &Server) -> Option<Case> {
    let is_alone = server.info.get("site_name").is_some() && server.info.family("site_peer_").next().is_none();
    is_alone.then(|| {
        Case::new("site-peers is empty".to_owned()).say("Set site-peers on every node, and run CONFIG REWRITE.")
    })
}

/// A node's `site-name` and the names in its `site-peers`.
fn membership(server: &Server) -> String {
    let Some(name) = server.info.get("site_name") else { return "no site-name".to_owned() };
    let peers: Vec<&str> = server.info.family("site_peer_").map(|(name, _)| name).collect();
    shown(&format!("site {name} with peers [{}]", peers.join(" ")))
}

fn nodes_differ(picture: &Picture) -> Option<Case> {
    let first = picture.data().find(|server| server.info.get("site_name").is_some())?;
    let other = picture.data().find(|server| membership(server) != membership(first))?;
    let fact = format!("{}: {}; {}: {}", first.address, membership(first), other.address, membership(other));
    Some(Case::new(fact).say("Give every node of the site the same site-name and site-peers."))
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("site-peers-one-sided", "site_peer_us:link=down,lag_ms=0,pending=0,reason=no 'eu' in its site-peers"),
    ("site-peer-absent", "site_peer_us:link=down,lag_ms=0,pending=0,reason=connecting"),
    ("site-peer-late", "site_peer_us:link=up,lag_ms=60000,pending=7"),
    ("site-not-ready", "site_state:refilling"),
    ("site-peer-outdated", "site_peer_us:link=down,lag_ms=0,pending=0,protocol=4,reason=too old"),
    ("site-without-peers", "site_name:eu"),
    ("site-nodes-differ", "site_name:eu; site_peer_us:link=up; another; site_name:eu"),
    ("site-nodes-differ", "site_name:eu; another; role:slave"),
];
