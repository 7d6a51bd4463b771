//! From the texts of a configuration to an assembled server, which has no ports, threads or data yet.
//!
//! Errors are lines for the log.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use ::sentinel::driver::SentinelHost;
use config::Config;
use config::directives::process::Supervised;
use identity::in_use;
use node::server::Server;
use platform::Platform;
use runtime::daemon::Supervisor;
use runtime::{Reactor, again, alloc, cores, crash, daemon, entropy, errno, files, log};
use service::drive::assemble::{self, Parts};
use service::info::report;

use super::disk::SystemDisk;
use super::host::{ProcessHost, SystemClock, VERSION};
use super::load::Texts;
use super::settings::{self, Outside, Title};
use super::{checker, ownership, sentinel};

const EVENT_LOOP: &str = "cannot create an event loop";

pub struct Prepared {
    /// It is never freed: a crash report may need it at any time, and freeing the data would only delay the exit.
    pub server: &'static Server,
    pub outside: Arc<Outside>,
    /// The number of I/O threads.
    pub threads: usize,
    pub control: Reactor,
    /// For the links of a Sentinel or a site.
    pub watcher: Reactor,
}

/// Adds the failed step to an I/O error.
pub fn during(step: &'static str) -> impl Fn(io::Error) -> String {
    move |e| format!("Fatal: {step}: {}", errno::text(&e))
}

/// `own` is how many of the process's last arguments are those of the server.
pub(super) fn prepare(name: &str, texts: Texts, own: usize) -> Result<Prepared, String> {
    let supervisor = set_up_process(&texts)?;
    log_beginning(name, &texts);
    let Texts { loaded, registry, users: declared, file, flags, reader, machine, .. } = texts;
    let mut config = loaded.config;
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
    let assembled: Arc<OnceLock<&'static Server>> = Arc::default();
    let reported = assembled.clone();
    crash::install(VERSION, Box::new(move |out| reported.get().into_iter().for_each(|it| report::write(it, out))))
        .map_err(during("cannot install the crash handler"))?;
    outside.begin(&mut config).map_err(|(directive, why)| match directive.effect {
        // All TLS directives take effect together, and the line before has named the one at fault.
        config::Effect::Tls => log_text::start::TLS_FAILED.to_owned(),
        _ => format!("{}: {why}", directive.name),
    })?;
    if machine.is_none() {
        ownership::begin(&mut config, settings::check_ports)?;
    }
    remove_leftovers(&config);
    let control = Reactor::new().map_err(during(EVENT_LOOP))?;
    let host = ProcessHost::new(control.inbox().waker().clone(), outside.clone(), file, threads);
    let platform = Platform { disk: Arc::new(SystemDisk), clock: Arc::new(SystemClock), host: Arc::new(host) };
    let had_aof = config.aof.appendonly;
    let parts = Parts { config: Arc::new(config), declared, registry, threads, shards: assemble::shards_for(threads) };
    let mut server = assemble::assemble(parts, platform)?;
    // The shared configuration outranks the files.
    let config = server.startup_config.clone();
    // A state file can turn the AOF on.
    if machine.is_none() && config.aof.appendonly != had_aof {
        ownership::begin(&mut Config::clone(&config), settings::check_ports)?;
    }
    config.member_password_warning().into_iter().for_each(log::warning);
    let watcher = Reactor::new().map_err(during(EVENT_LOOP))?;
    if let Some(machine) = machine {
        let driver = sentinel::process(&config, &watcher);
        let watch = SentinelHost::new(&*server.disk, &*server.host, machine, (*config).clone(), driver);
        server.features.attach(Arc::new(watch));
    } else {
        server.features.attach(Arc::new(checker::checker(own, assembled.clone())));
    }
    server.features.attach(Arc::new(flags));
    server.features.attach(Arc::new(reader));
    let server = *assembled.get_or_init(|| Box::leak(Box::new(server)));
    Ok(Prepared { server, outside, threads, control, watcher })
}

/// The steps that need a process with one thread. It may return in a daemon.
fn set_up_process(texts: &Texts) -> Result<Option<Supervisor>, String> {
    let config = &texts.loaded.config;
    if texts.machine.is_some() {
        log::set_role(log::Role::Sentinel);
    } else if config.replication.replicaof.is_some() {
        log::set_role(log::Role::Replica);
    }
    log::set(settings::log_settings(config));
    if config.process.disable_thp {
        alloc::disable_huge_pages();
    }
    if texts.machine.is_some() {
        // A Sentinel must be able to keep what it learns.
        let file = texts.file.as_deref().ok_or(log_text::start::SENTINEL_WITHOUT_FILE)?;
        files::check_writable(file)
            .map_err(|e| log_text::start::sentinel_file(&file.display().to_string(), &errno::text(&e)))?;
        file.parent().into_iter().for_each(|directory| in_use::SENTINEL.take(directory));
    }
    match config.process.hash_seed.as_deref() {
        None | Some(b"") => structures::hash::seed(entropy::seed(), entropy::seed()),
        Some(text) => structures::hash::seed_by(text),
    }
    let supervisor = supervisor(config);
    if config.process.daemonize && supervisor.is_none() && !again::is_restarted() {
        daemon::daemonize().map_err(during("cannot daemonize"))?;
    }
    Ok(supervisor)
}

fn log_beginning(name: &str, texts: &Texts) {
    log::notice(log_text::start::starting("Rubellite"));
    if cfg!(debug_assertions) {
        log::warning("This is an unoptimised debug build. For production and benchmarks, use `cargo build --release`.");
    }
    log::notice(log_text::start::version("Rubellite", VERSION, 64, std::process::id()));
    if texts.file.is_none() && texts.flags.is_empty() {
        log::warning(log_text::start::default_config(&arguments::invocation(&[name.into()], "server")));
    } else {
        log::notice(log_text::start::CONFIGURATION_LOADED);
    }
    texts.warning.iter().chain(&texts.loaded.warnings).for_each(log::warning);
    let in_vain = config::in_vain(&texts.loaded.config);
    if !in_vain.is_empty() {
        log::notice(log_text::config::in_vain(&in_vain));
    }
}

fn remove_leftovers(config: &Config) {
    for directory in [Path::new("."), Path::new(OsStr::from_bytes(&config.aof.appenddirname))] {
        let (files, bytes) = files::remove_leftovers(directory);
        if files > 0 {
            log::notice(format!(
                "Removed {files} incomplete temporary files ({bytes} bytes) left by killed processes in {}",
                directory.display()
            ));
        }
    }
}

/// The supervisor that `supervised` asks for, if it is there.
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
