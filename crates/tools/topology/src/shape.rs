//! The shapes that a topology can have, each a recipe.

mod active_active;
pub mod cluster;
mod group;
mod primary_replica;
mod sentinel;

use std::fmt;

use crate::error::{Error, Usage};
use crate::node::{Files, Node};
use crate::probe::Answers;

/// What a shape is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    Group,
    PrimaryReplica,
    Sentinel,
    Cluster,
    ActiveActive,
}

/// Where it is and how large.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    pub base_port: u16,
    pub sites: u16,
    /// Of each site.
    pub primaries: u16,
    /// Of each primary.
    pub replicas: u16,
    /// Its servers are called `primary` and `replica-1`, as they were in folders made long ago, though roles change.
    pub named_by_role: bool,
}

/// What somebody said about the sizes; the rest is as it is, or as the recipe has it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wish {
    pub base_port: Option<u16>,
    pub sites: Option<u16>,
    pub primaries: Option<u16>,
    pub replicas: Option<u16>,
}

/// Makes one thing of nodes.
pub type Form = fn(&Sizes, &[Node], &[Files]) -> Result<(), Error>;

/// How to make a shape.
pub struct Recipe {
    pub sizes: Sizes,
    /// The nodes, in the order in which they are started.
    pub nodes: fn(&Sizes) -> Result<Vec<Node>, Usage>,
    /// Makes one thing of nodes that all answer, where they do not make themselves known to each other. Called by each `up` until
    /// it has succeeded: it must finish what was begun, and leave alone what was formed and then changed.
    pub form: Option<Form>,
    /// What a node that answers lacks as part of this shape, given what all nodes report. See `health.rs`.
    pub lacks: fn(at: usize, nodes: &[Node], answers: &Answers) -> Option<String>,
    /// Arguments of `rubellite cli` that show it at work.
    pub hints: fn(&[Node], &Answers) -> Vec<String>,
}

/// By name, in the order in which they are shown.
const SHAPES: [(&str, Shape); 5] = [
    ("group", Shape::Group),
    ("primary-replica", Shape::PrimaryReplica),
    ("sentinel", Shape::Sentinel),
    ("cluster", Shape::Cluster),
    ("active-active", Shape::ActiveActive),
];

impl Shape {
    pub fn named(name: &str) -> Result<Shape, Usage> {
        let shape = SHAPES.iter().find(|(known, _)| *known == name).map(|(_, shape)| *shape);
        shape.ok_or_else(|| Usage::UnknownShape { name: name.to_owned(), choices: Shape::names() })
    }

    pub fn name(self) -> &'static str {
        SHAPES.iter().find(|(_, shape)| *shape == self).map_or("", |(name, _)| name)
    }

    pub fn names() -> String {
        SHAPES.map(|(name, _)| name).join(", ")
    }

    /// Whether it is one data set with automatic failover, as a proxy and `durability replicated` need.
    pub fn has_failover(self) -> bool {
        matches!(self, Shape::Group | Shape::Sentinel | Shape::Cluster)
    }

    pub fn recipe(self) -> &'static Recipe {
        match self {
            Shape::Group => &group::RECIPE,
            Shape::PrimaryReplica => &primary_replica::RECIPE,
            Shape::Sentinel => &sentinel::RECIPE,
            Shape::Cluster => &cluster::RECIPE,
            Shape::ActiveActive => &active_active::RECIPE,
        }
    }
}

impl Wish {
    /// These sizes, and what was said in their place.
    pub fn over(&self, sizes: &Sizes) -> Sizes {
        Sizes {
            base_port: self.base_port.unwrap_or(sizes.base_port),
            sites: self.sites.unwrap_or(sizes.sites),
            primaries: self.primaries.unwrap_or(sizes.primaries),
            replicas: self.replicas.unwrap_or(sizes.replicas),
            named_by_role: sizes.named_by_role,
        }
    }
}

impl Sizes {
    /// A port for each of `count` nodes.
    fn ports(&self, count: u32) -> Result<impl Iterator<Item = u16>, Usage> {
        let first = self.base_port;
        let last = u32::from(first) + count.saturating_sub(1);
        if first == 0 || last > u32::from(u16::MAX) {
            return Err(Usage::Ports { first, count });
        }
        Ok(first..=last as u16)
    }
}

/// As the flags of `up`.
impl fmt::Display for Sizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Sizes { base_port, sites, primaries, replicas, .. } = self;
        let sites = if *sites > 1 { format!(" --sites {sites}") } else { String::new() };
        write!(f, "--base-port {base_port}{sites} --primaries {primaries} --replicas {replicas}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_shape_is_found_by_its_name_and_has_nodes() {
        for (name, shape) in SHAPES {
            assert_eq!((Shape::named(name), shape.name()), (Ok(shape), name));
            let recipe = shape.recipe();
            assert!((recipe.nodes)(&recipe.sizes).is_ok_and(|nodes| nodes.len() > 1), "{name}");
        }
        assert!(
            Shape::named("ring").is_err_and(|error| error.to_string().contains("primary-replica, sentinel, cluster"))
        );
    }

    #[test]
    fn ports_follow_each_other_and_end_where_ports_end() {
        let sizes = |base_port| Sizes { base_port, sites: 1, primaries: 1, replicas: 1, named_by_role: false };
        assert_eq!(sizes(7000).ports(3).unwrap().collect::<Vec<_>>(), [7000, 7001, 7002]);
        assert_eq!(sizes(65534).ports(2).unwrap().collect::<Vec<_>>(), [65534, 65535]);
        assert!(sizes(65534).ports(3).is_err());
        assert!(sizes(0).ports(1).is_err());
    }

    #[test]
    fn what_was_not_said_stays() {
        let sizes = Sizes { base_port: 7000, sites: 1, primaries: 1, replicas: 2, named_by_role: false };
        let wish = Wish { replicas: Some(5), ..Wish::default() };
        assert_eq!(wish.over(&sizes), Sizes { replicas: 5, ..sizes });
        assert_eq!(Wish::default().over(&sizes), sizes);
    }
}
