//! Runs the links of an active-active site on a server. The thread that owns the sockets drives [`SiteLinks`].

use engine::background::Background;
use keyspace::shadow::Note;
use keyspace::{DbIndex, OnExpired, Shard, ShardId, Space};
use node::feature::Features;
use node::handle::Handle;
use platform::LogLevel;
use site::{Action, Address, Keyspace, LinkId, Links, Notes};
use smallvec::smallvec;
use value::Limits;

/// The connections to the other sites.
pub trait Network {
    /// Begins to connect. The result goes to [`Links::connected`] or [`Links::closed`].
    fn connect(&mut self, link: LinkId, address: Address);
    /// Sends bytes.
    fn send(&mut self, link: LinkId, bytes: Vec<u8>);
    /// Closes a connection, which may be gone already.
    fn close(&mut self, link: LinkId);
}

/// The links, and their access to the data.
pub struct SiteLinks<'s> {
    /// The state machine, to which the driver reports.
    pub links: Links,
    shards: Shards<'s>,
}

impl<'s> SiteLinks<'s> {
    /// `None` unless the server is a site. No other thread is executor `me`. `wake` asks for a turn.
    pub fn new(
        server: Handle<'s>,
        features: &Features,
        me: usize,
        wake: impl Fn() + Send + Sync + 'static,
    ) -> Option<Self> {
        let (links, background) = (Links::new(crate::site(features)?.clone(), wake), server.background(me));
        Some(SiteLinks { links, shards: Shards { server, me, background } })
    }

    /// Does what is due. It sleeps for locks.
    pub fn turn(&mut self, network: &mut dyn Network) {
        let server = self.shards.server;
        for action in self.links.turn(&mut self.shards) {
            match action {
                Action::Connect(link, address) => network.connect(link, address),
                Action::Send(link, bytes) => network.send(link, bytes),
                Action::Close(link) => network.close(link),
                Action::Log(line) => server.host.log(LogLevel::Notice, &line),
                Action::Warn(line) => server.host.log(LogLevel::Warning, &line),
                Action::Acknowledged => server.clients.acknowledged(),
            }
        }
    }
}

struct Shards<'s> {
    server: Handle<'s>,
    me: usize,
    background: Background<'s, Shard>,
}

impl Keyspace for Shards<'_> {
    fn read(&mut self, id: ShardId, work: &mut dyn FnMut(&mut Space<'_>)) {
        let (engine, mut shard) = (self.server.engine, self.background.lock(id));
        let mut space = Space::new(engine.map, smallvec![(id, &mut *shard)], DbIndex(0), engine.now());
        space.on_expired = OnExpired::Obey;
        work(&mut space);
        if !space.garbage.is_empty() {
            self.server.host.free(std::mem::take(&mut space.garbage));
        }
    }

    fn write(&mut self, id: ShardId, work: &mut dyn FnMut(&mut Space<'_>, &mut Notes)) -> bool {
        let (server, me, mut may_write) = (self.server, self.me, false);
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
            let changes = notes.iter().filter(|(_, note)| Note::parse(note).is_some_and(|it| it.key().is_some()));
            server.count_changes(me, changes.count() as u64);
            if !notes.is_empty() && server.journal.is_awake() {
                notes.iter().for_each(|(db, note)| {
                    operation.command(*db, journal::Kind::Command, &journal::Record::command(note), None)
                });
                server.journal.append(&operation);
            }
        });
        may_write
    }

    fn limits(&self) -> Limits {
        self.server.control.load().env.limits
    }
}
