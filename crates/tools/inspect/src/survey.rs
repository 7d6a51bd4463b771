//! Finds and queries all servers of a deployment, starting from one.
//!
//! ```text
//!   seeds ─► replicas, primary, cluster nodes ─► … ─► no new ones ─┬─► Sentinels, by their hello messages ─► …
//!                     with the password                            └─ without it from here on
//! ```
//!
//! Any client can publish a hello message. So neither its sender nor a server that only its sender names gets the password.
//! A round queries its servers in parallel, so that those that hang cost one timeout together.

use std::collections::BTreeMap;
use std::thread;

use client::Address;

use crate::access::Access;
use crate::hello;
use crate::machine;
use crate::picture::{Picture, Server, order};
use crate::server::{self, Observer, Refusals};

/// Servers that are asked at the same time, and in all.
const AT_ONCE: usize = 32;
const MOST: usize = 500;

/// Looks at the server that was named, and at all that belong to it. Other active-active sites do not.
pub fn survey(access: &Access) -> Picture {
    Surveyor::new(access, &|_, _| ()).survey(&[access.server.address()])
}

/// Makes surveys, and remembers what is slow or pointless to repeat.
pub(crate) struct Surveyor<'a> {
    access: &'a Access,
    observer: &'a Observer,
    refusals: BTreeMap<Address, Refusals>,
    /// The Sentinels that were heard, by server and the number of Sentinels connected to it.
    heard: BTreeMap<(Address, usize), Vec<Address>>,
}

impl<'a> Surveyor<'a> {
    pub fn new(access: &'a Access, observer: &'a Observer) -> Self {
        Surveyor { access, observer, refusals: BTreeMap::new(), heard: BTreeMap::new() }
    }

    /// Lets the next survey log in to these servers even if they have refused that.
    pub fn retry_logins(&mut self, addresses: &[Address]) {
        self.refusals.retain(|address, refusals| refusals.login.is_none() || !addresses.contains(address));
    }

    /// The first seed is the first server of the result.
    pub fn survey(&mut self, seeds: &[Address]) -> Picture {
        let (mut picture, mut known) = (Picture::default(), Vec::new());
        self.explore(self.access, seeds.to_vec(), &mut known, &mut picture);
        picture.verified = known.clone();
        let verified = picture.servers.len();
        let sentinels = self.listen(&picture);
        self.explore(&self.access.anonymous(), sentinels, &mut known, &mut picture);
        for server in &mut picture.servers[verified..] {
            server.is_unverified = self.access.server.password.is_some();
        }
        if let Some((_, others)) = picture.servers.split_first_mut() {
            others.sort_by_key(|server| order(&server.address));
        }
        for server in &mut picture.servers {
            server.process = machine::process(&server.info, &server.config);
        }
        if picture.servers.iter().any(|server| !server.process.is_empty()) {
            picture.machine = Some(machine::machine());
        }
        picture
    }

    /// Adds the servers at `next`, and those that they name, until all are known.
    fn explore(&mut self, access: &Access, mut next: Vec<Address>, known: &mut Vec<Address>, picture: &mut Picture) {
        loop {
            let before = known.len();
            for address in next {
                if !known.contains(&address) {
                    known.push(address);
                }
            }
            let room = MOST.saturating_sub(picture.servers.len()).min(known.len() - before);
            let (fresh, left_out) = known[before..].split_at(room);
            picture.left_out += left_out.len();
            if fresh.is_empty() {
                return;
            }
            for batch in fresh.chunks(AT_ONCE) {
                for (server, refusals) in self.look(access, batch) {
                    self.refusals.insert(server.address.clone(), refusals);
                    add(picture, server);
                }
            }
            next = picture.servers.iter().flat_map(neighbours).collect();
        }
    }

    fn look(&self, access: &Access, addresses: &[Address]) -> Vec<(Server, Refusals)> {
        let look = |address: &Address| {
            let mut refusals = self.refusals.get(address).cloned().unwrap_or_default();
            (server::look(access, address, &mut refusals, self.observer), refusals)
        };
        thread::scope(|scope| {
            // This may run inside a server, which must survive a lack of threads.
            let spawn = |address| (address, thread::Builder::new().spawn_scoped(scope, move || look(address)));
            let asked: Vec<_> = addresses.iter().map(spawn).collect();
            let seen = asked.into_iter().filter_map(|(address, thread)| match thread {
                Ok(thread) => thread.join().ok(),
                Err(_) => Some(look(address)),
            });
            seen.collect()
        })
    }

    /// The Sentinels that announce themselves, unless one is known already.
    fn listen(&mut self, picture: &Picture) -> Vec<Address> {
        let watched = picture.data().find(|server| hello::expected(server) > 0);
        let Some(server) = watched.filter(|_| picture.sentinels().next().is_none()) else { return Vec::new() };
        let heard = self.heard.entry((server.address.clone(), hello::expected(server)));
        heard.or_insert_with(|| hello::listen(self.access, server, self.observer)).clone()
    }
}

/// A server may have several addresses; its run id tells that it was seen already.
fn add(picture: &mut Picture, server: Server) {
    let id = server.info.text("run_id");
    if id.is_empty() || picture.servers.iter().all(|other| other.info.text("run_id") != id) {
        picture.servers.push(server);
    }
}

/// Whom a server names.
pub fn neighbours(server: &Server) -> Vec<Address> {
    let info = &server.info;
    let address = |host: &str, port: Option<i64>| {
        let port = u16::try_from(port?).ok().filter(|port| *port != 0)?;
        (!host.is_empty() && host != "?").then(|| Address::tcp(host, port))
    };
    let mut all = server.named.clone();
    all.extend(info.upstreams());
    all.extend(address(info.text("master_host"), info.int("master_port")));
    all.extend(info.numbered("slave").filter_map(|(_, slave)| address(slave.text("ip"), slave.int("port"))));
    let nodes = server.nodes.iter().filter(|node| !node.has_flag("noaddr") && !node.has_flag("myself"));
    all.extend(nodes.filter_map(|node| address(&node.host, Some(i64::from(node.port)))));
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster_admin::Node;
    use discovery::Fields;

    #[test]
    fn servers_name_each_other() {
        let mut server = Server::new(Address::tcp("a", 1), String::new());
        server.info = Fields::of_lines("slave0:ip=b,port=2,state=online\nslave1:ip=?,port=0\nslave_priority:100\n");
        assert_eq!(neighbours(&server), [Address::tcp("b", 2)]);
        server.info = Fields::of_lines("master_host:p\nmaster_port:9\n");
        let lines =
            ["i1 c:3@13 master - 0 0 1 connected", "i2 a:1@11 myself,master - 0 0 1 connected", "i3 :0@0 noaddr - 0"];
        server.nodes = lines.iter().filter_map(|line| Node::parse(line)).collect();
        assert_eq!(neighbours(&server), [Address::tcp("p", 9), Address::tcp("c", 3)]);
    }

    #[test]
    fn a_server_with_two_addresses_is_one() {
        let mut picture = Picture::default();
        for (port, id) in [(1, "x"), (2, "x"), (3, "y"), (4, ""), (5, "")] {
            let mut server = Server::new(Address::tcp("a", port), String::new());
            server.info = Fields::of_lines(&format!("run_id:{id}"));
            add(&mut picture, server);
        }
        assert_eq!(picture.servers.len(), 4, "those that do not answer have no id, and each is itself");
    }
}
