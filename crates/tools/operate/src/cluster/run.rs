//! Prints the plan, and repeats passes until the cluster matches the layout.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use cluster_admin::apply::{Pacer, Survey, read, send};
use cluster_admin::execute::block_on;
use cluster_admin::layout::Layout;
use cluster_admin::planner::{self, Cause, Kind, Member, Next};
use inspect::text::{bytes, several, shown};

use super::network::Connections;
use super::options::Request;
use super::plan;
use crate::error::{Error, Result};
use crate::screen::{Screen, say};
use crate::upgrade::progress::Progress;

const POLL: Duration = Duration::from_millis(100);
/// Nodes are read at different moments, so a blocker counts only if this many passes in a row find one.
const CONFIRMATIONS: usize = 10;
/// How often the same slot migration is started. Under writes, each attempt can look like progress.
const MIGRATION_ATTEMPTS: usize = 5;

pub fn run(request: &Request, layout: &Layout) -> Result<()> {
    let mut connections = Connections::new(&request.access);
    let check = |survey: &Survey| match survey.next(request.may_remove) {
        Next::Blocked(cause, message) if cause != Cause::StepFailed => Next::Blocked(cause, message),
        _ => Next::Done,
    };
    let unchanged = |reason: String| Error::Check(format!("{reason}\nNothing was changed."));
    let mut survey = converge(request, layout, &mut connections, check).map_err(|it| unchanged(it.to_string()))?;
    let (mut changes, warnings) = (plan::changes(&survey), plan::warnings(&survey));
    match survey.next(request.may_remove) {
        Next::Wait(state) | Next::Blocked(_, state) => changes.insert(0, format!("wait while {state}")),
        Next::Step(step) if changes.is_empty() => changes.push(step.message),
        _ => (),
    }
    if !changes.is_empty() {
        say("Plan:")?;
    }
    (1..).zip(&changes).try_for_each(|(number, change)| say(&format!("  {number}. {change}")))?;
    warnings.iter().try_for_each(|warning| say(warning))?;
    if !changes.is_empty() {
        say("")?;
        if !request.apply {
            return match survey.listed().find(|member| !member.answers()) {
                Some(down) => Err(unchanged(shown(&format!("{} does not answer: {}", down.name, down.report.error)))),
                None => say("Nothing was changed. Rerun with --apply to carry out the plan."),
            };
        }
        let result = converge(request, layout, &mut connections, |survey| survey.next(request.may_remove));
        survey = result.map_err(|cause| Error::Unfinished(Box::new(cause)))?;
        plan::warnings(&survey).iter().filter(|it| !warnings.contains(it)).try_for_each(|warning| say(warning))?;
    }
    let (shards, nodes) = (layout.lines.len(), survey.listed().count());
    say(&format!("The cluster matches the layout: {shards} shards on {nodes} nodes, all in sync."))
}

/// Takes the steps of `decide` until it is done, and returns the last survey.
pub fn converge(
    request: &Request,
    layout: &Layout,
    connections: &mut Connections,
    mut decide: impl FnMut(&Survey) -> Next,
) -> Result<Survey> {
    let (mut screen, mut pacer, mut progress) = (Screen::default(), Pacer::default(), Progress::default());
    let (start, mut advanced) = (Instant::now(), Instant::now());
    // Only a step or a state that is new counts as progress, so a cycle times out.
    let (mut attempts, mut states) = (BTreeMap::new(), BTreeSet::new());
    let (mut title, mut failure, mut blocked) = (String::new(), String::new(), 0);
    let result = loop {
        let pass = Instant::now();
        let survey = block_on(read(connections, layout));
        let next = decide(&survey);
        blocked = if matches!(next, Next::Blocked(..)) { blocked + 1 } else { 0 };
        let state = match next {
            Next::Done => break Ok(survey),
            Next::Wait(state) => state,
            Next::Blocked(Cause::StepFailed, state) => {
                failure = format!("; {state}");
                "waiting to retry".to_owned()
            }
            Next::Blocked(_, message) if blocked >= CONFIRMATIONS => break Err(message),
            Next::Blocked(..) => {
                sleep(POLL);
                continue;
            }
            Next::Step(step) if !pacer.admits(&step, start.elapsed()) => step.message,
            Next::Step(step) => {
                let count = attempts.entry(step.commands.clone()).or_insert_with(|| {
                    (advanced, progress, failure) = (Instant::now(), Progress::default(), String::new());
                    0
                });
                if step.kind == Kind::MovingSlots && *count == MIGRATION_ATTEMPTS {
                    break Err(format!("{} has failed {count} times{failure}", step.message));
                }
                if title != step.message {
                    title.clone_from(&step.message);
                    screen.end(true);
                    screen.begin(&title);
                }
                match block_on(send(connections, &step)) {
                    Ok(()) if step.kind == Kind::Cancelling => break Err(format!("{title}. Raise that limit")),
                    Ok(()) => *count += 1,
                    Err(error) if error.refusal.text().starts_with("NOPERM") => break Err(error.to_string()),
                    Err(error) => failure = format!("; {error}"),
                }
                step.message
            }
        };
        if title.is_empty() {
            title = "waiting".to_owned();
            screen.begin(&title);
        }
        let report = format!("{state}{}{failure}", measure(&survey, &mut progress));
        if report != title {
            screen.progress(&report);
        }
        if progress.take() | states.insert(state) {
            advanced = Instant::now();
        } else if advanced.elapsed() > request.within {
            let seconds = request.within.as_secs();
            break Err(format!(
                "timed out after {seconds} s without progress: {report}. `rubellite doctor` may have the remedy"
            ));
        }
        // Slow nodes are asked less often.
        sleep(pass.elapsed().clamp(POLL, 5 * POLL));
    };
    screen.end(result.is_ok());
    result.map_err(|message| Error::Check(shown(&message)))
}

/// Records how far syncs and migrations are, and describes that.
fn measure(survey: &Survey, progress: &mut Progress) -> String {
    let (cluster, mut text) = (survey.cluster(), String::new());
    for (at, member) in cluster.members().enumerate().filter(|(_, member)| member.answers()) {
        let Member { name, report, .. } = member;
        let (info, primary) = (&report.info, member.primary().and_then(|id| cluster.holder(id)));
        let size = |field| bytes(info.int(field).unwrap_or(0));
        progress.observe(at, info, primary.map(|it| &it.report.info));
        if member.is_primary() && report.running_migrations().any(|job| job.is("operation", "IMPORT")) {
            progress.note(at, "import", info.real("mem_keyspace"));
            text += &format!("; {name} holds {}", size("mem_keyspace"));
        } else if info.is("master_sync_in_progress", "1") && info.number("master_sync_read_bytes") > 0 {
            text += &format!("; {name} has received {}", size("master_sync_read_bytes"));
        } else if info.is("loading", "1") {
            text += &format!("; {name} has loaded {}", size("loading_loaded_bytes"));
        }
    }
    if planner::running(&cluster).is_some() {
        let left: usize = planner::transfers(&cluster).iter().map(|it| it.slots.len()).sum();
        text.extend((left > 0).then(|| format!("; {} left to move", several(left as i64, "slot"))));
    }
    text
}
