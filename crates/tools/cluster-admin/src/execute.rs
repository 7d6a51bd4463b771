//! Turns each [`Step`] into commands and judges the replies.
//!
//! ```text
//!   Step ─► Executor ── commands, pauses ──► Transport     blocking connections, or the simulator's network
//!              ▲                                 │
//!              └──────────── replies ◄───────────┘
//! ```
//!
//! The executor is written as `async` functions, so that the simulator can suspend it. It needs no runtime: with a transport that
//! blocks, [`block_on`] runs it to its end.
//!
//! A step that has already taken effect succeeds. The executor does not change the picture; see [`Picture::apply`].

mod error;
mod keys;
mod slots;
#[cfg(test)]
mod tests;

use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use discovery::Fields;
use resp::Value;

use crate::command::{self, cluster};
use crate::{Node, NodeId, Picture, Plan, Slot, SlotSet, Step, check};
pub use error::{Error, NodeError, Refusal, Unready};

/// How long a node that has just joined may take to learn of its primary.
const GOSSIP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(25);

/// Connections to the nodes, and a clock.
#[expect(async_fn_in_trait, reason = "the executor runs on one thread")]
pub trait Transport {
    /// Sends a pipeline and returns one reply per command. An error reply is a value; the error is [`Refusal::Lost`].
    async fn send<S: AsRef<[u8]>>(&mut self, to: &NodeId, commands: &[Vec<S>]) -> Result<Vec<Value>, Refusal>;

    async fn sleep(&mut self, duration: Duration);

    /// The time since any fixed moment.
    fn now(&self) -> Duration;

    /// The IP address of a host, for `CLUSTER MEET`.
    fn resolve(&self, host: &str) -> Option<String> {
        Some(host.to_owned())
    }

    /// The `AUTH` or `AUTH2` arguments with which `MIGRATE` logs in to a node.
    fn credentials(&self, _target: &Node) -> Vec<Vec<u8>> {
        Vec::new()
    }

    fn report(&mut self, _event: Event<'_>) {}
}

/// The progress of a key migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event<'a> {
    SlotStarted {
        slot: Slot,
        from: &'a NodeId,
        to: &'a NodeId,
    },
    KeysMoved(usize),
    SlotFinished,
    /// The source knows no owner of the slot, so it is assigned to this node.
    AssigningUnserved(&'a NodeId),
    /// The target already has a key of the batch.
    KeyExists,
    ComparingValues,
    ReplacingKeys,
}

/// How keys are migrated.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Keys per `MIGRATE`.
    pub batch: usize,
    pub timeout_ms: i64,
    /// Overwrite a key on the target without comparing the values.
    pub replace: bool,
    /// Assign a slot without an owner to the target, so that its keys can move.
    pub assign_unserved: bool,
}

impl Default for Options {
    fn default() -> Self {
        Options { batch: 10, timeout_ms: 60_000, replace: false, assign_unserved: false }
    }
}

/// Executes steps on the nodes of a picture.
pub struct Executor<'a, T> {
    pub transport: T,
    pub picture: &'a Picture,
    pub options: Options,
}

/// Runs a call of an executor whose transport blocks.
pub fn block_on<F: Future>(future: F) -> F::Output {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => unreachable!("a blocking transport never suspends"),
    }
}

impl<T: Transport> Executor<'_, T> {
    pub async fn run(&mut self, plan: &Plan) -> Result<(), Error> {
        for step in &plan.steps {
            self.step(step).await?;
        }
        Ok(())
    }

    pub async fn step(&mut self, step: &Step) -> Result<(), Error> {
        match step {
            Step::Move { slot, from, to } => self.move_slots(&[*slot], from, to).await?,
            Step::MoveKeys { slot, from, to } => {
                let databases = self.databases(from).await?;
                let mut room = self.room(to).await?;
                self.move_keys(*slot, from, to, databases, &mut room).await?;
            }
            Step::Assign { slot, at, owner } => self.announce_owner(at, &[*slot], owner).await?,
            Step::Import { slot, at, from } => self.set_slots(at, &[*slot], &["IMPORTING", from.as_str()]).await?,
            Step::Close { slot, at } => self.set_slots(at, &[*slot], &["STABLE"]).await?,
            Step::Drop { slot, at } => {
                if let Err(error) = self.call(at, cluster(&["DELSLOTS", &slot.to_string()])).await
                    && self.is_served(at, *slot).await
                {
                    return Err(error.into());
                }
            }
            Step::Claim { slot, at, close } => self.claim(&[*slot], at, *close).await?,
            Step::Take { first, last, at } => {
                self.take(at, &(first.index()..=last.index()).filter_map(Slot::at).collect()).await?;
            }
            // A node that already has an epoch refuses, and keeps it.
            Step::Epoch { at, epoch } => {
                self.send(at, &[cluster(&["SET-CONFIG-EPOCH", &epoch.to_string()])]).await?;
            }
            Step::Meet { at, with } => {
                let Node { host, port, bus_port, .. } = self.node(with)?;
                let ip = self.transport.resolve(host).ok_or_else(|| Error::UnknownHost(host.clone()))?;
                self.call(at, command::meet(&ip, *port, *bus_port)).await?;
            }
            Step::Replicate { at, primary } => self.replicate(at, primary).await?,
            Step::Forget { at, node } => match self.call(at, command::forget(node)).await {
                Err(error) if !error.mentions("Unknown node") => return Err(error.into()),
                _ => (),
            },
            Step::Reset { at } => drop(self.call(at, cluster(&["RESET", "SOFT"])).await?),
        }
        Ok(())
    }

    /// Why the reachable nodes of the picture do not yet act as one cluster. A node that does not answer is reported last.
    pub async fn unready(&mut self) -> Option<Unready> {
        let picture = self.picture;
        let (mut views, mut silent) = (Vec::new(), None);
        for node in picture.nodes.iter().filter(|node| node.reachable) {
            match self.nodes(&node.id).await {
                Ok(view) => views.push((node.id.clone(), view)),
                Err(error) => silent = Some(Unready::Unreachable(error)),
            }
        }
        if let Some((about, by)) = check::strangers(&views).first() {
            return Some(Unready::Unknown { node: picture.address(about), to: picture.address(by) });
        }
        for (id, _) in views.iter().filter(|_| picture.covered().len() == Slot::COUNT) {
            match self.call(id, cluster(&["INFO"])).await {
                Ok(info) if Fields::of_info(&info).is("cluster_state", "ok") => (),
                // Gossip does not end that, and the next step may be what does: adding a replica.
                Ok(info) if Fields::of_info(&info).get("cluster_shard_stalled").is_some() => (),
                Ok(_) => return Some(Unready::Down(picture.address(id))),
                Err(error) => silent = Some(Unready::Unreachable(error)),
            }
        }
        silent
    }

    /// Waits until all nodes know each other in their roles, and serve if every slot of the picture has an owner.
    pub async fn wait_until_ready(&mut self, timeout: Duration) -> Result<(), Error> {
        let deadline = self.transport.now() + timeout;
        while let Some(unready) = self.unready().await {
            if self.transport.now() > deadline {
                return Err(Error::TimedOut(unready));
            }
            self.transport.sleep(POLL * 4).await;
        }
        Ok(())
    }

    /// A node's `CLUSTER NODES`.
    pub async fn nodes(&mut self, at: &NodeId) -> Result<Vec<Node>, NodeError> {
        Ok(Node::parse_valid(&self.call(at, cluster(&["NODES"])).await?))
    }

    async fn myself(&mut self, at: &NodeId) -> Option<Node> {
        self.nodes(at).await.ok()?.into_iter().find(|node| node.has_flag("myself"))
    }

    async fn take(&mut self, at: &NodeId, slots: &SlotSet) -> Result<(), NodeError> {
        let is_refused = self.send(at, &[command::add_slots(slots)]).await?[0].as_error().is_some();
        if is_refused && self.myself(at).await.is_none_or(|node| !slots.difference(&node.slots).is_empty()) {
            // Servers before Redis 7 have no `ADDSLOTSRANGE`. Any other reason applies to this command as well.
            let each = slots.iter().map(|slot| slot.to_string());
            self.call(at, cluster(&["ADDSLOTS"]).into_iter().chain(each).collect()).await?;
        }
        Ok(())
    }

    async fn replicate(&mut self, at: &NodeId, primary: &NodeId) -> Result<(), NodeError> {
        let deadline = self.transport.now() + GOSSIP_TIMEOUT;
        loop {
            match self.call(at, command::replicate(primary)).await {
                Err(error) if error.mentions("Unknown node") && self.transport.now() < deadline => {
                    self.transport.sleep(POLL).await;
                }
                reply => return reply.map(drop),
            }
        }
    }

    async fn send<S: AsRef<[u8]>>(&mut self, at: &NodeId, commands: &[Vec<S>]) -> Result<Vec<Value>, NodeError> {
        let replies = self.transport.send(at, commands).await;
        replies.map_err(|refusal| NodeError { address: self.picture.address(at), refusal })
    }

    async fn call<S: AsRef<[u8]>>(&mut self, at: &NodeId, command: Vec<S>) -> Result<Value, NodeError> {
        let reply = self.send(at, &[command]).await?.swap_remove(0);
        self.check(at, &reply).map(|()| reply)
    }

    fn check(&self, at: &NodeId, reply: &Value) -> Result<(), NodeError> {
        Refusal::of(reply).map_or(Ok(()), |refusal| Err(NodeError { address: self.picture.address(at), refusal }))
    }
}

impl<'a, T> Executor<'a, T> {
    pub fn new(transport: T, picture: &'a Picture) -> Self {
        Executor { transport, picture, options: Options::default() }
    }

    fn node(&self, id: &NodeId) -> Result<&'a Node, Error> {
        self.picture.node(id).ok_or_else(|| Error::UnknownNode(id.clone()))
    }
}
