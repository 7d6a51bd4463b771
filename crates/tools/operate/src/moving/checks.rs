//! Whether a move can succeed, as far as that shows before it begins. Nothing here changes a server.

use std::time::{Duration, Instant};

use client::{Address, Value};
use cluster_admin::capacity::Memory;
use discovery::sentinel::HELLO_CHANNEL;
use inspect::access::Access;
use inspect::probe::{Depth, Probe};
use inspect::text::{bytes, several, shown_bytes};
use proxy::dry_run::DryRun;
use resp::error::common::is_unknown_command;

use super::gate::{Gate, Phase};
use super::options::Options;
use super::side::{Side, databases};
use super::topology::{Locator, Primary, Topology, shares};
use super::traffic::{Sample, Sampling};
use super::{definitions, hold, series};
use crate::error::{Error, Result};
use crate::fence::{Fence, MIN_REPLICAS};
use crate::finding::{Finding, Weight};
use crate::link::Link;
use crate::settings;

/// A key that does not exist.
const PROBE_KEY: &str = "rubellite-move-probe";
/// Keys expire at absolute times, so they would live this much longer or shorter.
const MAX_CLOCK_DIFFERENCE_MS: u64 = 1000;

/// Why these two must not be touched. Unlike the other checks, it reads no data.
pub fn guards(
    access: &Access,
    source: &mut Side,
    target: &Topology,
    gate: &Gate,
    options: &Options,
) -> Result<Vec<Finding>> {
    let (mut findings, name) = (Vec::new(), target.name());
    let mut block = |what: String, why: &str, remedy: &str| findings.push(Finding::blocker(what, why, remedy));
    let id = |it: &Primary| it.info.get("run_id").map_or(it.address.to_string(), str::to_owned);
    if source.topology.primaries.iter().any(|old| target.primaries.iter().any(|new| id(new) == id(old))) {
        return Ok(vec![Finding::blocker("the source and the target are the same deployment", "", "")]);
    }
    if gate.phase == Phase::Open && !options.replaces {
        if target.keys() > 0 {
            let (what, why) = (
                format!("{name} has {}", several(target.keys() as i64, "key")),
                "the move would delete or overwrite them",
            );
            block(what, why, "if they are not needed, add --replace");
        } else if !gate.is_closable {
            block(
                format!("{name} cannot be closed"),
                "what clients write there before the cut-over is lost",
                "keep them away, and add --replace",
            );
        }
    }
    if target.info().get("site_name").is_some() {
        let why = "the other sites would serve an incomplete copy";
        block(format!("{name} is an active-active site"), why, "move into it before it becomes one");
    }
    if gate.is_closable && !shares(target.info()) && (target.is_cluster() || !target.replicas.is_empty()) {
        let remedy = "move into a group, a named cluster, or a server that gets its replicas afterwards";
        block(
            format!("{name} has several nodes, but no shared-config"),
            "they could not close and open together",
            remedy,
        );
    }
    if let Some(origin) = source.topology.info().get("moving_from") {
        block(
            format!("the source is closed for a move from {origin}"),
            "its copy may be incomplete",
            "finish that move first",
        );
    }
    if gate.was_fencing {
        let remedy = "with --apply, the move first lets the source take writes again";
        findings.push(Finding::warning("a cut-over was interrupted", "the source may refuse writes", remedy));
    } else {
        findings.extend(source.links().map(|link| fenced(access, link)).find_map(Result::transpose).transpose()?);
    }
    Ok(findings)
}

/// The deployment that has taken over from a fenced source has newer data.
fn fenced(access: &Access, source: &mut Link) -> Result<Option<Finding>> {
    let why = "another deployment may have taken over";
    let Some(limit) = hold::limit(source)?.filter(|it| it.fence().is_some()) else {
        let (what, remedy) = (format!("{} is paused", source.address), "only if none has: CLIENT UNPAUSE");
        let is_paused = !shares(&source.info()?) && hold::is_paused(access, source)?;
        return Ok(is_paused.then(|| Finding::blocker(what, why, remedy)));
    };
    Ok(limit.fence().map(|fence| {
        let (task, former) = match fence {
            Fence::Switch => ("`rubellite group switch`", 0),
            Fence::CutOver => ("another move", limit.before_cut_over().needed()),
        };
        let remedy = format!("only if none has: CONFIG SET {MIN_REPLICAS} {former} on each node of the source");
        Finding::blocker(format!("{task} has fenced {}", source.address), why, remedy)
    }))
}

/// The other checks. `is_tracked` says whether the source allows tracking.
pub fn run(
    source: (&Locator, &mut Side),
    target: (&Locator, &mut Side),
    gate: &Gate,
    options: &Options,
    is_tracked: bool,
) -> Result<Vec<Finding>> {
    let ((from, source), (to, target)) = (source, target);
    let mut findings =
        vec![Finding::ok(describe("source", &source.topology)), Finding::ok(describe("target", &target.topology))];
    findings.push(hold_method(source, gate, options)?);
    findings.extend(needs(
        "source",
        source,
        &[&["SCAN", "0", "COUNT", "1"], &["DUMP", PROBE_KEY], &["PTTL", PROBE_KEY]],
    )?);
    // `RESTORE` refuses this payload. A target that is paused would hold it.
    if gate.is_closable && gate.phase == Phase::Open && !options.replaces {
        findings.extend(needs(
            "target",
            target,
            &[&["CLIENT", "IMPORT-SOURCE", "OFF"], &["RESTORE", PROBE_KEY, "0", ""], &["UNLINK", PROBE_KEY]],
        )?);
    }
    findings.extend(unnamed_sentinels(from, source)?);
    findings.extend((!is_tracked).then(|| {
        Finding::warning(
            "the source refuses CLIENT TRACKING",
            "the cut-over reads every key again while writes are stopped",
            "",
        )
    }));
    let mut used = source.databases()?;
    if target.topology.is_cluster() && !source.topology.is_cluster() {
        let sampling = options.sampling.as_ref().filter(|_| gate.phase == Phase::Open);
        used.extend(fits_cluster(&from.access, source, sampling, &mut findings)?);
    }
    if let Some(last) = used.last() {
        let directive = if target.topology.is_cluster() { "cluster-databases" } else { "databases" };
        match target.select(0, *last) {
            Err(error @ Error::Refused { .. }) if !error.may_pass() => findings.push(Finding::blocker(
                format!("the target lacks database {last}"),
                "the source uses it",
                format!("restart the target with {directive} {}", last + 1),
            )),
            result => drop(result?),
        }
    }
    let offsets = source.clock_offset(0)?.zip(target.clock_offset(0)?);
    if let Some(apart) = offsets.map(|(old, new)| old.abs_diff(new)).filter(|it| *it > MAX_CLOCK_DIFFERENCE_MS) {
        let what = format!("the clocks of the source and the target are {:.1} s apart", apart as f64 / 1e3);
        findings.push(Finding::blocker(what, "keys would expire too early or too late", "synchronize the clocks"));
    }
    findings.extend(memory(&source.topology, &target.topology));
    findings.extend(definitions::missing_indexes(source, target)?);
    findings.extend(definitions::hidden_functions(source.link(0))?);
    if let Some(verdict) = options.health {
        findings.extend(health(target, gate, || verdict(&to.access))?);
    }
    if !gate.is_closable {
        let (what, why) =
            ("the target cannot be closed", "what clients write there before the cut-over is overwritten");
        findings.push(Finding::warning(what, why, "keep them away until it is open"));
    } else if target.topology.info().get("archive_state").is_none() {
        let remedy = "set archive-url, now or later: docs/guide/backup.md";
        findings.push(Finding::warning("the target has no continuous backup", "", remedy));
    }
    Ok(findings)
}

/// A blocker for the first of these commands that a side lacks, or that its login may not run.
fn needs(name: &str, side: &mut Side, commands: &[&[&str]]) -> Result<Option<Finding>> {
    let link = side.route(0, PROBE_KEY.as_bytes())?;
    let replies = link.pipeline(&Vec::from_iter(commands.iter().map(|words| words.to_vec())))?;
    let mut errors = commands.iter().zip(&replies).filter_map(|(words, reply)| Some((words[0], reply.as_error()?)));
    Ok(errors.find(|(_, error)| error.starts_with(b"NOPERM") || is_unknown_command(error)).map(|(command, error)| {
        Finding::blocker(format!("the {name} refuses {command}"), shown_bytes(error), "the move needs it, on all keys")
    }))
}

/// Only a Sentinel knows the replicas that are down, which a cut-over must name because it cannot fence them.
fn unnamed_sentinels(locator: &Locator, source: &mut Side) -> Result<Option<Finding>> {
    let reply = source.link(0).try_ask(&["PUBSUB", "NUMSUB", HELLO_CHANNEL])?;
    let is_monitored = reply.field(HELLO_CHANNEL).and_then(Value::as_int).is_some_and(|count| count > 0);
    let is_unnamed =
        is_monitored && !source.topology.is_group() && source.topology.has(&locator.access.server.address());
    let why = "a replica that is down now gets no fence, and would take writes after a failover";
    Ok(is_unnamed.then(|| {
        Finding::warning(
            "Sentinels monitor the source",
            why,
            "name a Sentinel in the URI, and stop them after the move",
        )
    }))
}

fn describe(side: &str, topology: &Topology) -> String {
    let programs = [("rubellite_version", "Rubellite"), ("valkey_version", "Valkey"), ("redis_version", "Redis")];
    let program = programs.iter().find_map(|(field, name)| Some(format!("{name} {}", topology.info().get(field)?)));
    let shape = match topology.primaries.len() {
        count if topology.is_cluster() => format!("a cluster of {}", several(count as i64, "shard")),
        _ if topology.is_group() => "a group".to_owned(),
        _ => "a server".to_owned(),
    };
    let (keys, size) = (several(topology.keys() as i64, "key"), bytes(data(topology) as i64));
    let content = if topology.keys() == 0 { "no keys".to_owned() } else { format!("{keys} in {size}") };
    format!(
        "the {side} is {}, {shape} of {} with {content}",
        topology.name(),
        program.unwrap_or("unknown software".into())
    )
}

fn data(topology: &Topology) -> u64 {
    topology.primaries.iter().map(|it| Memory::of(&it.info).data).sum()
}

/// How a cut-over will stop the writes.
fn hold_method(source: &mut Side, gate: &Gate, options: &Options) -> Result<Finding> {
    let (is_shared, obeys) = (shares(source.topology.info()), hold::obeys_setting(source.topology.info()));
    let link = source.link(0);
    // Neither probe has an effect, since the source is not paused. With shared settings, the second one would.
    let may_pause = !is_shared
        && hold::pause(link, Duration::ZERO)?
        && (gate.was_fencing || link.is_allowed(&["CLIENT", "UNPAUSE"])?);
    let may_set = match hold::limit(link)?.filter(|_| obeys) {
        Some(limit) => is_shared || link.is_allowed(&["CONFIG", "SET", MIN_REPLICAS, &limit.replicas.to_string()])?,
        None => false,
    };
    Ok(match (may_pause, may_set) {
        (true, false) if !obeys => Finding::ok("the source is older than Redis 7, so a cut-over pauses it for good"),
        (true, true) => {
            Finding::ok("the source allows CLIENT PAUSE and CONFIG, so a cut-over holds writes and then refuses them")
        }
        (true, false) => Finding::ok("the source allows CLIENT PAUSE but not CONFIG, so a cut-over pauses it for good"),
        (false, true) => Finding::ok("a cut-over makes the source refuse writes, with NOREPLICAS"),
        (false, false) => Finding {
            weight: if options.cuts_over && options.stop_writers.is_none() { Weight::Blocker } else { Weight::Warning },
            ..Finding::warning(
                "the source allows neither CLIENT PAUSE nor CONFIG",
                "nothing can keep clients from writing to it",
                "a cut-over needs --stop-writers, with a command that stops all of them",
            )
        },
    })
}

/// Only between two Rubellites do the sizes compare. Otherwise a full target ends the copy, since it evicts nothing while closed.
fn memory(source: &Topology, target: &Topology) -> Option<Finding> {
    let [old, new] = [source, target].map(|it| Memory::of(it.info()));
    let [had, room] = [source, target].map(|it| it.primaries.iter().map(|it| Memory::of(&it.info).limit).sum::<u64>());
    if room == 0 {
        let is_cache = source.info().number("evicted_keys") > 0;
        let why = "the source evicts keys, and the target would grow without a limit";
        return is_cache.then(|| Finding::warning("the target has no maxmemory", why, "set one"));
    }
    let size = old.size_on(new, data(source));
    let is_certain = source.is_rubellite() && target.is_rubellite() && had != room;
    let what =
        format!("the source's data take {}, and the target's maxmemory is {}", bytes(size as i64), bytes(room as i64));
    (size > room).then(|| Finding {
        weight: if is_certain { Weight::Blocker } else { Weight::Warning },
        ..Finding::warning(what, "the move stops if they do not fit", "raise maxmemory")
    })
}

fn health(target: &mut Side, gate: &Gate, verdict: impl Fn() -> Option<String>) -> Result<Option<Finding>> {
    let is_fenced = hold::limit(target.link(0))?.is_some_and(|it| it.fence() == Some(Fence::CutOver));
    let topology = &target.topology;
    let is_judged = topology.is_group() || topology.info().get("cluster_name").is_some();
    let obstacle = match topology.primaries.iter().find_map(|it| Some((&it.address, it.info.write_obstacle()?))) {
        // `--replace` lifts that fence.
        _ if is_fenced => None,
        Some((address, code)) => Some(format!("{address} takes no writes: {code}")),
        // A move that has begun goes on after a failover.
        None if is_judged && gate.phase == Phase::Open => lasting(verdict),
        None => None,
    };
    Ok(obstacle.map(|it| Finding::blocker(format!("the target is not healthy: {it}"), "", "see `rubellite doctor`")))
}

/// The obstacle, unless it passes within a few seconds. A group that was just founded serves before all members have joined.
fn lasting(obstacle: impl Fn() -> Option<String>) -> Option<String> {
    const GRACE: Duration = Duration::from_secs(5);
    let start = Instant::now();
    loop {
        let found = obstacle()?;
        if start.elapsed() > GRACE {
            return Some(found);
        }
        std::thread::sleep(GRACE / 25);
    }
}

/// Adds what would fail in a cluster. Returns the databases that the traffic has used.
fn fits_cluster(
    access: &Access,
    source: &mut Side,
    sampling: Option<&Sampling>,
    findings: &mut Vec<Finding>,
) -> Result<Vec<u32>> {
    findings.extend(series::between_slots(source)?);
    let Some(sampling) = sampling else { return Ok(Vec::new()) };
    let address = source.topology.address();
    let server = Probe::new(access, address.clone()).read(Depth { front: false, ..Depth::ALL });
    let mut link = Link::open(access, address)?;
    let told = if server.config.is_empty() { settings::Told::default() } else { settings::ask(&mut link, false)? };
    let dry_run = DryRun::new(settings::translate(&told).registry()).map_err(Error::ProxyRefuses)?;
    Ok(Sample::take(link, dry_run, &server, sampling, findings)?.databases.into_iter().collect())
}

/// The checks of the source that `cluster --from` makes before it forms the cluster. Also returns the address of its first primary,
/// and the highest database that it uses.
pub fn for_cluster(source: &mut Locator, sampling: &Sampling) -> Result<(Vec<Finding>, Address, u32)> {
    let topology = source.find()?;
    let mut side = Side::open(&source.access, topology)?;
    let mut findings = Vec::from_iter(fenced(&source.access, side.link(0))?);
    let mut used = Vec::from_iter(databases(side.topology.info()));
    if findings.is_empty() && !side.topology.is_cluster() {
        used.extend(fits_cluster(&source.access, &mut side, Some(sampling), &mut findings)?);
    }
    Ok((findings, side.topology.address().clone(), used.into_iter().max().unwrap_or(0)))
}
