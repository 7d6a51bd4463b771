//! The thread of an active-active site: the links and the clock for [`site::driver`].

use std::io;

use ::site::LinkId;
use node::run::effects::output_gate::OutputGate;
use node::server::Server;
use platform::links::{LinkEvent, Network};
use runtime::dial::Source;
use runtime::{Reactor, Verdict, clock};
use site::driver::SiteLinks;

use super::tls::keys;
use crate::links::{Cause, Driver, LinkLoop, Route};

/// The longest sleep, so that the thread notices a shutdown.
const MAX_SLEEP_MS: u64 = 100;

struct SiteThread<'s> {
    server: &'s Server,
    site: SiteLinks<'s>,
    source: Source,
}

/// Runs until the server is over, as executor `me`.
pub fn run(server: &Server, me: usize, reactor: &mut Reactor) -> io::Result<()> {
    let waker = reactor.inbox().waker().clone();
    let Some(site) =
        SiteLinks::new(server.handle(), OutputGate::new(server), &server.features, me, move || waker.notify())
    else {
        return Ok(());
    };
    let source = Source::new(server.startup_config.network.bind_source_addr.as_deref());
    reactor.run(&mut LinkLoop::new(SiteThread { server, site, source }))
}

impl Driver for SiteThread<'_> {
    type Link = LinkId;

    /// A merge that was given up must not arrive after its tombstone has been collected.
    const CLOSE: Verdict = Verdict::Abort;

    fn route(&self, _: LinkId, _: &str, _: u16) -> Result<Route, String> {
        Ok(Route { source: self.source.clone(), tls: keys().for_links(), ..Route::default() })
    }

    fn handle(&mut self, link: LinkId, event: LinkEvent<'_>) {
        self.site.handle(link, event);
    }

    fn turn(&mut self, _: Cause, network: &mut dyn Network<LinkId>) {
        self.server.life.sleep.wait();
        if !self.is_over() {
            self.site.turn(network);
        }
    }

    fn deadline(&self) -> i64 {
        let wait_ms = self.site.links.due_ms().saturating_sub(clock::monotonic_us() / 1000);
        clock::unix_ms() + wait_ms.min(MAX_SLEEP_MS) as i64
    }

    fn is_over(&self) -> bool {
        self.server.is_over()
    }
}
