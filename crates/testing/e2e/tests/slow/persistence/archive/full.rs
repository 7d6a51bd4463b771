//! An archive on a file system that is full.

use std::fs::File;
use std::io;
use std::path::Path;

use e2e::{Output, Server, require, wait};

use crate::support::archive::{Archive, flush};

struct Volume<'a>(&'a Path);

impl Drop for Volume<'_> {
    fn drop(&mut self) {
        let _ = require::tool("umount").arg("--lazy").arg(self.0).status();
    }
}

fn store_base(server: &Server) {
    wait::until(|| format!("a base: {}", server.run("ARCHIVE BASE")), || !server.run("ARCHIVE BASE").is_error());
}

#[test]
fn a_shorter_retention_frees_a_full_store_with_or_without_a_restart() {
    require::root();
    for restarts in [false, true] {
        let archive = Archive::in_directory();
        let (volume, mut mount) = (Volume(archive.directory.path()), require::tool("mount"));
        mount.args(["-t", "tmpfs", "-o", "size=4m", "tmpfs"]).arg(volume.0);
        Output::of(mount).success();
        let mut server = archive.start(&["--appendonly", "yes"]);
        for _ in 0..5 {
            server.run("INCR n");
            store_base(&server);
        }
        if restarts {
            assert!(server.shut_down("").success());
        }
        let mut filler = File::create(volume.0.join("filler")).unwrap();
        assert_eq!(io::copy(&mut io::repeat(0), &mut filler).unwrap_err().kind(), io::ErrorKind::StorageFull);
        if restarts {
            server.boot();
        }
        server.run("INCR n");
        assert!(server.run("ARCHIVE BASE").to_string().contains("the store is full"));
        let advice = archive.run(&["doctor", &format!("127.0.0.1:{}", server.port())]).stdout;
        assert!(advice.contains("CONFIG SET archive-retention"), "{advice}");
        server.connect().expect("CONFIG SET archive-retention 1", "OK");
        store_base(&server);
        flush(&server);
        assert_eq!(archive.restore(&[])[0].run("GET n"), server.run("GET n"));
    }
}
