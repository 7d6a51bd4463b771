//! What every step has at hand: connections, waiting for a state, the record, the screen.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use client::{Address, Client, Value};
use discovery::Fields;
use inspect::access::Access;
use inspect::text::{shown, shown_bytes};
use topology::interrupt::Interrupt;

use crate::compare::Key;
use crate::record::Record;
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
}

/// A connection whose errors say of whom they speak.
pub struct Link {
    pub address: Address,
    client: Client,
}

/// What was seen while waiting.
pub enum Seen<T> {
    /// What was waited for is there.
    Is(T),
    /// Not yet; how far it is. Waiting ends when this stays the same for too long.
    NotYet(String),
}

impl Work {
    /// The error is a line for people.
    pub fn connect(&self, address: &Address) -> Result<Link, String> {
        if self.record.note("sentinels-login") == Some("no") && self.record.sentinels().contains(address) {
            return Link::open(&self.access.anonymous(), address);
        }
        Link::open(&self.access, address)
    }

    /// What a server says of itself, all sections.
    pub fn info(&self, address: &Address) -> Result<Fields, String> {
        self.connect(address)?.info()
    }

    /// Shuts an old server down, and waits until it has exited.
    pub fn shut_down(&mut self, mut old: Link) -> Result<(), String> {
        // Instead of a reply the connection ends.
        if let Some(refusal) = old.try_ask(&["SHUTDOWN"]).ok().as_ref().and_then(Value::as_error) {
            return Err(format!("{}: SHUTDOWN: {}. Stop it by other means", old.address, shown_bytes(refusal)));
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
    pub fn wait<T>(&mut self, what: &str, mut look: impl FnMut(&Work) -> Result<Seen<T>, String>) -> Result<T, String> {
        let (mut changed, mut last) = (Instant::now(), String::new());
        loop {
            self.interrupt.check()?;
            match look(self)? {
                Seen::Is(found) => return Ok(found),
                Seen::NotYet(state) if state != last => {
                    self.screen.progress(&state);
                    (changed, last) = (Instant::now(), state);
                }
                Seen::NotYet(_) if changed.elapsed() > PATIENCE => {
                    return Err(format!("timed out {what} after {} s without progress: {last}", PATIENCE.as_secs()));
                }
                Seen::NotYet(_) => {}
            }
            std::thread::sleep(INTERVAL);
        }
    }
}

impl Link {
    /// The error is a line for people.
    pub fn open(access: &Access, address: &Address) -> Result<Link, String> {
        match access.connect(address) {
            Ok(client) => Ok(Link { address: address.clone(), client }),
            Err(why) => Err(format!("{address}: {}", shown(&why.to_string()))),
        }
    }

    /// The answer. An error of the server is a line for people.
    pub fn ask<S: AsRef<[u8]>>(&mut self, words: &[S]) -> Result<Value, String> {
        let reply = self.try_ask(words)?;
        match reply.as_error() {
            // Without arguments, since they may be secret.
            Some(refusal) => Err(format!("{}: {}: {}", self.address, name(words), shown_bytes(refusal))),
            None => Ok(reply),
        }
    }

    /// The answer, which may be an error of the server.
    pub fn try_ask<S: AsRef<[u8]>>(&mut self, words: &[S]) -> Result<Value, String> {
        self.client.call(words).map_err(|error| format!("{}: {}: {error}", self.address, name(words)))
    }

    /// Many commands at once; answers may be errors of the server.
    pub fn pipeline<S: AsRef<[u8]>>(&mut self, commands: &[Vec<S>]) -> Result<Vec<Value>, String> {
        self.client.pipeline(commands).map_err(|error| format!("{}: {error}", self.address))
    }

    pub fn info(&mut self) -> Result<Fields, String> {
        Ok(Fields::of_info(&self.ask(&["INFO", "all"])?))
    }

    /// A setting; `None` if the server does not know it or does not tell.
    pub fn setting(&mut self, name: &str) -> Result<Option<String>, String> {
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
