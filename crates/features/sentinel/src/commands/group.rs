//! What is done with a group: monitored, removed, failed over, asked about.

use authority::hello::{MAX_EPOCH, is_runid};
use newtypes::LogLevel;
use resp::{Error, error};

use super::{Call, named_group, refuse_control_characters};
use crate::address::{AddrError, literal};
use crate::failover::Mode;
use crate::instance::{GroupId, HandOver, InstanceId};
use crate::machine::Sentinel;
use crate::reset::CreateError;
use crate::source::Source;
use crate::text::text;

/// `IS-MASTER-DOWN-BY-ADDR ip port epoch runid`: what others ask, and how they ask for a vote.
pub(super) fn is_down_by_addr(sentinel: &mut Sentinel, call: &mut Call<'_>) -> Result<(), Error> {
    let port = resp::integer::parse(call.args.at(3)).ok_or(error::common::NOT_INTEGER)?;
    let epoch = resp::integer::parse(call.args.at(4)).ok_or(error::common::NOT_INTEGER)?;
    // An epoch beyond belief would be the last one.
    let epoch = u64::try_from(epoch).ok().filter(|n| *n < MAX_EPOCH).ok_or(error::common::OUT_OF_RANGE)?;
    let candidate = call.args.at(5);
    let addr = sentinel.names.addr(call.args.at(2), port).ok();
    let asked = addr.and_then(|addr| sentinel.groups.values().find(|g| sentinel.instance(g.primary).addr.same(&addr)));
    let (mut down, mut leader, mut leader_epoch) = (false, None, 0);
    if let Some(group) = asked.map(|group| group.id) {
        let primary = sentinel.primary_of(group);
        down = sentinel.tilt.since.is_none() && (primary.s_down || sentinel.sees_dead(primary.id));
        // A vote keeps this Sentinel from starting a failover, so an unknown host gets none without a reason.
        let limit = match sentinel.is_unknown_host(call.sender) && !down {
            true => sentinel.current_epoch,
            false => sentinel.epoch_limit(Source::Client(call.sender)),
        };
        if is_runid(candidate) && epoch <= limit {
            (leader, leader_epoch) = sentinel.vote(group, epoch, candidate, call.out);
            // A vote whose save has failed is saved again, so this reply too becomes an error unless the vote is on disk.
            if !sentinel.vote_is_durable(group) {
                sentinel.next_save();
            }
        }
    }
    call.reply.array(3);
    call.reply.integer(down.into());
    call.reply.bulk(leader.as_deref().unwrap_or(b"*"));
    call.reply.integer(leader_epoch as i64);
    Ok(())
}

pub(super) fn check_quorum(sentinel: &Sentinel, call: &mut Call<'_>) -> Result<(), Error> {
    let group = sentinel.group(named_group(sentinel, call)?);
    let voters = group.sentinels.len() + 1;
    // Who does not know us, or whom we do not, answers nothing that would help.
    let usable = |id: &&_| !sentinel.instance(**id).s_down && sentinel.link(**id).auth_error.is_none();
    let others: Vec<_> = group.sentinels.values().filter(usable).copied().collect();
    let usable = 1 + others.len();
    let (quorum, majority) = (usable < group.quorum as usize, usable < voters / 2 + 1);
    if quorum || majority {
        return Err(error::sentinel::no_quorum(usable, quorum, majority));
    }
    if let Some(witnesses) = sentinel.witness_shortage(group.id, &others) {
        return Err(error::sentinel::no_quorum(witnesses, false, true));
    }
    call.reply.status(&format!("OK {usable} usable Sentinels. Quorum and failover authorization can be reached"));
    Ok(())
}

pub(super) fn failover(sentinel: &mut Sentinel, call: &mut Call<'_>) -> Result<(), Error> {
    let id = named_group(sentinel, call)?;
    let primary = sentinel.group(id).primary;
    let count = call.args.len();
    let target = (count >= 6).then(|| named_replica(sentinel, id, call)).transpose()?;
    let has_mode = matches!(count, 4 | 7);
    let word = if has_mode { call.args.at(3) } else { b"" };
    let insists = word.eq_ignore_ascii_case(b"force");
    let mode = match word {
        _ if !has_mode || insists => Mode::Forced,
        _ if !word.eq_ignore_ascii_case(b"coordinated") => return Err(error::sentinel::FAILOVER_OPTION),
        _ if sentinel.instance(primary).hand_over == HandOver::Unsupported => {
            return Err(error::sentinel::FAILOVER_UNSUPPORTED);
        }
        _ => Mode::Coordinated,
    };
    if sentinel.awaits_roster(id) {
        return Err(error::group::NO_ROSTER);
    }
    if sentinel.group(id).failover.in_progress() || sentinel.is_taking_over(id) {
        return Err(error::sentinel::FAILOVER_RUNNING);
    }
    if sentinel.candidate_among(id, insists, target).is_none() {
        return Err(error::sentinel::FAILOVER_NO_REPLICA);
    }
    let name = sentinel.group(id).name.clone();
    sentinel.log(LogLevel::Notice, text!("Executing user requested FAILOVER of '", name, "'"), call.out);
    // For the others it is as if we had seen it down: that is how votes are asked for.
    sentinel.set_s_down(primary);
    sentinel.start_failover(id, mode, call.out);
    let plan = &mut sentinel.group_mut(id).failover.plan;
    (plan.insists, plan.target) = (insists, target);
    sentinel.ask_others(id, true, call.out);
    call.reply.ok();
    Ok(())
}

/// The replica of `TO host port`, the last three arguments.
fn named_replica(sentinel: &Sentinel, id: GroupId, call: &Call<'_>) -> Result<InstanceId, Error> {
    let [keyword, host, port] = [3, 2, 1].map(|from_end| call.args.at(call.args.len() - from_end));
    if !keyword.eq_ignore_ascii_case(b"to") {
        return Err(error::sentinel::FAILOVER_OPTION);
    }
    let port = resp::integer::parse(port).ok_or(error::sentinel::INVALID_PORT)?;
    let mut replicas = sentinel.group(id).replicas.values().map(|id| sentinel.instance(*id));
    let named = replicas.find(|it| i64::from(it.addr.port) == port && sentinel.names.is_at(&it.addr, host));
    named.map(|replica| replica.id).ok_or(error::sentinel::FAILOVER_UNKNOWN_REPLICA)
}

pub(super) fn monitor(sentinel: &mut Sentinel, call: &mut Call<'_>) -> Result<(), Error> {
    refuse_control_characters(call, 2, "SENTINEL MONITOR")?;
    let quorum = resp::integer::parse(call.args.at(5)).ok_or(error::sentinel::INVALID_QUORUM)?;
    let port = resp::integer::parse(call.args.at(4)).ok_or(error::sentinel::INVALID_PORT)?;
    let quorum = u32::try_from(quorum).ok().filter(|n| *n > 0).ok_or(error::sentinel::QUORUM)?;
    let (name, host) = (call.args.at(2), call.args.at(3));
    if literal(host).is_none() {
        let ip = if sentinel.names.resolve { call.env.resolve(host) } else { None };
        sentinel.names.learn(host, ip.ok_or(error::sentinel::ADDRESS)?);
    }
    let id = sentinel.add_group(name, host, port, quorum).map_err(|why| match why {
        CreateError::Duplicate => error::sentinel::DUPLICATE_PRIMARY,
        CreateError::Addr(AddrError::Port) => error::sentinel::PORT,
        CreateError::Addr(AddrError::Host) => error::sentinel::ADDRESS,
    })?;
    sentinel.saving.dirty = true;
    let primary = sentinel.group(id).primary;
    sentinel.notify(LogLevel::Warning, "+monitor", primary, text!(" quorum ", quorum), call.out);
    call.reply.ok();
    Ok(())
}

pub(super) fn remove(sentinel: &mut Sentinel, call: &mut Call<'_>) -> Result<(), Error> {
    let id = named_group(sentinel, call)?;
    let primary = sentinel.group(id).primary;
    sentinel.notify(LogLevel::Warning, "-monitor", primary, "", call.out);
    sentinel.remove_group(id, call.out);
    sentinel.saving.dirty = true;
    call.reply.ok();
    Ok(())
}
