//! The command line of `upgrade`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use arguments::Action::{Switch, Value};
use arguments::{Flag, Server, Table, path};
use inspect::access::Access;
use inspect::draft::{self, unknown};
use topology::group;

#[derive(Debug)]
pub struct Request {
    pub target: Target,
    /// Do it, instead of telling what would be done.
    pub apply: bool,
    /// How long a server may take to be back and in sync.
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
        "Do it. Without this word nothing is changed.",
        Switch(|draft| draft.own.apply = true),
    ),
    Flag::new(
        &["--dir"],
        Some("<folder>"),
        "The folder given to `rubellite up` (./rubellite-topology).",
        Value(|draft, value| {
            draft.own.folder = Some(path(value));
            Ok(())
        }),
    ),
    Flag::new(
        &["--restart"],
        Some("<command>"),
        "What restarts a server that was started otherwise. A shell runs it for each, with RUBELLITE_HOST and RUBELLITE_PORT in its \
         environment.",
        Value(|draft, value| {
            draft.own.restart = Some(path(value).into_os_string());
            Ok(())
        }),
    ),
    Flag::new(
        &["--within"],
        Some("<seconds>"),
        "How long a server may take to be back and in sync (300).",
        Value(|draft, value| {
            let seconds = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
            let seconds = seconds.filter(|seconds| (1..=1_000_000).contains(seconds));
            draft.own.within = Duration::from_secs(seconds.ok_or("--within takes seconds, from 1 on")?);
            Ok(())
        }),
    ),
    Flag::new(
        &["--same-primaries"],
        None,
        "Whoever is a primary now gets its place back. It is so anyway where neither Sentinels nor a cluster tell clients who leads.",
        Switch(|draft| draft.own.same_primaries = true),
    ),
];

const COMMON: &[Flag<Draft>] = &Draft::flags();

const TABLE: Table<Draft> =
    Table { parts: &[OWN, COMMON, SERVER, TLS], unknown, ends_with_dashes: false, claim: Draft::claim };

const BEGIN: &str = "\
Usage: rubellite upgrade [--dir <folder>] [--apply] [options]
       rubellite upgrade HOST:PORT --restart <command> [--apply] [options]

Restarts running servers of Rubellite with this program, one after the other, while clients go on. Sentinels and replicas come first, each
when the one before is in sync again; then each primary hands over, and is restarted as a replica. Tells which server runs what, what
would be done and what does not fit; with --apply it does it. Where something goes wrong it stops, and the same words go on later.

";

const END: &str = "
  rubellite upgrade db1:6379 --restart 'ssh \"$RUBELLITE_HOST\" sudo systemctl restart redis-server'

An older program opens what this one has stored as far as it knows it; docs/guide/upgrade.md tells more.
The password may also come from REDISCLI_AUTH or VALKEYCLI_AUTH in the environment.
Exit code: 0 when it is done, or could be done; 1 when something is in the way; 2 when nobody could look.
";

pub fn parse(words: &[OsString]) -> Result<Parsed, String> {
    let mut draft = Draft::new(Own {
        folder: None,
        restart: None,
        apply: false,
        within: Duration::from_secs(300),
        same_primaries: false,
    });
    if let Some(text) = draft.read(&TABLE, words, [BEGIN, END], "one server is enough, the others are found")? {
        return Ok(Parsed::Print(text));
    }
    let is_named = draft.names_server();
    draft.server()?;
    let Own { apply, within, same_primaries, .. } = draft.own;
    let target = match (draft.own.folder.take(), is_named) {
        (Some(_), true) => return Err("name a folder or a server, not both".to_owned()),
        (None, true) => {
            if apply && draft.own.restart.is_none() {
                return Err("say with --restart how a server is restarted; --help has an example".to_owned());
            }
            let (access, own) = draft.finish(Duration::from_secs(10))?;
            Target::Servers(Box::new(access), own.restart)
        }
        (_, false) if draft.own.restart.is_some() => {
            return Err("--restart is for servers that are named as HOST:PORT".to_owned());
        }
        (folder, false) => Target::Folder(folder.unwrap_or_else(|| PathBuf::from(group::FOLDER))),
    };
    Ok(Parsed::Run(Box::new(Request { target, apply, within, same_primaries })))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Request, String> {
        let words: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        match parse(&words)? {
            Parsed::Run(request) => Ok(*request),
            Parsed::Print(text) => Err(text),
        }
    }

    #[test]
    fn a_folder_or_a_server() {
        assert!(matches!(read("").unwrap().target, Target::Folder(path) if *path == *group::FOLDER));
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
            ("--within 0", "from 1 on"),
            ("--nosuch", "--nosuch"),
            ("--help", "Usage: rubellite upgrade"),
        ] {
            assert!(read(line).unwrap_err().contains(expect), "{line}");
        }
    }
}
