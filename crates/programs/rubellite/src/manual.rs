//! Pages of the manual and completions for shells: `rubellite man`, `rubellite completions`.
//!
//! ```text
//!   programs.rs ────────────┐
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

use std::fs;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use arguments::{Arguments, Failure, Grammar, flag};

use crate::programs::{self, Program};
use help::Help;

/// What a program answers to `--help`. Those that have the names of Redis are called by them.
fn ask(program: &Program) -> Option<Help> {
    let name = format!("{}-{}", if program.has_redis_name() { "redis" } else { "rubellite" }, program.name);
    let itself = std::env::current_exe().ok()?;
    let asked = Command::new(itself).arg0(name).arg("--help").stdin(Stdio::null()).stderr(Stdio::null()).output();
    Some(Help::read(&String::from_utf8_lossy(&asked.ok()?.stdout)))
}

pub const MAN: Grammar = Grammar {
    usage: "\
Usage: rubellite man [program] | --dir <directory>

Prints the man page of a program, or of the configuration file (conf). To read it: rubellite man cli | man -l -
",
    flags: &[&[flag!("--dir", "<directory>", "Write all pages to man1/ and man5/ in this directory.")]],
    operands: (1, "one page name, or --dir"),
    ..Grammar::EMPTY
};

/// Runs `rubellite man`.
pub fn man(mut arguments: Arguments) -> Result<(), Failure> {
    match (arguments.path("--dir")?, arguments.operands.pop_front()) {
        (Some(folder), None) => write_all(&folder),
        (Some(_), Some(_)) => Err(MAN.expected().into()),
        (None, name) => page(name.as_ref().map(|name| name.to_string_lossy()).as_deref()).map(|text| print(&text)),
    }
}

fn page(name: Option<&str>) -> Result<String, Failure> {
    match name {
        None => Ok(roff::overview(programs::all().map(|program| (program.name, program.summary)))),
        Some("conf") => Ok(roff::configuration()),
        Some(name) => programs::find(name)
            .and_then(|program| Some(roff::program(name, program.summary, &ask(program)?)))
            .ok_or_else(|| format!("no man page for {name:?}").into()),
    }
}

fn write_all(folder: &Path) -> Result<(), Failure> {
    let general = [("man1/rubellite.1".to_owned(), None), ("man5/rubellite.conf.5".to_owned(), Some("conf"))];
    let of_programs = programs::all().map(|program| (format!("man1/rubellite-{}.1", program.name), Some(program.name)));
    for (file, name) in general.into_iter().chain(of_programs) {
        let (path, text) = (folder.join(file), page(name)?);
        let written = fs::create_dir_all(path.parent().unwrap_or(folder)).and_then(|()| fs::write(&path, text));
        written.map_err(|error| Failure::of(format_args!("cannot write {}: {error}", path.display())))?;
    }
    Ok(())
}

pub const COMPLETIONS: Grammar = Grammar {
    usage: "\
Usage: rubellite completions bash|zsh|fish

Prints a shell completion script for programs, options, server directives and CLI commands.

  bash: rubellite completions bash > ~/.local/share/bash-completion/completions/rubellite
  zsh:  rubellite completions zsh > \"${fpath[1]}/_rubellite\"
  fish: rubellite completions fish > ~/.config/fish/completions/rubellite.fish
",
    flags: &[&[flag!("--words", "<word>...", "Print the completions of the last word. The scripts call this.")]],
    operands: (1, "a shell: bash, zsh or fish"),
    ..Grammar::EMPTY
};

/// Runs `rubellite completions`.
pub fn completions(mut arguments: Arguments) -> Result<(), Failure> {
    let words = Vec::from_iter(arguments.values("--words").iter().map(|word| word.to_string_lossy().into_owned()));
    match words.is_empty() {
        true => print(complete::script(&arguments.operand()?.to_string_lossy()).ok_or(COMPLETIONS.expected())?),
        false => print(&complete::lines(&words)),
    }
    Ok(())
}

/// A closed pipe is not an error.
fn print(text: &str) {
    let _ = std::io::stdout().write_all(text.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_found_by_its_name() {
        assert_eq!(page(Some("nosuch")), Err(Failure::Usage("no man page for \"nosuch\"".to_owned())));
        assert!(page(Some("conf")).unwrap().contains(".B maxmemory"));
        assert!(page(None).unwrap().contains(".BR rubellite-cli (1)\ncommand\\-line client\n"));
    }
}
