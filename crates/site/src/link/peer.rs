//! The link to one peer: a session for each of its addresses, and what they amount to.

use std::collections::{BTreeMap, BTreeSet};

use crdt::{Stamp, Writer};

use super::flow::Phase;
use super::session::{Redirection, Session};
use super::{Action, Down, LinkId, Turn};
use crate::report::LinkState;
use crate::upkeep::Progress;
use crate::{Address, BySlot};

/// How many addresses are taken from a peer's word.
const MAX_LEARNED: usize = 2048;

pub(super) struct Peer {
    name: String,
    /// Its addresses in `site-peers`.
    pub configured: Vec<Address>,
    sessions: Vec<Session>,
    /// The primaries that the nodes of a cluster have last named.
    learned: BTreeSet<Address>,
    /// The addresses that were tried, each with the reason why its last session ended.
    tried: BTreeMap<Address, Down>,
    state: LinkState,
}

impl Peer {
    pub fn new(name: &str, configured: &[Address]) -> Self {
        let (learned, tried, state) = Default::default();
        Peer { name: name.to_owned(), configured: configured.to_vec(), sessions: Vec::new(), learned, tried, state }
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

    pub fn turn(&mut self, configured: &[Address], turn: &mut Turn<'_>) -> Progress {
        self.read_replies(turn);
        self.dial(configured, turn);
        let mut progress = Progress::Done;
        for session in &mut self.sessions {
            progress = progress.max(session.send(&self.name, turn));
            let output = session.pipeline.take_output();
            if !output.is_empty() {
                turn.actions.push(Action::Send(session.link, output));
            }
        }
        self.publish(turn);
        progress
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
        let Session { link, address, forwarded, .. } = self.sessions.remove(at);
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
        for address in configured.iter().chain(&self.learned) {
            let is_due = turn.is_tick || !self.tried.contains_key(address);
            if is_due && self.sessions.iter().all(|session| session.address != *address) {
                *turn.last_link += 1;
                let link = LinkId(*turn.last_link);
                self.tried.entry(address.clone()).or_insert(Down::Connecting);
                self.sessions.push(Session::new(link, address.clone(), turn));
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

    fn publish(&mut self, turn: &mut Turn<'_>) {
        let is_exchanging = self.sessions.iter().any(Session::is_exchanging);
        let mut state = LinkState { down: self.down(turn), is_exchanging, ..self.state };
        if state.down.is_none() {
            let is_sending = |session: &&Session| session.flows.any(|flow| flow.phase != Phase::Off);
            let is_any_sending = self.sessions.iter().any(|session| is_sending(&session));
            let least = |stamp: fn(&Session) -> Stamp| {
                let sessions =
                    self.sessions.iter().filter(|it| if is_any_sending { is_sending(it) } else { it.is_up() });
                let forwarded = self.sessions.iter().filter_map(|session| session.forwarded.front());
                sessions.map(stamp).chain(forwarded.map(|(_, stamp)| *stamp)).min().unwrap_or(Stamp::NEVER)
            };
            state.delivered = state.delivered.max(least(|session| session.delivered));
            state.confirmed = state.confirmed.max(least(|session| session.confirmed));
        }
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
