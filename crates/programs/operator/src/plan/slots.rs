//! Moves slots to new shards and away from those that are to be removed, by atomic slot migration.

use cluster_admin::capacity::{self, FULL, Memory};
use cluster_admin::{NodeId, Picture, Rebalance, Slot, SlotSet, Transfer, Weights};
use discovery::Fields;

use super::step::{Action, Next, step};
use crate::desired::final_size;
use crate::observed::{Member, Observed};
use crate::problem::Cause;
use crate::resource::Spec;

const BATCH_SLOTS: usize = 2048;
const RETRY_SECONDS: u64 = 10;
/// Each attempt fills the target's memory, so these are rare.
const OOM_RETRY_SECONDS: u64 = 900;

pub fn range_words(slots: &[Slot]) -> impl Iterator<Item = String> {
    let ranges = slots.iter().copied().collect::<SlotSet>().ranges();
    ranges.into_iter().flat_map(|(first, last)| [first.to_string(), last.to_string()])
}

pub fn running(observed: &Observed) -> Option<Next> {
    let is_running = |job: &Fields| !matches!(job.text("state"), "success" | "failed" | "cancelled");
    let mut jobs = observed.primaries().flat_map(|primary| &primary.report.migrations);
    jobs.any(is_running).then(|| Next::Wait("a slot migration is running".to_owned()))
}

pub fn next(spec: &Spec, observed: &Observed) -> Option<Next> {
    let picture = Picture::new(observed.primaries().filter_map(Member::node).cloned().collect());
    let leaving = observed.primaries().filter(|primary| final_size(spec, primary.group) == 0);
    let named = leaving.filter_map(Member::node).map(|node| (node.id.clone(), 0.0)).collect();
    let transfers = Rebalance::of(&picture, &Weights { named, use_empty: true, threshold: 2.0 })?.transfers;
    let owner = |id: &NodeId| observed.primaries().find(|it| it.node().is_some_and(|node| node.id == *id));
    let memory = |id: &NodeId| owner(id).map(|member| Memory::of(&member.report.info)).unwrap_or_default();
    if let Err(overflow) = capacity::check(&transfers, memory, |it| owner(&it.from).map_or(0, |from| bytes(from, it))) {
        let message = format!(
            "with {} shards, {} would use over {FULL}% of its maxmemory of {} MiB",
            spec.shard_count(),
            owner(&overflow.node)?.pod.name,
            overflow.limit >> 20
        );
        return Some(Next::Blocked(Cause::DataWouldNotFit.with(message)));
    }
    let Transfer { from, to, slots } = transfers.first()?;
    let (source, target, slots) = (owner(from)?, owner(to)?, &slots[..slots.len().min(BATCH_SLOTS)]);
    recent_failure(target).or_else(|| recent_failure(source)).or_else(|| {
        let start = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"].map(String::from);
        let command = start.into_iter().chain(range_words(slots)).chain(["NODE".to_owned(), to.to_string()]).collect();
        let message = format!("moving {} slots from {} to {}", slots.len(), source.pod.name, target.pod.name);
        step("MovingSlots", message, [Action::Send { pod: source.pod.name.clone(), command }])
    })
}

/// The memory of a transfer's keys if they are of average size; 0 unless the source is to be removed.
fn bytes(source: &Member, transfer: &Transfer) -> u64 {
    let report = &source.report;
    let keys: u64 = transfer.slots.iter().filter_map(|slot| report.slot_keys.get(slot.index())).sum();
    Memory::of(&report.info).data / report.slot_keys.iter().sum::<u64>().max(1) * keys
}

fn recent_failure(member: &Member) -> Option<Next> {
    let job = member.report.migrations.iter().max_by_key(|job| job.number("last_update_time"))?;
    let age =
        (member.report.info.number("server_time_usec") / 1_000_000).saturating_sub(job.number("last_update_time"));
    let (cause, delay) = match job.text("message").contains("OOM") {
        true => (Cause::DataWouldNotFit, OOM_RETRY_SECONDS),
        false => (Cause::StepFailed, RETRY_SECONDS),
    };
    let message = format!(
        "a slot migration failed on {}, and is retried after {delay} s: {}",
        member.pod.name,
        job.text("message")
    );
    (job.is("state", "failed") && age < delay).then(|| Next::Blocked(cause.with(message)))
}
