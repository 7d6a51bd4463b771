//! The programs of the binary. A row here gives a program its dispatch, its line in the help, its man page and its completions.

use std::ffi::OsString;
use std::process::ExitCode;

use arguments::{Arguments, Failure, Grammar};

use crate::server::{self, offline};
use crate::{manual, names, proxy, targets};
use Entry::{Directives, Own, Redis, Server};

pub struct Program {
    pub name: &'static str,
    pub summary: &'static str,
    pub entry: Entry,
}

/// How a program reads its arguments. Those that read their own get them with the program's name first.
pub enum Entry {
    /// A server that Redis has too. Its flags are directives.
    Server(fn(&[OsString]) -> ExitCode),
    /// A tool that Redis has too, with the same command line.
    Redis(fn(&[OsString]) -> i32),
    /// A program of our own whose flags are directives, and its help.
    Directives(&'static str, fn(&[OsString]) -> ExitCode),
    /// A tool of our own.
    Own(&'static Grammar, fn(Arguments) -> Result<(), Failure>),
}

/// By heading, in the order of the help.
pub const SECTIONS: &[(&str, &[Program])] = &[
    ("Run a server", SERVERS),
    ("Use and inspect a deployment", CLIENTS),
    ("Try a topology on this machine", LOCAL),
    ("Operate a deployment", OPERATIONS),
    ("Back up and check files", FILES),
    ("Install", INSTALLATION),
];

const SERVERS: &[Program] = &[
    row("server", "run a server", Server(server::main)),
    row("sentinel", "run a Sentinel", Server(server::sentinel_main)),
    row("proxy", "run a proxy for a cluster or Sentinels", Directives(proxy::HELP, proxy::main)),
];

const CLIENTS: &[Program] = &[
    row("cli", "command-line client", Redis(cli::main)),
    row("benchmark", "benchmark a server", Redis(benchmark::main)),
    row("status", "show each server's role and state", Own(&operate::STATUS, targets::status)),
    row("doctor", "diagnose a deployment", Own(&inspect::DOCTOR, doctor)),
    row("compare", "check that all copies hold the same data", Own(&operate::COMPARE, operate::compare_main)),
    row("top", "show live statistics", Own(&inspect::TOP, inspect::top_main)),
    row("console", "serve the web console", Own(&console::GRAMMAR, console::main)),
];

const LOCAL: &[Program] = &[
    row("up", "start a local group, cluster or other topology", Own(&topology::UP, topology::up_main)),
    row("down", "stop a local topology", Own(&topology::DOWN, topology::down_main)),
];

const OPERATIONS: &[Program] = &[
    row("group", "run a group's routine tasks", Own(&operate::GROUP, |it| operate::group_main(it, BACKUPS))),
    row("cluster", "form or change a cluster", Own(&operate::CLUSTER, operate::cluster_main)),
    row("wait", "wait until a group or cluster is whole", Own(&operate::WAIT, |it| task("wait", it))),
    row("restart", "restart the servers in turn", Own(&operate::RESTART, |it| task("restart", it))),
    row("rotate-password", "change member-password", Own(&operate::ROTATE_PASSWORD, |it| task("rotate-password", it))),
    row("upgrade", "upgrade running servers", Own(&operate::UPGRADE, upgrade)),
    row("move", "move in from a running Redis or Valkey", Own(&operate::MOVE, operate::move_main)),
    row("adopt", "replace a Redis or Valkey at its address", Own(&adopt::GRAMMAR, adopt::main)),
    row("certificates", "create TLS certificates", Own(&certificates::GRAMMAR, certificates::main)),
    row("pod-init", "prepare an operator's pod", Own(&pod_init::GRAMMAR, |it| pod_init::main(it, offline))),
];

const FILES: &[Program] = &[
    row("restore", "restore to a point in time", Own(&targets::RESTORE, |it| targets::restore(it, BACKUPS))),
    row("archive", "list or verify backups", Own(&backup::ARCHIVE, |it| backup::archive_main(it, offline))),
    row("check-rdb", "check an RDB file", Redis(check::rdb_main)),
    row("check-aof", "check or repair an AOF", Redis(check::aof_main)),
    row("reset-identity", "give a copied directory a new identity", Own(&identity::GRAMMAR, identity::main)),
];

const INSTALLATION: &[Program] = &[
    row("link", "create links named redis-server, valkey-cli and so on", Own(&names::GRAMMAR, names::link)),
    row("man", "print a man page", Own(&manual::MAN, manual::man)),
    row("completions", "print shell completions", Own(&manual::COMPLETIONS, manual::completions)),
];

const BACKUPS: operate::Backups = operate::Backups {
    past_time: backup::past_time,
    restore: |url, time, addresses, directory| {
        backup::restore_all(url, time, addresses, directory, offline).map_err(|error| error.to_string())
    },
    last_owners: |url, slots| backup::last_owners(url, slots).map_err(|error| error.to_string()),
    restore_lost: |url, id, directory| {
        backup::restore_lost_shard(url, id, directory, offline).map_err(|error| error.to_string())
    },
    last_uploads: backup::last_uploads,
};

fn task(name: &str, arguments: Arguments) -> Result<(), Failure> {
    operate::task_main(name, arguments, BACKUPS)
}

fn doctor(arguments: Arguments) -> Result<(), Failure> {
    inspect::doctor_main(arguments, |path| {
        let servers = topology::open_directory(path).and_then(|directory| directory.servers());
        Ok(servers.map_err(|error| error.to_string())?.into_iter().map(|(_, access)| access).collect())
    })
}

fn upgrade(arguments: Arguments) -> Result<(), Failure> {
    operate::upgrade_main(arguments, env!("RUBELLITE_SOURCE_ID"), topology::open_directory)
}

const fn row(name: &'static str, summary: &'static str, entry: Entry) -> Program {
    Program { name, summary, entry }
}

pub fn all() -> impl Iterator<Item = &'static Program> {
    SECTIONS.iter().flat_map(|(_, programs)| *programs)
}

pub fn find(name: &str) -> Option<&'static Program> {
    all().find(|program| program.name == name)
}

/// The program that a link with this file name runs.
pub fn of_link(name: &str) -> Option<&'static Program> {
    ["redis-", "valkey-", "rubellite-"].iter().find_map(|family| find(name.strip_prefix(family)?))
}

impl Program {
    pub fn has_redis_name(&self) -> bool {
        matches!(self.entry, Server(_) | Redis(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use arguments::{Action, Parsed, login};

    fn grammars() -> impl Iterator<Item = (&'static str, &'static Grammar)> {
        all().filter_map(
            |program| if let Own(grammar, _) = program.entry { Some((program.name, grammar)) } else { None },
        )
    }

    fn names(flags: &[arguments::Flags]) -> Vec<&'static str> {
        flags.iter().copied().flatten().flat_map(|flag| flag.names.iter().copied()).collect()
    }

    #[test]
    fn each_program_and_each_flag_is_declared_once() {
        for program in all() {
            assert_eq!(all().filter(|other| other.name == program.name).count(), 1, "{}", program.name);
        }
        for (name, grammar) in grammars() {
            assert!(grammar.usage.starts_with(&format!("Usage: rubellite {name} ")), "{name}");
            let flags = names(grammar.flags);
            for flag in &flags {
                assert_eq!(flags.iter().filter(|other| *other == flag).count(), 1, "{name} {flag}");
            }
        }
    }

    #[test]
    fn every_flag_takes_its_value_after_an_equals_sign() {
        for (name, grammar) in grammars() {
            for flag in grammar.flags.iter().copied().flatten() {
                let value = if flag.names == ["-u"] { "redis://db" } else { "1" };
                let mut words = vec![OsString::from(format!("{}={value}", flag.names[0]))];
                words.extend(flag.argument.unwrap_or_default().split(' ').skip(1).map(OsString::from));
                let is_accepted = matches!(grammar.parse(&words), Ok(Parsed::Run(_)));
                assert_eq!(is_accepted, !matches!(flag.action, Action::Switch(_)), "{name} {words:?}");
            }
        }
    }

    #[test]
    fn a_tool_that_connects_has_all_login_flags() {
        let connecting = Vec::from_iter(grammars().filter(|(_, grammar)| names(grammar.flags).contains(&"--user")));
        assert!(["console", "restore"].iter().all(|tool| connecting.iter().any(|(name, _)| name == tool)));
        for (name, grammar) in connecting {
            let flags = names(grammar.flags);
            assert!(names(&[login::LOGIN, login::TLS]).iter().all(|flag| flags.contains(flag)), "{name}");
        }
    }
}
