//! A running server's configuration file, with the files that it includes.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use resp::inline;

/// Includes are followed this deep; a file may include itself.
const MAX_DEPTH: usize = 16;

/// The words of one line.
pub type Words = Vec<Vec<u8>>;

/// The lines of a configuration, with each `include` replaced by the lines of its files.
#[derive(Debug, Default)]
pub struct ConfigFile {
    pub lines: Vec<Words>,
    /// The included files that were read.
    pub included: Vec<PathBuf>,
    /// The files that could not be read, the main file among them.
    pub unreadable: Vec<PathBuf>,
}

impl ConfigFile {
    /// Reads `file`; nothing if that is empty. A relative include is looked for in `dir`, the server's working directory, and then
    /// beside the file.
    pub fn read(file: &str, dir: &Path) -> ConfigFile {
        let mut config = ConfigFile::default();
        if !file.is_empty() {
            config.add(Path::new(file), dir, 0);
        }
        config
    }

    fn add(&mut self, file: &Path, dir: &Path, depth: usize) {
        let Some(text) = std::fs::read(file).ok().filter(|_| depth <= MAX_DEPTH) else {
            return self.unreadable.push(file.to_owned());
        };
        if depth > 0 {
            self.included.push(file.to_owned());
        }
        for words in split(&text) {
            match &words[..] {
                [name, pattern] if name.eq_ignore_ascii_case(b"include") => {
                    let pattern = Path::new(OsStr::from_bytes(pattern));
                    let places = [dir, file.parent().unwrap_or(dir)];
                    let found = places.map(|place| runtime::source::glob(&place.join(pattern)).unwrap_or_default());
                    let files = found.iter().find(|files| files.iter().any(|file| file.exists())).unwrap_or(&found[0]);
                    // A cycle is reported once.
                    for file in files.iter().filter(|file| !self.unreadable.contains(file)).collect::<Vec<_>>() {
                        self.add(file, dir, depth + 1);
                    }
                }
                _ => self.lines.push(words),
            }
        }
    }

    /// The arguments of each line of a directive.
    pub fn arguments<'a>(&'a self, directive: &'a str) -> impl DoubleEndedIterator<Item = &'a [Vec<u8>]> {
        self.lines.iter().filter(|words| words[0].eq_ignore_ascii_case(directive.as_bytes())).map(|words| &words[1..])
    }
}

/// A word of a configuration file.
pub fn quoted(word: &[u8]) -> String {
    let mut text = Vec::new();
    inline::word(&mut text, word);
    String::from_utf8_lossy_owned(text)
}

/// The lines of a text that are neither empty nor comments.
pub fn split(text: &[u8]) -> Vec<Words> {
    let lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).filter(|line| !line.starts_with(b"#"));
    lines.filter_map(|line| inline::split_owned(line).ok()).filter(|words| !words.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn includes_are_followed_in_order() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
        write("main.conf", "hz 1\ninclude *.part\ninclude missing.conf\nhz 4\n");
        write("a.part", "hz 2\ninclude inner.conf\n");
        write("inner.conf", "# a comment\nhz 3\n");
        let config = ConfigFile::read(&dir.path().join("main.conf").to_string_lossy(), Path::new("/nonexistent"));
        assert_eq!(config.arguments("hz").map(|words| words[0][0]).collect::<Vec<_>>(), b"1234");
        assert_eq!((config.included.len(), config.unreadable), (2, vec![PathBuf::from("/nonexistent/missing.conf")]));
    }
}
