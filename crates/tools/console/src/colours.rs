//! The colour of each shard. It is kept here rather than in the page, so that it survives reloads and is the same in every browser.
//!
//! A replica has its primary's colour, so a shard keeps its colour through a failover. Moving slots changes no colour.

use std::collections::{BTreeMap, BTreeSet};

use crate::node::{Node, Role};
use crate::slots::Slots;

/// `style.css` defines this many.
const PALETTE: usize = 8;

#[derive(Debug, Default)]
pub struct Colours(BTreeMap<String, usize>);

impl Colours {
    pub fn of(&self, place: &str) -> Option<usize> {
        self.0.get(place).copied()
    }

    pub fn update(&mut self, nodes: &BTreeMap<String, Node>, slots: &Slots) {
        let owners: BTreeSet<&String> = slots.names.iter().filter(|name| slots.count(name) > 0).collect();
        self.0.retain(|place, _| nodes.contains_key(place) || owners.contains(place));
        owners.iter().for_each(|owner| self.assign(owner));
        let taken: BTreeSet<usize> = owners.iter().filter_map(|owner| self.of(owner)).collect();
        for node in nodes.values().filter(|node| node.is_up() && !owners.contains(&node.place)) {
            match &node.role {
                Role::Replica(primary) => self.0.extend(self.of(primary).map(|colour| (node.place.clone(), colour))),
                Role::Primary => {
                    // A former replica that starts a shard of its own needs its own colour.
                    if taken.len() < PALETTE && self.of(&node.place).is_some_and(|colour| taken.contains(&colour)) {
                        self.0.remove(&node.place);
                    }
                    self.assign(&node.place);
                }
                Role::Sentinel | Role::Proxy | Role::Unknown => (),
            }
        }
    }

    /// Gives the least used colour to a node that has none.
    fn assign(&mut self, place: &str) {
        let uses = |colour: &usize| self.0.values().filter(|own| *own == colour).count();
        let colour = (0..PALETTE).min_by_key(uses).unwrap_or(0);
        self.0.entry(place.to_owned()).or_insert(colour);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::State;
    use client::Address;

    /// Each node is a port with its slots, or with the address of its primary.
    fn update(colours: &mut Colours, layout: &[(u16, &str)]) -> Vec<usize> {
        let node = |(port, has): &(u16, &str)| {
            let mut node = Node::new(Address::tcp("h", *port), 0);
            (node.state, node.role) = (State::Up, Role::Replica((*has).to_owned()));
            if !has.starts_with('h') {
                let line = format!("n{port} h:{port}@0 myself,master - 0 0 1 connected {has}");
                (node.role, node.server.nodes) =
                    (Role::Primary, vec![cluster_admin::Node::parse(line.trim()).unwrap()]);
            }
            (node.place.clone(), node)
        };
        let mut nodes: BTreeMap<_, _> = layout.iter().map(node).collect();
        let lines = Vec::from_iter(nodes.values().flat_map(|node| node.server.nodes.clone()));
        for node in nodes.values_mut() {
            let others = lines.iter().filter(|line| line.address() != node.place);
            node.server.nodes.extend(others.map(|line| cluster_admin::Node { flags: Vec::new(), ..line.clone() }));
        }
        colours.update(&nodes, &Slots::read(&nodes, "", &Slots::default(), cluster_admin::Node::address));
        layout.iter().map(|(port, _)| colours.of(&format!("h:{port}")).unwrap()).collect()
    }

    #[test]
    fn a_shard_keeps_its_colour() {
        let colours = &mut Colours::default();
        assert_eq!(update(colours, &[(2, "0-9"), (3, "10-19"), (4, "h:2")]), [0, 1, 0]);
        assert_eq!(update(colours, &[(2, "5-9"), (3, "0-4 10-19"), (4, "h:2")]), [0, 1, 0], "reshard");
        assert_eq!(update(colours, &[(2, "h:4"), (3, "0-4"), (4, "5-9")]), [0, 1, 0], "failover");
        assert_eq!(update(colours, &[(1, "10"), (2, "h:4"), (3, "0-4"), (4, "5-9")]), [2, 0, 1, 0], "new shard");
        assert_eq!(update(colours, &[(1, "10"), (2, ""), (3, "0-4"), (4, "5-9")]), [2, 3, 1, 0], "replica reset");
    }
}
