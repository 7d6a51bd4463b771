//! Reads the configuration of a running server again, for another node that asks what its files say.

use std::ffi::OsStr;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use config::{CommandLine, Included, Mode, Reason, Surroundings};
use runtime::{errno, source};
use service::shared::ConfigReader;

/// To be called before the start enters `dir`. `text` and `stdin` are what it has read.
pub fn reader(name: &str, line: &CommandLine, text: &[u8], stdin: &[u8]) -> ConfigReader {
    let (name, line, stdin) = (name.to_owned(), line.clone(), stdin.to_vec());
    let directory = std::env::current_dir().unwrap_or_default();
    // A pipe can be read only once.
    let file = line.file.as_deref().map(|file| directory.join(OsStr::from_bytes(file))).filter(|file| file.is_file());
    let first_text = if file.is_none() { text.to_vec() } else { Vec::new() };
    ConfigReader(Box::new(move || {
        let text = file.as_deref().map_or_else(|| Ok(first_text.clone()), read).ok()?;
        let mut loaded =
            config::load_all(&line.texts(&text, &stdin), Mode::Server, &mut Directory(directory.clone())).ok()?;
        loaded.started_as(&name);
        Some(loaded)
    }))
}

/// Opening anything but a regular file could block.
fn read(path: &Path) -> Result<Vec<u8>, Reason> {
    match path.is_file() {
        true => source::read(path).map_err(|e| Reason::new(errno::text(&e))),
        false => Err(Reason::new("not a regular file".to_owned())),
    }
}

/// Resolves paths from this directory, and leaves the working directory of the process as it is.
struct Directory(PathBuf);

impl Surroundings for Directory {
    fn include(&mut self, path: &[u8]) -> Result<Vec<Included>, Reason> {
        let files = source::glob(&self.0.join(OsStr::from_bytes(path))).map_err(|e| Reason::new(e.to_string()))?;
        files
            .into_iter()
            .map(|path| Ok(Included { text: read(&path)?, path: path.into_os_string().into_vec() }))
            .collect()
    }

    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, Reason> {
        self.0.push(OsStr::from_bytes(path));
        Ok(self.0.as_os_str().as_bytes().to_vec())
    }
}
