//! What a configuration means outside of the node: sockets, log, working directory, limits of the process, title.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use command::registry::{Mode as CommandMode, Registry, RenameError};
use config::directives::{
    self,
    process::{self, TitleFacts},
};
use config::reason::{CANNOT_BIND, CANNOT_LISTEN, NO_SUCH_COMMAND, TARGET_COMMAND_EXISTS};
use config::{Config, Directive, Effect, Line, LineError, Reason};
use runtime::accept::{Acceptor, Transport};
use runtime::daemon::{self, Supervisor};
use runtime::{crash, errno, files, listen, log, rlimit, title};

use super::listeners::Port;
use super::ownership;
use super::tls::keys;

/// What can be changed while the server runs.
#[derive(Default)]
pub struct Outside {
    /// Takes connections in, from the moment at which the server listens.
    pub acceptor: OnceLock<Acceptor>,
    /// What the list of processes shows of it.
    pub title: Title,
    /// Who supervises the process.
    pub supervisor: Option<Supervisor>,
    /// `watchdog-period`, for the watchdog's thread.
    pub watchdog: std::sync::Arc<super::watchdog::Period>,
}

impl Outside {
    /// Tells systemd how we are, if it wants to know.
    pub fn tell_supervisor(&self, state: &str) {
        if self.supervisor == Some(Supervisor::Systemd) {
            daemon::notify_systemd(state);
        }
    }
}

/// What the title of the process says beside the configuration.
#[derive(Clone, Default)]
pub struct Title {
    /// What the program was called by.
    pub name: String,
    /// Its kind: `[sentinel]`, `[cluster]`, or nothing.
    pub mode: &'static str,
    /// The configuration file, or `-`.
    pub file: String,
}

type Failed = (&'static Directive, Reason);

impl Outside {
    /// Lets what has changed take effect. What had taken effect before an error is taken back.
    pub fn change(&self, old: &Config, new: &mut Config, changed: &[&'static Directive]) -> Result<(), Failed> {
        let roll_back = |done: &[&'static Directive], new: &Config| {
            let mut former = old.clone();
            // It was in effect a moment ago.
            done.iter().for_each(|directive| _ = self.take(directive.effect, Some(new), &mut former));
        };
        for (done, directive) in changed.iter().enumerate() {
            if let Err(reason) = self.take(directive.effect, Some(old), new) {
                roll_back(&changed[..done], new);
                return Err((directive, reason));
            }
        }
        // This is last, because these directives choose the files together.
        let choosers = ["dbfilename", "dir", "appendonly"];
        let chooser = choosers.iter().find_map(|name| changed.iter().find(|it| it.name == *name));
        let Some(directive) = chooser.or(changed.first()) else { return Ok(()) };
        ownership::change(old, new).map_err(|reason| (*directive, reason)).inspect_err(|_| roll_back(changed, new))
    }

    /// Lets everything take effect for the first time.
    pub fn begin(&self, config: &mut Config) -> Result<(), Failed> {
        let mut begun = Vec::new();
        for directive in directives::all() {
            if !begun.contains(&directive.effect) {
                begun.push(directive.effect);
                self.take(directive.effect, None, config).map_err(|why| (directive, why))?;
            }
        }
        Ok(())
    }

    /// Lets one effect happen, as far as it is outside of the node. At the start there is nothing old.
    pub fn take(&self, effect: Effect, old: Option<&Config>, new: &mut Config) -> Result<(), Reason> {
        match effect {
            Effect::Listeners => {
                let Some(old) = old else { return Ok(()) };
                self.listen_again(old, new)?;
                // It names the port.
                self.title.show(new);
                Ok(())
            }
            Effect::Tls => keys().configure(new),
            Effect::Keepalive => {
                if let Some(acceptor) = self.acceptor.get() {
                    acceptor.set_keepalive(new.network.tcp_keepalive);
                }
                Ok(())
            }
            Effect::Watchdog => {
                self.watchdog.set(new.process.watchdog_period);
                Ok(())
            }
            Effect::ZeroCopy => {
                runtime::reactor::set_zero_copy(new.network.zero_copy_replies);
                Ok(())
            }
            Effect::Descriptors => {
                let wanted = u64::from(new.clients.maxclients);
                let adjusted = rlimit::adjust(wanted);
                adjusted.lines.iter().for_each(|(level, line)| log::line(*level, line));
                match adjusted.maxclients {
                    // A server starts with fewer, but does not promise more than there can be.
                    Some(most) if most >= wanted || old.is_none() => {
                        new.clients.maxclients = most as u32;
                        Ok(())
                    }
                    most => Err(Reason::new(resp::error::config::reason::too_many_clients(most.unwrap_or(0)))),
                }
            }
            Effect::Directory => {
                new.general.dir = enter(&new.general.dir)?;
                let Some(old) = old else { return Ok(()) };
                // The log goes on there, if its name is relative.
                check_log(new).inspect_err(|_| {
                    let _ = enter(&old.general.dir);
                })
            }
            Effect::Log => {
                log::set(log_settings(new));
                Ok(())
            }
            Effect::CrashReports => {
                crash::enable(new.process.crash_log_enabled).map_err(|e| Reason::new(errno::text(&e)))
            }
            Effect::Title => {
                self.title.show(new);
                Ok(())
            }
            // Begun and ended around these changes by who has the file.
            Effect::AppendOnly | Effect::AofGarbage => Ok(()),
            Effect::Read
            | Effect::Restart
            | Effect::None(_)
            | Effect::Password
            | Effect::MemberPassword
            | Effect::Backlog
            | Effect::Guard => Ok(()),
        }
    }

    /// Listens where the new configuration says. An address that was listened on before can be bound only when it has been
    /// given up, so on error the former places are bound again.
    fn listen_again(&self, old: &Config, new: &Config) -> Result<(), Reason> {
        let Some(acceptor) = self.acceptor.get() else { return Ok(()) };
        if new.tls.port != 0 && !keys().are_there() {
            keys().configure(new)?;
        }
        let has_moved = new.network.bind != old.network.bind;
        let is_changed = |(port, _): &(Port, _)| has_moved || port.listener(old).number != port.listener(new).number;
        let changed = Vec::from_iter(CLIENT_PORTS.into_iter().filter(is_changed));
        changed.iter().for_each(|(_, name)| acceptor.close(name));
        if changed.iter().all(|port| listen_tcp(new, *port, acceptor)) {
            // Certificates that nobody uses any more are not told of either.
            return if new.tls.port == 0 && old.tls.port != 0 { keys().configure(new) } else { Ok(()) };
        }
        changed.iter().for_each(|(_, name)| acceptor.close(name));
        // Where that fails, too, the log says so.
        let _ = changed.iter().map(|port| listen_tcp(old, *port, acceptor)).fold(true, |all, one| all & one);
        Err(if has_moved { CANNOT_BIND } else { CANNOT_LISTEN })
    }
}

/// The ports for clients, each with its name in the acceptor and the log.
const CLIENT_PORTS: [(Port, &str); 2] = [(Port::Plain, "tcp"), (Port::Tls, "tls")];

/// The commands under the names that `rename-command` lines give them.
pub fn registry(renames: &[Line], mode: CommandMode) -> Result<Registry, LineError> {
    let mut registry = Registry::new(mode);
    for line in renames {
        if let [_, from, to] = &line.words[..] {
            registry.rename(from, to).map_err(|why| {
                line.refuse(match why {
                    RenameError::NoSuchCommand => NO_SUCH_COMMAND,
                    RenameError::TargetExists => TARGET_COMMAND_EXISTS,
                })
            })?;
        }
    }
    Ok(registry)
}

/// Changes the working directory; answers its absolute path.
pub fn enter(path: &[u8]) -> Result<Vec<u8>, Reason> {
    let failed = |e: io::Error| Reason::new(errno::text(&e));
    std::env::set_current_dir(OsStr::from_bytes(path)).map_err(failed)?;
    let dir = std::env::current_dir().map_err(failed)?;
    identity::in_use::WORKING.take(Path::new("."));
    Ok(dir.as_os_str().as_bytes().to_vec())
}

/// Whether the log can be written where the configuration says.
pub fn check_log(config: &Config) -> Result<(), Reason> {
    try_log(config, log::check)
}

/// The same without creating the file.
pub fn check_log_creatable(config: &Config) -> Result<(), Reason> {
    if config.general.logfile.is_empty() { Ok(()) } else { try_log(config, check_creatable) }
}

fn try_log(config: &Config, check: fn(&Path) -> io::Result<()>) -> Result<(), Reason> {
    let file = Path::new(OsStr::from_bytes(&config.general.logfile));
    check(file).map_err(|e| Reason::log_file(&format!("{}: {}", file.display(), errno::text(&e))))
}

/// Whether a file can be written, or else created.
pub fn check_creatable(path: &Path) -> io::Result<()> {
    match path.metadata() {
        Ok(found) if found.is_dir() => Err(rustix::io::Errno::ISDIR.into()),
        Ok(_) => files::check_writable(path),
        Err(_) => files::check_writable(&path.with_file_name(".")),
    }
}

/// Fails if the configuration names no port and no socket.
pub fn check_reachable(config: &Config) -> Result<(), String> {
    let is_nowhere = (config.main_port() == 0 || config.network.bind.is_empty()) && config.network.unixsocket.is_none();
    if is_nowhere { Err(log_text::start::NOWHERE.to_owned()) } else { Ok(()) }
}

/// The ID of `unixsocketgroup`, if there is such a socket.
pub fn socket_group(config: &Config) -> Result<Option<u32>, String> {
    let name = config.network.unixsocket.as_ref().and(config.network.unixsocketgroup.as_deref());
    let name = name.map(String::from_utf8_lossy);
    name.map(|name| listen::group_id(&name).ok_or_else(|| log_text::start::no_such_group(&name))).transpose()
}

/// Listens on a port under this name, if it is wanted. False, with the reason in the log, when that fails.
pub fn listen_tcp(config: &Config, (port, name): (Port, &'static str), acceptor: &Acceptor) -> bool {
    let Some(listener) = port.wanted(config) else { return true };
    let transport = match port {
        Port::Tls => Transport::Tls(keys().clients.clone()),
        Port::Bus => Transport::Either(keys().nodes.clone()),
        _ => Transport::Plain,
    };
    let Some(sockets) = listener.open() else {
        log::warning(log_text::start::no_listener(listener.number, name));
        return false;
    };
    acceptor.open_as(name, sockets, &transport).map_err(|error| log::warning(errno::text(&error))).is_ok()
}

/// Fails with the last line of a start whose client port or Unix socket is in use.
pub fn check_ports(config: &Config) -> Result<(), String> {
    CLIENT_PORTS.into_iter().try_for_each(|(port, name)| match port.wanted(config) {
        Some(listener) if listener.open().is_none() => Err(log_text::start::no_listener(listener.number, name)),
        _ => Ok(()),
    })?;
    let socket = config.network.unixsocket.as_deref().map(|path| Path::new(OsStr::from_bytes(path)));
    socket
        .filter(|path| UnixStream::connect(path).is_ok())
        .map_or(Ok(()), |path| listen::unix(path, None, None, 1).map(drop))
}

/// Listens for clients wherever the configuration says.
pub fn listen_all(config: &Config, acceptor: &Acceptor) -> io::Result<bool> {
    let backlog = config.network.tcp_backlog as i32;
    if let Some(warning) = listen::backlog_warning(backlog) {
        log::warning(warning);
    }
    let Ok(group) = check_reachable(config).and_then(|()| socket_group(config)).map_err(log::warning) else {
        return Ok(false);
    };
    if !CLIENT_PORTS.into_iter().all(|port| listen_tcp(config, port, acceptor)) {
        return Ok(false);
    }
    if let Some(path) = &config.network.unixsocket {
        let path = Path::new(OsStr::from_bytes(path));
        let permissions = (config.network.unixsocketperm != 0).then_some(config.network.unixsocketperm);
        match listen::unix(path, permissions, group, backlog) {
            Ok(listener) => acceptor.open("unix", vec![listener])?,
            Err(why) => {
                log::warning(why);
                return Ok(false);
            }
        }
    }
    Ok(true)
}

impl Title {
    /// Shows in the list of processes what the configuration says.
    pub fn show(&self, config: &Config) {
        if let Some(text) = self.of(&self.name, config) {
            title::set(&text);
        }
    }

    /// The title of this process, or of one that works for it, under a name; `None` where titles are not wanted.
    pub fn of(&self, name: &str, config: &Config) -> Option<String> {
        if !config.process.set_proc_title {
            return None;
        }
        let bind = config.network.bind.first().map_or_default(|b| String::from_utf8_lossy(b));
        let socket = config.network.unixsocket.as_deref().map(String::from_utf8_lossy);
        let listen_addr = match &socket {
            Some(path) if config.main_port() == 0 => format!("unixsocket:{path}"),
            _ => format!("{bind}:{}", config.main_port()),
        };
        let facts = TitleFacts {
            title: name,
            listen_addr: &listen_addr,
            server_mode: self.mode,
            config_file: &self.file,
            unixsocket: socket.as_deref().unwrap_or_default(),
            port: config.network.port,
            tls_port: config.tls.port,
        };
        process::title(&config.process.proc_title_template, &facts)
    }
}

/// The log as the configuration wants it.
pub fn log_settings(config: &Config) -> log::Settings {
    use config::directives::general::{LogFormat, LogTimestampFormat};
    let general = &config.general;
    log::Settings {
        level: general.loglevel,
        file: (!general.logfile.is_empty()).then(|| PathBuf::from(OsStr::from_bytes(&general.logfile))),
        syslog: None,
        format: match general.log_format {
            LogFormat::Legacy => log::Format::Legacy,
            LogFormat::Logfmt => log::Format::Logfmt,
            LogFormat::Json => log::Format::Json,
        },
        timestamp: match general.log_timestamp_format {
            LogTimestampFormat::Legacy => log::Timestamp::Legacy,
            LogTimestampFormat::Iso8601 => log::Timestamp::Iso8601,
            LogTimestampFormat::Milliseconds => log::Timestamp::Milliseconds,
        },
        hides_user_data: general.hide_user_data_from_log,
    }
}
