//! A machine with a name: a [`Host`] with its own `/etc`, `/usr/local/bin`, `/var/lib`, boot ID and processes.
//!
//! The programs in `bin/` stand in for `ssh`, `sudo` and `systemctl`. No machine has a route to the outside.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::{Host, Program, Shell};

/// The directory of this file.
pub const HERE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/slow/group");
/// The only machine whose processes are not in a namespace, because it must enter those of the others.
pub const WORKSTATION: &str = "workstation";

pub struct Machine {
    pub name: &'static str,
    host: Host,
    /// Has a directory for each machine.
    machines: PathBuf,
    init: Option<Shell>,
}

impl Machine {
    /// `names` is the text of its `/etc/hosts`, and `binary` is installed as `/usr/local/bin/rubellite`.
    pub fn new(name: &'static str, host: &Host, machines: &Path, names: &str, binary: &Path) -> Machine {
        let mut machine = Machine { name, host: host.clone(), machines: machines.to_owned(), init: None };
        fs::create_dir_all(machine.file("/etc")).unwrap();
        fs::create_dir_all(machine.file("/usr/local/bin")).unwrap();
        std::os::unix::fs::symlink(binary, machine.file("/usr/local/bin/rubellite")).unwrap();
        fs::write(machine.file("/etc/hosts"), names).unwrap();
        fs::write(machine.file("/etc/host.conf"), "multi on\n").unwrap();
        fs::write(machine.file("/etc/nsswitch.conf"), "hosts: files\n").unwrap();
        machine.power_on();
        machine
    }

    pub fn power_on(&mut self) {
        let mut unshare = Command::new("unshare");
        unshare
            .args(["--mount", "--uts", "--fork", "--kill-child"])
            .args((self.name != WORKSTATION).then_some("--pid"));
        unshare.arg(format!("{HERE}/boot.sh")).arg(self.name);
        let init = Shell::open(self.with_environment(self.host.command(&unshare)));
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

    /// Where the test finds a file that was written on this machine.
    pub fn file(&self, path: &str) -> PathBuf {
        self.machines.join(format!("{}/files{path}", self.name))
    }

    /// What its server has printed, over all starts.
    pub fn log(&self) -> String {
        fs::read_to_string(self.machines.join(self.name).join("server.log")).unwrap_or_default()
    }

    /// The store's keys and endpoint are always set, so that nothing asks a cloud or a metadata service.
    fn with_environment(&self, mut command: Command) -> Command {
        let path = format!("{HERE}/bin:{}:{}", Program::ours().folder().display(), std::env::var("PATH").unwrap());
        command.env_clear().envs(std::env::var_os("NODE_PATH").map(|path| ("NODE_PATH", path)));
        command.env("MACHINES", &self.machines).env("HOME", self.machines.join(self.name)).envs([
            ("PATH", path.as_str()),
            ("UNITS", concat!(env!("CARGO_MANIFEST_DIR"), "/../../../utils/systemd")),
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
