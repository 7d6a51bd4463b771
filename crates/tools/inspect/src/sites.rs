//! The sites of an active-active deployment, and the links between them.
//!
//! Each site is surveyed and checked on its own, because it has its own primaries, Sentinels or cluster.

use std::collections::BTreeMap;

use client::Address;
use discovery::Fields;

use crate::picture::{Picture, Server};
use crate::survey::Surveyor;
use crate::text::{count, shown, span};

/// Twice what a deployment can have, because sites that are misconfigured may list different peers.
const MOST: usize = 16;

/// The lag in milliseconds from which a link counts as behind.
const LATE_MS: u64 = 5000;

/// A site, or a whole deployment that is not active-active.
#[derive(Clone, Debug, Default)]
pub struct Site {
    /// Empty without `site-name`.
    pub name: String,
    pub picture: Picture,
    /// Why another site could not be inspected. That is no fault: a firewall or another password may keep this tool out.
    pub unchecked: Option<String>,
}

/// What a primary, or a whole site, sends to a peer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Link {
    pub peer: String,
    /// The reason, if it is down.
    pub down: Option<String>,
    pub is_catching_up: bool,
    pub lag_ms: u64,
    pub pending: u64,
}

impl Link {
    /// From `INFO`. Only primaries have links.
    pub fn all(info: &Fields) -> impl Iterator<Item = Link> {
        info.family("site_peer_").filter(|_| info.is("role", "master")).map(|(peer, line)| Link {
            peer: peer.to_owned(),
            down: (!line.is("link", "up")).then(|| line.text("reason").to_owned()),
            is_catching_up: matches!(line.text("state"), "catching-up" | "full-exchange"),
            lag_ms: line.number("lag_ms"),
            pending: line.number("pending"),
        })
    }

    pub fn is_late(&self) -> bool {
        self.down.is_none() && self.lag_ms > LATE_MS
    }

    pub fn is_healthy(&self) -> bool {
        self.down.is_none() && !self.is_late()
    }

    pub fn state(&self) -> &'static str {
        match self.down {
            Some(_) => "down",
            None if self.is_catching_up => "catching up",
            None => "up",
        }
    }

    /// The state and the figures, safe for a terminal.
    pub fn describe(&self) -> String {
        let lag = if self.lag_ms < 10_000 { format!("{} ms", self.lag_ms) } else { span((self.lag_ms / 1000) as i64) };
        let reason = self.down.as_ref().map_or_default(|reason| format!(": {}", shown(reason)));
        format!("{}, lag {lag}, {} pending{reason}", self.state(), count(self.pending as f64))
    }
}

impl Site {
    /// One link for each peer, which is as bad as that of the worst primary.
    pub fn links(&self) -> Vec<Link> {
        let mut links: Vec<Link> = Vec::new();
        for link in self.picture.data().flat_map(|server| Link::all(&server.info)) {
            match links.iter_mut().find(|sum| sum.peer == link.peer) {
                None => links.push(link),
                Some(sum) => {
                    sum.down = sum.down.take().or(link.down);
                    sum.is_catching_up |= link.is_catching_up;
                    sum.lag_ms = sum.lag_ms.max(link.lag_ms);
                    sum.pending = sum.pending.saturating_add(link.pending);
                }
            }
        }
        links
    }

    /// The keys of its primaries.
    pub fn keys(&self) -> i64 {
        self.picture.data().filter(|server| !server.is_replica()).map(Server::keys).fold(0, i64::saturating_add)
    }

    /// The peers that its nodes list. The addresses are missing if `CONFIG GET` is refused.
    fn peers(&self) -> BTreeMap<String, Vec<Address>> {
        let mut peers: BTreeMap<String, Vec<Address>> = BTreeMap::new();
        for server in self.picture.data().filter(|server| !server.is_unverified) {
            for (name, _) in server.info.family("site_peer_") {
                let mut entries = server.config.text("site-peers").split(' ');
                let listed = entries.find_map(|entry| entry.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default();
                peers.entry(name.to_owned()).or_default().extend(listed.split(',').filter_map(Address::parse));
            }
        }
        peers
    }

    fn of_peer(name: String, picture: Picture) -> Site {
        let why = match picture.servers.iter().min_by_key(|server| server.info.is_empty()) {
            _ if picture.site_name() == Some(&name) => return Site { name, picture, unchecked: None },
            None => "its address is unknown without CONFIG GET".to_owned(),
            Some(first) if first.info.is_empty() => {
                format!("{}: {}", shown(&first.address.to_string()), first.silence())
            }
            Some(first) => format!("{} does not belong to it", shown(&first.address.to_string())),
        };
        Site { name, picture: Picture::default(), unchecked: Some(why) }
    }
}

/// The site of the seeds, followed by every site that it or another lists.
pub fn survey(surveyor: &mut Surveyor, seeds: &[Address]) -> Vec<Site> {
    let picture = surveyor.survey(seeds).partial();
    let mut sites = vec![Site { name: picture.site_name().unwrap_or_default().to_owned(), picture, unchecked: None }];
    while sites.len() < MOST {
        let is_new = |name: &String| sites.iter().all(|site| site.name != *name);
        let Some((name, seeds)) = sites.iter().flat_map(Site::peers).find(|(name, _)| is_new(name)) else { break };
        sites.push(Site::of_peer(name, surveyor.survey(&seeds).partial()));
    }
    sites
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site(infos: &[&str]) -> Site {
        let server = |info: &&str| Server {
            info: Fields::of_lines(&format!("site_name:eu\n{info}")),
            config: Fields::of_lines("site-peers:us2=a:1 us=b:2,[::1]:3"),
            ..Server::new(Address::tcp("h", 1), String::new())
        };
        Site {
            picture: Picture { servers: infos.iter().map(server).collect(), ..Picture::default() },
            ..Site::default()
        }
    }

    #[test]
    fn a_link_is_as_bad_as_that_of_the_worst_primary() {
        let links = site(&[
            "role:slave\nsite_peer_us:link=down,lag_ms=900,pending=50,reason=not a primary",
            "role:master\nsite_peer_us:link=up,lag_ms=70,pending=2",
            "role:master\nsite_peer_us:link=down,lag_ms=5,pending=1,reason=timed out",
        ])
        .links();
        assert_eq!(links.iter().map(Link::describe).collect::<Vec<_>>(), ["down, lag 70 ms, 3 pending: timed out"]);
    }

    #[test]
    fn only_a_verified_server_names_peers() {
        let mut site = site(&["site_peer_us:link=up"]);
        assert_eq!(site.peers()["us"], [Address::tcp("b", 2), Address::tcp("::1", 3)]);
        site.picture.servers[0].is_unverified = true;
        assert!(site.peers().is_empty());
    }

    #[test]
    fn another_site_at_the_address_of_a_peer_is_not_taken_for_it() {
        let peer = Site::of_peer("us".to_owned(), site(&[""]).picture);
        assert_eq!(peer.unchecked.as_deref(), Some("h:1 does not belong to it"));
    }
}
