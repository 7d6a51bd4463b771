//! The steps of a [migration](crate::desired::migration).
//!
//! The cutover fences the source: it stays a primary, so that its own Sentinels do not replace it, but demands more replicas than
//! it can have. It then refuses writes, and one command undoes that.
//!
//! If the source dies or loses its data first, the first server has the last copy. It keeps it, and takes over only
//! with `force`.

use discovery::Fields;

use super::step::{Action, Next, send, step};
use super::{pods, trial};
use crate::desired::Desired;
use crate::desired::migration::{
    Following, fence, fenced_earlier, has_started_over, is_fenced, limits, unfence_command,
};
use crate::desired::secrets::State;
use crate::names::{Group, pod_of};
use crate::observed::{Member, Observed};
use crate::problem::Cause;
use crate::resource::{Migration, Spec};

/// How far the first server may be behind when writes are paused, in bytes.
const CLOSE: u64 = 1 << 20;

fn failing(message: impl Into<String>) -> Option<Next> {
    Some(Next::Blocked(Cause::MigrationFailing.with(message)))
}

fn refused(message: impl Into<String>) -> Option<Next> {
    Some(Next::Blocked(Cause::MigrationRefused.with(message)))
}

fn has_own_fence(observed: &Observed) -> bool {
    observed.source.iter().flatten().any(|source| limits(source) == fence(&observed.uid))
}

/// Whether this resource has fenced the source, and no server has taken over.
pub fn is_left_fenced(observed: &Observed) -> bool {
    has_own_fence(observed) && !observed.servers().any(Member::is_primary)
}

/// Undoes a cutover that has ended before the promotion. The next attempt then finds the source's own limits.
pub fn lift_fence(spec: &Spec, state: &State, observed: &Observed) -> Option<Next> {
    let host = &spec.migrate_from.as_ref()?.host;
    let still_follows = observed.servers().any(|it| it.ordinal == 0 && it.report.info.is("master_host", host));
    let limits = state.source_limits.filter(|_| state.is_following && still_follows && is_left_fenced(observed));
    step(
        "LiftingFence",
        format!("letting {host} accept writes after an incomplete cutover"),
        limits.map(Action::LiftFence),
    )
}

/// The first server, while it is a replica of the source.
pub fn follower<'a>(desired: &Desired<'_>, observed: &'a Observed) -> Option<&'a Member> {
    let first = observed.servers().find(|member| member.ordinal == 0 && member.report.info.is("role", "slave"));
    first.filter(|_| desired.following.is_some() && !observed.servers().any(Member::is_primary))
}

pub fn next(desired: &Desired<'_>, observed: &Observed) -> Option<Next> {
    let Following { source: address, directives, .. } = desired.following.as_ref()?;
    let first = follower(desired, observed)?;
    let (host, port, own) = (&address.host, address.port.to_string(), &first.report.info);
    let report = observed.source.as_ref().and_then(|it| it.as_ref().ok());
    let has_lost_data =
        own.is("master_sync_refused", "1") || report.is_some_and(|it| has_started_over(it, &desired.state));
    // While the source has the data, new settings need no rollout. They may be what the migration lacks, such as memory.
    let has_last_copy = observed.servers().any(|it| it.report.info.keys() > 0)
        && (has_lost_data || !report.is_some_and(|it| it.is("role", "master") && it.keys() > 0));
    let (wants_cutover, is_forced) =
        desired.spec.migrate_from.as_ref().map(|it| (it.cut_over, it.cut_over && it.force))?;
    let own_values: Vec<String> = directives
        .keys()
        .filter_map(|name| Some([name.clone(), desired.directives.get(name)?.clone()]))
        .flatten()
        .collect();
    let can_take_over =
        own.keys() > 0 && own.is("loading", "0") && !own.is_linked() && !own.is("master_sync_in_progress", "1");
    if is_forced && can_take_over && (has_lost_data || report.is_none()) {
        return take_over(first, host, &own_values);
    }
    let restart = pods::restart_outdated(desired, observed).filter(|_| !has_last_copy);
    if let Some(next) = restart.or_else(|| trial::wait(desired, observed)) {
        return Some(next);
    }
    if !own.is("master_host", host) || !own.is("master_port", &port) {
        let actions = [send(first, &["REPLICAOF", host, &port]), send(first, &["CONFIG", "REWRITE"])];
        return step("Migrating", format!("replicating {host}"), actions);
    }
    let (name, force) = (&first.pod.name, "set migrateFrom.cutOver and migrateFrom.force");
    let source = match observed.source.as_ref()? {
        Ok(source) => source,
        Err(cause) if can_take_over => {
            return failing(format!(
                "cannot use {host}: {cause}. If it is lost, {force} to continue with the keys of {name}"
            ));
        }
        Err(cause) => return failing(format!("cannot use {host}: {cause}")),
    };
    if has_lost_data && can_take_over {
        return Some(Next::Blocked(Cause::DataWouldBeLost.with(format!(
            "{host} lacks data that {name} has copied from it. To continue with the {} keys of {name}, {force}. To \
             copy {host} again, delete the resource and its volumes",
            own.keys()
        ))));
    } else if has_lost_data && may_have_former_data(first, source) {
        return Some(Next::Wait(format!("{host} may have lost its data, and {name} is loading or reconnecting")));
    } else if has_lost_data && !is_forced {
        return Some(Next::Blocked(Cause::DataWouldBeLost.with(format!(
            "{host} has restarted without its data or is another server, and {name} has no copy of the former data. \
             Restore {host}, or {force} to continue with what it has now"
        ))));
    }
    if source.is_cluster() {
        return refused(format!("{host} must not be a cluster node"));
    } else if !source.is("role", "master") {
        return failing(format!("{host} must be a primary"));
    } else if source.text("redis_version").split('.').next().and_then(|major| major.parse::<u32>().ok()) < Some(7) {
        return refused(format!(
            "{host} must run Redis 7.0 or later, or Valkey: scripts of earlier releases ignore the fence"
        ));
    } else if is_fenced(source) && !(wants_cutover && has_own_fence(observed)) {
        return Some(Next::Blocked(fenced_earlier(host, &desired.state)));
    } else if let Some(cause) = own.get("master_link_down_reason").filter(|_| !own.is("master_sync_in_progress", "1")) {
        return failing(format!("{} cannot replicate {host}: {cause}", first.pod.name));
    } else if let Some(commands) = own.get("master_commands_missed") {
        return refused(format!("{} could not apply writes of {host}: {commands}", first.pod.name));
    } else if (1..own.number("mem_counted_for_evict")).contains(&own.number("maxmemory")) {
        return Some(Next::Blocked(Cause::DataWouldNotFit.with(format!("the data of {host} exceed maxmemory"))));
    }
    let is_ready = |member: &Member| {
        let info = &member.report.info;
        info.is_sentinel()
            || info.is("master_link_status", "up") && info.is("master_replid", source.text("master_replid"))
    };
    if let Some((_, name)) = observed.expected().find(|(_, name)| !observed.member(name).is_some_and(is_ready)) {
        return Some(Next::Wait(format!("{name} is starting, or copying the data of {host}")));
    } else if let Some(address) = foreign_sentinel_peer(observed) {
        return refused(format!(
            "the Sentinels have learned of {address}, which is no pod of this resource. Create it again under another name"
        ));
    } else if source.number("master_repl_offset") > own.number("slave_repl_offset") + CLOSE {
        return Some(Next::Wait(format!("{} is catching up with {host}", first.pod.name)));
    } else if !wants_cutover {
        return Some(Next::Standby(format!("in sync with {host}; set migrateFrom.cutOver to take over")));
    }
    let action = Action::CutOver { pod: first.pod.name.clone(), directives: own_values };
    let undo = unfence_command(&desired.state);
    let message =
        format!("comparing the data with {host}, and taking over from it ({undo} lets it accept writes again)");
    step("CuttingOver", message, [action])
}

/// Whether the first server is loading, or has keys that are not from the source's current history.
fn may_have_former_data(first: &Member, source: &Fields) -> bool {
    let own = &first.report.info;
    own.is("loading", "1") || own.keys() > 0 && !own.is("master_replid", source.text("master_replid"))
}

/// Promotes the first server without the source, and gives it these names and values.
fn take_over(first: &Member, host: &str, directives: &[String]) -> Option<Next> {
    let settings: Vec<&str> = ["CONFIG", "SET"].into_iter().chain(directives.iter().map(String::as_str)).collect();
    let actions = [&["REPLICAOF", "NO", "ONE"][..], &settings, &["CONFIG", "REWRITE"]].map(|words| send(first, words));
    let (name, keys) = (&first.pod.name, first.report.info.keys());
    step("TakingOver", format!("promoting {name} with its {keys} keys; any later writes to {host} are lost"), actions)
}

/// The source may have got Sentinels after [`check_source`](crate::desired::migration::check_source), or may hide its channels.
fn foreign_sentinel_peer(observed: &Observed) -> Option<&str> {
    let known = observed.of(Group::Sentinels).flat_map(|sentinel| &sentinel.report.instances);
    known.map(|it| it.fields.text("ip")).find(|host| observed.expected().all(|(_, name)| name != pod_of(host)))
}

/// A restart or a failover of the source can lift the fence.
pub fn watch_source(desired: &Desired<'_>, observed: &Observed) -> Option<Next> {
    let Migration { host, cut_over, .. } = desired.spec.migrate_from.as_ref()?;
    if !cut_over {
        return refused(format!(
            "the cutover is complete, and cutOver: false does not undo it. To go back without the newer writes, send {host} {}",
            unfence_command(&desired.state)
        ));
    }
    let what = match observed.source.as_ref()?.as_ref().ok()? {
        source if !source.is("role", "master") => "has become a replica, and the writes to its primary",
        source if !is_fenced(source) => "accepts writes again, which",
        _ => return None,
    };
    failing(format!("{host} {what} are not copied. Stop it, and remove migrateFrom"))
}
