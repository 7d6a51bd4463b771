//! Asks the other shard of a migration how a job ended, when its connection is gone and the bus has not said.
//!
//! The questions are `CLUSTER GETSLOTMIGRATIONS` and then `CLUSTER NODES`, so Valkey can answer too. In that order, a job that
//! is listed as finished or not at all cannot change the slot table that follows. A [key-by-key move](super::release)
//! has no job, so the first question, which Redis lacks, is left out.
//!
//! A primary that has been replaced answers those too, and its successor may decide otherwise. So a durable shard goes on with
//! `CLUSTER SYNCSLOTS LEADER`, which returns 1 only from a primary with its roster's read lease. It is a form of `SYNCSLOTS` because
//! every user that can migrate slots has the right to that command.

use newtypes::{Slot, SlotSet};
use resp::value::Value;
use roster::weaken::{Rule, is_weak};

use super::job::encode;
use super::link::Link;
use super::{JobName, JobState, Report};
use crate::Now;
use crate::cluster::Cluster;
use crate::codec::header::GUARDED;
use crate::id::{Epoch, NodeId};
use crate::node::Key;
use crate::turn::Turn;

/// The delay before the first attempt, in which the bus usually brings the answer. It doubles up to [`MAX_DELAY_MS`].
const FIRST_DELAY_MS: i64 = 50;
const MAX_DELAY_MS: i64 = 1000;

pub(super) struct Inquiry {
    job: Option<JobName>,
    attempt: Option<Attempt>,
    next_attempt: i64,
    delay_ms: i64,
    has_warned: bool,
}

struct Attempt {
    link: Link,
    asked: NodeId,
    deadline: i64,
    questions: &'static [&'static [&'static str]],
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
    pub fn new(now: i64, job: Option<JobName>) -> Inquiry {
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
        self.questions.iter().for_each(|words| self.link.send(t, encode(words)));
    }
}

/// Whether this is the reply of 0.8.0 or Valkey to a form of `SYNCSLOTS` that they lack.
fn is_unknown_form(reply: &Value) -> bool {
    reply.as_error().is_some_and(|text| text == resp::error::common::SYNTAX.text())
}

impl Cluster {
    /// `CLUSTER SYNCSLOTS LEADER`: whether this is a primary that cannot have been replaced.
    pub fn is_leader(&self, now: Now) -> bool {
        self.nodes.myself().is_primary() && !self.lacks_read_lease(now.timer())
    }

    /// A node that is known to lack the last question is not asked it: Valkey would not reply while it pauses writes.
    fn questions_for(&self, node: Key) -> &'static [&'static [&'static str]] {
        const ALL: &[&[&str]] =
            &[&["CLUSTER", "GETSLOTMIGRATIONS"], &["CLUSTER", "NODES"], &["CLUSTER", "SYNCSLOTS", "LEADER"]];
        let may_know = self.nodes[node].features.is_none_or(|bits| bits & GUARDED != 0);
        if self.has_roster() && may_know && !is_weak(Rule::Inquiry) { ALL } else { &ALL[..2] }
    }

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
                let (link, questions) = (self.open_link(t, primary), self.questions_for(primary));
                let questions = &questions[usize::from(inquiry.job.is_none())..];
                inquiry.attempt = Some(Attempt { link, asked, deadline, questions, replies: Vec::new() });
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
                    if attempt.replies.len() < attempt.questions.len() {
                        return None;
                    }
                }
            }
            Report::Closed { link, .. } if link == attempt.link.id => {}
            _ => return None,
        }
        let (asked, count, replies) = (attempt.asked, attempt.questions.len(), std::mem::take(&mut attempt.replies));
        let is_late = t.now > attempt.deadline;
        inquiry.hang_up(t);
        if let Some(error) = replies.iter().filter(|reply| !is_unknown_form(reply)).find_map(Value::as_error)
            && !std::mem::replace(&mut inquiry.has_warned, true)
        {
            t.warning(|| {
                format!("Cannot ask node {asked} how slot migration {description} ended: {}", error.escape_ascii())
            });
        }
        let (running, rest) = match (inquiry.job, &replies[..]) {
            _ if replies.len() != count => return None,
            (Some(name), [jobs, rest @ ..]) => (running_state(jobs.as_array()?, name), rest),
            (_, rest) => (None, rest),
        };
        let nodes = match rest {
            [nodes] => nodes,
            [nodes, leads] if leads.as_int() == Some(1) || is_unknown_form(leads) => nodes,
            _ => return None,
        };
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
