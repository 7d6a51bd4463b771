//! The command line of `upgrade`.

use std::path::PathBuf;
use std::time::Duration;

use arguments::hooks::Hooks;
use arguments::login::{LOGIN, ONE_SERVER, SENTINEL, SERVER, TLS};
use arguments::profile::Profile;
use arguments::{Arguments, Flags, Grammar, flag};
use inspect::access::Access;

use super::command::Hook;
use super::directory;

#[derive(Debug)]
pub struct Request {
    pub target: Target,
    /// Do it, instead of telling what would be done.
    pub apply: bool,
    /// How long a step may go without progress.
    pub within: Duration,
    /// The current primaries are primaries again at the end.
    pub same_primaries: bool,
}

/// Whose servers these are.
#[derive(Debug)]
pub enum Target {
    /// Those that `rubellite up` started in a folder.
    Folder(PathBuf),
    /// Those that belong to a server, and the command that restarts one of them.
    Servers(Box<Access>, Option<Hook>),
}

const HOOKS: Flags = &[
    flag!(
        "--service",
        "<command>",
        "Shell command that restarts the server at RUBELLITE_HOST and RUBELLITE_PORT. Without it, each server restarts itself."
    ),
    flag!("--restart", "<command>", "The same as --service."),
    flag!("--shell", "<command>", "Accepted as by the other tasks. An upgrade edits no files."),
];

const OWN: Flags = &[
    flag!("--apply", "Carry out the plan. Without this option nothing is changed."),
    flag!("--dir", "<directory>", "The directory given to `rubellite up` (./rubellite-topology)."),
    flag!(
        "--within",
        "<seconds>",
        "How long a step may go without progress in a load, a sync or an index build (300)."
    ),
    flag!(
        "--same-primaries",
        "Fail back to the original primaries at the end. This is always done without Sentinel or Cluster."
    ),
];

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
Usage: rubellite upgrade [HOST:PORT] [--service <command>] [--apply] [options]
       rubellite upgrade [--dir <directory>] [--apply] [options]

Rolling upgrade of running Rubellite servers to this version. Sentinels and replicas are restarted first, each after the previous one is in
sync; then each primary fails over and is restarted as a replica. It prints the versions, the plan and any blockers; --apply carries out
the plan. It stops at the first error; rerun the command to resume.
",
    flags: &[OWN, HOOKS, SERVER, LOGIN, SENTINEL, TLS],
    notes: "\
Example:
  rubellite upgrade db1:6379 --service 'ssh \"$RUBELLITE_HOST\" sudo systemctl restart \"rubellite@$RUBELLITE_PORT\"'

Without HOST:PORT it upgrades the deployment of RUBELLITE_CONFIG, or else that of `rubellite up`.
The command must restart that one process. This one suits units that are named after their port. Its default is the line
`service COMMAND` of NAME.hooks, if RUBELLITE_CONFIG is NAME.conf.

An older version loads the files of this one unless they hold data types that it lacks; see docs/guide/upgrade.md.
Exit code: 0 on success, or if the plan has no blocker; 1 on a blocker or a failed step; 2 on bad arguments or an unreachable server.
",
    operands: ONE_SERVER,
    usage_code: 2,
};

/// The argument of `--within`.
pub fn within(arguments: &mut Arguments) -> Result<Duration, String> {
    Ok(Duration::from_secs(arguments.number("--within", 1..=1_000_000)?.unwrap_or(300)))
}

pub fn read(mut arguments: Arguments) -> Result<Request, String> {
    let [apply, same_primaries] = ["--apply", "--same-primaries"].map(|flag| arguments.is_set(flag));
    let (within, given) = (within(&mut arguments)?, arguments.unread(HOOKS));
    let target = match (arguments.path("--dir")?, arguments.take_server()?) {
        (Some(_), true) => return Err("give a directory or a server, not both".to_owned()),
        (None, is_named) if is_named || Profile::is_set() => {
            let service = Hooks::of(&mut arguments)?.service.map(|text| Hook { option: "--service", text });
            let hook = arguments.value("--restart").map(|text| Hook { option: "--restart", text }).or(service);
            let mut access = Access::from_arguments(&mut arguments, Duration::from_secs(10))?;
            access.server.fallback = ::arguments::Fallback::Anywhere;
            Target::Servers(Box::new(access), hook)
        }
        _ if let Some(flag) = given => return Err(format!("{flag} is for servers that are named as HOST:PORT")),
        (folder, _) => Target::Folder(folder.unwrap_or_else(|| directory::DEFAULT.into())),
    };
    Ok(Request { target, apply, within, same_primaries })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn read(line: &str) -> Result<Request, String> {
        super::read(GRAMMAR.arguments(line.split_whitespace())?)
    }

    #[test]
    fn a_folder_or_a_server() {
        assert_matches!(read("").unwrap().target, Target::Folder(path) if *path == *directory::DEFAULT);
        assert_matches!(read("--dir /d --apply").unwrap().target, Target::Folder(path) if *path == *"/d");
        let request = read("db:7000 --restart ./again --within 5 --apply").unwrap();
        assert!(matches!(request.target, Target::Servers(access, Some(command))
            if access.server.address().to_string() == "db:7000" && command.text == "./again"));
        assert_eq!(request.within, Duration::from_secs(5));
        let request = read("db:7000 --service ./again --shell sh").unwrap();
        assert_matches!(request.target, Target::Servers(_, Some(command)) if command.text == "./again");
        assert_matches!(read("-p 7000").unwrap().target, Target::Servers(_, None));
    }

    #[test]
    fn what_does_not_belong_together_is_one_line() {
        for (line, expect) in [
            ("db --dir /d", "not both"),
            ("--restart x", "HOST:PORT"),
            ("--dir /d --service x", "HOST:PORT"),
            ("a b", "expected one server"),
            ("--within 0", "from 1 to"),
            ("--nosuch", "--nosuch"),
        ] {
            assert!(read(line).unwrap_err().contains(expect), "{line}");
        }
    }
}
