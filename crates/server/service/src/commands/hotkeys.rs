//! HOTKEYS: begins, ends and shows what `stats::hotkeys` counts.

use std::collections::BTreeSet;

use cluster::Slot;
use node::server::Server;
use resp::args::Args;
use resp::error::{self, Error, hotkeys as text};
use stats::hotkeys::{Cost, Session, Top};
use structures::number;

use super::{Call, ControlBinding, Done, free};

pub(super) const TABLE: &[ControlBinding] = &[
    free("hotkeys|get", |call| with_session(call, get)),
    free("hotkeys|help", super::help::help),
    free("hotkeys|reset", |call| with_session(call, reset)),
    free("hotkeys|start", |call| with_session(call, start)),
    free("hotkeys|stop", |call| with_session(call, stop)),
];

/// Keys that are shown, if COUNT says nothing, and the most that it may say.
const SHOWN: usize = 10;
const MOST_SHOWN: i64 = 64;
const MOST_SECONDS: i64 = 1_000_000;
/// Keys that are counted for each one that is shown, and how many at least.
const COUNTED: usize = 10;
const LEAST_COUNTED: usize = 500;
const SLOTS: i64 = 16384;

fn between(arg: &[u8], first: i64, last: i64) -> Option<i64> {
    number::parse_i64(arg).filter(|number| (first..=last).contains(number))
}

fn is(arg: &[u8], word: &str) -> bool {
    arg.eq_ignore_ascii_case(word.as_bytes())
}

/// Whether METRICS names time and bytes, and where the options behind it begin.
fn metrics(args: Args<'_>) -> Result<(bool, bool, usize), Error> {
    let count = args.get(3).filter(|_| is(args.at(2), "METRICS")).ok_or(text::NO_METRICS)?;
    let end = 4 + between(count, 1, 2).ok_or(text::METRICS_COUNT)? as usize;
    if end > args.len() {
        return Err(text::TOO_FEW_METRICS);
    }
    let names = |metric| match (4..end).filter(|at| is(args.at(*at), metric)).count() {
        2.. => Err(text::same_metric(metric)),
        times => Ok(times == 1),
    };
    match (names("CPU")?, names("NET")?) {
        (false, false) => Err(text::UNKNOWN_METRICS),
        (time, bytes) => Ok((time, bytes, end)),
    }
}

/// The slots behind the word SLOTS, their number first.
fn chosen_slots(server: &Server, args: Args<'_>) -> Result<BTreeSet<u16>, Error> {
    let count = between(args.at(0), 1, SLOTS).ok_or(text::SLOTS_COUNT)? as usize;
    if count >= args.len() {
        return Err(text::TOO_FEW_SLOTS);
    }
    let (own, mut chosen) = (own_slots(server), BTreeSet::new());
    for arg in args.from(1).iter().take(count) {
        let slot = between(arg, 0, SLOTS - 1).ok_or(error::cluster::SLOT_OUT_OF_RANGE)? as u16;
        if !own.contains(&slot) {
            return Err(text::foreign_slot(slot));
        }
        if !chosen.insert(slot) {
            return Err(text::SAME_SLOT);
        }
    }
    Ok(chosen)
}

/// The slots whose keys are here.
fn own_slots(server: &Server) -> BTreeSet<u16> {
    let view = server.cluster.as_ref().map(|node| node.view());
    Slot::all().filter(|slot| view.as_ref().is_none_or(|view| view.is_my_shards(*slot))).map(Slot::number).collect()
}

fn with_session(call: &mut Call<'_, '_>, handler: fn(&mut Call<'_, '_>, &mut Option<Session>) -> Done) -> Done {
    let server = call.executor.server;
    server.stats.hot_keys.with(&*server.host, server.engine.now().0, |current| handler(call, current))
}

fn start(call: &mut Call<'_, '_>, current: &mut Option<Session>) -> Done {
    let (args, server) = (call.args, call.executor.server);
    let (now, cpu) = (server.engine.now().0, server.host.cpu());
    if current.as_ref().is_some_and(Session::runs) {
        return Err(text::RUNS);
    }
    let (time, bytes, mut at) = metrics(args)?;
    let mut session = Session {
        by_time: None,
        by_bytes: None,
        shown: SHOWN,
        sample: 1,
        slots: BTreeSet::new(),
        started: now,
        ends: None,
        stopped: None,
        cpu: (cpu.user, cpu.system),
        commands: 0,
        all: Cost::default(),
        selected: Cost::default(),
        sampled: Cost::default(),
    };
    while let Some(word) = args.get(at) {
        let arg = args.get(at + 1).ok_or(error::common::SYNTAX)?;
        if is(word, "COUNT") {
            session.shown = between(arg, 1, MOST_SHOWN).ok_or(text::COUNT)? as usize;
        } else if is(word, "DURATION") {
            session.ends = Some(now + between(arg, 1, MOST_SECONDS).ok_or(text::DURATION)? * 1000);
        } else if is(word, "SAMPLE") {
            session.sample = between(arg, 1, i32::MAX.into()).ok_or(text::SAMPLE)?.unsigned_abs();
        } else if is(word, "SLOTS") {
            if server.cluster.is_none() {
                return Err(text::NO_CLUSTER);
            }
            if !session.slots.is_empty() {
                return Err(text::SLOTS_TWICE);
            }
            session.slots = chosen_slots(server, args.from(at + 1))?;
            at += session.slots.len();
        } else {
            return Err(error::common::SYNTAX);
        }
        at += 2;
    }
    let top = || Top::new(LEAST_COUNTED.max(COUNTED * session.shown));
    (session.by_time, session.by_bytes) = (time.then(top), bytes.then(top));
    *current = Some(session);
    call.client.out.ok();
    Ok(())
}

fn stop(call: &mut Call<'_, '_>, current: &mut Option<Session>) -> Done {
    let server = call.executor.server;
    let now = server.engine.now().0;
    let Some(session) = current.as_mut().filter(|session| session.runs()) else {
        call.client.out.null();
        return Ok(());
    };
    session.stop(&*server.host, now);
    call.client.out.ok();
    Ok(())
}

fn reset(call: &mut Call<'_, '_>, current: &mut Option<Session>) -> Done {
    if current.as_ref().is_some_and(Session::runs) {
        return Err(text::STOP_FIRST);
    }
    *current = None;
    call.client.out.ok();
    Ok(())
}

fn get(call: &mut Call<'_, '_>, current: &mut Option<Session>) -> Done {
    let server = call.executor.server;
    let now = server.engine.now().0;
    let Some(session) = current.as_mut() else {
        call.client.out.null();
        return Ok(());
    };
    let (user, system) = session.cpu_used(&*server.host);
    let Cost { nanos, bytes } = session.all;
    let mut numbers = vec![("tracking-active", u64::from(session.stopped.is_none())), ("sample-ratio", session.sample)];
    let has_slots = !session.slots.is_empty();
    let is_sampled = has_slots && session.sample > 1;
    let sums = [
        is_sampled.then_some(("sampled-commands-selected-slots-us", session.sampled.nanos / 1000)),
        has_slots.then_some(("all-commands-selected-slots-us", session.selected.nanos / 1000)),
        Some(("all-commands-all-slots-us", nanos / 1000)),
        is_sampled.then_some(("net-bytes-sampled-commands-selected-slots", session.sampled.bytes)),
        has_slots.then_some(("net-bytes-all-commands-selected-slots", session.selected.bytes)),
        Some(("net-bytes-all-commands-all-slots", bytes)),
    ];
    numbers.extend(sums.into_iter().flatten());
    let ended = session.stopped.unwrap_or(now);
    numbers.extend([
        ("collection-start-time-unix-ms", session.started.unsigned_abs()),
        ("collection-duration-ms", ended.saturating_sub(session.started).unsigned_abs()),
    ]);
    if session.by_time.is_some() {
        numbers.extend([("total-cpu-time-user-ms", user / 1000), ("total-cpu-time-sys-ms", system / 1000)]);
    }
    if session.by_bytes.is_some() {
        numbers.push(("total-net-bytes", bytes));
    }
    let tops = [("by-cpu-time-us", &session.by_time, 1000), ("by-net-bytes", &session.by_bytes, 1)];
    let tops: Vec<_> =
        tops.into_iter().filter_map(|(name, top, operation)| Some((name, top.as_ref()?, operation))).collect();
    let out = &mut call.client.out;
    out.array(1);
    out.map(numbers.len() + 1 + tops.len());
    for (place, (name, number)) in numbers.into_iter().enumerate() {
        out.bulk(name.as_bytes());
        out.integer(number.cast_signed());
        // The slots stand behind the two numbers that every answer begins with.
        if place == 1 {
            out.bulk(b"selected-slots");
            match has_slots {
                true => show_slots(out, &session.slots),
                false => show_slots(out, &own_slots(server)),
            }
        }
    }
    for (name, top, operation) in tops {
        out.bulk(name.as_bytes());
        let keys = top.first(session.shown);
        out.array(2 * keys.len());
        for (key, amount) in keys {
            out.bulk(key);
            out.integer((amount / operation).cast_signed());
        }
    }
    Ok(())
}

/// The slots as ranges; one that stands alone is an array of one.
fn show_slots(out: &mut resp::reply::Reply, slots: &BTreeSet<u16>) {
    let mut ranges: Vec<(u16, u16)> = Vec::new();
    for slot in slots {
        match ranges.last_mut() {
            Some((_, last)) if *last + 1 == *slot => *last = *slot,
            _ => ranges.push((*slot, *slot)),
        }
    }
    out.array(ranges.len());
    for (first, last) in ranges {
        out.array(if first == last { 1 } else { 2 });
        out.integer(i64::from(first));
        if first != last {
            out.integer(i64::from(last));
        }
    }
}
