//! Attaches an active-active [`Site`] to a server, and runs its links to the other sites.

mod links;
mod settings;

use std::sync::Arc;

use crate::{Serving, Site, Unmergeable};
use authority::{Reason, Verdict};
use command::context::Handler;
use command::row::Row;
use keyspace::shadow::{DueScan, Note};
use keyspace::{Key, Space};
use node::control::Control;
use node::feature::{Event, Feature, Features, ShadowOwner};
use node::handle::Handle;
use platform::Platform;
use resp::args::Args;
use resp::error::Error;
use value::Limits;

pub use self::links::{SiteLinks, key_count};

struct SiteDriver(Arc<Site>);

/// Makes a site of the server that is about to start with `control`, if `site-name` is set.
pub fn attach(features: &mut Features, control: &mut Control, shards: usize, platform: &Platform) {
    let Some(name) = &control.config.site.name else { return };
    let (name, map) = (String::from_utf8_lossy(name).into_owned(), control.shard_map(shards));
    let site = Arc::new(Site::new(name, control.env.databases, map, platform.clock.clone(), platform.host.entropy()));
    control.intercept(Some(site.clone()));
    settings::follow(&site, None, control);
    let driver = Arc::new(SiteDriver(site));
    features.shadows = Some(driver.clone());
    features.attach(driver);
}

/// The site that is attached, if any.
pub fn site(features: &Features) -> Option<&Arc<Site>> {
    features.get().map(|SiteDriver(site)| site)
}

impl Feature for SiteDriver {
    fn on_event(&self, _: &Handle<'_>, event: Event<'_>) {
        match event {
            Event::ControlChanged { before, after } => settings::follow(&self.0, Some(before), after),
            Event::RoleChanged { is_primary, shards } => {
                let mut found = None;
                if is_primary {
                    shards(&mut |shard| found = found.take().or_else(|| Unmergeable::find(shard)));
                }
                self.0.set_unmergeable(found);
            }
            Event::SlotsDropped(slots) => self.0.forget_slots(slots),
            Event::WriteWithoutShadows => self.0.note_plain_write(),
            Event::Published { channel, message, is_sharded } => self.0.publish(channel, message, is_sharded),
            Event::MemorySampled { counted, limit } => self.0.set_memory_short(limit > 0 && counted > limit / 5 * 4),
            _ => {}
        }
    }

    fn unready(&self) -> Option<&'static str> {
        (!matches!(self.0.serving(), Serving::Open)).then(|| Reason::SiteRefilling.text())
    }

    fn counted_memory(&self) -> usize {
        self.0.counted_bytes()
    }
}

impl ShadowOwner for SiteDriver {
    fn refusal(&self, row: &Row, args: &Args<'_>) -> Option<Error> {
        crate::refusal::refusal(row, args)
    }

    fn save(&self) -> Vec<u8> {
        self.0.state_note()
    }

    fn restore(&self, state: Option<&[u8]>) {
        self.0.restore(state);
    }

    fn apply(&self, space: &mut Space<'_>, note: &Note<'_>, limits: &Limits) {
        self.0.apply_note(space, note, limits);
    }

    fn due_keys(&self, scan: DueScan<'_>, keys: &mut Vec<Box<[u8]>>) -> u64 {
        self.0.due(scan, keys)
    }

    fn due_fields(&self, space: &mut Space<'_>, key: &Key<'_>, most: usize) -> (Vec<Vec<u8>>, Handler) {
        (self.0.due_fields(space, key, most), crate::expire_fields)
    }

    fn verdict(&self, command: Option<&Row>) -> Verdict {
        // A refill ends only when merges have arrived and no slot is open.
        let is_exempt = |row: &Row| {
            matches!(row.fullname, "site|merge" | "site|round" | "migrate") || row.parent() == Some("cluster")
        };
        match self.0.serving() {
            Serving::Open | Serving::Unconfirmed => Verdict::Open,
            _ if command.is_some_and(is_exempt) => Verdict::Open,
            Serving::Waiting => Verdict::Hold(Reason::SiteRefilling),
            Serving::Refilling => Verdict::Refuse(Reason::SiteRefilling),
        }
    }

    fn tombstone_bytes(&self) -> u64 {
        self.0.tombstone_bytes() as u64
    }
}
