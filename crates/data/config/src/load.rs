//! From the text of a file to a [`Config`], line by line.
//!
//! ```text
//!   file text ─ stdin ─ options of the command line                one after another, the last wins
//!       │
//!       ▼  decode (`plaintext`), trim, drop comments, split into words
//!   directive of the table ──► set in the Config
//!   include <path or glob> ──► Surroundings::include, then the same again one level down
//!   dir <path>             ──► Surroundings::enter: later paths are relative to it
//!   user, role, rename-command, sentinel ──► handed to the caller with their line ([`Declared`])
//!   anything else          ──► error with line number, line and reason
//! ```
//!
//! The last line of a directive wins, but for those that gather: `save`, `client-output-buffer-limit`, `user`,
//! `rename-command`. The `save` lines that follow an `include` replace all earlier ones.
//! A user or a primary that an included file declares may be declared again by the file that includes it:
//! that is how CONFIG REWRITE, which writes no included file, keeps what has changed.
//!
//! Modules cannot be loaded. A `loadmodule` line for one that is built in sets the directives for its arguments. Any other,
//! and settings of modules (`name.setting`), stop the start instead of leaving a server without what its users rely on.

use crate::directives::{self, Config};
use crate::line::{self, Line, LineError, Place};
use crate::reason::{self, Reason};
use crate::secrets::{self, Secrets};
use crate::sources::{Dialect, Named, Sources};
use crate::stock::Stock;
use crate::{member_password, modules, suggest, words};
use std::collections::BTreeMap;

/// As which program the text is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Server,
    /// `sentinel` lines are handed out instead of refused; the default port is 26379.
    Sentinel,
}

/// What the loader needs from the world.
pub trait Surroundings {
    /// The files that `include` names. A glob pattern may match no file; a plain path that cannot be read is an error.
    fn include(&mut self, path: &[u8]) -> Result<Vec<Included>, Reason>;

    /// Makes `path` the working directory and returns its absolute path.
    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, Reason>;
}

/// A file that an `include` line names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Included {
    pub path: Vec<u8>,
    pub text: Vec<u8>,
}

/// How deep `include` may nest; a file that includes itself ends here.
const MAX_DEPTH: usize = 32;

/// What a text says.
#[derive(Debug, Default)]
pub struct Loaded {
    pub config: Config,
    /// `user <name> <rule> …` and `role <name> <rule> …`, in order.
    pub users: Vec<Line>,
    /// `rename-command <old> <new>`, in order.
    pub renames: Vec<Line>,
    /// `sentinel …`, in order. Empty for a server.
    pub sentinel: Vec<Line>,
    /// The numbers of the lines of the main file that were skipped, because an included password has changed.
    pub superseded: Vec<usize>,
    /// What the log is to say about words that are probably not meant.
    pub warnings: Vec<String>,
    /// The directives that a line has set.
    given: Vec<&'static str>,
}

impl Loaded {
    /// Applies the defaults that depend on the name under which the program was started.
    pub fn started_as(&mut self, program: &str) {
        let dialect = Dialect::of_program(program);
        self.config.sources.dialect = dialect;
        if !self.given.contains(&Dialect::REPORTS_REDIS) {
            self.config.general.extended_redis_compatibility = dialect == Dialect::Redis;
        }
    }
}

/// Reads the text of a configuration file over the defaults. `surroundings` are asked when a line needs them.
pub fn load(text: &[u8], mode: Mode, surroundings: &mut dyn Surroundings) -> Result<Loaded, LineError> {
    load_all(&[(Place::File, text)], mode, surroundings)
}

/// Reads several texts, one over the other.
pub fn load_all(
    texts: &[(Place, &[u8])],
    mode: Mode,
    surroundings: &mut dyn Surroundings,
) -> Result<Loaded, LineError> {
    let mut loaded = Loaded::default();
    if mode == Mode::Sentinel {
        loaded.config.network.port = 26379;
    }
    let mut loader = Loader {
        loaded,
        mode,
        surroundings,
        follows_include: false,
        included: Vec::new(),
        secrets: Secrets::default(),
        stock: Stock::default(),
        has_saved_rotation: false,
    };
    for (place, text) in texts {
        // Seeds on the command line replace those in the file, which may belong to another deployment.
        loader.loaded.given.retain(|name| *name != "upstream");
        loader.text(text, place)?;
    }
    let Loader { mut loaded, included, secrets, stock, has_saved_rotation, .. } = loader;
    loaded.config.sources = Sources::new(included, &[&loaded.users, &loaded.sentinel], secrets);
    loaded.config.sources.is_of_sentinel = mode == Mode::Sentinel;
    let unsaved = loaded.users.iter().filter(|line| matches!(line.place, Place::Arguments | Place::Stdin));
    let user_arguments =
        Vec::from_iter(unsaved.filter(|line| line.is_named("user")).map(|line| line.words[1].clone())).into();
    loaded.config.sources.named =
        Named { directives: loaded.given.clone().into(), stock: stock.into(), has_saved_rotation, user_arguments };
    if loaded.given.contains(&"cluster") {
        loaded.config.complete_named_cluster().map_err(LineError::whole)?;
    }
    if loaded.config.cluster.enabled && loaded.config.replication.replicaof.is_some() {
        return Err(LineError::whole(reason::REPLICAOF_IN_CLUSTER));
    }
    loaded
        .config
        .check_site()
        .and_then(|()| loaded.config.check_cluster_bus())
        .map_err(|(_, reason)| LineError::whole(reason))?;
    loaded.users = outermost(loaded.users, |line| line.words.iter().take(2).cloned().collect());
    loaded.sentinel = outermost(loaded.sentinel, |line| {
        let declares = line.words.get(1).is_some_and(|what| what.eq_ignore_ascii_case(b"monitor"));
        line.words.iter().take(if declares { 3 } else { usize::MAX }).cloned().collect()
    });
    // A Sentinel checks no name in a certificate. Without TLS there is nothing to ignore.
    let is_about_names = |line: &&Line| line.words[1].eq_ignore_ascii_case(b"tls-verify-hostnames");
    match loaded.sentinel.iter().rfind(is_about_names).filter(|_| loaded.config.tls.replication) {
        Some(line) if line.words.get(2).is_some_and(|value| value.eq_ignore_ascii_case(b"yes")) => {
            Err(line.refuse(reason::NO_HOSTNAME_CHECK))
        }
        _ => Ok(loaded),
    }
}

/// Leaves out the lines of included files that a file further out has, too, by what `key` says they are about.
fn outermost(lines: Vec<Line>, key: impl Fn(&Line) -> Vec<Vec<u8>>) -> Vec<Line> {
    if lines.iter().all(|line| line.place.depth() == 0) {
        return lines;
    }
    let mut least: BTreeMap<Vec<Vec<u8>>, usize> = BTreeMap::new();
    for line in &lines {
        let known = least.entry(key(line)).or_insert(usize::MAX);
        *known = line.place.depth().min(*known);
    }
    lines.into_iter().filter(|line| least.get(&key(line)) == Some(&line.place.depth())).collect()
}

struct Loader<'a> {
    loaded: Loaded,
    mode: Mode,
    surroundings: &'a mut dyn Surroundings,
    /// An `include` has ended since the last `save` line.
    follows_include: bool,
    /// What each `include` line has brought.
    included: Vec<(Vec<u8>, Vec<Included>)>,
    secrets: Secrets,
    stock: Stock,
    has_saved_rotation: bool,
}

impl Loader<'_> {
    fn text(&mut self, text: &[u8], place: &Place) -> Result<(), LineError> {
        let foreign = |why: plaintext::Foreign| LineError {
            place: place.clone(),
            line: None,
            reason: Reason::new(why.to_string()),
        };
        let text = plaintext::decode(text).map_err(foreign)?;
        let markers = secrets::markers(&text);
        for line in line::lines(&text, place) {
            let mut line = line?;
            self.loaded.warnings.extend(member_password::drop_stray_word(&mut line));
            if line.is_named("include") && line.words.len() == 2 {
                self.include(&line)?;
            } else if !markers.get(&line.number).is_some_and(|marker| self.secrets.supersede(&line, marker)) {
                self.line(&line).map_err(|why| line.refuse(why))?;
                self.secrets.note(&line);
            } else if *place == Place::File {
                self.loaded.superseded.push(line.number);
            }
        }
        Ok(())
    }

    fn include(&mut self, line: &Line) -> Result<(), LineError> {
        let depth = line.place.depth() + 1;
        if depth > MAX_DEPTH {
            return Err(line.refuse(reason::INCLUDE_TOO_DEEP));
        }
        let files = self.surroundings.include(&line.words[1]).map_err(|why| line.refuse(why))?;
        self.included.push((line.words[1].clone(), files.clone()));
        for file in files {
            self.follows_include = false;
            self.text(&file.text, &Place::Included { path: file.path.into(), depth })?;
            self.follows_include = true;
        }
        Ok(())
    }

    fn line(&mut self, line: &Line) -> Result<(), Reason> {
        let [name, values @ ..] = line.words.as_slice() else { return Ok(()) };
        if let Some(directive) = directives::find(name) {
            let again = self.loaded.given.contains(&directive.name);
            let replaces = directive.name == "save" && std::mem::take(&mut self.follows_include);
            let split;
            let values = match values {
                // Several words in one pair of quotes are what a generated command line gives.
                [value] if directive.takes_words() && value.contains(&b' ') => {
                    split = words::split(value).unwrap_or_else(|_| vec![value.clone()]);
                    &split
                }
                _ => values,
            };
            directive.setting.set(&mut self.loaded.config, values, again && !replaces)?;
            self.stock.note(directive, values);
            if directive.name == member_password::NAME {
                self.has_saved_rotation = member_password::is_saved_rotation(line);
            }
            if directive.takes_words() && !directive.flags.sensitive {
                self.loaded.warnings.extend(line.remark_warning(directive.name));
            }
            if !again {
                self.loaded.given.push(directive.name);
            }
            if directive.name == "dir" {
                let general = &mut self.loaded.config.general;
                general.dir = self.surroundings.enter(&general.dir)?;
            }
            return Ok(());
        }
        let obsolete =
            |name: &[u8]| directives::OBSOLETE.iter().any(|known| known.as_bytes().eq_ignore_ascii_case(name));
        match (name.to_ascii_lowercase().as_slice(), values.len()) {
            (name, 1) if obsolete(name) => {}
            (b"user" | b"role", 1..) => self.loaded.users.push(line.clone()),
            (b"rename-command", 2) => self.loaded.renames.push(line.clone()),
            // Alone it stands for the mode, which the caller has seen already.
            (b"sentinel", 0) => {}
            (b"sentinel", _) if self.mode == Mode::Sentinel => self.loaded.sentinel.push(line.clone()),
            (b"sentinel", _) => return Err(reason::NOT_SENTINEL),
            (b"loadmodule", 1..) => modules::load(&mut self.loaded.config, &values[0], &values[1..])?,
            (name, _) if name.contains(&b'.') => return Err(reason::NO_MODULES),
            _ => return Err(unknown(name, &line.place)),
        }
        Ok(())
    }
}

/// Why a line is refused whose name is none, with the name that was probably meant.
fn unknown(name: &[u8], place: &Place) -> Reason {
    match suggest::nearest(name).filter(|near| !near.as_bytes().eq_ignore_ascii_case(name)) {
        Some(near) => {
            let dashes = if *place == Place::Arguments { "--" } else { "" };
            Reason::new(format!("{}: did you mean '{dashes}{near}'?", reason::BAD_DIRECTIVE))
        }
        None => reason::BAD_DIRECTIVE,
    }
}

#[cfg(test)]
mod tests;
