//! The command line of `rubellite group`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use arguments::login::{LOGIN, SENTINEL, SERVER, TLS};
use arguments::{Arguments, Flags, Grammar, flag};
use client::Address;
use inspect::access::Access;

use super::shell::Shell;
use crate::upgrade::command::Hook;
use crate::upgrade::fleet::Fleet;
use crate::upgrade::options::within;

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

const OWN: Flags = &[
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

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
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
",
    flags: &[OWN, SERVER, LOGIN, SENTINEL, TLS],
    notes: "\
Example:
  rubellite group restore db1:6379 --to-time 2026-03-01T14:05:00Z --shell 'ssh \"$RUBELLITE_HOST\" sudo sh' --service 'ssh \"$RUBELLITE_HOST\" sudo systemctl \"$RUBELLITE_ACTION\" rubellite'

Both commands get RUBELLITE_HOST and RUBELLITE_PORT in their environment.
Log in with --user _member if there is a member-password.
Exit code: 0 if the result was checked, or the plan has no blocker; 1 on a blocker or a failed step; 2 on bad arguments or an
unreachable HOST:PORT.
",
    operands: (2, "a task and one server, from which the others are discovered"),
    usage_code: 2,
};

pub fn read(mut arguments: Arguments) -> Result<(Task, Request), String> {
    let name = arguments.operands.pop_front().unwrap_or_default().to_string_lossy().into_owned();
    let mut need = |option| arguments.value(option).ok_or_else(|| format!("{name} needs {option}; see --help"));
    let task = match &*name {
        "wait" => Task::Wait,
        "restart" => Task::Restart,
        "replace" => Task::Replace { old: address(need("--old")?)?, new: address(need("--new")?)? },
        "rotate-password" => Task::RotatePassword { file: need("--new-password-file")?.into() },
        "restore" => Task::Restore { time: need("--to-time")?.to_string_lossy().into_owned() },
        "switch" => Task::Switch { is_group_lost: need("--group-is-lost").is_ok() },
        "forget" => Task::Forget { standby: address(need("--standby")?)? },
        _ => return Err("expected wait, restart, replace, rotate-password, restore, switch or forget".to_owned()),
    };
    let (apply, within) = (arguments.is_set("--apply"), within(&mut arguments)?);
    let [service, shell] =
        ["--service", "--shell"].map(|option| arguments.value(option).map(|text| Hook { option, text }));
    let config = arguments.path("--config")?;
    let records = arguments.path("--dir")?.unwrap_or_else(|| "rubellite-group".into());
    if let Some(option) = arguments.unread(OWN) {
        return Err(format!("{name} does not take {option}"));
    }
    if !arguments.take_server()? {
        return Err(format!("{name} needs HOST:PORT; see --help"));
    }
    if apply && service.is_none() && matches!(task, Task::Restart | Task::Restore { .. }) {
        return Err(format!("{name} needs --service; see --help"));
    }
    let access = Access::from_arguments(&mut arguments, Duration::from_secs(10))?;
    let shell = shell.map(|hook| Shell { hook, within });
    Ok((task, Request { access, apply, within, shell, service, config, records }))
}

fn address(word: OsString) -> Result<Address, String> {
    let text = word.to_str().filter(|text| config::Endpoint::parse(text).is_some());
    text.and_then(Address::parse).ok_or_else(|| format!("expected host:port, not {word:?}"))
}
