//! Files that must survive much, on the system's own disk.

use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use config::Config;
use node::cluster::NodesFile;
use sentinel::driver::state_file::{Found, read, save};

use super::SystemDisk;

fn beside(path: &Path, extension: &str) -> PathBuf {
    path.with_extension(format!("conf.{extension}"))
}

/// A folder with a file that was saved once.
fn saved() -> (tempfile::TempDir, PathBuf, Vec<u8>) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("sentinel.conf");
    std::fs::write(&path, b"port 5000\n").unwrap();
    save(&SystemDisk, &path, &|old| [old, b"sentinel current-epoch 7\n"].concat()).unwrap();
    let text = std::fs::read(&path).unwrap();
    assert!(text.starts_with(b"port 5000\nsentinel current-epoch 7\n#"));
    (folder, path, text)
}

#[test]
fn a_damaged_file_is_put_right_and_kept() {
    let (_folder, path, text) = saved();
    assert_eq!(read(&SystemDisk, &path).unwrap(), Some(Found { text: text.clone(), warning: None }));
    let mut zeroed = text.clone();
    zeroed[25..].fill(0);
    for (damaged, left) in [(&text[..20], 20), (&zeroed[..], 25), (&[][..], 0)] {
        std::fs::write(&path, damaged).unwrap();
        let found = read(&SystemDisk, &path).unwrap().unwrap();
        assert_eq!(found.text, text);
        assert!(found.warning.unwrap().contains(&format!("{left} bytes of")));
        assert_eq!(std::fs::read(&path).unwrap(), text);
        assert_eq!(std::fs::read(beside(&path, "damaged")).unwrap(), damaged);
    }
}

#[test]
fn lines_that_somebody_has_deleted_stay_deleted() {
    let (_folder, path, text) = saved();
    let copy = std::fs::File::options().append(true).open(beside(&path, "saved")).unwrap();
    let written = copy.metadata().unwrap().modified().unwrap();
    copy.set_modified(written - Duration::from_secs(60)).unwrap();
    for left in [&text[..text.len() - 26], b"port 5000\n", b""] {
        std::fs::write(&path, left).unwrap();
        assert_eq!(read(&SystemDisk, &path).unwrap(), Some(Found { text: left.to_vec(), warning: None }));
    }
}

#[test]
fn a_file_of_somebody_else_counts() {
    let (_folder, path, _) = saved();
    std::fs::write(&path, b"port 5001\n").unwrap();
    assert_eq!(read(&SystemDisk, &path).unwrap(), Some(Found { text: b"port 5001\n".to_vec(), warning: None }));
    save(&SystemDisk, &path, &|old| old.to_vec()).unwrap();
    assert!(std::fs::read(&path).unwrap().starts_with(b"port 5001\n#"));
}

#[test]
fn a_file_that_is_gone_is_written_anew() {
    let (_folder, path, _) = saved();
    std::fs::remove_file(&path).unwrap();
    assert_eq!(read(&SystemDisk, &path).unwrap(), None);
    save(&SystemDisk, &path, &|old| {
        assert!(old.is_empty());
        b"port 1".to_vec()
    })
    .unwrap();
    assert!(std::fs::read(&path).unwrap().starts_with(b"port 1\n#"));
}

#[test]
fn the_copy_before_the_newest_is_kept() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = Config::default();
    config.cluster.config_file = dir.path().join("nodes.conf").as_os_str().as_bytes().to_vec();
    let open = || NodesFile::open(Arc::new(SystemDisk), &config);
    let file = open().unwrap();
    assert!(file.read().unwrap().newest.is_none());
    for (text, fsync, keep) in [("one", true, true), ("two", false, true), ("2.5", false, false), ("three", true, true)]
    {
        file.save(text.as_bytes(), fsync, keep).unwrap();
    }
    let copies = file.read().unwrap();
    assert_eq!(copies.newest.as_deref(), Some(&b"three"[..]));
    assert_eq!(copies.previous.as_deref(), Some(&b"2.5"[..]));
    let names: Vec<_> = std::fs::read_dir(dir.path()).unwrap().map(|e| e.unwrap().file_name()).collect();
    assert_eq!(names.len(), 3, "nothing is left over: {names:?}");
    assert!(open().is_err(), "one node a file");
    std::fs::write(dir.path().join("nodes.conf"), "").unwrap();
    assert!(file.read().unwrap().previous.is_some(), "a crash may have emptied it");
    std::fs::remove_file(dir.path().join("nodes.conf")).unwrap();
    assert!(file.read().unwrap().previous.is_none(), "somebody has deleted it");
    file.release();
    assert!(open().is_ok());
}
