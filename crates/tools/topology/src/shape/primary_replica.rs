//! One primary and its replicas.
//!
//! Whoever changes roles afterwards (`REPLICAOF`, `CONFIG REWRITE`) is not contradicted: a node is well when it has
//! loaded its data and, if it says that it is a replica, its link is up; a node that others follow is well when they
//! are online. So servers are named by number, and their roles stand beside the names.

use discovery::Kind;

use super::{Recipe, Sizes};
use crate::error::Usage;
use crate::node::Node;
use crate::probe::{self, Answers};

pub const RECIPE: Recipe = Recipe {
    sizes: Sizes { base_port: 7000, sites: 1, primaries: 1, replicas: 2, named_by_role: false },
    nodes,
    form: None,
    lacks,
    hints,
};

/// Its servers are those of a group that Sentinels watch, too.
pub fn nodes(sizes: &Sizes) -> Result<Vec<Node>, Usage> {
    if sizes.primaries != 1 {
        return Err(Usage::SeveralPrimaries);
    }
    let mut ports = sizes.ports(u32::from(sizes.replicas) + 1)?;
    let primary = ports.next().unwrap_or_default();
    let name = |number: u16| match (sizes.named_by_role, number) {
        (true, 0) => "primary".to_owned(),
        (true, _) => format!("replica-{number}"),
        (false, _) => format!("server-{}", number + 1),
    };
    let mut nodes = vec![Node::new(&name(0), primary)];
    nodes.extend(
        (1..)
            .zip(ports)
            .map(|(number, port)| Node::new(&name(number), port).with(&format!("replicaof 127.0.0.1 {primary}"))),
    );
    Ok(nodes)
}

pub fn lacks(at: usize, nodes: &[Node], answers: &Answers) -> Option<String> {
    let info = answers[at].as_ref().filter(|info| info.kind() == Some(Kind::Primary))?;
    let online = info.replicas().filter(|replica| replica.is_online).count();
    let known = probe::replicas_of(&nodes[at], answers).count();
    let silent = answers.iter().filter(|info| info.is_none()).count();
    (online < known || silent > 0).then(|| format!("has {online} of {} replicas", known + silent))
}

fn hints(nodes: &[Node], answers: &Answers) -> Vec<String> {
    let port = |kind: Kind| {
        let at = answers.iter().position(|f| f.as_ref().is_some_and(|f| f.kind() == Some(kind)));
        at.map(|at| nodes[at].port)
    };
    let mut hints = Vec::new();
    if let Some(primary) = port(Kind::Primary) {
        hints.push(format!("-p {primary} SET greeting hello"));
        if nodes.len() > 1 {
            hints.push(format!("-p {primary} WAIT 1 1000"));
        }
        hints.push(format!("-p {primary} INFO replication"));
    }
    if let Some(replica) = port(Kind::Replica) {
        hints.extend([format!("-p {replica} GET greeting"), format!("-p {replica} ROLE")]);
    }
    hints
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::lack;
    use crate::probe::answer;
    use discovery::Fields;

    fn replica(primary: u16, is_linked: bool) -> Option<Fields> {
        answer(&format!(
            "role:slave master_port:{primary} master_link_status:{}",
            if is_linked { "up" } else { "down" }
        ))
    }

    fn primary(online: usize) -> Option<Fields> {
        let replicas: String = (0..online).map(|n| format!(" slave{n}:ip=127.0.0.1,port=1,state=online")).collect();
        answer(&format!("role:master slave9:ip=127.0.0.1,port=2,state=wait_bgsave{replicas}"))
    }

    #[test]
    fn replicas_are_told_whom_to_follow() {
        let nodes = nodes(&Sizes { base_port: 9000, ..RECIPE.sizes }).unwrap();
        let names: Vec<(&str, u16)> = nodes.iter().map(|node| (node.name.as_str(), node.port)).collect();
        assert_eq!(names, [("server-1", 9000), ("server-2", 9001), ("server-3", 9002)]);
        let old = super::nodes(&Sizes { named_by_role: true, ..RECIPE.sizes }).unwrap();
        assert_eq!(
            old.iter().map(|node| node.name.as_str()).collect::<Vec<_>>(),
            ["primary", "replica-1", "replica-2"]
        );
        assert_eq!(nodes[0].directives.len(), 0);
        assert_eq!(nodes[2].directives, ["replicaof 127.0.0.1 9000"]);
        assert!(super::nodes(&Sizes { primaries: 2, ..RECIPE.sizes }).is_err());
    }

    #[test]
    fn it_is_formed_when_every_link_is_up_on_both_sides() {
        let nodes = nodes(&RECIPE.sizes).unwrap();
        let lacking = |answers: [Option<Fields>; 3]| -> Vec<usize> {
            (0..3).filter(|&at| lack(&RECIPE, at, &nodes, &answers).is_some()).collect()
        };
        assert_eq!(lacking([primary(0), None, None]), [0, 1, 2]);
        assert_eq!(lacking([primary(1), replica(7000, true), replica(7000, false)]), [0, 2]);
        assert_eq!(lacking([primary(1), replica(7000, true), replica(7000, true)]), [0]);
        assert!(lacking([primary(2), replica(7000, true), replica(7000, true)]).is_empty());
        // After a failover by hand.
        assert!(lacking([replica(7001, true), primary(1), primary(0)]).is_empty());
    }

    #[test]
    fn hints_follow_the_roles() {
        let nodes = nodes(&Sizes { replicas: 1, ..RECIPE.sizes }).unwrap();
        let hints = hints(&nodes, &[replica(7001, true), primary(1)]);
        assert_eq!((hints[0].as_str(), hints[3].as_str()), ("-p 7001 SET greeting hello", "-p 7000 GET greeting"));
    }
}
