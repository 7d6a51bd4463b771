//! Fetches the primary's shared configuration: when the stream begins, and before each record of a version that this
//! replica lacks. The value has password hashes, so it comes over another connection instead of through the journal.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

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

/// How often a primary without a value is offered this replica's.
const OFFER_MS: u64 = 1000;

/// The state of one link.
pub(super) struct Fetch<'s> {
    shared: &'s SharedConfig,
    /// Where the reply to the pending request arrives.
    reply: Option<Arc<Mutex<Option<PeerReply>>>>,
    /// The offset of the record that the last request was for. The value may be newer than that record.
    record: Option<ReplOffset>,
    /// The primary has no value: when to offer this one next, and whether an offer has been answered.
    offer: Option<(u64, Arc<AtomicBool>)>,
}

impl<'s> Fetch<'s> {
    pub fn new(shared: &'s SharedConfig) -> Self {
        Fetch { shared, reply: None, record: None, offer: None }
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
        self.offer.take_if(|(_, is_answered)| is_answered.load(Relaxed));
        if let Some((due, is_answered)) = self.offer.as_mut().filter(|(due, _)| *due <= server.monotonic_ms())
            && let Some(primary) = shared::upstream(&server.control.load())
        {
            *due = server.monotonic_ms() + OFFER_MS;
            let (is_answered, offer) = (is_answered.clone(), shared::offer(&self.shared.value(), None));
            let done = move |reply: PeerReply| {
                _ = is_answered.fetch_or(reply.is_ok_and(|it| it.as_error().is_none()), Relaxed)
            };
            shared::send(server, primary, &offer, done);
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
        let fail = |why: String| {
            shared.set_trouble(Some(format!("cannot get the primary's value: {why}")));
            LinkError::Protocol(format!("Shared configuration: cannot follow the primary: {why}"))
        };
        let answer = Answer::of(reply).map_err(fail)?;
        let (is_shared, mut is_empty) = (!matches!(answer, Answer::NotShared), false);
        self.executor.lease.release();
        if let Answer::Value(value) = answer {
            is_empty = value.is_empty();
            if !is_empty {
                self.lock_globally()?;
                let installed = shared.install(&mut self.executor, Arc::new(value));
                self.executor.lease.release();
                installed.map_err(|error| fail(String::from_utf8_lossy(error.message()).into_owned()))?;
            }
        }
        shared.save_now(server).map_err(fail)?;
        shared.set_trouble((!is_shared).then(|| "the primary does not have shared-config yes".to_owned()));
        if server.replication.with(|state| state.link().stage) != LinkStage::Connected {
            self.lock_globally()?;
            shared.set_current(&mut self.executor);
            self.link_is_up();
            self.executor.lease.release();
        }
        if let Some(fetch) = &mut self.fetch {
            (fetch.reply, fetch.offer) = (None, is_empty.then(Default::default));
            fetch.offer_if_due(server);
        }
        Ok(())
    }
}
