//! A group whose file systems are all full.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

use e2e::{Builder, Output, Server, require, wait};

/// A small file system in place of a member's directory.
struct Volume(PathBuf);

impl Volume {
    fn under(member: &Server) -> Volume {
        let mut mount = require::tool("mount");
        mount.args(["-t", "tmpfs", "-o", "size=64m", "tmpfs"]).arg(member.folder());
        Output::of(mount).success();
        Volume(member.folder().to_owned())
    }

    fn fill(&self) {
        let mut filler = File::options().append(true).create(true).open(self.0.join("filler")).unwrap();
        assert_eq!(io::copy(&mut io::repeat(0), &mut filler).unwrap_err().kind(), io::ErrorKind::StorageFull);
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = require::tool("umount").arg("--lazy").arg(&self.0).status();
    }
}

#[test]
fn members_on_full_disks_serve_reads_restart_and_resume() {
    require::root();
    let mut group = Builder::ours().plan_members(3);
    let volumes = Vec::from_iter(group.servers.iter().map(Volume::under));
    group.servers.iter_mut().for_each(Server::boot);
    group.servers[group.settle()].connect().expect("SET key value", "OK");
    for restarts in [false, true] {
        group.servers.iter_mut().filter(|_| restarts).for_each(Server::kill);
        volumes.iter().for_each(Volume::fill);
        group.servers.iter_mut().filter(|_| restarts).for_each(Server::boot);
        group.servers.iter().for_each(|member| member.wait_for_info("aof_last_write_status", "err"));
        let primary = &group.servers[group.primary()];
        for line in ["SET key other", "PUBLISH channel message"] {
            assert!(primary.run(line).to_string().contains("MISCONF"), "{line}");
        }
        assert_eq!(primary.read("GET key").text(), "value");
        assert_eq!(primary.info("disk_total_bytes"), (64 << 20).to_string());
    }
    volumes.iter().for_each(|volume| fs::remove_file(volume.0.join("filler")).unwrap());
    wait::until("a write", || !group.servers[group.primary()].run("SET key other").is_error());
    group.settle();
}
