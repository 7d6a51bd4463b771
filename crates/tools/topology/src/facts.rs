//! What a node says about itself, read from INFO.

use std::time::Duration;

use client::{Address, Caller, Client, Options};
use discovery::{Fields, sentinel};

use crate::durable::Standing;
use crate::node::{Files, Node};

/// How long one question may take.
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    Primary {
        /// Replicas that receive the stream.
        online: usize,
    },
    Replica {
        /// The port of its primary.
        primary: u16,
        link_is_up: bool,
    },
    /// Of the first group that it watches.
    Sentinel {
        /// The port of the primary.
        primary: u16,
        /// Those that it could promote.
        replicas: usize,
        /// Itself included.
        sentinels: usize,
        /// It can reach the primary.
        is_well: bool,
    },
    Proxy {
        /// `ok`, or why it cannot serve all requests.
        status: String,
    },
}

impl Role {
    pub fn is_primary(&self) -> bool {
        matches!(self, Role::Primary { .. })
    }

    /// As the table of nodes has it.
    pub fn name(&self) -> &'static str {
        match self {
            Role::Primary { .. } => "primary",
            Role::Replica { .. } => "replica",
            Role::Sentinel { .. } => "sentinel",
            Role::Proxy { .. } => "proxy",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Facts {
    pub process_id: i32,
    pub config_file: String,
    pub role: Role,
    /// In cluster mode: whether every slot is served, as far as the node knows.
    pub cluster_is_ok: Option<bool>,
    /// It reads its data and takes no commands yet; how far it is, in percent.
    pub loading: Option<u8>,
    /// With `durability replicated`.
    pub durability: Option<Standing>,
    /// In an active-active site: the other sites to which it has no link.
    pub absent_peers: Vec<String>,
}

/// What each node said; `None` is one that did not answer.
pub type Answers = [Option<Facts>];

impl Default for Facts {
    fn default() -> Self {
        Facts {
            process_id: 0,
            config_file: String::new(),
            role: Role::Primary { online: 0 },
            cluster_is_ok: None,
            loading: None,
            durability: None,
            absent_peers: Vec::new(),
        }
    }
}

/// Connects to a node as its configuration asks for it.
pub fn connect(node: &Node, files: &Files) -> Option<Client> {
    let options = Options {
        connect_timeout: Some(TIMEOUT),
        read_timeout: Some(TIMEOUT),
        write_timeout: Some(TIMEOUT),
        secure: files.tls().map(|flags| Caller::new(&flags)).transpose().ok()?,
        ..Options::default()
    };
    let mut client = Client::connect(&Address::tcp("127.0.0.1", node.port), &options).ok()?;
    if let Some(password) = files.password() {
        client.call(&[b"AUTH".to_vec(), password]).ok()?;
    }
    Some(client)
}

/// Asks a node; `None` when it does not answer, or not as a node of ours would.
pub fn ask(node: &Node, files: &Files) -> Option<Facts> {
    let mut client = connect(node, files)?;
    let mut text = Vec::new();
    for section in ["server", "persistence", "replication", "durability", "sites", "cluster", "sentinel", "proxy"] {
        text.extend(client.call(&["INFO", section]).ok()?.as_bytes()?);
    }
    let info = Fields::of_lines(&String::from_utf8_lossy(&text));
    let mut facts = understand(&info)?;
    if info.is_cluster() {
        let cluster = Fields::of_info(&client.call(&["CLUSTER", "INFO"]).ok()?);
        facts.cluster_is_ok = cluster.get("cluster_state").map(|state| state == "ok");
    }
    if let Role::Sentinel { replicas, .. } = &mut facts.role {
        let (_, primary) = info.numbered("master").next()?;
        let all = client.call(&["SENTINEL", "REPLICAS", primary.get("name")?]).ok()?;
        all.as_array()?;
        *replicas = sentinel::instances(&all).filter(sentinel::Instance::is_healthy_replica).count();
    }
    Some(facts)
}

fn understand(info: &Fields) -> Option<Facts> {
    let role = match info.get("role") {
        _ if info.is_proxy() => Role::Proxy { status: info.text("proxy_status").to_owned() },
        None if info.is_sentinel() => watched(&info.numbered("master").next()?.1)?,
        None => return None,
        Some("master") => Role::Primary {
            online: info.numbered("slave").filter(|(_, replica)| replica.is("state", "online")).count(),
        },
        _ => Role::Replica {
            primary: info.get("master_port")?.parse().ok()?,
            link_is_up: info.is("master_link_status", "up"),
        },
    };
    Some(Facts {
        process_id: info.get("process_id").or(info.get("proxy_process_id"))?.parse().ok()?,
        config_file: info.text("config_file").to_owned(),
        role,
        cluster_is_ok: None,
        loading: (info.number("loading") != 0).then(|| info.real("loading_loaded_perc") as u8),
        durability: Standing::of(info),
        absent_peers: info.absent_sites().map(|(name, _)| name.to_owned()).collect(),
    })
}

/// `name=myprimary,status=ok,address=127.0.0.1:7000,slaves=2,sentinels=3`
fn watched(primary: &Fields) -> Option<Role> {
    Some(Role::Sentinel {
        primary: primary.get("address")?.rsplit(':').next()?.parse().ok()?,
        replicas: primary.get("slaves")?.parse().ok()?,
        sentinels: primary.get("sentinels")?.parse().ok()?,
        is_well: primary.get("status")? == "ok",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_primary_counts_replicas_that_are_online() {
        let text = "process_id:42\r\nconfig_file:/d/redis.conf\r\nloading:0\r\nrole:master\r\nconnected_slaves:2\r\n\
              slave0:ip=127.0.0.1,port=7001,state=online,offset=14,lag=0\r\n\
              slave1:ip=127.0.0.1,port=7002,state=wait_bgsave,offset=0,lag=0\r\nslaves_waiting_psync:0\r\n";
        let expect = Facts {
            process_id: 42,
            config_file: "/d/redis.conf".to_owned(),
            role: Role::Primary { online: 1 },
            cluster_is_ok: None,
            loading: None,
            durability: None,
            absent_peers: Vec::new(),
        };
        assert_eq!(understand(&Fields::of_lines(text)), Some(expect));
    }

    #[test]
    fn a_replica_tells_whom_it_follows() {
        let text = "process_id:43\r\nloading:1\r\nloading_loaded_perc:37.21\r\nrole:slave\r\nmaster_port:7000\r\n\
              master_link_status:down\r\n";
        let facts = understand(&Fields::of_lines(text)).unwrap();
        assert_eq!((facts.role, facts.loading), (Role::Replica { primary: 7000, link_is_up: false }, Some(37)));
    }

    #[test]
    fn a_sentinel_tells_what_it_watches() {
        let text = "process_id:44\r\nserver_mode:sentinel\r\n# Sentinel\r\nsentinel_masters:1\r\n\
              master0:name=myprimary,status=sdown,address=127.0.0.1:7001,slaves=2,sentinels=3\r\n";
        let role = Role::Sentinel { primary: 7001, replicas: 2, sentinels: 3, is_well: false };
        assert_eq!(understand(&Fields::of_lines(text)).map(|facts| facts.role), Some(role));
    }

    #[test]
    fn anything_else_says_nothing() {
        for text in ["", "role:master\r\n", "process_id:x\r\nrole:master\r\n", "process_id:1\r\nrole:slave\r\n"] {
            assert_eq!(understand(&Fields::of_lines(text)), None, "{text}");
        }
    }
}
