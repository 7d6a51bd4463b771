//! Reads one server over a connection that is kept between readings. All commands of this crate are here and in `hello.rs`.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use client::{Address, Client, Value};
use config::{Directive, Effect};
use discovery::{Fields, Node, sentinel};
use resp::value::Limits;
use runtime::clock::unix_ms;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::access::{Access, Failure};
use crate::login::{Link, Login};
use crate::picture::Server;
use crate::renames::Hidden;
use crate::text::shown_bytes;
use crate::{acl, durability, facts, group, machine};

/// A clock that took longer than this to read says nothing about its offset.
const BLUR_MS: i64 = 200;

/// How long a forbidden command is not sent again, because each attempt is an entry in `ACL LOG`.
pub(crate) const RETRY_FORBIDDEN: Duration = Duration::from_secs(300);

/// Servers that are read at the same time.
pub(crate) const AT_ONCE: usize = 32;

/// What one reply may cost.
pub const LIMITS: Limits = Limits { depth: 32, text: 64 << 20, elements: 4_000_000 };

/// What to read besides `INFO` and, of a Sentinel, the groups that it monitors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Depth {
    /// `CLUSTER NODES`.
    pub nodes: bool,
    /// All sections of `INFO`, and the slow log.
    pub commands: bool,
    /// `INFO commandstats` beside the default sections. Redis before 7.0 refuses that.
    pub counters: bool,
    /// `LATENCY HISTOGRAM`.
    pub histograms: bool,
    /// `CLIENT LIST`.
    pub clients: bool,
    /// Directives, users, logins, renamed commands, functions, witnesses, latency events, the clock, and the process if
    /// it runs on this machine. Of a group's member, also its Sentinel port.
    pub settings: bool,
    /// What answers at a member's group port.
    pub front: bool,
}

impl Depth {
    /// Roles, links, slots and readiness.
    pub const STATUS: Depth = Depth {
        nodes: true,
        commands: false,
        counters: false,
        histograms: false,
        clients: false,
        settings: false,
        front: false,
    };
    /// All that the checks need.
    pub const ALL: Depth = Depth { commands: true, clients: true, settings: true, front: true, ..Depth::STATUS };
}

/// The connection to one address, made when it is needed.
#[derive(Debug)]
pub struct Probe {
    access: Access,
    address: Address,
    client: Option<Client>,
    /// Commands that were answered with `NOPERM`, with the time and the error.
    forbidden: BTreeMap<String, (Instant, String)>,
    /// The renamed commands of the process with this run ID. They cannot change, and are costly to read.
    hidden: Option<(String, Hidden)>,
    /// Of a group's member whose settings were read: the connection to its Sentinel port.
    sentinel: Option<Box<Probe>>,
}

/// Reads servers in parallel, so that those that hang cost one timeout together. The result is in the order of `probes`.
pub fn read_all<'a>(probes: impl IntoIterator<Item = &'a mut Probe>, depth: Depth) -> Vec<Server> {
    let mut slots: Vec<(&mut Probe, Option<Server>)> = probes.into_iter().map(|probe| (probe, None)).collect();
    for batch in slots.chunks_mut(AT_ONCE) {
        thread::scope(|scope| {
            for (probe, server) in batch {
                drop(thread::Builder::new().spawn_scoped(scope, move || *server = Some(probe.read(depth))));
            }
        });
    }
    // This may run inside a server, which must survive a lack of threads.
    slots.into_iter().map(|(probe, server)| server.unwrap_or_else(|| probe.read(depth))).collect()
}

impl Probe {
    pub fn new(access: &Access, address: Address) -> Probe {
        Probe {
            access: access.clone(),
            address,
            client: None,
            forbidden: BTreeMap::new(),
            hidden: None,
            sentinel: None,
        }
    }

    pub fn address(&self) -> &Address {
        &self.address
    }

    /// What the server reports now. [`Server::failure`] says whether it answered.
    pub fn read(&mut self, depth: Depth) -> Server {
        let was_connected = self.client.is_some();
        let mut server = Server::new(self.address.clone(), String::new());
        server.away = Reading { probe: self, server: &mut server }.all(depth).err();
        (server.tool, server.profile) = (self.access.at(&self.address).tool(), self.access.profile.clone());
        // A server closes its connections when it restarts or changes its role.
        if was_connected && server.away == Some(Failure::Closed) { self.read(depth) } else { server }
    }

    /// Sends a command at most once. An error reply is a value. A member's Sentinel gets the `SENTINEL` commands.
    pub fn call<S: AsRef<[u8]>>(&mut self, words: &[S]) -> Result<Value, Failure> {
        let is_for_sentinel = words.first().is_some_and(|name| name.as_ref() == b"SENTINEL");
        if let Some(sentinel) = self.sentinel.as_mut().filter(|_| is_for_sentinel) {
            return sentinel.call(words);
        }
        let mut client = self.take_client()?;
        // After an error the connection is dropped, because a late reply would be taken for the next one.
        let reply = self.access.traffic.count(&self.address, words, || client.call(words))?;
        self.client = Some(client);
        Ok(reply)
    }

    /// Sleeps, but returns early when the server closes the connection.
    pub fn wait(&mut self, time: Duration) {
        let Some(client) = &self.client else { return thread::sleep(time) };
        if is_closed_within(client, time) {
            self.client = None;
            // A server that closes every connection must not be polled in a tight loop.
            thread::sleep(time.min(Duration::from_millis(50)));
        }
    }

    /// Another port of a member, which has the users of the server.
    fn beside(&self, address: Address) -> Probe {
        self.access.expect(&address, false);
        Probe::new(&self.access, address)
    }

    fn take_client(&mut self) -> Result<Client, Failure> {
        let open = self.client.take().filter(|client| !is_closed_within(client, Duration::ZERO));
        open.map_or_else(|| self.access.connect_with(&self.address, LIMITS), Ok)
    }
}

/// No reply is due, so any input means the end of the connection.
fn is_closed_within(client: &Client, time: Duration) -> bool {
    let timeout = Timespec::try_from(time).ok();
    poll(&mut [PollFd::new(client, PollFlags::IN)], timeout.as_ref()).is_ok_and(|ready| ready > 0)
}

struct Reading<'a> {
    probe: &'a mut Probe,
    server: &'a mut Server,
}

impl Reading<'_> {
    fn all(&mut self, depth: Depth) -> Result<(), Failure> {
        self.info(match depth {
            Depth { commands: true, .. } | Depth { settings: true, .. } => &["INFO", "all"],
            Depth { counters: true, .. } => &["INFO", "default", "commandstats"],
            _ => &["INFO"],
        })?;
        if self.server.info.is_empty() {
            return Ok(());
        }
        if self.server.is_sentinel() {
            self.groups()?;
            if depth.settings {
                self.users()?;
                self.logins(Reading::sentinel_login)?;
            }
        } else if self.server.info.is_proxy() {
            self.server.info = proxy_fields(&self.server.info);
            self.server.logins.extend(Login::of_proxy(&self.server.info));
        } else {
            self.data(depth)?;
            self.other_ports(depth);
        }
        if depth.settings {
            self.server.process = machine::process(&self.server.info, &self.server.config);
        }
        Ok(())
    }

    fn info(&mut self, words: &[&str]) -> Result<(), Failure> {
        let mut client = self.probe.take_client()?;
        let (traffic, server) = (&self.probe.access.traffic, &mut *self.server);
        let (reply, own_calls) = traffic.around_info(&server.address, || client.call(words));
        let reply = reply?;
        (server.info, server.own_calls) = (Fields::of_info(&reply), own_calls);
        server.unseen.extend(reply.as_error().map(|error| (words.join(" "), shown_bytes(error))));
        server.ips.extend(client.stream().peer_addr().ok().flatten().map(|peer| peer.ip().to_canonical()));
        traffic.identify(&server.address, server.info.text("run_id"));
        server.certified = client.stream().peer().map(|names| names.hosts);
        // Redis reports nothing of its certificate, and Valkey not its lifetime. But they have presented it.
        let is_unreported = !server.info.is_empty() && server.info.get("tls_server_cert_lifetime_seconds").is_none();
        if let Some(presented) = client.stream().peer_validity().filter(|_| is_unreported) {
            server.info.set("tls_server_cert_lifetime_seconds", presented.lifetime());
            if server.info.get("tls_server_cert_serial").is_none() {
                server.info.set("tls_server_cert_expires_in_seconds", presented.until - unix_ms() / 1000);
                server.info.set("tls_server_cert_serial", presented.serial);
            }
        }
        self.probe.client = Some(client);
        Ok(())
    }

    /// The reply, or null if it is an error, which is recorded.
    fn ask(&mut self, words: &[&str]) -> Result<Value, Failure> {
        // The arguments of COMMAND INFO would fill the report.
        let command = if words.starts_with(&["COMMAND", "INFO"]) { &words[..2] } else { words }.join(" ");
        let error = match self.probe.forbidden.get(&command).filter(|(at, _)| at.elapsed() < RETRY_FORBIDDEN) {
            Some((_, error)) => error.clone(),
            None => {
                let reply = self.call(words)?;
                let Some(error) = reply.as_error().map(shown_bytes) else { return Ok(reply) };
                if error.starts_with("NOPERM") {
                    self.probe.forbidden.insert(command.clone(), (Instant::now(), error.clone()));
                }
                error
            }
        };
        self.server.unseen.push((command, error));
        Ok(Value::Null)
    }

    /// Never reconnects: all replies of a reading must come from the process that answered `INFO`.
    fn call(&mut self, words: &[&str]) -> Result<Value, Failure> {
        let probe = &mut *self.probe;
        let mut client = probe.client.take().ok_or(Failure::Closed)?;
        let reply = probe.access.traffic.count(&probe.address, words, || client.call(words))?;
        probe.client = Some(client);
        Ok(reply)
    }

    fn list(&mut self, words: &[&str]) -> Result<Vec<Value>, Failure> {
        Ok(self.ask(words)?.as_array().unwrap_or_default().to_vec())
    }

    fn data(&mut self, depth: Depth) -> Result<(), Failure> {
        if depth.nodes && self.server.is_in_cluster() {
            self.server.nodes = Node::parse_valid(&self.ask(&["CLUSTER", "NODES"])?);
            // `Server::myself` is called for every pair of servers.
            self.server.nodes.sort_by_key(|node| !node.has_flag("myself"));
        }
        if depth.commands {
            // `doctor` ranks the whole log, and the live views show only the latest entries.
            let most = if depth.settings { "10000" } else { "128" };
            self.server.slow = facts::slow_log(&self.ask(&["SLOWLOG", "GET", most])?);
        }
        if depth.histograms {
            self.server.histograms = facts::histograms(&self.ask(&["LATENCY", "HISTOGRAM"])?);
        }
        if depth.clients {
            let list = self.ask(&["CLIENT", "LIST"])?;
            self.server.clients = facts::clients(&String::from_utf8_lossy(list.as_bytes().unwrap_or_default()));
        }
        if depth.settings {
            let config = Fields::of_reply(&self.ask(&["CONFIG", "GET", "*"])?);
            self.server.config = without_secrets(&config, &self.withheld_secrets(&config)?);
            self.server.events = self.list(&["LATENCY", "LATEST"])?.iter().filter_map(event).collect();
            self.users()?;
            self.logins(|_| {
                let password = config.get("masterauth");
                Ok(password.map(|password| Login::with_password(Link::Primary, config.text("masteruser"), password)))
            })?;
            self.libraries()?;
            self.cluster_state()?;
            if durability::is_primary(&self.server.info) {
                self.server.witnesses = durability::witnesses(&self.ask(&["DURABILITY", "STATUS"])?);
            }
            self.clock()?;
        }
        Ok(())
    }

    /// For Redis and Valkey. Our `INFO` has `serving_reason`, so a monitoring user needs no further permission.
    fn cluster_state(&mut self) -> Result<(), Failure> {
        if self.server.is_in_cluster() && self.server.info.get("serving_reason").is_none() {
            let cluster = Fields::of_info(&self.ask(&["CLUSTER", "INFO"])?);
            if let Some(state) = cluster.get("cluster_state") {
                self.server.info.set("cluster_state", state);
            }
        }
        Ok(())
    }

    /// Reads a member's Sentinel port and group port. Their failures are findings, and do not end the reading.
    fn other_ports(&mut self, depth: Depth) {
        let (probe, server) = (&mut *self.probe, &mut *self.server);
        let address = server.listed_address().and_then(|own| group::sentinel_of(&own));
        let Some(address) = address.filter(|_| depth.settings && server.is_member()) else { return };
        let known = probe.sentinel.take().filter(|sentinel| sentinel.address == address);
        let mut sentinel = known.unwrap_or_else(|| Box::new(probe.beside(address)));
        let reading = sentinel.read(Depth::STATUS);
        server.unseen.extend(reading.unseen.iter().filter(|_| reading.failure().is_none()).cloned());
        (server.sentinel, probe.sentinel) = (Some(Box::new(reading)), Some(sentinel));
        // Without a primary, the group port would keep the connection waiting.
        let has_primary = server.info.is("durability_state", "leading") || server.info.is_linked();
        let is_due = depth.front && has_primary && server.info.is("group_state", "member");
        let front = group::front(&server.info).filter(|_| is_due);
        server.front = front.map(|address| Box::new(probe.beside(address).read(Depth::STATUS)));
    }

    /// The fingerprints of the secrets that Rubellite's `CONFIG GET` has omitted, because the user is no administrator.
    fn withheld_secrets(&mut self, config: &Fields) -> Result<Fields, Failure> {
        // That of `member-password` is withheld too.
        let mut secrets = secret_directives().filter(|it| !it.flags.hidden && it.effect != Effect::MemberPassword);
        let is_withheld = config.get("shared-config").is_some() && secrets.any(|it| config.get(it.name).is_none());
        Ok(if is_withheld { Fields::of_reply(&self.ask(&["ACL", "LOGINS", "SECRETS"])?) } else { Fields::default() })
    }

    /// The users, and the commands that none of them can run under its own name.
    fn users(&mut self) -> Result<(), Failure> {
        self.server.users = self.list(&["ACL", "LIST"])?.iter().filter_map(Value::as_bytes).map(acl::mask).collect();
        let run_id = self.server.info.text("run_id").to_owned();
        self.server.hidden = match self.probe.hidden.take().filter(|(of, _)| *of == run_id) {
            Some((_, hidden)) => Some(hidden),
            None => Hidden::read(|words| self.ask(words))?,
        };
        self.probe.hidden = self.server.hidden.clone().map(|hidden| (run_id, hidden));
        Ok(())
    }

    /// `otherwise` finds what it can on Redis and Valkey.
    fn logins(&mut self, otherwise: impl FnOnce(&mut Self) -> Result<Option<Login>, Failure>) -> Result<(), Failure> {
        if self.server.program().0 == "Rubellite" {
            let reply = self.ask(&["ACL", "LOGINS"])?;
            let is_unknown = |(command, why): &mut (String, String)| command == "ACL LOGINS" && why.starts_with("ERR");
            if self.server.unseen.pop_if(is_unknown).is_none() {
                self.server.logins = reply.as_array().unwrap_or_default().iter().filter_map(Login::parse).collect();
                return Ok(());
            }
        }
        let login = otherwise(self)?;
        self.server.logins.extend(login);
        Ok(())
    }

    /// A Sentinel without `sentinel-pass` uses its `requirepass`, which it does not show.
    fn sentinel_login(&mut self) -> Result<Option<Login>, Failure> {
        let config = Fields::of_reply(&self.ask(&["SENTINEL", "CONFIG", "GET", "sentinel-*"])?);
        let password = config.get("sentinel-pass").filter(|password| !password.is_empty());
        Ok(password.map(|password| Login::with_password(Link::Sentinels, config.text("sentinel-user"), password)))
    }

    /// A server that is loading or out of touch with its primary is expected to differ.
    fn libraries(&mut self) -> Result<(), Failure> {
        let info = &self.server.info;
        if info.is("loading", "1") || self.server.is_replica() && !info.is_linked() {
            return Ok(());
        }
        self.server.libraries = match info.int("number_of_libraries") {
            None => None,
            Some(0) => Some(BTreeMap::new()),
            Some(_) => {
                let reply = self.ask(&["FUNCTION", "LIST", "WITHCODE"])?;
                reply.as_array().map(|libraries| libraries.iter().filter_map(library).collect())
            }
        };
        Ok(())
    }

    fn clock(&mut self) -> Result<(), Failure> {
        let (asked, before) = (Instant::now(), unix_ms());
        let time = self.list(&["TIME"])?;
        let took = asked.elapsed().as_millis() as i64;
        let part = |at: usize| time.get(at).and_then(Value::as_int);
        if let (Some(seconds), Some(micros), true) = (part(0), part(1), took <= BLUR_MS) {
            let there = seconds.saturating_mul(1000).saturating_add(micros / 1000);
            self.server.clock = Some(there.saturating_sub(before + took / 2));
        }
        Ok(())
    }

    /// The groups that a Sentinel monitors.
    fn groups(&mut self) -> Result<(), Failure> {
        for primary in sentinel::instances(&self.ask(&["SENTINEL", "MASTERS"])?) {
            let mut entry = primary.fields.clone();
            let name = entry.text("name").to_owned();
            self.server.instances.push((name.clone(), primary));
            // An error is the answer here: it says what is missing.
            let verdict = self.call(&["SENTINEL", "CKQUORUM", &name])?;
            entry.set("usable", verdict.as_error().map_or("yes".to_owned(), shown_bytes));
            // Sentinels before Redis 5 know only the old word.
            let is_old = ["2.", "3.", "4."].iter().any(|it| self.server.info.text("redis_version").starts_with(it));
            for members in ["SENTINELS", if is_old { "SLAVES" } else { "REPLICAS" }] {
                let others = self.ask(&["SENTINEL", members, &name])?;
                self.server.instances.extend(sentinel::instances(&others).map(|other| (name.clone(), other)));
            }
            self.server.watched.push(entry);
        }
        Ok(())
    }
}

/// A proxy's own fields. The others describe its servers, which are read themselves.
fn proxy_fields(all: &Fields) -> Fields {
    let mut own = Fields::default();
    let is_own = |name: &str| name.starts_with("proxy_") || ["run_id", "uptime_in_seconds"].contains(&name);
    all.iter().filter(|(name, _)| is_own(name)).for_each(|(name, value)| own.set(name, value));
    own.set("connected_clients", all.text("proxy_connected_clients"));
    own.set("total_commands_processed", all.text("proxy_requests"));
    own
}

fn secret_directives() -> impl Iterator<Item = &'static Directive> {
    config::directives::all().filter(|it| it.flags.sensitive)
}

/// Equal secrets stay equal, also if only the fingerprint of one is known. An empty one stays empty.
fn without_secrets(settings: &Fields, fingerprints: &Fields) -> Fields {
    let mut masked = settings.clone();
    for name in secret_directives().flat_map(|it| it.names()).filter(|name| !settings.text(name).is_empty()) {
        masked.set(name, acl::digest(&::acl::PasswordHash::of(settings.text(name).as_bytes()).fingerprint()));
    }
    fingerprints.iter().for_each(|(name, fingerprint)| masked.set(name, acl::digest(fingerprint.as_bytes())));
    masked
}

fn library(entry: &Value) -> Option<(String, String)> {
    let field = |name| entry.field(name)?.as_bytes();
    Some((shown_bytes(field("library_name")?), acl::digest(field("library_code")?)))
}

fn event(entry: &Value) -> Option<(String, i64)> {
    let parts = entry.as_array()?;
    Some((shown_bytes(parts.first()?.as_bytes()?), parts.get(3)?.as_int()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::TcpListener;

    #[test]
    fn a_latency_event_has_its_worst_time() {
        let latest = vec![Value::Bulk(b"fork".to_vec()), Value::Integer(1), Value::Integer(2), Value::Integer(300)];
        assert_eq!(event(&Value::Array(latest)), Some(("fork".to_owned(), 300)));
    }

    #[test]
    fn secrets_are_masked_under_all_their_names() {
        // The SHA-256 of `abc` begins with these digits.
        let withheld = Fields::of_lines("site-auth:ba78");
        let masked = without_secrets(&Fields::of_lines("masterauth:abc\nrequirepass:\nhz:10"), &withheld);
        assert!(masked.text("masterauth").len() > 3 && masked.text("masterauth") == masked.text("site-auth"));
        assert_eq!([masked.text("requirepass"), masked.text("hz")], ["", "10"]);
    }

    #[test]
    fn a_connection_is_kept_until_the_server_closes_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = Address::tcp("127.0.0.1", listener.local_addr().unwrap().port());
        let server = thread::spawn(move || {
            for (id, replies) in [("a", 2), ("b", 1)] {
                let (mut stream, _) = listener.accept().unwrap();
                for _ in 0..replies {
                    stream.read_exact(&mut [0; b"*1\r\n$4\r\nINFO\r\n".len()]).unwrap();
                    stream.write_all(format!("$8\r\nrun_id:{id}\r\n").as_bytes()).unwrap();
                }
            }
        });
        let mut probe = Probe::new(&Access::new(arguments::Server::default(), Duration::from_secs(60)), address);
        assert_eq!([(); 3].map(|()| probe.read(Depth::STATUS).info.text("run_id").to_owned()), ["a", "a", "b"]);
        server.join().unwrap();
    }
}
