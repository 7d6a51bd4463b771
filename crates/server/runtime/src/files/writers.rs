//! Finds other processes that have a file open for writing, such as a Redis server with its AOF.
//!
//! Linux grants a read lease only on a file without writers, in any container. Readers do not count. A lease needs the file's
//! owner or `CAP_LEASE`, and a local file system. Otherwise only the processes that `/proc` shows can be found.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Whether the system confirms that no process has this file open for writing.
pub fn has_no_writer(path: &Path) -> bool {
    is_lease_granted(path) == Some(true)
}

/// Whether another process is known to have it open for writing.
pub fn has_other_writer(path: &Path) -> bool {
    let (lease, own) = (is_lease_granted(path), || is_written_by(Path::new("/proc/self"), path));
    let processes = || fs::read_dir("/proc").into_iter().flatten().flatten();
    !lease.unwrap_or_else(|| !processes().any(|process| is_written_by(&process.path(), path))) && !own()
}

fn is_written_by(process: &Path, path: &Path) -> bool {
    let id = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
    let mut descriptors = fs::read_dir(process.join("fd")).into_iter().flatten().flatten().map(|entry| entry.path());
    // The name comes first, because a `stat` of an unrelated file could hang on its mount.
    descriptors.any(|link| {
        link.read_link().is_ok_and(|target| target.file_name() == path.file_name())
            && link.symlink_metadata().is_ok_and(|link| link.mode() & 0o200 != 0)
            && id(&link).is_some_and(|file| Some(file) == id(path))
    })
}

/// `None` if a lease says nothing about this file.
#[cfg(target_os = "linux")]
fn is_lease_granted(path: &Path) -> Option<bool> {
    use std::os::fd::AsRawFd;

    /// NFS and both types of SMB mount also refuse a lease if their server has not delegated the file.
    const REMOTE: [u32; 3] = [0x6969, 0xFF53_4D42, 0xFE53_4D42];
    let file = fs::File::open(path).ok()?;
    // SAFETY: the structure consists of integers, for which zero is valid.
    let mut system: libc::statfs = unsafe { std::mem::zeroed() };
    // SAFETY: the descriptor is open, and `system` outlives the call.
    crate::errno::check(unsafe { libc::fstatfs(file.as_raw_fd(), &raw mut system) }).ok()?;
    if REMOTE.contains(&(system.f_type as u32)) {
        return None;
    }
    // A writer that arrives before the file is closed raises this signal, which would end the process.
    crate::signals::handle(libc::SIGIO, libc::SIG_IGN, 0).ok()?;
    // SAFETY: takes no pointers; the descriptor is open.
    match crate::errno::check(unsafe { libc::fcntl(file.as_raw_fd(), libc::F_SETLEASE, libc::F_RDLCK) }) {
        Ok(_) => Some(true),
        Err(error) => (error.kind() == std::io::ErrorKind::WouldBlock).then_some(false),
    }
}

#[cfg(not(target_os = "linux"))]
fn is_lease_granted(_: &Path) -> Option<bool> {
    None
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn only_a_writer_in_another_process_counts() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let own = fs::File::create(&path).unwrap();
        assert!(!has_other_writer(&path) && !has_no_writer(&path));
        let holder = |file: fs::File| Command::new("cat").stdin(Stdio::piped()).stdout(file).spawn().unwrap();
        let mut holders = [holder(own), holder(fs::File::open(&path).unwrap())];
        assert!(has_other_writer(&path));
        let writes = holders.each_ref().map(|it| is_written_by(Path::new(&format!("/proc/{}", it.id())), &path));
        assert_eq!(writes, [true, false]);
        holders.iter_mut().for_each(|holder| _ = holder.wait().unwrap());
    }
}
