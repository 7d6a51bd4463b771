//! `up --durable`: servers with `durability replicated`. Their configuration files are the only record of it.

use std::path::Path;

use discovery::{Fields, Kind};

use crate::Error;
use crate::node::{Node, Program};
use crate::probe::{self, Answers};

const DIRECTIVE: &str = "durability replicated";

const AWAITS_SENTINELS: &str = "is waiting for the Sentinels";

/// The fewest witnesses that can lose one and still have a majority.
const LEAST_WITNESSES: u64 = 3;

fn is_on(info: &Fields) -> bool {
    info.get("durability_state").is_some_and(|state| state != "off")
}

/// Puts the servers in the mode if it is requested, or if the first one is in it, so that a cluster stays durable as it grows.
pub fn assign(nodes: &mut [Node], topology: &Path, is_requested: bool) -> Result<(), Error> {
    if !is_requested && !nodes.first().is_some_and(|first| first.files(topology).is_durable()) {
        return Ok(());
    }
    for node in nodes.iter_mut().filter(|node| node.program == Program::Server) {
        let files = node.files(topology);
        if is_requested && files.config.exists() && !files.is_durable() {
            return Err(Error::MissingDirective { config: files.config, directive: DIRECTIVE.to_owned() });
        }
        node.directives.push(DIRECTIVE.to_owned());
    }
    Ok(())
}

/// Whether the Sentinels must start before the replicas can connect: a restarted member syncs only from a primary that its witnesses
/// have confirmed. `answers` covers the nodes that are started.
pub fn needs_sentinels_first(nodes: &[Node], answers: &Answers) -> bool {
    let has_roster = |info: &Fields| is_on(info) && info.number("durability_copies") > 0;
    are_sentinels_pending(nodes, answers) && answers.iter().flatten().any(has_roster)
}

/// The state of a server that lacks nothing but the Sentinels, which start later.
pub fn awaits_sentinels(at: usize, nodes: &[Node], answers: &Answers) -> Option<String> {
    (is_on(answers[at].as_ref()?) && are_sentinels_pending(nodes, answers)).then(|| AWAITS_SENTINELS.to_owned())
}

pub fn are_sentinels_pending(nodes: &[Node], answers: &Answers) -> bool {
    nodes[answers.len()..].iter().any(|node| node.program == Program::Sentinel)
}

/// What keeps a server from being part of a complete roster, once its witnesses are started.
pub fn lacks(at: usize, nodes: &[Node], answers: &Answers) -> Option<String> {
    let info = answers[at].as_ref().filter(|info| is_on(info) && !are_sentinels_pending(nodes, answers))?;
    if info.kind() != Some(Kind::Primary) {
        return (!info.is("durability_member", "1")).then(|| "is not in the in-sync set".to_owned());
    }
    let (state, reason) = (info.text("durability_state"), info.get("durability_reason").unwrap_or("none"));
    let (copies, witnesses_up) = (info.number("durability_copies"), info.number("durability_witnesses_up"));
    let expected = 1 + probe::replicas_of(&nodes[at], answers).filter(|replica| is_on(replica)).count() as u64;
    match state {
        "leading" if copies < expected => Some(format!("has {copies} of {expected} copies in sync")),
        "leading" if witnesses_up < LEAST_WITNESSES => {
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
    use crate::shape::Shape;

    fn group() -> Vec<Node> {
        let recipe = Shape::Sentinel.recipe();
        (recipe.nodes)(&recipe.sizes).unwrap()
    }

    /// `fields` are those of `INFO durability`, without their prefix.
    fn server(role: &str, fields: &str) -> Option<Fields> {
        probe::answer(&format!("{role} durability_{}", fields.replace(' ', " durability_")))
    }

    fn replica(fields: &str) -> Option<Fields> {
        server("role:slave master_port:7000", fields)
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
            let answers = [server("role:master", primary), replica(MEMBER), replica(second)];
            let lacking: String = (0..3).filter_map(|at| lacks(at, &group()[..3], &answers)).collect();
            assert_eq!(lacking, expected, "{primary}; {second}");
        }
    }

    #[test]
    fn no_roster_is_awaited_before_the_sentinels_start() {
        let primary = |fields| [server("role:master", fields), None, None];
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
            Ok::<_, Error>(nodes.iter().filter(|node| node.directives.iter().any(|line| line == DIRECTIVE)).count())
        };
        assert_eq!(assigned(durable.path(), true).unwrap(), 3);
        assert_eq!(assigned(durable.path(), false).unwrap(), 3);
        assert_eq!(assigned(plain.path(), false).unwrap(), 0);
        assert!(assigned(plain.path(), true).unwrap_err().to_string().contains("lacks \"durability replicated\""));
    }
}
