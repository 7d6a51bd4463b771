//! The control thread: signals, the clock and the links of the cluster bus, for `service::drive::control`.
//!
//! It has a loop of its own, so that load on the I/O threads never delays it.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use cluster::{Event, LinkId};
use cluster_driver::Bus;
use engine::ticket::Wake;
use log_text::Complaint;
use node::cluster_actions::{BusHandle, BusLocks, note_standing};
use node::server::Server;
use platform::links::{LinkEvent, Network};
use runtime::accept::Acceptor;
use runtime::dial::Source;
use runtime::reactor::Inbox;
use runtime::signals::Signal;
use runtime::{ConnInfo, Reactor, Waker, clock, log, signals};
use sentinel::driver::SentinelHost;
use service::drive::control::ServerCron;

use super::descriptors::Descriptors;
use super::pulse::Pulse;
use super::tls::keys;
use crate::links::{Cause, Driver, LinkLoop, Route};

/// What a control thread does for its process.
pub enum Duty {
    /// It takes the signals, and runs the Sentinel of a group's member.
    Process { descriptors: Arc<Descriptors>, on_tick: Box<dyn FnMut() + Send> },
    /// It belongs to that Sentinel, which shares the process's descriptors.
    Embedded(Arc<Descriptors>),
}

struct ControlThread<'s> {
    duty: Duty,
    server: &'s Server,
    cron: ServerCron<'s>,
    /// In a cluster.
    bus: Option<Bus<'s>>,
    pulse: Pulse,
    acceptor: &'s Acceptor,
    tls_warning: Complaint,
}

fn monotonic_ms() -> i64 {
    (clock::monotonic_us() / 1000) as i64
}

/// Resumes this thread's parked operations.
struct WakeThis(Arc<Waker>);

impl Wake for WakeThis {
    fn wake(&self, _ticket: u64) {
        self.0.notify();
    }
}

/// Runs until the server is over. `first` is the number of its first executor; `inboxes` are those of the I/O threads, to which
/// `acceptor` gives the clients.
pub fn run(
    server: &Server,
    first: usize,
    reactor: &mut Reactor,
    inboxes: Vec<Arc<Inbox>>,
    acceptor: &Acceptor,
    duty: Duty,
) -> io::Result<()> {
    let thread = ControlThread {
        duty,
        server,
        cron: ServerCron::new(server, first, Arc::new(WakeThis(reactor.inbox().waker().clone()))),
        bus: BusHandle::new(server).map(Bus::new),
        pulse: Pulse::new(inboxes),
        acceptor,
        tls_warning: Complaint::default(),
    };
    reactor.inbox().waker().notify();
    let _traceable = runtime::trace::register(first);
    let _event_loop = platform::event_loop::enter();
    reactor.run(&mut LinkLoop::new(thread))
}

impl ControlThread<'_> {
    fn woken(&mut self) {
        if matches!(self.duty, Duty::Process { .. })
            && let Some(signal) = signals::take()
        {
            let process = &self.cron.executor.control().config.process;
            self.cron.asked_to_end(match signal {
                Signal::Interrupt => &process.shutdown_on_sigint,
                Signal::Terminate => &process.shutdown_on_sigterm,
            });
        }
        self.cron.woken();
        note_standing(self.server);
    }

    fn run_timers(&mut self) {
        if self.cron.is_due() {
            self.cron.tick();
            self.reserve_descriptors();
            if let Duty::Process { on_tick, .. } = &mut self.duty {
                on_tick();
            }
            if let Some(node) = &self.server.cluster {
                let limit = self.cron.executor.control().config.cluster.node_timeout as i64;
                self.pulse.check(monotonic_ms(), limit).into_iter().for_each(|it| node.tell(Event::Stalled(it)));
            }
        }
        self.cron.run_slices();
        note_standing(self.server);
        self.bus.iter().for_each(Bus::note_time);
    }

    /// Keeps clients from taking the descriptors of two links per cluster node or monitored instance.
    fn reserve_descriptors(&mut self) {
        let nodes = self.cron.executor.control().cluster.as_ref().map_or(0, |view| view.nodes().len());
        let monitored = self.server.features.get::<SentinelHost>().map_or(0, SentinelHost::link_count);
        let (links, is_member) = (2 * (nodes + monitored), self.cron.executor.present().config.membership.is_some());
        self.server.clients.set_descriptors(match &self.duty {
            Duty::Process { descriptors, .. } if is_member => {
                self.acceptor.reserve_descriptors(links + descriptors.of_sentinel())
            }
            Duty::Process { .. } => self.acceptor.reserve_descriptors(links),
            Duty::Embedded(it) => self.acceptor.reserve_descriptors(links).min(it.for_clients_of(self.server)),
        });
        stats::add(&self.cron.executor.counters.rejected_connections, self.acceptor.take_refused());
    }
}

impl Driver for ControlThread<'_> {
    type Link = LinkId;

    fn route(&self, link: LinkId, _: &str, _: u16) -> Result<Route, String> {
        Ok(Route {
            source: Source::new(self.server.control.load().config.network.bind_source_addr.as_deref()),
            tls: if link.is_migration() { keys().for_links() } else { keys().for_bus() },
            address: None,
            // An address that belongs to a stranger must not hide the others.
            rotation: self.server.host.entropy() as usize,
        })
    }

    fn accepted(&mut self, info: &ConnInfo) -> Option<LinkId> {
        Some(self.bus.as_mut()?.accepted(info.peer?.ip().to_canonical(), info.local?.ip().to_canonical()))
    }

    fn handle(&mut self, link: LinkId, event: LinkEvent<'_>) {
        match event {
            LinkEvent::Received(_) => {
                self.server.life.sleep.wait();
                note_standing(self.server);
            }
            // A certificate problem needs an operator.
            LinkEvent::Closed(Some(error))
                if error.kind == ErrorKind::InvalidData && self.tls_warning.is_due(monotonic_ms()) =>
            {
                log::warning(format!("TLS handshake with a cluster node failed: {}", error.text));
            }
            _ => {}
        }
        self.bus.iter_mut().for_each(|bus| bus.handle(link, event));
    }

    fn turn(&mut self, cause: Cause, network: &mut dyn Network<LinkId>) {
        self.server.life.sleep.wait();
        match cause {
            Cause::Link => {}
            Cause::Woken => self.woken(),
            Cause::Timeout => self.run_timers(),
        }
        if let Some(bus) = &mut self.bus {
            bus.turn(BusLocks::new(&mut self.cron.executor, &mut self.cron.cluster_attempt), network);
        }
    }

    fn deadline(&self) -> i64 {
        // The cluster ticks as often as the cron, so one wakeup serves both.
        let next = self.server.cluster.as_ref().map_or(self.cron.next_tick(), |node| node.deadline());
        let next = next.min(self.cron.next_slice().unwrap_or(u64::MAX));
        let tick = clock::unix_ms() + (next as i64 - monotonic_ms()).max(0);
        self.bus
            .as_ref()
            .and_then(Bus::deadline)
            .map_or(tick, |migration| self.server.clock.to_system_ms(migration.0).min(tick))
    }

    fn is_over(&self) -> bool {
        self.server.is_over()
    }
}
