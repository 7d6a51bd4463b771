//! Finds the state files of a directory without its configuration. Files whose names are configured are known by their contents.

use std::fs;
use std::path::{Path, PathBuf};

use statefile::{ALL, NODES, NODES_PREVIOUS, POSITION, SENTINEL, SENTINEL_SAVED, StateFile};

use super::Error;

/// No `nodes.conf` or `sentinel.conf` is longer.
const LONGEST: u64 = 16 << 20;

/// The state files in a directory, and the position files in its subdirectories.
pub(super) fn state_files(directory: &Path) -> Result<Vec<(PathBuf, &'static StateFile)>, Error> {
    let mut found = Vec::new();
    for path in entries(directory)? {
        if path.is_file() {
            found.extend(recognize(&path)?.map(|file| (path, file)));
        } else if path.is_dir() && !path.ends_with("lost+found") {
            let positions = entries(&path)?.into_iter().filter(|path| has_name(path, &POSITION) && path.is_file());
            found.extend(positions.map(|path| (path, &POSITION)));
        }
    }
    Ok(found)
}

fn entries(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let paths = fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = paths.map_err(Error::of(directory))?;
    paths.sort();
    Ok(paths)
}

fn has_name(path: &Path, file: &StateFile) -> bool {
    path.file_name().is_some_and(|name| file.matches(name.as_encoded_bytes()))
}

fn recognize(path: &Path) -> Result<Option<&'static StateFile>, Error> {
    let named = ALL.iter().copied().find(|file| **file != NODES && **file != SENTINEL && has_name(path, file));
    // One of a file and its copy may be damaged, so the other one counts too.
    let either =
        |other: PathBuf, is_it: fn(&[u8]) -> bool| Ok::<_, Error>(is_it(&text(path)?) || is_it(&text(&other)?));
    Ok(match named {
        Some(file) if *file == NODES_PREVIOUS => either(path.with_extension(""), is_node_table)?.then_some(file),
        Some(file) if *file == SENTINEL_SAVED => either(path.with_extension(""), has_sentinel_id)?.then_some(file),
        Some(file) => Some(file),
        None if either(NODES_PREVIOUS.beside(path), is_node_table)? => Some(&NODES),
        None => has_sentinel_id(&text(path)?).then_some(&SENTINEL),
    })
}

/// The contents of a file, or nothing if it is missing or holds data. A stored value may look like a state file.
fn text(path: &Path) -> Result<Vec<u8>, Error> {
    if !fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() <= LONGEST) {
        return Ok(Vec::new());
    }
    let bytes = fs::read(path).map_err(Error::of(path))?;
    let is_rdb = aof::begins_with_snapshot(&bytes);
    let is_aof = bytes.windows(3).any(|bytes| bytes == b"\r\n$");
    Ok(if is_rdb || is_aof { Vec::new() } else { bytes })
}

pub(super) fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split_inclusive(|byte| *byte == b'\n')
}

fn is_node_table(text: &[u8]) -> bool {
    let begins_with_id = text.get(..40).is_some_and(|id| id.iter().all(u8::is_ascii_alphanumeric));
    begins_with_id && lines(text).any(|line| line.starts_with(b"vars "))
}

fn has_sentinel_id(text: &[u8]) -> bool {
    lines(text).any(is_sentinel_id)
}

pub(super) fn is_sentinel_id(line: &[u8]) -> bool {
    let mut words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    [&b"sentinel"[..], b"myid"].iter().all(|wanted| words.next().is_some_and(|word| word.eq_ignore_ascii_case(wanted)))
}
