//! The next step of a move from a group, without I/O.
//!
//! ```text
//!   Begin ─► Join ─► Ready ─► Fence ─► Dissolve ─► Promote ─► Open ─► Balance
//!                      ▲        │
//!                      └─ Lift ◄┘
//! ```
//!
//! Invariants
//! 1. The group is dissolved only when every node of the first shard has its last write.
//! 2. The fence of the group is lifted only while no member has begun to dissolve it.
//! 3. The first node is promoted only when the group is fenced and dissolved, and enough copies have its last write.
//! 4. The cluster keeps the fence that it has inherited until the first shard has a roster.
//! 5. Only a blank cluster, or one that still follows this group, is pointed at it.

use cluster_admin::planner::Member;

use super::state::{Reading, State};
use crate::fence::{Fence, LastWrite, VERSION, WriteLimit};

/// How many bytes a copy may lag when the pause begins.
const MAX_LAG_BYTES: u64 = 4 << 20;

#[derive(Debug, PartialEq)]
pub enum Action<'a> {
    /// The first node takes all slots, and follows the primary.
    Begin {
        first: &'a Member,
        primary: &'a Member,
    },
    Repoint {
        first: &'a Member,
        primary: &'a Member,
    },
    /// The planner joins the other nodes. The text says what is missing.
    Join(String),
    /// The cluster has a copy, and takes no writes.
    Ready,
    Fence(&'a Member),
    /// The cut-over is given up, for this reason.
    Lift(&'a Member, String),
    Dissolve(&'a Member),
    Promote(&'a Member),
    /// The fence of the cluster is lifted.
    Open(&'a Member),
    /// The planner replaces a primary that has failed after the promotion.
    Repair,
    /// The rest is that of any layout.
    Balance,
    Wait(String),
    Blocked(String),
}

/// Without `cuts_over`, the group is to keep serving if it still can.
pub fn next<'a>(state: &'a State, cuts_over: bool, last_write: &mut LastWrite) -> Action<'a> {
    let action = match state.follower() {
        None if is_promoted(state) => return promoted(state),
        _ if state.members().next().is_none() => Action::Wait("no member of the group answers".to_owned()),
        None => blank(state),
        Some((first, line)) => following(state, first, line, cuts_over, last_write),
    };
    let Some(primary) = state.fenced_leader() else { return action };
    match action {
        Action::Join(why) | Action::Blocked(why) => Action::Lift(primary, why),
        Action::Wait(why) if !cuts_over || state.follower().is_none() => Action::Lift(primary, why),
        Action::Begin { .. } | Action::Ready => Action::Lift(primary, "the cut-over did not finish".to_owned()),
        action => action,
    }
}

/// If the first node is lost with its record, a roster in the shard that has the group's stream shows the promotion.
pub fn is_promoted(state: &State) -> bool {
    let has_stream =
        |it: &Member| it.is_fenced() && it.info().keys() > 0 || state.members().any(|old| old.is_related(it));
    let has_roster = |it: &Member| it.info().is("durability_member", "1") && has_stream(it);
    state.nodes().any(|it| it.info().get("cluster_promoted_from").is_some() || has_roster(it))
}

fn promoted(state: &State) -> Action<'_> {
    if let Some(Member { name, .. }) = state.members().find(|it| !it.is_fenced()) {
        return Action::Blocked(format!(
            "the cluster is already promoted, and does not get the writes of {name}. To change its layout, omit --from"
        ));
    }
    if !state.nodes().any(Member::is_fenced) {
        let recorded = state.nodes().find_map(|it| it.info().get("cluster_promoted_from"));
        return match recorded.filter(|source| !state.group.iter().any(|it| it.is_up() || it.name == *source)) {
            Some(source) => Action::Blocked(format!(
                "the server of --from does not answer. The cluster was already promoted from {source}; to go on with its layout, omit --from"
            )),
            None => Action::Balance,
        };
    }
    let has_data = |it: &&Member| it.info().get("cluster_promoted_from").is_some() || it.info().keys() > 0;
    let line = state.lines.iter().find(|line| line.iter().any(|it| has_data(&it))).map_or(&[][..], Vec::as_slice);
    match line.iter().find(|it| it.leads() && it.info().number("durability_copies") >= min_copies(it)) {
        Some(leader) if leader.is_fenced() => Action::Open(leader),
        None if line.iter().any(|it| !it.has_slot_map()) => Action::Repair,
        Some(_) => Action::Wait("the other shards still have the fence".to_owned()),
        None => Action::Wait("the first shard has too few in-sync copies".to_owned()),
    }
}

fn blank(state: &State) -> Action<'_> {
    if let Some(why) = silent(state.nodes()) {
        return Action::Wait(format!("{why}. Start it, or if the cluster has never taken writes, wipe all nodes"));
    }
    let Some(first) = state.nodes().next() else { return Action::Blocked("the layout is empty".to_owned()) };
    // An earlier run may have ended right after it gave the first node its slots.
    let is_used = |it: &&Member| {
        let slots = it.info().number("cluster_slots_assigned");
        it.info().keys() > 0
            || it.info().number("cluster_known_nodes") > 1
            || slots > 0 && (*it != first || slots < 16384)
    };
    if let Some(Member { name, .. }) = state.nodes().find(is_used) {
        return Action::Blocked(format!(
            "{name} is not blank, and no node follows the group. If this cluster is in use, omit --from. Otherwise wipe all \
             of its nodes, and rerun"
        ));
    }
    primary(state).map_or_else(|action| action, |primary| Action::Begin { first, primary })
}

fn primary(state: &State) -> Result<&Member, Action<'_>> {
    match state.primary() {
        Some(it) if WriteLimit::of(it.info()).fence() == Some(Fence::Switch) => Err(Action::Blocked(format!(
            "`rubellite group switch` has fenced {}, so a standby may take the group's writes; see `rubellite doctor`",
            it.name
        ))),
        Some(it) if it.has_list() || it.is_fenced() => Ok(it),
        Some(Member { name, .. }) => Err(Action::Blocked(format!(
            "{name} is no member of a group. For a single server, use `rubellite adopt --shards`"
        ))),
        None => Err(Action::Wait(format!(
            "the group has no primary{}",
            silent(state.group.iter()).map_or(String::new(), |it| format!(": {it}"))
        ))),
    }
}

fn following<'a>(
    state: &'a State,
    first: &'a Member,
    line: &'a [Member],
    cuts_over: bool,
    last_write: &mut LastWrite,
) -> Action<'a> {
    let is_dissolved = state.members().all(|it| it.is_fenced() && !it.has_list());
    let is_one_silent = state.members().count() + 1 == state.group.len();
    let may_promote = |last: &LastWrite| {
        last.is_on(first.info()) && line.iter().filter(|it| last.is_on(it.info())).count() as u64 >= min_copies(first)
    };
    let promote = match cuts_over {
        true => Action::Promote(first),
        false => Action::Blocked("the group is dissolved, and nothing takes writes. Rerun with --cut-over".to_owned()),
    };
    // Every member was in sync at the dissolution, so any of them can stand in for a primary that has failed since.
    let stands_in =
        |it: &Member| it.info().is("loading", "0") && !it.info().is_linked() && may_promote(&LastWrite::of(it.info()));
    let primary = match primary(state) {
        Ok(primary) => primary,
        Err(_) if is_dissolved && is_one_silent && state.members().any(stands_in) => return promote,
        Err(action) => return action,
    };
    let source = first.source().unwrap_or_default();
    if source != primary.name {
        if !primary.is_related(first) && state.group.iter().all(|it| it.name != source) {
            return Action::Blocked(format!(
                "{} follows {source}, which is not in the group of {}",
                first.name, primary.name
            ));
        } else if primary.has_list() || !first.info().is_linked() {
            return Action::Repoint { first, primary };
        }
    }
    if primary.is_fenced() {
        last_write.update(primary.info());
    }
    let behind =
        line.iter().find(|it| !last_write.is_on(it.info())).map(|it| format!("{} lacks the last write", it.name));
    if !primary.has_list() {
        // A failover could undo a dissolution that is not committed.
        let is_committed =
            !primary.leads() || primary.info().number("durability_committed_offset") >= last_write.offset;
        return match missing(state, first, line) {
            _ if is_dissolved && is_committed && may_promote(last_write) => promote,
            Some(why) => Action::Join(why),
            None => Action::Wait(behind.unwrap_or("the members are dissolving the group".to_owned())),
        };
    }
    if let Some(why) = silent(state.group.iter()).filter(|_| cuts_over) {
        return Action::Blocked(format!("the cut-over needs every member of the group, and {why}"));
    }
    if let Some(why) = missing(state, first, line) {
        return Action::Join(why);
    }
    let is_whole = primary.info().number("durability_copies") >= state.group.len() as u64;
    let unwhole = (cuts_over && !is_whole).then(|| "a member of the group is not in sync".to_owned());
    if !primary.is_fenced() {
        let ready = if cuts_over { Action::Fence(primary) } else { Action::Ready };
        return lagging(state, line, primary).or(unwhole).map_or(ready, Action::Wait);
    }
    let unfenced = state.members().find(|it| !it.is_fenced()).map(|it| format!("{} lacks the fence", it.name));
    behind
        .or(unfenced)
        .or(unwhole)
        .map_or(if cuts_over { Action::Dissolve(primary) } else { Action::Ready }, Action::Wait)
}

/// Why the nodes are not yet one cluster with all its replicas.
fn missing(state: &State, first: &Member, line: &[Member]) -> Option<String> {
    let (count, is_primary) = (state.nodes().count() as u64, |it: &&Member| it.info().is("role", "master"));
    let stranger = state.nodes().find(|it| it.info().number("cluster_known_nodes") < count || !it.has_slot_map());
    let loose = state.lines.iter().find_map(|it| it.iter().filter(is_primary).nth(usize::from(it != line)));
    let unlinked = [first].into_iter().chain(state.nodes()).find(|it| !is_primary(it) && !it.info().is_linked());
    silent(state.nodes()).or(stranger.or(loose).map(|it| format!("{} is joining", it.name))).or(unlinked.map(|it| {
        match it.info().number("master_sync_in_progress") + it.info().number("loading") {
            0 => format!("{} has no link to its primary; if that lasts, see its log", it.name),
            _ => format!("{} is copying the data: {} MB", it.name, it.info().number("used_memory") >> 20),
        }
    }))
}

/// Why a pause that began now would be long, or would end with data that are not on disk.
fn lagging(state: &State, line: &[Member], primary: &Member) -> Option<String> {
    let problem = |info: &discovery::Fields| match () {
        () if !info.is("master_replid", primary.info().text("master_replid")) => Some("is resynchronizing"),
        () if primary.info().offset().saturating_sub(info.offset()) > MAX_LAG_BYTES => Some("is catching up"),
        () if info.is("aof_last_write_status", "err") || info.is("aof_last_bgrewrite_status", "err") => {
            Some("cannot write its AOF")
        }
        () if info.is("aof_rewrite_in_progress", "1") || info.is("aof_rewrite_scheduled", "1") => {
            Some("is rewriting its AOF")
        }
        () => None,
    };
    let outdated = state.nodes().find(|it| it.info().number(VERSION) != primary.info().number(VERSION));
    let copy = line.iter().find_map(|it| Some(format!("{} {}", it.name, problem(it.info())?)));
    copy.or(outdated.map(|it| format!("{} lacks the group's users and settings", it.name)))
}

fn silent<'a>(mut servers: impl Iterator<Item = &'a Member>) -> Option<String> {
    servers.find(|it| !it.is_up()).map(|it| format!("{} does not answer", it.name))
}

fn min_copies(node: &Member) -> u64 {
    node.info().number("durability_min_copies").max(2)
}
