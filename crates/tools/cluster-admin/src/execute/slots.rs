//! Changes the owner of slots with `CLUSTER SETSLOT`.

use std::time::Duration;

use discovery::SlotMap;
use resp::Value;

use super::{Error, Event, Executor, NodeError, Transport};
use crate::command::{cluster, set_slot};
use crate::{NodeId, Slot};

/// A primary sends a `SETSLOT` to its replicas first, and replies this if one has not acknowledged it in two seconds.
const REPLICAS_ARE_LATE: &str = "NOREPLICAS";

/// How long the command is then repeated. With the default `repl-timeout`, a silent replica has been dropped by then.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(90);

/// Replies to `SETSLOT … NODE` from a node that has just lost its last slot and become a replica of the new owner, or whose
/// replicas did. Gossip completes the change.
const HARMLESS: [&str; 3] = ["Please use SETSLOT only with", "UNBLOCKED", REPLICAS_ARE_LATE];

impl<T: Transport> Executor<'_, T> {
    /// Moves slots key by key. The commands for all of them go to each node in one pipeline.
    pub async fn move_slots(&mut self, slots: &[Slot], from: &NodeId, to: &NodeId) -> Result<(), Error> {
        let databases = self.databases(from).await?;
        let mut opened = self.set_slots(to, slots, &["IMPORTING", from.as_str()]).await;
        let mut migrating = Vec::new();
        if opened.is_ok() {
            opened = self.set_slots(from, slots, &["MIGRATING", to.as_str()]).await;
            migrating = slots.to_vec();
        }
        if let Err(error) = &opened {
            // Once the source migrates a slot, clients write its new keys to the target, and closing the slot would hide them. So
            // such a slot is moved, and only the others are closed. If the source does not answer, `fix` has to decide.
            let Some(source) = self.myself(from).await else { return Err(error.clone().into()) };
            migrating.retain(|slot| source.migrating_to(*slot) == Some(to));
            let target = self.node(to)?;
            let is_new = |slot: &Slot| source.migrating_to(*slot).or(target.importing_from(*slot)).is_none();
            let unused: Vec<Slot> = slots.iter().copied().filter(is_new).collect();
            for id in [from, to] {
                let _ = self.set_slots(id, &unused, &["STABLE"]).await;
            }
        }
        self.finish_move(&migrating, from, to, databases).await?;
        Ok(opened?)
    }

    /// The new owner learns of the change first: if it were last and failed before, the slots would have no owner.
    async fn finish_move(&mut self, slots: &[Slot], from: &NodeId, to: &NodeId, databases: usize) -> Result<(), Error> {
        let mut room = self.room(to).await?;
        // A migrating slot gets no new keys, so an empty one stays empty.
        for (slot, keys) in slots.iter().zip(self.count_in(from, slots, databases).await?) {
            if keys > 0 {
                self.move_keys(*slot, from, to, databases, &mut room).await?;
            } else {
                self.transport.report(Event::SlotStarted { slot: *slot, from, to });
                self.transport.report(Event::SlotFinished);
            }
        }
        self.set_slots(to, slots, &["NODE", to.as_str()]).await?;
        let others = self.picture.reachable_primaries().map(|node| &node.id).filter(|id| *id != from && *id != to);
        self.announce_owner(from, slots, to).await?;
        for id in others {
            // A node refuses `SETSLOT` during an atomic migration of its own, and learns of the change from gossip.
            let is_migrating = |it: &NodeError| it.mentions("Slot import in") || it.mentions("Slot export in");
            self.announce_owner(id, slots, to).await.or_else(|it| is_migrating(&it).ok_or(it))?;
        }
        Ok(())
    }

    pub(super) async fn announce_owner(
        &mut self,
        at: &NodeId,
        slots: &[Slot],
        owner: &NodeId,
    ) -> Result<(), NodeError> {
        self.set_slots_ignoring(at, slots, &["NODE", owner.as_str()], &HARMLESS).await
    }

    pub(super) async fn set_slots(&mut self, at: &NodeId, slots: &[Slot], state: &[&str]) -> Result<(), NodeError> {
        self.set_slots_ignoring(at, slots, state, &[]).await
    }

    async fn set_slots_ignoring(
        &mut self,
        at: &NodeId,
        slots: &[Slot],
        state: &[&str],
        harmless: &[&str],
    ) -> Result<(), NodeError> {
        let deadline = self.transport.now() + REPLICA_TIMEOUT;
        let mut left: Vec<_> = slots.iter().map(|slot| set_slot(*slot, state)).collect();
        while !left.is_empty() {
            let replies = self.send(at, &left).await?;
            for (command, reply) in std::mem::take(&mut left).into_iter().zip(&replies) {
                // The target of a durable move does not own the slot yet.
                let late = reply
                    .as_str()
                    .filter(|it| it.starts_with("PENDING "))
                    .map(|it| format!("{REPLICAS_ARE_LATE} {it}"));
                let late = late.map(|text| Value::Error(text.into_bytes()));
                match self.check(at, late.as_ref().unwrap_or(reply)) {
                    Err(error) if harmless.iter().any(|text| error.mentions(text)) => (),
                    Err(error) if error.mentions(REPLICAS_ARE_LATE) && self.transport.now() < deadline => {
                        left.push(command);
                    }
                    other => other?,
                }
            }
        }
        Ok(())
    }

    /// Makes a node the owner of these slots, in one transaction.
    pub async fn claim(&mut self, slots: &[Slot], at: &NodeId, close: bool) -> Result<(), NodeError> {
        // `DELSLOTS` removes nothing if one of its slots has no owner.
        let mut owned = slots.to_vec();
        if slots.len() > 1 {
            let nodes = self.nodes(at).await?;
            owned.retain(|slot| nodes.iter().any(|node| node.slots.contains(*slot)));
        }
        let command = |name: &str, slots: &[Slot]| -> Vec<String> {
            cluster(&[name]).into_iter().chain(slots.iter().map(Slot::to_string)).collect()
        };
        let mut commands =
            vec![command("DELSLOTS", if owned.is_empty() { slots } else { &owned[..] }), command("ADDSLOTS", slots)];
        commands.extend(slots.iter().filter(|_| close).map(|slot| set_slot(*slot, &["STABLE"])));
        commands.extend([cluster(&["BUMPEPOCH"]), vec!["EXEC".to_owned()]]);
        // Not in the pipeline: if `MULTI` were refused, the commands would run one by one.
        self.call(at, vec!["MULTI"]).await?;
        let replies = self.send(at, &commands).await?;
        // Of the results, only that of `ADDSLOTS` counts: the slot may have had no owner, and the epoch may be the highest already.
        let added = replies.last().and_then(Value::as_array).and_then(|results| results.get(1));
        replies.iter().chain(added).try_for_each(|reply| self.check(at, reply))
    }

    /// False if the node replies that the slot has no owner.
    pub(super) async fn is_served(&mut self, at: &NodeId, slot: Slot) -> bool {
        let Ok(reply) = self.call(at, cluster(&["SLOTS"])).await else { return true };
        SlotMap::from_slots(&reply, "").ok().is_none_or(|map| map.owner(slot).is_some())
    }
}
