//! A group with a standby, or a named cluster, with an archive. Their tasks are killed and run again.
//!
//! The commands of `--service` and `--shell` report to the test and wait for it, so a kill can hit each of their calls.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use e2e::load::{Discovery, Endpoint, Job, Load, keys};
use e2e::{Output, Program, Server, members};
use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;

pub const OLD: &str = "old-secret";
pub const NEW: &str = "new'$secret";
/// The index of the standby. The members come before it.
pub const STANDBY: usize = 3;
const SERVICE: &str = "echo \"@$RUBELLITE_ACTION $RUBELLITE_PORT\"; read _ <gate";
const SHELL: &str = "echo \"@shell $RUBELLITE_PORT\" >&2; read _ <gate; exec sh";

pub struct Operator {
    pub servers: Vec<Server>,
    /// Of the calls for one server in one step, the first is hit, and then every so many.
    pub stride: usize,
    stopped: BTreeSet<usize>,
    is_cluster: bool,
    archive: PathBuf,
    home: TempDir,
}

impl Operator {
    pub fn start() -> Operator {
        Operator::with_archive(None)
    }

    /// Another deployment with the same `archive-url`.
    pub fn start_twin(&self) -> Operator {
        let archive = Some(self.archive.clone());
        if self.is_cluster { Operator::prepare(9, archive).form_cluster() } else { Operator::with_archive(archive) }
    }

    /// Nine nodes. Each three are a line of the layout.
    pub fn start_cluster() -> Operator {
        Operator::prepare(9, None).form_cluster()
    }

    fn form_cluster(mut self) -> Operator {
        self.is_cluster = true;
        (0..9).for_each(|at| self.boot(at, "cluster shop"));
        self.write_layout(&[0, 3, 6]);
        Output::of(self.tool("cluster shop.shards --apply")).success();
        self
    }

    /// Starts three blank nodes, and returns the index of the first.
    pub fn add_line(&mut self) -> usize {
        for _ in 0..3 {
            self.servers.push(Server::prepare_member_file("main.conf", ""));
            self.boot(self.servers.len() - 1, "cluster shop");
        }
        self.servers.len() - 3
    }

    /// Each line is given by the index of its first node.
    pub fn write_layout(&self, lines: &[usize]) {
        let line = |first: &usize| Vec::from_iter((*first..first + 3).map(|at| self.address(at))).join(" ") + "\n";
        fs::write(self.file("shop.shards"), String::from_iter(lines.iter().map(line))).unwrap();
    }

    fn prepare(count: usize, archive: Option<PathBuf>) -> Operator {
        let servers = (0..count).map(|_| Server::prepare_member_file("main.conf", "")).collect();
        let home = tempfile::tempdir().unwrap();
        let archive = archive.unwrap_or_else(|| home.path().join("archive"));
        let it = Operator { servers, stride: 1, stopped: BTreeSet::new(), is_cluster: false, archive, home };
        assert!(Command::new("mkfifo").arg(it.file("gate")).status().unwrap().success());
        fs::write(it.file("password"), format!("{NEW}\n")).unwrap();
        it
    }

    fn with_archive(archive: Option<PathBuf>) -> Operator {
        let (is_twin, mut it) = (archive.is_some(), Operator::prepare(4, archive));
        let list = it.list();
        (0..STANDBY).for_each(|at| it.boot(at, &format!("group {list}")));
        match it.run("wait", 0, "") {
            output if is_twin => super::tasks::assert_fails(output, 1, "which is fenced"),
            output => drop(output.success()),
        }
        it.servers[0].connect().expect(&format!("CONFIG SET group \"{list}\""), "OK");
        // The standby must discover the primary.
        let port = it.servers[(it.primary() + 1) % 3].port();
        it.boot(STANDBY, &format!("replicaof 127.0.0.1 {port}\nshared-config yes\nappendonly yes"));
        it.run("wait", STANDBY, "").success();
        it.servers[..STANDBY].iter().for_each(|member| member.wait_for_info("group_standbys", &it.address(STANDBY)));
        it
    }

    /// Starts an empty server with the list as it was at first.
    pub fn add_server(&mut self) -> usize {
        self.servers.push(Server::prepare_member_file("main.conf", ""));
        self.boot(self.servers.len() - 1, &format!("group {}", self.list()));
        self.servers.len() - 1
    }

    fn list(&self) -> String {
        members::list(&Vec::from_iter(&self.servers[..STANDBY]))
    }

    fn boot(&mut self, at: usize, role: &str) {
        let archive = format!("archive-url file://{}\narchive-restore-on-start yes", self.archive.display());
        let server = &mut self.servers[at];
        let text = format!("port {}\nbind 127.0.0.1\ninclude secret*.conf\n{archive}\n{role}\n", server.port());
        fs::write(server.file("main.conf"), text).unwrap();
        fs::write(server.file("secret.conf"), format!("member-password {OLD}\n")).unwrap();
        server.set_member_password(OLD);
        server.boot();
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn address(&self, at: usize) -> String {
        self.servers[at].address().to_string()
    }

    pub fn primary(&self) -> usize {
        let leads = |at: &usize| !self.stopped.contains(at) && self.servers[*at].info("durability_state") == "leading";
        e2e::wait::until_some("a primary", || (0..self.servers.len()).find(leads))
    }

    pub fn running(&self) -> impl Iterator<Item = &Server> {
        (0..self.servers.len()).filter(|at| !self.stopped.contains(at)).map(|at| &self.servers[at])
    }

    /// The group ports or the nodes, for the default user.
    pub fn endpoint(&self) -> Endpoint {
        if self.is_cluster {
            return Endpoint::ports(Discovery::Servers, self.running().map(Server::port));
        }
        Endpoint::ports(Discovery::Servers, self.servers[..STANDBY].iter().map(|it| members::front(it).port()))
    }

    pub fn load(&self, name: &str) -> Load {
        let keys = keys(name, if self.is_cluster { 12 } else { 3 });
        let job = Job { pause: std::time::Duration::from_millis(20), ..Job::append(keys) };
        Load::start(self.endpoint(), [job])
    }

    /// Like `systemctl`, it does nothing if the server is in that state.
    pub fn set_running(&mut self, at: usize, is_running: bool) {
        if is_running && self.stopped.remove(&at) {
            self.servers[at].boot();
        } else if !is_running && self.stopped.insert(at) {
            self.servers[at].signal("TERM");
            self.servers[at].wait_for_end();
        }
    }

    pub fn tool(&self, words: &str) -> Command {
        let mut command = Program::ours().by_own_name();
        command
            .args(words.split_whitespace())
            .args(["--user", "_member"])
            .env("REDISCLI_AUTH", OLD)
            .current_dir(&self.home);
        command
    }

    fn task(&self, task: &str, at: usize, options: &str) -> Command {
        let program = if self.is_cluster { "" } else { "group" };
        let layout = if self.is_cluster && task == "restore" { "--layout shop.shards" } else { "" };
        self.tool(&format!("{program} {task} {} {layout} {options}", self.address(at)))
    }

    pub fn run(&self, task: &str, at: usize, options: &str) -> Output {
        Output::of(self.task(task, at, options))
    }

    /// Carries out a task that stops and starts servers, and returns its output.
    pub fn complete(&mut self, task: &str, at: usize, options: &str) -> String {
        let (is_done, text) = self.attempt(task, at, options, |_, _| ());
        assert!(is_done, "{text}");
        text
    }

    /// The same for a task that may fail. `before` gets each action of `--service`. Also returns whether it has succeeded.
    pub fn attempt(
        &mut self,
        task: &str,
        at: usize,
        options: &str,
        before: impl Fn(&Operator, &str),
    ) -> (bool, String) {
        let (output, writer) = std::io::pipe().unwrap();
        let mut command = self.task(task, at, &format!("{options} --apply --shell sh"));
        command.args(["--service", SERVICE]).stderr(writer.try_clone().unwrap()).stdout(writer);
        let (mut child, mut text) = (command.spawn().unwrap(), String::new());
        drop(command);
        for line in BufReader::new(output).lines().map(Result::unwrap) {
            text += &format!("{line}\n");
            if let Some((action, port)) = line.strip_prefix('@').and_then(|call| call.split_once(' ')) {
                before(self, action);
                self.answer(action, port, false);
            }
        }
        (child.wait().unwrap().success(), text)
    }

    /// Kills a task at each step and at each call of a command, and runs it again until it completes. `after_kill`
    /// gets the step and the last line. Returns the steps at which it was killed.
    pub fn kill_at_each_step(
        &mut self,
        (task, at, options): (&str, usize, &str),
        mut after_kill: impl FnMut(&mut Operator, &str, &str),
    ) -> BTreeSet<String> {
        let mut passed = BTreeSet::new();
        loop {
            let (output, writer) = std::io::pipe().unwrap();
            let mut command = self.task(task, at, &format!("{options} --apply --within 120"));
            command.args(["--service", SERVICE, "--shell", SHELL]).process_group(0);
            let mut child = command.stderr(writer.try_clone().unwrap()).stdout(writer).spawn().unwrap();
            drop(command);
            let (mut text, mut step, mut calls) = (String::new(), String::new(), Vec::new());
            let mut lines = BufReader::new(output).lines().map(Result::unwrap);
            let fatal = lines.find(|line| {
                text += &format!("{line}\n");
                let call = line.strip_prefix('@').and_then(|call| call.split_once(' '));
                let is_step =
                    line.starts_with(char::is_lowercase) && !line.starts_with("rubellite") && !line.ends_with('.');
                if is_step {
                    (step, calls) = (line.clone(), Vec::new());
                } else if call.is_none() {
                    return false;
                }
                calls.push(line.clone());
                let point = (step.clone(), line.clone(), calls.iter().filter(|it| *it == line).count());
                let kills = !step.is_empty() && (point.2 - 1).is_multiple_of(self.stride) && passed.insert(point);
                call.into_iter().for_each(|(action, port)| self.answer(action, port, kills));
                kills
            });
            if fatal.is_some() {
                kill_process_group(Pid::from_child(&child), Signal::KILL).unwrap();
            }
            // The pipe closes when all its processes have ended.
            text.extend(lines);
            let status = child.wait().unwrap();
            assert!(!text.contains(OLD) && !text.contains(NEW), "{text}");
            let Some(line) = fatal else {
                assert!(status.success(), "{text}");
                println!("{task} was killed {} times", passed.len());
                // A wait between two steps gets this title only if its first poll fails.
                return passed.into_iter().map(|(step, ..)| step).filter(|step| step != "waiting").collect();
            };
            after_kill(self, &step, &line);
        }
    }

    /// A restart that is killed leaves its server stopped.
    fn answer(&mut self, action: &str, port: &str, kills: bool) {
        let at = self.servers.iter().position(|server| server.port().to_string() == port).unwrap();
        if action == "stop" || action == "restart" {
            self.set_running(at, false);
        }
        if action == "start" || action == "restart" && !kills {
            self.set_running(at, true);
        }
        if !kills {
            fs::write(self.file("gate"), "\n").unwrap();
        }
    }
}
