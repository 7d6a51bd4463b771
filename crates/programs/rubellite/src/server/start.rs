//! The order of a start: configuration, preparation, ports, pid file, threads, exit.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use command::registry::Mode as CommandMode;
use config::{CommandLine, Config};
use node::server::Server;
use persistence::load::LoadError;
use runtime::accept::Acceptor;
use runtime::daemon::PidFile;
use runtime::{again, alloc, daemon, errno, log, signals, title};
use service::drive::{assemble, disk, flush, snapshot};

use super::exit::{self, Remains};
use super::first_load::FirstLoad;
use super::host::VERSION;
use super::listeners::{self, Port};
use super::load::{Purpose, load};
use super::prepare::{Prepared, prepare};
pub use super::prepare::{during, supervisor};
use super::settings::{self, Outside};
use super::threads::Threads;
use super::{archive, check, console, control, group_port, member_sentinel, page, replica, thread, traces, watchdog};

/// Runs the server with these arguments, its name first.
pub fn main(args: &[OsString]) -> ExitCode {
    let is_sentinel = args.iter().skip(1).any(|word| word.as_bytes() == b"--sentinel");
    start(args, if is_sentinel { CommandMode::Sentinel } else { CommandMode::Server })
}

/// Runs a Sentinel with these arguments, its name first.
pub fn sentinel_main(args: &[OsString]) -> ExitCode {
    start(args, CommandMode::Sentinel)
}

fn start(args: &[OsString], mode: CommandMode) -> ExitCode {
    let name = args.first().map_or_default(|a| a.to_string_lossy().into_owned());
    let name = name.as_str();
    let mut arguments: Vec<Vec<u8>> = args.iter().skip(1).map(|a| a.as_bytes().to_vec()).collect();
    alloc::begin();
    if check::take_flag(&mut arguments) {
        // The arguments may hold passwords.
        title::set(&format!("{name} --check"));
        return check::main(name, &CommandLine::parse(&arguments), mode);
    }
    again::remember();
    let line = CommandLine::parse(&arguments);
    let texts = match load(name, &line, mode, Purpose::Start) {
        Ok(texts) => texts,
        Err(message) => {
            eprintln!("{message}");
            return ExitCode::FAILURE;
        }
    };
    let result = prepare(name, texts, arguments.len()).and_then(run);
    log::finish();
    match result {
        Ok(code) => ExitCode::from(code),
        Err(e) => {
            log::warning(e);
            ExitCode::FAILURE
        }
    }
}

/// Returns the exit code, or a line for the log.
fn run(prepared: Prepared) -> Result<u8, String> {
    let (server, outside) = (prepared.server, prepared.outside.clone());
    let config = &server.startup_config;
    // The probes must be answered during a restore from the archive.
    let http_ports = [page::begin(server, config)?, console::begin(server, config)?];
    traces::begin(server, config)?;
    watchdog::begin(server, outside.watchdog.clone())?;
    let archive = archive::begin(server, config, prepared.threads)?;
    match serve(prepared).map_err(during("cannot start the server's threads"))? {
        Some(connections) if !server.persistence.is_unrecovered() => {
            Ok(exit::finish(server, &outside, Remains { archive, http_ports, connections }))
        }
        // The last line of the log says where it cannot listen, or why there are no data.
        _ => Ok(1),
    }
}

/// Says what kind of server this is: before anything can go wrong with its ports.
fn introduce(server: &Server, config: &Config) {
    let mode = match server {
        server if server.is_sentinel() => "sentinel",
        server if server.cluster.is_some() => "cluster",
        _ if config.membership.is_some() => "group",
        _ => "standalone",
    };
    if config.general.always_show_logo {
        let logo = log_text::start::logo(VERSION, mode, config.main_port(), std::process::id());
        log::raw(newtypes::LogLevel::Notice, &logo);
    } else {
        log::notice(log_text::start::mode(mode, config.main_port()));
    }
}

/// Runs the threads until the end, and returns the open connections. `None`: the server cannot listen where it should.
fn serve(prepared: Prepared) -> io::Result<Option<thread::IoPool<'static>>> {
    let Prepared { server, outside, threads: io_threads, mut control, watcher } = prepared;
    let (config, outside, pool) = (&*server.startup_config, &*outside, thread::pool(server)?);
    signals::install(control.inbox().waker().clone())?;
    let acceptor = Acceptor::start(pool.inboxes(), config.network.tcp_keepalive)?;
    let acceptor = outside.acceptor.get_or_init(|| acceptor);
    let bus = server.cluster.as_ref().map(|_| Acceptor::start(vec![control.inbox().clone()], 0)).transpose()?;
    introduce(server, config);
    if !listen(config, acceptor, bus.as_ref())? {
        return Ok(None);
    }
    let Some(group_port) = group_port::open(server, acceptor) else { return Ok(None) };
    // Bind first, so that a failed start keeps the running server's pid file.
    let pid_file = pid_path(config).and_then(|path| write_pid_file(&path));
    log::write_in_background();
    let first_load = &FirstLoad::default();
    let mut threads = Threads::new(server, &pool, first_load, watcher);
    if !server.is_sentinel() {
        server.host.log_step(newtypes::LogLevel::Notice, log_text::start::INITIALIZED);
        runtime::text::map_now();
        threads.add("link", move || replica::run(server, io_threads + assemble::LINK));
        threads.add("snapshot", move || {
            let executor = io_threads + assemble::SNAPSHOTS;
            let has_data = recover_data(server, config, executor, outside);
            first_load.end();
            if has_data {
                snapshot::run(server, executor);
            }
        });
        threads.add("compare", move || snapshot::run_comparisons(server, io_threads + assemble::COMPARE));
        threads.add("group-port", move || group_port.run());
        threads.add("aof-flush", || flush::run(server));
        threads.add("aof-fsync", || disk::run_aof_sync(server));
    }
    threads.run(|| {
        if server.is_sentinel() {
            outside.tell_supervisor("READY=1\n");
            daemon::report_started();
        }
        control::run(server, io_threads, &mut control, pool.inboxes(), acceptor, member_sentinel::supervise(server))
    })?;
    // Before the port is free: the next server, which may start at once, has a file of its own.
    drop(pid_file);
    acceptor.close_all();
    Ok(Some(pool))
}

/// False, with the reason in the log, if a port cannot be opened.
fn listen(config: &Config, clients: &Acceptor, bus: Option<&Acceptor>) -> io::Result<bool> {
    let open = |listener: listeners::Listener| match listener.port {
        Port::Bus => bus.is_none_or(|bus| settings::listen_tcp(config, (Port::Bus, "cluster"), bus)),
        // Their threads open and close these as the membership changes, so they are only tried.
        Port::Group | Port::Sentinel => {
            listener.open_for_member().map_err(|why| log::warning(format!("Group: {why}"))).is_ok()
        }
        // These are open by now.
        Port::Plain | Port::Tls | Port::Metrics | Port::Console => true,
    };
    Ok(settings::listen_all(config, clients)? && listeners::all(config).all(open))
}

/// Loads what there is, and says that clients are welcome. False when the server is to end.
fn recover_data(server: &Server, config: &Config, executor: usize, outside: &Outside) -> bool {
    match assemble::recover(server, executor) {
        Ok(()) => {}
        Err(LoadError::Aborted) => return false,
        Err(error) => {
            log::warning(error.to_string());
            server.persistence.set_unrecovered();
            server.stop(1);
            return false;
        }
    }
    if config.network.port != 0 && !config.network.bind.is_empty() {
        log::notice(log_text::start::ready("tcp"));
    }
    if config.network.unixsocket.is_some() {
        log::notice(log_text::start::ready("unix"));
    }
    if config.tls.port != 0 && !config.network.bind.is_empty() {
        log::notice(log_text::start::ready("tls"));
    }
    outside.tell_supervisor("STATUS=Ready to accept connections\nREADY=1\n");
    daemon::report_started();
    true
}

/// A failure is only logged.
pub fn write_pid_file(path: &Path) -> Option<PidFile> {
    let shown = path.display().to_string();
    let written = PidFile::write(path);
    match &written {
        Ok(Some(_)) => {}
        Ok(None) => log::warning(log_text::process::pid_file_in_use(&shown)),
        Err(e) => log::warning(log_text::process::no_pid_file(&shown, &errno::text(e))),
    }
    written.ok().flatten()
}

pub fn pid_path(config: &Config) -> Option<PathBuf> {
    match &config.general.pidfile {
        Some(path) => Some(PathBuf::from(OsStr::from_bytes(path))),
        None if config.process.daemonize => Some(PathBuf::from("/var/run/redis.pid")),
        None => None,
    }
}
