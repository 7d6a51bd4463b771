//! Half-written files of processes that were killed.
//!
//! Question: whose is a temporary file? A process that is killed in the middle of a save leaves one as large as its data, and the next
//! one another. Whoever writes one has it locked, which ends with the process; so one that nobody has locked is nobody's, also
//! where several containers share a folder and each calls itself process 1.

use std::fs::File;
use std::path::Path;

use super::deletion::UNPLACED;

/// Tells others that the file is being written. Where there are no locks, none is free either.
pub(super) fn claim(file: &File) {
    let _ = file.try_lock();
}

/// How old an empty file must be. A file is locked after its creation, and before its first write.
const QUIET: std::time::Duration = std::time::Duration::from_secs(10);

/// Removes what killed processes have left in a directory, and returns the number of files and their bytes. It also completes a
/// rename that has deleted its target.
pub fn remove_leftovers(folder: &Path) -> (usize, u64) {
    let (mut files, mut bytes) = (0, 0);
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let (path, target) = (entry.path(), entry.path().with_extension(""));
        if path.extension().is_some_and(|it| it == UNPLACED)
            && !target.exists()
            && super::rename(&path, &target).is_ok()
        {
            crate::log::warning(format!("Restored {} from {}", target.display(), path.display()));
        }
        if !entry.file_name().to_str().is_some_and(is_ours) {
            continue;
        }
        let Some(facts) = entry.metadata().ok().filter(std::fs::Metadata::is_file) else { continue };
        let is_quiet = facts.modified().ok().and_then(|at| at.elapsed().ok()).is_some_and(|age| age >= QUIET);
        let is_free = || File::open(entry.path()).is_ok_and(|file| file.try_lock().is_ok());
        if (is_quiet || facts.len() > 0) && is_free() && super::remove(&entry.path()).is_ok() {
            (files, bytes) = (files + 1, bytes + facts.len());
        }
    }
    (files, bytes)
}

/// `temp-<process>-<number>`, with or without an extension: no other program names its files so.
fn is_ours(name: &str) -> bool {
    let stem = name.split_once('.').map_or(name, |(stem, _)| stem);
    let numbers = stem.strip_prefix("temp-").and_then(|rest| rest.split_once('-'));
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    numbers.is_some_and(|(process, number)| is_number(process) && is_number(number))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn only_what_nobody_writes_any_more_is_removed() {
        let folder = tempfile::tempdir().unwrap();
        let make = |name: &str, age: u64| {
            let file = File::create(folder.path().join(name)).unwrap();
            file.set_len(10).unwrap();
            file.set_modified(SystemTime::now() - std::time::Duration::from_secs(age)).unwrap();
            file
        };
        let names = [
            "temp-7-0.aof",
            "temp-7-1.rdb",
            "temp-12-3",
            "temp-7.rdb",
            "temp-a-1.aof",
            "dump.rdb",
            "temp-7-x",
            "temp--1",
        ];
        names.iter().for_each(|name| drop(make(name, 100)));
        make("temp-8-0.aof", 0).set_len(0).unwrap();
        drop(make("temp-8-1.aof", 0));
        let held = make("temp-9-0.aof", 100);
        claim(&held);
        assert_eq!(remove_leftovers(folder.path()), (4, 40));
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), names.len() - 3 + 2);
        held.unlock().unwrap();
        assert_eq!(remove_leftovers(folder.path()), (1, 10));
        assert_eq!(remove_leftovers(Path::new("/no/such/folder")), (0, 0));
    }
}
