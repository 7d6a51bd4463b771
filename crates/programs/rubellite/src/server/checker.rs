//! How a running server has the installed binary check its next start. That may be another release, so this exchange is fixed:
//!
//! ```text
//!   server ── RUBELLITE_CHECK_RESTART=1; on standard input, lines `name "value"…` ─► PATH server --check ARGUMENTS
//!          ◄─ as the last line of standard output, `rubellite-check RESULT VERSION SOURCE BUILD REASON` ──┘
//! ```
//!
//! The line before it is `rubellite-code CODE`, except from 0.9.0. Nothing else that the child prints is passed on, because it may quote a file.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::process::{Child, Stdio};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use node::server::Server;
use operate::refusal::Refusal;
use parking_lot::Mutex;
use runtime::{again, errno, source};
use service::restart::{self, Checker, Report};

use super::running::Running;

pub const FLAG: &str = "--check";
const VARIABLE: &str = "RUBELLITE_CHECK_RESTART";
const MARK: &str = "rubellite-check";
const CODE: &str = "rubellite-code ";
const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_OUTPUT: u64 = 16 << 20;

/// The checks that are running.
static CHILDREN: Mutex<Vec<Child>> = Mutex::new(Vec::new());

/// In a check, what the server that has started it has reported. `None` if it was started by hand.
pub fn running() -> Option<Running> {
    std::env::var_os(VARIABLE).map(|_| Running::decode(&source::read_stdin().unwrap_or_default()))
}

/// The child's last lines.
pub fn encode(Report { result, code, version, source, build, reason }: &Report) -> String {
    format!("{CODE}{code}\n{MARK} {result} {version} {source} {build} {}", reason.replace(char::is_control, " "))
}

fn decode(output: &[u8]) -> Option<Report> {
    let output = String::from_utf8_lossy(output);
    let words = Vec::from_iter(output.lines().last()?.splitn(6, ' ').map(str::to_owned));
    let [mark, result, version, source, build, reason] = <[String; 6]>::try_from(words).ok()?;
    let code = output.lines().nth_back(1).and_then(|line| line.strip_prefix(CODE)).unwrap_or_default().to_owned();
    (mark == MARK).then_some(Report { result, code, version, source, build, reason })
}

/// `own` is how many of the process's last arguments are those of the server.
pub fn checker(own: usize, server: Arc<OnceLock<&'static Server>>) -> Checker {
    let mut words = Vec::from_iter(std::env::args_os());
    // In this place, a release without the flag takes it for an unknown directive before it has read any file.
    words.insert(words.len() - own, FLAG.into());
    Checker(Arc::new(move |caller| {
        let server = server.get().expect("it runs a command");
        let failed = |kind: Refusal, reason, report| Report {
            result: "failed".to_owned(),
            code: kind.code().to_owned(),
            reason,
            ..report
        };
        match run(&words, &Running::encode(server, caller)) {
            Ok(report) if report.result != "ok" => report,
            Ok(report) => match restart::check_files(server) {
                Ok(()) => report,
                Err(why) => failed(Refusal::Data, why.to_owned(), report),
            },
            Err(why) => failed(Refusal::Start, format!("{} {why}", again::path().display()), Report::default()),
        }
    }))
}

/// Ends the running checks, and prevents others. After a restart nothing would wait for them.
pub fn close() {
    let mut children = CHILDREN.lock();
    children.drain(..).for_each(end);
    std::mem::forget(children);
}

fn end(mut child: Child) {
    // Both fail only if it is gone.
    let _ = child.kill();
    let _ = child.wait();
}

fn run(words: &[OsString], input: &[u8]) -> Result<Report, String> {
    let failed = |error: io::Error| format!("cannot be executed: {}", errno::text(&error));
    let mut command = again::installed(words.to_vec());
    command.env(VARIABLE, "1").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut children = CHILDREN.lock();
    let mut child = command.spawn().map_err(failed)?;
    let (mut stdin, stdout) = child.stdin.take().zip(child.stdout.take()).expect("both are piped");
    let id = child.id();
    children.push(child);
    drop(children);
    let (input, (sender, receiver)) = (input.to_vec(), mpsc::channel());
    let exchange = std::thread::Builder::new().name("check".to_owned()).spawn(move || {
        let (_, mut output) = (stdin.write_all(&input), Vec::new());
        drop(stdin);
        let _ = stdout.take(MAX_OUTPUT).read_to_end(&mut output);
        let _ = sender.send(output);
    });
    let output = exchange.map(|_| receiver.recv_timeout(TIMEOUT));
    CHILDREN.lock().extract_if(.., |child| child.id() == id).for_each(end);
    let output = output.map_err(failed)?.map_err(|_| format!("has not finished its check in {TIMEOUT:?}"))?;
    decode(&output).ok_or_else(|| format!("has given no result for {FLAG}. It may be damaged, or an older release"))
}
