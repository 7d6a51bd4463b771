//! `up --durable`: servers with `durability replicated`. Their configuration files are the only record of it.

use std::path::Path;

use discovery::Fields;

use crate::facts::{Answers, Facts, Role};
use crate::node::{Node, Program};
use crate::shape::Shape;

const DIRECTIVE: &str = "durability replicated";

const AWAITS_SENTINELS: &str = "is waiting for the Sentinels";

/// The fewest witnesses that can lose one and still have a majority.
const LEAST_WITNESSES: u64 = 3;

/// From `INFO durability` of a server that is in the mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    state: String,
    reason: String,
    is_member: bool,
    copies: u64,
    witnesses_up: u64,
}

impl Standing {
    pub fn of(info: &Fields) -> Option<Standing> {
        Some(Standing {
            state: info.get("durability_state").filter(|state| *state != "off")?.to_owned(),
            reason: info.get("durability_reason").unwrap_or("none").to_owned(),
            is_member: info.is("durability_member", "1"),
            copies: info.number("durability_copies"),
            witnesses_up: info.number("durability_witnesses_up"),
        })
    }
}

/// Refuses a topology in which the mode would protect nothing.
pub fn check(shape: Shape, replicas: Option<u16>) -> Result<(), String> {
    if !shape.has_failover() {
        return Err("--durable needs the topology sentinel or cluster, whose nodes are the witnesses".to_owned());
    }
    if replicas == Some(0) {
        return Err("--durable needs at least one replica per primary".to_owned());
    }
    Ok(())
}

/// Puts the servers in the mode if it is requested, or if the first one is in it, so that a cluster stays durable as it grows.
pub fn assign(nodes: &mut [Node], topology: &Path, is_requested: bool) -> Result<(), String> {
    if !is_requested && !nodes.first().is_some_and(|first| first.files(topology).is_durable()) {
        return Ok(());
    }
    for node in nodes.iter_mut().filter(|node| node.program == Program::Server) {
        let files = node.files(topology);
        if is_requested && files.config.exists() && !files.is_durable() {
            return Err(format!(
                "{} lacks \"{DIRECTIVE}\"; add it while the node is stopped, or choose another directory with --dir",
                files.config.display()
            ));
        }
        node.directives.push(DIRECTIVE.to_owned());
    }
    Ok(())
}

/// Whether the Sentinels must start before the replicas can connect: a restarted member syncs only from a primary that its witnesses
/// have confirmed. `facts` covers the nodes that are started.
pub fn needs_sentinels_first(nodes: &[Node], facts: &Answers) -> bool {
    let has_roster = |own: &Facts| own.durability.as_ref().is_some_and(|standing| standing.copies > 0);
    are_sentinels_pending(nodes, facts) && facts.iter().flatten().any(has_roster)
}

/// The state of a server that lacks nothing but the Sentinels, which start later.
pub fn awaits_sentinels(at: usize, nodes: &[Node], facts: &Answers) -> Option<String> {
    (facts[at].as_ref()?.durability.is_some() && are_sentinels_pending(nodes, facts))
        .then(|| AWAITS_SENTINELS.to_owned())
}

fn are_sentinels_pending(nodes: &[Node], facts: &Answers) -> bool {
    nodes[facts.len()..].iter().any(|node| node.program == Program::Sentinel)
}

/// What keeps a server from being part of a complete roster, once its witnesses are started.
pub fn lacks(at: usize, nodes: &[Node], facts: &Answers) -> Option<String> {
    let own = facts[at].as_ref().filter(|_| !are_sentinels_pending(nodes, facts))?;
    let Standing { state, reason, is_member, copies, witnesses_up } = own.durability.as_ref()?;
    if !own.role.is_primary() {
        return (!is_member).then(|| "is not in the in-sync set".to_owned());
    }
    let follows = |other: &&Facts| {
        other.durability.is_some() && matches!(other.role, Role::Replica { primary, .. } if primary == nodes[at].port)
    };
    let expected = 1 + facts.iter().flatten().filter(follows).count() as u64;
    match state.as_str() {
        "leading" if *copies < expected => Some(format!("has {copies} of {expected} copies in sync")),
        "leading" if *witnesses_up < LEAST_WITNESSES => {
            Some(format!("reaches {witnesses_up} of {LEAST_WITNESSES} witnesses"))
        }
        "leading" => None,
        _ if state == "taking-over" || reason == "too-few-witnesses" => {
            let has_sentinels = nodes.iter().any(|node| node.program == Program::Sentinel);
            Some(if has_sentinels { AWAITS_SENTINELS } else { "is waiting for its witnesses" }.to_owned())
        }
        _ => Some(format!("cannot commit writes: {reason}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group() -> Vec<Node> {
        let recipe = Shape::Sentinel.recipe();
        (recipe.nodes)(&recipe.sizes).unwrap()
    }

    /// `fields` are those of `INFO durability`, without their prefix.
    fn server(role: Role, fields: &str) -> Option<Facts> {
        let info: String = fields.split(' ').map(|field| format!("durability_{field}\n")).collect();
        Some(Facts { role, durability: Standing::of(&Fields::of_lines(&info)), ..Facts::default() })
    }

    fn replica(fields: &str) -> Option<Facts> {
        server(Role::Replica { primary: 7000, link_is_up: true }, fields)
    }

    #[test]
    fn a_group_is_ready_when_its_roster_is_complete() {
        const MEMBER: &str = "state:following member:1";
        for (primary, second, expected) in [
            ("state:leading copies:3 witnesses_up:3", MEMBER, ""),
            ("state:leading copies:2 witnesses_up:3", "state:off", ""),
            ("state:off", MEMBER, ""),
            // A dropped replica may not know it yet.
            ("state:leading copies:2 witnesses_up:3", MEMBER, "has 2 of 3 copies in sync"),
            ("state:leading copies:3 witnesses_up:3", "state:following member:0", "is not in the in-sync set"),
            ("state:leading copies:3 witnesses_up:2", MEMBER, "reaches 2 of 3 witnesses"),
            ("state:taking-over", MEMBER, "is waiting for its witnesses"),
            ("state:outside reason:too-few-witnesses", MEMBER, "is waiting for its witnesses"),
            ("state:stalled reason:too-few-copies", MEMBER, "cannot commit writes: too-few-copies"),
        ] {
            let facts = [server(Role::Primary { online: 2 }, primary), replica(MEMBER), replica(second)];
            let lacking: String = (0..3).filter_map(|at| lacks(at, &group()[..3], &facts)).collect();
            assert_eq!(lacking, expected, "{primary}; {second}");
        }
    }

    #[test]
    fn no_roster_is_awaited_before_the_sentinels_start() {
        let primary = |fields| [server(Role::Primary { online: 0 }, fields), None, None];
        let (new, restarted) = (primary("state:taking-over copies:0"), primary("state:taking-over copies:3"));
        assert_eq!(lacks(0, &group(), &new), None);
        assert_eq!(awaits_sentinels(0, &group(), &new).as_deref(), Some(AWAITS_SENTINELS));
        assert!(!needs_sentinels_first(&group(), &new) && needs_sentinels_first(&group(), &restarted));
        assert!(!needs_sentinels_first(&group()[..3], &restarted));
    }

    #[test]
    fn the_configuration_files_record_the_mode() {
        let (durable, plain) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let assigned = |topology: &Path, is_requested| {
            let mut nodes = group();
            assign(&mut nodes, topology, is_requested)?;
            nodes[0].configure(&nodes[0].files(topology)).unwrap();
            Ok::<_, String>(nodes.iter().filter(|node| node.directives.iter().any(|line| line == DIRECTIVE)).count())
        };
        assert_eq!(assigned(durable.path(), true), Ok(3));
        assert_eq!(assigned(durable.path(), false), Ok(3));
        assert_eq!(assigned(plain.path(), false), Ok(0));
        assert!(assigned(plain.path(), true).unwrap_err().contains("lacks \"durability replicated\""));
    }
}
