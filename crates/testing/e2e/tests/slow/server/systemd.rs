//! `SHUTDOWN RESTART` under a real systemd, which the test starts in its own namespaces.

use std::path::Path;
use std::process::Command;

use e2e::{Program, require};

#[test]
fn servers_restart_themselves_under_both_units() {
    require::root();
    require::tool("systemctl");
    let (root, binary) = (Path::new(env!("CARGO_MANIFEST_DIR")), Program::ours().folder().join("redis-server"));
    let mut boot = Command::new(root.join("tests/slow/server/systemd-boot.sh"));
    boot.arg(binary.canonicalize().unwrap()).arg(root.join("../../../utils"));
    let output = boot.arg(root.join("tests/slow/server/systemd-restart.sh")).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success() && text.contains("All units have stopped"), "{text}");
}
