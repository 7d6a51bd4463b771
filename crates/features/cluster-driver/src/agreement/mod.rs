//! Agreement on one value that every shard holds: the index catalog, or the shared configuration.
//!
//! ```text
//!   newest     coordinator ── what do you have? ──────────► each owner of slots
//!   publish    coordinator ── the edited value, its base ─► the owner of the lowest slot, which orders changes
//!                          ── the edited value ───────────► the other owners
//!   Announcer  each owner ─── its value ──────────────────► the other primaries, when it or their set has changed
//! ```
//!
//! The highest stamp among the owners wins. Outside a cluster the only owner is the primary.

mod announcer;

use std::sync::Arc;
use std::time::Duration;

use cluster::View;
use config::Config;
use node::run::task::Task;
use platform::sockets::Peer;
use resp::Error;

pub use self::announcer::Announcer;
use crate::fanout::peers;

/// Identifies a value. A newer one compares higher.
pub type Stamp = Vec<u8>;

/// A command for another node.
pub type Words = Vec<Vec<u8>>;

/// A node that holds the value.
pub struct Owner {
    pub peer: Peer,
    pub is_me: bool,
}

/// The owners of slots, with the one that orders changes first.
pub fn owners(config: &Config, view: &View) -> Vec<Owner> {
    let owner = |node| Owner { peer: peers::peer(config, view.node(node)), is_me: node == view.my_index() };
    peers::owners(view).into_iter().map(owner).collect()
}

/// Whether an offer is to replace a node's own value. With a `base`, no other change may have come first.
pub fn is_newer(offered: &Stamp, own: &Stamp, base: Option<&Stamp>) -> bool {
    own < offered && base.is_none_or(|base| own <= base)
}

/// One kind of value, as one command in progress reaches it.
pub trait Subject: Sync {
    type Value: Send + Sync;

    fn task(&self) -> &Task;
    /// How long a node may be silent.
    fn timeout(&self) -> Duration;
    fn stamp(value: &Self::Value) -> Stamp;
    /// This node's value.
    fn own(&self) -> impl Future<Output = Result<Arc<Self::Value>, Error>> + Send;
    /// Asks for a node's value. The reply may be empty if that equals `known`.
    fn question(known: Option<&Self::Value>) -> Words;
    fn decode(&self, reply: Vec<u8>) -> impl Future<Output = Result<Self::Value, Error>> + Send;
    /// Offers a value. The reply is its stamp if the node has taken it, and otherwise the node's own.
    fn offer(value: &Self::Value, base: Option<&Stamp>) -> Words;
    /// Answers such an offer on this node.
    fn accept(&self, value: Arc<Self::Value>, base: Option<Stamp>)
    -> impl Future<Output = Result<Stamp, Error>> + Send;
    /// What a node's error means for the client.
    fn explain(_peer: &Peer, error: Error) -> Error {
        error
    }
    /// Whether [`newest`] can do without the value of a node that does not order changes, and has failed like this.
    fn may_skip(_error: &Error) -> bool {
        false
    }
}

/// Sends a command at once.
pub fn ask<S: Subject>(
    subject: &S,
    peer: &Peer,
    words: &Words,
) -> impl Future<Output = Result<Vec<u8>, Error>> + Send + use<S> {
    let (peer, explain) = (peer.clone(), S::explain as fn(&Peer, Error) -> Error);
    let reply = peers::ask(subject.task(), peers::request_to(peer.clone(), words, subject.timeout()));
    async move { reply.await.map_err(|error| explain(&peer, error)) }
}

/// The newest value of any owner, and the positions of the owners that have another.
pub async fn newest<S: Subject>(subject: &S, owners: &[Owner]) -> Result<(Arc<S::Value>, Vec<usize>), Error> {
    let known = subject.own().await.ok();
    let (question, mut requests, mut values) = (S::question(known.as_deref()), Vec::new(), Vec::new());
    for owner in owners {
        requests.push((!owner.is_me).then(|| ask(subject, &owner.peer, &question)));
    }
    for (at, request) in requests.into_iter().enumerate() {
        let value = match request {
            None => subject.own().await,
            Some(request) => match (request.await, &known) {
                (Ok(reply), Some(known)) if reply.is_empty() => Ok(known.clone()),
                (Ok(reply), _) => subject.decode(reply).await.map(Arc::new),
                (Err(error), _) => Err(error),
            },
        };
        match value {
            Err(error) if at > 0 && S::may_skip(&error) => {}
            value => values.push((at, value?)),
        }
    }
    let newest =
        values.iter().map(|(_, it)| it).max_by_key(|it| S::stamp(it)).ok_or(resp::error::cluster::NOT_SERVED)?;
    let others = values.iter().filter(|(_, it)| S::stamp(it) != S::stamp(newest)).map(|(at, _)| *at);
    Ok((newest.clone(), others.collect()))
}

/// Offers a value to all these nodes at once. Returns for each whether it has taken it.
pub async fn offer<S: Subject>(
    subject: &S,
    owners: &[Owner],
    value: &Arc<S::Value>,
    base: Option<&Stamp>,
) -> Vec<Result<bool, Error>> {
    let (words, stamp, mut requests, mut results) = (S::offer(value, base), S::stamp(value), Vec::new(), Vec::new());
    for owner in owners {
        requests.push((!owner.is_me).then(|| ask(subject, &owner.peer, &words)));
    }
    for request in requests {
        let reply = match request {
            Some(request) => request.await,
            None => subject.accept(value.clone(), base.cloned()).await,
        };
        results.push(reply.map(|theirs| theirs == stamp));
    }
    results
}

/// Makes `value` the successor of `base`. Returns `None` if another change has come first, and otherwise the result of
/// [`offer`] for each owner after the first.
pub async fn publish<S: Subject>(
    subject: &S,
    owners: &[Owner],
    value: &Arc<S::Value>,
    base: &Stamp,
) -> Result<Option<Vec<Result<bool, Error>>>, Error> {
    let (first, others) = owners.split_at_checked(1).ok_or(resp::error::cluster::NOT_SERVED)?;
    if !offer(subject, first, value, Some(base)).await.remove(0)? {
        return Ok(None);
    }
    Ok(Some(offer(subject, others, value, None).await))
}
