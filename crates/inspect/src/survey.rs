//! Who belongs to a deployment: from one server to all others, by what each of them says.
//!
//! ```text
//!   asked ─► replicas, primary, nodes of the cluster ─► those they name ─► … ─► no new ones ─► their Sentinels ─► …
//! ```
//!
//! A round asks its servers at the same time, so that one that does not answer costs its patience once.

use std::thread;

use client::Address;

use crate::access::Access;
use crate::hello;
use crate::machine;
use crate::picture::{Picture, Server, order};
use crate::server;

/// Servers that are asked at the same time, and in all.
const AT_ONCE: usize = 32;
const MOST: usize = 500;

/// Looks at the server that was named, and at all that belong to it.
pub fn survey(access: &Access) -> Picture {
    let mut picture = Picture::default();
    let mut known = vec![access.server.address()];
    let mut next = known.clone();
    let mut has_listened = false;
    while !next.is_empty() {
        for batch in next.chunks(AT_ONCE) {
            let seen: Vec<Server> = thread::scope(|scope| {
                let asked: Vec<_> = batch.iter().map(|address| scope.spawn(|| server::look(access, address))).collect();
                asked.into_iter().filter_map(|thread| thread.join().ok()).collect()
            });
            seen.into_iter().for_each(|server| add(&mut picture, server));
        }
        next = picture.servers.iter().flat_map(neighbours).collect();
        if next.iter().all(|address| known.contains(address)) && !has_listened && picture.sentinels().next().is_none() {
            has_listened = true;
            let watched = picture.data().find(|server| hello::expected(server) > 0);
            next = watched.map(|server| hello::listen(access, server)).unwrap_or_default();
        }
        let mut fresh = Vec::new();
        for address in next {
            if !known.contains(&address) {
                known.push(address.clone());
                fresh.push(address);
            }
        }
        let room = MOST.saturating_sub(picture.servers.len());
        picture.left_out += fresh.len().saturating_sub(room);
        fresh.truncate(room);
        next = fresh;
    }
    // The one that was named stays the first.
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
