//! One server process of a test: its folder, its port, its log, its end.

use crate::log::Log;
use crate::{Access, Connection, Host, Program, Reply, Shell, ports, tls, wait};
use rustix::process::{Pid, Signal, kill_process};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use tempfile::TempDir;

/// A running server, or one that has ended and may be started again with the same folder, port and arguments.
pub struct Server {
    pub(crate) program: Program,
    pub(crate) port: u16,
    arguments: Vec<String>,
    pub(crate) access: Access,
    /// Signals that the process ignores from its first moment.
    ignored: Vec<String>,
    variables: Vec<(String, String)>,
    folder: TempDir,
    child: Option<Child>,
    log: Log,
    /// What it says when it takes connections.
    ready: &'static str,
    /// The machine that it runs on, if not this one.
    host: Option<Host>,
    /// A file that it reads in place of the kernel's boot ID.
    pub(crate) boot_id: Option<PathBuf>,
    is_proxy: bool,
    has_one_cpu: bool,
}

/// What a shell command printed.
#[derive(Debug)]
pub struct Output {
    pub stdout: String,
    pub stderr: String,
    pub status: ExitStatus,
}

const READY: &str = "Ready to accept connections";
/// The same for a Sentinel.
const WATCHES: &str = "Sentinel ID is";

/// Runs `work` on the present CPU alone. A process that it starts inherits that.
fn on_one_cpu<T>(work: impl FnOnce() -> T) -> T {
    #[cfg(target_os = "linux")]
    {
        use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
        let (all, mut one) = (sched_getaffinity(None).expect("an affinity"), CpuSet::new());
        one.set(sched_getcpu());
        sched_setaffinity(None, &one).expect("a CPU that is allowed");
        let result = work();
        sched_setaffinity(None, &all).expect("the earlier affinity");
        result
    }
    #[cfg(not(target_os = "linux"))]
    work()
}

impl Server {
    /// Starts our server and waits until it takes connections.
    pub fn start(arguments: &[&str]) -> Server {
        Server::start_program(&Program::ours(), arguments)
    }

    /// Starts a server of any program. The arguments come after the defaults of a test (a port, a folder and a
    /// loopback address of its own, no save points, DEBUG allowed), so they win.
    pub fn start_program(program: &Program, arguments: &[&str]) -> Server {
        let mut server = Server::prepare(program, arguments);
        server.boot();
        server
    }

    /// Everything but the process: for tests that first put files into the folder. Call [`Server::boot`] next.
    pub fn prepare(program: &Program, arguments: &[&str]) -> Server {
        let port = ports::claim();
        let folder = tempfile::Builder::new().prefix("rubellite-test-").tempdir().expect("a folder for a test");
        let defaults = [
            ("--port", port.to_string()),
            ("--dir", folder.path().to_string_lossy().into_owned()),
            ("--bind", "127.0.0.1".to_string()),
            ("--save", String::new()),
            ("--enable-debug-command", "yes".to_string()),
            ("--repl-diskless-sync-delay", "0".to_string()),
        ];
        let defaults = defaults.into_iter().flat_map(|(name, value)| [name.to_string(), value]);
        let arguments = defaults.chain(arguments.iter().map(|a| a.to_string())).collect();
        Server {
            program: program.clone(),
            port,
            arguments,
            access: Access::default(),
            ignored: Vec::new(),
            variables: Vec::new(),
            folder,
            child: None,
            log: Log::default(),
            ready: READY,
            host: None,
            boot_id: None,
            is_proxy: false,
            has_one_cpu: false,
        }
    }

    /// Starts a server from the text of a configuration file, as `redis-server file.conf` would, and with nothing
    /// else; `PORT` in the text stands for the port that this server gets.
    pub fn configured(program: &Program, file: &str, text: &str) -> Server {
        let mut server = Server::prepare_file(program, file, text);
        server.boot();
        server
    }

    /// The same without the process.
    pub fn prepare_file(program: &Program, file: &str, text: &str) -> Server {
        let mut server = Server::prepare(program, &[]);
        let path = server.folder().join(file);
        std::fs::write(&path, text.replace("PORT", &server.port.to_string())).expect("a file in a folder of ours");
        server.arguments = vec![file.to_string()];
        server
    }

    /// The same for a member of a group, which needs three ports.
    pub fn prepare_member_file(file: &str, text: &str) -> Server {
        let port = ports::claim_member_row(1);
        let mut server = Server::prepare_file(&Program::ours(), file, &text.replace("PORT", &port.to_string()));
        server.port = port;
        server
    }

    /// Starts a Sentinel from the text of its file, as `redis-server sentinel.conf --sentinel` would; `PORT` in the text
    /// stands for the port that it gets.
    pub fn sentinel(program: &Program, text: &str) -> Server {
        let mut sentinel = Server::prepare_sentinel(program, text);
        sentinel.boot();
        sentinel
    }

    /// The same without the process.
    pub fn prepare_sentinel(program: &Program, text: &str) -> Server {
        let mut sentinel = Server::prepare_file(program, "sentinel.conf", text);
        sentinel.add_arguments(&["--sentinel"]);
        sentinel.ready = WATCHES;
        sentinel
    }

    /// Starts `rubellite proxy` in front of these addresses, with two threads.
    pub fn proxy(upstream: &[SocketAddr], arguments: &[&str]) -> Server {
        let mut proxy = Server::prepare_proxy(upstream, arguments);
        proxy.boot();
        proxy
    }

    /// The same without the process.
    pub fn prepare_proxy(upstream: &[SocketAddr], arguments: &[&str]) -> Server {
        let mut proxy = Server::prepare(&Program::ours(), &[]);
        let own = format!("--port {} --bind 127.0.0.1 --threads 2 --upstream", proxy.port);
        proxy.arguments = own.split(' ').map(str::to_owned).chain(upstream.iter().map(SocketAddr::to_string)).collect();
        proxy.add_arguments(arguments);
        proxy.is_proxy = true;
        proxy
    }

    /// Prepares `rubellite proxy proxy.conf` from the text of that file, in which `PORT` stands for its port.
    pub fn prepare_proxy_file(text: &str) -> Server {
        let mut proxy = Server::prepare_file(&Program::ours(), "proxy.conf", text);
        proxy.is_proxy = true;
        proxy
    }

    /// It runs this program from the next start on.
    pub fn set_program(&mut self, program: &Program) {
        self.program = program.clone();
    }

    /// It runs on that machine from the next start on.
    pub fn move_to(&mut self, host: &Host) {
        self.host = Some(host.clone());
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        let ip = self.host.as_ref().map_or(IpAddr::from([127, 0, 0, 1]), |host| host.ip.into());
        SocketAddr::new(ip, self.port)
    }

    /// Starts the process and waits until it takes connections.
    pub fn boot(&mut self) {
        self.spawn();
        self.wait_for_log(self.ready);
    }

    /// Starts the process and returns at once.
    pub fn spawn(&mut self) {
        assert!(self.child.is_none(), "the server is running");
        let mut server = if self.is_proxy { self.program.by_own_name() } else { self.program.server() };
        server.args(self.is_proxy.then_some("proxy"));
        if let Some(host) = &self.host {
            server = host.command(&server);
        }
        if let Some(boot_id) = &self.boot_id {
            const BIND: &str = r#"mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@""#;
            let inner = std::mem::replace(&mut server, Command::new("unshare"));
            server.args(["--mount", "sh", "-c", BIND]).arg(boot_id).arg(inner.get_program()).args(inner.get_args());
        }
        // A signal that is ignored stays so over exec; a process can be born with it in no other way.
        let mut command = Command::new("sh");
        command.arg("-c").arg(format!("trap '' {}; exec \"$0\" \"$@\"", self.ignored.join(" ")));
        if self.ignored.is_empty() {
            command = server;
        } else {
            command.arg(server.get_program()).args(server.get_args());
        }
        command.args(&self.arguments).envs(self.variables.iter().cloned()).current_dir(self.folder.path());
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = if self.has_one_cpu { on_one_cpu(|| command.spawn()) } else { command.spawn() };
        let mut child = child.unwrap_or_else(|error| panic!("{command:?}: {error}"));
        self.log = Log::of(&mut child);
        self.child = Some(child);
    }

    /// Restricts the process to one CPU from the next start on. Only on Linux.
    pub fn pin_to_one_cpu(&mut self) {
        self.has_one_cpu = true;
    }

    /// The most memory that the process has had resident, without its code. Only on Linux.
    pub fn peak_resident_bytes(&self) -> usize {
        self.bytes_without_code("VmHWM:")
    }

    /// The memory that the process has resident now, without its code. Only on Linux.
    pub fn resident_bytes(&self) -> usize {
        self.bytes_without_code("VmRSS:")
    }

    fn bytes_without_code(&self, field: &str) -> usize {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process_id())).expect("a process");
        let kilobytes = |name| {
            let value = status.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next());
            value.and_then(|value| value.parse::<usize>().ok()).expect("a field")
        };
        // Code on a memory file system counts as shared memory.
        kilobytes(field).saturating_sub(kilobytes("RssFile:") + kilobytes("RssShmem:")) << 10
    }

    /// Sets an environment variable for the next start.
    pub fn set_variable(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), value.to_owned()));
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// The folder in which it runs and keeps its data.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn process_id(&self) -> u32 {
        self.child.as_ref().expect("the server is running").id()
    }

    /// The password that [`Server::connect`] and [`Server::cli`] give from now on.
    pub fn set_password(&mut self, password: &str) {
        self.access.login = Some(("default", password.to_string()));
    }

    /// The same for the user `_member`.
    pub fn set_member_password(&mut self, password: &str) {
        self.access.login = Some(("_member", password.to_string()));
    }

    /// The process ignores a signal (`XFSZ`) from the next start on.
    pub fn ignore_signal(&mut self, name: &str) {
        self.ignored.push(name.to_string());
    }

    /// Changes the arguments for the next start.
    pub fn add_arguments(&mut self, arguments: &[&str]) {
        self.arguments.extend(arguments.iter().map(|a| a.to_string()));
    }

    /// A new connection, with the password given if there is one.
    pub fn connect(&self) -> Connection {
        let what = format!("a connection to port {}", self.port);
        wait::until_some(&what, || {
            // A Sentinel's CLIENT KILL can close the connection before the reply to AUTH.
            let connection = Connection::open_with(self.address(), &self.access, wait::PATIENCE);
            connection.inspect_err(|error| assert_ne!(error.kind(), ErrorKind::PermissionDenied, "{error}")).ok()
        })
    }

    /// Runs one command on a connection of its own.
    pub fn run(&self, line: &str) -> Reply {
        self.connect().run(line)
    }

    /// Runs the program's CLI against this server with these words.
    pub fn cli(&self, words: &[&str]) -> Output {
        let mut command = self.program.cli();
        command.args(["-p", &self.port.to_string()]);
        command.args(if self.access.tls { tls::client_flags() } else { Vec::new() });
        if let Some((_, password)) = &self.access.login {
            command.args(["-a", password, "--no-auth-warning"]);
        }
        command.args(words);
        Output::of(command)
    }

    /// Opens the program's CLI on this server, as a shell that stays; no password is given.
    pub fn shell(&self, words: &[&str]) -> Shell {
        let mut command = self.program.cli();
        command.args(["-p", &self.port.to_string()]).args(words);
        Shell::open(command)
    }

    /// Asks again when the server closes the connection: a Sentinel that changes its role has it do so, at any moment.
    pub fn read(&self, line: &str) -> Reply {
        wait::until_some(line, || self.connect().run_all(&[line]).ok()).remove(0)
    }

    /// The same from its own host, which reaches it during a partition too.
    pub fn read_locally(&self, line: &str) -> Reply {
        self.host.as_ref().map_or_else(|| self.read(line), |host| host.enter(|| self.read(line)))
    }

    /// A field of INFO; empty if there is none of that name.
    pub fn info(&self, field: &str) -> String {
        let text = self.read("INFO everything").text();
        let value = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        value.unwrap_or_default().to_string()
    }

    /// Waits until a field of INFO has a value.
    pub fn wait_for_info(&self, field: &str, value: &str) {
        wait::until(&format!("{field}:{value} in INFO of port {}", self.port), || self.info(field) == value);
    }

    /// Waits until this replica has its primary's data.
    pub fn wait_for_sync(&self) {
        self.wait_for_info("master_link_status", "up");
    }

    /// Makes it a replica with `REPLICAOF`, and waits for the sync.
    pub fn follow(&self, port: u16) {
        self.connect().expect(&format!("REPLICAOF 127.0.0.1 {port}"), "OK");
        self.wait_for_sync();
    }

    pub fn cluster_id(&self) -> String {
        self.run("CLUSTER MYID").text()
    }

    /// Everything that the process which runs now has printed.
    pub fn log(&self) -> String {
        self.log.text()
    }

    /// Waits until the process that runs now has printed a text.
    pub fn wait_for_log(&self, text: &str) {
        self.wait_for_log_count(text, 1);
    }

    /// Waits until the process that runs now has printed a text that many times.
    pub fn wait_for_log_count(&self, text: &str, times: usize) {
        self.log.wait_for(text, times);
    }

    /// Kills the process as `kill -9` does, and waits for its end.
    pub fn kill(&mut self) {
        let mut child = self.child.take().expect("the server is running");
        child.kill().expect("a child of ours");
        child.wait().expect("a child of ours");
    }

    /// Sends a signal by name (`TERM`, `INT`, `STOP`, `CONT`).
    pub fn signal(&self, name: &str) {
        let signal = match name {
            "TERM" => Signal::TERM,
            "INT" => Signal::INT,
            "HUP" => Signal::HUP,
            "QUIT" => Signal::QUIT,
            "KILL" => Signal::KILL,
            "STOP" => Signal::STOP,
            "CONT" => Signal::CONT,
            "USR1" => Signal::USR1,
            "USR2" => Signal::USR2,
            _ => panic!("unknown signal {name}"),
        };
        kill_process(Pid::from_child(self.child.as_ref().expect("the server is running")), signal)
            .expect("a child of ours");
        if signal == Signal::STOP {
            // The other threads run on until the one that takes the signal is scheduled.
            wait::until("the server to stop", || self.are_all_threads('T'));
        }
    }

    /// Waits until no thread is running or waiting for a CPU.
    pub fn wait_until_idle(&self) {
        wait::until("the server to be idle", || self.are_all_threads('S'));
    }

    /// Whether all threads have this state in `/proc`.
    fn are_all_threads(&self, state: char) -> bool {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.process_id())).into_iter().flatten().flatten();
        let mut stats = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("stat")).ok());
        stats.all(|stat| stat.contains(&format!(") {state} ")))
    }

    /// Ends the process with `SHUTDOWN` and these words, and returns its status.
    pub fn shut_down(&mut self, words: &str) -> ExitStatus {
        let line = format!("SHUTDOWN {words}");
        let words = crate::words::split(&line).expect("words without quotes");
        // The connection breaks instead of an answer.
        if let Ok(reply) = self.connect().call(&words) {
            panic!("{line}: {reply}");
        }
        self.wait_for_end()
    }

    /// Waits until the process ends by itself.
    pub fn wait_for_end(&mut self) -> ExitStatus {
        // The child stays in `self` during the wait, so that it is killed if the wait panics.
        let child = self.child.as_mut().expect("the server is running");
        let status = wait::until_some("the end of the server", || child.try_wait().expect("a child of ours"));
        self.child = None;
        self.log.wait_for_end();
        status
    }

    /// `kill -9`, then a start with the same folder, port and arguments.
    pub fn kill_and_restart(&mut self) {
        self.kill();
        self.boot();
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // It may have ended by itself; then there is nothing to kill.
            let _ = child.kill();
            let _ = child.wait();
        }
        if std::thread::panicking() {
            eprintln!("--- log of {} on port {}\n{}", self.program.name, self.port, self.log());
        }
    }
}

impl Output {
    /// Runs a command to its end.
    pub fn of(mut command: Command) -> Output {
        let output = command.stdin(Stdio::null()).output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
        Output {
            stdout: String::from_utf8_lossy_owned(output.stdout),
            stderr: String::from_utf8_lossy_owned(output.stderr),
            status: output.status,
        }
    }

    /// Asserts that the command has succeeded, and returns its standard output.
    #[track_caller]
    pub fn success(self) -> String {
        assert!(self.status.success(), "{}: {}{}", self.status, self.stdout, self.stderr);
        self.stdout
    }
}
