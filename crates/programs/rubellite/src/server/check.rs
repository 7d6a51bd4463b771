//! `rubellite server --check`: the steps of a start up to the loading of data, on a disk that discards writes.

use std::net::{IpAddr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::sync::Arc;

use command::registry::Mode;
use config::{CommandLine, Config, LineError, Place, directives};
use operate::refusal::Refusal;
use platform::{Platform, disk};
use runtime::listen::Listener;
use runtime::{Reactor, entropy, errno, log};
use service::drive::assemble::{self, Parts};
use service::restart::Report;

use super::dry_disk::DryDisk;
use super::host::{self, ProcessHost, SystemClock, VERSION};
use super::listeners::{self, Port};
use super::load::{self, Purpose, Texts};
use super::running::Running;
use super::settings::{self, Outside};
use super::{archive, checker, clients, ownership, traces};

const DETAILS: &str = "Run the server's command with --check for details";

struct Failure {
    kind: Refusal,
    /// The files are at fault, and not the arguments, the environment or the state of the running server.
    is_in_files: bool,
    /// For a client. It quotes no line.
    summary: String,
    /// What a start would print.
    message: String,
}

impl From<String> for Failure {
    fn from(message: String) -> Failure {
        (Refusal::Start, message).into()
    }
}

impl From<(Refusal, String)> for Failure {
    fn from((kind, message): (Refusal, String)) -> Failure {
        Failure { kind, is_in_files: false, summary: message.clone(), message }
    }
}

/// Removes the flag, and returns whether it was there. The value of a directive may look the same.
pub fn take_flag(arguments: &mut Vec<Vec<u8>>) -> bool {
    let is_flag = |at: &usize| {
        let options = CommandLine::parse(&arguments[..=*at]).options;
        arguments[*at] == checker::FLAG.as_bytes() && options.rsplit(|byte| *byte == b'\n').next() == Some(b"check ")
    };
    (0..arguments.len()).find(is_flag).map(|at| arguments.remove(at)).is_some()
}

pub fn main(name: &str, line: &CommandLine, mode: Mode) -> ExitCode {
    let running = checker::running();
    let failure = check(name, line, mode, running.as_ref()).err();
    match (&failure, running) {
        (Some(failure), None) => eprintln!("{}", failure.message),
        (None, None) => println!("The configuration is valid."),
        (_, Some(_)) => {
            let (result, code, reason) = match &failure {
                Some(it) => (if it.is_in_files { "invalid" } else { "failed" }, it.kind.code(), it.summary.clone()),
                None => ("ok", "", String::new()),
            };
            let [result, code, version, source] = [result, code, VERSION, host::SOURCE].map(str::to_owned);
            println!("{}", checker::encode(&Report { result, code, version, source, build: host::build(), reason }));
        }
    }
    ExitCode::from(u8::from(failure.is_some()))
}

fn check(name: &str, line: &CommandLine, mode: Mode, running: Option<&Running>) -> Result<(), Failure> {
    if mode == Mode::Sentinel {
        return Err(format!("{} is not available for a Sentinel", checker::FLAG).into());
    }
    let purpose = if running.is_some() { Purpose::Restart } else { Purpose::Check };
    let Texts { loaded, registry, users: declared, .. } =
        load::load(name, line, mode, purpose).map_err(|refusal| match &refusal {
            load::Refusal::File(why) => why.clone().into(),
            load::Refusal::Pipe(why) => (Refusal::Pipe, why.clone()).into(),
            load::Refusal::Line(error) => Failure {
                kind: Refusal::Start,
                is_in_files: error.line.is_some() && error.place != Place::Arguments,
                summary: summarize_line(error),
                message: refusal.to_string(),
            },
        })?;
    let (mut config, outside) = (loaded.config, Arc::new(Outside::default()));
    config.general.logfile.clear();
    log::set(settings::log_settings(&config));
    loaded.warnings.iter().for_each(log::warning);
    structures::hash::seed(entropy::seed(), entropy::seed());
    outside.begin(&mut config).map_err(|(directive, why)| match directive.effect {
        config::Effect::Tls => Failure { is_in_files: true, ..why.to_string().into() },
        _ => format!("{}: {why}", directive.name).into(),
    })?;
    ownership::recall(&mut config);
    let waker = Reactor::new().map_err(|error| errno::text(&error))?.inbox().waker().clone();
    let host = Arc::new(ProcessHost::new(waker, outside, None, 1));
    let platform = Platform { disk: Arc::new(DryDisk), clock: Arc::new(SystemClock), host };
    let config = Arc::new(config);
    let parts = Parts { config: config.clone(), declared, registry, threads: 1, shards: 1 };
    let server = assemble::assemble(parts, platform).map_err(|message| {
        let (kind, summary) = summarize(&message, &config);
        Failure { kind, is_in_files: true, summary, message }
    })?;
    let config = &server.startup_config;
    let hide =
        |name: &'static str| move |message| Failure { message, ..format!("{name} is invalid. {DETAILS}").into() };
    config.archive.url.as_deref().map(archive::open).transpose().map_err(hide("archive-url"))?;
    traces::collector(config).map_err(hide("otlp-endpoint"))?;
    running.map_or(Ok(()), |running| running.compare(&server))?;
    let sockets = check_listeners(config, running)?;
    let Some(running) = running else { return Ok(()) };
    let role = running.compare_role(&server.control.load().config);
    let clients = clients::compare(&running.lines, &server, &sockets).map_err(Refusal::Clients.with());
    // A tool with a hook goes on with a replica that would start as a primary, so that must hide no other refusal.
    Ok(if matches!(role, Err((Refusal::NoReplicaof, _))) { clients.and(role) } else { role.and(clients) }?)
}

/// Returns where the server would listen. A port that it may be using is left alone, and only its addresses are tried.
fn check_listeners(config: &Config, running: Option<&Running>) -> Result<Vec<(Port, SocketAddr)>, String> {
    settings::check_reachable(config)?;
    settings::socket_group(config)?;
    if let Some(path) = config.network.unixsocket.as_deref().map(disk::path) {
        settings::check_creatable(path).map_err(|error| format!("unixsocket: {}", errno::text(&error)))?;
        if running.is_some_and(|running| !running.may_have_socket(path)) && UnixStream::connect(path).is_ok() {
            return Err("it could not listen on its unixsocket: another program listens there".to_owned());
        }
    }
    let mut taken: Vec<(Port, u16, IpAddr)> = Vec::new();
    for mut listener in listeners::all(config) {
        let (port, number) = (listener.port, listener.number);
        let failed = |why: &str| format!("it could not listen on its {}: {why}", port.name());
        if running.is_none_or(|running| running.may_listen_on(&listener)) {
            listener.number = 0;
        }
        let (sockets, _) = listener.bind().map_err(|refused| {
            failed(refused.warnings.last().and_then(|line| line.rsplit(": ").next()).unwrap_or("bind is empty"))
        })?;
        let address = |socket: &Listener| match socket {
            Listener::Tcp(socket) => socket.local_addr().ok().map(|address| address.ip()),
            Listener::Unix(..) => None,
        };
        for ip in sockets.iter().filter_map(address) {
            let overlaps =
                |it: IpAddr| it == ip || it.is_ipv4() == ip.is_ipv4() && (it.is_unspecified() || ip.is_unspecified());
            if let Some((other, ..)) = taken.iter().find(|it| it.1 == number && overlaps(it.2)) {
                return Err(failed(&format!("its {} is there too", other.name())));
            }
            taken.push((port, number, ip));
        }
    }
    Ok(taken.into_iter().map(|(port, number, ip)| (port, SocketAddr::new(ip, number))).collect())
}

/// Where a line is, and why it is refused unless the reason could reveal a part of it.
fn summarize_line(LineError { place, line, reason }: &LineError) -> String {
    let Some((number, text)) = line else { return reason.to_string() };
    let place = match place {
        Place::Included { path, .. } => format!("line {number} of {}", String::from_utf8_lossy(path)),
        Place::Arguments => "an argument".to_owned(),
        Place::File | Place::Stdin => format!("line {number} of the configuration file"),
    };
    let text = String::from_utf8_lossy(text).to_lowercase();
    let (name, values) = text.split_once(char::is_whitespace).unwrap_or((&text, ""));
    let name = name.trim_matches(['"', '\'']);
    let directive = directives::find(name.as_bytes());
    let is_secret = matches!(name, "user" | "role") || directive.is_some_and(|it| it.flags.sensitive);
    // An unknown word may be a password.
    let is_known = directive.is_some() || ["user", "role", "include", "rename-command"].contains(&name);
    let place = if is_known { format!("{place} ({name})") } else { place };
    let lower = reason.as_str().to_lowercase();
    let is_quoted = values.split(|c: char| !c.is_alphanumeric()).any(|word| word.len() > 3 && lower.contains(word));
    if is_secret || is_quoted { format!("{place} is invalid. {DETAILS}") } else { format!("{place}: {reason}") }
}

/// Errors in the users and in `nodes.conf` quote their lines.
fn summarize(message: &str, config: &Config) -> (Refusal, String) {
    let is_about = |topic: &str| message.starts_with(topic);
    let (kind, what) = match () {
        () if ["Group: ", "Cluster: ", "Shared configuration: "].into_iter().any(is_about) => {
            return (Refusal::State, message.to_owned());
        }
        () if is_about("member-password is refused: ") => return (Refusal::Start, message.to_owned()),
        () if is_about(&log_text::acl::aborting("")) => {
            (Refusal::Start, "the ACL file that aclfile names is missing or invalid")
        }
        () if config.cluster.enabled => {
            (Refusal::State, "the users, the cluster's settings or its state file are invalid")
        }
        () => (Refusal::Start, "the users are invalid"),
    };
    (kind, format!("{what}. {DETAILS}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flag_is_told_from_the_value_of_a_directive() {
        for (line, rest) in [
            ("--check x.conf", "x.conf"),
            ("x.conf --check --port 1", "x.conf --port 1"),
            ("--save --check", "--save"),
            ("--requirepass --check", "--requirepass --check"),
        ] {
            let mut words = Vec::from_iter(line.split(' ').map(|word| word.as_bytes().to_vec()));
            assert_eq!((take_flag(&mut words), words.join(&b' ')), (line != rest, rest.into()), "{line}");
        }
    }
}
