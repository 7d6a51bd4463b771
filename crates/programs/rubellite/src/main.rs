//! One binary, several programs.
//!
//! ```text
//!   redis-server  valkey-server     rubellite server       the server
//!   redis-cli     valkey-cli        rubellite cli          the client
//!   redis-benchmark                 rubellite benchmark    the load generator
//!   redis-sentinel                  rubellite sentinel     who watches servers, and replaces the dead
//!                                   rubellite proxy        one address in front of a cluster or a Sentinel group
//!                                   rubellite up, status, down    several servers at once
//!                                   rubellite adopt        takes over a running Redis or Valkey
//!                                   rubellite upgrade      gives running servers a new version
//!                                   rubellite group        the routine tasks of a group
//!                                   rubellite cluster      makes a cluster match a layout
//!                                   rubellite restore, archive    point-in-time restore, and what an archive holds
//!                                   rubellite reset-identity      a new identity for a copied directory
//!                                   rubellite certificates a CA, and TLS certificates for hosts
//!                                   rubellite pod-init     the init container of the operator's pods
//!                                   rubellite console      all this in a browser
//!                                   rubellite doctor, top  what is wrong with a running server, and what it does
//!                                   rubellite man, completions    pages of the manual, and what the Tab key knows
//!                                   rubellite link         the names above, as links
//! ```
//!
//! And one that nobody calls: `rubellite stand-in` is what the server shows to `ps` and `kill` in place of a save.
//!
//! The name it is called by chooses the program, so that links in `bin/` make every published
//! tutorial work as typed; called `rubellite`, the first argument does. A program gets the rest of
//! the arguments unchanged, its own name first, which also chooses its vocabulary.

#![forbid(unsafe_code)]

mod links;
mod manual;
mod names;
mod proxy;
mod server;
mod usage;

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use runtime::stand_in;

use crate::usage::USAGE;

const VERSION: &str = concat!("rubellite ", env!("CARGO_PKG_VERSION"), "\n");

const BACKUPS: operate::Backups = operate::Backups {
    past_time: backup::past_time,
    restore: |url, time, directory| {
        backup::restore_shard(url, Some(time), 0, &[], directory, server::offline).map_err(|error| error.to_string())
    },
    last_uploads: |url| {
        let store = archive_store::open(url).map_err(|error| error.to_string())?;
        let shards = archive::catalog::Catalog::read(&*store).map_err(|error| error.to_string())?.shards;
        let histories = shards.values().flat_map(|shard| shard.histories.values());
        Ok(histories.filter_map(|history| history.logs.iter().map(|(log, _)| log.until).max()).collect())
    },
};

/// One allocator for every program; it counts what the server's `used_memory` tells.
#[global_allocator]
static ALLOCATOR: runtime::alloc::Allocator = runtime::alloc::Allocator;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Program {
    Server,
    Sentinel,
    Proxy,
    Cli,
    Benchmark,
    CheckRdb,
    CheckAof,
    Up,
    Status,
    Down,
    Adopt,
    Upgrade,
    Group,
    Cluster,
    Restore,
    Archive,
    ResetIdentity,
    Certificates,
    PodInit,
    Console,
    Doctor,
    Top,
    Man,
    Completions,
    Link,
    StandIn,
}

impl Program {
    /// Whether Redis has this program too. These print their version in Redis' format.
    fn has_redis_name(self) -> bool {
        use Program::{Benchmark, CheckAof, CheckRdb, Cli, Sentinel, Server};
        matches!(self, Server | Sentinel | Cli | Benchmark | CheckRdb | CheckAof)
    }

    /// By its name without the family's prefix.
    fn of(name: &str) -> Option<Program> {
        Some(match name {
            "server" => Program::Server,
            "sentinel" => Program::Sentinel,
            "proxy" => Program::Proxy,
            "cli" => Program::Cli,
            "benchmark" => Program::Benchmark,
            "check-rdb" => Program::CheckRdb,
            "check-aof" => Program::CheckAof,
            "up" => Program::Up,
            "status" => Program::Status,
            "down" => Program::Down,
            "adopt" => Program::Adopt,
            "upgrade" => Program::Upgrade,
            "group" => Program::Group,
            "cluster" => Program::Cluster,
            "restore" => Program::Restore,
            "archive" => Program::Archive,
            "reset-identity" => Program::ResetIdentity,
            "certificates" => Program::Certificates,
            "pod-init" => Program::PodInit,
            "console" => Program::Console,
            "doctor" => Program::Doctor,
            "top" => Program::Top,
            "man" => Program::Man,
            "completions" => Program::Completions,
            "link" => Program::Link,
            stand_in::PROGRAM => Program::StandIn,
            _ => return None,
        })
    }
}

fn main() -> ExitCode {
    families::install();
    let args: Vec<OsString> = std::env::args_os().collect();
    let Some((program, args)) = choose(&args) else {
        let asked_for_help = matches!(args.get(1).and_then(|word| word.to_str()), Some("-h" | "--help" | "help"));
        if asked_for_help {
            return tell(std::io::stdout(), USAGE, ExitCode::SUCCESS);
        }
        if matches!(args.get(1).and_then(|word| word.to_str()), Some("-v" | "--version")) {
            return tell(std::io::stdout(), VERSION, ExitCode::SUCCESS);
        }
        let complaint = match args.get(1) {
            Some(word) => format!("Unknown program {:?}.\n\n{USAGE}", word.display().to_string()),
            None => USAGE.to_owned(),
        };
        return tell(std::io::stderr(), &complaint, ExitCode::FAILURE);
    };
    if matches!(program, Program::Server | Program::Sentinel)
        && let Some(text) = usage::of_server(&args, program == Program::Sentinel, env!("CARGO_PKG_VERSION"))
    {
        return tell(std::io::stdout(), &text, ExitCode::SUCCESS);
    }
    if !program.has_redis_name() && args.get(1).is_some_and(|word| word == "--version") {
        return tell(std::io::stdout(), VERSION, ExitCode::SUCCESS);
    }
    let code = match program {
        Program::Cli => cli::main(&args),
        Program::Server => return server::main(&args),
        Program::Sentinel => return server::sentinel_main(&args),
        Program::Proxy => return proxy::main(&args),
        Program::Benchmark => benchmark::main(&args),
        Program::CheckRdb => check::rdb_main(&args),
        Program::CheckAof => check::aof_main(&args),
        Program::Up => topology::up_main(&args),
        Program::Status => topology::status_main(&args),
        Program::Down => topology::down_main(&args),
        Program::Adopt => adopt::main(&args),
        Program::Upgrade => operate::upgrade_main(&args, env!("RUBELLITE_SOURCE_ID"), topology::open_directory),
        Program::Group => operate::group_main(&args, BACKUPS),
        Program::Cluster => operate::cluster_main(&args),
        Program::Restore => backup::restore_main(&args, server::offline),
        Program::Archive => backup::archive_main(&args, server::offline),
        Program::ResetIdentity => identity::main(&args),
        Program::Certificates => certificates::main(&args),
        Program::PodInit => pod_init::main(&args, server::offline),
        Program::Console => console::main(&args),
        Program::Doctor => inspect::doctor_main(&args),
        Program::Top => inspect::top_main(&args),
        Program::Man => manual::man(&args, &mut std::io::stdout(), &mut std::io::stderr()),
        Program::Completions => manual::completions(&args, &mut std::io::stdout(), &mut std::io::stderr()),
        Program::Link => {
            let folder = args.get(1).map(Path::new);
            return ExitCode::from(names::link(folder, &mut std::io::stdout(), &mut std::io::stderr()));
        }
        Program::StandIn => {
            stand_in::main(&args.get(1).map(|title| title.to_string_lossy()).unwrap_or_default());
            0
        }
    };
    ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX))
}

/// Writes a text, which nobody may be there to read.
fn tell(mut out: impl Write, text: &str, code: ExitCode) -> ExitCode {
    let _ = out.write_all(text.as_bytes());
    code
}

/// Which program, and its arguments with its name first.
fn choose(args: &[OsString]) -> Option<(Program, Vec<OsString>)> {
    let called = Path::new(args.first()?).file_name()?.to_str()?;
    for family in ["redis-", "valkey-", "rubellite-"] {
        if let Some(program) = called.strip_prefix(family).and_then(Program::of) {
            return Some((program, args.to_vec()));
        }
    }
    let program = Program::of(args.get(1)?.to_str()?)?;
    let name = [OsString::from(called)];
    Some((program, name.into_iter().chain(args[2..].iter().cloned()).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str, program: Option<Program>, rest: &str) {
        let words = |line: &str| -> Vec<OsString> { line.split_whitespace().map(OsString::from).collect() };
        match (choose(&words(line)), program) {
            (None, None) => (),
            (Some((found, args)), Some(program)) => assert_eq!((found, args), (program, words(rest)), "{line}"),
            (other, _) => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn the_name_or_the_first_word_chooses() {
        check("/usr/bin/redis-cli -p 1 get k", Some(Program::Cli), "/usr/bin/redis-cli -p 1 get k");
        check("bin/valkey-server x.conf", Some(Program::Server), "bin/valkey-server x.conf");
        check("redis-check-aof --fix a", Some(Program::CheckAof), "redis-check-aof --fix a");
        check("target/release/rubellite cli get server", Some(Program::Cli), "rubellite get server");
        check("rubellite up primary-replica", Some(Program::Up), "rubellite primary-replica");
        check("valkey-benchmark -q", Some(Program::Benchmark), "valkey-benchmark -q");
        check("anything sentinel s.conf", Some(Program::Sentinel), "anything s.conf");
        check("rubellite", None, "");
        check("rubellite nonsense", None, "");
        check("redis-nonsense", None, "");
    }
}
