//! What changes who serves a slot, and what tells of a slot's keys.
//!
//! SETSLOT on a primary with replicas goes to them first: when the client has its answer, a replica that is promoted knows
//! what the primary knew. The command waits for their acknowledgements like WAIT does, and is then run.
//!
//! A durable shard changes its slots by entries in its journal instead (`cluster::ownership`).

use ::cluster::{Report, SetSlot, Slot, SlotOutcome};
use node::replication::wait;
use node::slot_keys;
use resp::error::{self, Error};
use session::{Flag, Wait};
use structures::number;

use super::{Call, Done, change, node, slot_at, syntax};

/// How long SETSLOT waits for replicas when it does not say.
const SETSLOT_TIMEOUT_MS: i64 = 2000;

pub(super) fn addslots(call: &mut Call<'_, '_>) -> Done {
    let slots = listed(call)?;
    add(call, &slots)
}

fn add(call: &mut Call<'_, '_>, slots: &[Slot]) -> Done {
    change(call, |machine, now, _, out| machine.add_slots(now, slots, out))?;
    call.client.out.ok();
    Ok(())
}

pub(super) fn delslots(call: &mut Call<'_, '_>) -> Done {
    let slots = listed(call)?;
    change(call, |machine, now, keys, out| machine.del_slots(now, &slots, keys, out))?;
    call.client.out.ok();
    Ok(())
}

pub(super) fn addslotsrange(call: &mut Call<'_, '_>) -> Done {
    let slots = ranged(call)?;
    add(call, &slots)
}

pub(super) fn delslotsrange(call: &mut Call<'_, '_>) -> Done {
    let slots = ranged(call)?;
    change(call, |machine, now, keys, out| machine.del_slots(now, &slots, keys, out))?;
    call.client.out.ok();
    Ok(())
}

fn listed(call: &Call<'_, '_>) -> Result<Vec<Slot>, Error> {
    node(call)?;
    (2..call.args.len()).map(|at| slot_at(call, at)).collect()
}

/// The slots between the pairs of arguments, both ends included.
fn ranged(call: &Call<'_, '_>) -> Result<Vec<Slot>, Error> {
    node(call)?;
    if call.args.len() % 2 == 1 {
        return Err(error::common::wrong_arity(call.row.fullname));
    }
    let mut slots = Vec::new();
    for at in (2..call.args.len()).step_by(2) {
        let (first, last) = (slot_at(call, at)?, slot_at(call, at + 1)?);
        if first > last {
            return Err(error::cluster::slot_range_reversed(first.number(), last.number()));
        }
        slots.extend((first.number()..=last.number()).filter_map(Slot::new));
    }
    Ok(slots)
}

pub(super) fn flushslots(call: &mut Call<'_, '_>) -> Done {
    change(call, |machine, now, keys, out| machine.flush_slots(now, keys, out))?;
    call.client.out.ok();
    Ok(())
}

pub(super) fn flushslot(call: &mut Call<'_, '_>) -> Done {
    node(call)?;
    if call.args.len() > 4 {
        return syntax(call);
    }
    let slot = slot_at(call, 2)?;
    if let Some(word) = call.args.get(3)
        && !word.eq_ignore_ascii_case(b"async")
        && !word.eq_ignore_ascii_case(b"sync")
    {
        return Err(error::common::SYNTAX);
    }
    let slots = [slot].into_iter().collect();
    // A primary propagates this for every slot that it has handed over.
    if call.executor.obeys() && call.executor.control().env.notify == 0 {
        slot_keys::discard_slots(call.executor, &slots, false);
    } else {
        slot_keys::drop_slot(call.executor, slot);
    }
    call.executor.server.report_migration(Report::Flushed { slots: Some(&slots) });
    let words: Vec<&[u8]> = call.args.iter().collect();
    call.executor.log(call.client.db, &words, false);
    call.client.out.ok();
    Ok(())
}

/// Refuses to list keys while a replica may have more of them: a resharding tool would take the slot for empty.
fn require_current_keys(call: &Call<'_, '_>) -> Done {
    node(call)?;
    if call.executor.seen.latest().authority.applies(authority::Reason::ClusterRecovering) {
        Err(error::cluster::DOWN)
    } else {
        Ok(())
    }
}

pub(super) fn countkeysinslot(call: &mut Call<'_, '_>) -> Done {
    require_current_keys(call)?;
    let slot = number::parse_i64(call.args.at(2)).ok_or(error::common::NOT_INTEGER)?;
    let slot = u16::try_from(slot).ok().and_then(Slot::new).ok_or(error::cluster::INVALID_SLOT)?;
    let count = slot_keys::slot_len(call.executor, call.client.db, slot);
    call.client.out.integer(count as i64);
    Ok(())
}

pub(super) fn getkeysinslot(call: &mut Call<'_, '_>) -> Done {
    require_current_keys(call)?;
    let slot = number::parse_i64(call.args.at(2)).ok_or(error::common::NOT_INTEGER)?;
    let most = number::parse_i64(call.args.at(3)).ok_or(error::common::NOT_INTEGER)?;
    let slot = u16::try_from(slot).ok().and_then(Slot::new).ok_or(error::cluster::INVALID_SLOT_OR_COUNT)?;
    let most = usize::try_from(most).map_err(|_| error::cluster::INVALID_SLOT_OR_COUNT)?;
    let names: Vec<Box<[u8]>> =
        slot_keys::slot_names(call.executor, call.client.db, slot).take(most).map(Box::from).collect();
    call.client.out.array(names.len());
    names.iter().for_each(|name| call.client.out.bulk(name));
    Ok(())
}

pub(super) fn setslot(call: &mut Call<'_, '_>) -> Done {
    let node = node(call)?;
    let from_primary = call.client.info.is(Flag::Primary);
    if call.executor.control().is_replica() && !from_primary {
        return Err(error::cluster::SETSLOT_ON_REPLICA);
    }
    let slot = slot_at(call, 2)?;
    let (what, options) = meant(call)?;
    if !from_primary && node.ask(|machine| machine.uses_entries(slot, what)) {
        return set_by_entries(call, slot, what, options);
    }
    {
        let keys = slot_keys::HeldKeys::of(call.executor);
        node.ask(|machine| machine.check_set_slot(slot, what, &keys, from_primary))?;
    }
    if !from_primary && matches!(what, SetSlot::Migrating(to) if node.ask(|machine| machine.would_downgrade(&to))) {
        return Err(error::cluster::SETSLOT_NOT_DURABLE);
    }
    // `valkey-cli --cluster fix` follows `ADDSLOTS` with a `STABLE` in the same transaction. That has nothing to commit.
    let view = node.view();
    let is_idle = what == SetSlot::Stable && view.migrating_to(slot).or(view.importing_from(slot)).is_none();
    if !from_primary && !is_idle && call.executor.in_exec() && call.executor.control().authority.awaits_commits() {
        return Err(error::cluster::SETSLOT_UNCOMMITTED);
    }
    let timeout = timeout(call, options)?;
    let replicated = call.client.request.is_replicated();
    if !from_primary && !replicated {
        if let SetSlot::Importing(source) = what {
            slot_keys::clear_for_import(call.executor, slot, source);
        }
        // Replicas that are not online hear of it too: they come back from an offset, or are being sent an older snapshot.
        let words: Vec<&[u8]> = call.args.iter().collect();
        call.executor.log(call.client.db, &words, true);
        let server = call.executor.server;
        // With a roster the wait is for the commit, which covers every replica that can be promoted.
        let commits = call.executor.control().authority.awaits_commits();
        let online = if commits { 0 } else { server.replication.with(|state| state.online().count()) };
        if (online > 0 || commits) && !call.executor.in_exec() {
            call.executor.commit_control(call.client, call.row);
            let offset = server.journal.end().0;
            let deadline = (timeout > 0).then(|| keyspace::UnixMillis(server.engine.now().0.saturating_add(timeout)));
            let args = call.args.to_owned_args();
            call.client.suspend(Wait::Replicated { args: args.into(), wanted: online as i64, offset, deadline });
            call.executor.pending.wants_acks = true;
            return Ok(());
        }
    }
    change(call, |machine, now, keys, out| machine.set_slot(now, slot, what, keys, from_primary, out))?;
    call.client.out.ok();
    Ok(())
}

fn set_by_entries(call: &mut Call<'_, '_>, slot: Slot, what: SetSlot, options: usize) -> Done {
    if call.executor.in_exec() {
        return Err(error::cluster::SETSLOT_UNCOMMITTED);
    }
    let timeout = Some(timeout(call, options)?).filter(|ms| *ms > 0);
    if let SetSlot::Importing(source) = what {
        slot_keys::clear_for_import(call.executor, slot, source);
    }
    let ticket = change(call, |machine, now, keys, out| machine.request_slot(now, (slot, what), timeout, keys, out))?;
    // The state machine ends the wait at its deadline.
    let outcome = wait::until(None, move |server, out, is_unblocked| {
        match server
            .cluster
            .as_ref()
            .and_then(|node| node.with(|machine, _| machine.take_outcome(ticket)))
            .transpose()?
        {
            None if is_unblocked => return Err(error::common::NOREPLICAS),
            None => return Ok(false),
            Some(SlotOutcome::Done) => out.ok(),
            Some(SlotOutcome::Pending) => out.status(error::cluster::SETSLOT_PENDING),
            Some(SlotOutcome::StillOpen) => out.status(error::cluster::SETSLOT_STILL_OPEN),
        }
        Ok(true)
    });
    wait::answer_or_suspend(call, outcome, false);
    Ok(())
}

/// What SETSLOT asks for, and where its options begin. A slot's owner is asked about before the node that is named.
fn meant(call: &Call<'_, '_>) -> Result<(SetSlot, usize), Error> {
    let node = node(call)?;
    let view = node.view();
    let slot = slot_at(call, 2)?;
    let named = |unknown: fn(&[u8]) -> Error| {
        let name = call.args.at(4);
        node.ask(|machine| machine.node_named(name)).ok_or_else(|| unknown(name))
    };
    // A running atomic migration is the first reason to refuse, which the state machine gives.
    let checks_owner = view.jobs().is_empty();
    let word = call.args.at(3).to_ascii_lowercase();
    match (word.as_slice(), call.args.len()) {
        (b"migrating", 5..) => {
            if checks_owner && view.me().is_primary && !view.is_mine(slot) {
                return Err(error::cluster::setslot_not_owner(slot.number()));
            }
            Ok((SetSlot::Migrating(named(error::cluster::setslot_unknown)?), 5))
        }
        (b"importing", 5..) => {
            if checks_owner && view.is_mine(slot) && view.migrating_to(slot).is_none() {
                return Err(error::cluster::setslot_owner(slot.number()));
            }
            Ok((SetSlot::Importing(named(error::cluster::setslot_unknown)?), 5))
        }
        (b"stable", _) => Ok((SetSlot::Stable, 4)),
        (b"node", 5..) => Ok((SetSlot::Node(named(error::cluster::unknown_node)?), 5)),
        _ => Err(error::cluster::SETSLOT_ACTION),
    }
}

fn timeout(call: &Call<'_, '_>, from: usize) -> Result<i64, Error> {
    let mut timeout = SETSLOT_TIMEOUT_MS;
    for at in from..call.args.len() {
        if call.args.at(at).eq_ignore_ascii_case(b"timeout") {
            let text = call.args.get(at + 1).ok_or(error::cluster::SETSLOT_TIMEOUT)?;
            timeout = number::parse_i64(text).ok_or(error::common::TIMEOUT_NOT_INTEGER)?;
            if timeout < 0 {
                return Err(error::common::TIMEOUT_NEGATIVE);
            }
        }
    }
    Ok(timeout)
}
