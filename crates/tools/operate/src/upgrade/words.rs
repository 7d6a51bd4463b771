//! The command line of `upgrade`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use arguments::Action::{Switch, Value};
use arguments::{Flag, Server, Table, path};
use inspect::access::Access;
use inspect::draft::{self, unknown};

use super::directory;
use crate::error::{Error, Result};

#[derive(Debug)]
pub struct Request {
    pub target: Target,
    /// Do it, instead of telling what would be done.
    pub apply: bool,
    /// How long a step may go without progress.
    pub within: Duration,
    /// Whoever is a primary now is one in the end.
    pub same_primaries: bool,
}

/// Whose servers these are.
#[derive(Debug)]
pub enum Target {
    /// Those that `rubellite up` started in a folder.
    Folder(PathBuf),
    /// Those that belong to a server, and the command that restarts one of them.
    Servers(Box<Access>, Option<OsString>),
}

#[derive(Debug)]
pub enum Parsed {
    Run(Box<Request>),
    /// Print this on standard output and leave.
    Print(String),
}

struct Own {
    folder: Option<PathBuf>,
    restart: Option<OsString>,
    apply: bool,
    within: Duration,
    same_primaries: bool,
}

type Draft = draft::Draft<Own>;

const SERVER: &[Flag<Draft>] = &Server::flags();
const TLS: &[Flag<Draft>] = &arguments::tls();

const OWN: &[Flag<Draft>] = &[
    Flag::new(
        &["--apply"],
        None,
        "Carry out the plan. Without this option nothing is changed.",
        Switch(|draft| draft.own.apply = true),
    ),
    Flag::new(
        &["--dir"],
        Some("<directory>"),
        "The directory given to `rubellite up` (./rubellite-topology).",
        Value(|draft, value| {
            draft.own.folder = Some(path(value));
            Ok(())
        }),
    ),
    Flag::new(
        &["--restart"],
        Some("<command>"),
        "Shell command that restarts one server. It is run for each server, with RUBELLITE_HOST and RUBELLITE_PORT in its \
         environment.",
        Value(|draft, value| {
            draft.own.restart = Some(path(value).into_os_string());
            Ok(())
        }),
    ),
    Flag::new(
        &["--within"],
        Some("<seconds>"),
        "How long a step may go without progress in a load, a sync or an index build (300).",
        Value(|draft, value| {
            draft.own.within = within(value)?;
            Ok(())
        }),
    ),
    Flag::new(
        &["--same-primaries"],
        None,
        "Fail back to the original primaries at the end. This is always done without Sentinel or Cluster.",
        Switch(|draft| draft.own.same_primaries = true),
    ),
];

const COMMON: &[Flag<Draft>] = &Draft::flags();

const TABLE: Table<Draft> =
    Table { parts: &[OWN, COMMON, SERVER, TLS], unknown, ends_with_dashes: false, claim: Draft::claim };

const BEGIN: &str = "\
Usage: rubellite upgrade [--dir <directory>] [--apply] [options]
       rubellite upgrade HOST:PORT --restart <command> [--apply] [options]

Rolling upgrade of running Rubellite servers to this version. Sentinels and replicas are restarted first, each after the previous one is in
sync; then each primary fails over and is restarted as a replica. It prints the versions, the plan and any blockers; --apply carries out
the plan. It stops at the first error; rerun the command to resume.

";

const END: &str = "
  rubellite upgrade db1:6379 --restart 'ssh \"$RUBELLITE_HOST\" sudo systemctl restart \"rubellite@$RUBELLITE_PORT\"'

The command must restart that one process. This one suits units that are named after their port.

An older version loads the files of this one unless they hold data types that it lacks; see docs/guide/upgrade.md.
The password may also come from REDISCLI_AUTH or VALKEYCLI_AUTH in the environment.
Exit code: 0 on success, or if the plan has no blocker; 1 on a blocker or a failed step; 2 on bad arguments or an unreachable server.
";

/// The argument of `--within`.
pub fn within(value: &[u8]) -> Result<Duration, &'static str> {
    let seconds = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
    let seconds = seconds.filter(|seconds| (1..=1_000_000).contains(seconds));
    seconds.map(Duration::from_secs).ok_or("--within takes a number of seconds, at least 1")
}

pub fn parse(words: &[OsString]) -> Result<Parsed> {
    let mut draft = Draft::new(Own {
        folder: None,
        restart: None,
        apply: false,
        within: Duration::from_secs(300),
        same_primaries: false,
    });
    if let Some(text) = draft
        .read(&TABLE, words, [BEGIN, END], "one server is enough; the others are discovered")
        .map_err(Error::Usage)?
    {
        return Ok(Parsed::Print(text));
    }
    let is_named = draft.names_server();
    draft.server().map_err(Error::Usage)?;
    let Own { apply, within, same_primaries, .. } = draft.own;
    let target = match (draft.own.folder.take(), is_named) {
        (Some(_), true) => return Err(Error::Usage("give a directory or a server, not both".to_owned())),
        (None, true) => {
            if apply && draft.own.restart.is_none() {
                return Err(Error::Usage("--apply needs --restart <command>; see --help for an example".to_owned()));
            }
            let (access, own) = draft.finish(Duration::from_secs(10)).map_err(Error::Usage)?;
            Target::Servers(Box::new(access), own.restart)
        }
        (_, false) if draft.own.restart.is_some() => {
            return Err(Error::Usage("--restart is for servers that are named as HOST:PORT".to_owned()));
        }
        (folder, false) => Target::Folder(folder.unwrap_or_else(|| PathBuf::from(directory::DEFAULT))),
    };
    Ok(Parsed::Run(Box::new(Request { target, apply, within, same_primaries })))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Request> {
        let words: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        match parse(&words)? {
            Parsed::Run(request) => Ok(*request),
            Parsed::Print(text) => Err(Error::Usage(text)),
        }
    }

    #[test]
    fn a_folder_or_a_server() {
        assert!(matches!(read("").unwrap().target, Target::Folder(path) if *path == *directory::DEFAULT));
        assert!(matches!(read("--dir /d --apply").unwrap().target, Target::Folder(path) if *path == *"/d"));
        let request = read("db:7000 --restart ./again --within 5 --apply").unwrap();
        assert!(matches!(request.target, Target::Servers(access, Some(command))
            if access.server.address().to_string() == "db:7000" && command == "./again"));
        assert_eq!(request.within, Duration::from_secs(5));
        assert!(matches!(read("-p 7000").unwrap().target, Target::Servers(_, None)));
    }

    #[test]
    fn what_does_not_belong_together_is_one_line() {
        for (line, expect) in [
            ("db --apply", "--restart"),
            ("db --dir /d", "not both"),
            ("--restart x", "HOST:PORT"),
            ("a b", "one server is enough"),
            ("--within 0", "at least 1"),
            ("--nosuch", "--nosuch"),
            ("--help", "Usage: rubellite upgrade"),
        ] {
            assert!(read(line).unwrap_err().to_string().contains(expect), "{line}");
        }
    }
}
