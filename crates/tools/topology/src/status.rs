//! `status`: what runs, and what it is now.

use std::path::Path;

use crate::facts::{self, Answers};
use crate::folder::Folder;
use crate::node::{Files, Node};
use crate::screen::{self, Row};
use crate::{durable, process, proxy};

/// Prints the table. The error is a line for people, and says what is wrong.
pub fn run(path: &Path) -> Result<(), String> {
    let Some(folder) = Folder::open(path)? else {
        return Err(format!("there is no topology in {}", path.display()));
    };
    let recipe = folder.shape.recipe();
    let mut nodes = (recipe.nodes)(&folder.sizes)?;
    let own = nodes.len();
    nodes.extend(proxy::existing(&folder.path));
    let files: Vec<Files> = nodes.iter().map(|node| node.files(&folder.path)).collect();
    let answers: Vec<_> = nodes.iter().zip(&files).map(|(node, files)| facts::ask(node, files)).collect();
    let lacks = |at: usize| match &answers[at] {
        None => Some("is not running".to_owned()),
        Some(facts) if at >= own => proxy::lacks(facts),
        Some(_) => (recipe.lacks)(at, &nodes[..own], &answers[..own]).or_else(|| durable::lacks(at, &nodes, &answers)),
    };
    let problems: Vec<Option<String>> = (0..nodes.len()).map(lacks).collect();
    screen::print(&table(&nodes, &files, &answers, &problems))?;
    let stopped = nodes.iter().zip(&answers).filter(|(_, facts)| facts.is_none());
    let mut wrong: Vec<String> = stopped.map(|(node, _)| format!("{} is not running", node.name)).collect();
    match problems.iter().flatten().count() - wrong.len() {
        0 => {}
        1 => wrong.push("1 running node is not ready".to_owned()),
        count => wrong.push(format!("{count} running nodes are not ready")),
    }
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join(", ")) }
}

/// A line for each node, whether it answers or not. `problems` has what each lacks, or is empty if all are ready.
pub fn table(nodes: &[Node], files: &[Files], answers: &Answers, problems: &[Option<String>]) -> String {
    let row = |at: usize| {
        let (node, files, facts) = (&nodes[at], &files[at], &answers[at]);
        let state = problems.get(at).and_then(Option::as_deref).unwrap_or("ready");
        let silent = || process::running(node, files).ok().flatten();
        let process_id = facts.as_ref().map(|facts| facts.process_id).or_else(silent);
        Row {
            name: node.name.clone(),
            role: match facts {
                Some(facts) => facts.role.name(),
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
