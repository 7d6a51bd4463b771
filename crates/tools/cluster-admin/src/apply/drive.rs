//! The loop that drives the planner, with its limits on attempts and time. The tools and the simulator run the same one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::network::{Network, send};
use super::pacer::Pacer;
use super::read::read;
use super::survey::Survey;
use crate::layout::Layout;
use crate::planner::{Cause, Kind, Next, Step};
use crate::progress::Progress;

const POLL: Duration = Duration::from_millis(100);
/// Nodes are read at different moments, so a blocker counts only if this many passes in a row find one.
const CONFIRMATIONS: usize = 10;
/// How often the same slot migration is started. Under writes, each attempt can look like progress.
const MIGRATION_ATTEMPTS: usize = 5;

/// The connections, the clock and the output of a run.
#[expect(async_fn_in_trait, reason = "a run has one thread")]
pub trait Host: Network {
    /// The time since any fixed moment.
    fn now(&self) -> Duration;

    async fn sleep(&mut self, duration: Duration);

    /// Called before a step is sent.
    fn begin(&mut self, step: &Step);

    /// Called after each pass, with what it has done or waits for.
    fn report(&mut self, state: &str);

    /// How far the syncs and migrations are. It is appended to the state.
    fn details(&self, _: &Survey) -> String {
        String::new()
    }
}

/// Why a run has ended before it was done.
#[derive(Debug, PartialEq, thiserror::Error)]
pub enum Stop {
    #[error("{0}")]
    Blocked(String),
    #[error("timed out after {seconds} s without progress: {state}. `rubellite doctor` may have the remedy")]
    TimedOut { seconds: u64, state: String },
}

/// The decision of one pass.
pub struct Pass {
    pub next: Next,
    /// It is appended to the state, and a change is no progress.
    pub details: String,
    /// Set while clients wait for this run: the time until the next pass, which follows a step at once. A missing permission then
    /// does not end the run, so that it can still undo the pause.
    pub urgency: Option<Duration>,
}

/// What the earlier passes have left for the next one.
#[derive(Default)]
pub struct History {
    /// A pass adds its readings.
    pub progress: Progress,
    /// Empty, or `; ` and the last error since the last new step.
    pub failure: String,
    /// Whether the last pass has sent a step without an error.
    pub has_sent: bool,
}

/// Takes the steps that `decide` chooses from a survey of the layout until it is done, and returns the last survey.
pub async fn converge<H: Host>(
    host: &mut H,
    layout: &Layout,
    within: Duration,
    mut decide: impl FnMut(&Survey) -> Next,
) -> Result<Survey, Stop> {
    let mut survey = Survey::default();
    let pass = async |host: &mut H, history: &mut History| {
        survey = read(host, layout).await;
        for (at, member) in survey.members().enumerate().filter(|(_, member)| member.answers()) {
            let (info, primary) = (&member.report.info, member.primary().and_then(|id| survey.cluster.holder(id)));
            history.progress.observe(at, info, primary.map(|it| &it.report.info));
            if member.is_importing() {
                history.progress.note(at, "import", info.real("mem_keyspace"));
            }
        }
        Ok::<_, Stop>(Pass { next: decide(&survey), details: host.details(&survey), urgency: None })
    };
    drive(host, within, pass).await?;
    Ok(survey)
}

/// Repeats passes until one is done, or there has been no progress for `within`.
pub async fn drive<H: Host, E: From<Stop>>(
    host: &mut H,
    within: Duration,
    mut pass: impl AsyncFnMut(&mut H, &mut History) -> Result<Pass, E>,
) -> Result<(), E> {
    let (mut pacer, mut history, mut advanced, mut blocked) = (Pacer::default(), History::default(), host.now(), 0);
    // Only a step or a state that is new counts as progress, so a cycle times out.
    let (mut attempts, mut states) = (BTreeMap::new(), BTreeSet::new());
    let mut was_promoting = false;
    let stop = |message| Err(Stop::Blocked(message).into());
    loop {
        let begun = host.now();
        let Pass { next, details, urgency } = pass(host, &mut history).await?;
        history.has_sent = false;
        blocked = if matches!(next, Next::Blocked(..)) { blocked + 1 } else { 0 };
        // A replica that has been promoted meanwhile refuses the command, which is no obstacle.
        let is_promoting = matches!(&next, Next::Step(step) if step.kind == Kind::Promoting);
        if std::mem::replace(&mut was_promoting, is_promoting) && !is_promoting {
            history.failure.clear();
        }
        let state = match next {
            Next::Done => return Ok(()),
            Next::Wait(state) => state,
            Next::Blocked(Cause::StepFailed, state) => {
                history.failure = format!("; {state}");
                "waiting to retry".to_owned()
            }
            Next::Blocked(_, message) if blocked >= CONFIRMATIONS => return stop(message),
            Next::Blocked(..) => {
                host.sleep(POLL).await;
                continue;
            }
            Next::Step(step) if !pacer.admits(&step, host.now()) => step.message,
            Next::Step(step) => {
                let count = attempts.entry(step.commands.clone()).or_insert_with(|| {
                    (advanced, history) = (host.now(), History::default());
                    0
                });
                if step.kind == Kind::MovingSlots && *count == MIGRATION_ATTEMPTS {
                    return stop(format!("{} has failed {count} times{}", step.message, history.failure));
                }
                host.begin(&step);
                match send(host, &step).await {
                    Ok(()) if step.kind == Kind::Cancelling => {
                        return stop(format!("{}. Raise that limit", step.message));
                    }
                    Ok(()) => (*count, history.has_sent) = (*count + 1, true),
                    Err(error) if urgency.is_none() && error.refusal.text().starts_with("NOPERM") => {
                        return stop(error.to_string());
                    }
                    Err(error) => history.failure = format!("; {error}"),
                }
                step.message
            }
        };
        let report = format!("{state}{details}{}", history.failure);
        host.report(&report);
        if history.progress.take() | states.insert(state) {
            advanced = host.now();
        } else if host.now() - advanced > within {
            return Err(Stop::TimedOut { seconds: within.as_secs(), state: report }.into());
        }
        match urgency {
            Some(_) if history.has_sent => {}
            // Slow nodes are asked less often.
            _ => host.sleep(urgency.unwrap_or((host.now() - begun).clamp(POLL, 5 * POLL))).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use resp::Value;

    use super::*;
    use crate::execute::{Refusal, block_on};
    use crate::planner::{Command, command};

    #[derive(Default)]
    struct Script {
        now: Duration,
        sent: usize,
        error: Option<&'static str>,
    }

    impl Network for Script {
        async fn exchange(&mut self, _: &[(String, Vec<Command>)]) -> Vec<Result<Vec<Value>, Refusal>> {
            vec![Ok(vec![self.error.map_or(Value::Null, |text| Value::Error(text.into()))])]
        }
    }

    impl Host for Script {
        fn now(&self) -> Duration {
            self.now
        }

        async fn sleep(&mut self, duration: Duration) {
            self.now += duration;
        }

        fn begin(&mut self, _: &Step) {
            self.sent += 1;
        }

        fn report(&mut self, _: &str) {}
    }

    /// Runs at most 1000 passes. Returns the outcome, the number of steps that were sent, and the seconds that have passed.
    fn run(error: Option<&'static str>, urgency: Option<Duration>, next: impl Fn(u32) -> Next) -> (String, usize, u64) {
        let (mut script, mut passes) = (Script { error, ..Script::default() }, 0);
        let result = block_on(drive(&mut script, Duration::from_secs(20), async |_, _| {
            passes += 1;
            Ok::<_, Stop>(Pass {
                next: if passes > 1000 { Next::Done } else { next(passes) },
                details: String::new(),
                urgency,
            })
        }));
        (result.map_or_else(|stop| stop.to_string(), |()| "done".to_owned()), script.sent, script.now.as_secs())
    }

    fn step(kind: Kind) -> impl Fn(u32) -> Next {
        move |_| {
            Next::Step(Step { kind, message: "it".to_owned(), commands: vec![("a:1".to_owned(), command(&["X"]))] })
        }
    }

    #[test]
    fn a_run_ends_at_each_of_its_limits() {
        let blocked = || Next::Blocked(Cause::BadInput, "bad".to_owned());
        let timed_out = |state| Stop::TimedOut { seconds: 20, state: String::from(state) }.to_string();
        for (found, (outcome, sent, seconds)) in [
            (run(None, None, step(Kind::MovingSlots)), ("it has failed 5 times".to_owned(), 5, 5)),
            (run(None, None, step(Kind::Cancelling)), ("it. Raise that limit".to_owned(), 1, 0)),
            (run(Some("LOADING"), None, step(Kind::Joining)), (timed_out("it; a:1: LOADING"), 21, 20)),
            (run(Some("NOPERM"), None, step(Kind::Joining)), ("a:1: NOPERM".to_owned(), 1, 0)),
            (run(Some("NOPERM"), Some(POLL), step(Kind::Joining)), (timed_out("it; a:1: NOPERM"), 21, 20)),
            (run(None, None, |_| blocked()), ("bad".to_owned(), 0, 0)),
            (run(None, None, |pass| if pass < 10 { blocked() } else { Next::Done }), ("done".to_owned(), 0, 0)),
            (run(None, None, |pass| Next::Wait((pass % 2).to_string())), (timed_out("1"), 0, 20)),
            (run(None, None, |pass| Next::Wait((pass / 100).to_string())), ("done".to_owned(), 0, 100)),
        ] {
            assert_eq!(found, (outcome, sent, seconds));
        }
    }
}
