//! The threads and the listener of a group member's Sentinel.
//!
//! The server's control thread starts them when the member wants a Sentinel, and again if they have ended or could not
//! start. Signals, the log's settings and the process title stay with the server.

use std::io;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

use command::registry::{Mode, Registry};
use config::{Config, Reason};
use log_text::Complaint;
use node::server::Server;
use platform::Platform;
use runtime::accept::Acceptor;
use runtime::listen::Listener;
use runtime::{Reactor, errno, log, resolve};
use service::drive::{exit, member_sentinel};

use super::control::{self, Duty};
use super::descriptors::Descriptors;
use super::disk::SystemDisk;
use super::first_load::FirstLoad;
use super::host::{ProcessHost, STACK, SystemClock};
use super::listeners::Port;
use super::threads::{self, Threads};
use super::{group_port, sentinel, thread};

/// The least time between two starts.
const RETRY: Duration = Duration::from_secs(1);

/// The duty of a server's control thread, which runs its Sentinel for as long as it is a member.
pub fn supervise(member: &'static Server) -> Duty {
    let descriptors = Arc::new(Descriptors::new(member));
    let mut supervisor = Supervisor { member, descriptors: descriptors.clone(), last: None, failure: Arc::default() };
    let on_tick = move || {
        pin_names(&member.control.load().config);
        supervisor.tend();
    };
    Duty::Process { descriptors, on_tick: Box::new(on_tick) }
}

/// A failover needs new connections, also during a DNS outage. The roster rejects a stranger at an old address.
fn pin_names(config: &Config) {
    let members = config.group.list.iter().flat_map(|list| &list.members);
    resolve::pin(members.map(|member| member.host.clone()).collect());
}

/// Dropping it waits for the Sentinel's end.
struct Supervisor {
    member: &'static Server,
    descriptors: Arc<Descriptors>,
    last: Option<(JoinHandle<()>, Instant)>,
    failure: Arc<Complaint>,
}

impl Supervisor {
    /// Starts the Sentinel if it is wanted and not running.
    fn tend(&mut self) {
        let is_running = |(thread, since): &(JoinHandle<()>, Instant)| !thread.is_finished() || since.elapsed() < RETRY;
        if self.last.as_ref().is_some_and(is_running) || !service::group::wants_sentinel(self.member) {
            return;
        }
        let (member, descriptors, failure) = (self.member, self.descriptors.clone(), self.failure.clone());
        let run = move || {
            threads::prepare(true);
            let ended = run(member, Duty::Embedded(descriptors.clone()));
            descriptors.release();
            if let Err(why) = ended {
                member.complain(&failure, &format!("Group: cannot run the Sentinel: {why}"));
            }
        };
        // Without a thread it is tried again at the next tick.
        let thread = Builder::new().name("sentinel-control".to_owned()).stack_size(STACK).spawn(run);
        self.last = thread.ok().map(|thread| (thread, Instant::now()));
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        if let Some((thread, _)) = self.last.take().filter(|_| self.member.is_over()) {
            let _ = thread.join();
        }
    }
}

/// Fails if the group port or the Sentinel port of a member with this configuration is taken.
pub fn check_ports(config: &Config) -> Result<(), Reason> {
    let check = |port: Port| port.listener(config).open_for_member().map(drop).map_err(Reason::new);
    [Port::Group, Port::Sentinel].into_iter().try_for_each(check)
}

/// Runs one Sentinel until it stops.
fn run(member: &Server, duty: Duty) -> Result<(), String> {
    let (config, failed) = (member.control.load().config.clone(), |error: io::Error| errno::text(&error));
    let port = config.group_sentinel_port().unwrap_or_default();
    let listeners = Port::Sentinel.listener(&config).open_for_member()?;
    let (mut control, watcher) = (Reactor::new().map_err(failed)?, Reactor::new().map_err(failed)?);
    let host = ProcessHost::new(control.inbox().waker().clone(), Arc::default(), None, 1);
    let platform = Platform { disk: Arc::new(SystemDisk), clock: Arc::new(SystemClock), host: Arc::new(host) };
    let driver = sentinel::process(&config, &watcher);
    let server = member_sentinel::assemble(member, Registry::new(Mode::Sentinel), platform, driver)?;
    let front = config.group_port().unwrap_or_default();
    log::notice(format!("Group: applications connect to the group port, {front}; the Sentinel listens on port {port}"));
    serve(&server, listeners, &mut control, watcher, duty).map_err(failed)?;
    exit::save(&server);
    Ok(())
}

fn serve(
    server: &Server,
    listeners: Vec<Listener>,
    control: &mut Reactor,
    watcher: Reactor,
    duty: Duty,
) -> io::Result<()> {
    let (config, pool, first_load) = (&server.startup_config, thread::pool(server)?, FirstLoad::default());
    let acceptor = Acceptor::start(pool.inboxes(), config.network.tcp_keepalive)?;
    acceptor.open_as("sentinel", listeners, &group_port::transport(config))?;
    Threads::new(server, &pool, &first_load, watcher).run(|| {
        let ended = control::run(server, 1, control, pool.inboxes(), &acceptor, duty);
        acceptor.close_all();
        ended
    })
}
