//! Replaces a connection that the server's `timeout` has closed while it was idle.
//!
//! The check is a `PING` before the next command, so no command is ever sent twice.

use std::time::{Duration, Instant};

use client::{Address, Client, Error, Value};
use discovery::Fields;
use inspect::access::Access;

/// Less than the shortest `timeout`, which is one second.
const IDLE: Duration = Duration::from_millis(500);

/// What a new connection needs to take the place of the current one.
pub struct Redial {
    access: Access,
    /// Where the server listens now: a switchover changes its port.
    address: Address,
    /// Once it is known, no other process is accepted: neither a restarted server nor the one that took its port.
    run_id: Option<String>,
    db: Option<Vec<u8>>,
    is_readonly: bool,
    /// The connection has state that cannot be restored, such as a transaction.
    is_pinned: bool,
    used: Instant,
}

impl Redial {
    pub fn new(access: &Access, address: &Address) -> Redial {
        let (access, address, used) = (access.clone(), address.clone(), Instant::now());
        Redial { access, address, run_id: None, db: None, is_readonly: false, is_pinned: false, used }
    }

    /// Call it before each request. If the connection cannot be replaced, the error is that of its loss.
    pub fn refresh(&mut self, client: &mut Client) -> Result<(), Error> {
        if !self.is_pinned && self.used.elapsed() >= IDLE {
            match client.call(&["PING"]) {
                Ok(_) => {}
                Err(lost @ (Error::Closed | Error::Io(_))) => *client = self.dial().ok_or(lost)?,
                Err(other) => return Err(other),
            }
        }
        self.used = Instant::now();
        Ok(())
    }

    fn dial(&self) -> Option<Client> {
        let mut client = self.access.connect(&self.address).ok()?;
        let mut ask = |words: &[&[u8]]| client.call(words).ok().filter(|reply| reply.as_error().is_none());
        if let Some(id) = &self.run_id
            && !Fields::of_info(&ask(&[b"INFO", b"server"])?).is("run_id", id)
        {
            return None;
        }
        if let Some(db) = &self.db {
            ask(&[b"SELECT", db.as_slice()])?;
        }
        if self.is_readonly {
            ask(&[b"READONLY"])?;
        }
        Some(client)
    }

    /// Records the server's identity from its `INFO`.
    pub fn identify(&mut self, info: &Fields) {
        self.run_id = self.run_id.take().or_else(|| info.get("run_id").map(str::to_owned));
    }

    /// Records what a command has changed.
    pub fn observe<S: AsRef<[u8]>>(&mut self, words: &[S], reply: &Value) {
        if reply.as_error().is_some() {
            return;
        }
        let words: Vec<&[u8]> = words.iter().map(|word| word.as_ref()).collect();
        let own_port = if self.access.server.is_secure() { "tls-port" } else { "port" };
        match words[..] {
            [b"SELECT", db] => self.db = Some(db.to_vec()),
            [b"READONLY"] => self.is_readonly = true,
            [b"AUTH" | b"MULTI" | b"WATCH" | b"MONITOR", ..] => self.is_pinned = true,
            [b"CONFIG", b"SET", name, number] if name == own_port.as_bytes() => {
                if let Address::Tcp { port, .. } = &mut self.address {
                    *port = String::from_utf8_lossy(number).parse().unwrap_or(*port);
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use inspect::picture::order;

    use super::*;
    use crate::mock;

    #[test]
    fn a_closed_connection_is_restored_only_to_the_same_process_and_without_a_transaction() {
        for (run_id, last, is_restored) in [("a", "GET", true), ("b", "GET", false), ("a", "MULTI", false)] {
            let (commands, seen) = mpsc::channel();
            let moved = mock::server(move |line| {
                commands.send(line.to_owned()).unwrap();
                Some(mock::bulk(&format!("run_id:{run_id}")))
            });
            let (access, first) = (mock::access(), mock::server(|_| None));
            let (mut client, mut redial) = (access.connect(&first).unwrap(), Redial::new(&access, &first));
            redial.identify(&Fields::of_lines("run_id:a"));
            for line in ["SELECT 5", format!("CONFIG SET port {}", order(&moved).1).as_str(), last] {
                redial.observe(&line.split(' ').collect::<Vec<_>>(), &Value::Null);
            }
            redial.used -= IDLE;
            let reply = redial.refresh(&mut client).and_then(|()| client.call(&["DBSIZE"]));
            assert_eq!(reply.is_ok(), is_restored, "{run_id} {last}");
            if is_restored {
                assert_eq!(seen.try_iter().collect::<Vec<_>>(), ["INFO server", "SELECT 5", "DBSIZE"]);
            }
        }
    }
}
