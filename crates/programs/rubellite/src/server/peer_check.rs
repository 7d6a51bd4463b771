//! Whether the peers of a server would admit its next start.
//!
//! The running server visits them with its credentials, and the check visits those that have answered with the next ones.

use std::io::{self, ErrorKind, Read};
use std::net::{Shutdown, TcpStream};
use std::os::fd::AsFd;
use std::time::Duration;

use client::{Client, Limits};
use config::{Config, Endpoint};
use node::control::{Control, Role};
use runtime::dial::Dial;

use super::tls::keys;

const TIMEOUT: Duration = Duration::from_secs(2);
/// How many other nodes of a cluster are visited.
const NODES: usize = 8;

/// Which link a visit imitates. The names are sent to the check.
const PRIMARY: &str = "primary";
const MEMBER: &str = "member";
const NODE: &str = "node";
const BUS: &str = "bus";
const SITE: &str = "site";

/// How far a visit has got. The numbers are sent to the check.
const BAD_HANDSHAKE: u8 = 0;
const BAD_LOGIN: u8 = 1;
const ANONYMOUS: u8 = 2;
const LOGGED_IN: u8 = 3;

const WITHOUT_CHALLENGE: &str = "It lacks the challenge. Until all servers are upgraded, give each server and Sentinel \
                                 primaryuser _member, and the member-password as primaryauth";

/// A peer that has answered the running server.
pub struct Visit {
    link: String,
    address: Endpoint,
    reached: u8,
}

impl Visit {
    pub fn encode(&self) -> [Vec<u8>; 3] {
        [self.link.clone(), self.address.to_string(), self.reached.to_string()].map(String::into_bytes)
    }

    pub fn decode(words: &[Vec<u8>]) -> Option<Visit> {
        let word = |at: usize| str::from_utf8(words.get(at)?).ok();
        let link = word(0).filter(|link| [PRIMARY, MEMBER, NODE, BUS, SITE].contains(link))?.to_owned();
        Some(Visit { link, address: Endpoint::parse(word(1)?)?, reached: word(2)?.parse().ok()? })
    }
}

fn sites(config: &Config) -> impl Iterator<Item = &Endpoint> {
    config.site.peers.iter().flat_map(|site| &site.addresses)
}

/// Visits the peers of a running server.
pub fn survey(control: &Control) -> Vec<Visit> {
    let (config, mut peers) = (&*control.config, Vec::new());
    if let Some(membership) = &config.membership {
        let others = config.group.list.iter().flat_map(|list| &list.members);
        peers.extend(others.filter(|it| membership.address.as_ref() != Some(it)).map(|it| (MEMBER, it.clone())));
    } else if let Role::Replica { host, port, .. } = &control.role {
        peers.push((PRIMARY, Endpoint { host: host.clone().into_bytes(), port: *port }));
    }
    if let Some(view) = &control.cluster {
        let mut others = Vec::from_iter(view.nodes().iter().filter(|it| it.id != view.me().id && !it.failed));
        others.sort_by_key(|node| node.shard != view.me().shard);
        for node in others.into_iter().take(NODES) {
            let at = |port| Endpoint { host: node.ip.clone(), port };
            peers.push((NODE, at(if config.tls.cluster { node.tls_port } else { node.port })));
            peers.extend(config.tls.cluster.then(|| (BUS, at(node.bus_port))));
        }
    }
    peers.extend(sites(config).map(|address| (SITE, address.clone())));
    let results = visit_all(&peers, config);
    let answered = |((link, address), result): ((&str, _), Option<(u8, _)>)| {
        Some(Visit { link: link.to_owned(), address, reached: result?.0 })
    };
    peers.into_iter().zip(results).filter_map(answered).collect()
}

/// Repeats the visits with the `next` configuration. It fails if peers reject it that admit the running server, unless more
/// peers admit only it. Returns whether there are such peers.
pub fn compare(visits: &[Visit], next: &Config) -> Result<bool, String> {
    let visits = Vec::from_iter(visits.iter().filter(|it| it.link != SITE || sites(next).any(|to| *to == it.address)));
    let peers = Vec::from_iter(visits.iter().map(|visit| {
        let primary = next.replication.replicaof.as_ref().filter(|_| visit.link == PRIMARY);
        (visit.link.as_str(), primary.unwrap_or(&visit.address).clone())
    }));
    let (mut better, mut worse) = (0, Vec::new());
    for ((visit, (_, address)), result) in visits.iter().zip(&peers).zip(visit_all(&peers, next)) {
        match result {
            Some((reached, why)) if reached < visit.reached.min(ANONYMOUS) => worse.push(format!("{address} {why}")),
            Some((reached, _)) => better += usize::from(reached > visit.reached),
            None if *address != visit.address && visit.reached >= ANONYMOUS => {
                worse.push(format!("replicaof would change to {address}, which does not answer"));
            }
            None => {}
        }
    }
    if worse.len() >= better.max(1) { Err(worse.swap_remove(0)) } else { Ok(better > 0) }
}

/// How far each visit gets, and why no further. `None` for a peer that is down or busy.
fn visit_all(peers: &[(&str, Endpoint)], config: &Config) -> Vec<Option<(u8, String)>> {
    std::thread::scope(|scope| {
        let threads = Vec::from_iter(peers.iter().map(|(link, address)| {
            std::thread::Builder::new().name("check".to_owned()).spawn_scoped(scope, move || {
                visit(link, address, config).unwrap_or_else(|error| {
                    let tls = error.get_ref()?.downcast_ref::<tls::Error>()?;
                    let files = "tls-cert-file, tls-ca-cert-file and the other TLS directives";
                    Some((BAD_HANDSHAKE, format!("would not connect with the next certificates: {tls}. Check {files}")))
                })
            })
        }));
        threads.into_iter().map(|thread| thread.ok()?.join().ok()?).collect()
    })
}

fn visit(link: &str, address: &Endpoint, config: &Config) -> io::Result<Option<(u8, String)>> {
    let (secure, directive) = match link {
        NODE | BUS => (keys().for_bus(), "tls-cluster"),
        _ => (keys().for_links(), "tls-replication"),
    };
    let dial = Dial { secure: secure.as_deref(), ..Dial::new(config.network.bind_source_addr.as_deref(), TIMEOUT) };
    let mut stream = dial.connect(&String::from_utf8_lossy(&address.host), address.port)?;
    if link == BUS {
        // In TLS 1.3 a rejection follows the handshake. Otherwise the peer closes the connection too.
        TcpStream::from(stream.as_fd().try_clone_to_owned()?).shutdown(Shutdown::Write)?;
        return stream.read(&mut [0]).map(|_| Some((ANONYMOUS, String::new())));
    }
    let (logins, directives) = match (link, &config.site) {
        (SITE, site) => {
            let login = site.auth.iter().map(|password| site.user.iter().chain([password]).cloned().collect());
            (login.collect(), "site-user and site-auth")
        }
        _ => (config.peer_logins_or_none(), "member-password, or primaryuser and primaryauth"),
    };
    let (mut client, anonymous) = (Client::over(stream, Limits::default()), logins.is_empty().then(Vec::new));
    let context = challenge::Context::new(runtime::entropy::key()).with_fallback(config.is_challenge_optional());
    let mut advice = format!("Check {directives}");
    for login in logins.into_iter().chain(anonymous) {
        let (reply, reached) = match login.is_empty() {
            true => (client.call(&["PING"]), ANONYMOUS),
            false => (client.log_in(&context, &login), LOGGED_IN),
        };
        let reply = reply.map_err(|error| match error {
            client::Error::Io(error) => error,
            _ => ErrorKind::Other.into(),
        })?;
        if reply.as_error() == Some(resp::error::acl::LACKS_CHALLENGE.text()) {
            // Their state files decide whether these fall back.
            if link == MEMBER || config.cluster.name.is_some() {
                return Ok(None);
            }
            advice = WITHOUT_CHALLENGE.to_owned();
        }
        match reply.as_error().map(String::from_utf8_lossy) {
            None => return Ok(Some((reached, String::new()))),
            Some(text) if text.contains("plaintext") => {
                return Ok(Some((BAD_HANDSHAKE, format!("requires TLS, but {directive} would be off"))));
            }
            Some(text) if text.starts_with("NOAUTH") || text.contains("password") => {}
            Some(_) => return Ok(None),
        }
    }
    Ok(Some((BAD_LOGIN, format!("would refuse the next login. {advice}"))))
}
