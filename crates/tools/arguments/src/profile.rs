//! The profile: the copy of a deployment's configuration file that `RUBELLITE_CONFIG` names. It gives a tool the addresses,
//! the login and the TLS settings that its command line lacks.
//!
//! The file is written for the servers' hosts, so its paths need not exist here. It may hold passwords, so no error quotes it.

use std::ffi::OsStr;
use std::io::{ErrorKind, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::time::Duration;

use client::{Address, Client, Options, os_text};
use cluster_admin::layout::Layout;
use config::directives::tls::AuthClients;
use config::{Config, GROUP_PORT_OFFSET, Included, Mode, Place, Reason, SENTINEL_PORT_OFFSET, Surroundings};
use discovery::{Fields, Kind};

use crate::{Fallback, Server};

pub const VARIABLE: &str = "RUBELLITE_CONFIG";
const MEMBER: &[u8] = b"_member";
const MAX_FILE_BYTES: u64 = 16 << 20;
/// How long a server may take to connect or reply while one is chosen, and how many are asked at once.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PROBES_AT_ONCE: usize = 16;
/// With more invalid lines than this, a file is no profile.
const MAX_MISTAKES: usize = 8;

pub struct Profile {
    /// The named file, and then those that it includes.
    pub files: Vec<PathBuf>,
    config: Config,
}

/// How well a server suits as the one that a tool talks to first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Silent,
    /// It belongs to a deployment with another name.
    Foreign,
    /// It refuses the login, is empty, or has been removed.
    Answers,
    Member,
    Primary,
}

impl Profile {
    pub fn is_set() -> bool {
        Profile::path().is_some()
    }

    /// An empty variable counts as unset.
    fn path() -> Option<PathBuf> {
        std::env::var_os(VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from)
    }

    pub fn from_environment() -> Result<Option<Profile>, String> {
        Profile::path()
            .map(|path| Profile::read(&path, &mut Vec::new()))
            .transpose()
            .map_err(|reason| format!("{VARIABLE}: {reason}"))
    }

    /// For a tool that only connects, and so is needed most after a bad edit. It warns of invalid lines, and skips them.
    pub fn despite_mistakes() -> Result<Option<Profile>, String> {
        static WARNING: Once = Once::new();
        Profile::from_environment().or_else(|error| {
            let Some(profile) = Profile::path().and_then(|path| Profile::salvage(&path)) else { return Err(error) };
            WARNING
                .call_once(|| drop(writeln!(std::io::stderr(), "Warning: {error}. A server would refuse this file.")));
            Ok(Some(profile))
        })
    }

    /// A skipped line may have named the deployment, or turned TLS on. Then the password would go astray.
    fn salvage(path: &Path) -> Option<Profile> {
        let mut invalid = Vec::new();
        let profile = (0..=MAX_MISTAKES).find_map(|_| Profile::read(path, &mut invalid).ok())?;
        let tls = &profile.config.tls;
        let has_no_tls = tls.port == 0 && tls.cert_file.is_none();
        (profile.name().is_some() && (profile.uses_tls() || has_no_tls)).then_some(profile)
    }

    /// Skips the `invalid` lines, and adds the next one that it meets.
    fn read(path: &Path, invalid: &mut Vec<(PathBuf, usize)>) -> Result<Profile, String> {
        let mut includes = Includes { files: vec![path.to_owned()], missing: None, invalid: invalid.clone() };
        let loaded = config::load(&includes.text(path)?, Mode::Server, &mut includes).map_err(|error| {
            let file = if let Place::Included { path, .. } = &error.place { as_path(path) } else { path };
            let number = error.line.as_ref().map(|(number, _)| *number);
            invalid.extend(number.map(|number| (file.to_owned(), number)));
            let line = number.map_or_default(|number| format!(", line {number}"));
            format!("{}{line}: {}", file.display(), error.reason)
        })?;
        let profile = Profile { files: includes.files, config: loaded.config };
        match includes.missing {
            // That file may name the deployment, and a guess would reach another one.
            Some(missing) if profile.name().is_none() => {
                Err(format!("{} includes {}, which is neither there nor beside it", path.display(), missing.display()))
            }
            _ => Ok(profile),
        }
    }

    /// Of the group or the named cluster.
    pub fn name(&self) -> Option<String> {
        let cluster = self.config.cluster.name.as_deref().map(|name| String::from_utf8_lossy(name).into_owned());
        cluster.or_else(|| Some(self.config.group.list.as_ref()?.name.clone()))
    }

    /// The directives that differ from their defaults, without secrets.
    pub fn settings(&self) -> Fields {
        let (mut settings, defaults) = (Fields::default(), Config::default());
        for it in config::directives::all().filter(|it| !it.flags.sensitive && !it.same(&self.config, &defaults)) {
            settings.set(it.name, String::from_utf8_lossy(&it.show(&self.config)));
        }
        settings
    }

    /// For `cluster shop`, the layout file `shop.shards` beside the profile.
    pub fn layout_file(&self) -> Option<PathBuf> {
        self.config.cluster.name.as_ref()?;
        Some(self.beside(format!("{}.shards", self.name()?)))
    }

    /// The members of the group, the nodes of the layout, or else the one server on this machine.
    pub fn addresses(&self) -> Result<Vec<Address>, String> {
        if let Some(path) = self.layout_file() {
            let failed = |reason| format!("{VARIABLE}: the cluster's addresses are in its layout file. {reason}");
            let layout = Layout::parse(&read_file(&path).map_err(failed)?);
            let lines = layout.map_err(|reason| failed(format!("{}: {reason}", path.display())))?.lines;
            let nodes = Vec::from_iter(lines.into_iter().flat_map(|line| line.addresses));
            return if nodes.is_empty() { Err(failed(format!("{} is empty", path.display()))) } else { Ok(nodes) };
        }
        let port = if self.uses_tls() { self.config.tls.port } else { self.config.network.port };
        Ok(match &self.config.group.list {
            Some(list) => {
                list.members.iter().map(|it| Address::tcp(String::from_utf8_lossy(&it.host), it.port)).collect()
            }
            None => vec![Address::tcp(Server::default().host, port)],
        })
    }

    /// Gives `server` the login and the TLS settings that it lacks. Another user than the profile's gets no password.
    pub fn complete(&self, server: &mut Server) {
        let security = &self.config.security;
        let member = security.member_password.as_deref().and_then(|both| both.split(|byte| *byte == b' ').next());
        server.user = server.user.take().or(member.map(|_| MEMBER.to_vec()));
        let password = match server.user.as_deref() {
            Some(MEMBER) => member,
            None | Some(b"default") => security.requirepass.as_deref(),
            Some(_) => None,
        };
        server.password = server.password.take().or(password.map(<[u8]>::to_vec));
        server.fallback = Fallback::At(self.all_ports());
        if self.uses_tls() && server.socket.is_none() {
            server.require_tls();
        }
        let (tls, flags) = (&self.config.tls, &mut server.tls);
        let named = |path: &Option<Vec<u8>>| path.as_deref().map(|path| self.beside(as_path(path)));
        if flags.ca_file.is_none() && flags.ca_folder.is_none() {
            (flags.ca_file, flags.ca_folder) = match self.beside("tls/ca.crt") {
                own if own.exists() => (Some(own), None),
                _ => (named(&tls.ca_cert_file), named(&tls.ca_cert_dir)),
            };
        }
        if self.uses_tls()
            && tls.auth_clients == AuthClients::Yes
            && flags.cert_file.is_none()
            && flags.key_file.is_none()
        {
            (flags.cert_file, flags.key_file) = match self.host_certificates() {
                Some(directory) => (Some(directory.join("node.crt")), Some(directory.join("node.key"))),
                None if tls.client_cert_file.is_some() => (named(&tls.client_cert_file), named(&tls.client_key_file)),
                None => (named(&tls.cert_file), named(&tls.key_file)),
            };
        }
    }

    /// Unless the command line has named a server, points `server` at the first listed primary that serves. Without one,
    /// it is the server that knows the deployment best. `server` is complete and prepared.
    pub fn choose(&self, server: &mut Server) -> Result<(), String> {
        if server.is_named {
            return Ok(());
        }
        let addresses = self.addresses()?;
        let mut best = (Rank::Silent, &addresses[0]);
        'search: for batch in addresses.chunks(PROBES_AT_ONCE).filter(|_| addresses.len() > 1) {
            let start = |address: &Address| {
                let (server, address, name) = (server.clone(), address.clone(), self.name());
                std::thread::Builder::new().spawn(move || rank(&server, &address, name)).ok()
            };
            for (probe, address) in Vec::from_iter(batch.iter().map(start)).into_iter().zip(batch) {
                let rank = probe.and_then(|probe| probe.join().ok().flatten()).unwrap_or(Rank::Silent);
                best = if rank > best.0 { (rank, address) } else { best };
                if rank == Rank::Primary {
                    break 'search;
                }
            }
        }
        if best.0 == Rank::Foreign {
            let name = self.name().unwrap_or_default();
            return Err(format!(
                "{VARIABLE} describes {name}, but {} belongs to a deployment with another name",
                best.1
            ));
        }
        if let Address::Tcp { host, port } = best.1 {
            (server.host, server.port) = (host.clone(), *port);
        }
        Ok(())
    }

    /// [`Profile::addresses`], with the ports beside each: of a member's group and Sentinel, or of a node's proxy.
    fn all_ports(&self) -> Vec<Address> {
        let beside = |address: Address| {
            [0, GROUP_PORT_OFFSET, SENTINEL_PORT_OFFSET].map(|offset| match &address {
                Address::Tcp { host, port } => Address::tcp(host, port.saturating_add(offset)),
                Address::Unix(_) => address.clone(),
            })
        };
        self.addresses().unwrap_or_default().into_iter().flat_map(beside).collect()
    }

    /// Whether the servers know each other by their TLS ports, or have no other.
    fn uses_tls(&self) -> bool {
        let Config { tls, network, .. } = &self.config;
        tls.port != 0 && (network.port == 0 || tls.replication || tls.cluster)
    }

    /// The directory that `rubellite certificates tls` has made for one of the hosts.
    fn host_certificates(&self) -> Option<PathBuf> {
        let directory = |address| match address {
            Address::Tcp { host, .. } => Some(self.beside("tls").join(host)),
            Address::Unix(_) => None,
        };
        self.addresses().ok()?.into_iter().filter_map(directory).find(|it| it.join("node.key").exists())
    }

    /// An absolute path stays as it is.
    fn beside(&self, path: impl AsRef<Path>) -> PathBuf {
        beside(&self.files[0], path.as_ref())
    }
}

fn rank(server: &Server, address: &Address, name: Option<String>) -> Option<Rank> {
    let timeout = Some(PROBE_TIMEOUT);
    let options = Options { connect_timeout: timeout, read_timeout: timeout, ..Options::new(server.security.clone()) };
    let mut client = Client::connect(address, &options).ok()?;
    server.log_in(&mut client).ok()?;
    let info = Fields::of_info(&client.call(&["INFO", "all"]).ok()?);
    let found = info.get("group_name").or(info.get("cluster_name")).filter(|it| !it.is_empty());
    Some(match info.text("durability_state") {
        _ if found.is_some() && found != name.as_deref() => Rank::Foreign,
        _ if info.is("group_state", "removed") || info.is("cluster_node_state", "removed") => Rank::Answers,
        "leading" if info.kind() == Some(Kind::Primary) && info.readiness().is_ok() => Rank::Primary,
        _ if info.number("durability_version") > 0 => Rank::Member,
        _ => Rank::Answers,
    })
}

/// Finds the included files at their paths, or else by their names beside the profile.
struct Includes {
    files: Vec<PathBuf>,
    missing: Option<PathBuf>,
    /// The lines to skip, by file and number.
    invalid: Vec<(PathBuf, usize)>,
}

impl Includes {
    fn text(&self, path: &Path) -> Result<Vec<u8>, String> {
        let text = read_file(path)?;
        let is_invalid = |number| self.invalid.iter().any(|it| it.0 == path && it.1 == number);
        let lines = text.split(|byte| *byte == b'\n').zip(1..);
        Ok(Vec::from_iter(lines.map(|(line, number)| if is_invalid(number) { &[] } else { line })).join(&b'\n'))
    }
}

impl Surroundings for Includes {
    fn include(&mut self, pattern: &[u8]) -> Result<Vec<Included>, Reason> {
        let (pattern, main) = (as_path(pattern), &self.files[0]);
        let existing = |pattern: &Path| {
            let found = runtime::source::glob(&beside(main, pattern)).unwrap_or_default();
            let is_missing = |path: &Path| path.metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound);
            Some(Vec::from_iter(found.into_iter().filter(|it| it != main && !is_missing(it))))
                .filter(|it| !it.is_empty())
        };
        // By its name alone, a pattern such as `*.conf` would match unrelated files.
        let name = pattern.file_name().filter(|name| !name.as_bytes().iter().any(|byte| b"*?[".contains(byte)));
        let Some(paths) = existing(pattern).or_else(|| existing(Path::new(name?))) else {
            self.missing = self.missing.take().or(name.map(|_| pattern.to_owned()));
            return Ok(Vec::new());
        };
        self.files.extend_from_slice(&paths);
        let read = |path: &PathBuf| Ok(Included { path: path.as_os_str().as_bytes().into(), text: self.text(path)? });
        paths.iter().map(read).collect::<Result<_, String>>().map_err(Reason::new)
    }

    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, Reason> {
        Ok(path.to_vec())
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    let mut text = Vec::new();
    match std::fs::File::open(path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut text)) {
        Ok(length) if length as u64 == MAX_FILE_BYTES => Err(format!("{}: the file is too large", path.display())),
        Ok(_) => Ok(text),
        Err(error) => Err(format!("{}: {}", path.display(), os_text(&error))),
    }
}

fn beside(file: &Path, path: &Path) -> PathBuf {
    file.parent().unwrap_or(file).join(path)
}

fn as_path(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: &str = "group shop a:1 b:2 c:3\n";
    const TLS: &str = "port 0\ntls-port 1\ntls-ca-cert-file /hosts/ca.crt\ntls-cert-file n.crt\ntls-key-file n.key\n";

    /// The first file is the profile.
    fn read(files: &[(&str, &str)]) -> (tempfile::TempDir, Result<Profile, String>) {
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = directory.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let profile = Profile::read(&directory.path().join(files[0].0), &mut Vec::new());
        (directory, profile)
    }

    fn completed(profile: &Profile, mut server: Server) -> Server {
        profile.complete(&mut server);
        server
    }

    fn listed(files: &[(&str, &str)]) -> Result<String, String> {
        let (_directory, profile) = read(files);
        Ok(Vec::from_iter(profile?.addresses()?.iter().map(Address::to_string)).join(" "))
    }

    #[test]
    fn addresses_come_from_the_group_line_the_layout_or_the_port() {
        assert_eq!(listed(&[("p", &format!("\u{feff}dir /only/there\r\n{GROUP}"))]).unwrap(), "a:1 b:2 c:3");
        assert_eq!(listed(&[("p", "cluster shop"), ("shop.shards", "a:1 b:1\nc:1")]).unwrap(), "a:1 b:1 c:1");
        assert_eq!(listed(&[("p", "port 7000")]).unwrap(), "127.0.0.1:7000");
        assert!(listed(&[("p", "cluster shop")]).unwrap_err().contains("shop.shards: No such file"));
        assert!(listed(&[("p", "cluster shop"), ("shop.shards", "# none")]).unwrap_err().ends_with("is empty"));
    }

    #[test]
    fn an_included_file_may_be_beside_the_profile_or_only_on_the_hosts() {
        assert_eq!(listed(&[("p", "include /hosts/g.conf"), ("g.conf", GROUP)]).unwrap(), "a:1 b:2 c:3");
        assert_eq!(listed(&[("p", &format!("include /hosts/p\n{GROUP}"))]).unwrap(), "a:1 b:2 c:3");
        assert_eq!(listed(&[("p", "include /hosts/*.conf"), ("other.conf", GROUP)]).unwrap(), "127.0.0.1:6379");
        assert!(listed(&[("p", "include /hosts/g.conf")]).unwrap_err().contains("includes /hosts/g.conf"));
    }

    #[test]
    fn an_error_names_the_line_without_quoting_it() {
        for line in ["member-password SECRET a b", "requirepas SECRET", "requirepass \"SECRET", "SECRET"] {
            let error = listed(&[("p", "include i"), ("i", &format!("\n{line}"))]).unwrap_err();
            assert!(error.contains("/i, line 2: ") && !error.contains("SECRET"), "{error}");
        }
    }

    #[test]
    fn invalid_lines_are_skipped_unless_the_password_could_go_astray() {
        let is_salvaged = |text: &str| {
            let (directory, strict) = read(&[("p", text), ("i", "\nmaxmemory 4gib")]);
            assert!(strict.is_err(), "{text}");
            Profile::salvage(&directory.path().join("p")).is_some()
        };
        assert!(is_salvaged(&format!("maxclient 5\r\n{GROUP}include i\nsave \"\n")));
        assert!(is_salvaged(&format!("{GROUP}{TLS}maxclient 5")));
        assert!(!is_salvaged(&GROUP.replace("group", "grup")));
        assert!(!is_salvaged(&format!("{GROUP}{}", TLS.replace("tls-port", "tls-prot"))));
        assert!(!is_salvaged(&format!("{GROUP}{}", "x\n".repeat(MAX_MISTAKES + 1))));
    }

    #[test]
    fn a_password_goes_only_to_its_user() {
        let both = "member-password new old\nrequirepass usual";
        for (text, user, password, expected) in [
            (both, None, None, "AUTH _member new"),
            (both, None, Some("given"), "AUTH _member given"),
            (both, Some("default"), None, "AUTH default usual"),
            (both, Some("app"), None, ""),
            ("requirepass usual", None, None, "AUTH usual"),
            ("requirepass usual", Some("_member"), None, ""),
        ] {
            let given = Server { user: user.map(Vec::from), password: password.map(Vec::from), ..Server::default() };
            let words = completed(&read(&[("p", text)]).1.unwrap(), given).authentication().unwrap_or_default();
            assert_eq!(String::from_utf8(words.join(&b' ')).unwrap(), expected);
        }
    }

    #[test]
    fn certificates_beside_the_profile_come_before_the_paths_on_the_hosts() {
        let files = |more: &str, beside: &[(&str, &str)]| {
            let (directory, profile) = read(&[&[("p", &*format!("{GROUP}{TLS}{more}"))], beside].concat());
            let server = completed(&profile.unwrap(), Server::default());
            assert!(server.is_secure());
            let short = |path: PathBuf| path.trim_prefix(&directory).display().to_string();
            [server.tls.ca_file, server.tls.key_file].map(|path| path.map_or_default(short))
        };
        assert_eq!(files("", &[]), ["/hosts/ca.crt", "n.key"]);
        assert_eq!(files("", &[("tls/ca.crt", ""), ("tls/b/node.key", "")]), ["tls/ca.crt", "tls/b/node.key"]);
        assert_eq!(files("tls-auth-clients no", &[("tls/ca.crt", "")]), ["tls/ca.crt", ""]);
        assert!(!completed(&read(&[("p", "tls-port 1")]).1.unwrap(), Server::default()).is_secure());
    }
}
