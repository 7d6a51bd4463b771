//! One binary, several programs, which `programs.rs` lists.
//!
//! The name that the binary is called by chooses the program, so that the links in `bin/` make every published tutorial work as
//! typed. Under the name `rubellite`, the first argument does.
//!
//! `rubellite stand-in` is not listed: it is the process that the server shows to `ps` and `kill` in place of a save.

#![forbid(unsafe_code)]

mod links;
mod manual;
mod names;
mod programs;
mod proxy;
mod server;
mod targets;
mod usage;

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use arguments::{Arguments, Failure, Grammar, Parsed};
use runtime::stand_in;

use crate::programs::{Entry, Program};

const VERSION: &str = concat!("rubellite ", env!("CARGO_PKG_VERSION"), "\n");

/// One allocator for every program; it counts what the server's `used_memory` tells.
#[global_allocator]
static ALLOCATOR: runtime::alloc::Allocator = runtime::alloc::Allocator;

fn main() -> ExitCode {
    // `pod-init` must tell a name that does not exist from a DNS outage, which a further source would hide.
    if cfg!(target_feature = "crt-static") || std::env::args_os().nth(1).is_some_and(|word| word == "pod-init") {
        runtime::nss::use_builtin_sources();
    }
    #[cfg(target_feature = "crt-static")]
    runtime::again::link_spawn_in_directory();
    families::install();
    dispatch(&Vec::from_iter(std::env::args_os()))
}

fn dispatch(args: &[OsString]) -> ExitCode {
    if let Some((program, args)) = choose(args) {
        return run(program, &args);
    }
    let words = Vec::from_iter(args.iter().skip(1).map(|word| word.to_string_lossy()));
    match Vec::from_iter(words.iter().map(|word| &**word))[..] {
        [] => fail(&usage::overview(), 1),
        ["help", name, ..] if programs::find(name).is_some() => {
            dispatch(&[args[0].clone(), name.into(), "--help".into()])
        }
        ["-h" | "--help", ..] | ["help"] | ["help", "-h" | "--help" | "help" | "version"] => print(&usage::overview()),
        ["-v" | "--version", ..] | ["version"] => print(VERSION),
        ["version", ..] => fail("rubellite version: expected no arguments\n", 1),
        [stand_in::PROGRAM, ..] => {
            stand_in::main(words.get(1).map_or("", |title| title));
            ExitCode::SUCCESS
        }
        ["help", name, ..] | [name, ..] => match arguments::similar(name, programs::all().map(|it| it.name)) {
            Some(meant) => fail(&format!("Unknown program {name:?}. Did you mean `rubellite {meant}`?\n"), 1),
            None => fail(&format!("Unknown program {name:?}.\n\n{}", usage::overview()), 1),
        },
    }
}

/// `args` begins with the name that the binary was called by, which chooses the wording of the programs that Redis has too.
fn run(program: &Program, args: &[OsString]) -> ExitCode {
    if matches!(program.entry, Entry::Redis(_) | Entry::Own(..))
        && let Some(title) = arguments::without_passwords(std::env::args_os())
    {
        runtime::title::set(&title);
    }
    match (&program.entry, usage::request(args)) {
        (Entry::Server(_), Some(request)) => print(&usage::of_server(args, program.name, request)),
        (Entry::Directives(help, _), Some(usage::Request::Help)) => print(help),
        (Entry::Directives(..), Some(usage::Request::Version)) => print(VERSION),
        (Entry::Server(main) | Entry::Directives(_, main), None) => main(args),
        (Entry::Redis(main), _) => exit_code(main(args)),
        (Entry::Own(grammar, main), _) => run_tool(program.name, grammar, *main, &args[1..]),
    }
}

fn run_tool(
    name: &str,
    grammar: &'static Grammar,
    main: fn(Arguments) -> Result<(), Failure>,
    words: &[OsString],
) -> ExitCode {
    let result = match grammar.parse(words) {
        Ok(Parsed::Help) => return print(&grammar.help()),
        Ok(Parsed::Version) => return print(VERSION),
        Ok(Parsed::Run(arguments)) => main(*arguments),
        Err(message) => Err(Failure::Usage(message)),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure::Reported(code)) => exit_code(code),
        Err(Failure::Usage(message)) => fail(&format!("rubellite {name}: {message}\n"), grammar.usage_code),
        Err(Failure::Error(code, message)) => fail(&format!("rubellite {name}: {message}\n"), code),
    }
}

fn exit_code(code: i32) -> ExitCode {
    ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX))
}

/// A closed pipe is not an error.
fn print(text: &str) -> ExitCode {
    let _ = std::io::stdout().write_all(text.as_bytes());
    ExitCode::SUCCESS
}

fn fail(text: &str, code: i32) -> ExitCode {
    let _ = std::io::stderr().write_all(text.as_bytes());
    exit_code(code)
}

/// Which program, and its arguments with its name first.
fn choose(args: &[OsString]) -> Option<(&'static Program, Vec<OsString>)> {
    let called = Path::new(args.first()?).file_name()?.to_str()?;
    if let Some(program) = programs::of_link(called) {
        return Some((program, args.to_vec()));
    }
    let program = programs::find(args.get(1)?.to_str()?)?;
    let mut args = [&[called.into()], &args[2..]].concat();
    // The other tools take `HOST:PORT` too, and no command has such a name.
    if matches!(program.name, "cli" | "benchmark")
        && let Some(server) = args.get(1).and_then(|word| targets::endpoint(word))
    {
        let host = String::from_utf8_lossy(&server.host).into_owned();
        args.splice(1..2, ["-h", &host, "-p", &server.port.to_string()].map(OsString::from));
    }
    Some((program, args))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str, program: Option<&str>, rest: &str) {
        let words = |line: &str| -> Vec<OsString> { line.split_whitespace().map(OsString::from).collect() };
        match (choose(&words(line)), program) {
            (None, None) => (),
            (Some((found, args)), Some(program)) => assert_eq!((found.name, args), (program, words(rest)), "{line}"),
            (other, _) => panic!("{line}: {:?}", other.map(|(found, _)| found.name)),
        }
    }

    #[test]
    fn the_name_or_the_first_word_chooses() {
        check("/usr/bin/redis-cli -p 1 get k", Some("cli"), "/usr/bin/redis-cli -p 1 get k");
        check("bin/valkey-server x.conf", Some("server"), "bin/valkey-server x.conf");
        check("redis-check-aof --fix a", Some("check-aof"), "redis-check-aof --fix a");
        check("target/release/rubellite cli get server", Some("cli"), "rubellite get server");
        check("rubellite cli db1:7000 get a:1", Some("cli"), "rubellite -h db1 -p 7000 get a:1");
        check("rubellite benchmark [::1]:7000", Some("benchmark"), "rubellite -h ::1 -p 7000");
        check("redis-cli db1:7000", Some("cli"), "redis-cli db1:7000");
        check("rubellite up primary-replica", Some("up"), "rubellite primary-replica");
        check("valkey-benchmark -q", Some("benchmark"), "valkey-benchmark -q");
        check("anything sentinel s.conf", Some("sentinel"), "anything s.conf");
        check("rubellite", None, "");
        check("rubellite nonsense", None, "");
        check("redis-nonsense", None, "");
    }
}
