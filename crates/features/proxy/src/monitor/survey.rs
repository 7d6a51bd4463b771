//! The commands of one refresh, and what their replies say.

use discovery::sentinel::{self, Instance};
use discovery::{Address, Role};
use resp::Value;
use resp::error::{cluster, common};

use super::identity::Identity;
use crate::topology::{Kind, Node, Topology};

pub const IS_REPLICA: &str = "it is a replica";

pub enum Question {
    /// What kind of server is this? With the configured `upstream-name`.
    Identify(Option<String>),
    Standalone,
    Cluster,
    Sentinel(String),
}

pub enum Finding {
    /// The seed is a Sentinel that monitors this group.
    Sentinel(String),
    /// The primary changed between two of the replies.
    Changing,
    View(Box<View>),
}

/// The deployment, as one source describes it.
#[derive(Default)]
pub struct View {
    pub topology: Topology,
    pub identity: Identity,
    pub epoch: u64,
    pub is_failing_over: bool,
    /// The Sentinel's `down-after-milliseconds`.
    pub down_after_ms: u64,
}

impl Question {
    pub fn new(kind: Kind, name: Option<String>) -> Question {
        match kind {
            Kind::Unknown => Question::Identify(name),
            Kind::Standalone => Question::Standalone,
            Kind::Cluster => Question::Cluster,
            Kind::Sentinel => Question::Sentinel(name.unwrap_or_default()),
        }
    }

    pub fn commands(&self) -> Vec<Vec<&str>> {
        match self {
            Question::Identify(_) => vec![vec!["ROLE"], vec!["CLUSTER", "NODES"]],
            Question::Standalone => vec![vec!["ROLE"]],
            Question::Cluster => vec![vec!["CLUSTER", "NODES"]],
            Question::Sentinel(name) => {
                ["GET-MASTER-ADDR-BY-NAME", "MASTER", "GET-MASTER-ADDR-BY-NAME", "REPLICAS", "SENTINELS"]
                    .map(|subcommand| vec!["SENTINEL", subcommand, name])
                    .into_iter()
                    .chain([vec!["SENTINEL", "MYID"]])
                    .collect()
            }
        }
    }

    /// The error continues "cannot read the topology from the server:". `has_choice` says that there are other seeds.
    pub fn read(
        &self,
        replies: &[Value],
        asked: &Address,
        login_error: Option<&str>,
        has_choice: bool,
    ) -> Result<Finding, String> {
        let explain = |reply: &Value| {
            let error = String::from_utf8_lossy(reply.as_error().unwrap_or(b"its reply has an unexpected format"));
            match login_error {
                _ if !error.starts_with("NOAUTH") && !error.starts_with("NOPERM") => error.into_owned(),
                Some(error) => format!("{error} Check upstream-user and upstream-password."),
                None => format!("{error} Check upstream-user and upstream-password."),
            }
        };
        match (self, replies) {
            (Question::Identify(name), [role, nodes]) => match (Role::parse(role), name) {
                (Ok(Role::Sentinel(names)), name) => choose_group(names, name.as_ref()).map(Finding::Sentinel),
                (Ok(_), Some(_)) => Err("upstream-name is set, but it is not a Sentinel".to_owned()),
                (Err(_), Some(_)) => Err(explain(role)),
                (_, None) => match nodes.as_error() {
                    Some(error)
                        if error == cluster::DISABLED.text()
                            || (common::is_unknown_command(error) && role.as_error().is_none()) =>
                    {
                        standalone(role, asked, has_choice)
                    }
                    _ => cluster(nodes, asked).ok_or_else(|| explain(nodes)),
                },
            },
            (Question::Standalone, [role]) => standalone(role, asked, has_choice),
            (Question::Cluster, [nodes]) => cluster(nodes, asked).ok_or_else(|| explain(nodes)),
            (Question::Sentinel(_), [before, _, after, ..]) if before != after => Ok(Finding::Changing),
            (Question::Sentinel(_), [address, group, _, replicas, sentinels, own_id]) => {
                let found = sentinel::primary_address(address).ok().flatten().zip(Instance::parse(group));
                let (address, group) = found.ok_or_else(|| explain(group))?;
                Ok(monitored(address, &group, replicas, sentinels, own_id, asked))
            }
            _ => Err(explain(&Value::Null)),
        }
    }
}

fn choose_group(names: Vec<String>, wanted: Option<&String>) -> Result<String, String> {
    match (wanted, &names[..]) {
        (Some(name), _) if names.contains(name) => Ok(name.clone()),
        (None, [only]) => Ok(only.clone()),
        (_, []) => Err("this Sentinel monitors no primary".to_owned()),
        _ => Err(format!("set upstream-name to a primary that this Sentinel monitors: {}", names.join(", "))),
    }
}

fn standalone(role: &Value, asked: &Address, has_choice: bool) -> Result<Finding, String> {
    if has_choice && matches!(Role::parse(role), Ok(Role::Replica { .. })) {
        return Err(IS_REPLICA.to_owned());
    }
    let topology = Topology::of_group(Kind::Standalone, Node::new(asked.clone(), None, false, false), Vec::new());
    Ok(Finding::View(Box::new(View { topology, ..View::default() })))
}

fn cluster(reply: &Value, asked: &Address) -> Option<Finding> {
    let Address::Tcp { host, .. } = asked else { return None };
    let nodes = discovery::Node::parse_all(reply).ok()?;
    let topology = Topology::of_cluster(&nodes, host);
    let owners = || nodes.iter().filter(|node| !node.slots.is_empty());
    let Some(epoch) = owners().map(|node| node.config_epoch).max() else {
        return Some(Finding::View(Box::new(View { topology, ..View::default() })));
    };
    let id = |node: &discovery::Node| node.id.to_string();
    let identity = Identity::Cluster { nodes: nodes.iter().map(id).collect(), owners: owners().map(id).collect() };
    Some(Finding::View(Box::new(View { topology, identity, epoch, ..View::default() })))
}

/// After a promotion, and until the failover ends, `group` still describes the old primary.
fn monitored(
    address: Address,
    group: &Instance,
    replicas: &Value,
    sentinels: &Value,
    own_id: &Value,
    asked: &Address,
) -> Finding {
    let is_down = |instance: &Instance| instance.has_flag("s_down") || instance.has_flag("o_down");
    let mut others: Vec<Instance> = sentinel::instances(replicas).chain([group.clone()]).collect();
    others.sort_by(|one, other| one.address.cmp(&other.address));
    let instances = others.iter().cloned().chain(sentinel::instances(sentinels));
    let run_ids = instances.map(|instance| instance.fields.text("runid").to_owned());
    let identity = Identity::Group {
        run_ids: run_ids.chain(own_id.as_str().map(str::to_owned)).filter(|id| !id.is_empty()).collect(),
        servers: others.iter().map(|instance| instance.address.clone()).chain([address.clone()]).collect(),
        primary: address.clone(),
    };
    let is_failed = others.iter().any(|instance| instance.address == address && is_down(instance));
    let replica = |instance: &Instance| {
        (Node::new(instance.address.clone(), None, true, is_down(instance)), instance.is_healthy_replica())
    };
    let others = others.iter().filter(|instance| instance.address != address).map(replica).collect();
    let mut topology = Topology::of_group(Kind::Sentinel, Node::new(address, None, false, is_failed), others);
    let known = sentinel::instances(sentinels).map(|instance| (instance.address.clone(), !is_down(&instance)));
    topology.sentinels = known.chain([(asked.clone(), true)]).collect();
    topology.sentinels.sort();
    Finding::View(Box::new(View {
        topology,
        identity,
        epoch: group.fields.number("config-epoch"),
        is_failing_over: group.has_flag("failover_in_progress"),
        down_after_ms: group.fields.number("down-after-milliseconds"),
    }))
}
