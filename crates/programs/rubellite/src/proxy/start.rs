//! From arguments to a running proxy, and its shutdown.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use command::Registry;
use config::{CommandLine, Config, LineError, Mode, Place};
use newtypes::LogLevel;
use proxy::{Process, Settings, Shared};
use runtime::accept::Acceptor;
use runtime::{Reactor, Waker, alloc, cores, crash, daemon, entropy, errno, log, rlimit, signals, source};

use super::control::Control;
use super::dialer::Dialer;
use super::thread::IoThread;
use super::{node_file, now, page};
use crate::links::LinkLoop;
use crate::server::host::VERSION;
use crate::server::load::Files;
use crate::server::settings::{self, Outside, Title};
use crate::server::start::{self, during};

/// Lower than a server's limit: all threads of a proxy are active, and each has its own connections to every server.
const MOST_DEFAULT_THREADS: usize = 8;

pub const HELP: &str = "\
Usage: rubellite proxy [/path/to/proxy.conf] [options] [-]

Serves one address in front of a cluster, a Sentinel group or a standalone server, for applications that know a single
server. Any directive can be given in the file, or as --name value.

  --upstream <host:port...>  Cluster nodes, Sentinels or a server. One is enough.
  --upstream-name <name>    The primary's name, if the Sentinels monitor several.
  --upstream-user <user>    The ACL user that reads the topology. Clients authenticate as themselves.
  --upstream-password <password>
                            The password of that user, or of the default user.
  --upstream-tls <yes|no>   Use TLS to the servers (default: no).
  --upstream-timeout <seconds>
                            Disconnect a server that owes a reply for this long (default: 30).
  --failover-wait <seconds>  How long requests wait for an unavailable shard (default: 20).
  --unknown-outcome <error|close>
                            What a client sees when its write was sent and not answered (default: error).
  --read-from <primary|replica>
                            Where read-only commands go (default: primary).
  --cross-slot <refuse|split>
                            Whether transactions and blocking pops may span slots (default: refuse).
  --port <port>             The port for clients (default: 6379).
  --proxy-port <port>       The same with a node's file (default: the node's port plus 20000).
  --threads <count>         I/O threads (default: one per CPU, up to 8).
  --metrics-port <port>     Serve /metrics, /healthz and /readyz over HTTP.

The server's bind, unixsocket, protected-mode, tls-*, maxclients, timeout, buffer limit and logging directives also apply.
Repeat the servers' rename-command lines, so that the proxy can route those commands.

Given the file of a node with the directive cluster, the proxy finds the cluster through that node, with its
member-password and TLS settings. Its port opens when the cluster has formed.

Examples:
       rubellite proxy /etc/rubellite/rubellite.conf
       rubellite proxy --port 6380 --upstream 127.0.0.1:7000 127.0.0.1:7001
       rubellite proxy --port 6380 --upstream 127.0.0.1:26379 --upstream-name mymaster
";

/// Runs the proxy with these arguments, its name first.
pub fn main(args: &[OsString]) -> ExitCode {
    let name = args.first().map_or_default(|name| name.to_string_lossy().into_owned());
    let line = CommandLine::parse(&Vec::from_iter(args.iter().skip(1).flat_map(|word| split_flag(word.as_bytes()))));
    alloc::begin();
    // Before `dir` changes the working directory.
    let file = line.file.as_deref().and_then(|file| std::path::absolute(OsStr::from_bytes(file)).ok());
    let file = file.map_or("-".to_owned(), |file| file.display().to_string());
    let (config, registry, warnings) = match load(&line) {
        Ok(loaded) => loaded,
        Err(message) => {
            eprintln!("{message}");
            return ExitCode::FAILURE;
        }
    };
    match run(Title { name, mode: "[proxy]", file }, config, registry, warnings) {
        Ok(code) => code,
        Err(message) => {
            log::warning(message);
            ExitCode::FAILURE
        }
    }
}

/// `--directive=value` is two words.
fn split_flag(word: &[u8]) -> Vec<&[u8]> {
    let parts = Vec::from_iter(word.splitn(2, |byte| *byte == b'='));
    if parts[0].strip_prefix(b"--").and_then(config::directives::find).is_some() { parts } else { vec![word] }
}

/// The configuration, the commands, and warnings for the log.
fn load(line: &CommandLine) -> Result<(Config, Registry, Vec<String>), String> {
    let read = |path: &[u8]| {
        let path = Path::new(OsStr::from_bytes(path));
        source::read(path)
            .map_err(|e| format!("Fatal error, can't open config file '{}': {}", path.display(), errno::text(&e)))
    };
    let text = line.file.as_deref().map(read).transpose()?.unwrap_or_default();
    let stdin = if line.stdin { source::read_stdin().map_err(|e| e.to_string())? } else { Vec::new() };
    let loaded =
        config::load_all(&line.texts(&text, &stdin), Mode::Server, &mut Files).map_err(|e| e.message(VERSION))?;
    let (mut config, mut users) = (loaded.config, loaded.users);
    config.challenges = challenge::Context::new(entropy::key());
    if config.cluster.name.is_some() {
        config = node_file::derive(&config, line)?;
        users.retain(|user| user.place == Place::Arguments);
    } else if config.proxy.port != 0 {
        return Err("proxy-port is for the file of a node with the directive cluster. Use port here".into());
    }
    settings::check_log(&config).map_err(|why| LineError::whole(why).message(VERSION))?;
    // Ignoring these would leave open what the operator believes to be closed.
    let has_password = config.security.requirepass.as_ref().is_some_and(|password| !password.is_empty());
    if has_password || !config.security.aclfile.is_empty() || !users.is_empty() {
        return Err("The proxy has no users of its own: set requirepass, user and aclfile on the servers".into());
    }
    let registry = settings::registry(&loaded.renames, command::Mode::Server).map_err(|e| e.message(VERSION))?;
    Settings::new(&config)?.with_renames(registry.clone())?;
    config.tls.replication = config.proxy.upstream_tls && config.tls.cert_file.is_some();
    Ok((config, registry, loaded.warnings))
}

/// How the core reaches the other threads and the log.
struct Threads {
    workers: Vec<Arc<Waker>>,
    monitor: Arc<Waker>,
}

impl Process for Threads {
    fn wake_workers(&self) {
        self.workers.iter().for_each(|waker| waker.notify());
    }

    fn wake_monitor(&self) {
        self.monitor.notify();
    }

    fn log(&self, level: LogLevel, line: &str) {
        log::line(level, line);
    }

    fn id(&self) -> u32 {
        std::process::id()
    }

    fn tls_field(&self, name: &str) -> Option<String> {
        let fields = crate::server::tls::keys().report().fields(runtime::clock::unix_ms() / 1000);
        fields.into_iter().find_map(|(field, value)| (field == name).then_some(value))
    }
}

fn run(title: Title, mut config: Config, registry: Registry, warnings: Vec<String>) -> Result<ExitCode, String> {
    log::set(settings::log_settings(&config));
    if config.process.disable_thp {
        alloc::disable_huge_pages();
    }
    let supervisor = start::supervisor(&config);
    if config.process.daemonize && supervisor.is_none() {
        daemon::daemonize().map_err(during("cannot daemonize"))?;
    }
    log::notice(log_text::start::version("Rubellite", VERSION, 64, std::process::id()));
    warnings.into_iter().for_each(log::warning);
    crash::install(VERSION, Box::new(|_| {})).map_err(during("cannot install the crash handler"))?;
    let outside = Outside { title, supervisor, ..Outside::default() };
    outside.begin(&mut config).map_err(|(directive, why)| format!("{}: {why}", directive.name))?;
    // Clients that block, subscribe or watch need upstream connections of their own. If the limit cannot be raised that
    // far, only those connections fail.
    let _ = rlimit::adjust(u64::from(config.clients.maxclients) * 4);

    let mut settings = Settings::new(&config)?.with_renames(registry)?;
    settings.run_id = (0..5).map(|_| format!("{:08x}", entropy::seed() as u32)).collect();
    settings.config_file = Some(outside.title.file.clone()).filter(|file| file != "-").unwrap_or_default();
    let dialer = Dialer::new(&config, &settings.seeds)?;
    let threads = config.threads.count(cores::available().min(MOST_DEFAULT_THREADS) as u32) as usize;
    let reactors = Reactor::siblings(threads).map_err(during("cannot create an event loop"))?;
    let mut own = Reactor::new().map_err(during("cannot create an event loop"))?;
    let waker = own.inbox().waker().clone();
    let workers = reactors.iter().map(|reactor| reactor.inbox().waker().clone()).collect();
    let shared = Arc::new(Shared::new(settings, threads, Box::new(Threads { workers, monitor: waker.clone() }), now()));
    signals::install(waker.clone()).map_err(during("cannot handle signals"))?;

    let inboxes = reactors.iter().map(|reactor| reactor.inbox().clone()).collect();
    let acceptor =
        Acceptor::start(inboxes, config.network.tcp_keepalive).map_err(during("cannot accept connections"))?;
    acceptor.keep_free(super::dialer::reserved_descriptors());
    log::notice(log_text::start::mode("proxy", config.main_port()));
    let listen = || settings::listen_all(&config, &acceptor).map_err(during("cannot listen"));
    // A load balancer that only checks the port must not choose the proxy of a blank node.
    let mut awaits_cluster = config.cluster.name.is_some();
    if !awaits_cluster && !listen()? {
        // The last line of the log says where.
        return Ok(ExitCode::FAILURE);
    }
    page::begin(shared.clone(), &config)?;
    let _pid_file = start::pid_path(&config)
        .filter(|_| config.general.pidfile.is_some())
        .and_then(|path| start::write_pid_file(&path));

    let (running, has_failed) = (Arc::new(AtomicUsize::new(threads)), Arc::new(AtomicBool::new(false)));
    let gathering = Duration::from_micros(config.threads.gather_usec.into());
    for (index, mut reactor) in reactors.into_iter().enumerate() {
        let (shared, dialer, running, has_failed, waker) =
            (shared.clone(), dialer.clone(), running.clone(), has_failed.clone(), waker.clone());
        let work = move || {
            let _ = crash::arm_thread();
            let mut handler = IoThread::new(shared, dialer, gathering, reactor.sibling().cloned());
            if let Err(error) = reactor.run(&mut handler) {
                log::warning(format!("I/O thread {index} has failed: {error}"));
                has_failed.store(true, Ordering::Release);
            }
            running.fetch_sub(1, Ordering::AcqRel);
            waker.notify();
        };
        std::thread::Builder::new()
            .name(format!("proxy-{index}"))
            .spawn(work)
            .map_err(during("cannot start a thread"))?;
    }
    let report_ready = || {
        announce(&config);
        outside.tell_supervisor("STATUS=Ready to accept connections\nREADY=1\n");
    };
    if awaits_cluster {
        log::notice(format!("Port {} opens when the cluster has formed", config.main_port()));
        outside.tell_supervisor("STATUS=Waiting for the cluster to form\nREADY=1\n");
    } else {
        report_ready();
    }
    daemon::report_started();

    let mut control = LinkLoop::new(Control::new(shared.clone(), dialer));
    while !control.driver.is_signalled && !has_failed.load(Ordering::Acquire) {
        own.turn(&mut control).map_err(during("the event loop has failed"))?;
        if awaits_cluster && shared.topology().unready().is_none() {
            if !listen()? {
                return Ok(ExitCode::FAILURE);
            }
            awaits_cluster = false;
            report_ready();
        }
    }
    outside.tell_supervisor("STOPPING=1\n");
    acceptor.close_all();
    shared.stop();
    // Requests in flight may still need a new topology.
    let deadline = now() + u64::from(config.process.shutdown_timeout) * 1000;
    while running.load(Ordering::Acquire) > 0 && now() < deadline {
        own.turn(&mut control).map_err(during("the event loop has failed"))?;
    }
    log::warning(log_text::shutdown::bye("The proxy"));
    Ok(if has_failed.load(Ordering::Acquire) { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn announce(config: &Config) {
    let has_tcp = !config.network.bind.is_empty();
    for (kind, listens) in [
        ("tcp", has_tcp && config.network.port != 0),
        ("unix", config.network.unixsocket.is_some()),
        ("tls", has_tcp && config.tls.port != 0),
    ] {
        if listens {
            log::notice(log_text::start::ready(kind));
        }
    }
}
