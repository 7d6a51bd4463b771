//! Attaches an active-active [`Site`] to a server, and runs its links to the other sites.
#![forbid(unsafe_code)]

mod links;
mod settings;

use std::sync::Arc;

use command::row::Row;
use keyspace::shadow::Note;
use keyspace::{Space, UnixMillis};
use node::control::Control;
use node::feature::{Event, ExpiryClock, Feature, Features, ShadowOwner};
use node::handle::Handle;
use platform::Platform;
use resp::args::Args;
use resp::error::Error;
use site::{Site, Unmergeable};
use value::Limits;

pub use self::links::{Network, SiteLinks};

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
            _ => {}
        }
    }

    fn counted_memory(&self) -> usize {
        self.0.change_list_bytes()
    }
}

impl ShadowOwner for SiteDriver {
    fn refusal(&self, row: &Row, args: &Args<'_>) -> Option<Error> {
        site::refusal(row, args)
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

    fn expiry_clock(&self, now: UnixMillis) -> (UnixMillis, ExpiryClock) {
        let limits = self.0.expiry_limits(now);
        let latest = limits.values().max().unwrap_or(now);
        (latest, Box::new(move |key| limits.of_key(key)))
    }

    fn acknowledged(&self, stamp: u64) -> (usize, usize) {
        self.0.acknowledged(stamp)
    }
}
