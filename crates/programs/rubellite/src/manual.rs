//! Pages of the manual and completions for shells: `rubellite man`, `rubellite completions`.
//!
//! ```text
//!   usage.rs: the programs ─┐
//!   each program's --help ──┼─► help.rs ─┬─► roff.rs ─► rubellite-cli(1), …
//!   config: the directives ─┤            │              rubellite.conf(5)
//!   command: the commands ──┘            └─► complete.rs ─► words for bash, zsh and fish
//! ```
//!
//! Nothing here has to be kept in step with anything: a program is asked for its help by being called, so what it says there is
//! all that is written about it, and a new flag or directive is in the manual and in the shell with the same build.

mod complete;
mod help;
mod roff;

use std::ffi::OsString;
use std::fs;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::usage::USAGE;
use help::Help;

/// The programs by their names, each with what it is for.
fn programs() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = USAGE.lines().filter_map(|line| line.strip_prefix("  "));
    lines.filter_map(|line| {
        let (name, rest) = line.split_once(' ')?;
        Some((name, rest.trim_start().split(':').next()?.trim_end()))
    })
}

/// What a program answers to `--help`. Those that have the names of Redis are called by them.
fn ask(program: &str) -> Option<Help> {
    let family = ["server", "sentinel", "cli", "benchmark", "check-rdb", "check-aof"];
    let name = if family.contains(&program) { format!("redis-{program}") } else { format!("rubellite-{program}") };
    let itself = std::env::current_exe().ok()?;
    let asked = Command::new(itself).arg0(name).arg("--help").stdin(Stdio::null()).stderr(Stdio::null()).output();
    Some(Help::read(&String::from_utf8_lossy(&asked.ok()?.stdout)))
}

const MAN: &str = "\
Usage: rubellite man [program] | --dir <directory>

Prints the man page of a program, or of the configuration file (conf). To read it: rubellite man cli | man -l -

  --dir <directory>         Write all pages to man1/ and man5/ in this directory.
";

/// `rubellite man`: the exit code.
pub fn man(args: &[OsString], out: &mut dyn Write, err: &mut dyn Write) -> i32 {
    let words: Vec<&str> = args.iter().skip(1).filter_map(|word| word.to_str()).collect();
    let text = match words.as_slice() {
        ["-h" | "--help"] => MAN.to_owned(),
        ["--dir", folder] => return write_all(Path::new(folder), err),
        [] => roff::overview(programs()),
        ["conf"] => roff::configuration(),
        [name] => match programs().find(|(known, _)| known == name).and_then(|(name, what)| Some((what, ask(name)?))) {
            Some((what, help)) => roff::program(name, what, &help),
            None => return complain(err, "man", &format!("no man page for {name:?}")),
        },
        _ => return complain(err, "man", "expected one page name; see --help"),
    };
    // Who has stopped reading wants no more.
    let _ = out.write_all(text.as_bytes());
    0
}

fn write_all(folder: &Path, err: &mut dyn Write) -> i32 {
    let mut pages = vec![
        ("man1/rubellite.1".to_owned(), roff::overview(programs())),
        ("man5/rubellite.conf.5".to_owned(), roff::configuration()),
    ];
    for (name, what) in programs() {
        pages.extend(ask(name).map(|help| (format!("man1/rubellite-{name}.1"), roff::program(name, what, &help))));
    }
    for (file, text) in pages {
        let path = folder.join(file);
        let written = fs::create_dir_all(path.parent().unwrap_or(folder)).and_then(|()| fs::write(&path, text));
        if let Err(error) = written {
            return complain(err, "man", &format!("cannot write {}: {error}", path.display()));
        }
    }
    0
}

const COMPLETIONS: &str = "\
Usage: rubellite completions bash|zsh|fish

Prints a shell completion script for programs, options, server directives and CLI commands.

  bash: rubellite completions bash > ~/.local/share/bash-completion/completions/rubellite
  zsh:  rubellite completions zsh > \"${fpath[1]}/_rubellite\"
  fish: rubellite completions fish > ~/.config/fish/completions/rubellite.fish
";

/// `rubellite completions`: the exit code.
pub fn completions(args: &[OsString], out: &mut dyn Write, err: &mut dyn Write) -> i32 {
    let words: Vec<String> = args.iter().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let text = match words.first().map(String::as_str) {
        Some("-h" | "--help") => COMPLETIONS.to_owned(),
        Some("--words") => complete::lines(&words[1..]),
        Some(shell) if complete::script(shell).is_some() => complete::script(shell).unwrap_or_default().to_owned(),
        _ => return complain(err, "completions", "specify a shell: bash, zsh or fish"),
    };
    let _ = out.write_all(text.as_bytes());
    0
}

fn complain(err: &mut dyn Write, tool: &str, line: &str) -> i32 {
    // Nobody may be there to read it.
    let _ = writeln!(err, "rubellite {tool}: {line}");
    1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_program_is_known_by_its_line_in_the_usage() {
        let all: Vec<_> = programs().collect();
        assert!(
            all.contains(&("cli", "command-line client")) && all.contains(&("check-rdb", "check an RDB file")),
            "{all:?}"
        );
        assert!(all.iter().all(|(name, _)| crate::Program::of(name).is_some()), "{all:?}");
    }

    #[test]
    fn what_is_not_there_is_told() {
        let run = |words: &[&str]| {
            let args: Vec<OsString> = std::iter::once(&"rubellite").chain(words).map(OsString::from).collect();
            let (mut out, mut err) = (Vec::new(), Vec::new());
            let code = man(&args, &mut out, &mut err);
            (code, String::from_utf8(out).unwrap() + &String::from_utf8(err).unwrap())
        };
        assert_eq!(run(&["nosuch"]), (1, "rubellite man: no man page for \"nosuch\"\n".to_owned()));
        assert!(run(&["conf"]).1.contains(".B maxmemory"));
        assert!(run(&[]).1.contains(".BR rubellite-cli (1)"));
    }
}
