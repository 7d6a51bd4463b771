//! One process of a deployment, and the operator's connection to it.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use e2e::load::{Discovery, Endpoint};
use e2e::{Access, Connection, Program, Reply, Server, ports};

use super::hosts::{Host, LOCAL};
use crate::operations::finding::{Check, Checked, ensure};

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Server,
    /// The server of the other active-active site.
    Remote,
    Sentinel,
    Proxy,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Stopped,
    Running,
    Frozen,
}

pub struct Node {
    pub kind: Kind,
    pub host: Host,
    pub access: Access,
    pub metrics_port: u16,
    /// False once it has been removed from the deployment.
    pub is_member: bool,
    state: State,
    process: Server,
    connection: RefCell<Option<Connection>>,
    earlier_logs: String,
}

/// The text of `INFO` or `CLUSTER INFO`.
pub struct Info(pub String);

impl Info {
    /// Empty if the field is absent.
    pub fn get(&self, field: &str) -> &str {
        self.0.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':')).unwrap_or_default()
    }

    pub fn number(&self, field: &str) -> Checked<u64> {
        self.get(field).parse().map_err(|_| Check::Status.failed(format!("INFO has no number {field}")))
    }
}

impl Node {
    /// A stopped node with its own ports and an empty directory.
    pub fn new(kind: Kind, host: Host, is_in_group: bool) -> Node {
        let process = match kind {
            Kind::Server if is_in_group => Server::prepare_member_file("server.conf", ""),
            Kind::Server | Kind::Remote => Server::prepare_file(&Program::ours(), "server.conf", ""),
            Kind::Sentinel => Server::prepare_sentinel(&Program::ours(), ""),
            Kind::Proxy => Server::prepare_proxy_file(""),
        };
        Node {
            kind,
            host,
            access: Access::default(),
            metrics_port: ports::claim(),
            is_member: true,
            state: State::Stopped,
            process,
            connection: RefCell::default(),
            earlier_logs: String::new(),
        }
    }

    /// Starts a server outside the deployment on a copy of a directory.
    pub fn standalone(directory: &Path, directives: &str) -> Node {
        let mut node = Node::new(Kind::Server, LOCAL, false);
        node.copy_from(directory);
        node.write_config(&format!("bind 127.0.0.1\nport {}\nthreads 1\nsave \"\"\n{directives}", node.port()));
        node.start();
        node
    }

    pub fn port(&self) -> u16 {
        self.process.port()
    }

    /// Of a group's member.
    pub fn group_port(&self) -> u16 {
        self.port() + 10_000
    }

    pub fn sentinel_port(&self) -> u16 {
        self.port() + 20_000
    }

    pub fn address(&self) -> String {
        format!("{}:{}", self.host.address, self.port())
    }

    pub fn endpoint(&self) -> Endpoint {
        Endpoint { access: self.access.clone(), timeout: TIMEOUT, ..Endpoint::ports(Discovery::Fixed, [self.port()]) }
    }

    pub fn directory(&self) -> &Path {
        self.process.folder()
    }

    pub fn process_id(&self) -> u32 {
        self.process.process_id()
    }

    pub fn pin_to_one_cpu(&mut self) {
        self.process.pin_to_one_cpu();
    }

    pub fn peak_resident_bytes(&self) -> u64 {
        self.process.peak_resident_bytes() as u64
    }

    pub fn is_running(&self) -> bool {
        self.state == State::Running
    }

    pub fn has_data(&self) -> bool {
        matches!(self.kind, Kind::Server | Kind::Remote)
    }

    fn config_name(&self) -> &'static str {
        match self.kind {
            Kind::Server | Kind::Remote => "server.conf",
            Kind::Sentinel => "sentinel.conf",
            Kind::Proxy => "proxy.conf",
        }
    }

    pub fn write_config(&self, text: &str) {
        fs::write(self.process.file(self.config_name()), text).unwrap();
    }

    /// Deletes everything but the configuration file and these files.
    pub fn wipe(&self, kept: &[&str]) {
        let paths = fs::read_dir(self.directory()).unwrap().map(|entry| entry.unwrap().path());
        for path in
            paths.filter(|path| !path.ends_with(self.config_name()) && !kept.iter().any(|name| path.ends_with(name)))
        {
            if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }.unwrap();
        }
    }

    pub fn copy_from(&self, directory: &Path) {
        let status = std::process::Command::new("cp").arg("-R").arg(directory.join(".")).arg(self.directory()).status();
        assert!(status.unwrap().success(), "cannot copy {}", directory.display());
    }

    /// Starts the process, or resumes a frozen one.
    pub fn start(&mut self) {
        if self.state == State::Frozen {
            self.process.signal("CONT");
        } else {
            self.earlier_logs += &self.process.log();
            self.process.boot();
        }
        self.enter(State::Running, "started");
    }

    /// Stops it as a service manager does.
    pub fn stop(&mut self) -> Checked {
        self.process.signal("TERM");
        let status = self.process.wait_for_end();
        self.enter(State::Stopped, "stopped");
        ensure!(Procedure, status.success(), "{self} ended with {status} after SIGTERM");
        Ok(())
    }

    pub fn kill(&mut self) {
        self.process.kill();
        self.enter(State::Stopped, "killed");
    }

    pub fn freeze(&mut self) {
        self.process.signal("STOP");
        self.enter(State::Frozen, "frozen");
    }

    fn enter(&mut self, state: State, event: &str) {
        println!("      {self} {event}");
        self.state = state;
        self.connection.take();
    }

    /// Sends commands that are safe to repeat. It reconnects, because a change of role closes a server's connections.
    pub fn pipeline(&self, lines: &[impl AsRef<str>]) -> Checked<Vec<Reply>> {
        let attempt = || -> io::Result<Vec<Reply>> {
            let open = || Connection::open_with(self.process.address(), &self.access, TIMEOUT);
            let mut connection = self.connection.take().map_or_else(open, Ok)?;
            let replies = connection.run_all(lines)?;
            self.connection.replace(Some(connection));
            Ok(replies)
        };
        let replies = attempt().or_else(|_| attempt()).or_else(|_| attempt());
        replies.map_err(|error| Check::Health.failed(format!("{self} does not answer {}: {error}", lines[0].as_ref())))
    }

    /// Runs a command that must succeed.
    pub fn query(&self, line: &str) -> Checked<Reply> {
        let reply = self.pipeline(&[line])?.remove(0);
        ensure!(Procedure, !reply.is_error(), "{self}: {line}: {reply}");
        Ok(reply)
    }

    /// Runs a command of a procedure, and prints it among the steps.
    pub fn run(&self, line: &str) -> Checked {
        self.query(line).map(|_| println!("      {self}> {line}"))
    }

    /// Changes directives now and for the next start.
    pub fn set(&self, directives: &str) -> Checked {
        self.run(&format!("CONFIG SET {directives}"))?;
        self.query("CONFIG REWRITE").map(drop)
    }

    pub fn info(&self, sections: &str) -> Checked<Info> {
        Ok(Info(self.query(&format!("INFO {sections}"))?.text()))
    }

    /// Checks fields of a section of `INFO`, given as `name:value` and separated by spaces.
    pub fn shows(&self, section: &str, fields: &str) -> Checked {
        let info = self.info(section)?;
        for field in fields.split(' ') {
            let is_shown = info.0.lines().any(|line| line == field);
            ensure!(Health, is_shown, "{self} lacks {field}: {}", info.0.replace("\r\n", " "));
        }
        Ok(())
    }

    /// The last few different warnings in the log of the running process.
    pub fn warnings(&self) -> String {
        let (log, mut seen) = (self.process.log(), BTreeSet::new());
        let warnings = log.lines().rev().filter_map(|line| Some(line.split_once(" # ")?.1));
        warnings.filter(|warning| seen.insert(*warning)).take(4).collect::<Vec<_>>().join(" | ")
    }

    /// Whether any of its processes has logged this text.
    pub fn has_logged(&self, text: &str) -> bool {
        self.earlier_logs.contains(text) || self.process.log().contains(text)
    }

    pub fn cluster_id(&self) -> Checked<String> {
        Ok(self.query("CLUSTER MYID")?.text())
    }

    /// Succeeds if `/readyz` answers 200.
    pub fn readyz(&self) -> Checked {
        let get = || -> io::Result<String> {
            let mut stream = TcpStream::connect(("127.0.0.1", self.metrics_port))?;
            stream.set_read_timeout(Some(TIMEOUT))?;
            stream.write_all(b"GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
            let mut response = String::new();
            stream.read_to_string(&mut response).map(|_| response)
        };
        let response = get().unwrap_or_else(|error| error.to_string());
        let reason = response.lines().last().unwrap_or_default();
        ensure!(Status, response.starts_with("HTTP/1.1 200"), "/readyz of {self} fails: {reason}");
        Ok(())
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.kind, self.port())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if std::thread::panicking() && !self.earlier_logs.is_empty() {
            eprintln!("--- log of {self} before its last start\n{}", self.earlier_logs);
        }
    }
}
