//! The Debian package under a real systemd, on a fresh host and over the installations of 0.8.0. `package.sh` has the steps.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::{Hosts, Output, Program};

use super::machine::{HERE, Init, Machine};

pub const UTILS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../utils");
/// The last release whose package had the user and the directories of Debian's Redis.
const RELEASE_0_8: &str = "665a3f15";

/// Packages a binary for the machines in this directory, which see the result in `/srv/NAME`. Returns its directory.
pub fn build(utils: &Path, binary: &Path, machines: &Path, name: &str) -> PathBuf {
    let (directory, mut build) = (machines.join("packages").join(name), Command::new(utils.join("debian/build")));
    fs::create_dir_all(&directory).unwrap();
    build.arg(binary).arg(&directory).env("DPKG_DEB_COMPRESSOR_TYPE", "none");
    Output::of(build).success();
    directory
}

pub fn unpack_shared_files(package: &Path, root: &Path) {
    shell("mkdir -p \"$1\" && dpkg-deb --fsys-tarfile \"$0\"/*.deb | tar -x -C \"$1\" ./usr/share", package, root);
}

fn shell(script: &str, first: &Path, second: &Path) {
    let mut shell = Command::new("bash");
    shell.args(["-o", "pipefail", "-c", script]).arg(first).arg(second);
    Output::of(shell).success();
}

/// Runs a function of `package.sh` on a new host. It has the package in `/srv/new`, and in `/srv/old` the `utils` of 0.8.0 with
/// the package that those make of the same binary.
fn run(steps: &str) {
    let (hosts, directory, program) = (Hosts::new(1), tempfile::tempdir().unwrap(), Program::ours().by_own_name());
    let (binary, old) = (Path::new(program.get_program()), directory.path().join("packages/old"));
    build(Path::new(UTILS), binary, directory.path(), "new");
    let script =
        format!("mkdir \"$1\" && git -C \"$0\"/.. archive {RELEASE_0_8} utils CHANGELOG.md LICENSE | tar -x -C \"$1\"");
    shell(&script, Path::new(UTILS), &old);
    // The script would take the version from the binary.
    shell("sed -i 's/^version=.*/version=0.8.0/' \"$1\"/utils/debian/build", Path::new(UTILS), &old);
    build(&old.join("utils"), binary, directory.path(), "old");
    fs::copy(format!("{HERE}/package.sh"), old.with_file_name("package.sh")).unwrap();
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

#[test]
fn the_units_of_the_package_of_0_8_keep_their_files() {
    run("after_package");
}

#[test]
fn an_installation_from_the_guide_of_0_8_keeps_running_and_can_switch_to_the_package() {
    run("after_guide");
}
