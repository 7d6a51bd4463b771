//! Asks the other voters about their files, for a node that has found edits or has no baseline yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster_driver::fanout::peers;
use node::control::Control;
use node::server::Server;
use parking_lot::Mutex;
use platform::sockets::{Peer, PeerReply};

use super::state::{self, SharedConfig};
use super::value::Value;
use super::votes::{Report, Vote, Votes};
use super::{accept, member_password, protocol};

/// The control thread's part.
#[derive(Default)]
pub(super) struct Survey(Option<Running>);

struct Running {
    votes: Votes,
    /// The value at the first question, if the answers also complete a provisional baseline. Against a later one, they
    /// could reveal an edit that undoes a command.
    takes_over: Option<Arc<Value>>,
    replies: Arc<Mutex<Vec<(String, PeerReply)>>>,
}

/// A voter's address, and in a cluster its node ID.
type Voter = (Peer, Vec<u8>);

impl Survey {
    /// Does what is due. The value is current.
    pub fn work(&mut self, server: &Server, control: &Control, shared: &SharedConfig) {
        shared.end_provisional_if_empty(server, control);
        let is_new = self.0.is_none();
        self.0 = self.0.take().or_else(|| Running::begin(control, shared));
        let Some(running) = &mut self.0 else { return };
        if !running.exchange(server, control) && !is_new {
            return;
        }
        let mut edits = shared.edits.lock();
        if let Some(value) = &running.takes_over {
            edits.take_over(&running.votes, value);
            member_password::keep_current(&mut edits.baseline.retired, &control.config);
            server.files.thread.request();
        }
        let lacks_baselines = running.takes_over.is_some() && edits.baseline.is_provisional;
        if !edits.count(&running.votes) && !lacks_baselines {
            self.0 = None;
        }
    }
}

impl Running {
    /// `None` if there is nothing to ask.
    fn begin(control: &Control, shared: &SharedConfig) -> Option<Running> {
        let (value, edits) = (shared.value(), shared.edits.lock());
        let takes_over = edits.baseline.is_provisional && state::has_joined(control);
        let voters = (takes_over || edits.awaits_votes(&value)).then(|| voters(control))??;
        let (votes, takes_over) = (Votes::new(voters.into_keys()), takes_over.then_some(value));
        Some(Running { votes, takes_over, replies: Arc::default() })
    }

    /// Sends the questions that are due, and takes in the replies. Returns whether there is news.
    fn exchange(&mut self, server: &Server, control: &Control) -> bool {
        let (now, mut has_news) = (server.monotonic_ms(), false);
        let due = self.votes.due(now);
        let mut voters = if due.is_empty() { None } else { voters(control) };
        for name in due {
            let Some((peer, id)) = voters.as_mut().and_then(|voters| voters.remove(&name)) else {
                has_news |= self.votes.answered(&name, voters.is_some().then_some(Vote::Gone), now);
                continue;
            };
            let (question, replies) = (protocol::files_question(&id), self.replies.clone());
            protocol::send(server, peer, &question, move |reply| replies.lock().push((name, reply)));
        }
        let replies = std::mem::take(&mut *self.replies.lock());
        replies.into_iter().for_each(|(name, reply)| has_news |= self.votes.answered(&name, vote(reply), now));
        has_news
    }
}

/// The other listed members, the other nodes of the cluster, or else the primary. `None` while a member does not know
/// its own address.
fn voters(control: &Control) -> Option<BTreeMap<String, Voter>> {
    let config = &control.config;
    let by_address = |peer: Peer| (format!("{}:{}", peer.host, peer.port), (peer, Vec::new()));
    if let Some(view) = accept::cluster(control) {
        let others = view.nodes().iter().filter(|node| node.id != view.me().id);
        return Some(
            others.map(|it| (it.id.to_string(), (peers::peer(config, it), it.id.as_bytes().to_vec()))).collect(),
        );
    }
    let Some(list) = config.group.list.as_ref().filter(|_| config.membership.is_some()) else {
        return Some(protocol::upstream(control).into_iter().map(by_address).collect());
    };
    let own = config.member_address()?;
    Some(list.members.iter().filter(|it| !it.is(own)).map(|it| by_address(protocol::member(config, it))).collect())
}

/// `None` if the voter has to be asked again.
fn vote(reply: PeerReply) -> Option<Vote> {
    match reply.ok()? {
        resp::Value::Bulk(text) => Some(Vote::Report(Box::new(Report::decode(str::from_utf8(&text).ok()?)?))),
        resp::Value::Error(text) if protocol::is_not_shared(&text) => Some(Vote::NotSharing),
        _ => None,
    }
}
