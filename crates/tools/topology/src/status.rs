//! `status`: what runs, and what it is now.

use std::path::Path;

use discovery::{Fields, Kind};

use crate::folder::Folder;
use crate::health::{self, Lack};
use crate::node::{Files, Node};
use crate::probe::{self, Answers};
use crate::screen::{self, Row};
use crate::{Error, process, proxy};

/// Prints the table. Fails unless every node is ready.
pub fn run(path: &Path) -> Result<(), Error> {
    let folder = Folder::existing(path)?;
    let recipe = folder.shape.recipe();
    let mut nodes = (recipe.nodes)(&folder.sizes)?;
    nodes.extend(proxy::existing(&folder.path));
    let files: Vec<Files> = nodes.iter().map(|node| node.files(&folder.path)).collect();
    // In a copy, the ports may belong to the original's nodes.
    let answer = |(node, files)| probe::info(node, files).filter(|_| !matches!(process::find(node, files), Ok(None)));
    let answers: Vec<_> = nodes.iter().zip(&files).map(answer).collect();
    let lacks = |at: usize| match health::lack(recipe, at, &nodes, &answers)? {
        Lack::Silent => Some("is not running".to_owned()),
        lack => Some(lack.to_string()),
    };
    let problems: Vec<Option<String>> = (0..nodes.len()).map(lacks).collect();
    screen::print(&(table(&nodes, &files, &answers, &problems) + &weakened(&nodes, &answers)))?;
    match summary(&nodes, &answers, &problems) {
        wrong if wrong.is_empty() => Ok(()),
        wrong => Err(Error::Unhealthy(wrong)),
    }
}

/// What is wrong. A node that serves is ready, even if it reports that others are missing.
fn summary(nodes: &[Node], answers: &Answers, problems: &[Option<String>]) -> Vec<String> {
    let stopped = nodes.iter().zip(answers).filter(|(_, info)| info.is_none());
    let mut wrong: Vec<String> = stopped.map(|(node, _)| format!("{} is not running", node.name)).collect();
    let troubled = answers.iter().zip(problems).filter_map(|(info, problem)| problem.as_ref().and(info.as_ref()));
    let (serving, unready): (Vec<_>, Vec<_>) = troubled.partition(|info| info.readiness().is_ok());
    match unready.len() {
        0 if serving.is_empty() => {}
        0 if wrong.is_empty() => wrong.push("all nodes serve, but some report a problem".to_owned()),
        0 => wrong.push("but the other nodes serve".to_owned()),
        1 => wrong.push("1 running node is not ready".to_owned()),
        count => wrong.push(format!("{count} running nodes are not ready")),
    }
    wrong
}

/// A warning for each member whose settings protect less than the defaults of a group.
fn weakened(nodes: &[Node], answers: &Answers) -> String {
    let warning = |(node, info): (&Node, &Option<Fields>)| {
        let names = info.as_ref()?.get("group_weakened").filter(|names| !names.is_empty())?;
        let remedy = "These settings protect less than a group's defaults; see `rubellite doctor`";
        Some(format!("Warning: {} has group_weakened:{names}. {remedy}.\n", node.name))
    };
    nodes.iter().zip(answers).filter_map(warning).collect()
}

/// A line for each node, whether it answers or not. `problems` has what each lacks, or is empty if all are ready.
pub fn table(nodes: &[Node], files: &[Files], answers: &Answers, problems: &[Option<String>]) -> String {
    let row = |at: usize| {
        let (node, files, info) = (&nodes[at], &files[at], &answers[at]);
        let state = problems.get(at).and_then(Option::as_deref).unwrap_or("ready");
        let silent = || process::running(node, files).ok().flatten();
        let process_id = info.as_ref().and_then(probe::process_id).or_else(silent);
        Row {
            name: node.name.clone(),
            role: match info {
                Some(info) => info.kind().map_or("", Kind::name),
                None if process_id.is_some() => "silent",
                None => "down",
            },
            address: format!("127.0.0.1:{}", node.port),
            process_id,
            folder: files.folder.display().to_string(),
            state: state.strip_prefix("is ").unwrap_or(state).to_owned(),
        }
    };
    let rows: Vec<Row> = (0..answers.len()).map(row).collect();
    screen::table(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::answer;

    #[test]
    fn a_node_that_serves_is_not_counted_as_unready() {
        let nodes = [Node::new("a", 1), Node::new("b", 2)];
        let [serves, refuses] = ["yes", "no"].map(|ready| answer(&format!("role:master ready:{ready}")));
        for (answers, expected) in [
            ([None, serves.clone()], "a is not running, but the other nodes serve"),
            ([None, refuses.clone()], "a is not running, 1 running node is not ready"),
            ([serves.clone(), refuses], "1 running node is not ready"),
            ([serves.clone(), serves], "all nodes serve, but some report a problem"),
        ] {
            let problems = vec![Some("has a problem".to_owned()); 2];
            assert_eq!(summary(&nodes, &answers, &problems).join(", "), expected);
        }
    }
}
