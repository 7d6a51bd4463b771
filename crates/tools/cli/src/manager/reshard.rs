//! `--cluster reshard`: so many slots from these nodes to that one, asked for step by step or told by flags.

use std::collections::BTreeMap;

use cluster_admin::{Node, NodeId, Plan, Portion, Slot, Step};

use super::atomic::{Batch, shown};
use super::cluster::Cluster;
use super::execute::{Halt, Voice};
use super::progress::Progress;
use super::show::node_info;
use super::{FAILED, Manager};
use crate::failure::{Failure, fatal};
use arguments::number::leading_int;

/// So many slots are on their way at once. Clients are sent after their keys meanwhile, and whoever interrupts the manager has
/// them to close.
const TOGETHER: usize = 16;

pub fn run(manager: &Manager) -> Result<(), Failure> {
    let (host, port) = manager.place(&manager.request.words)?;
    let mut cluster = Cluster::load(manager, &host, port, false)?;
    cluster.check(false)?;
    if cluster.errors > 0 {
        return Err(fatal("*** Please fix your cluster problems before resharding"));
    }
    let slots = how_many(manager)?;
    let target = cluster.ask_target()?;
    let sources = cluster.ask_sources(&target)?;
    if sources.is_empty() {
        return Err(fatal("*** No source nodes given, operation aborted."));
    }
    manager.print(&format!("\nReady to move {slots} slots.\n  Source nodes:\n"))?;
    for source in sources.iter().chain([&target]) {
        if *source == target {
            manager.print("  Destination node:\n")?;
        }
        if let Some(node) = cluster.picture.node(source) {
            manager.print(&format!("{}\n", node_info(node, &cluster.picture, 4)))?;
        }
    }
    let givers: Vec<&Node> = sources.iter().filter_map(|id| cluster.picture.node(id)).collect();
    let portions = cluster_admin::reshard(&givers, slots);
    manager.print("  Resharding plan:\n")?;
    portions.iter().try_for_each(|portion| show(manager, portion))?;
    let plan = Plan::new("reshard", &cluster.picture, moves(&portions, &target));
    if !manager.announce(&plan)? {
        return Ok(());
    }
    let question = "Do you want to proceed with the proposed reshard plan (yes/no)? ";
    if !manager.request.yes && !manager.consent(question)? {
        return Err(FAILED);
    }
    cluster.progress = Progress::new(portions.iter().map(|portion| portion.slots.len()).sum());
    for portion in &portions {
        cluster.transfer(&portion.slots, &portion.from, &target, Voice::Loud)?;
    }
    Ok(())
}

fn how_many(manager: &Manager) -> Result<usize, Failure> {
    let mut slots = manager.request.slots;
    if slots == 0 {
        while !(1..=Slot::COUNT as i64).contains(&slots) {
            let answer = manager.ask(&format!("How many slots do you want to move (from 1 to {})? ", Slot::COUNT))?;
            slots = leading_int(answer.as_bytes());
        }
    }
    usize::try_from(slots).map_err(|_| fatal("*** The number of slots cannot be negative"))
}

fn show(manager: &Manager, portion: &Portion) -> Result<(), Failure> {
    if manager.words.is_redis {
        let lines: String =
            portion.slots.iter().map(|slot| format!("    Moving slot {slot} from {}\n", portion.from)).collect();
        return manager.print(&lines);
    }
    manager.print(&format!("    Moving slot range {} from {}\n", shown(&portion.slots), portion.from))
}

fn moves(portions: &[Portion], to: &NodeId) -> Vec<Step> {
    let of = |portion: &Portion| -> Vec<Step> {
        let step = |slot: &Slot| Step::Move { slot: *slot, from: portion.from.clone(), to: to.clone() };
        portion.slots.iter().map(step).collect()
    };
    portions.iter().flat_map(of).collect()
}

impl Cluster<'_> {
    fn ask_target(&mut self) -> Result<NodeId, Failure> {
        let mut named = self.manager.request.to.clone().unwrap_or_default();
        while named.is_empty() {
            named = self.manager.ask("What is the receiving node ID? ")?;
        }
        self.primary_named(&named)
    }

    /// A primary by its id.
    fn primary_named(&self, named: &str) -> Result<NodeId, Failure> {
        match self.picture.node(&NodeId::new(named)).filter(|node| !node.is_replica()) {
            Some(node) => Ok(node.id.clone()),
            None => self.manager.fail(&format!(
                "*** The specified node ({named}) is not known or not a {}, please retry.\n",
                self.manager.words.primary
            )),
        }
    }

    fn ask_sources(&mut self, target: &NodeId) -> Result<Vec<NodeId>, Failure> {
        let manager = self.manager;
        let mut sources: Vec<NodeId> = Vec::new();
        let told = manager.request.from.clone();
        let mut told_words = told.iter().flat_map(|from| from.split(',')).filter(|word| !word.is_empty());
        if told.is_none() {
            manager.print(
                "Please enter all the source node IDs.\n  Type 'all' to use all the nodes as source nodes for the hash slots.\n  \
                 Type 'done' once you entered all the source nodes IDs.\n",
            )?;
        }
        loop {
            let named = match (&told, told_words.next()) {
                (Some(_), None) => return Ok(sources),
                (Some(_), Some(word)) => word.to_owned(),
                (None, _) => manager.ask(&format!("Source node #{}: ", sources.len() + 1))?,
            };
            match named.as_str() {
                "done" if told.is_none() => return Ok(sources),
                "all" => {
                    let others = self.picture.primaries().filter(|node| node.id != *target);
                    return Ok(others.map(|node| node.id.clone()).collect());
                }
                _ => (),
            }
            let source = self.primary_named(&named)?;
            if source == *target {
                manager.error("*** It is not possible to use the target node as source node.\n")?;
            } else if !sources.contains(&source) {
                sources.push(source);
            }
        }
    }

    /// Moves slots from one node to another: atomically where that is possible, otherwise key by key.
    pub fn transfer(&mut self, mut slots: &[Slot], from: &NodeId, to: &NodeId, voice: Voice) -> Result<(), Failure> {
        let manager = self.manager;
        self.wait_until_acquainted()?;
        if manager.request.atomic == Some(true) {
            self.migrate_slots(slots, from, to, voice)?;
            slots
                .iter()
                .for_each(|slot| self.picture.apply(&Step::Move { slot: *slot, from: from.clone(), to: to.clone() }));
            self.await_propagation();
            return manager.print(&"#".repeat(slots.len()));
        }
        if manager.request.atomic.is_some() || !self.supports_atomic_migration(from, to) {
            return self.transfer_keys(slots, from, to, voice);
        }
        while !slots.is_empty() {
            let moved = match self.migrate_batch(slots, from, to)? {
                Batch::Moved(counts) => {
                    for (slot, keys) in slots.iter().zip(&counts).filter(|_| voice == Voice::Loud) {
                        self.show_move(*slot, from, to, voice)?;
                        manager.print(&format!("{}\n", ".".repeat(*keys)))?;
                    }
                    self.note_moved(&slots[..counts.len()], from, to, voice)?;
                    counts.len()
                }
                Batch::Declined(count) => self.transfer_keys(&slots[..count], from, to, voice).map(|()| count)?,
                Batch::Unavailable(why) => {
                    manager
                        .warn(&format!("[WARNING] Moving keys with MIGRATE. Atomic slot migration failed: {why}\n"))?;
                    self.transfer_keys(slots, from, to, voice).map(|()| slots.len())?
                }
            };
            slots = &slots[moved..];
        }
        self.await_propagation();
        Ok(())
    }

    fn transfer_keys(&mut self, slots: &[Slot], from: &NodeId, to: &NodeId, voice: Voice) -> Result<(), Failure> {
        slots.chunks(TOGETHER).try_for_each(|slots| match self.move_slots(slots, from, to, voice) {
            Ok(()) => self.note_moved(slots, from, to, voice),
            Err(Halt::Failure(failure)) => Err(failure),
            Err(Halt::Refused { text, .. } | Halt::Told(text)) => self.manager.fail(&self.move_failed(&text, voice)),
        })
    }

    /// Prints a mark for each slot that has arrived, and now and then the time remaining.
    fn note_moved(&mut self, slots: &[Slot], from: &NodeId, to: &NodeId, voice: Voice) -> Result<(), Failure> {
        let manager = self.manager;
        for slot in slots {
            self.picture.apply(&Step::Move { slot: *slot, from: from.clone(), to: to.clone() });
        }
        // Redis marks slots only where it does not show them otherwise.
        let has_marks = !manager.words.is_redis || voice == Voice::Quiet;
        if has_marks {
            manager.print(&"#".repeat(slots.len()))?;
        }
        let Some(line) = self.progress.advance(slots.len()) else { return Ok(()) };
        manager.print(if has_marks { "\n" } else { "" })?;
        manager.info(&line)
    }

    fn move_failed(&self, text: &str, voice: Voice) -> String {
        match (self.manager.words.is_redis, voice) {
            (false, _) => format!("clusterManagerMoveSlot failed: {text}\n"),
            (true, Voice::Loud) => format!("clusterManagerMoveSlot: {text}\n"),
            (true, Voice::Quiet) => format!("*** clusterManagerMoveSlot: {text}\n"),
        }
    }

    /// Does the moves of a plan, those of one way together.
    pub fn transfer_all(&mut self, steps: &[Step]) -> Result<(), Failure> {
        let mut ways: BTreeMap<(NodeId, NodeId), Vec<Slot>> = BTreeMap::new();
        for step in steps {
            if let Step::Move { slot, from, to } = step {
                ways.entry((from.clone(), to.clone())).or_default().push(*slot);
            }
        }
        self.progress = Progress::new(ways.values().map(Vec::len).sum());
        ways.into_iter().try_for_each(|((from, to), slots)| self.transfer(&slots, &from, &to, Voice::Loud))
    }
}
