//! The command lines of `rubellite group`, and of the tasks that are programs of their own.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use arguments::hooks::Hooks;
use arguments::login::{LOGIN, ONE_SERVER, SENTINEL, SERVER, TLS};
use arguments::profile::Profile;
use arguments::{Arguments, Flags, Grammar, flag};
use client::Address;
use inspect::access::Access;

use super::shell::Shell;
use crate::upgrade::command::Hook;
use crate::upgrade::fleet::Fleet;
use crate::upgrade::options::within;

const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

pub enum Task {
    Wait,
    Restart,
    Replace {
        old: Address,
        new: Address,
    },
    RotatePassword {
        file: PathBuf,
    },
    /// Without a time, the lost shards of a cluster.
    Restore {
        time: Option<String>,
    },
    Switch {
        is_group_lost: bool,
    },
    Forget {
        standby: Address,
    },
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
    /// The layout file of a cluster.
    pub shards: Option<PathBuf>,
    pub profile: Option<Profile>,
    /// The profile's addresses, unless the command line has named a server.
    pub listed: Vec<Address>,
    /// Whether the task works on a named cluster too.
    pub accepts_cluster: bool,
}

impl Request {
    /// With the server, the login and the profile, and no other option.
    pub fn of(arguments: &mut Arguments) -> Result<Request, String> {
        let (access, profile) = (Access::from_arguments(arguments, REPLY_TIMEOUT)?, arguments.profile()?);
        let listed = profile.as_ref().filter(|_| !access.server.is_named).map(Profile::addresses).transpose()?;
        Ok(Request {
            access,
            apply: false,
            within: REPLY_TIMEOUT,
            shell: None,
            service: None,
            config: None,
            records: "rubellite-group".into(),
            shards: profile.as_ref().and_then(Profile::layout_file),
            profile,
            listed: listed.unwrap_or_default(),
            accepts_cluster: true,
        })
    }

    pub fn fleet(&self, addresses: &[Address]) -> Fleet {
        Fleet::of(&self.access, addresses, self.service.clone())
    }
}

/// Every task has these, so that one shell function can pass them to all.
pub const COMMON: Flags = &[
    flag!("--apply", "Carry out the plan. Without this option nothing is changed."),
    flag!("--service", "<command>", "Starts, stops or restarts a server, as RUBELLITE_ACTION says."),
    flag!("--shell", "<command>", "Runs sh on a server's host. Without it, files are changed by CONFIG REWRITE."),
    flag!(
        "--config",
        "<file>",
        "A local copy of the configuration file, which is kept up to date too (RUBELLITE_CONFIG)."
    ),
    flag!("--dir", "<directory>", "Where progress is recorded, and a restore is prepared (./rubellite-group)."),
    flag!("--within", "<seconds>", "How long a step may go without progress (300)."),
];

/// The flags with which `restore` differs for a cluster.
pub const SHARDS: Flags = &[
    flag!("--lost-shards", "Restore only the shards whose nodes are all blank, to the latest archived time."),
    flag!("--layout", "<file>", "The cluster's layout file (NAME.shards beside RUBELLITE_CONFIG)."),
];

const NEW_PASSWORD: Flags = &[flag!("--new-password-file", "<file>", "The file with the new member-password.")];

const OWN: Flags = &[
    flag!("--old", "<host:port>", "replace: the member that leaves, dead or alive."),
    flag!("--new", "<host:port>", "replace: a running, empty server with the group's configuration file."),
    flag!(
        "--to-time",
        "<time>",
        "restore: keep the writes before this time: Unix seconds, with a date and an offset, or latest."
    ),
    flag!("--group-is-lost", "switch: do without the group, and the writes that the standby lacks."),
    flag!("--standby", "<host:port>", "forget: the standby that is gone."),
];

const NOTES: &str = "\
HOST:PORT is any running server, and can be left out with RUBELLITE_CONFIG. Without that, log in with --user _member if there is a
member-password. The commands get RUBELLITE_HOST and RUBELLITE_PORT in their environment. Their defaults are the lines `service COMMAND`
and `shell COMMAND` of NAME.hooks, if RUBELLITE_CONFIG is NAME.conf.
Exit code: 0 if the result was checked, or the plan has no blocker; 1 on a blocker or a failed step; 2 on bad arguments or an
unreachable server.
";

pub const RESTART: Grammar = Grammar {
    usage: "\
Usage: rubellite restart [HOST:PORT] [--service <command>] [--apply] [options]

Restarts the servers of a group or a named cluster in turn, so that they read their files again. Each primary fails over first.
Without --service, the servers check their files and restart themselves. It prints its plan, and --apply carries it out.
",
    flags: &[COMMON, SERVER, LOGIN, TLS],
    notes: NOTES,
    operands: ONE_SERVER,
    usage_code: 2,
};

pub const ROTATE_PASSWORD: Grammar = Grammar {
    usage: "\
Usage: rubellite rotate-password [HOST:PORT] --new-password-file <file> [--apply] [options]

Changes member-password on the servers of a group or a named cluster, in their files, and in the profile. It prints its plan, and
--apply carries it out. If it is interrupted, rerun the command to resume.
",
    flags: &[NEW_PASSWORD, COMMON, SERVER, LOGIN, TLS],
    ..RESTART
};

pub const WAIT: Grammar = Grammar {
    usage: "\
Usage: rubellite wait [HOST:PORT] [--within <seconds>] [options]

Waits until a group or a named cluster is whole, so that `rubellite status` succeeds. With the address of a standby, it waits until
that is in sync.
",
    ..RESTART
};

pub const STATUS: Grammar = Grammar {
    usage: "\
Usage: rubellite status [HOST:PORT] [options]
       rubellite status [[--dir] <directory>]

Shows the role and state of each server. Without HOST:PORT it shows the deployment of RUBELLITE_CONFIG, else that of `rubellite up`,
else the local server.
",
    flags: &[
        &[flag!("--dir", "<directory>", "The directory given to `up` (default ./rubellite-topology).")],
        SERVER,
        LOGIN,
        SENTINEL,
        TLS,
    ],
    notes: "Exit code: 0 if all servers are healthy and in sync, and writes are accepted; otherwise 1.\n",
    operands: ONE_SERVER,
    usage_code: 1,
};

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
Usage: rubellite group wait HOST:PORT [options]
       rubellite group restart HOST:PORT [--service <command>] [--apply] [options]
       rubellite group replace HOST:PORT --old <host:port> --new <host:port> [--apply] [options]
       rubellite group rotate-password HOST:PORT --new-password-file <file> [--apply] [options]
       rubellite group restore HOST:PORT --to-time <time> --service <command> --shell <command> [--apply] [options]
       rubellite group switch STANDBY:PORT [--group-is-lost] [--apply] [options]
       rubellite group forget HOST:PORT --standby <host:port> [--apply] [options]

The routine tasks of a group: wait until it is whole, restart its servers in turn, replace a member, change member-password, return to
a point in time, switch to a standby, and forget one. A task prints its plan, and --apply carries it out. It stops at the first error;
rerun the command to resume. `rubellite wait`, `restart`, `rotate-password` and `restore` also work on a named cluster.

Example:
  rubellite group restore db1:6379 --to-time 2026-03-01T14:05:00Z --shell 'ssh \"$RUBELLITE_HOST\" sudo sh' --service 'ssh \"$RUBELLITE_HOST\" sudo systemctl \"$RUBELLITE_ACTION\" rubellite'
",
    flags: &[OWN, NEW_PASSWORD, COMMON, SERVER, LOGIN, SENTINEL, TLS],
    notes: NOTES,
    operands: (2, "a task and one server, from which the others are discovered"),
    usage_code: 2,
};

/// `name` is the program's, or the first operand of `rubellite group`.
pub fn read(name: &str, mut arguments: Arguments) -> Result<(Task, Request), String> {
    let is_lost_shards = arguments.unread(&SHARDS[..1]).is_some() && arguments.is_set("--lost-shards");
    let layout = if arguments.unread(SHARDS).is_some() { arguments.path("--layout")? } else { None };
    let mut need = |option| arguments.value(option).ok_or_else(|| format!("{name} needs {option}; see --help"));
    let task = match name {
        "wait" => Task::Wait,
        "restart" => Task::Restart,
        "replace" => Task::Replace { old: address(need("--old")?)?, new: address(need("--new")?)? },
        "rotate-password" => Task::RotatePassword { file: need("--new-password-file")?.into() },
        "restore" if is_lost_shards => Task::Restore { time: None },
        "restore" => Task::Restore { time: Some(need("--to-time")?.to_string_lossy().into_owned()) },
        "switch" => Task::Switch { is_group_lost: need("--group-is-lost").is_ok() },
        "forget" => Task::Forget { standby: address(need("--standby")?)? },
        _ => return Err("expected wait, restart, replace, rotate-password, restore, switch or forget".to_owned()),
    };
    if let Some(option) = arguments.unread(OWN).or(arguments.unread(NEW_PASSWORD)) {
        return Err(format!("{name}{} does not take {option}", if is_lost_shards { " --lost-shards" } else { "" }));
    }
    let (apply, within) = (arguments.is_set("--apply"), within(&mut arguments)?);
    let Hooks { service, shell } = Hooks::of(&mut arguments)?;
    let [service, shell] =
        [("--service", service), ("--shell", shell)].map(|(option, text)| text.map(|text| Hook { option, text }));
    let (config, records) = (arguments.path("--config")?, arguments.path("--dir")?);
    // A switch names the standby, which no profile lists.
    let has_default = Profile::is_set() && !matches!(task, Task::Switch { .. });
    let is_named = arguments.take_server()? && (arguments.server.is_named || !Profile::is_set());
    if !is_named && !has_default {
        return Err(format!("{name} needs HOST:PORT; see --help"));
    }
    if apply && service.is_none() && matches!(task, Task::Restore { .. }) {
        return Err(format!("{name} needs --service; see --help"));
    }
    let base = Request::of(&mut arguments)?;
    let (shell, records) = (shell.map(|hook| Shell { hook, within }), records.unwrap_or(base.records.clone()));
    let shards = layout.or(base.shards.clone());
    let accepts_cluster =
        matches!(task, Task::Wait | Task::Restart | Task::RotatePassword { .. } | Task::Restore { .. });
    Ok((task, Request { apply, within, shell, service, config, records, shards, accepts_cluster, ..base }))
}

fn address(word: OsString) -> Result<Address, String> {
    let text = word.to_str().filter(|text| config::Endpoint::parse(text).is_some());
    text.and_then(Address::parse).ok_or_else(|| format!("expected host:port, not {word:?}"))
}
