//! The control thread: signals, the clock and the cluster's sockets, for `service::drive::control`.
//!
//! It has a loop of its own, so that load on the I/O threads never delays it.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::sync::Arc;

use cluster::Event;
use engine::ticket::Wake;
use node::server::Server;
use runtime::reactor::Inbox;
use runtime::signals::Signal;
use runtime::{ConnInfo, Connections, Handler, Reactor, Reenter, Verdict, Waker, clock, signals};
use service::drive::control::ServerCron;

use super::bus::{Bus, Pulse};

struct ControlThread<'s> {
    server: &'s Server,
    cron: ServerCron<'s>,
    /// The connections to other nodes, in a cluster.
    bus: Option<Bus<'s>>,
    pulse: Pulse,
    waker: Arc<Waker>,
}

fn monotonic_ms() -> i64 {
    (clock::monotonic_us() / 1000) as i64
}

/// Brings this thread's parked units back.
struct WakeThis(Arc<Waker>);

impl Wake for WakeThis {
    fn wake(&self, _ticket: u64) {
        self.0.notify();
    }
}

/// Runs until the server is over. `first` is the number of its first executor; `inboxes` are those of the I/O threads.
pub fn run(server: &Server, first: usize, reactor: &mut Reactor, inboxes: Vec<Arc<Inbox>>) -> io::Result<()> {
    let waker = reactor.inbox().waker().clone();
    let mut handler = ControlThread {
        server,
        cron: ServerCron::new(server, first, Arc::new(WakeThis(waker.clone()))),
        bus: server.cluster.as_ref().map(|_| Bus::new(server)),
        pulse: Pulse::new(inboxes),
        waker,
    };
    // What the machine has asked for at its birth is done in the first turn.
    reactor.inbox().waker().notify();
    let _traceable = runtime::trace::register(first);
    let _event_loop = platform::event_loop::enter();
    reactor.run(&mut handler)
}

impl ControlThread<'_> {
    /// Lets happen what the cluster's machine wants, and what follows from that.
    fn drive(&mut self, io: &mut dyn Reenter) {
        if let Some(bus) = &mut self.bus {
            bus.turn(&mut self.cron.executor, &mut self.cron.cluster_attempt, io);
        }
    }

    fn feel_pulse(&mut self, now: i64) {
        if let Some(node) = &self.server.cluster {
            let limit = self.cron.executor.control().config.cluster.node_timeout as i64;
            if let Some(stalled) = self.pulse.look(now, limit) {
                node.tell(Event::Stalled(stalled));
            }
        }
    }
}

/// Its connections are those of the bus, in a cluster.
impl Connections for ControlThread<'_> {
    fn accepted(&mut self, token: usize, info: ConnInfo) -> bool {
        self.bus.as_mut().is_some_and(|bus| bus.accepted(token, &info))
    }

    fn connected(&mut self, token: usize, result: io::Result<Option<SocketAddr>>) {
        if let Some(bus) = &mut self.bus {
            bus.connected(token, result.map(|_| ()));
        }
    }

    fn input(&mut self, token: usize) -> &mut Vec<u8> {
        self.bus.as_mut().expect("only the bus has connections").input(token)
    }

    fn wants_input(&self, token: usize) -> bool {
        self.bus.as_ref().is_some_and(|bus| bus.wants_input(token))
    }

    fn output(&mut self, token: usize, send: &mut dyn FnMut(&[IoSlice<'_>]) -> usize) -> bool {
        self.bus.as_mut().is_none_or(|bus| bus.output(token, send))
    }

    fn verdict(&self, token: usize) -> Verdict {
        self.bus.as_ref().map_or(Verdict::CloseNow, |bus| bus.verdict(token))
    }

    fn closed(&mut self, token: usize) {
        if let Some(bus) = &mut self.bus {
            bus.closed(token);
            // What the machine wants now needs the loop, which is not at hand.
            self.waker.notify();
        }
    }

    fn touched(&mut self, into: &mut Vec<usize>) {
        if let Some(bus) = &mut self.bus {
            bus.touched(into);
        }
    }
}

impl Handler for ControlThread<'_> {
    fn received(&mut self, token: usize, io: &mut dyn Reenter) {
        self.server.life.sleep.wait();
        node::cluster_actions::note_standing(self.server);
        if let Some(bus) = &mut self.bus {
            bus.received(token);
        }
        self.drive(io);
    }

    fn woken(&mut self, io: &mut dyn Reenter) {
        self.server.life.sleep.wait();
        if let Some(signal) = signals::take() {
            let process = &self.cron.executor.control().config.process;
            self.cron.asked_to_end(match signal {
                Signal::Interrupt => &process.shutdown_on_sigint,
                Signal::Terminate => &process.shutdown_on_sigterm,
            });
        }
        self.cron.woken();
        node::cluster_actions::note_standing(self.server);
        self.drive(io);
    }

    fn deadline(&self) -> Option<i64> {
        let cluster = self.server.cluster.as_ref().map_or(u64::MAX, |node| node.deadline());
        let next = self.cron.next_tick().min(self.cron.next_slice().unwrap_or(u64::MAX)).min(cluster);
        let tick = clock::unix_ms() + (next as i64 - monotonic_ms()).max(0);
        let migration = self.bus.as_ref().and_then(Bus::deadline);
        [Some(tick), migration].into_iter().flatten().min()
    }

    fn timeout(&mut self, _: i64, io: &mut dyn Reenter) {
        self.server.life.sleep.wait();
        if self.cron.is_due() {
            self.cron.tick();
            self.feel_pulse(monotonic_ms());
        }
        self.cron.run_slices();
        node::cluster_actions::note_standing(self.server);
        self.bus.iter().for_each(|bus| bus.links.note_time());
        self.drive(io);
    }

    fn is_over(&self) -> bool {
        self.server.is_over()
    }
}
