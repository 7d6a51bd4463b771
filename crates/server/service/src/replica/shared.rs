//! Fetches the primary's shared configuration: when the stream begins, and before each record of a version that this
//! replica lacks. The value has password hashes, so it comes over another connection instead of through the journal.

use std::sync::Arc;

use journal::{Record, RecordKind, ReplOffset};
use node::import::Resolved;
use node::server::Server;
use parking_lot::Mutex;
use platform::sockets::PeerReply;
use replication::LinkStage;
use replication::follower::LinkError;
use roster::weaken::{Rule, is_weak};

use super::Applier;
use crate::shared::{self, Answer, Purpose, SharedConfig};

/// How often a primary that has lost this replica's value is offered it.
const OFFER_MS: u64 = 1000;
const UNRELATED: &str = "it is unrelated to this replica's and has no users. Delete shared.receipt on the \
                         primary and restart it with this replica's shared.state, or delete it here and restart";
const NOT_SHARED: &str = "the primary does not have shared-config yes";
const BEHIND: &str = "the primary has lost changes, and has not yet taken them back from this replica";

/// Where the result of a request arrives.
type Slot<T> = Arc<Mutex<Option<T>>>;

/// The state of one link.
pub(super) struct Fetch<'s> {
    shared: &'s SharedConfig,
    /// Where the reply to the pending request arrives.
    reply: Option<Slot<PeerReply>>,
    /// The offset of the record that the last request was for. The value may be newer than that record.
    record: Option<ReplOffset>,
    /// The primary has lost this value: when to offer it next, and the stamp with which an offer was answered.
    offer: Option<(u64, Slot<Vec<u8>>)>,
    /// The pending request follows an offer that the primary has refused.
    is_refused: bool,
}

impl<'s> Fetch<'s> {
    pub fn new(shared: &'s SharedConfig) -> Self {
        Fetch { shared, reply: None, record: None, offer: None, is_refused: false }
    }

    pub fn is_pending(&self) -> bool {
        self.reply.is_some()
    }

    pub fn begin(&mut self, server: &Server) {
        let Some(primary) = shared::upstream(&server.control.load()) else { return };
        let question =
            shared::question(Some(self.shared.value().version), Purpose::Follow(server.journal.history().id));
        let cell = self.reply.insert(Arc::default()).clone();
        shared::send(server, primary, &question, move |reply| *cell.lock() = Some(reply));
    }

    /// Whether the next operation has to wait for a request, which then has begun.
    pub fn stops_at(&mut self, server: &Server, operation: &Resolved<'_>) -> bool {
        let stamp = operation.commands().find_map(|args| Record::payload_of(RecordKind::SharedConfig, &args));
        let is_news = stamp.is_some_and(|stamp| stamp != self.shared.value().version.stamp());
        if is_news && !is_weak(Rule::SharedConfig) && self.record.replace(server.journal.end()) != self.record {
            self.begin(server);
        }
        self.is_pending()
    }

    fn offer_if_due(&mut self, server: &Server) {
        if self.is_pending() {
            return;
        }
        let Some((due, answer)) = &mut self.offer else { return };
        let (answer, value) = (answer.clone(), self.shared.value());
        let stamp = answer.lock().take();
        if let Some(stamp) = stamp {
            (self.offer, self.is_refused) = (None, stamp != value.version.stamp());
            self.begin(server);
        } else if *due <= server.monotonic_ms()
            && let Some(primary) = shared::upstream(&server.control.load())
        {
            *due = server.monotonic_ms() + OFFER_MS;
            shared::send(server, primary, &shared::restoration(&value), move |reply| {
                if let Ok(resp::Value::Bulk(stamp)) = reply {
                    *answer.lock() = Some(stamp.to_vec());
                }
            });
        }
    }
}

impl Applier<'_> {
    /// Takes in the reply, if it has arrived. A failure ends the link.
    pub(super) fn poll_fetch(&mut self) -> Result<(), LinkError> {
        let Some(fetch) = &mut self.fetch else { return Ok(()) };
        fetch.offer_if_due(self.server);
        let Some(reply) = fetch.reply.as_ref().and_then(|cell| cell.lock().take()) else { return Ok(()) };
        let (server, shared) = (self.server, fetch.shared);
        let is_refused = std::mem::take(&mut fetch.is_refused);
        let fail = |why: String| {
            shared.set_trouble(Some(format!("cannot get the primary's value: {why}")));
            LinkError::Protocol(format!("Shared configuration: cannot follow the primary: {why}"))
        };
        let answer = Answer::of(reply).map_err(fail)?;
        let (is_shared, mut is_behind) = (!matches!(answer, Answer::NotShared), false);
        self.executor.lease.release();
        if let Answer::Value(value) = answer {
            // Only the primary that this value came from can have lost it. To any other, this node is a newcomer.
            let (own, is_source) = (shared.value(), shared.is_from_upstream(&server.control.load()));
            if is_source && !value.is_empty() && value.would_drop_users_of(&own) {
                return Err(fail(UNRELATED.to_owned()));
            }
            is_behind = is_source && !is_refused && own.descends_from(&value);
            if !is_behind {
                self.lock_globally()?;
                let installed = shared.install(&mut self.executor, Arc::new(value));
                self.executor.lease.release();
                installed.map_err(|error| fail(String::from_utf8_lossy(error.message()).into_owned()))?;
            }
        } else if is_shared {
            shared.note_upstream(server);
        }
        shared.save_now(server).map_err(fail)?;
        let trouble = if is_shared { is_behind.then_some(BEHIND) } else { Some(NOT_SHARED) };
        shared.set_trouble(trouble.map(str::to_owned));
        if server.replication.with(|state| state.link().stage) != LinkStage::Connected {
            self.lock_globally()?;
            shared.set_current(&mut self.executor);
            self.link_is_up();
            self.executor.lease.release();
        }
        if let Some(fetch) = &mut self.fetch {
            (fetch.reply, fetch.offer) = (None, is_behind.then(Default::default));
            fetch.offer_if_due(server);
        }
        Ok(())
    }
}
