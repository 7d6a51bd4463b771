//! The threads and the listener of a group member's Sentinel.
//!
//! The server's control thread starts them when the member wants a Sentinel, and again if they have ended or could not
//! start. Signals, the log's settings and the process title stay with the server.

use std::io;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle, Scope};
use std::time::{Duration, Instant};

use ::sentinel::driver::SentinelHost;
use command::registry::{Mode, Registry};
use config::{Config, Reason};
use log_text::Complaint;
use node::server::Server;
use platform::Platform;
use runtime::accept::Acceptor;
use runtime::listen::Listener;
use runtime::{Reactor, crash, errno, log, resolve, trace};
use service::drive::{disk, member_sentinel};

use super::control::{self, Duty};
use super::descriptors::Descriptors;
use super::disk::SystemDisk;
use super::host::{ProcessHost, STACK, SystemClock};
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
            prepare_thread();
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
    let ports = [("group-port", config.group_port()), ("Sentinel port", config.group_sentinel_port())];
    ports
        .into_iter()
        .try_for_each(|(name, port)| bind(config, name, port.unwrap_or_default()).map(drop).map_err(Reason::new))
}

fn bind(config: &Config, name: &str, port: u16) -> Result<Vec<Listener>, String> {
    group_port::bind(config, port).map_err(|why| format!("the {name} {port} of this group member is not free. {why}"))
}

fn prepare_thread() {
    // Without a second stack a crash report has only addresses.
    let _ = crash::arm_thread();
    trace::exempt_this_thread();
}

/// Runs one Sentinel until it stops.
fn run(member: &Server, duty: Duty) -> Result<(), String> {
    let (config, failed) = (member.control.load().config.clone(), |error: io::Error| errno::text(&error));
    let port = config.group_sentinel_port().unwrap_or_default();
    let listeners = bind(&config, "Sentinel port", port)?;
    let (mut control, watcher) = (Reactor::new().map_err(failed)?, Reactor::new().map_err(failed)?);
    let host = ProcessHost::new(control.inbox().waker().clone(), Arc::default(), None, 1);
    let platform = Platform { disk: Arc::new(SystemDisk), clock: Arc::new(SystemClock), host: Arc::new(host) };
    let driver = sentinel::process(&config, &watcher);
    let server = member_sentinel::assemble(member, Registry::new(Mode::Sentinel), platform, driver)?;
    let front = config.group_port().unwrap_or_default();
    log::notice(format!("Group: applications connect to the group port, {front}; the Sentinel listens on port {port}"));
    serve(&server, listeners, &mut control, watcher, duty).map_err(failed)?;
    server.write_files();
    Ok(())
}

fn serve(
    server: &Server,
    listeners: Vec<Listener>,
    control: &mut Reactor,
    mut watcher: Reactor,
    duty: Duty,
) -> io::Result<()> {
    let (config, pool) = (server.startup_config.clone(), thread::pool(server)?);
    let watch = server.features.get::<SentinelHost>().expect("a Sentinel has its state machine");
    let acceptor = Acceptor::start(pool.inboxes(), config.network.tcp_keepalive)?;
    acceptor.open_as("sentinel", listeners, &group_port::transport(&config))?;
    std::thread::scope(|scope| {
        let pool = &pool;
        let mut started = (0..pool.threads())
            .try_for_each(|index| spawn(scope, server, "sentinel-io", move || thread::run(server, pool, index)));
        started = started.and_then(|()| {
            spawn(scope, server, "sentinel-balance", move || {
                thread::balance(server, pool);
                Ok(())
            })?;
            spawn(scope, server, "sentinel-files", move || {
                disk::run_files(server);
                Ok(())
            })?;
            spawn(scope, server, "sentinel", move || {
                let _event_loop = platform::event_loop::enter();
                sentinel::run(server, watch, &mut watcher, &config)
            })
        });
        let ended = started.and_then(|()| control::run(server, 1, control, pool.inboxes(), &acceptor, duty));
        acceptor.close_all();
        server.stop(0);
        disk::stop(server);
        ended
    })
}

/// Starts a thread whose failure stops the Sentinel.
fn spawn<'scope>(
    scope: &'scope Scope<'scope, '_>,
    server: &'scope Server,
    name: &'static str,
    work: impl FnOnce() -> io::Result<()> + Send + 'scope,
) -> io::Result<()> {
    let run = move || {
        prepare_thread();
        if let Err(error) = work() {
            log::warning(format!("Group: the thread {name} has failed: {}", errno::text(&error)));
            server.stop(1);
        }
    };
    Builder::new().name(name.to_owned()).stack_size(STACK).spawn_scoped(scope, run).map(drop)
}
