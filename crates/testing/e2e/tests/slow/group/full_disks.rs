//! A group whose file systems are all full.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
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
    // A primary that fills up first would hand over.
    let first = group.primary();
    (0..3).filter(|n| *n != first).for_each(|n| volumes[n].fill());
    wait::until("two impaired replicas", || group.servers[first].read("INFO").text().contains("durability_impaired1"));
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

/// To a server that is not root, blocks that it releases on a full ext4 are lost. Here it has none to release.
#[test]
fn the_aof_grows_on_a_full_disk_without_released_blocks() {
    require::root();
    let mut group = Builder::ours().plan_members(3);
    let volumes = Vec::from_iter(group.servers.iter().map(Volume::under));
    group.servers.iter_mut().for_each(Server::boot);
    let primary = &group.servers[group.settle()];
    primary.connect().expect("SET key value", "OK");
    for (member, volume) in group.servers.iter().zip(&volumes) {
        member.signal("STOP");
        fs::write(member.file("disk.reserve"), "").unwrap();
        volume.fill();
    }
    group.servers.iter().for_each(|member| member.signal("CONT"));
    let size = || primary.info("aof_current_size").parse::<u64>().unwrap();
    let before = size();
    wait::until("heartbeats that take new blocks", || size() > before + 8192);
    assert!(primary.run("SET key other").to_string().contains("MISCONF"));
    assert_eq!(primary.read("GET key").text(), "value");
}

#[test]
fn only_the_last_increment_holds_space_beyond_its_end() {
    let server = Builder::ours().durable().config("appendonly yes; aof-disable-auto-gc yes").server();
    let spare = |number: u32| {
        let facts = fs::metadata(server.file(&format!("appendonlydir/appendonly.aof.{number}.incr.aof"))).ok()?;
        Some((facts.blocks() * 512).saturating_sub(facts.len()))
    };
    wait::until("the first increment's space", || spare(1) >= Some(256 << 10));
    server.run("BGREWRITEAOF");
    wait::until("the second increment's space", || spare(2) >= Some(256 << 10));
    assert!(spare(1).unwrap() < 64 << 10);
}
