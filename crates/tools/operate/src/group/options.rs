//! The command line of `rubellite group`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use arguments::Action::{Switch, Value};
use arguments::{Flag, Server, Table, bytes, path};
use client::Address;
use inspect::access::Access;
use inspect::draft::{self, unknown};

use super::shell::Shell;
use crate::error::Error;
use crate::upgrade::command::Hook;
use crate::upgrade::fleet::Fleet;
use crate::upgrade::words::within;

pub enum Task {
    Wait,
    Restart,
    Replace { old: Address, new: Address },
    RotatePassword { file: PathBuf },
    Restore { time: String },
    Switch { is_group_lost: bool },
    Forget { standby: Address },
}

/// The options that every task accepts.
pub struct Request {
    pub access: Access,
    pub apply: bool,
    pub within: Duration,
    pub shell: Option<Shell>,
    service: Option<Hook>,
    /// The operator's copy of the configuration file.
    pub config: Option<PathBuf>,
    pub records: PathBuf,
}

impl Request {
    pub fn fleet(&self, addresses: &[Address]) -> Fleet {
        Fleet::of(&self.access, addresses, self.service.clone())
    }
}

pub enum Parsed {
    Run(Task, Box<Request>),
    Print(String),
}

/// The options by name. A task takes its own, so any that remain are misplaced.
type Draft = draft::Draft<BTreeMap<&'static str, OsString>>;

macro_rules! flag {
    ($name:literal, $help:literal) => {
        Flag::new(&[$name], None, $help, Switch(|draft| _ = draft.own.insert($name, OsString::new())))
    };
    ($name:literal, $argument:literal, $help:literal) => {
        Flag::new(
            &[$name],
            Some($argument),
            $help,
            Value(|draft, value| {
                draft.own.insert($name, path(value).into_os_string());
                Ok(())
            }),
        )
    };
}

const OWN: &[Flag<Draft>] = &[
    flag!("--apply", "Carry out the plan. Without this option nothing is changed."),
    flag!("--old", "<host:port>", "replace: the member that leaves, dead or alive."),
    flag!("--new", "<host:port>", "replace: a running, empty server with the group's configuration file."),
    flag!("--new-password-file", "<file>", "rotate-password: the file with the new member-password."),
    flag!(
        "--to-time",
        "<time>",
        "restore: keep the writes before this time: Unix seconds, or with a date and an offset."
    ),
    flag!("--group-is-lost", "switch: do without the group, and the writes that the standby lacks."),
    flag!("--standby", "<host:port>", "forget: the standby that is gone."),
    flag!("--service", "<command>", "Starts, stops or restarts a server, as RUBELLITE_ACTION says."),
    flag!("--shell", "<command>", "Runs sh on a server's host. Without it, files are changed by CONFIG REWRITE."),
    flag!("--config", "<file>", "A local copy of the configuration file, which is kept up to date too."),
    flag!("--dir", "<directory>", "Where progress is recorded, and a restore is prepared (./rubellite-group)."),
    flag!("--within", "<seconds>", "How long a step may go without progress (300)."),
];
const COMMON: &[Flag<Draft>] = &Draft::flags();
const SERVER: &[Flag<Draft>] = &Server::flags();
const TLS: &[Flag<Draft>] = &arguments::tls();
const TABLE: Table<Draft> =
    Table { parts: &[OWN, COMMON, SERVER, TLS], unknown, ends_with_dashes: false, claim: Draft::claim };

const BEGIN: &str = "\
Usage: rubellite group wait HOST:PORT [options]
       rubellite group restart HOST:PORT --service <command> [--apply] [options]
       rubellite group replace HOST:PORT --old <host:port> --new <host:port> [--apply] [options]
       rubellite group rotate-password HOST:PORT --new-password-file <file> [--apply] [options]
       rubellite group restore HOST:PORT --to-time <time> --service <command> --shell <command> [--apply] [options]
       rubellite group switch STANDBY:PORT [--group-is-lost] [--apply] [options]
       rubellite group forget HOST:PORT --standby <host:port> [--apply] [options]

The routine tasks of a group: wait until it is whole, restart its servers in turn, replace a member, change member-password, return to
a point in time, switch to a standby, and forget one. HOST:PORT is any running member. A task prints its plan, and --apply carries it
out. It stops at the first error; rerun the command to resume.

";

const END: &str = "
  rubellite group restore db1:6379 --to-time 2026-03-01T14:05:00Z --shell 'ssh \"$RUBELLITE_HOST\" sudo sh' --service 'ssh \"$RUBELLITE_HOST\" sudo systemctl \"$RUBELLITE_ACTION\" rubellite'

Both commands get RUBELLITE_HOST and RUBELLITE_PORT in their environment.
Log in with --user _member if there is a member-password. The password may come from REDISCLI_AUTH or VALKEYCLI_AUTH.
Exit code: 0 if the result was checked, or the plan has no blocker; 1 on a blocker or a failed step; 2 on bad arguments or an
unreachable HOST:PORT.
";

pub fn parse(words: &[OsString]) -> Result<Parsed, Error> {
    read(words).map_err(Error::Usage)
}

fn read(words: &[OsString]) -> Result<Parsed, String> {
    let name = words.first().and_then(|word| word.to_str()).filter(|word| !word.starts_with('-'));
    let (mut draft, rest) = (Draft::new(BTreeMap::new()), &words[usize::from(name.is_some())..]);
    if let Some(text) = draft.read(&TABLE, rest, [BEGIN, END], "one server is enough; the others are discovered")? {
        return Ok(Parsed::Print(text));
    }
    let (name, mut own) = (name.unwrap_or_default(), std::mem::take(&mut draft.own));
    let mut need = |option: &str| own.remove(option).ok_or_else(|| format!("{name} needs {option}; see --help"));
    let task = match name {
        "wait" => Task::Wait,
        "restart" => Task::Restart,
        "replace" => Task::Replace { old: address(need("--old")?)?, new: address(need("--new")?)? },
        "rotate-password" => Task::RotatePassword { file: need("--new-password-file")?.into() },
        "restore" => Task::Restore { time: need("--to-time")?.to_string_lossy().into_owned() },
        "switch" => Task::Switch { is_group_lost: need("--group-is-lost").is_ok() },
        "forget" => Task::Forget { standby: address(need("--standby")?)? },
        _ => return Err("expected wait, restart, replace, rotate-password, restore, switch or forget".to_owned()),
    };
    let apply = own.remove("--apply").is_some();
    let within = own.remove("--within").map_or(Ok(Duration::from_secs(300)), |value| within(bytes(&value)))?;
    let [service, shell] = ["--service", "--shell"].map(|option| own.remove(option).map(|text| Hook { option, text }));
    let config = own.remove("--config").map(PathBuf::from);
    let records = own.remove("--dir").unwrap_or_else(|| "rubellite-group".into()).into();
    if let Some(option) = own.keys().next() {
        return Err(format!("{name} does not take {option}"));
    }
    if !draft.names_server() {
        return Err(format!("{name} needs HOST:PORT; see --help"));
    }
    if apply && service.is_none() && matches!(task, Task::Restart | Task::Restore { .. }) {
        return Err(format!("{name} needs --service; see --help"));
    }
    let (access, shell) = (draft.finish(Duration::from_secs(10))?.0, shell.map(|hook| Shell { hook, within }));
    Ok(Parsed::Run(task, Box::new(Request { access, apply, within, shell, service, config, records })))
}

fn address(word: OsString) -> Result<Address, String> {
    let text = word.to_str().filter(|text| config::Endpoint::parse(text).is_some());
    text.and_then(Address::parse).ok_or_else(|| format!("expected host:port, not {:?}", word.display().to_string()))
}
