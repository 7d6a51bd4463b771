//! Connects to a node as its configuration file requires, and reads its `INFO`.

use std::time::Duration;

use client::{Address, Caller, Client, Options, Security};
use discovery::{Fields, sentinel};
use inspect::access::Access;

use crate::node::{Files, Node};

const TIMEOUT: Duration = Duration::from_secs(2);

/// The `INFO` of each node; `None` for one that did not answer.
pub type Answers = [Option<Fields>];

/// A field that is added to a Sentinel's `INFO`: the number of replicas that it could promote.
pub const HEALTHY_REPLICAS: &str = "healthy_replicas";

/// For the connections of `operate`, whose commands may take longer than a probe.
pub fn access(node: &Node, files: &Files) -> operate::Result<Access> {
    let mut server = login(node, files);
    if let Some(flags) = files.tls() {
        server.tls = flags;
        server.require_tls();
    }
    server.prepare().map_err(operate::Error::process)?;
    Ok(Access::new(server, 5 * TIMEOUT))
}

pub fn connect(node: &Node, files: &Files) -> Option<Client> {
    let options = Options {
        connect_timeout: Some(TIMEOUT),
        read_timeout: Some(TIMEOUT),
        write_timeout: Some(TIMEOUT),
        ..Options::new(files.tls().map_or(Security::Plain, |flags| Security::tls(Caller::new(&flags))))
    };
    let mut client = Client::connect(&Address::tcp("127.0.0.1", node.port), &options).ok()?;
    login(node, files).log_in(&mut client).ok()?;
    Some(client)
}

/// The directory is the profile of its own nodes.
fn login(node: &Node, files: &Files) -> arguments::Server {
    let ((user, password), fallback) = (files.login(), arguments::Fallback::Anywhere);
    arguments::Server { port: node.port, user, password, fallback, ..arguments::Server::default() }
}

/// A node's `INFO`, with the state and the slot count from a cluster node's `CLUSTER INFO`.
pub fn info(node: &Node, files: &Files) -> Option<Fields> {
    let mut client = connect(node, files)?;
    let mut text = Vec::new();
    for section in
        ["server", "persistence", "replication", "durability", "group", "sites", "cluster", "sentinel", "proxy"]
    {
        text.extend(client.call(&["INFO", section]).ok()?.as_bytes()?);
    }
    let mut info = Fields::of_lines(&String::from_utf8_lossy(&text));
    if info.is_cluster() {
        let cluster = Fields::of_info(&client.call(&["CLUSTER", "INFO"]).ok()?);
        ["cluster_state", "cluster_slots_assigned"].into_iter().for_each(|field| info.set(field, cluster.text(field)));
    }
    if let Some([_, port]) = node.member_ports.filter(|_| info.is("group_state", "member")) {
        // A member is ready for a failover only when its Sentinel knows the others.
        let sentinel = self::info(&Node::sentinel(&node.name, port), files).unwrap_or_default();
        ["master0", HEALTHY_REPLICAS].into_iter().for_each(|field| info.set(field, sentinel.text(field)));
    } else if let Some(group) = monitored(&info) {
        let replicas = client.call(&["SENTINEL", "REPLICAS", group.text("name")]).ok()?;
        info.set(
            HEALTHY_REPLICAS,
            sentinel::instances(&replicas).filter(sentinel::Instance::is_healthy_replica).count(),
        );
    }
    info.kind().map(|_| info)
}

/// The first group of a Sentinel: `name=myprimary,status=ok,address=127.0.0.1:7000,slaves=2,sentinels=3`.
pub fn monitored(info: &Fields) -> Option<Fields> {
    info.numbered("master").next().map(|(_, group)| group)
}

pub fn process_id(info: &Fields) -> Option<i32> {
    info.get("process_id").or(info.get("proxy_process_id"))?.parse().ok()
}

/// The replicas that name this node as their primary.
pub fn replicas_of<'a>(node: &Node, answers: &'a Answers) -> impl Iterator<Item = &'a Fields> {
    let port = u64::from(node.port);
    answers.iter().flatten().filter(move |info| info.number("master_port") == port)
}

/// An answer with these fields, which are separated by spaces.
#[cfg(test)]
pub fn answer(fields: &str) -> Option<Fields> {
    Some(Fields::of_lines(&fields.replace(' ', "\n")))
}
