//! What every step has at hand: connections, waiting for a state, the record, the screen.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use client::{Address, Client, Value};
use discovery::Fields;
use inspect::access::Access;
use inspect::text::shown_bytes;
use topology::interrupt::Interrupt;

use crate::compare::Key;
use crate::error::{Error, Result};
use crate::record::Record;
use crate::redial::Redial;
use crate::screen::Screen;

/// How long nothing may change before waiting ends.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// How often is looked.
const INTERVAL: Duration = Duration::from_millis(25);

/// An adoption under way.
pub struct Work {
    /// How servers are reached, old ones and ours alike: users and passwords are taken over.
    pub access: Access,
    pub record: Record,
    pub screen: Screen,
    pub interrupt: Interrupt,
    /// Keys that have changed each time they were compared, by the number of their pair.
    pub busy: BTreeMap<usize, Vec<Key>>,
    /// A rollback copies no settings to the old servers, because they may be why Rubellite does not serve.
    pub keeps_old_settings: bool,
}

/// A connection whose errors say of whom they speak.
pub struct Link {
    pub address: Address,
    client: Client,
    /// `None` over a connection that the caller has made.
    redial: Option<Box<Redial>>,
}

/// What was seen while waiting.
pub enum Seen<T> {
    /// What was waited for is there.
    Is(T),
    /// Not yet; how far it is. Waiting ends when this stays the same for too long.
    NotYet(String),
}

/// The subcommand of `CONFIG` that sets a shared directive on this server alone. With `shared-config yes`, `SET` changes
/// the whole deployment, even if it is sent to a replica.
pub fn local_set(link: &mut Link) -> Result<&'static str> {
    Ok(if link.info()?.get("shared_config_version").is_some() { "SETLOCAL" } else { "SET" })
}

impl Work {
    pub fn connect(&self, address: &Address) -> Result<Link> {
        if self.record.note("sentinels-login") == Some("no") && self.record.sentinels().contains(address) {
            return Link::open(&self.access.anonymous(), address);
        }
        Link::open(&self.access, address)
    }

    /// What a server says of itself, all sections.
    pub fn info(&self, address: &Address) -> Result<Fields> {
        self.connect(address)?.info()
    }

    /// Fails after Ctrl-C.
    pub fn check_interrupt(&self) -> Result<()> {
        if self.interrupt.came() { Err(Error::Interrupted) } else { Ok(()) }
    }

    /// Shuts an old server down, and waits until it has exited.
    pub fn shut_down(&mut self, mut old: Link) -> Result<()> {
        // Instead of a reply the connection ends.
        if let Some(refusal) = old.try_ask(&["SHUTDOWN"]).ok().as_ref().and_then(Value::as_error) {
            return Err(old.refused(&["SHUTDOWN"], refusal));
        }
        self.wait("waiting for an old server to exit", |work| {
            Ok(match work.connect(&old.address) {
                Err(_) => Seen::Is(()),
                Ok(_) => Seen::NotYet(format!("{} is saving its data and shutting down", old.address)),
            })
        })?;
        self.screen.tell(&format!("stopped the old server at {}", old.address));
        Ok(())
    }

    /// Looks until it is there. Ends when nothing has changed for long, when somebody interrupts, and with the error of `look`.
    pub fn wait<T>(&mut self, what: &str, look: impl FnMut(&Work) -> Result<Seen<T>>) -> Result<T> {
        self.wait_at_most(PATIENCE, what, look)
    }

    /// The same, with another limit on the time without progress.
    pub fn wait_at_most<T>(
        &mut self,
        limit: Duration,
        what: &str,
        mut look: impl FnMut(&Work) -> Result<Seen<T>>,
    ) -> Result<T> {
        let (mut changed, mut last) = (Instant::now(), String::new());
        loop {
            self.check_interrupt()?;
            match look(self)? {
                Seen::Is(found) => return Ok(found),
                Seen::NotYet(state) if state != last => {
                    self.screen.progress(&state);
                    (changed, last) = (Instant::now(), state);
                }
                Seen::NotYet(_) if changed.elapsed() > limit => {
                    return Err(Error::TimedOut { what: what.to_owned(), seconds: limit.as_secs(), state: last });
                }
                Seen::NotYet(_) => {}
            }
            std::thread::sleep(INTERVAL);
        }
    }
}

impl Link {
    /// Over a connection that has logged in. `address` is for messages.
    pub fn over(address: Address, client: Client) -> Link {
        Link { address, client, redial: None }
    }

    pub fn open(access: &Access, address: &Address) -> Result<Link> {
        match access.connect(address) {
            Ok(client) => {
                Ok(Link { address: address.clone(), client, redial: Some(Box::new(Redial::new(access, address))) })
            }
            Err(reason) => Err(Error::Connect { address: address.clone(), reason }),
        }
    }

    /// The reply, unless it is an error.
    pub fn ask<S: AsRef<[u8]>>(&mut self, words: &[S]) -> Result<Value> {
        let reply = self.try_ask(words)?;
        match reply.as_error() {
            Some(refusal) => Err(self.refused(words, refusal)),
            None => Ok(reply),
        }
    }

    /// The answer, which may be an error of the server.
    pub fn try_ask<S: AsRef<[u8]>>(&mut self, words: &[S]) -> Result<Value> {
        let reply = self.ready().and_then(|client| client.call(words)).map_err(|reason| self.lost(words, reason))?;
        if let Some(redial) = &mut self.redial {
            redial.observe(words, &reply);
        }
        Ok(reply)
    }

    /// The connection, or a new one if the server has closed it while it was idle.
    fn ready(&mut self) -> Result<&mut Client, client::Error> {
        if let Some(redial) = &mut self.redial {
            redial.refresh(&mut self.client)?;
        }
        Ok(&mut self.client)
    }

    pub fn refused<S: AsRef<[u8]>>(&self, words: &[S], reply: &[u8]) -> Error {
        Error::Refused { address: self.address.clone(), command: name(words), reply: shown_bytes(reply) }
    }

    pub fn bad_reply(&self, command: &'static str) -> Error {
        Error::BadReply { address: self.address.clone(), command }
    }

    fn lost<S: AsRef<[u8]>>(&self, words: &[S], reason: client::Error) -> Error {
        Error::Connection { address: self.address.clone(), command: name(words), reason }
    }

    /// Many commands at once; answers may be errors of the server.
    pub fn pipeline<S: AsRef<[u8]>>(&mut self, commands: &[Vec<S>]) -> Result<Vec<Value>> {
        let replies = self.ready().and_then(|client| client.pipeline(commands));
        let replies = replies.map_err(|reason| self.lost(commands.first().map_or(&[], Vec::as_slice), reason))?;
        if let Some(redial) = &mut self.redial {
            commands.iter().zip(&replies).for_each(|(words, reply)| redial.observe(words.as_slice(), reply));
        }
        Ok(replies)
    }

    /// The next value that the server pushes, unless the deadline comes first.
    pub fn next_before(&mut self, deadline: Instant) -> Result<Option<Value>> {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() || self.client.stream().set_timeouts(Some(left), None).is_err() {
            return Ok(None);
        }
        match self.client.next_value() {
            Err(client::Error::TimedOut) => Ok(None),
            value => value.map(Some).map_err(|reason| self.lost(&["MONITOR"], reason)),
        }
    }

    pub fn info(&mut self) -> Result<Fields> {
        let info = Fields::of_info(&self.ask(&["INFO", "all"])?);
        if let Some(redial) = &mut self.redial {
            redial.identify(&info);
        }
        Ok(info)
    }

    /// A setting; `None` if the server does not know it or does not tell.
    pub fn setting(&mut self, name: &str) -> Result<Option<String>> {
        let reply = self.try_ask(&["CONFIG", "GET", name])?;
        Ok(Fields::of_reply(&reply).get(name).map(str::to_owned))
    }
}

/// The command and its subcommand.
fn name<S: AsRef<[u8]>>(words: &[S]) -> String {
    let has_subcommand = |word: &[u8]| {
        let containers: [&[u8]; 5] = [b"CONFIG", b"CLIENT", b"CLUSTER", b"SENTINEL", b"ACL"];
        containers.contains(&word)
    };
    let count = if words.first().is_some_and(|word| has_subcommand(word.as_ref())) { 2 } else { 1 };
    words.iter().take(count).map(|word| shown_bytes(word.as_ref())).collect::<Vec<_>>().join(" ")
}
