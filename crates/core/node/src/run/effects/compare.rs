//! Gives a comparison (`persistence::compare`) the data of this server.

use journal::{Record, RecordKind};
use keyspace::Shard;
use persistence::compare::{End, Hex, Library, Start, Sums};

use crate::run::Executor;

impl Executor<'_> {
    /// Begins to hash the data as they are now. False while a slot export is scanning. The executor holds the global lock.
    pub fn begin_comparison(&mut self, start: &Start) -> bool {
        let (server, control, libraries) = (self.server, self.control(), self.libraries());
        let mut shards: Vec<&mut Shard> = self.lease.all_shards().collect();
        server.persistence.comparisons.begin(start, !control.is_replica(), &mut shards, &libraries, &control.config)
    }

    /// The digest that a comparison would have, computed without releasing the global lock.
    pub fn digest_now(&mut self) -> Hex {
        let libraries = self.libraries();
        Sums::of_locked(&Vec::from_iter(self.lease.all_shards()), &libraries).digest()
    }

    /// A replica applies either record of a comparison. The first needs the global lock.
    pub(crate) fn follow_comparison(&mut self, record: &Record<'_>) {
        let comparisons = &self.server.persistence.comparisons;
        if record.kind == RecordKind::Compared {
            return End::parse(record.payload).map_or((), |end| comparisons.receive(end));
        }
        match Start::parse(record.payload) {
            Some(start) if self.server.replication.has_local_writes() => comparisons.decline(start.id),
            Some(start) => _ = self.begin_comparison(&start),
            None => {}
        }
    }

    fn libraries(&self) -> Vec<Library> {
        let codes = self.server.functions.codes().into_iter();
        codes.map(|code| (script::Library::name_in(&code).unwrap_or_default(), code)).collect()
    }
}
