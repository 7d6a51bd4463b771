//! The indexes of a server. The set changes only under the global lock, and follows the keys as the change feed's observer.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use cluster::View as ClusterView;
use cluster_driver::agreement::Announcer;
use cluster_driver::fanout::peers::has_slots;
use engine::Engine;
use keyspace::feed::{KeyChange, Observer};
use keyspace::{Account, Db, DbIndex, Shard, ShardId, Space};
use node::feature::{CatalogOwner, Event, Feature, Features};
use node::handle::Handle;
use parking_lot::RwLock;
use persistence::StoredCatalog;
use platform::Platform;
use resp::Error;
use search::engine::vocabulary::Dictionaries;
use search::engine::{Definition, stored};
use value::extension::AuxRecord;

use crate::catalog::{Catalog, Stamp, sync_command};
use crate::cursors::Cursors;
use crate::linker::Linker;
use crate::live::{Live, Resources, Status};
use crate::names::ByName;
use crate::routes::Routes;
use crate::scan::Scan;

/// So many keys are scanned at once under the global lock, so that an index on little data never has to be waited for.
const KEYS_AT_ONCE: usize = 256;

type Entry = (Arc<Definition>, Arc<Live>);

/// A catalog with the contents of its indexes.
pub(crate) struct Installed {
    pub catalog: Catalog,
    /// It may be empty outside a cluster.
    pub stamp: Stamp,
    pub indexes: ByName<Entry>,
    routes: Routes<Entry>,
}

impl Installed {
    /// A catalog without contents.
    pub fn bare(catalog: Catalog) -> Installed {
        Installed { stamp: catalog.stamp(), catalog, indexes: ByName::default(), routes: Routes::default() }
    }

    pub fn contents(&self) -> impl Iterator<Item = &Arc<Live>> {
        self.indexes.values().map(|(_, live)| live)
    }

    /// Advances the builds of these indexes a little. The operation holds the global lock.
    pub fn build_briefly<'a>(&self, space: &Space<'_>, indexes: impl Iterator<Item = &'a Arc<Live>>) {
        let mut seen = 0;
        for live in indexes {
            while let Some(id) = live.next_shard().filter(|_| seen <= KEYS_AT_ONCE) {
                seen += self.build(live, id, space.shard_ref(id).expect("the global lock holds every shard"));
            }
        }
    }

    /// Reads a few keys of a locked shard, for an index and for the others that share its scan. Returns how many it has seen.
    pub fn build(&self, live: &Live, id: ShardId, shard: &Shard) -> usize {
        if live.next_shard() != Some(id) {
            return 0;
        }
        let (db, clock) = (shard.db(DbIndex(0)), &live.resources.platform.clock);
        let (Some(scan), began) = (live.scan(), clock.nanos()) else { return live.reread(db) };
        scan.step(
            db,
            |key| self.routes.of(key).next().is_some(),
            |found| {
                self.apply(found, false, |live| live.scan().is_some_and(|own| Arc::ptr_eq(&own, &scan)));
                clock.nanos() - began
            },
        )
    }

    /// Passes each of the wanted indexes all its keys at once, each with its greatest change.
    fn apply(&self, changes: &[KeyChange<'_>], is_write: bool, is_wanted: impl Fn(&Live) -> bool) {
        let routed = changes.iter().flat_map(|change| self.routes.of(change.key).map(move |index| (index, change)));
        let (mut routed, identity) = (Vec::from_iter(routed), |index: &Entry| Arc::as_ptr(&index.1));
        routed.sort_unstable_by_key(|(index, change)| (identity(index), change.key, Reverse(change.kind)));
        routed.dedup_by_key(|(index, change)| (identity(index), change.key));
        for own in routed.chunk_by(|a, b| identity(a.0) == identity(b.0)) {
            let (definition, live) = own[0].0;
            if is_wanted(live) {
                live.apply(definition, own.iter().map(|(_, change)| *change), is_write);
            }
        }
    }
}

impl Observer for Installed {
    fn committed(&self, changes: &[KeyChange<'_>]) {
        self.apply(changes, true, |_| true);
    }

    fn replaced(&self) {
        let scan = self.contents().next().map(|live| Arc::new(Scan::new(live.resources.map)));
        self.contents().for_each(|live| live.clear(scan.clone()));
    }

    fn slot_moved(&self, slot: u16, content: &Db) {
        self.indexes.values().for_each(|(definition, live)| live.note_slot(definition, slot, content));
    }
}

/// The search feature of one server.
pub struct Search {
    resources: Resources,
    installed: RwLock<Arc<Installed>>,
    /// The builds that followed the last load may not have ended.
    has_loaded: AtomicBool,
    pub(crate) cursors: Arc<Cursors>,
    linker: Linker,
    pub(crate) announcer: Announcer,
}

impl Search {
    /// Adds it to a server.
    pub fn attach(features: &mut Features, engine: &Engine, platform: &Platform) {
        let search = Arc::new(Search {
            resources: Resources {
                platform: platform.clone(),
                ledger: engine.ledger.clone(),
                map: engine.map,
                lagging: features.lagging_indexes.clone(),
            },
            installed: RwLock::new(Arc::new(Installed::bare(Catalog::default()))),
            has_loaded: AtomicBool::new(false),
            cursors: Arc::default(),
            linker: Linker::default(),
            announcer: Announcer::default(),
        });
        features.catalog = Some(search.clone());
        features.attach(search);
    }

    /// The one that every server has.
    pub fn of(features: &Features) -> &Search {
        features.get().expect("search is always attached")
    }

    /// The names and figures of the indexes.
    pub fn statuses(&self) -> Vec<(Vec<u8>, Status)> {
        self.installed().indexes.iter().map(|(name, (_, live))| (name.to_vec(), live.status())).collect()
    }

    /// The commands that create each index, alias and dictionary. The synonyms of an index follow it.
    pub fn definitions(&self) -> Vec<Vec<Vec<u8>>> {
        self.installed().catalog.commands(b"FT.CREATE", b"FT.ALIASADD")
    }

    /// The number of open cursors.
    pub fn open_cursors(&self) -> usize {
        self.cursors.count(None)
    }

    pub(crate) fn installed(&self) -> Arc<Installed> {
        self.installed.read().clone()
    }

    /// Replaces the catalog under the global lock. New and altered indexes read the existing keys if `scans`.
    pub(crate) fn install(&self, space: &mut Space<'_>, catalog: Catalog, scans: bool) {
        let (old, indexes, stamp) = (self.installed(), catalog.indexes.clone(), catalog.stamp());
        self.install_changes(space, catalog, stamp, &old.catalog.indexes.differences(&indexes), scans);
    }

    /// The same for a catalog in which only the indexes with these names are added, changed or removed.
    pub(crate) fn install_changes(
        &self,
        space: &mut Space<'_>,
        catalog: Catalog,
        stamp: Stamp,
        names: &[&[u8]],
        scans: bool,
    ) {
        space.publish_changes();
        let (old, scan) = (self.installed(), scans.then(|| Arc::new(Scan::new(self.resources.map))));
        let mut new = Installed { catalog, stamp, indexes: old.indexes.clone(), routes: old.routes.clone() };
        for &name in names {
            let (mut previous, definition) = (new.indexes.remove(name), new.catalog.indexes.get(name));
            if let Some(entry) = &previous {
                new.routes.remove(name, entry.0.prefixes(), entry);
            } else if let Some(language) = definition.map(|it| it.language()).filter(|it| it.needs_dictionary()) {
                self.resources.platform.host.elsewhere(Box::new(move || language.prepare()));
            }
            let kept = previous.take_if(|(was, _)| definition.is_some_and(|it| it == was || it.extends(was)));
            if let Some((_, live)) = previous {
                live.clear(None);
                self.cursors.close_all(name);
            }
            let Some(definition) = definition else { continue };
            let live = match kept {
                Some((was, live)) if was == *definition => live,
                Some((was, live)) if definition.differs_only_in_synonyms(&was) => {
                    live.set_synonyms(definition.clone(), !scans);
                    live
                }
                Some((_, live)) => {
                    live.alter(definition.clone(), scan.clone());
                    live
                }
                None => Arc::new(Live::new(self.resources.clone(), definition.clone(), scan.clone())),
            };
            let entry = (definition.clone(), live);
            new.routes.insert(name, definition.prefixes(), &entry);
            new.indexes.insert(name, entry);
        }
        new.build_briefly(space, names.iter().filter_map(|name| Some(&new.indexes.get(name)?.1)));
        let new = Arc::new(new);
        let observer: Arc<dyn Observer> = new.clone();
        space.set_observer((!new.indexes.is_empty()).then_some(&observer));
        let memory = new.catalog.dictionaries.memory();
        let old = std::mem::replace(&mut *self.installed.write(), new);
        self.resources.ledger.resize(Account::Keyspace, old.catalog.dictionaries.memory(), memory);
    }
}

impl Feature for Search {
    fn on_event(&self, server: &Handle<'_>, event: Event<'_>) {
        if let Event::Tick = event {
            let installed = self.installed();
            self.cursors.close_idle(server.monotonic_ms());
            self.linker.start(&self.resources.platform, installed.contents());
            let catalog = &installed.catalog;
            if *catalog != Catalog::default() {
                // The base is above the stamps of all earlier epochs, and below those of this one.
                let (base, encoded) = (catalog.epoch.to_be_bytes().to_vec(), LazyCell::new(|| catalog.encode()));
                let offer = |insists: bool| sync_command((*encoded).clone(), (!insists).then_some(&base));
                self.announcer.tick(server, &installed.stamp, offer);
            }
            // It notes the end of a rebuild.
            self.unready();
        }
    }

    fn unready(&self) -> Option<&'static str> {
        let installed = self.installed.read();
        if self.has_loaded.load(Relaxed) && installed.contents().all(|live| live.status().progress.is_none()) {
            self.has_loaded.store(false, Relaxed);
        }
        self.has_loaded.load(Relaxed).then_some("indexes are being rebuilt")
    }
}

impl CatalogOwner for Search {
    fn save(&self) -> StoredCatalog {
        self.installed().catalog.save()
    }

    fn check(&self, record: &AuxRecord) -> Result<(), Error> {
        if record.of == search::DICTIONARIES {
            return Dictionaries::load(&record.fields).map(drop);
        }
        let reasons = Vec::from_iter(stored::load(record.fields.clone()).1.iter().map(Error::to_string));
        if reasons.is_empty() { Ok(()) } else { Err(Error::foreign(reasons.join("; ").as_bytes())) }
    }

    fn restore(&self, space: &mut Space<'_>, stored: &StoredCatalog) {
        self.install(space, Catalog::default(), false);
        self.install(space, Catalog::load(stored), true);
        let _exclusive = self.installed.write();
        self.has_loaded.store(true, Relaxed);
    }

    fn delays_write(&self, key: &[u8]) -> bool {
        let installed = self.installed();
        let waits = installed.routes.of(key).any(|(_, live)| live.is_lagging());
        if waits {
            self.linker.start(&self.resources.platform, installed.contents());
        }
        waits
    }

    fn flush(&self, space: &mut Space<'_>, cluster: Option<&ClusterView>) {
        // The other shards still have documents. With the same epoch the empty catalog ranks below theirs, so this node gets
        // the indexes back, unless all shards are flushed.
        let epoch = if cluster.is_some_and(has_slots) { self.installed().catalog.epoch } else { 0 };
        self.install(space, Catalog { epoch, ..Catalog::default() }, false);
    }
}
