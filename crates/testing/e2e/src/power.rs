//! Power failures. After `kill -9` the kernel still writes its page cache to disk, which hides a missing `fsync`.
//!
//! Here a server's directory is an ext4 file system on a loop device. A power failure shuts it down without flushing its data or its
//! journal, so only what has reached the device survives. The server then also sees a new boot ID.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use tempfile::NamedTempFile;

use crate::{Output, Server, require};

const DISK_BYTES: u64 = 512 << 20;

/// `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`. It is in Python because an `ioctl` needs `unsafe` in Rust.
const SHUT_DOWN: &str =
    "import fcntl, os, struct, sys; fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack('I', 2))";

/// The disk and the boot ID of one server.
pub struct Machine {
    directory: PathBuf,
    image: NamedTempFile,
    boot_id: NamedTempFile,
}

impl Machine {
    /// Mounts an empty disk on the directory of a server that has not started yet. Needs root.
    pub fn under(server: &mut Server) -> Machine {
        require::root();
        let machine = Machine { directory: server.folder().to_owned(), image: new_file(), boot_id: new_file() };
        machine.image.as_file().set_len(DISK_BYTES).expect("a sparse file");
        let mut format = require::tool("mkfs.ext4");
        format.args(["-q", "-b", "4096"]).arg(machine.image.path());
        Output::of(format).success();
        machine.power_on();
        server.boot_id = Some(machine.boot_id.path().to_owned());
        machine
    }

    fn power_on(&self) {
        let mut mount = require::tool("mount");
        // Periodic journal commits would save some of what was never synced.
        mount.args(["-o", "loop,commit=3600,noinit_itable"]).arg(self.image.path()).arg(&self.directory);
        Output::of(mount).success();
        fs::write(&self.boot_id, fs::read("/proc/sys/kernel/random/uuid").expect("a UUID")).expect("a boot ID");
    }

    fn shut_down_disk(&self) {
        let device = |path: PathBuf| fs::metadata(path).expect("a directory").dev();
        assert_ne!(device(self.directory.clone()), device(self.directory.join("..")), "the image is not mounted");
        let status = require::tool("python3").args(["-c", SHUT_DOWN]).arg(&self.directory).status();
        assert!(status.is_ok_and(|status| status.success()), "cannot shut down the file system");
    }

    /// Mounts a copy of the image, because the mount namespaces of other servers keep the stopped file system in use.
    fn reboot(&mut self) {
        self.unmount().success();
        let (image, mut copy) = (new_file(), require::tool("cp"));
        copy.arg("--sparse=always").args([self.image.path(), image.path()]);
        Output::of(copy).success();
        self.image = image;
        self.power_on();
    }

    fn unmount(&self) -> Output {
        let mut unmount = require::tool("umount");
        unmount.arg("--lazy").arg(&self.directory);
        Output::of(unmount)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.unmount();
    }
}

fn new_file() -> NamedTempFile {
    NamedTempFile::new().expect("a temporary file")
}

/// Cuts the power of these servers together. Afterwards they can be started again.
pub fn fail<'a>(servers: impl IntoIterator<Item = (&'a mut Server, &'a mut Machine)>) {
    let servers = Vec::from_iter(servers);
    servers.iter().for_each(|(server, _)| server.signal("STOP"));
    for (server, machine) in servers {
        machine.shut_down_disk();
        server.kill();
        machine.reboot();
    }
}
