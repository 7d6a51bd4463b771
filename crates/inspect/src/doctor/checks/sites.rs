//! Whether an active-active site exchanges its changes with all of its peers.

use super::Gravity::{Danger, Warning};
use super::{Case, Check, Look};
use crate::picture::Server;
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
        why: "Tombstones, undelivered changes and expired keys stay in memory until the peer is back.",
        look: Look::Data(absent),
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
    Some(peers(server, |reason| !is_one_sided(reason))?.say(remedy).tell(server, "INFO sites"))
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("site-peers-one-sided", "site_peer_us:link=down,lag_ms=0,pending=0,reason=no 'eu' in its site-peers"),
    ("site-peer-absent", "site_peer_us:link=down,lag_ms=0,pending=0,reason=connecting"),
];
