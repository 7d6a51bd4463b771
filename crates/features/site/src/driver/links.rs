//! Runs the links of an active-active site on a server. The thread that owns the sockets drives [`SiteLinks`].

use std::sync::Arc;

use crate::{Action, Keyspace, LinkId, Links, Notes, Site};
use engine::Engine;
use engine::background::{Background, Sleeper};
use engine::id::ExecutorId;
use engine::lease::{Attempt, Lease, Taken};
use keyspace::{DbIndex, OnExpired, Shard, ShardId, Space};
use node::feature::Features;
use node::handle::{EXECUTOR_TICKETS, Handle};
use node::run::effects::output_gate::OutputGate;
use platform::LogLevel;
use platform::links::{LinkEvent, Network};
use smallvec::SmallVec;
use value::Limits;

/// The links, and their access to the data.
pub struct SiteLinks<'s> {
    /// The state machine.
    pub links: Links,
    site: Arc<Site>,
    shards: Shards<'s>,
}

impl<'s> SiteLinks<'s> {
    /// `None` unless the server is a site. No other thread is executor `me`. `wake` asks for a turn.
    pub fn new(
        server: Handle<'s>,
        gate: OutputGate<'s>,
        features: &Features,
        me: usize,
        wake: impl Fn() + Send + Sync + 'static,
    ) -> Option<Self> {
        let site = crate::driver::site(features)?.clone();
        let (links, background) = (Links::new(site.clone(), wake), server.background(me));
        let sleeper = Sleeper::new();
        let lease = Lease::new(server.engine, ExecutorId(me as u16), sleeper.clone());
        let shards = Shards { server, me, background, lease, sleeper, gate, last_read: 0, last_note: 0 };
        Some(SiteLinks { links, site, shards })
    }

    /// Reports an event of a link to the state machine.
    pub fn handle(&mut self, link: LinkId, event: LinkEvent<'_>) {
        match event {
            LinkEvent::Connected { .. } => self.links.connected(link),
            LinkEvent::Received(bytes) => self.links.received(link, bytes),
            LinkEvent::Sent(_) => {}
            LinkEvent::Closed(error) => self.links.closed(link, error.map_or("Connection closed", |error| &error.text)),
        }
    }

    /// Does what is due. It sleeps for locks.
    pub fn turn(&mut self, network: &mut dyn Network<LinkId>) {
        let server = self.shards.server;
        if self.shards.gate.take_abandoned() {
            // The shards are read again, but they do not record the offsets of notes.
            self.shards.last_read = 0;
            self.links.abandon();
        }
        let mut actions = self.links.turn(&mut self.shards);
        while let Some(offset) = self.links.first_held().filter(|offset| self.shards.gate.passes(*offset, &self.site)) {
            self.links.release(offset, &mut actions);
        }
        for action in actions {
            match action {
                Action::Connect(link, address) => network.connect(link, &address.host, address.port),
                Action::Send(link, bytes) => network.send(link, bytes.into()),
                Action::Close(link) => network.close(link),
                Action::Log(line) => server.host.log(LogLevel::Notice, &line),
                Action::Warn(line) => server.host.log(LogLevel::Warning, &line),
                Action::Acknowledged => server.clients.acknowledged(),
                Action::Recheck => server.recheck(),
            }
        }
    }
}

impl journal::Reached for Site {
    fn reached(&self, _: u64) {
        self.wake_links();
    }
}

struct Shards<'s> {
    server: Handle<'s>,
    me: usize,
    background: Background<'s, Shard>,
    /// Takes all shards.
    lease: Lease<'s>,
    sleeper: Arc<Sleeper>,
    gate: OutputGate<'s>,
    /// The offset of the last write to the shards that were read. Unlike the end of the journal, it stays committed
    /// while a primary lacks its replicas.
    last_read: u64,
    /// The offset of the last note that this thread has journaled.
    last_note: u64,
}

/// The keys in all databases.
pub fn key_count(engine: &Engine) -> u64 {
    engine.counts().values().map(|tally| tally.keys as u64).sum()
}

impl Keyspace for Shards<'_> {
    fn read(&mut self, id: ShardId, work: &mut dyn FnMut(&mut Space<'_>)) {
        let (engine, mut shard) = (self.server.engine, self.background.lock(id));
        self.last_read = self.last_read.max(shard.last_offset);
        let mut space = Space::new(engine.map, SmallVec::inline([(id, &mut *shard)]), DbIndex(0), engine.now());
        (space.on_expired, space.clock) = (OnExpired::Obey, engine.access_clock(space.now));
        work(&mut space);
        if !space.garbage.is_empty() {
            self.server.host.free(std::mem::take(&mut space.garbage));
        }
    }

    fn read_all(&mut self, work: &mut dyn FnMut(&mut Space<'_>)) {
        let all: Vec<_> = (0..self.server.engine.map.shards() as u16).map(ShardId).collect();
        let mut attempt = Attempt::new(EXECUTOR_TICKETS + self.me as u64);
        loop {
            let entered = self.lease.enter(&mut attempt);
            match if entered == Taken::Yes { self.lease.take(&all, &mut attempt) } else { entered } {
                Taken::Yes => break,
                Taken::Parked => self.sleeper.sleep(),
                Taken::Again => {}
            }
        }
        let mut space = self.lease.space(DbIndex(0));
        self.last_read = space.shards_mut().map(|(_, shard)| shard.last_offset).fold(self.last_read, u64::max);
        space.on_expired = OnExpired::Obey;
        work(&mut space);
        drop(space);
        self.lease.release();
    }

    fn keys(&self) -> u64 {
        key_count(self.server.engine)
    }

    fn write(&mut self, id: ShardId, work: &mut dyn FnMut(&mut Space<'_>, &mut Notes)) -> bool {
        let (server, me, mut may_write, mut last_note) = (self.server, self.me, false, self.last_note);
        self.read(id, &mut |space| {
            // The control value cannot change while the shard is held.
            let control = server.control.load();
            let is_recovering = control.authority.applies(authority::Reason::ClusterRecovering);
            may_write = !(control.is_replica()
                || control.loading
                || control.keeps_still()
                || is_recovering
                || server.life.is_over());
            if !may_write {
                return;
            }
            let (mut notes, mut operation) = (Notes::new(), journal::Operation::new());
            work(space, &mut notes);
            let state = journal::RecordKind::SiteState.prefix().as_bytes();
            let changes = notes.iter().filter(|(_, note)| !note.starts_with(state));
            server.count_changes(me, changes.count() as u64);
            if !notes.is_empty() && server.journal.is_awake() {
                notes.iter().for_each(|(db, note)| {
                    operation.command(*db, journal::Kind::Command, &journal::Record::command(note), None)
                });
                last_note = server.journal.append(&operation).1.0;
            }
        });
        self.last_note = last_note;
        may_write
    }

    fn revealed(&self) -> u64 {
        self.gate.flush_up_to(self.last_note);
        self.gate.needed_for(self.last_read.max(self.last_note))
    }

    fn limits(&self) -> Limits {
        self.server.control.load().env.limits
    }
}
