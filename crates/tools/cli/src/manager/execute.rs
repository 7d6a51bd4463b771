//! Steps as commands.

use std::thread;
use std::time::{Duration, Instant};

use cluster_admin::{NodeId, Plan, Slot, Step};
use discovery::SlotMap;

use super::FAILED;
use super::cluster::{Cluster, Refusal, refused};
use crate::failure::Failure;

/// What a node may answer to `SETSLOT … NODE` when it has just lost its last slot and turned into a replica of the new owner, or
/// its replicas did. The cluster tells it the rest.
const HARMLESS: [&str; 4] = [
    "ERR Please use SETSLOT only with masters.",
    "ERR Please use SETSLOT only with primaries.",
    "UNBLOCKED",
    REPLICAS_ARE_LATE,
];

/// A primary tells its replicas of a `SETSLOT` first, and answers this when one of them has not confirmed it in two seconds.
const REPLICAS_ARE_LATE: &str = "NOREPLICAS";

/// For how long it is then asked again: with the usual `repl-timeout` a replica that stays silent has been given up by then.
const LATENESS: Duration = Duration::from_secs(90);

/// For how long a new replica may not have heard of its primary.
const INTRODUCTION: Duration = Duration::from_secs(10);

/// Why a step came to no end.
#[derive(Debug)]
pub enum Halt {
    Failure(Failure),
    /// A node refused; nobody has told.
    Refused {
        place: String,
        text: String,
    },
    /// The same, and it was told.
    Told(String),
}

impl From<Failure> for Halt {
    fn from(failure: Failure) -> Self {
        Halt::Failure(failure)
    }
}

/// Whether moves are shown: a line for each slot, a dot for each key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Voice {
    Loud,
    Quiet,
}

impl Cluster<'_> {
    /// Does one step and notes what it made of the picture.
    pub fn execute(&mut self, step: &Step, voice: Voice) -> Result<(), Halt> {
        match step {
            Step::Move { slot, from, to } => self.move_slots(&[*slot], from, to, voice)?,
            Step::MoveKeys { slot, from, to } => self.carry(*slot, from, to, voice)?,
            Step::Assign { slot, at, owner } => self.set_slots(at, &[*slot], "NODE", Some(owner), true)?,
            Step::Import { slot, at, from } => self.set_slot(at, *slot, "IMPORTING", Some(from))?,
            Step::Close { slot, at } => self.set_slot(at, *slot, "STABLE", None)?,
            Step::Drop { slot, at } => {
                if let Err(halt) = self.tell(at, &["CLUSTER", "DELSLOTS", &slot.to_string()])
                    && self.is_served(at, *slot)
                {
                    return Err(halt);
                }
            }
            Step::Claim { slot, at, close } => self.claim(*slot, at, *close)?,
            Step::Take { first, last, at } => {
                let mut words = vec!["CLUSTER".to_owned(), "ADDSLOTS".to_owned()];
                words.extend((first.number()..=last.number()).map(|slot| slot.to_string()));
                self.tell(at, &words)?;
            }
            Step::Epoch { at, epoch } => {
                // A node that has an epoch already keeps it; that is no reason to stop.
                let _ = self.ask(at, &["CLUSTER", "SET-CONFIG-EPOCH", &epoch.to_string()]);
            }
            Step::Meet { at, with } => self.introduce(at, with)?,
            Step::Replicate { at, primary } => self.replicate(at, primary)?,
            Step::Forget { at, node } => match self.tell(at, &["CLUSTER", "FORGET", node.as_str()]) {
                // Who has forgotten already is as good.
                Err(Halt::Refused { text, .. }) if text.contains("Unknown node") => (),
                other => other?,
            },
            Step::Reset { at } => self.tell(at, &["CLUSTER", "RESET", "SOFT"])?,
        }
        self.picture.apply(step);
        Ok(())
    }

    /// Does all of a plan, telling what it is about. Once nodes have met, the rest waits until they agree.
    pub fn execute_all(&mut self, plan: &Plan) -> Result<(), Failure> {
        let mut chapter = "";
        for step in &plan.steps {
            let (next, line) = match step {
                Step::Take { .. } => ("slots", None),
                Step::Epoch { .. } => ("epochs", Some(">>> Assign a different config epoch to each node\n")),
                Step::Meet { .. } => ("meet", Some(">>> Sending CLUSTER MEET messages to join the cluster\n")),
                _ => ("rest", None),
            };
            if next != chapter {
                if chapter == "slots" {
                    self.manager.info(">>> Nodes configuration updated\n")?;
                }
                if chapter == "meet" {
                    self.wait_for_agreement()?;
                }
                if let Some(line) = line {
                    self.manager.info(line)?;
                }
                chapter = next;
            }
            let done = self.execute(step, Voice::Loud);
            self.or_tell(done)?;
        }
        if chapter == "meet" {
            self.wait_for_agreement()?;
        }
        // Who has been forgotten stays a stranger.
        let joins = plan.steps.iter().any(|step| matches!(step, Step::Meet { .. }));
        if joins { self.wait_until_acquainted() } else { Ok(()) }
    }

    /// An interrupted step is told and ends the subcommand.
    pub fn or_tell(&self, result: Result<(), Halt>) -> Result<(), Failure> {
        result.or_else(|halt| match halt {
            Halt::Failure(failure) => Err(failure),
            Halt::Refused { place, text } => self.manager.fail(&refused(&place, &text)),
            Halt::Told(_) => Err(FAILED),
        })
    }

    /// A command of which only the success counts.
    pub fn tell<S: AsRef<[u8]>>(&mut self, at: &NodeId, words: &[S]) -> Result<(), Halt> {
        let place = self.address(at);
        self.ask(at, words).map(|_| ()).map_err(|refusal| Halt::Refused { place, text: refusal.text().to_owned() })
    }

    pub fn set_slot(&mut self, at: &NodeId, slot: Slot, state: &str, node: Option<&NodeId>) -> Result<(), Halt> {
        self.set_slots(at, &[slot], state, node, false)
    }

    /// The classic protocol, for several slots at once: what they are told goes to each node in one piece. The new owner is told first: if it
    /// were told last and died before, nobody would own the slots.
    pub fn move_slots(&mut self, slots: &[Slot], from: &NodeId, to: &NodeId, voice: Voice) -> Result<(), Halt> {
        let opened = self.set_slots(to, slots, "IMPORTING", Some(from), false);
        let opened = opened.and_then(|()| self.set_slots(from, slots, "MIGRATING", Some(to), false));
        if opened.is_err() {
            // No key has left, but for slots that were open before. What cannot be closed now is found by a check.
            let was_open = |slot: &Slot| self.picture.node(to).is_some_and(|node| node.importing_from(*slot).is_some());
            let fresh: Vec<Slot> = slots.iter().copied().filter(|slot| !was_open(slot)).collect();
            for id in [from, to] {
                let _ = self.set_slots(id, &fresh, "STABLE", None, false);
            }
            return opened;
        }
        let filled = self.filled(slots, from)?;
        for slot in slots {
            self.show_move(*slot, from, to, voice)?;
            let moved = if filled.contains(slot) { self.move_keys(*slot, from, to, voice) } else { Ok(()) };
            if voice == Voice::Loud {
                self.manager.print("\n")?;
            }
            moved?;
        }
        self.set_slots(to, slots, "NODE", Some(to), false)?;
        let others = self.picture.reachable_primaries().map(|node| node.id.clone());
        let others: Vec<NodeId> = others.filter(|id| id != from && id != to).collect();
        std::iter::once(from).chain(&others).try_for_each(|id| self.set_slots(id, slots, "NODE", Some(to), true))
    }

    /// The same word about several slots. `may_follow`: the node may have turned into a replica by it.
    fn set_slots(
        &mut self,
        at: &NodeId,
        slots: &[Slot],
        state: &str,
        node: Option<&NodeId>,
        may_follow: bool,
    ) -> Result<(), Halt> {
        let place = self.address(at);
        let refused = |text: String| Halt::Refused { place: place.clone(), text };
        let words = |slot: &Slot| {
            let mut words = vec!["CLUSTER".to_owned(), "SETSLOT".to_owned(), slot.to_string(), state.to_owned()];
            words.extend(node.map(|node| node.as_str().to_owned()));
            words
        };
        let Some(link) = self.link(at) else { return Err(refused("not connected".to_owned())) };
        let began = Instant::now();
        let mut left: Vec<Vec<String>> = slots.iter().map(words).collect();
        while !left.is_empty() {
            let replies = link.pipeline(&left).map_err(|error| refused(error.to_string()))?;
            for (command, reply) in std::mem::take(&mut left).into_iter().zip(replies) {
                match reply.as_error().map(String::from_utf8_lossy) {
                    None => (),
                    Some(text) if may_follow && is_harmless(&text) => (),
                    Some(text) if text.starts_with(REPLICAS_ARE_LATE) && began.elapsed() < LATENESS => {
                        left.push(command);
                    }
                    Some(text) => return Err(refused(text.into_owned())),
                }
            }
        }
        Ok(())
    }

    /// Those of the slots that have keys. Slots that are leaving get no new ones.
    fn filled(&mut self, slots: &[Slot], at: &NodeId) -> Result<Vec<Slot>, Halt> {
        if self.databases(at) > 1 {
            return Ok(slots.to_vec());
        }
        let place = self.address(at);
        let refused = |text: String| Halt::Refused { place: place.clone(), text };
        let words = |slot: &Slot| vec!["CLUSTER".to_owned(), "COUNTKEYSINSLOT".to_owned(), slot.to_string()];
        let Some(link) = self.link(at) else { return Err(refused("not connected".to_owned())) };
        let counts = link.pipeline(&slots.iter().map(words).collect::<Vec<_>>());
        let counts = counts.map_err(|error| refused(error.to_string()))?;
        Ok(slots.iter().zip(counts).filter(|(_, count)| count.as_int() != Some(0)).map(|(slot, _)| *slot).collect())
    }

    /// Keys alone.
    fn carry(&mut self, slot: Slot, from: &NodeId, to: &NodeId, voice: Voice) -> Result<(), Halt> {
        self.show_move(slot, from, to, voice)?;
        let moved = self.move_keys(slot, from, to, voice);
        if voice == Voice::Loud {
            self.manager.print("\n")?;
        }
        moved
    }

    pub fn show_move(&self, slot: Slot, from: &NodeId, to: &NodeId, voice: Voice) -> Result<(), Failure> {
        if voice == Voice::Quiet {
            return Ok(());
        }
        let colon = if self.manager.words.is_redis { ": " } else { "" };
        self.manager.print(&format!("Moving slot {slot} from {} to {}{colon}", self.address(from), self.address(to)))
    }

    fn claim(&mut self, slot: Slot, at: &NodeId, close: bool) -> Result<(), Halt> {
        let slot = slot.to_string();
        let close: &[&str] = if close { &["CLUSTER", "SETSLOT", &slot, "STABLE"] } else { &[] };
        self.tell(at, &["MULTI"])?;
        let drop: &[&str] = &["CLUSTER", "DELSLOTS", &slot];
        let add: &[&str] = &["CLUSTER", "ADDSLOTS", &slot];
        for words in [drop, add, close, &["CLUSTER", "BUMPEPOCH"]].into_iter().filter(|words| !words.is_empty()) {
            self.tell(at, words)?;
        }
        let place = self.address(at);
        let replies = self.ask(at, &["EXEC"]);
        let replies =
            replies.map_err(|refusal| Halt::Refused { place: place.clone(), text: refusal.text().to_owned() })?;
        // That the slot was nobody's, or that the epoch is the highest already, is no error.
        let added = replies.as_array().and_then(|replies| replies.get(1));
        match added.and_then(|reply| reply.as_error()) {
            Some(text) => Err(Halt::Refused { place, text: String::from_utf8_lossy(text).into_owned() }),
            None => Ok(()),
        }
    }

    /// Whether the node knows an owner of the slot.
    pub fn is_served(&mut self, at: &NodeId, slot: Slot) -> bool {
        let Ok(reply) = self.ask(at, &["CLUSTER", "SLOTS"]) else { return true };
        SlotMap::from_slots(&reply, "").ok().is_none_or(|map| map.owner(slot).is_some())
    }

    fn introduce(&mut self, at: &NodeId, with: &NodeId) -> Result<(), Halt> {
        let Some(node) = self.picture.node(with) else { return Ok(()) };
        let (host, port, bus_port) = (node.host.clone(), node.port, node.bus_port);
        let host = self.manager.resolve(&host)?;
        let mut words = vec!["CLUSTER".to_owned(), "MEET".to_owned(), host, port.to_string()];
        if bus_port != 0 && u32::from(bus_port) != u32::from(port) + 10_000 {
            words.push(bus_port.to_string());
        }
        self.tell(at, &words)
    }

    /// A node that has just joined may not know its primary yet.
    fn replicate(&mut self, at: &NodeId, primary: &NodeId) -> Result<(), Halt> {
        let began = Instant::now();
        loop {
            match self.ask(at, &["CLUSTER", "REPLICATE", primary.as_str()]) {
                Ok(_) => return Ok(()),
                Err(Refusal::Error(text)) if text.contains("Unknown node") && began.elapsed() < INTRODUCTION => {
                    thread::sleep(Duration::from_millis(100));
                }
                Err(refusal) => {
                    return Err(Halt::Refused { place: self.address(at), text: refusal.text().to_owned() });
                }
            }
        }
    }
}

fn is_harmless(text: &str) -> bool {
    HARMLESS.iter().any(|harmless| text.starts_with(harmless))
}
