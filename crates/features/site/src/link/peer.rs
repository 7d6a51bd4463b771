//! The link to one peer: a session for each of its addresses, and what they amount to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::crdt::{Stamp, Writer};
use newtypes::Slot;

use super::flow::Phase;
use super::session::{Bookmark, Redirection, Session};
use super::{Action, Down, LinkId, Turn};
use crate::outbox::Message;
use crate::report::LinkState;
use crate::upkeep::Progress;
use crate::{Address, BySlot};

/// How many addresses are taken from a peer's word.
const MAX_LEARNED: usize = 2048;

/// A peer whose heartbeats have not come for so long is absent, even if it is connected.
const SILENCE_MS: u64 = 60_000;

pub(super) struct Peer {
    name: String,
    /// Its addresses in `site-peers`.
    pub configured: Vec<Address>,
    pub sessions: Vec<Session>,
    bookmarks: BTreeMap<Address, Bookmark>,
    /// The oldest last heartbeat from it, and when that last changed.
    heard: (Option<Stamp>, u64),
    /// The primaries that the nodes of a cluster have last named.
    learned: BTreeSet<Address>,
    /// The addresses that were tried, each with the reason why its last session ended.
    tried: BTreeMap<Address, Down>,
    pub state: LinkState,
}

impl Peer {
    pub fn new(name: &str, configured: &[Address], now_ms: u64) -> Self {
        let (sessions, bookmarks, learned, tried, state) = Default::default();
        let (name, configured) = (name.to_owned(), configured.to_vec());
        Peer { name, configured, sessions, bookmarks, heard: (None, now_ms), learned, tried, state }
    }

    /// Whether each address has failed, or has sent a status since this time.
    pub fn was_asked(&self, since_ms: u64) -> bool {
        let has_failed =
            |it: &Session| !it.is_up() && self.tried.get(&it.address).is_some_and(|why| *why != Down::Connecting);
        self.sessions.iter().all(|it| it.status_ms.is_some_and(|at| at >= since_ms) || has_failed(it))
    }

    pub fn session(&mut self, link: LinkId) -> Option<&mut Session> {
        self.sessions.iter_mut().find(|session| session.link == link)
    }

    /// Closes all sessions.
    pub fn end(self, turn: &mut Turn<'_>) {
        turn.actions.extend(self.sessions.iter().map(|session| Action::Close(session.link)));
        turn.site.links.lock().remove(&self.name);
        turn.actions.push(Action::Acknowledged);
    }

    /// The first step of a turn.
    pub fn prepare(&mut self, configured: &[Address], messages: &[Arc<Message>], turn: &mut Turn<'_>) {
        self.read_replies(turn);
        self.dial(configured, turn);
        for message in messages {
            // A cluster passes a message on to all of its nodes. Using the same one keeps the order.
            let takes = |it: &&mut Session| match message.is_sharded {
                _ if it.is_duplicate || !it.is_up() => false,
                true => it.owned.get(Slot::of(&message.channel)),
                false => it.owned.any(|is_owned| is_owned),
            };
            match self.sessions.iter_mut().find(takes) {
                Some(session) => session.outbox.push(turn.site, message.clone()),
                None => turn.site.note_dropped(1),
            }
        }
        self.sessions.iter_mut().for_each(|session| session.prepare(&self.name, turn));
    }

    /// The last step of a turn.
    pub fn send(&mut self, turn: &mut Turn<'_>) -> Progress {
        let mut progress = Progress::Done;
        for session in &mut self.sessions {
            progress = progress.max(session.send(&self.name, turn));
            session.pipeline.hold(|| turn.keyspace.revealed());
        }
        // This follows the reading, which may have found data of a new origin.
        while let Some(at) = self.sessions.iter().position(|session| session.must_greet_again(turn)) {
            self.close(at, Down::Connecting, turn);
        }
        self.publish(turn);
        self.end_check(turn);
        progress
    }

    /// Ends this peer's part in a `SITE CHECK` when no session can add to it.
    fn end_check(&self, turn: &Turn<'_>) {
        let mut checks = turn.site.checks.lock();
        let Some((id, _)) = checks.request(&self.name) else { return };
        let can_answer = |it: &Session| it.is_sending() && !(it.is_exchanging() || it.is_catching_up());
        if !self.sessions.iter().any(|session| can_answer(session) && session.checked != id) {
            checks.answer(id, &self.name, None);
        }
    }

    fn read_replies(&mut self, turn: &mut Turn<'_>) {
        let (mut redirections, mut at) = (Vec::new(), 0);
        while at < self.sessions.len() {
            let others = self.sessions.iter().enumerate().filter(|(other, it)| *other != at && !it.is_duplicate);
            let reached: Vec<_> = others.map(|(_, it)| it.receiver).filter(|writer| *writer != Writer::NONE).collect();
            match self.sessions[at].read_replies(&self.name, &reached, &mut redirections, turn) {
                Ok(()) => at += 1,
                Err(why) => self.close(at, why, turn),
            }
        }
        for redirection in redirections {
            let slot = match redirection {
                Redirection::Lost(slot) => slot,
                Redirection::Ask(address, request, confirmed) => {
                    if let Some(session) = self.sessions.iter_mut().find(|it| it.address == address && it.is_up()) {
                        session.pipeline.forward(&request);
                        session.forwarded.push_back((request.slot, confirmed));
                        continue;
                    }
                    request.slot
                }
            };
            self.sessions.iter_mut().for_each(|session| session.stop_slots(&BySlot::only(slot)));
        }
    }

    fn close(&mut self, at: usize, why: Down, turn: &mut Turn<'_>) {
        let bookmark = self.sessions[at].bookmark();
        let Session { link, address, forwarded, mut outbox, .. } = self.sessions.remove(at);
        self.bookmarks.extend(bookmark.map(|bookmark| (address.clone(), bookmark)));
        turn.site.note_dropped(outbox.take().len());
        turn.actions.push(Action::Close(link));
        self.tried.insert(address, why);
        for slot in forwarded.iter().map(|(slot, _)| *slot).collect::<BTreeSet<_>>() {
            self.sessions.iter_mut().for_each(|session| session.stop_slots(&BySlot::only(slot)));
        }
    }

    /// Connects to new addresses at once, and to the others at each tick.
    fn dial(&mut self, configured: &[Address], turn: &mut Turn<'_>) {
        let named = || self.sessions.iter().flat_map(|session| &session.primaries);
        if named().next().is_some() && (turn.is_tick || self.learned.is_empty()) {
            self.learned = named().collect::<BTreeSet<_>>().into_iter().take(MAX_LEARNED).cloned().collect();
        }
        let is_wanted =
            |learned: &BTreeSet<Address>, address: &Address| configured.contains(address) || learned.contains(address);
        while let Some(at) = self.sessions.iter().position(|session| !is_wanted(&self.learned, &session.address)) {
            self.close(at, Down::Connecting, turn);
        }
        self.tried.retain(|address, _| is_wanted(&self.learned, address));
        self.bookmarks.retain(|address, _| is_wanted(&self.learned, address));
        for address in configured.iter().chain(&self.learned) {
            let is_due = turn.is_tick || !self.tried.contains_key(address);
            if is_due && self.sessions.iter().all(|session| session.address != *address) {
                *turn.last_link += 1;
                let link = LinkId(*turn.last_link);
                self.tried.entry(address.clone()).or_insert(Down::Connecting);
                self.sessions.push(Session::new(link, address.clone(), self.bookmarks.remove(address), turn));
                turn.actions.push(Action::Connect(link, address.clone()));
            }
        }
    }

    /// Why not every slot that this node holds is sent to a primary of the peer.
    fn down(&self, turn: &Turn<'_>) -> Option<Down> {
        let held = turn.site.ledger.lock().settled().map(|settled| settled.is_some());
        let unserved =
            |unserved: BySlot<bool>, it: &Session| unserved.zip(&it.flows, |is, flow| is && flow.phase == Phase::Off);
        // A node that refuses merges still answers `SITE HELLO`.
        let was_refused = |it: &Session| matches!(self.tried.get(&it.address), Some(Down::Refused(_)));
        let up = || self.sessions.iter().filter(|it| it.is_up() && (it.has_heartbeat || !was_refused(it)));
        let is_any_up = up().next().is_some();
        if is_any_up && !up().fold(held, unserved).any(|is_unserved| is_unserved) {
            return None;
        }
        let is_up = |address: &Address| up().any(|session| session.address == *address);
        let failures = self.tried.iter().filter(|(address, _)| !is_up(address)).map(|(_, why)| why.clone());
        failures.chain([if is_any_up { Down::NoPrimary } else { Down::Connecting }]).max()
    }

    fn absent_since(&mut self, is_down: bool, turn: &Turn<'_>) -> Option<Stamp> {
        let heard = turn.site.ledger.lock().oldest_heard(&self.name);
        if heard != self.heard.0 || heard.is_none() {
            self.heard = (heard, turn.now_ms);
        }
        let is_unreachable = is_down && !self.sessions.iter().any(Session::is_sending);
        let is_absent = is_unreachable || turn.now_ms > self.heard.1 + SILENCE_MS;
        is_absent.then(|| self.state.absent_since.unwrap_or_else(|| turn.site.clock.tick()))
    }

    fn note_pending(&self, state: &mut LinkState, turn: &Turn<'_>) {
        if state.pending_since.is_none_or(|since| since <= state.delivered) {
            let listed = turn.site.lists.iter().filter_map(|list| list.lock().first_after(state.delivered));
            let sent = self.sessions.iter().filter_map(|session| session.pipeline.oldest_fence());
            state.pending_since = listed.chain(sent).min();
            state.pending_since_ms = state.pending_since.map(|_| turn.now_ms);
        }
    }

    fn publish(&mut self, turn: &mut Turn<'_>) {
        let is_exchanging = self.sessions.iter().any(Session::is_exchanging);
        let (is_catching_up, down) = (self.sessions.iter().any(Session::is_catching_up), self.down(turn));
        let (absent_since, receipt) = (self.absent_since(down.is_some(), turn), Default::default());
        let mut state = LinkState { down, is_exchanging, is_catching_up, absent_since, receipt, ..self.state };
        if state.down.is_none() {
            let receivers: Vec<_> = self.sessions.iter().filter(|it| it.is_sending()).map(|it| it.receiver).collect();
            let is_any_sending = !receivers.is_empty();
            let least = |stamp: fn(&Session) -> Stamp| {
                let sessions =
                    self.sessions.iter().filter(|it| if is_any_sending { it.is_sending() } else { it.is_up() });
                let forwarded = self.sessions.iter().filter_map(|session| session.forwarded.front());
                sessions.map(stamp).chain(forwarded.map(|(_, stamp)| *stamp)).min().unwrap_or(Stamp::NEVER)
            };
            state.receipt = (receivers, least(|session| session.delivered));
            state.delivered = state.delivered.max(state.receipt.1);
            state.confirmed = state.confirmed.max(least(|session| session.confirmed));
        }
        self.note_pending(&mut state, turn);
        if state == self.state {
            return;
        }
        match &state.down {
            down if *down == self.state.down => {}
            None => turn.actions.push(Action::Log(format!("The link to site {} is up", self.name))),
            Some(why) => turn.actions.push(Action::Log(format!("The link to site {} is down: {why}", self.name))),
        }
        turn.site.links.lock().insert(self.name.clone(), state.clone());
        if state.confirmed != std::mem::replace(&mut self.state, state.clone()).confirmed {
            turn.actions.push(Action::Acknowledged);
        }
    }
}
