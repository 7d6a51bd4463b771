//! Makes the value of one directive survive a restart.
//!
//! With `--shell`, only that directive's lines change, in whichever included file they are. So the hosts' files stay equal
//! to the operator's copy, and the server need not be allowed to write them. Otherwise the server runs `CONFIG REWRITE`.

use std::path::{Path, PathBuf};

use arguments::profile::Profile;
use client::Address;
use config::member_password::written;
use config::{Config, Included, Mode, Reason, Surroundings, directives};
use discovery::Fields;
use inspect::picture::{Server, order};
use inspect::text::quote;
use inspect::text::shown;

use super::layout::Layout;
use super::options::Request;
use super::plan::ensure;
use super::shell::Shell;
use crate::config_file::{quoted, split};
use crate::error::{Error, Result};
use crate::upgrade::command::Hook;
use crate::upgrade::operation::Operation;

pub const PASSWORD: &str = "member-password";
const RELATIVE: &str =
    "A relative `include` depends on the directory in which the server was started. Make its path absolute";

/// Whether a restart would take a directive from the configuration file.
pub fn decide(server: &Server, name: &str) -> bool {
    !is_argument(server, name) && !is_argument(server, "include") && !server.info.text("config_file").is_empty()
}

fn is_argument(server: &Server, name: &str) -> bool {
    server.info.text("config_arguments").split(',').any(|it| it == name)
}

/// Fails if [`save`] could not make a directive last.
pub fn check(request: &Request, server: &Server, name: &str) -> Result<()> {
    let address = &server.address;
    ensure!(
        decide(server, name),
        "{address} does not take {name} from a configuration file, so a restart would undo the change. Move it from \
         the command line to a file first"
    );
    let Some(shell) = &request.shell else { return Ok(()) };
    let files = Files::read(shell, server)?.0;
    ensure!(!files.is_guessed, "the files of {address} cannot be edited. {RELATIVE}");
    let remedy = ". Without --shell, the server rewrites its file itself";
    files.holding(name).into_iter().try_for_each(|(path, _)| rehearse(shell, address, path, remedy))
}

/// Fails if the files, as far as they can be read, would keep a server from rejoining after a restart.
pub fn check_restart(request: &Request, server: &Server) -> Result<()> {
    let Some(shell) = request.shell.as_ref().filter(|_| decide(server, PASSWORD)) else { return Ok(()) };
    let Some(stored) = Files::read(shell, server)?.1.security.member_password else {
        // A server that has grown into a group keeps it there.
        let state = shell.read(&server.address, &format!("{}/{}", server.config.text("dir"), statefile::GROUP.name))?;
        let is_kept = !server.has_member_password() || String::from_utf8_lossy(&state).contains("\npassword ");
        ensure!(is_kept, "the files of {} have no {PASSWORD}, so it could not rejoin", server.address);
        return Ok(());
    };
    let login = request.access.server.password.as_deref();
    let has_login = stored.split(|byte| *byte == b' ').any(|password| Some(password) == login);
    ensure!(has_login, "the files of {} have another {PASSWORD}, so it could not rejoin", server.address);
    Ok(())
}

/// Stores the value that a server runs with. An empty one removes the directive.
pub fn save(request: &Request, operation: &mut Operation, at: usize, name: &str, value: &str) -> Result<()> {
    let Some(shell) = &request.shell else { return operation.send(at, &["CONFIG", "REWRITE"]) };
    let server = operation.read(at)?;
    for (path, text) in Files::read(shell, &server)?.0.holding(name) {
        shell.write(&server.address, path, edited(text, name, value))?;
    }
    let stored = Files::read(shell, &server)?.1;
    let is_stored = directives::find(name.as_bytes()).is_some_and(|it| it.show(&stored) == value.as_bytes());
    ensure!(is_stored, "the files of {} still give another {name}. Correct them", server.address);
    Ok(())
}

/// The value that a server runs with. A reading has only digests of secrets.
pub fn running(operation: &mut Operation, at: usize, name: &str) -> Result<String> {
    Ok(Fields::of_reply(&operation.fleet.ask(at, &["CONFIG", "GET", name])?).text(name).to_owned())
}

/// Sets a directive in the file of `--config`, or else in the profile if that lists one of the members. Without a value,
/// it only checks that this would work.
pub fn update_copy(request: &Request, layout: &Layout, name: &str, value: Option<&str>) -> Result<()> {
    let is_ours = |it: &&Profile| {
        !request.listed.is_empty() || it.addresses().is_ok_and(|all| all.iter().any(|it| layout.has(it)))
    };
    let of_profile = request.profile.as_ref().filter(is_ours).map(|profile| &profile.files[..]);
    let shell = Shell { hook: Hook { option: "--config", text: "sh".into() }, within: request.within };
    for path in request.config.as_ref().map(std::slice::from_ref).or(of_profile).unwrap_or_default() {
        let text = std::fs::read(path).map_err(Error::file(path))?;
        let (here, path, is_there) = (Address::tcp("localhost", 0), path.to_string_lossy(), names(&text, name));
        ensure!(is_there || request.config.is_none(), "{path} has no {name} line. Give --config the file that has it");
        match value {
            _ if !is_there => (),
            None => rehearse(&shell, &here, &path, "")?,
            Some(value) => shell.write(&here, &path, edited(&text, name, value))?,
        }
    }
    Ok(())
}

fn rehearse(shell: &Shell, at: &Address, path: &str, remedy: &str) -> Result<()> {
    let Some(reason) = shell.rehearse(at, path)? else { return Ok(()) };
    Err(Error::Check(shown(&format!("{path} on {} cannot be replaced: {reason}{remedy}", order(at).0))))
}

/// Whether a line makes the server leave the directory in which it was started.
fn changes_directory(text: &[u8]) -> bool {
    let is_here = |path: &[u8]| path == b"." || path == b"./";
    split(text).iter().any(|words| words[0].eq_ignore_ascii_case(b"dir") && !words.get(1).is_some_and(|it| is_here(it)))
}

fn names(text: &[u8], name: &str) -> bool {
    let text = text.trim_prefix("\u{feff}".as_bytes());
    split(text).iter().any(|words| directives::find(&words[0]).is_some_and(|it| it.name == name))
}

fn edited(text: &[u8], name: &str, value: &str) -> Vec<u8> {
    let words: String = match name == PASSWORD && value.contains(' ') {
        true => format!(" {}", String::from_utf8_lossy(&written(value.as_bytes()))),
        false => value.split(' ').map(|word| format!(" {}", quoted(word.as_bytes()))).collect(),
    };
    let new = if value.is_empty() { Vec::new() } else { format!("{name}{words}\n").into_bytes() };
    if !names(text, name) {
        return [text.trim_suffix(b"\n"), b"\n", &new].concat();
    }
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    lines.flat_map(|line| if names(line, name) { &new[..] } else { line }).copied().collect()
}

/// A server's configuration file and those that it includes, as they are on its host now.
struct Files<'a> {
    shell: &'a Shell,
    at: &'a Address,
    /// The directory in which the server was started.
    start: PathBuf,
    /// Where the `dir` lines so far lead from there.
    entered: PathBuf,
    /// Whether an `include` has depended on `start`.
    uses_start: bool,
    /// Whether that `start` is only presumed to be the main file's directory.
    is_guessed: bool,
    /// With their paths, the main file first.
    texts: Vec<(String, Vec<u8>)>,
}

impl<'a> Files<'a> {
    /// A server does not report where it was started. It is still there, unless it was given a `dir`.
    fn read(shell: &'a Shell, server: &'a Server) -> Result<(Files<'a>, Config)> {
        let (at, path) = (&server.address, server.info.text("config_file"));
        let text = shell.run(at, &format!("cat {}", quote(path)))?;
        let load = |start: &Path, is_guessed| {
            let (start, texts) = (start.to_owned(), vec![(path.to_owned(), text.clone())]);
            let mut files = Files { shell, at, start, entered: PathBuf::new(), uses_start: false, is_guessed, texts };
            let loaded = config::load(&text, Mode::Server, &mut files);
            (files, loaded)
        };
        let (mut files, mut loaded) = load(Path::new(server.config.text("dir")), false);
        let has_moved = is_argument(server, "dir") || files.texts.iter().any(|(_, text)| changes_directory(text));
        if files.uses_start && has_moved {
            (files, loaded) = load(Path::new(path).parent().unwrap_or(Path::new("/")), true);
        }
        // The whole message would quote the line, which may have a password.
        let loaded = loaded.map_err(|error| {
            let hint = if files.is_guessed { format!(". {RELATIVE}") } else { String::new() };
            Error::Check(shown(&format!("{at} could not start from {path}: {}{hint}", error.reason.as_str())))
        })?;
        Ok((files, loaded.config))
    }

    /// The files that have a directive, or else the main one.
    fn holding(&self, name: &str) -> Vec<&(String, Vec<u8>)> {
        let found = Vec::from_iter(self.texts.iter().filter(|(_, text)| names(text, name)));
        if found.is_empty() { vec![&self.texts[0]] } else { found }
    }
}

impl Surroundings for Files<'_> {
    fn include(&mut self, pattern: &[u8]) -> Result<Vec<Included>, Reason> {
        let pattern = self.entered.join(&*String::from_utf8_lossy(pattern));
        self.uses_start |= pattern.is_relative();
        let run = |script: String| self.shell.run(self.at, &script).map_err(|error| Reason::new(error.to_string()));
        let pattern = self.start.join(pattern).to_string_lossy().into_owned();
        let paths = run(format!("IFS= pattern={}; printf '%s\\n' $pattern", quote(&pattern)))?;
        let mut included = Vec::new();
        // The shell leaves a pattern without a match as it is.
        for path in String::from_utf8_lossy(&paths).lines().filter(|it| *it != pattern || !it.contains(['*', '?', '[']))
        {
            let text = run(format!("cat {}", quote(path)))?;
            self.texts.push((path.to_owned(), text.clone()));
            included.push(Included { path: path.into(), text });
        }
        Ok(included)
    }

    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, Reason> {
        self.entered.push(&*String::from_utf8_lossy(path));
        Ok(path.to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lines_of_the_directive_change() {
        let edit = |text: &str, name, value| String::from_utf8(edited(text.as_bytes(), name, value)).unwrap();
        assert_eq!(edit("# group x\n GROUP a b\nhz 5", "group", "a c"), "# group x\ngroup a c\nhz 5");
        assert_eq!(edit("\u{feff}slaveof a 1\nhz 5\nreplicaof b 1\n", "replicaof", ""), "hz 5\n");
        assert_eq!(edit("hz 5", PASSWORD, "a\"b c"), "hz 5\nmember-password \"a\\\"b\" \"c\"\n");
        assert_eq!(edit("hz 5", PASSWORD, "new #old"), "hz 5\nmember-password \"new\" \"#old\"\n");
    }
}
