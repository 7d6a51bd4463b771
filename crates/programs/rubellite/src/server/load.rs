//! Reads the configuration for a start, or for `--check`.

use std::ffi::OsStr;
use std::fmt;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use ::sentinel::driver::state_file;
use acl::Declared;
use command::registry::{Mode as CommandMode, Registry};
use config::{CommandLine, Included, LineError, Loaded, Mode, Reason, Surroundings};
use node::users;
use platform::disk::{Disk, NOT_THERE};
use runtime::{errno, source};

use super::disk::SystemDisk;
use super::host::VERSION;
use super::{reread, sentinel, settings};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    Start,
    /// No file is created or changed.
    Check,
    /// The same for a running server, whose start has used up whatever came from a pipe.
    Restart,
}

pub(super) enum Refusal {
    /// The configuration file or standard input cannot be read.
    File(String),
    /// A restart could not read it again.
    Pipe(String),
    Line(LineError),
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::File(why) | Refusal::Pipe(why) => f.write_str(why),
            Refusal::Line(error) => f.write_str(&error.message(VERSION)),
        }
    }
}

/// Files and folders for the configuration's reader.
pub struct Files;

impl Surroundings for Files {
    fn include(&mut self, path: &[u8]) -> Result<Vec<Included>, Reason> {
        let files = source::glob(Path::new(OsStr::from_bytes(path))).map_err(|e| Reason::new(e.to_string()))?;
        let read = |path: PathBuf| match source::read(&path) {
            Ok(text) => Ok(Included { path: path.into_os_string().into_vec(), text }),
            Err(e) => Err(Reason::new(errno::text(&e))),
        };
        files.into_iter().map(read).collect()
    }

    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, Reason> {
        settings::enter(path)
    }
}

/// The same, unless the purpose rules out a file that the configuration includes.
struct FilesFor {
    purpose: Purpose,
    refusal: Result<(), Refusal>,
}

impl Surroundings for FilesFor {
    fn include(&mut self, path: &[u8]) -> Result<Vec<Included>, Reason> {
        let files = source::glob(Path::new(OsStr::from_bytes(path))).unwrap_or_default();
        let Err(refusal) = files.iter().try_for_each(|file| self.purpose.check_input(file)) else {
            return Files.include(path);
        };
        self.refusal = Err(refusal);
        Ok(Vec::new())
    }

    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, Reason> {
        Files.enter(path)
    }
}

impl Purpose {
    /// `-` is standard input.
    fn check_input(self, path: &Path) -> Result<(), Refusal> {
        let is_stream = path.metadata().is_ok_and(|it| !it.is_file() && !it.is_dir()) && path != "/dev/null";
        if self == Purpose::Restart && (is_stream || path == "-") {
            let why = "is not in a regular file, and cannot be read again";
            return Err(Refusal::Pipe(format!("its configuration from {} {why}", path.display())));
        }
        Ok(())
    }
}

/// What the texts of a configuration say.
pub(super) struct Texts {
    pub loaded: Loaded,
    pub registry: Registry,
    pub users: Vec<Declared>,
    pub file: Option<PathBuf>,
    pub flags: service::info::Arguments,
    pub reader: service::shared::ConfigReader,
    /// In a Sentinel, what its lines say.
    pub machine: Option<::sentinel::Sentinel>,
    /// What there is to say about the file.
    pub warning: Option<String>,
}

pub(super) fn load(name: &str, line: &CommandLine, mode: CommandMode, purpose: Purpose) -> Result<Texts, Refusal> {
    let is_sentinel = mode == CommandMode::Sentinel;
    let mut file = None;
    let mut text = Vec::new();
    let mut warning = None;
    if let Some(path) = &line.file {
        let path = Path::new(OsStr::from_bytes(path));
        purpose.check_input(path)?;
        let found = if is_sentinel {
            state_file::read(&SystemDisk, path).map(|found| found.map(|found| (found.text, found.warning)))
        } else {
            SystemDisk.read(path).map(|text| text.map(|text| (text, None)))
        };
        let found = found.map_err(String::from).and_then(|found| found.ok_or_else(|| NOT_THERE.to_owned()));
        (text, warning) = found
            .map_err(|why| Refusal::File(format!("Fatal error, can't open config file '{}': {why}", path.display())))?;
        file = Some(std::path::absolute(path).unwrap_or_else(|_| path.to_owned()));
    }
    if line.stdin {
        purpose.check_input(Path::new("-"))?;
    }
    let stdin = if line.stdin { source::read_stdin().map_err(|e| Refusal::File(e.to_string()))? } else { Vec::new() };
    let reader = reread::reader(name, line, &text, &stdin);
    let refused = Refusal::Line;
    let read_as = if is_sentinel { Mode::Sentinel } else { Mode::Server };
    let mut files = FilesFor { purpose, refusal: Ok(()) };
    let loaded = config::load_all(&line.texts(&text, &stdin), read_as, &mut files);
    let mut loaded = files.refusal.and(loaded.map_err(refused))?;
    loaded.started_as(name);
    let whole = |reason| refused(LineError::whole(reason));
    // A file without the directive is rewritten with it, and may be used from elsewhere then.
    loaded.config.general.dir = settings::enter(&loaded.config.general.dir).map_err(whole)?;
    purpose.check_input(Path::new(OsStr::from_bytes(&loaded.config.security.aclfile)))?;
    let check_log = if purpose == Purpose::Start { settings::check_log } else { settings::check_log_creatable };
    check_log(&loaded.config).map_err(whole)?;
    if loaded.config.proxy != Default::default() && loaded.config.cluster.name.is_none() {
        return Err(whole(Reason::new(
            "upstream and the other proxy directives are for `rubellite proxy` only".to_owned(),
        )));
    }
    let registry = settings::registry(&loaded.renames, mode).map_err(refused)?;
    let users = users::declared(&loaded.users, &loaded.config, &registry).map_err(refused)?;
    let machine = is_sentinel.then(|| sentinel::machine(&loaded)).transpose().map_err(refused)?;
    // A Sentinel rewrites its file anyway.
    if let Some(path) =
        file.as_deref().filter(|_| purpose == Purpose::Start && !is_sentinel && !loaded.superseded.is_empty())
        && let Err(why) = SystemDisk.replace(path, &config::without_superseded(&text, &loaded.superseded))
    {
        warning = Some(format!("Cannot remove a superseded password from {}: {}", path.display(), why.text));
    }
    let flags = service::info::Arguments::of(line.texts(b"", &stdin).iter().map(|(_, text)| *text));
    Ok(Texts { loaded, registry, users, file, flags, reader, machine, warning })
}
