//! The main thread: the links and the clock for the [`Monitor`], and signals.

use std::sync::Arc;

use platform::links::{LinkEvent, Network};
use proxy::{Action, Address, ConnId, Monitor, Shared};
use runtime::signals;

use super::dialer::Dialer;
use super::{now, unix_deadline};
use crate::links::{Cause, Driver, Route};

pub struct Control {
    monitor: Monitor,
    dialer: Arc<Dialer>,
    /// A signal has asked for a shutdown.
    pub is_signalled: bool,
}

impl Control {
    pub fn new(shared: Arc<Shared>, dialer: Arc<Dialer>) -> Control {
        Control { monitor: Monitor::new(shared), dialer, is_signalled: false }
    }
}

impl Driver for Control {
    type Link = ConnId;

    fn route(&self, _: ConnId, host: &str, port: u16) -> Result<Route, String> {
        self.dialer.route(host, port)
    }

    fn handle(&mut self, link: ConnId, event: LinkEvent<'_>) {
        match event {
            LinkEvent::Received(bytes) => self.monitor.received(link, bytes, now()),
            LinkEvent::Closed(error) => {
                self.monitor.closed(link, error.map_or("it closed the connection", |error| &error.text), now());
            }
            LinkEvent::Connected { .. } | LinkEvent::Sent(_) => {}
        }
    }

    fn turn(&mut self, cause: Cause, network: &mut dyn Network<ConnId>) {
        self.is_signalled |= cause == Cause::Woken && signals::take().is_some();
        self.dialer.reload_certificates();
        for address in self.dialer.follow_names(self.monitor.addresses()) {
            self.monitor.name_moved(&address, now());
        }
        self.monitor.tick(now());
        for action in self.monitor.take_actions() {
            match action {
                Action::Connect(link, Address::Tcp { host, port }) => network.connect(link, &host, port),
                Action::Connect(link, _) => self.monitor.closed(link, "it is not a TCP address", now()),
                Action::Send(link, bytes) => network.send(link, bytes.into()),
                Action::Close(link) => network.close(link),
            }
        }
    }

    fn deadline(&self) -> i64 {
        unix_deadline(self.monitor.deadline(), now())
    }

    /// The caller turns the loop for as long as it needs it.
    fn is_over(&self) -> bool {
        false
    }
}
