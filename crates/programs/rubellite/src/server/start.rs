//! From arguments to a running server.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, OnceLock};

use ::console::http::Port;
use ::sentinel::driver::SentinelHost;
use cluster::Cluster;
use command::registry::Mode as CommandMode;
use config::directives::process::Supervised;
use config::{CommandLine, Config};
use identity::in_use;
use node::server::Server;
use persistence::load::LoadError;
use platform::Platform;
use runtime::accept::Acceptor;
use runtime::daemon::{PidFile, Supervisor};
use runtime::{Reactor, again, alloc, cores, crash, daemon, entropy, errno, files, log, signals, title};
use service::drive::assemble::{self, Parts};
use service::drive::{disk, flush, snapshot};
use service::info::report;
use service::restart::Checker;

use super::disk::SystemDisk;
use super::first_load::FirstLoad;
use super::host::{ProcessHost, STACK, SystemClock, VERSION};
use super::load::{Purpose, Texts, load};
use super::settings::{self, Outside, Title};
use super::{
    check, checker, console, control, group_port, member_sentinel, page, replica, sentinel, site, thread, traces,
};

const EVENT_LOOP: &str = "cannot create an event loop";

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
    let name = args.first().map(|a| a.to_string_lossy().into_owned()).unwrap_or_default();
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
    let result = run(name, texts, checker::checker(arguments.len()));
    log::finish();
    match result {
        Ok(code) => ExitCode::from(code),
        Err(e) => {
            log::warning(e);
            ExitCode::FAILURE
        }
    }
}

/// A Sentinel must be able to keep what it learns.
fn check_state_file(file: Option<&Path>) -> Result<(), String> {
    let Some(file) = file else { return Err(log_text::start::SENTINEL_WITHOUT_FILE.to_owned()) };
    files::check_writable(file)
        .map_err(|e| log_text::start::sentinel_file(&file.display().to_string(), &errno::text(&e)))
}

/// What was being done when the system did not let us.
pub fn during(step: &'static str) -> impl Fn(io::Error) -> String {
    move |e| format!("Fatal: {step}: {}", errno::text(&e))
}

fn run(name: &str, texts: Texts, checker: Checker) -> Result<u8, String> {
    let Texts { loaded, registry, users: declared, file, flags, reader, machine, warning } = texts;
    let mut config = loaded.config;
    if machine.is_some() {
        log::set_role(log::Role::Sentinel);
    } else if config.replication.replicaof.is_some() {
        log::set_role(log::Role::Replica);
    }
    log::set(settings::log_settings(&config));
    if config.process.disable_thp {
        alloc::disable_huge_pages();
    }
    if machine.is_some()
        && let Err(why) = check_state_file(file.as_deref())
    {
        log::warning(why);
        return Ok(1);
    }
    if let Some(directory) = file.as_deref().and_then(Path::parent).filter(|_| machine.is_some()) {
        in_use::SENTINEL.take(directory);
    }
    match config.process.hash_seed.as_deref() {
        None | Some(b"") => structures::hash::seed(entropy::seed(), entropy::seed()),
        Some(text) => structures::hash::seed_by(text),
    }
    let supervisor = supervisor(&config);
    if config.process.daemonize && supervisor.is_none() && !again::is_restarted() {
        daemon::daemonize().map_err(during("cannot daemonize"))?;
    }
    log::notice(log_text::start::starting("Rubellite"));
    if cfg!(debug_assertions) {
        log::warning("This is an unoptimised debug build. For production and benchmarks, use `cargo build --release`.");
    }
    log::notice(log_text::start::version("Rubellite", VERSION, 64, std::process::id()));
    match &file {
        Some(_) => log::notice(log_text::start::CONFIGURATION_LOADED),
        None => log::warning(log_text::start::default_config(&arguments::invocation(&[name.into()], "server"))),
    }
    warning.into_iter().chain(loaded.warnings).for_each(log::warning);
    let in_vain = config::in_vain(&config);
    if !in_vain.is_empty() {
        log::notice(log_text::config::in_vain(&in_vain));
    }
    let threads = if machine.is_some() { 1 } else { config.threads.count(cores::available() as u32) as usize };
    let title = Title {
        name: name.to_owned(),
        mode: match () {
            () if machine.is_some() => "[sentinel]",
            () if config.cluster.enabled => "[cluster]",
            () => "",
        },
        file: file.as_ref().map_or_else(|| "-".to_owned(), |file| file.display().to_string()),
    };
    let outside = Arc::new(Outside { title, supervisor, ..Outside::default() });
    let reported: Arc<OnceLock<&'static Server>> = Arc::default();
    let hook = reported.clone();
    crash::install(
        VERSION,
        Box::new(move |out| {
            if let Some(server) = hook.get() {
                report::write(server, out);
            }
        }),
    )
    .map_err(during("cannot install the crash handler"))?;
    if let Err((directive, why)) = outside.begin(&mut config) {
        // All TLS directives take effect together, and the line before has named the one at fault.
        let is_tls = directive.effect == config::Effect::Tls;
        log::warning(if is_tls {
            log_text::start::TLS_FAILED.to_owned()
        } else {
            format!("{}: {why}", directive.name)
        });
        return Ok(1);
    }
    if machine.is_none() {
        in_use::warn_of_shared_files(&config);
    }
    let own = PathBuf::from(OsStr::from_bytes(&config.aof.appenddirname));
    for folder in [PathBuf::from("."), own] {
        let (files, bytes) = files::remove_leftovers(&folder);
        if files > 0 {
            log::notice(format!(
                "Removed {files} incomplete temporary files ({bytes} bytes) left by killed processes in {}",
                folder.display()
            ));
        }
    }
    let config = Arc::new(config);
    let mut control_reactor = Reactor::new().map_err(during(EVENT_LOOP))?;
    let host = ProcessHost::new(control_reactor.inbox().waker().clone(), outside.clone(), file, threads);
    let platform = Platform { disk: Arc::new(SystemDisk), clock: Arc::new(SystemClock), host: Arc::new(host) };
    let parts = Parts { config: config.clone(), declared, registry, threads, shards: assemble::shards_for(threads) };
    let mut server = match assemble::assemble(parts, platform) {
        Ok(server) => server,
        Err(why) => {
            log::warning(why);
            return Ok(1);
        }
    };
    // The shared configuration outranks the files.
    let config = server.startup_config.clone();
    config.member_password_warning().into_iter().for_each(log::warning);
    let watcher = Reactor::new().map_err(during(EVENT_LOOP))?;
    if let Some(machine) = machine {
        let watch = SentinelHost::new(
            &*server.disk,
            &*server.host,
            machine,
            (*config).clone(),
            sentinel::process(&config, &watcher),
        );
        server.features.attach(Arc::new(watch));
    } else {
        server.features.attach(Arc::new(checker));
    }
    server.features.attach(Arc::new(flags));
    server.features.attach(Arc::new(reader));
    // It lives as long as the process: a crash report may need it at any time, and freeing the data at the end helps nobody.
    let server: &'static Server = Box::leak(Box::new(server));
    let _ = reported.set(server);
    let http_ports = match begin_monitoring(server, &config, &outside) {
        Ok(ports) => ports,
        Err(why) => {
            log::warning(why);
            return Ok(1);
        }
    };
    let archive = super::archive::begin(server, &config, threads)?;
    let served = serve(server, &config, &outside, threads, &mut control_reactor, watcher)
        .map_err(during("cannot start the server's threads"))?;
    // The last line says where it cannot listen.
    let Some(connections) = served else { return Ok(1) };
    if server.persistence.is_unrecovered() {
        // The last line says why there are no data.
        return Ok(1);
    }
    // After this message, systemd would wait for an exit.
    if !service::shutdown::restarts(server) {
        outside.tell_supervisor("STOPPING=1\n");
    }
    server.write_files();
    server.persistence.aof.catch_up();
    if server.persistence.aof.is_on() {
        log::notice(log_text::shutdown::FSYNC);
        if let Err(why) =
            server.persistence.aof.flush(server.journal.end().0, &config).and_then(|()| server.persistence.aof.sync())
        {
            log::warning(log_text::aof::write_failed(&why.to_string()));
            server.life.stop(1);
        }
    }
    if let Some(node) = &server.cluster {
        log::notice(log_text::cluster_node::SAVING);
        if let Err(reason) = node.save(&node.ask(Cluster::saved_config), true) {
            log::warning(reason);
        }
    }
    archive.finish();
    log::warning(match server {
        server if service::shutdown::restarts(server) => format!("Restarting as {}", again::path().display()),
        server => log_text::shutdown::bye(if server.is_sentinel() { "Sentinel" } else { "Rubellite" }),
    });
    // Clients see the end when everything is given back, ports and locks too: whoever has asked for it may start the next
    // server at once.
    if let Some(node) = &server.cluster {
        node.file.release();
    }
    http_ports.into_iter().flatten().for_each(Port::close);
    in_use::WORKING.release();
    log::finish();
    drop(connections);
    // A signal may have come after the control thread had ended.
    if service::shutdown::restarts(server) && !signals::uninstall() {
        again::restart();
    }
    if let Some(delay) = service::shutdown::again(server) {
        again::begin(delay);
    }
    Ok(server.life.exit_code() as u8)
}

/// Starts the HTTP ports, tracing and the watchdog. The error is a line for the log.
fn begin_monitoring(server: &'static Server, config: &Config, outside: &Outside) -> Result<[Option<Port>; 2], String> {
    let ports = [page::begin(server, config)?, console::begin(server, config)?];
    traces::begin(server, config)?;
    super::watchdog::begin(server, outside.watchdog.clone())?;
    Ok(ports)
}

/// Who supervises this process, if anybody is to.
pub fn supervisor(config: &Config) -> Option<Supervisor> {
    let wanted = match config.process.supervised {
        Supervised::No => return None,
        Supervised::Auto => daemon::detect_supervisor()?,
        Supervised::Systemd => Supervisor::Systemd,
        Supervised::Upstart => Supervisor::Upstart,
    };
    let (there, missing) = match wanted {
        Supervisor::Systemd => (log_text::start::BY_SYSTEMD, log_text::start::NO_SYSTEMD),
        Supervisor::Upstart => (log_text::start::BY_UPSTART, log_text::start::NO_UPSTART),
    };
    if !daemon::is_there(wanted) {
        log::warning(missing);
        return None;
    }
    log::notice(there);
    if wanted == Supervisor::Upstart && !again::is_restarted() {
        daemon::stop_for_upstart();
    }
    Some(wanted)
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

/// Runs the threads until the end. `None`: the server cannot listen where it should.
fn serve(
    server: &'static Server,
    config: &Config,
    outside: &Outside,
    threads: usize,
    control_reactor: &mut Reactor,
    mut watcher: Reactor,
) -> io::Result<Option<thread::IoPool<'static>>> {
    let pool = thread::pool(server)?;
    let inboxes = pool.inboxes();
    let io_inboxes = inboxes.clone();
    signals::install(control_reactor.inbox().waker().clone())?;
    let acceptor = {
        let started = Acceptor::start(inboxes, config.network.tcp_keepalive)?;
        outside.acceptor.get_or_init(|| started)
    };
    introduce(server, config);
    let bus_acceptor;
    let mut listening = settings::listen_all(config, acceptor)?;
    if server.cluster.is_some() && listening {
        bus_acceptor = Acceptor::start(vec![control_reactor.inbox().clone()], 0)?;
        listening = settings::listen_bus(config, &bus_acceptor);
    }
    if listening && config.membership.is_some() {
        listening = member_sentinel::check_ports(config).map_err(|why| log::warning(format!("Group: {why}"))).is_ok();
    }
    if !listening {
        return Ok(None);
    }
    let Some(group_port) = group_port::open(server, acceptor) else { return Ok(None) };
    // Who cannot listen here leaves the file of the server that does.
    let pid_file = pid_path(config).and_then(|path| write_pid_file(&path));
    log::write_in_background();
    let first_load = &FirstLoad::default();
    std::thread::scope(|scope| -> io::Result<()> {
        let (pool, duty) = (&pool, member_sentinel::supervise(server));
        for index in 0..pool.threads() {
            let name = format!("io-{index}");
            std::thread::Builder::new().name(name).stack_size(STACK).spawn_scoped(scope, move || {
                arm();
                first_load.wait(server);
                if let Err(e) = thread::run(server, pool, index) {
                    log::warning(format!("I/O thread {index} has failed: {e}"));
                    server.stop(1);
                }
            })?;
        }
        std::thread::Builder::new().name("io-balance".to_owned()).spawn_scoped(scope, move || {
            arm();
            first_load.wait(server);
            thread::balance(server, pool);
        })?;
        std::thread::Builder::new().name("state-files".to_owned()).stack_size(STACK).spawn_scoped(
            scope,
            move || {
                arm();
                disk::run_files(server);
            },
        )?;
        if let Some(watch) = server.features.get::<SentinelHost>() {
            first_load.end();
            outside.tell_supervisor("READY=1\n");
            daemon::report_started();
            std::thread::Builder::new().name("sentinel".to_owned()).stack_size(STACK).spawn_scoped(
                scope,
                move || {
                    arm();
                    let _event_loop = platform::event_loop::enter();
                    if let Err(e) = sentinel::run(server, watch, &mut watcher, config) {
                        log::warning(format!("The Sentinel thread has failed: {e}"));
                        server.stop(1);
                    }
                },
            )?;
            let ended = control::run(server, threads, control_reactor, io_inboxes, acceptor, duty);
            disk::stop(server);
            return ended;
        }
        server.host.log_step(newtypes::LogLevel::Notice, log_text::start::INITIALIZED);
        runtime::text::map_now();
        std::thread::Builder::new().name("link".to_owned()).stack_size(STACK).spawn_scoped(scope, move || {
            arm();
            replica::run(server, threads + assemble::LINK);
        })?;
        std::thread::Builder::new().name("snapshot".to_owned()).stack_size(STACK).spawn_scoped(scope, move || {
            arm();
            let executor = threads + assemble::SNAPSHOTS;
            let has_data = recover_data(server, config, executor, outside);
            first_load.end();
            if has_data {
                snapshot::run(server, executor);
            }
        })?;
        if ::site::driver::site(&server.features).is_some() {
            std::thread::Builder::new().name("site".to_owned()).stack_size(STACK).spawn_scoped(scope, move || {
                arm();
                if let Err(e) = site::run(server, threads + assemble::SITE, &mut watcher) {
                    log::warning(format!("The thread of the site's links has failed: {e}"));
                    server.stop(1);
                }
            })?;
        }
        std::thread::Builder::new().name("group-port".to_owned()).spawn_scoped(scope, move || group_port.run())?;
        std::thread::Builder::new().name("aof-flush".to_owned()).stack_size(STACK).spawn_scoped(scope, move || {
            arm();
            flush::run(server);
        })?;
        std::thread::Builder::new().name("aof-fsync".to_owned()).stack_size(STACK).spawn_scoped(scope, move || {
            arm();
            disk::run_aof_sync(server);
        })?;
        let ended =
            control::run(server, threads, control_reactor, io_inboxes, acceptor, duty).inspect_err(|_| server.stop(1));
        flush::stop(server);
        disk::stop(server);
        ended
    })?;
    // Before the port is free: the next server, which may start at once, has a file of its own.
    drop(pid_file);
    acceptor.close_all();
    Ok(Some(pool))
}

/// Without it a crash report of this thread has the addresses only, which is better than no thread.
fn arm() {
    let _ = crash::arm_thread();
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

/// A server without its pid file is a server.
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
