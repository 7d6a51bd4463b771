//! The Debian package under a real systemd, on a fresh host and on one with Debian's Redis. `package.sh` has the steps.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::{Hosts, Output, Program};

use super::machine::{HERE, Init, Machine};

pub const UTILS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../utils");

/// Packages a binary for the machines in this directory, which see the result in `/srv/NAME`. Returns its directory.
pub fn build(utils: &Path, binary: &Path, machines: &Path, name: &str) -> PathBuf {
    let (directory, mut build) = (machines.join("packages").join(name), Command::new(utils.join("debian/build")));
    fs::create_dir_all(&directory).unwrap();
    build.arg(binary).arg(&directory).env("DPKG_DEB_COMPRESSOR_TYPE", "none");
    Output::of(build).success();
    directory
}

pub fn unpack_shared_files(package: &Path, root: &Path) {
    let mut shell = Command::new("bash");
    let script = "mkdir -p \"$1\" && dpkg-deb --fsys-tarfile \"$0\"/*.deb | tar -x -C \"$1\" ./usr/share";
    shell.args(["-o", "pipefail", "-c", script]).arg(package).arg(root);
    Output::of(shell).success();
}

/// Runs a function of `package.sh` on a new host. It has the package in `/srv/new`.
fn run(steps: &str) {
    let (hosts, directory, program) = (Hosts::new(1), tempfile::tempdir().unwrap(), Program::ours().by_own_name());
    let package = build(Path::new(UTILS), Path::new(program.get_program()), directory.path(), "new");
    fs::copy(format!("{HERE}/package.sh"), package.with_file_name("package.sh")).unwrap();
    let machine = Machine::new("host", hosts.host(0), directory.path(), "127.0.0.1 localhost\n", Init::Systemd);
    let output = Output::of(machine.command(&format!("bash /srv/package.sh {steps}")));
    assert!(output.status.success(), "{}{}{}", output.stdout, output.stderr, machine.log());
}

#[test]
fn servers_restart_themselves_after_an_upgrade_and_systemd_notices_nothing() {
    run("fresh_host");
}

#[test]
fn a_server_restarts_itself_under_the_unit_of_debians_redis() {
    run("host_with_redis");
}
