//! Which servers share a machine.
//!
//! A machine can have several names and addresses. Two are the same machine if one resolves to the other, or if the same server
//! answers at both. Containers and pods with addresses of their own count as separate machines.

use std::collections::{BTreeMap, BTreeSet};
use std::net::ToSocketAddrs;

use client::Address;
use discovery::Node;

use crate::picture::{Picture, Server, order};

const LOCAL: &str = "127.0.0.1";

/// One name for each machine of a deployment.
#[derive(Clone, Debug)]
pub struct Hosts {
    by_address: BTreeMap<Address, String>,
    by_name: BTreeMap<String, String>,
}

impl Hosts {
    pub(crate) fn new(servers: &[Server]) -> Hosts {
        let mut by_name: BTreeMap<String, String> = BTreeMap::new();
        let remote = |server| names(server).filter(|name| name != LOCAL).collect::<Vec<_>>();
        for names in servers.iter().map(remote) {
            let known: Vec<String> = names.iter().filter_map(|name| by_name.get(name).cloned()).collect();
            let Some(host) = known.first().or(names.first()).cloned() else { continue };
            by_name.values_mut().filter(|other| known.contains(other)).for_each(|other| other.clone_from(&host));
            by_name.extend(names.into_iter().map(|name| (name, host.clone())));
        }
        let host = |server| by_name.get(remote(server).first()?).cloned();
        let addresses = servers.iter().flat_map(|server| server.addresses().map(move |address| (address, server)));
        let by_address = addresses.filter_map(|(address, server)| Some((address.clone(), host(server)?))).collect();
        // The loopback address may lead to several hosts, through forwarded ports.
        let local = servers.iter().filter(|server| names(server).any(|name| name == LOCAL));
        let mut local: BTreeSet<String> = local.filter_map(host).collect();
        if let Some(host) = local.pop_first().filter(|_| local.is_empty()) {
            by_name.insert(LOCAL.to_owned(), host);
        }
        Hosts { by_address, by_name }
    }

    /// The machine of a server, which need not have answered.
    pub fn of<'a>(&'a self, address: &'a Address) -> &'a str {
        let name = name(address);
        self.by_address.get(address).or_else(|| self.by_name.get(name)).map_or(name, String::as_str)
    }
}

/// A cluster node under the host name that it announces, which is what `ssh` knows. A name that leads elsewhere, as that
/// of a load balancer does, would restart the wrong server.
pub fn address_of(node: &Node) -> Address {
    let resolve = |host: &str| Vec::from_iter((host, 0).to_socket_addrs().into_iter().flatten().map(|it| it.ip()));
    let is_its_name = resolve(&node.host).first().filter(|_| !node.hostname.is_empty()).is_some_and(|ip| {
        let found = Vec::from_iter(resolve(&node.hostname).into_iter().filter(|it| it.is_ipv4() == ip.is_ipv4()));
        !found.is_empty() && found.iter().all(|other| other == ip)
    });
    Address::tcp(if is_its_name { &node.hostname } else { &node.host }, node.port)
}

/// Gives the nodes of a cluster those names, also the ones that are down.
pub(crate) fn name_nodes(picture: &mut Picture) {
    let nodes = picture.data().find(|it| !it.nodes.is_empty()).map_or_default(|it| it.nodes.clone());
    for node in nodes {
        let (announced, named) = (Address::tcp(&node.host, node.port), address_of(&node));
        if let Some(server) = picture.servers.iter_mut().find(|it| it.address == announced && named != announced) {
            server.aliases.push(std::mem::replace(&mut server.address, named));
        }
    }
    if let Some((_, others)) = picture.servers.split_first_mut() {
        others.sort_by_key(|server| order(&server.address));
    }
}

fn name(address: &Address) -> &str {
    match address {
        Address::Tcp { host, .. } => canonical(host),
        Address::Unix(_) => LOCAL,
    }
}

fn canonical(host: &str) -> &str {
    if ["localhost", "::1"].contains(&host) { LOCAL } else { host }
}

/// The names that other servers use come first.
fn names(server: &Server) -> impl Iterator<Item = String> {
    let announced = server.myself().map(|node| &node.hostname).filter(|it| *it == name(&server.address)).cloned();
    let addresses = server.aliases.iter().chain([&server.address]).map(|address| name(address).to_owned());
    let addresses = announced.into_iter().chain(addresses);
    addresses.chain(server.ips.iter().map(|ip| canonical(&ip.to_string()).to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each server is its host, its aliases after `=`, and the addresses that those resolve to after `>`.
    fn hosts(servers: &[&str]) -> String {
        let server = |(text, port): (&&str, u16)| {
            let (names, ips) = text.split_once('>').unwrap_or((text, ""));
            let mut names = names.split('=').map(|host| Address::tcp(host, port));
            let server = Server::new(names.next().unwrap(), String::new());
            Server { aliases: names.collect(), ips: ips.parse().into_iter().collect(), ..server }
        };
        let servers: Vec<Server> = servers.iter().zip(1..).map(server).collect();
        let hosts = Hosts::new(&servers);
        servers.iter().map(|server| hosts.of(&server.address)).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn names_and_addresses_of_one_machine_are_one_host() {
        assert_eq!(hosts(&["db>10.0.0.1", "10.0.0.1", "10.0.0.2", "db"]), "db db 10.0.0.2 db");
        assert_eq!(hosts(&["a", "b", "c", "a=b"]), "b b c b");
        assert_eq!(hosts(&["localhost>::1", "127.0.0.1", "127.0.0.2"]), "127.0.0.1 127.0.0.1 127.0.0.2");
    }

    #[test]
    fn the_loopback_address_is_the_host_of_the_servers_that_answer_there() {
        assert_eq!(hosts(&["localhost=10.0.0.1", "127.0.0.1", "10.0.0.2"]), "10.0.0.1 10.0.0.1 10.0.0.2");
        assert_eq!(hosts(&["127.0.0.1=a", "127.0.0.1=b", "127.0.0.1"]), "a b 127.0.0.1");
    }
}
