//! Runs the executor of `cluster-admin` over the manager's connections, and prints its progress and errors.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use client::{Client, Value};
use cluster_admin::execute::{Error, Event, Executor, NodeError, Options, Refusal, Transport, block_on};
use cluster_admin::{Node, NodeId, Picture, Plan, Slot, Step};

use super::cluster::{Cluster, refused};
use super::{FAILED, Manager, Voice};
use crate::failure::{Failure, fatal};

/// Why a step was not completed.
#[derive(Debug)]
pub enum Halt {
    Failure(Failure),
    /// A node refused, which has not been printed.
    Refused {
        place: String,
        text: String,
    },
    /// The same, and it has been printed.
    Told(String),
}

impl From<Failure> for Halt {
    fn from(failure: Failure) -> Self {
        Halt::Failure(failure)
    }
}

pub struct Links<'a> {
    manager: &'a Manager,
    picture: &'a Picture,
    links: &'a mut BTreeMap<NodeId, Client>,
    began: Instant,
    voice: Voice,
    /// A failure of standard output ends the subcommand after the step, so that it leaves no slot open.
    output: Result<(), Failure>,
}

impl Transport for Links<'_> {
    async fn send<S: AsRef<[u8]>>(&mut self, to: &NodeId, commands: &[Vec<S>]) -> Result<Vec<Value>, Refusal> {
        let link = self.links.get_mut(to).ok_or_else(|| Refusal::Lost("not connected".to_owned()))?;
        link.pipeline(commands).map_err(|error| Refusal::Lost(error.to_string()))
    }

    async fn sleep(&mut self, duration: Duration) {
        thread::sleep(duration);
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn resolve(&self, host: &str) -> Option<String> {
        self.manager.resolve(host)
    }

    fn credentials(&self, target: &Node) -> Vec<Vec<u8>> {
        self.manager.credentials(target)
    }

    fn report(&mut self, event: Event<'_>) {
        if self.output.is_ok() {
            self.output = self.manager.show_event(self.picture, event, self.voice);
        }
    }
}

impl Manager {
    fn show_event(&self, picture: &Picture, event: Event<'_>, voice: Voice) -> Result<(), Failure> {
        match event {
            Event::SlotStarted { .. } | Event::KeysMoved(_) | Event::SlotFinished if voice == Voice::Quiet => Ok(()),
            Event::SlotStarted { slot, from, to } => {
                let colon = if self.words.is_redis { ": " } else { "" };
                self.print(&format!(
                    "Moving slot {slot} from {} to {}{colon}",
                    picture.address(from),
                    picture.address(to)
                ))
            }
            Event::KeysMoved(count) => self.print(&".".repeat(count)),
            Event::SlotFinished => self.print("\n"),
            Event::AssigningUnserved(to) => {
                self.warn(&format!("*** Slot was not served, setting owner to node {}.\n", picture.address(to)))
            }
            Event::KeyExists => self.warn("\n*** Target key exists\n"),
            Event::ComparingValues => self.warn("*** Checking key values on both nodes...\n"),
            Event::ReplacingKeys => self.warn("*** Replacing target keys...\n"),
        }
    }

    /// Prints the errors of a key migration. The callers have their own texts for the others.
    fn halt(&self, error: Error, voice: Voice) -> Result<Halt, Failure> {
        let show = |error: &NodeError| self.error(&refused(&error.address, error.refusal.text()));
        let reason = match error {
            Error::Node(NodeError { address, refusal }) => {
                return Ok(Halt::Refused { place: address, text: refusal.text().to_owned() });
            }
            Error::UnknownNode(_) | Error::UnknownHost(_) | Error::TimedOut(_) => return Err(fatal(error)),
            Error::Full { ref node, .. } => {
                let advice = format!(
                    "That slot and those that were moving with it stay open, and clients are redirected to their keys. Raise \
                     the node's maxmemory, finish these slots with --cluster fix {node}, then move the remaining ones."
                );
                self.error(&format!("\n[ERR] Node {error}. {advice}\n"))?;
                error.to_string()
            }
            Error::Migration(error) => {
                self.print("\n")?;
                show(&error)?;
                error.refusal.text().to_owned()
            }
            Error::CannotCompare(errors) => {
                errors.iter().try_for_each(show)?;
                self.error("*** Value check failed!\n")?;
                let texts = || errors.iter().map(|error| error.refusal.text());
                let forbidden = texts().find(|text| text.starts_with("ERR DEBUG command not allowed."));
                self.error(match forbidden {
                    Some(_) => {
                        "DEBUG command is not allowed.\nYou can turn on the enable-debug-command option.\nOr you can relaunch \
                         the command with --cluster-replace option to force key overriding.\n"
                    }
                    None => {
                        "DEBUG DIGEST-VALUE command is not supported.\nYou can relaunch the command with --cluster-replace \
                         option to force key overriding.\n"
                    }
                })?;
                forbidden.or(texts().next_back()).unwrap_or_default().to_owned()
            }
            Error::KeysDiffer { from, to, keys } => {
                self.error(&format!(
                    "*** Found {} key(s) in both source node and target node having different values.\n    Source node: \
                     {from}\n    Target node: {to}\n    Keys(s):\n",
                    keys.len()
                ))?;
                keys.iter().try_for_each(|key| self.error(&format!("    - {}\n", String::from_utf8_lossy(key))))?;
                self.error(
                    "Please fix the above key(s) manually and try again or relaunch the command \nwith --cluster-replace \
                     option to force key overriding.\n",
                )?;
                "keys differ".to_owned()
            }
        };
        self.print(if voice == Voice::Loud { "\n" } else { "" })?;
        Ok(Halt::Told(reason))
    }
}

impl Cluster<'_> {
    pub fn executor(&mut self, voice: Voice) -> Executor<'_, Links<'_>> {
        let (manager, picture, request) = (self.manager, &self.picture, &self.manager.request);
        let is_fix = request.command.as_deref() == Some("fix");
        let options = Options {
            batch: usize::try_from(request.pipeline).unwrap_or(1),
            timeout_ms: request.timeout_ms,
            replace: request.replace,
            assign_unserved: is_fix,
        };
        let transport =
            Links { manager, picture, links: &mut self.links, began: Instant::now(), voice, output: Ok(()) };
        Executor { transport, picture, options }
    }

    fn run(
        &mut self,
        voice: Voice,
        work: impl AsyncFnOnce(&mut Executor<'_, Links<'_>>) -> Result<(), Error>,
    ) -> Result<(), Halt> {
        let mut executor = self.executor(voice);
        let result = block_on(work(&mut executor));
        executor.transport.output?;
        result.or_else(|error| Err(self.manager.halt(error, voice)?))
    }

    /// Executes one step and applies it to the picture.
    pub fn execute(&mut self, step: &Step, voice: Voice) -> Result<(), Halt> {
        self.run(voice, async |executor| executor.step(step).await)?;
        self.picture.apply(step);
        Ok(())
    }

    /// The same, where an error is printed and ends the subcommand.
    pub fn must_execute(&mut self, step: &Step) -> Result<(), Failure> {
        self.execute(step, Voice::Loud).or_else(|halt| self.stop(halt))
    }

    /// The same for several steps. Consecutive claims of one node are sent together, since it saves `nodes.conf` for each command.
    pub fn must_execute_batched(&mut self, steps: &[&Step]) -> Result<(), Failure> {
        let claimant = |step: &Step| match step {
            Step::Claim { at, close: false, .. } => Some(at.clone()),
            _ => None,
        };
        for batch in steps.chunk_by(|a, b| claimant(a) == claimant(b)) {
            if let Some(at) = claimant(batch[0]) {
                let slots: Vec<Slot> = batch.iter().filter_map(|step| step.slot()).collect();
                let result = self
                    .run(Voice::Loud, async |executor| executor.claim(&slots, &at, false).await.map_err(Error::from));
                result.or_else(|halt| self.stop(halt))?;
                batch.iter().for_each(|step| self.picture.apply(step));
            } else {
                batch.iter().try_for_each(|step| self.must_execute(step))?;
            }
        }
        Ok(())
    }

    fn stop(&self, halt: Halt) -> Result<(), Failure> {
        match halt {
            Halt::Failure(failure) => Err(failure),
            Halt::Refused { place, text } => self.manager.fail(&refused(&place, &text)),
            Halt::Told(_) => Err(FAILED),
        }
    }

    /// Moves slots key by key.
    pub fn move_slots(&mut self, slots: &[Slot], from: &NodeId, to: &NodeId, voice: Voice) -> Result<(), Halt> {
        self.run(voice, async |executor| executor.move_slots(slots, from, to).await)
    }

    pub fn show_move(&self, slot: Slot, from: &NodeId, to: &NodeId, voice: Voice) -> Result<(), Failure> {
        self.manager.show_event(&self.picture, Event::SlotStarted { slot, from, to }, voice)
    }

    /// Executes a plan, with a heading for each kind of step. Once nodes have met, the rest waits until they agree.
    pub fn execute_all(&mut self, plan: &Plan) -> Result<(), Failure> {
        for steps in plan.steps.chunk_by(|a, b| std::mem::discriminant(a) == std::mem::discriminant(b)) {
            match steps[0] {
                Step::Epoch { .. } => self.manager.info(">>> Assign a different config epoch to each node\n")?,
                Step::Meet { .. } => self.manager.info(">>> Sending CLUSTER MEET messages to join the cluster\n")?,
                _ => (),
            }
            steps.iter().try_for_each(|step| self.must_execute(step))?;
            match steps[0] {
                Step::Take { .. } => self.manager.info(">>> Nodes configuration updated\n")?,
                Step::Meet { .. } => self.wait_for_agreement()?,
                _ => (),
            }
        }
        // A node that leaves will never be known again.
        let has = |is_wanted: fn(&Step) -> bool| plan.steps.iter().any(is_wanted);
        let joins = has(|step| matches!(step, Step::Meet { .. } | Step::Replicate { .. }))
            && !has(|step| matches!(step, Step::Forget { .. } | Step::Reset { .. }));
        if joins { self.wait_until_acquainted() } else { Ok(()) }
    }
}
