//! When a primary that has started may trust its value: once it has the right to serve, and in a cluster has asked
//! another owner. So does a node that joins a cluster. A replica asks its primary instead.

use std::sync::Arc;

use authority::Reason;
use cluster_driver::agreement;
use cluster_driver::fanout::peers;
use engine::lease::{Attempt, Taken};
use node::control::Control;
use node::run::admission::login;
use node::run::{Executor, OwnTask};
use parking_lot::Mutex;
use platform::sockets::{Peer, PeerReply};

use super::accept;
use super::proposer::Proposer;
use super::protocol::{self, Answer, Purpose};
use super::state::SharedConfig;
use super::survey::Survey;
use super::value::{Value, Version};

/// How many owners are asked at a time.
const AT_ONCE: usize = 3;
const RETRY_MS: u64 = 500;

/// The control thread's part.
pub struct Startup {
    attempt: Attempt,
    /// Each with the version that this node had when it asked.
    replies: Arc<Mutex<Vec<(Version, PeerReply)>>>,
    /// How many requests it has sent, and when the next are due.
    asked: usize,
    due_ms: u64,
    /// These take over once the value is current.
    survey: Survey,
    proposer: Proposer,
}

/// The owners of which one has to be asked. `None` while this is not a primary with the right to serve.
fn other_owners(control: &Control) -> Option<Vec<Peer>> {
    let leads = control.authority.on_data().reason().is_none_or(Reason::allows_committed_reads);
    // A new node asks at once, so that it has the answer before it gets slots.
    let may_ask = accept::check_role(control).is_ok() || !control.loading && is_guest(control);
    if control.is_replica() || !may_ask || login::needs_roster(control) && !leads {
        return None;
    }
    let Some(view) = accept::cluster(control) else { return Some(Vec::new()) };
    let others = agreement::owners(&control.config, view).into_iter().filter(|owner| !owner.is_me);
    let others = Vec::from_iter(others.map(|owner| owner.peer));
    let may_be_replaced = others.is_empty() && peers::has_slots(view) && control.authority.applies(Reason::ClusterDown);
    (!may_be_replaced).then_some(others)
}

/// Whether this node has no slots, in a cluster in which others have.
fn is_guest(control: &Control) -> bool {
    accept::cluster(control).is_some_and(|view| !peers::has_slots(view) && !peers::owners(view).is_empty())
}

/// Whether an owner's answer replaces the value. An empty one does so only on a node without slots.
fn adopts(control: &Control, own: &Value, answer: &Value, asked_with: Version) -> bool {
    accept::takes(control, own, answer, None) || answer.is_empty() && own.version == asked_with && is_guest(control)
}

impl Startup {
    /// Nothing has been asked.
    pub fn new(executor: &Executor<'_>) -> Self {
        Startup {
            attempt: executor.new_attempt(OwnTask::SharedConfig),
            replies: Arc::default(),
            asked: 0,
            due_ms: 0,
            survey: Survey::default(),
            proposer: Proposer::default(),
        }
    }

    /// The data are loaded. The executor holds the global lock.
    pub(crate) fn loaded(executor: &mut Executor<'_>) {
        if let Some(shared) = SharedConfig::of(executor.server)
            && other_owners(&executor.control()).is_some_and(|owners| owners.is_empty())
        {
            shared.set_current(executor);
        }
    }

    /// Does what is due.
    pub(crate) fn work(&mut self, executor: &mut Executor<'_>) {
        let server = executor.server;
        let current = SharedConfig::of(server).filter(|it| it.is_current());
        current.into_iter().for_each(|shared| self.survey.work(server, &executor.control(), shared));
        if let Some(shared) = current.filter(|it| self.proposer.is_due(server, it)) {
            if executor.lease.take_global_lock(&mut self.attempt) == Taken::Yes {
                self.proposer.work(executor, shared);
                executor.lease.release();
                self.attempt.reset();
            }
            return;
        }
        let shared = SharedConfig::of(server).filter(|shared| !shared.is_current());
        let Some((shared, owners)) = shared.and_then(|it| Some((it, other_owners(&executor.control())?))) else {
            self.replies.lock().clear();
            return self.attempt.reset();
        };
        if !owners.is_empty() && self.replies.lock().is_empty() {
            if self.due_ms <= server.monotonic_ms() {
                let version = shared.value().version;
                let question = protocol::question(Some(version), Purpose::Start);
                for peer in owners.iter().cycle().skip(self.asked % owners.len()).take(owners.len().min(AT_ONCE)) {
                    let replies = self.replies.clone();
                    protocol::send(server, peer.clone(), &question, move |reply| replies.lock().push((version, reply)));
                }
                (self.asked, self.due_ms) = (self.asked + AT_ONCE, server.monotonic_ms() + RETRY_MS);
            }
            return self.attempt.reset();
        }
        if executor.lease.take_global_lock(&mut self.attempt) == Taken::Yes {
            self.conclude(executor, shared);
            executor.lease.release();
            self.attempt.reset();
        }
    }

    fn conclude(&self, executor: &mut Executor<'_>, shared: &SharedConfig) {
        let Some(mut is_confirmed) = other_owners(&executor.control()).map(|owners| owners.is_empty()) else { return };
        let replies = std::mem::take(&mut *self.replies.lock());
        for (asked_with, reply) in replies {
            let result = match Answer::of(reply) {
                Ok(Answer::Value(value)) if adopts(&executor.control(), &shared.value(), &value, asked_with) => {
                    let installed = shared.install(executor, Arc::new(value));
                    installed.map(|()| _ = accept::journal(executor, shared)).map_err(|error| error.to_string())
                }
                other => other.map(drop),
            };
            is_confirmed |= result.is_ok();
            shared.set_trouble(result.err().map(|why| format!("cannot get the value of another owner: {why}")));
        }
        if is_confirmed {
            shared.set_trouble(None);
            shared.set_current(executor);
        }
    }
}
