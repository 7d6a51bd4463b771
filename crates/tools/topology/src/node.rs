//! One node: its name and port, its files, and the text of its configuration.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use resp::inline;

/// What a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    Server,
    Sentinel,
    Proxy,
}

/// A node of a topology.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    pub name: String,
    pub port: u16,
    pub program: Program,
    /// Lines of its configuration besides those that every node has.
    pub directives: Vec<String>,
    /// It speaks TLS, and nothing else.
    pub is_secure: bool,
    pub metrics_port: Option<u16>,
    /// Of a group's member: its group port and its Sentinel port.
    pub member_ports: Option<[u16; 2]>,
}

/// Where a node's files are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    pub folder: PathBuf,
    pub config: PathBuf,
    pub pid: PathBuf,
    pub log: PathBuf,
}

/// The directory of a topology's CA, and of the certificate that all its nodes and clients present.
pub(crate) fn tls_directory(topology: &Path) -> PathBuf {
    topology.join("tls")
}

impl Node {
    pub fn new(name: &str, port: u16) -> Node {
        Node {
            name: name.to_owned(),
            port,
            program: Program::Server,
            directives: Vec::new(),
            is_secure: false,
            metrics_port: None,
            member_ports: None,
        }
    }

    pub fn sentinel(name: &str, port: u16) -> Node {
        Node { program: Program::Sentinel, ..Node::new(name, port) }
    }

    pub fn with(mut self, directive: &str) -> Node {
        self.directives.push(directive.to_owned());
        self
    }

    /// The ports at which it serves clients.
    pub fn ports(&self) -> impl Iterator<Item = u16> + use<> {
        [self.port].into_iter().chain(self.member_ports.into_iter().flatten())
    }

    /// Its files, given the absolute path of the topology's folder.
    pub fn files(&self, topology: &Path) -> Files {
        let folder = topology.join(&self.name);
        Files {
            config: folder.join(match self.program {
                Program::Server => "redis.conf",
                Program::Sentinel => "sentinel.conf",
                Program::Proxy => "proxy.conf",
            }),
            pid: folder.join("server.pid"),
            log: folder.join("server.log"),
            folder,
        }
    }

    /// Writes its configuration file, unless there is one.
    pub fn configure(&self, files: &Files) -> io::Result<()> {
        if files.config.exists() {
            return Ok(());
        }
        fs::create_dir_all(&files.folder)?;
        runtime::files::replace(&files.config, self.config().as_ref())
    }

    /// The lines that make it accept only TLS.
    fn tls_directives(&self) -> [String; 8] {
        let file = |name: &str| quoted(&tls_directory(Path::new("..")).join(name));
        [
            "port 0".to_owned(),
            format!("tls-port {}", self.port),
            format!("tls-cert-file {}", file(certificates::CERTIFICATE)),
            format!("tls-key-file {}", file(certificates::KEY)),
            format!("tls-ca-cert-file {}", file(certificates::CA_CERTIFICATE)),
            "tls-auth-clients optional".to_owned(),
            "tls-replication yes".to_owned(),
            "tls-cluster yes".to_owned(),
        ]
    }

    fn config(&self) -> String {
        let head = match self.program {
            Program::Server | Program::Proxy => "# Generated once by `rubellite up`. Your edits are kept.",
            Program::Sentinel => "# Generated once by `rubellite up`. Sentinel rewrites this file to store its state.",
        };
        let mut lines = vec![head.to_owned(), "# Paths are relative, so start the node in this directory.".to_owned()];
        match self.is_secure {
            true => lines.extend(self.tls_directives()),
            false => lines.push(format!("port {}", self.port)),
        }
        // Unlike `dir .`, this fails in another directory, where the node would start without its data.
        lines.push(format!("dir ../{}", self.name));
        lines.extend(["bind 127.0.0.1", "daemonize yes", "pidfile server.pid", "logfile server.log"].map(String::from));
        lines.extend(self.metrics_port.map(|port| format!("metrics-port {port}")));
        if self.program == Program::Server {
            lines.push("appendonly yes".to_owned());
        }
        lines.extend(self.directives.iter().cloned());
        lines.join("\n") + "\n"
    }
}

impl Files {
    /// The password that the configuration asks for.
    pub fn password(&self) -> Option<Vec<u8>> {
        self.directive("requirepass").filter(|password| !password.is_empty())
    }

    /// The user and the password for administration. Shared users may differ from those in the files.
    pub fn login(&self) -> (Option<Vec<u8>>, Option<Vec<u8>>) {
        let member_password = fs::read(&self.config).ok().and_then(|text| config::member_password::in_file(&text));
        match member_password.filter(|_| self.directive("group").or(self.directive("cluster")).is_some()) {
            Some(password) => (Some(b"_member".to_vec()), Some(password)),
            None => (None, self.password()),
        }
    }

    /// The port that the configuration says, if it says one.
    pub fn port(&self) -> Option<u16> {
        self.number("port").filter(|port| *port != 0).or_else(|| self.number("tls-port"))
    }

    /// Where the node serves metrics, if it does.
    pub fn metrics_port(&self) -> Option<u16> {
        self.number("metrics-port").filter(|port| *port != 0)
    }

    /// Whether the configuration sets `durability replicated`.
    pub fn is_durable(&self) -> bool {
        self.directive("durability").is_some_and(|mode| mode.eq_ignore_ascii_case(b"replicated"))
    }

    fn number(&self, name: &str) -> Option<u16> {
        String::from_utf8(self.directive(name)?).ok()?.parse().ok()
    }

    /// How the node is called with TLS, if it speaks that alone.
    pub fn tls(&self) -> Option<tls::Flags> {
        let is_alone = self.directive("port").is_some_and(|port| port == b"0") && self.directive("tls-port").is_some();
        is_alone.then(|| tls::Flags {
            ca_file: self.path("tls-ca-cert-file"),
            cert_file: self.path("tls-cert-file"),
            key_file: self.path("tls-key-file"),
            ..tls::Flags::default()
        })
    }

    /// The value of a directive that names a file, as a node that was started in its directory finds it.
    pub(crate) fn path(&self, name: &str) -> Option<PathBuf> {
        self.directive(name).map(|path| self.folder.join(OsStr::from_bytes(&path)))
    }

    /// The value of a directive in the configuration file, where the last one counts.
    pub(crate) fn directive(&self, name: &str) -> Option<Vec<u8>> {
        let text = fs::read(&self.config).ok()?;
        let lines = text.rsplit(|byte| *byte == b'\n');
        let mut lines = lines.filter_map(|line| inline::split_owned(line).ok());
        let last = lines.find(|words| words.first().is_some_and(|word| word.eq_ignore_ascii_case(name.as_bytes())));
        last.and_then(|words| words.get(1).cloned())
    }

    /// The process id that the node wrote down.
    pub fn process_id(&self) -> Option<i32> {
        fs::read_to_string(&self.pid).ok()?.trim().parse().ok().filter(|pid| *pid > 1)
    }

    /// The last lines of its log.
    pub fn last_words(&self, count: usize) -> String {
        let text = fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }
}

/// A path as a quoted word of a configuration file.
pub fn quoted(path: &Path) -> String {
    let mut quoted = String::from("\"");
    for &byte in path.as_os_str().as_bytes() {
        match byte {
            b'"' | b'\\' => quoted.extend(['\\', char::from(byte)]),
            b' '..=b'~' => quoted.push(char::from(byte)),
            other => quoted.push_str(&format!("\\x{other:02x}")),
        }
    }
    quoted.push('"');
    quoted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_is_written_once() {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::new("replica-1", 7001).with("replicaof 127.0.0.1 7000");
        let files = node.files(dir.path());
        node.configure(&files).unwrap();
        let text = fs::read_to_string(&files.config).unwrap();
        assert!(text.contains("\nport 7001\n") && text.ends_with("\nreplicaof 127.0.0.1 7000\n"), "{text}");
        fs::write(&files.config, "port 1\nrequirepass \"a b\"\n").unwrap();
        node.configure(&files).unwrap();
        assert_eq!((files.password(), files.port()), (Some(b"a b".to_vec()), Some(1)));
    }

    #[test]
    fn any_path_can_be_said() {
        for path in [&b"/a b/\"c\"\\"[..], b"/\xc3\xa9\xff\n"] {
            let line = format!("dir {}", quoted(Path::new(OsStr::from_bytes(path))));
            assert_eq!(inline::split_owned(line.as_bytes()).unwrap(), [b"dir".to_vec(), path.to_vec()]);
        }
    }

    #[test]
    fn only_a_process_id_is_one() {
        let dir = tempfile::tempdir().unwrap();
        let files = Node::new("n", 1).files(dir.path());
        fs::create_dir(&files.folder).unwrap();
        for (text, expect) in [("123\n", Some(123)), ("1", None), ("0", None), ("-5", None), ("", None), ("x", None)] {
            fs::write(&files.pid, text).unwrap();
            assert_eq!(files.process_id(), expect, "{text:?}");
        }
    }
}
