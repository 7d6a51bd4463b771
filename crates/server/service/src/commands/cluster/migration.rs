//! The commands of atomic slot migration. The protocol is in `cluster::migration`.

use ::cluster::{CAPABILITY, JobInfo, Record, Report, Slot, SlotSet, TYPES_CAPABILITY};
use node::slot_keys;
use resp::error;
use resp::reply::Reply;
use session::Flag;
use structures::number;

use super::{Call, Done, node, slot_at};

/// The messages that only the two ends of a migration may send.
const MESSAGES: [&str; 6] = ["ACK", "SNAPSHOT-EOF", "REQUEST-PAUSE", "PAUSED", "REQUEST-FAILOVER", "FAILOVER-GRANTED"];

pub(super) fn migrateslots(call: &mut Call<'_, '_>) -> Done {
    let words: Vec<&[u8]> = call.args.iter().skip(2).collect();
    super::change(call, |machine, now, _, out| machine.migrate_slots(now, &words, out))?;
    call.client.out.ok();
    Ok(())
}

pub(super) fn cancelslotmigrations(call: &mut Call<'_, '_>) -> Done {
    super::change(call, |machine, now, _, out| machine.cancel_slot_migrations(now, out))?;
    call.client.out.ok();
    Ok(())
}

pub(super) fn getslotmigrations(call: &mut Call<'_, '_>) -> Done {
    let node = node(call)?;
    let control = call.executor.control();
    let view = control.cluster.as_ref().ok_or(error::cluster::DISABLED)?;
    let jobs = node.ask(|machine| machine.slot_migrations(view));
    call.client.out.array(jobs.len());
    jobs.iter().for_each(|job| describe(&mut call.client.out, job));
    Ok(())
}

fn describe(out: &mut Reply, job: &JobInfo) {
    fn text(out: &mut Reply, name: &str, value: &str) {
        out.bulk(name.as_bytes());
        out.bulk(value.as_bytes());
    }
    fn integer(out: &mut Reply, name: &str, value: i64) {
        out.bulk(name.as_bytes());
        out.integer(value);
    }
    out.map(if job.nodes.is_some() { 12 } else { 10 });
    text(out, "name", job.name.as_str());
    text(out, "operation", if job.is_import { "IMPORT" } else { "EXPORT" });
    text(out, "slot_ranges", &job.ranges);
    if let Some((source, target)) = &job.nodes {
        text(out, "target_node", target.as_str());
        text(out, "source_node", source.as_str());
    }
    integer(out, "create_time", job.created.0 / 1000);
    integer(out, "last_update_time", job.updated.0 / 1000);
    integer(out, "last_ack_time", job.last_ack.0 / 1000);
    text(out, "state", job.state.name());
    text(out, "message", &job.message);
    // There is no fork, and so no copy-on-write.
    integer(out, "cow_size", 0);
    integer(out, "remaining_repl_size", job.backlog as i64);
}

/// `CLUSTER SYNCSLOTS` from an ordinary client. The connection of an import, the primary's stream and files do not come here.
pub(super) fn syncslots(call: &mut Call<'_, '_>) -> Done {
    node(call)?;
    let words: Vec<&[u8]> = call.args.iter().skip(3).collect();
    match &*String::from_utf8_lossy(call.args.at(2)).to_ascii_uppercase() {
        "ESTABLISH" if !call.executor.in_exec() => {
            let client = call.client.id();
            super::change(call, |machine, now, _, out| machine.establish_import(now, client, &words, out))?;
            call.client.info.set(Flag::SlotImport, true);
            call.client.out.ok();
        }
        // Valkey does not reply, which is how a source tells the two apart.
        "CAPA" if words.contains(&TYPES_CAPABILITY.as_bytes()) => {
            let mut answer = vec![CAPABILITY, keyspace::RdbFeatures::MEMBER_TIMES_CAPABILITY];
            answer.extend(value::extension::types().iter().map(|of| of.capability));
            answer.dedup();
            call.client.out.status(&answer.join(" "))
        }
        "CAPA" if words.contains(&CAPABILITY.as_bytes()) || call.executor.in_exec() => {
            call.client.out.status(CAPABILITY)
        }
        "CAPA" => {}
        "FINISH" => return Record::finish(&words).and(Err(error::cluster::syncslots_only_migration("FINISH"))),
        word if MESSAGES.contains(&word) => return Err(error::cluster::syncslots_only_migration(word)),
        _ => return Err(error::common::SYNTAX),
    }
    Ok(())
}

/// `TRIMSLOTS`, which Redis 8.4 and later write to their AOF and replicas after a migration.
pub(super) fn trimslots(call: &mut Call<'_, '_>) -> Done {
    let view = node(call)?.view();
    if !call.args.at(1).eq_ignore_ascii_case(b"ranges") {
        return Err(error::cluster::TRIM_NO_RANGES);
    }
    let count = number::parse_i64(call.args.at(2)).ok_or(error::common::NOT_INTEGER)?;
    if count.checked_mul(2) != Some(call.args.len() as i64 - 3) {
        return Err(error::cluster::TRIM_RANGE_COUNT);
    }
    let mut slots = SlotSet::new();
    for at in (3..call.args.len()).step_by(2) {
        let (first, last) = (slot_at(call, at)?, slot_at(call, at + 1)?);
        if first > last {
            return Err(error::cluster::slot_range_reversed(first.number(), last.number()));
        }
        if let Some(twice) = (first.number()..=last.number()).filter_map(Slot::new).find(|slot| !slots.insert(*slot)) {
            return Err(error::cluster::slot_twice(twice.number()));
        }
    }
    if let Some(served) = slots.iter().find(|slot| view.is_mine(*slot) && !call.executor.obeys()) {
        return Err(error::cluster::trim_served(served.number()));
    }
    let propagates = !call.executor.obeys();
    slot_keys::discard_slots(call.executor, &slots, propagates);
    call.executor.server.report_migration(Report::Flushed { slots: Some(&slots) });
    call.client.out.ok();
    Ok(())
}
