//! How a running server has the installed binary check its next start. That may be another release, so this exchange is fixed:
//!
//! ```text
//!   server ── RUBELLITE_CHECK_RESTART=1; on standard input, lines `name "value"` ──► PATH server --check ARGUMENTS
//!          ◄─ as the last line of standard output, `rubellite-check RESULT VERSION SOURCE BUILD REASON` ──┘
//! ```
//!
//! Nothing else that the child prints is passed on, because it may quote a file.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::path::Path;
use std::process::Stdio;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use config::{Config, directives};
use node::control::Control;
use platform::disk;
use resp::inline;
use runtime::{again, errno, source};
use service::restart::{Checker, Report};

use super::listeners::{Listener, Port};

pub const FLAG: &str = "--check";
const VARIABLE: &str = "RUBELLITE_CHECK_RESTART";
const MARK: &str = "rubellite-check";
const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_OUTPUT: u64 = 16 << 20;

/// The directives that choose the data files, each with the one that must be `yes` for it to matter.
const DATA_FILES: [(&str, Option<&str>); 7] = [
    ("dir", None),
    ("dbfilename", None),
    ("appendonly", None),
    ("appenddirname", Some("appendonly")),
    ("appendfilename", Some("appendonly")),
    ("cluster-enabled", None),
    ("cluster-config-file", Some("cluster-enabled")),
];
const SOCKET: &str = "unixsocket";
const PASSWORD: &str = "member-password";

/// What the child knows of the server that has started it.
pub struct Running(BTreeMap<Vec<u8>, Vec<u8>>);

fn show(config: &Config, name: &str) -> Vec<u8> {
    directives::find(name.as_bytes()).expect("a directive").show(config)
}

impl Running {
    fn encode(control: &Control) -> Vec<u8> {
        let mut text = format!("role {}\n", if control.is_replica() { "replica" } else { "primary" }).into_bytes();
        for name in DATA_FILES.map(|(name, _)| name).into_iter().chain([SOCKET, PASSWORD]) {
            text.extend(format!("{name} ").bytes());
            inline::quote(&mut text, &show(&control.config, name));
            text.push(b'\n');
        }
        for port in Port::ALL {
            let number = port.wanted(&control.config).map_or(0, |listener| listener.number);
            text.extend(format!("\"{}\" {number}\n", port.name()).bytes());
        }
        text
    }

    /// `None` in a check that was started by hand.
    pub fn read() -> Option<Running> {
        let text = std::env::var_os(VARIABLE).map(|_| source::read_stdin().unwrap_or_default())?;
        let pair = |line| <[Vec<u8>; 2]>::try_from(inline::split_owned(line).ok()?).ok().map(Into::into);
        Some(Running(text.split(|byte| *byte == b'\n').filter_map(pair).collect()))
    }

    fn get(&self, name: &str) -> &[u8] {
        self.0.get(name.as_bytes()).map_or(&[], Vec::as_slice)
    }

    /// Release 0.8.0 reports only some of its listeners.
    pub fn may_listen_on(&self, listener: &Listener) -> bool {
        let is_reported = self.0.contains_key(listener.port.name().as_bytes());
        !is_reported || Port::ALL.iter().any(|port| self.get(port.name()) == listener.number.to_string().as_bytes())
    }

    /// Release 0.8.0 does not report its Unix socket.
    pub fn may_have_socket(&self, path: &Path) -> bool {
        self.0.get(SOCKET.as_bytes()).is_none_or(|own| disk::path(own).canonicalize().ok() == path.canonicalize().ok())
    }

    /// Fails if a start with the `next` configuration would lose this server's data, or its place among the other nodes.
    pub fn compare(&self, next: &Config) -> Result<(), String> {
        for (name, switch) in DATA_FILES {
            if switch.is_none_or(|switch| self.get(switch) == b"yes") && self.get(name) != show(next, name) {
                return Err(format!(
                    "a start would read other data files, because {name} would change. Correct the configuration, or \
                     run CONFIG REWRITE"
                ));
            }
        }
        if self.get("role") == b"primary" && next.replication.replicaof.is_some() && next.membership.is_none() {
            return Err("this primary would start as a replica, and discard its data. Run CONFIG REWRITE".to_owned());
        }
        let (present, accepted, is_space) = (self.get(PASSWORD), show(next, PASSWORD), |byte: &u8| *byte == b' ');
        if !present.is_empty() && !present.split(is_space).any(|it| accepted.split(is_space).any(|word| word == it)) {
            return Err(format!("a start would accept no present {PASSWORD}, so the node could not rejoin"));
        }
        Ok(())
    }
}

/// The child's last line.
pub fn encode(Report { result, version, source, build, reason }: &Report) -> String {
    format!("{MARK} {result} {version} {source} {build} {}", reason.replace(char::is_control, " "))
}

fn decode(output: &[u8]) -> Option<Report> {
    let output = String::from_utf8_lossy(output);
    let words = Vec::from_iter(output.lines().last()?.splitn(6, ' ').map(str::to_owned));
    let [mark, result, version, source, build, reason] = <[String; 6]>::try_from(words).ok()?;
    (mark == MARK).then_some(Report { result, version, source, build, reason })
}

/// `own` is how many of the process's last arguments are those of the server.
pub fn checker(own: usize) -> Checker {
    let mut words = Vec::from_iter(std::env::args_os());
    // In this place, a release without the flag takes it for an unknown directive before it has read any file.
    words.insert(words.len() - own, FLAG.into());
    Checker(Arc::new(move |control: &Control| {
        run(&words, &Running::encode(control)).unwrap_or_else(|why| Report {
            result: "failed".to_owned(),
            reason: format!("{} {why}", again::path().display()),
            ..Report::default()
        })
    }))
}

fn run(words: &[OsString], input: &[u8]) -> Result<Report, String> {
    let failed = |error: io::Error| format!("cannot be executed: {}", errno::text(&error));
    let mut command = again::installed(words.to_vec());
    command.env(VARIABLE, "1").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().map_err(failed)?;
    let (mut stdin, stdout) = child.stdin.take().zip(child.stdout.take()).expect("both are piped");
    let (input, (sender, receiver)) = (input.to_vec(), mpsc::channel());
    let exchange = std::thread::Builder::new().name("check".to_owned()).spawn(move || {
        let (_, mut output) = (stdin.write_all(&input), Vec::new());
        drop(stdin);
        let _ = stdout.take(MAX_OUTPUT).read_to_end(&mut output);
        let _ = sender.send(output);
    });
    let output = exchange.map(|_| receiver.recv_timeout(TIMEOUT));
    // Both fail only if it is gone.
    let _ = child.kill();
    let _ = child.wait();
    let output = output.map_err(failed)?.map_err(|_| format!("has not finished its check in {TIMEOUT:?}"))?;
    decode(&output).ok_or_else(|| format!("has given no result for {FLAG}. It may be damaged, or an older release"))
}
