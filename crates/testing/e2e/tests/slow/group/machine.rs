//! A machine with a name: a [`Host`] with its own `/etc`, `/var/lib`, boot ID and processes. A server's host has its own root file
//! system too, and a real systemd.
//!
//! The programs in `bin/` stand in for `ssh` and `sudo`. No machine has a route to the outside.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::{Host, Output, Program, Shell, require};

/// The directory of this file.
pub const HERE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/slow/group");
/// The only machine whose processes are not in a namespace, because it must enter those of the others.
pub const WORKSTATION: &str = "workstation";

/// What a machine boots.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Init {
    Script,
    /// It sees `packages` in the directory of the machines as `/srv`.
    Systemd,
}

pub struct Machine {
    pub name: &'static str,
    host: Host,
    /// Has a directory for each machine.
    machines: PathBuf,
    kind: Init,
    init: Option<Shell>,
}

impl Machine {
    /// `names` is the text of its `/etc/hosts`.
    pub fn new(name: &'static str, host: &Host, machines: &Path, names: &str, kind: Init) -> Machine {
        let mut machine = Machine { name, host: host.clone(), machines: machines.to_owned(), kind, init: None };
        fs::create_dir_all(machine.file("/etc")).unwrap();
        fs::write(machine.file("/etc/hostname"), name).unwrap();
        fs::write(machine.file("/etc/hosts"), names).unwrap();
        fs::write(machine.file("/etc/host.conf"), "multi on\n").unwrap();
        fs::write(machine.file("/etc/nsswitch.conf"), "hosts: files\npasswd: files\ngroup: files\nshadow: files\n")
            .unwrap();
        machine.power_on();
        machine
    }

    /// systemd starts the enabled units, which this does not wait for.
    pub fn power_on(&mut self) {
        let mut boot = Command::new(format!("{HERE}/boot-systemd.sh"));
        if self.kind == Init::Script {
            boot = Command::new("unshare");
            boot.args(["--mount", "--uts", "--fork", "--kill-child"]);
            boot.args((self.name != WORKSTATION).then_some("--pid")).arg(format!("{HERE}/boot.sh"));
        } else {
            require::tool("systemctl");
        }
        let init = Shell::open(self.with_environment(self.host.command(boot.arg(self.name))));
        init.wait_for("booted");
        self.init = Some(init);
    }

    /// The kernel sends SIGKILL to all its processes.
    pub fn power_off(&mut self) {
        if let Some(init) = self.init.take() {
            fs::remove_file(self.machines.join(self.name).join("pid")).unwrap();
            init.close();
        }
    }

    /// A command of the shell on this machine.
    pub fn command(&self, line: &str) -> Command {
        let mut ssh = Command::new(format!("{HERE}/bin/ssh"));
        ssh.args([self.name, line]);
        self.with_environment(ssh)
    }

    /// Runs it, and returns its output. It must succeed.
    pub fn run(&self, line: &str) -> String {
        Output::of(self.command(line)).success()
    }

    /// Installs the package that [`super::package::build`] has given this name.
    pub fn install(&self, package: &str) {
        self.run(&format!("dpkg --force-unsafe-io --no-triggers --install /srv/{package}/*.deb"));
    }

    /// Where the test finds a file that was written on this machine.
    pub fn file(&self, path: &str) -> PathBuf {
        self.machines.join(format!("{}/files{path}", self.name))
    }

    /// What systemd and the servers have printed, over all starts.
    pub fn log(&self) -> String {
        fs::read_to_string(self.file("/var/log/services.log")).unwrap_or_default()
    }

    /// The store's keys and endpoint are always set, so that nothing asks a cloud or a metadata service.
    fn with_environment(&self, mut command: Command) -> Command {
        let path = format!("{HERE}/bin:{}:{}", Program::ours().folder().display(), std::env::var("PATH").unwrap());
        command.env_clear().envs(std::env::var_os("NODE_PATH").map(|path| ("NODE_PATH", path)));
        command.env("MACHINES", &self.machines).env("HOME", self.machines.join(self.name)).envs([
            ("PATH", path.as_str()),
            ("PYTHONDONTWRITEBYTECODE", "1"),
            ("AWS_ACCESS_KEY_ID", "not-a-real-key"),
            ("AWS_SECRET_ACCESS_KEY", "not-a-real-secret"),
            ("AWS_ENDPOINT_URL", "http://store:8333"),
        ]);
        command
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.power_off();
    }
}
