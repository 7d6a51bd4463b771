//! Active-active sites. Each is a primary with its replicas, or a cluster, made by the recipe of that shape.

use discovery::Kind;

use super::{Recipe, Sizes, cluster, primary_replica};
use crate::error::{Error, Usage};
use crate::node::{Files, Node};
use crate::probe::Answers;

pub const RECIPE: Recipe = Recipe {
    sizes: Sizes { base_port: 7000, sites: 3, primaries: 1, replicas: 0, named_by_role: false },
    nodes,
    form: Some(form),
    lacks,
    hints,
};

const MOST_SITES: u16 = 8;

fn nodes_per_site(sizes: &Sizes) -> u32 {
    u32::from(sizes.primaries) * (u32::from(sizes.replicas) + 1)
}

fn site_name(at: usize) -> String {
    format!("site-{}", at + 1)
}

fn nodes(sizes: &Sizes) -> Result<Vec<Node>, Usage> {
    if !(2..=MOST_SITES).contains(&sizes.sites) || sizes.primaries == 0 {
        return Err(Usage::Sites { most: MOST_SITES });
    }
    let recipe = if sizes.primaries > 1 { cluster::nodes } else { primary_replica::nodes };
    let ports = sizes.ports(nodes_per_site(sizes).min(u32::from(u16::MAX)) * u32::from(sizes.sites))?;
    let first_ports = ports.step_by(nodes_per_site(sizes) as usize);
    let sites: Vec<Vec<Node>> =
        first_ports.map(|base_port| recipe(&Sizes { base_port, ..*sizes })).collect::<Result<_, _>>()?;
    let peers: Vec<String> = sites.iter().enumerate().map(|(at, nodes)| as_peer(at, nodes)).collect();
    let mut all = Vec::new();
    for (at, nodes) in sites.into_iter().enumerate() {
        let (name, others) = (site_name(at), [&peers[..at], &peers[at + 1..]].concat().join(" "));
        let is_alone = nodes.len() == 1;
        for mut node in nodes {
            node.name = if is_alone { name.clone() } else { format!("{name}-{}", node.name) };
            all.push(node.with(&format!("site-name {name}")).with(&format!("site-peers {others}")));
        }
    }
    Ok(all)
}

/// A site as `site-peers` lists it.
fn as_peer(at: usize, nodes: &[Node]) -> String {
    let addresses: Vec<String> = nodes.iter().map(|node| format!("127.0.0.1:{}", node.port)).collect();
    format!("{}={}", site_name(at), addresses.join(","))
}

fn form(sizes: &Sizes, nodes: &[Node], files: &[Files]) -> Result<(), Error> {
    if sizes.primaries == 1 {
        return Ok(());
    }
    let size = nodes_per_site(sizes) as usize;
    nodes.chunks(size).zip(files.chunks(size)).try_for_each(|(nodes, files)| cluster::form(sizes, nodes, files))
}

fn lacks(at: usize, nodes: &[Node], answers: &Answers) -> Option<String> {
    let info = answers[at].as_ref()?;
    let absent: Vec<&str> = info.absent_sites().map(|(name, _)| name).collect();
    let in_its_site = cluster::lacks(at, nodes, answers).filter(|_| info.is_cluster());
    in_its_site.or_else(|| (!absent.is_empty()).then(|| format!("has no link to {}", absent.join(", "))))
}

fn hints(nodes: &[Node], answers: &Answers) -> Vec<String> {
    let primaries = nodes.iter().zip(answers.iter().flatten()).filter(|(_, info)| info.kind() == Some(Kind::Primary));
    let targets: Vec<String> = primaries
        .map(|(node, info)| format!("{}-p {}", if info.is_cluster() { "-c " } else { "" }, node.port))
        .collect();
    let [first, .., last] = &targets[..] else { return Vec::new() };
    vec![
        format!("{first} INCRBY visits 7"),
        format!("{last} INCRBY visits 3"),
        format!("{first} GET visits"),
        format!("{first} INFO sites"),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_lists_all_nodes_of_the_other_sites() {
        let four = nodes(&Sizes { sites: 2, replicas: 1, ..RECIPE.sizes }).unwrap();
        assert_eq!((four.len(), four[3].name.as_str()), (4, "site-2-server-2"));
        let peers = "site-peers site-1=127.0.0.1:7000,127.0.0.1:7001";
        assert_eq!(four[3].directives, ["replicaof 127.0.0.1 7002", "site-name site-2", peers]);
        assert_eq!(nodes(&Sizes { primaries: 3, ..RECIPE.sizes }).unwrap().len(), 9);
        for sites in [0, 1, 9] {
            assert!(nodes(&Sizes { sites, ..RECIPE.sizes }).is_err());
        }
    }
}
