//! What one server is asked, and how its answers are read. All questions of this crate stand here and in `hello.rs`.

use std::collections::BTreeMap;
use std::time::Instant;

use client::{Address, Client, Error, Value};
use discovery::{Fields, Node, sentinel};
use runtime::clock::unix_ms;

use crate::access::{Access, ConnectError};
use crate::facts;
use crate::picture::Server;
use crate::text::shown_bytes;

/// Settings whose values are secrets.
const SECRETS: [&str; 6] =
    ["requirepass", "masterauth", "primaryauth", "site-auth", "tls-key-file-pass", "tls-client-key-file-pass"];

/// A clock that was read in a longer time than this tells nothing about its difference to ours.
const BLUR_MS: i64 = 200;

/// What is to be asked besides INFO and the slow log: for figures that are looked at every second, as little as is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Depth {
    pub settings: bool,
    pub clients: bool,
    /// The nodes of a cluster. Each of them knows all.
    pub nodes: bool,
}

const WHOLE: Depth = Depth { settings: true, clients: true, nodes: true };

/// Is called with each command before it is sent.
pub type Observer = dyn Fn(&Address, &[&str]) + Send + Sync;

/// What a server has refused. A repeated survey does not try that again, because each attempt is an entry in `ACL LOG`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Refusals {
    pub login: Option<String>,
    commands: BTreeMap<String, String>,
}

/// Connects to a server and asks it everything.
pub(crate) fn look(access: &Access, address: &Address, refusals: &mut Refusals, observer: &Observer) -> Server {
    let mut server = Server { away: refusals.login.clone(), ..Server::new(address.clone(), access.tool()) };
    if server.away.is_some() {
        return server;
    }
    match connect(access, address, observer) {
        Ok(mut client) => Questions { client: &mut client, server: &mut server, refusals, observer }.run(WHOLE),
        Err(why) => {
            server.away = Some(why.to_string());
            refusals.login = server.away.clone().filter(|_| matches!(why, ConnectError::Login(_)));
        }
    }
    server
}

pub(crate) fn connect(access: &Access, address: &Address, observer: &Observer) -> Result<Client, ConnectError> {
    if access.server.password.is_some() {
        observer(address, &["AUTH"]);
    }
    access.connect(address)
}

/// Asks on an open connection. If that fails, `away` has the reason.
pub fn ask(client: &mut Client, server: &mut Server, depth: Depth) {
    Questions { client, server, refusals: &mut Refusals::default(), observer: &|_, _| () }.run(depth);
}

struct Questions<'a> {
    client: &'a mut Client,
    server: &'a mut Server,
    refusals: &'a mut Refusals,
    observer: &'a Observer,
}

impl Questions<'_> {
    fn run(mut self, depth: Depth) {
        self.server.away = self.all(depth).err().map(|error| match error {
            Error::TimedOut => "timed out".to_owned(),
            other => other.to_string(),
        });
    }

    /// The reply, or null if it is an error, which is recorded.
    fn ask(&mut self, words: &[&str]) -> Result<Value, Error> {
        let command = words.join(" ");
        let refusal = match self.refusals.commands.get(&command) {
            Some(refusal) => refusal.clone(),
            None => {
                (self.observer)(&self.server.address, words);
                let reply = self.client.call(words)?;
                let Some(refusal) = reply.as_error().map(shown_bytes) else { return Ok(reply) };
                refusal
            }
        };
        if refusal.starts_with("NOPERM") {
            self.refusals.commands.insert(command.clone(), refusal.clone());
        }
        self.server.unseen.push((command, refusal));
        Ok(Value::Null)
    }

    fn list(&mut self, words: &[&str]) -> Result<Vec<Value>, Error> {
        Ok(self.ask(words)?.as_array().unwrap_or_default().to_vec())
    }

    fn all(&mut self, depth: Depth) -> Result<(), Error> {
        self.server.info = Fields::of_info(&self.ask(&["INFO", "all"])?);
        if self.server.info.is_empty() {
            return Ok(());
        }
        if self.server.info.is_proxy() {
            // The other fields are those of its servers, which are asked themselves.
            let is_own = |name: &str| name.starts_with("proxy_") || ["run_id", "uptime_in_seconds"].contains(&name);
            let (all, own) = (std::mem::take(&mut self.server.info), &mut self.server.info);
            all.iter().filter(|(name, _)| is_own(name)).for_each(|(name, value)| own.set(name, value));
            own.set("connected_clients", all.text("proxy_connected_clients"));
            own.set("total_commands_processed", all.text("proxy_requests"));
            return Ok(());
        }
        if self.server.is_sentinel() {
            return self.watched();
        }
        if self.server.is_in_cluster() && depth.nodes {
            self.server.nodes = Node::parse_valid(&self.ask(&["CLUSTER", "NODES"])?);
        }
        self.server.slow = facts::slow_log(&self.ask(&["SLOWLOG", "GET", "128"])?);
        if depth.clients {
            let list = self.ask(&["CLIENT", "LIST"])?;
            self.server.clients = facts::clients(&String::from_utf8_lossy(list.as_bytes().unwrap_or_default()));
        }
        if depth.settings {
            self.settings()?;
            self.clock()?;
        }
        Ok(())
    }

    fn settings(&mut self) -> Result<(), Error> {
        self.certificate();
        self.server.config = Fields::of_reply(&self.ask(&["CONFIG", "GET", "*"])?);
        self.server.config.hide(&SECRETS);
        let events = self.list(&["LATENCY", "LATEST"])?;
        self.server.events = events.iter().filter_map(event).collect();
        let users = self.list(&["ACL", "LIST"])?;
        self.server.users = users.iter().filter_map(Value::as_bytes).map(user).collect();
        Ok(())
    }

    /// Redis does not tell how long its certificate is valid, but has shown it.
    fn certificate(&mut self) {
        let info = &mut self.server.info;
        if let Some(shown) =
            self.client.stream().peer_validity().filter(|_| info.get("tls_server_cert_serial").is_none())
        {
            info.set("tls_server_cert_serial", shown.serial);
            info.set("tls_server_cert_expires_in_seconds", shown.until - unix_ms() / 1000);
        }
    }

    fn clock(&mut self) -> Result<(), Error> {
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

    /// What a Sentinel watches, and whom it names.
    fn watched(&mut self) -> Result<(), Error> {
        for instance in sentinel::instances(&self.ask(&["SENTINEL", "MASTERS"])?) {
            let mut primary = instance.fields;
            let name = primary.text("name").to_owned();
            self.server.named.push(instance.address);
            // An error is the answer here: it says who is missing.
            let verdict = self.client.call(&["SENTINEL", "CKQUORUM", &name])?;
            primary.set("usable", verdict.as_error().map_or("yes".to_owned(), shown_bytes));
            for question in ["SENTINELS", "REPLICAS"] {
                let others = self.ask(&["SENTINEL", question, &name])?;
                self.server.named.extend(sentinel::instances(&others).map(|other| other.address));
            }
            self.server.watched.push(primary);
        }
        Ok(())
    }
}

fn event(entry: &Value) -> Option<(String, i64)> {
    let parts = entry.as_array()?;
    Some((shown_bytes(parts.first()?.as_bytes()?), parts.get(3)?.as_int()?))
}

/// A line of ACL LIST; that there are passwords is all that is kept of them.
fn user(line: &[u8]) -> String {
    let line = String::from_utf8_lossy(line);
    let words = line.split(' ').map(|word| if word.starts_with('#') { "#" } else { word });
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_read_and_secrets_left() {
        let bulk = |text: &[u8]| Value::Bulk(text.to_vec());
        assert_eq!(user(b"user a on #8bc8 ~* +@all"), "user a on # ~* +@all");
        let latest = Value::Array(vec![bulk(b"fork"), Value::Integer(1), Value::Integer(2), Value::Integer(300)]);
        assert_eq!(event(&latest), Some(("fork".to_owned(), 300)));
    }
}
