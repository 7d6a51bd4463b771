//! Asks the other shard of a migration how a job ended, when its connection is gone and the bus has not said.
//!
//! The questions are `CLUSTER GETSLOTMIGRATIONS` and then `CLUSTER NODES`, so Valkey can answer too. In that order, a job that
//! is listed as finished or not at all cannot change the slot table that follows.

use newtypes::{Slot, SlotSet};
use resp::value::Value;

use super::job::encode;
use super::link::Link;
use super::{JobName, JobState, Report};
use crate::cluster::Cluster;
use crate::id::{Epoch, NodeId};
use crate::node::Key;
use crate::turn::Turn;

/// The delay before the first attempt, in which the bus usually brings the answer. It doubles up to [`MAX_DELAY_MS`].
const FIRST_DELAY_MS: i64 = 50;
const MAX_DELAY_MS: i64 = 1000;
const QUESTIONS: [[&str; 2]; 2] = [["CLUSTER", "GETSLOTMIGRATIONS"], ["CLUSTER", "NODES"]];

pub(super) struct Inquiry {
    job: JobName,
    attempt: Option<Attempt>,
    next_attempt: i64,
    delay_ms: i64,
    has_warned: bool,
}

struct Attempt {
    link: Link,
    asked: NodeId,
    deadline: i64,
    replies: Vec<Value>,
}

/// What the current primary of the other shard has answered.
pub(super) struct Answer {
    pub from: Key,
    /// The job's state there, if it is still running.
    pub running: Option<String>,
    primaries: Vec<Primary>,
}

struct Primary {
    id: NodeId,
    is_myself: bool,
    epoch: Epoch,
    slots: SlotSet,
}

impl Answer {
    /// The slots that the answering node assigns to the primaries that `wanted` selects.
    pub fn slots_of(&self, wanted: impl Fn(&NodeId) -> bool) -> SlotSet {
        let mut slots = SlotSet::new();
        self.primaries.iter().filter(|node| wanted(&node.id)).for_each(|node| slots.unite(&node.slots));
        slots
    }

    /// The epoch under which the answering node knows this node as a primary.
    pub fn epoch_of(&self, id: NodeId) -> Option<Epoch> {
        self.primaries.iter().find(|node| node.id == id).map(|node| node.epoch)
    }
}

impl Inquiry {
    pub fn new(now: i64, job: JobName) -> Inquiry {
        Inquiry { job, attempt: None, next_attempt: now + FIRST_DELAY_MS, delay_ms: FIRST_DELAY_MS, has_warned: false }
    }

    /// Ends the attempt in progress, if there is one.
    pub fn hang_up(&mut self, t: &mut Turn<'_>) {
        if let Some(attempt) = self.attempt.take() {
            attempt.link.close(t);
            self.delay_ms = (self.delay_ms * 2).min(MAX_DELAY_MS);
            self.next_attempt = t.now + self.delay_ms;
        }
    }
}

impl Attempt {
    fn send_questions(&self, t: &mut Turn<'_>) {
        QUESTIONS.iter().for_each(|words| self.link.send(t, encode(words)));
    }
}

impl Cluster {
    /// The primary that now leads the shard of `peer`; `None` if the node was forgotten.
    pub(crate) fn current_primary(&self, peer: NodeId) -> Option<Key> {
        let followed = self.nodes.primary_of(self.nodes.find(&peer)?);
        let primaries =
            self.nodes.iter().filter(|(key, node)| node.is_primary() && self.nodes.same_shard(*key, followed));
        Some(primaries.max_by_key(|(_, node)| node.config_epoch).map_or(followed, |(key, _)| key))
    }

    /// Whether a node that another node has named belongs to the shard of `member`.
    pub(super) fn is_in_shard_of(&self, id: &NodeId, member: Key) -> bool {
        self.nodes.find(id).is_some_and(|key| self.nodes.same_shard(key, member))
    }

    /// Keeps asking `primary`.
    pub(super) fn inquire(&mut self, t: &mut Turn<'_>, inquiry: &mut Inquiry, primary: Key) {
        let asked = self.nodes[primary].id;
        match &inquiry.attempt {
            Some(attempt) if attempt.asked != asked || t.now > attempt.deadline => inquiry.hang_up(t),
            None if t.now >= inquiry.next_attempt => {
                let deadline = t.now + self.config.handshake_timeout_ms();
                inquiry.attempt =
                    Some(Attempt { link: self.open_link(t, primary), asked, deadline, replies: Vec::new() });
            }
            _ => {}
        }
    }

    /// Takes in a report that may concern the inquiry. An answer counts only if the node that was asked gave it as a primary.
    pub(super) fn inquiry_report(
        &mut self,
        t: &mut Turn<'_>,
        description: &str,
        inquiry: &mut Inquiry,
        report: Report<'_>,
    ) -> Option<Answer> {
        let attempt = inquiry.attempt.as_mut()?;
        match report {
            Report::Connected { link } if link == attempt.link.id => {
                if !self.authenticate(t, &mut attempt.link) {
                    attempt.send_questions(t);
                }
                return None;
            }
            Report::Received { link, bytes } if link == attempt.link.id => {
                if let Ok(replies) = attempt.link.receive(t, bytes) {
                    if attempt.link.awaits_login {
                        let is_refused = !replies.first()?.is_ok();
                        // After the last refusal, the replies to the questions say what is wrong.
                        if !is_refused || !self.authenticate(t, &mut attempt.link) {
                            attempt.link.awaits_login = false;
                            attempt.send_questions(t);
                        }
                        return None;
                    }
                    attempt.replies.extend(replies.into_iter().filter(|reply| !reply.is_ok()));
                    if attempt.replies.len() < QUESTIONS.len() {
                        return None;
                    }
                }
            }
            Report::Closed { link, .. } if link == attempt.link.id => {}
            _ => return None,
        }
        let (asked, replies) = (attempt.asked, std::mem::take(&mut attempt.replies));
        let is_late = t.now > attempt.deadline;
        inquiry.hang_up(t);
        if let Some(error) = replies.iter().find_map(Value::as_error)
            && !std::mem::replace(&mut inquiry.has_warned, true)
        {
            t.warning(|| {
                format!("Cannot ask node {asked} how slot migration {description} ended: {}", error.escape_ascii())
            });
        }
        let [jobs, nodes] = &replies[..] else { return None };
        let running = running_state(jobs.as_array()?, inquiry.job);
        let primaries: Vec<Primary> = nodes.as_str()?.lines().filter_map(parse_primary).collect();
        let from =
            self.nodes.find(&asked).filter(|_| !is_late && self.current_primary(asked) == self.nodes.find(&asked))?;
        let is_authentic = primaries.iter().any(|node| node.is_myself && node.id == asked);
        is_authentic.then_some(Answer { from, running, primaries })
    }
}

fn running_state(jobs: &[Value], name: JobName) -> Option<String> {
    fn field<'v>(job: &'v Value, name: &str) -> Option<&'v str> {
        job.as_array()?.as_chunks::<2>().0.iter().find(|pair| pair[0].as_str() == Some(name))?[1].as_str()
    }
    let job = jobs.iter().find(|job| field(job, "name") == Some(name.as_str()))?;
    let state = field(job, "state").unwrap_or_default();
    let finished = [JobState::Success, JobState::Failed, JobState::Cancelled];
    finished.iter().all(|end| end.name() != state).then(|| state.to_owned())
}

/// Reads a line of `CLUSTER NODES`; `None` for a replica.
fn parse_primary(line: &str) -> Option<Primary> {
    let words: Vec<&str> = line.split(' ').collect();
    let [id, _, flags, _, _, _, epoch, _, ranges @ ..] = &words[..] else { return None };
    let has = |flag: &str| flags.split(',').any(|other| other == flag);
    let range = |text: &&str| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        Some(Slot::parse(first)?.index()..=Slot::parse(last)?.index())
    };
    (has("master") || has("primary")).then_some(())?;
    Some(Primary {
        id: NodeId::parse(id.as_bytes())?,
        is_myself: has("myself"),
        epoch: Epoch(epoch.parse().ok()?),
        slots: ranges.iter().filter_map(range).flatten().filter_map(Slot::at).collect(),
    })
}
