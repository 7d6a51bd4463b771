//! `up --durable`: servers with `durability replicated`. Their configuration files are the only record of it.

use std::path::Path;

use cluster_admin::health::is_durable;
use discovery::Fields;

use crate::Error;
use crate::node::{Node, Program};
use crate::probe::Answers;

const DIRECTIVE: &str = "durability replicated";

const AWAITS_SENTINELS: &str = "is waiting for the Sentinels";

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
    let has_roster = |info: &Fields| is_durable(info) && info.number("durability_copies") > 0;
    are_sentinels_pending(nodes, answers) && answers.iter().flatten().any(has_roster)
}

/// The state of a server that lacks nothing but the Sentinels, which start later.
pub fn awaits_sentinels(at: usize, nodes: &[Node], answers: &Answers) -> Option<String> {
    (is_durable(answers[at].as_ref()?) && are_sentinels_pending(nodes, answers)).then(|| AWAITS_SENTINELS.to_owned())
}

pub fn are_sentinels_pending(nodes: &[Node], answers: &Answers) -> bool {
    nodes[answers.len()..].iter().any(|node| node.program == Program::Sentinel)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe;
    use crate::shape::Shape;

    fn group() -> Vec<Node> {
        let recipe = Shape::Sentinel.recipe();
        (recipe.nodes)(&recipe.sizes).unwrap()
    }

    /// `fields` are those of `INFO durability`, without their prefix.
    fn server(role: &str, fields: &str) -> Option<Fields> {
        probe::answer(&format!("{role} durability_{}", fields.replace(' ', " durability_")))
    }

    #[test]
    fn no_roster_is_awaited_before_the_sentinels_start() {
        let primary = |fields| [server("role:master", fields), None, None];
        let (new, restarted) = (primary("state:taking-over copies:0"), primary("state:taking-over copies:3"));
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
