//! Starts and joins the threads of a server, of a Sentinel, or of a member's Sentinel.

use std::io;
use std::thread::Builder;

use ::sentinel::driver::SentinelHost;
use node::server::Server;
use runtime::{Reactor, crash, errno, log, trace};
use service::drive::{disk, flush};

use super::first_load::FirstLoad;
use super::host::STACK;
use super::thread::{self, IoPool};
use super::{sentinel, site};

type Work<'a> = Box<dyn FnOnce() -> io::Result<()> + Send + 'a>;

/// The threads that a server is to have beside its control thread.
pub struct Threads<'a> {
    server: &'a Server,
    /// The server is the Sentinel in a member's process.
    is_embedded: bool,
    planned: Vec<(String, Work<'a>)>,
}

impl<'a> Threads<'a> {
    /// Those that serve clients and write state files, and the one that runs `watcher` in a Sentinel or a site.
    pub fn new(server: &'a Server, pool: &'a IoPool<'_>, first_load: &'a FirstLoad, mut watcher: Reactor) -> Self {
        let is_embedded = service::group::is_embedded(server);
        let mut threads = Threads { server, is_embedded, planned: Vec::new() };
        for index in 0..pool.threads() {
            let name = if is_embedded { "sentinel-io".to_owned() } else { format!("io-{index}") };
            threads.add_fallible(&name, move || {
                first_load.wait(server);
                thread::run(server, pool, index)
            });
        }
        threads.add(if is_embedded { "sentinel-balance" } else { "io-balance" }, move || {
            first_load.wait(server);
            thread::balance(server, pool);
        });
        threads.add(if is_embedded { "sentinel-files" } else { "state-files" }, || disk::run_files(server));
        if let Some(watch) = server.features.get::<SentinelHost>() {
            first_load.end();
            threads.add_fallible("sentinel", move || {
                let _event_loop = platform::event_loop::enter();
                sentinel::run(server, watch, &mut watcher, &server.startup_config)
            });
        } else if ::site::driver::site(&server.features).is_some() {
            let executor = server.clients.mailboxes.len() + service::drive::assemble::SITE;
            threads.add_fallible("site", move || site::run(server, executor, &mut watcher));
        }
        threads
    }

    /// `work` must return when the server is over.
    pub fn add(&mut self, name: &str, work: impl FnOnce() + Send + 'a) {
        self.add_fallible(name, || {
            work();
            Ok(())
        });
    }

    /// An error of `work` stops the server.
    fn add_fallible(&mut self, name: &str, work: impl FnOnce() -> io::Result<()> + Send + 'a) {
        self.planned.push((name.to_owned(), Box::new(work)));
    }

    /// Starts them, runs `control` on this thread until the server is over, and waits for their end.
    pub fn run(self, control: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let Threads { server, is_embedded, planned } = self;
        std::thread::scope(|scope| {
            let spawn = |(name, work): (String, Work<'a>)| {
                let builder = Builder::new().name(name.clone()).stack_size(STACK);
                let run = move || {
                    prepare(is_embedded);
                    if let Err(error) = work() {
                        log::warning(format!("The thread {name} has failed: {}", errno::text(&error)));
                        server.stop(1);
                    }
                };
                builder.spawn_scoped(scope, run).map(drop)
            };
            let ended = planned.into_iter().try_for_each(spawn).and_then(|()| control());
            if ended.is_err() {
                server.stop(1);
            }
            flush::stop(server);
            disk::stop(server);
            ended
        })
    }
}

/// Prepares the calling thread for crash reports, and for tracing.
pub fn prepare(is_embedded: bool) {
    // Without a second stack a crash report has only addresses.
    let _ = crash::arm_thread();
    if is_embedded {
        trace::exempt_this_thread();
    }
}
