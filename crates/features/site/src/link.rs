//! The links to the other sites, as a state machine without I/O.
//!
//! ```text
//!   Links ─ Peer (one for each site) ─ Session (one for each address) ─┬─ Flow for each slot: what must be sent
//!                                                                      ├─ Feed, Exchange: read the change lists, or all cells
//!                                                                      └─ Pipeline: requests that await their replies
//! ```
//!
//! A primary keeps a session with every known address of every peer, as an ordinary client. It sends each the changes of the
//! slots that this address owns. To a replica it sends only heartbeats, by which it learns of a promotion.
//!
//! The driver reports what happens to the connections, calls [`Links::turn`] after that, after a wake and at [`Links::due_ms`],
//! and carries out the actions. Requests are held like replies to clients, until the driver calls [`Links::release`]: a
//! write that a failover or a crash can still undo would otherwise come back from the peer, after clients have seen it gone.

mod down;
mod exchange;
mod feed;
mod flow;
mod outlet;
mod peer;
mod pipeline;
mod relay;
mod session;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::crdt::Writer;

pub(crate) use self::down::Down;
use self::peer::Peer;
use self::session::Reader;
use crate::upkeep::{self, Progress, Upkeep};
use crate::{Address, Keyspace, Serving, Settings, Site};

/// The interval of heartbeats, connection attempts and settling.
const TICK_MS: u64 = 500;

/// While changes keep coming, they are gathered for so long.
const BATCH_MS: u64 = 4;

/// How soon blocked work is tried again.
const RETRY_MS: u64 = 20;

const REFILLING: &str =
    "This site is receiving its data from a peer, and answers LOADING. site-serve-stale-data overrides that";
const REFILLED: &str = "This site serves clients again";

/// Names a connection. No two have the same.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct LinkId(u64);

/// What the driver is to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Connect, and then report [`Links::connected`] or [`Links::closed`].
    Connect(LinkId, Address),
    /// Send bytes.
    Send(LinkId, Vec<u8>),
    /// Close the connection, without a report.
    Close(LinkId),
    /// Log a line.
    Log(String),
    /// Log a warning.
    Warn(String),
    /// Clients in `SITE WAIT` and `SITE CHECK` should look again.
    Acknowledged,
    /// [`Site::serving`] has changed, so commands that wait for it should be admitted again.
    Recheck,
}

/// What the parts of the state machine use during one turn.
struct Turn<'t> {
    site: &'t Site,
    keyspace: &'t mut dyn Keyspace,
    settings: &'t Settings,
    /// The term that the sessions belong to.
    writer: Writer,
    now_ms: u64,
    is_tick: bool,
    /// Whether new changes are sent in this turn.
    is_batch_due: bool,
    last_link: &'t mut u64,
    actions: Vec<Action>,
}

/// The links of one node, and its background work.
pub struct Links {
    site: Arc<Site>,
    writer: Writer,
    /// The site that the data came from at the last tick.
    origin: String,
    peers: BTreeMap<String, Peer>,
    upkeep: Upkeep,
    last_link: u64,
    next_tick_ms: u64,
    next_batch_ms: u64,
    /// Set when the links went to sleep. It is a change that has cleared [`Site::wakes_on_change`] since.
    was_asleep: bool,
    was_refilling: bool,
    was_missing: bool,
    is_abandoned: bool,
    due_ms: u64,
}

impl Links {
    /// The links of a site, which has only one set of them. Any thread may call `wake` to ask for a turn.
    pub fn new(site: Arc<Site>, wake: impl Fn() + Send + Sync + 'static) -> Self {
        site.wake.get_or_init(|| Box::new(wake));
        Links {
            origin: site.name.clone(),
            site,
            writer: Writer::NONE,
            peers: BTreeMap::new(),
            upkeep: Upkeep::new(Writer::NONE),
            last_link: 0,
            next_tick_ms: 0,
            next_batch_ms: 0,
            was_asleep: false,
            was_refilling: false,
            was_missing: false,
            is_abandoned: false,
            due_ms: 0,
        }
    }

    /// When the next turn is due, in milliseconds of the monotonic clock.
    pub fn due_ms(&self) -> u64 {
        self.due_ms
    }

    /// A connection is established.
    pub fn connected(&mut self, link: LinkId) {
        self.with_session(link, |session| session.connected());
    }

    /// Bytes have arrived.
    pub fn received(&mut self, link: LinkId, bytes: &[u8]) {
        self.with_session(link, |session| session.received(bytes));
    }

    /// A connection has ended, or could not be established.
    pub fn closed(&mut self, link: LinkId, why: &str) {
        self.with_session(link, |session| session.closed(why));
    }

    fn with_session(&mut self, link: LinkId, f: impl FnOnce(&mut session::Session)) {
        self.peers.values_mut().find_map(|peer| peer.session(link)).map(f);
    }

    /// The least journal offset that a request waits for.
    pub fn first_held(&self) -> Option<u64> {
        let sessions = self.peers.values().flat_map(|peer| &peer.sessions);
        sessions.filter_map(|session| session.pipeline.first_held()).min().filter(|_| self.is_in_term())
    }

    /// The journal is durable up to `offset`. Adds the actions that send what has waited for that.
    pub fn release(&mut self, offset: u64, actions: &mut Vec<Action>) {
        if !self.is_in_term() {
            return;
        }
        for session in self.peers.values_mut().flat_map(|peer| &mut peer.sessions) {
            while let Some(output) = session.pipeline.release(offset) {
                self.site.sent_bytes.fetch_add(output.len() as u64, Ordering::Relaxed);
                actions.push(Action::Send(session.link, output));
            }
        }
    }

    /// A node that has become a replica waits for no commit, although its last writes may have none.
    fn is_in_term(&self) -> bool {
        self.site.writer() == self.writer
    }

    /// Writes that were read may never become durable. The next turn closes all connections, with their held requests.
    pub fn abandon(&mut self) {
        self.is_abandoned = true;
    }

    /// Does a bounded amount of work. The caller holds no lock.
    pub fn turn(&mut self, keyspace: &mut dyn Keyspace) -> Vec<Action> {
        let site = &*self.site;
        let (settings, writer, now_ms) = (site.settings.lock().clone(), site.writer(), site.clock.monotonic_ms());
        let is_new_term = std::mem::replace(&mut self.writer, writer) != writer;
        let (is_tick, is_batch_due) = (is_new_term || now_ms >= self.next_tick_ms, now_ms >= self.next_batch_ms);
        let last_link = &mut self.last_link;
        let mut turn = Turn {
            site,
            keyspace,
            settings: &settings,
            writer,
            now_ms,
            is_tick,
            is_batch_due,
            last_link,
            actions: Vec::new(),
        };
        // With other addresses it may be another cluster, so what was learned from the old ones must go.
        let is_listed =
            |name: &String, peer: &Peer| settings.peers.iter().any(|it| it.0 == *name && it.1 == peer.configured);
        let ends_all = std::mem::take(&mut self.is_abandoned) || is_new_term;
        self.peers
            .extract_if(.., |name, peer| ends_all || !is_listed(name, peer))
            .for_each(|(_, peer)| peer.end(&mut turn));
        if is_new_term {
            self.upkeep = Upkeep::new(writer);
        }
        if is_tick {
            self.next_tick_ms = now_ms + TICK_MS;
            let shares_reads = settings.evicts_by_reads && writer != Writer::NONE && !settings.peers.is_empty();
            site.reads.tick(shares_reads, site.map, turn.keyspace);
            // A primary does so when it settles.
            if writer == Writer::NONE {
                upkeep::measure(site, turn.keyspace);
            }
            upkeep::recheck_unmergeable(site, turn.keyspace);
            let origin = site.ledger.lock().site.clone();
            if origin != self.origin && origin != site.name {
                turn.actions.push(Action::Warn(format!(
                    "site-name is '{}', but the data come from site '{}'. All nodes of a site need the same site-name",
                    site.name,
                    Down::printable(origin.as_bytes())
                )));
            }
            self.origin = origin;
        }
        self.due_ms = self.next_tick_ms;
        if site.has_new_state.swap(false, Ordering::AcqRel) {
            turn.actions.push(Action::Recheck);
            let is_refilling = site.serving() == Serving::Refilling;
            if std::mem::replace(&mut self.was_refilling, is_refilling) != is_refilling {
                turn.actions.push(Action::Log(if is_refilling { REFILLING } else { REFILLED }.to_owned()));
            }
        }
        if writer == Writer::NONE {
            site.publish_state(&mut site.ledger.lock());
            return turn.actions;
        }
        if is_new_term {
            upkeep::note_adoption(site, turn.keyspace, writer);
        }
        if is_tick {
            self.upkeep.settle(site, turn.keyspace, &settings);
        }
        let progress = self.upkeep.work(site, turn.keyspace);
        // Asking for a wake before reading the lists loses no change. After one, a timer gathers the next ones.
        let has_changes = self.was_asleep && !site.wakes_on_change.load(Ordering::SeqCst);
        if is_batch_due {
            self.was_asleep = true;
            site.wakes_on_change.store(!has_changes, Ordering::SeqCst);
            if has_changes {
                (self.was_asleep, self.next_batch_ms) = (false, now_ms + BATCH_MS);
            }
        }
        let progress = progress.max(send(&mut self.peers, &mut turn));
        publish(&self.peers, &mut turn);
        // A node that restarts with a part of a refill must know that, so this does not wait for the next tick.
        let is_missing = site.ledger.lock().refill.is_missing();
        if !std::mem::replace(&mut self.was_missing, is_missing) && is_missing {
            self.upkeep.settle(site, turn.keyspace, &settings);
        }
        self.due_ms = self.due_ms.min(match progress {
            Progress::More => now_ms,
            _ if !self.was_asleep => self.next_batch_ms,
            Progress::Blocked => now_ms + RETRY_MS,
            Progress::Done => u64::MAX,
        });
        turn.actions
    }
}

fn send(peers: &mut BTreeMap<String, Peer>, turn: &mut Turn<'_>) -> Progress {
    let messages = turn.site.outbox.lock().take();
    for (name, addresses) in &turn.settings.peers {
        let peer = peers.entry(name.clone()).or_insert_with(|| Peer::new(name, addresses, turn.now_ms));
        peer.prepare(addresses, &messages, turn);
    }
    if peers.values().flat_map(|peer| &peer.sessions).any(|session| session.wants_cut) {
        let reader = Reader::of(turn);
        turn.keyspace.read_all(&mut |space| {
            peers.values_mut().flat_map(|peer| &mut peer.sessions).for_each(|session| session.cut(reader, space));
        });
    }
    peers.values_mut().map(|peer| peer.send(turn)).max().unwrap_or(Progress::Done)
}

/// Gives the site what all links together amount to.
fn publish(peers: &BTreeMap<String, Peer>, turn: &mut Turn<'_>) {
    let site = turn.site;
    site.delivered.store(peers.values().map(|peer| peer.state.receipt.1.0).min().unwrap_or(0), Ordering::Relaxed);
    if site.advance_checks(turn.now_ms) {
        turn.actions.push(Action::Acknowledged);
    }
    let mut ledger = site.ledger.lock();
    if ledger.writer == turn.writer {
        let refill = &mut ledger.refill;
        refill.has_asked |= refill.started_ms.is_some_and(|since| peers.values().all(|peer| peer.was_asked(since)));
        // A copy that appears must not make the site with the original data unready.
        let refuses = |why: &Down| *why > Down::NoPrimary && *why != Down::OtherOrigin;
        refill.is_refused = peers.values().any(|peer| peer.state.down.as_ref().is_some_and(refuses));
        site.publish_state(&mut ledger);
    }
}
