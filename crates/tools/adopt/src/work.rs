//! What every step has at hand: connections, waiting for a state, the record, the screen.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{Address, Value};
use discovery::Fields;
use inspect::access::Access;
use operate::interrupt::Interrupt;
use operate::link::Link;
use operate::scan_compare::{self, Compared, Key};
use operate::screen::Screen;
use operate::wait::{self, Seen, Waiter};

use crate::error::Result;
use crate::record::Record;

/// An adoption under way.
pub struct Work {
    /// How servers are reached, old ones and ours alike: users and passwords are taken over.
    pub access: Access,
    pub record: Record,
    pub screen: Screen,
    pub interrupt: Interrupt,
    /// Keys that have changed each time they were compared, by the number of their pair.
    pub busy: BTreeMap<usize, Vec<Key>>,
    /// A rollback copies no settings to the old servers, because they may be why Rubellite does not serve.
    pub keeps_old_settings: bool,
}

/// The subcommand of `CONFIG` that sets a shared directive on this server alone. With `shared-config yes`, `SET` changes
/// the whole deployment, even if it is sent to a replica.
pub fn local_set(link: &mut Link) -> Result<&'static str> {
    Ok(if link.info()?.get("shared_config_version").is_some() { "SETLOCAL" } else { "SET" })
}

impl Work {
    pub fn connect(&self, address: &Address) -> operate::Result<Link> {
        if self.record.note("sentinels-login") == Some("no") && self.record.sentinels().contains(address) {
            return Link::open(&self.access.anonymous(), address);
        }
        Link::open(&self.access, address)
    }

    /// What a server says of itself, all sections.
    pub fn info(&self, address: &Address) -> operate::Result<Fields> {
        self.connect(address)?.info()
    }

    /// Compares the data of two servers while clients write.
    pub fn compare(&mut self, old: &Address, ours: &Address) -> Result<Compared> {
        let (mut old, mut ours) = (self.connect(old)?, self.connect(ours)?);
        for link in [&mut old, &mut ours] {
            // In a cluster, one of them is a replica.
            link.try_ask(&["READONLY"])?;
        }
        Ok(scan_compare::compare(&mut old, &mut ours, &mut |text| {
            self.screen.progress(text);
            self.interrupt.check()
        })?)
    }

    /// Shuts an old server down, and waits until it has exited.
    pub fn shut_down(&mut self, mut old: Link) -> Result<()> {
        // Instead of a reply the connection ends.
        if let Some(refusal) = old.try_ask(&["SHUTDOWN"]).ok().as_ref().and_then(Value::as_error) {
            return Err(old.refused(&["SHUTDOWN"], refusal).into());
        }
        self.wait("waiting for an old server to exit", |work| {
            Ok(match work.connect(&old.address) {
                Err(_) => Seen::Is(()),
                Ok(_) => Seen::NotYet(format!("{} is saving its data and shutting down", old.address)),
            })
        })?;
        self.screen.tell(&format!("stopped the old server at {}", old.address));
        Ok(())
    }

    /// Polls until the result is there. Each change of the reported state counts as progress.
    pub fn wait<T>(&mut self, what: &str, look: impl FnMut(&Work) -> Result<Seen<T>>) -> Result<T> {
        self.wait_at_most(wait::TIMEOUT, what, look)
    }

    /// The same, with another limit on the time without progress.
    pub fn wait_at_most<T>(
        &mut self,
        limit: Duration,
        what: &str,
        mut look: impl FnMut(&Work) -> Result<Seen<T>>,
    ) -> Result<T> {
        wait::until(self, what, limit, |work| look(work))
    }
}

impl Waiter for Work {
    fn interrupt(&self) -> &Interrupt {
        &self.interrupt
    }

    fn report(&mut self, state: &str, has_changed: bool) -> bool {
        self.screen.progress(state);
        has_changed
    }
}
