//! The command lines of `doctor` and `top`.

use std::ffi::OsString;
use std::time::Duration;

use arguments::Action::{Switch, Value};
use arguments::{Flag, Server, Table};

use crate::access::Access;
use crate::draft::{self, unknown};

/// What the user wants to see, and of whom.
#[derive(Debug)]
pub struct Request {
    pub access: Access,
    /// For programs instead of people.
    pub json: bool,
    /// One picture as text instead of a screen.
    pub once: bool,
    /// How often is looked.
    pub interval: Duration,
}

pub enum Parsed {
    Run(Box<Request>),
    /// Print this on standard output and leave.
    Print(String),
}

struct Own {
    json: bool,
    once: bool,
    interval: Duration,
}

type Draft = draft::Draft<Own>;

const SERVER: &[Flag<Draft>] = &Server::flags();
const TLS: &[Flag<Draft>] = &arguments::tls();

const COMMON: &[Flag<Draft>] = &Draft::flags();

const DOCTOR: &[Flag<Draft>] =
    &[Flag::new(&["--json"], None, "Print the findings as JSON.", Switch(|draft| draft.own.json = true))];

const TOP: &[Flag<Draft>] = &[
    Flag::new(&["--once"], None, "Print one sample as plain text and exit.", Switch(|draft| draft.own.once = true)),
    Flag::new(
        &["-i"],
        Some("<seconds>"),
        "Refresh interval (default 1).",
        Value(|draft, value| {
            let seconds = std::str::from_utf8(value).ok().and_then(|text| text.parse::<f64>().ok());
            let seconds = seconds.filter(|seconds| (0.1..=3600.0).contains(seconds));
            draft.own.interval = Duration::from_secs_f64(seconds.ok_or("-i takes seconds, from 0.1 to 3600")?);
            Ok(())
        }),
    ),
];

const DOCTOR_TABLE: Table<Draft> = table(&[SERVER, DOCTOR, COMMON, TLS]);
const TOP_TABLE: Table<Draft> = table(&[SERVER, TOP, COMMON, TLS]);

const fn table(parts: &'static [&'static [Flag<Draft>]]) -> Table<Draft> {
    Table { parts, unknown, ends_with_dashes: false, claim: Draft::claim }
}

const DOCTOR_HELP: &str = "\
Usage: rubellite doctor [HOST:PORT] [options]

Checks a running Redis, Valkey or Rubellite server with its replicas, Sentinels and cluster nodes, and the host if the
server is local. Reports each problem with its impact and a suggested fix. It changes nothing.

";

const DOCTOR_END: &str = "
The password may also come from REDISCLI_AUTH or VALKEYCLI_AUTH in the environment.
Exit code: 0 if no problems were found, 1 if any were, 2 if the server could not be checked.
";

const TOP_HELP: &str = "\
Usage: rubellite top [HOST:PORT] [options]

Shows live statistics of a Redis, Valkey or Rubellite server, its replicas and its cluster. Press h for help.

";

const TOP_END: &str = "
The password may also come from REDISCLI_AUTH or VALKEYCLI_AUTH in the environment.
Exit code: 0, or 2 if the server could not be queried.
";

pub fn doctor(words: &[OsString]) -> Result<Parsed, String> {
    parse(&DOCTOR_TABLE, words, [DOCTOR_HELP, DOCTOR_END], Duration::from_secs(10))
}

/// Whoever looks at the screen wants to know soon that a server hangs.
pub fn top(words: &[OsString]) -> Result<Parsed, String> {
    parse(&TOP_TABLE, words, [TOP_HELP, TOP_END], Duration::from_secs(3))
}

fn parse(table: &Table<Draft>, words: &[OsString], help: [&str; 2], patience: Duration) -> Result<Parsed, String> {
    let mut draft = Draft::new(Own { json: false, once: false, interval: Duration::from_secs(1) });
    if let Some(text) = draft.read(table, words, help, "give one server only; the others are discovered")? {
        return Ok(Parsed::Print(text));
    }
    let (access, Own { json, once, interval }) = draft.finish(patience)?;
    Ok(Parsed::Run(Box::new(Request { access, json, once, interval })))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Request, String> {
        let words: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        match doctor(&words)? {
            Parsed::Run(request) => Ok(*request),
            Parsed::Print(text) => Err(text),
        }
    }

    #[test]
    fn a_server_stands_anywhere_among_the_flags() {
        for line in ["db:7000 --json", "--json db:7000", "-h db -p 7000 --json"] {
            let request = read(line).unwrap();
            assert_eq!((request.access.server.address().to_string(), request.json), ("db:7000".to_owned(), true));
        }
        assert!(read("a b").unwrap_err().contains("give one server only"));
        assert!(read("--nosuch").unwrap_err().contains("--nosuch"));
        assert!(read("--help").unwrap_err().starts_with("Usage: rubellite doctor"));
        assert!(read("-h").unwrap_err().starts_with("Usage: rubellite doctor"));
        let rate = |word: &str| top(&["-i".into(), word.into()]).is_ok();
        assert_eq!(["0.5", "0", "x", "nan"].map(rate), [true, false, false, false]);
    }

    #[test]
    fn suggested_commands_have_no_password() {
        let request = read("-a secret --user me;x db").unwrap();
        assert_eq!(request.access.flags, " --user 'me;x' --askpass");
    }
}
