//! The connection to one server. Its errors name the server and the command.

use std::time::{Duration, Instant};

use client::{Address, Client, Value};
use discovery::Fields;
use inspect::access::Access;
use inspect::text::shown_bytes;

use crate::error::{Error, Result};
use crate::redial::Redial;

pub struct Link {
    pub address: Address,
    client: Client,
    /// `None` over a connection that the caller has made.
    redial: Option<Box<Redial>>,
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

    /// Like [`Link::open`], for a connection with state that a new one would lack. It is never replaced.
    pub(crate) fn pinned(access: &Access, address: &Address) -> Result<Link> {
        Ok(Link { redial: None, ..Link::open(access, address)? })
    }

    /// How long a reply may take.
    pub(crate) fn set_timeout(&mut self, timeout: Duration) {
        // It fails only on a broken socket, which the next command reports.
        let _ = self.client.stream().set_timeouts(Some(timeout), Some(timeout));
    }

    /// Adds a command to those that [`Link::flush`] or [`Link::reply`] sends.
    pub(crate) fn queue(&mut self, words: &[&[u8]]) {
        self.client.queue(words);
    }

    /// `command` is for the error.
    pub(crate) fn flush(&mut self, command: &str) -> Result<()> {
        self.client.flush().map_err(|reason| self.lost(&[command], reason))
    }

    /// The reply to the oldest queued command, which may be an error of the server.
    pub(crate) fn reply(&mut self, command: &str) -> Result<Value> {
        self.client.reply().map_err(|reason| self.lost(&[command], reason))
    }

    /// The reply, unless it is an error.
    pub fn ask<S: AsRef<[u8]>>(&mut self, words: &[S]) -> Result<Value> {
        let reply = self.try_ask(words)?;
        match reply.as_error() {
            Some(refusal) => Err(self.refused(words, refusal)),
            None => Ok(reply),
        }
    }

    /// The reply, or `None` if the server refuses the command for good: it is unknown, or the login may not run it.
    pub(crate) fn ask_if_allowed(&mut self, words: &[&str]) -> Result<Option<Value>> {
        match self.ask(words) {
            Err(error) if error.may_pass() => Err(error),
            result => Ok(result.ok()),
        }
    }

    pub(crate) fn is_allowed(&mut self, words: &[&str]) -> Result<bool> {
        Ok(self.ask_if_allowed(words)?.is_some())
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

    /// Sends a command, and leaves its reply to [`Link::next_before`].
    pub fn send<S: AsRef<[u8]>>(&mut self, words: &[S]) -> Result<()> {
        self.client.queue(words);
        self.client.flush().map_err(|reason| self.lost(words, reason))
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
        let containers: [&[u8]; 6] = [b"CONFIG", b"CLIENT", b"CLUSTER", b"SENTINEL", b"ACL", b"FUNCTION"];
        containers.contains(&word)
    };
    let count = if words.first().is_some_and(|word| has_subcommand(word.as_ref())) { 2 } else { 1 };
    words.iter().take(count).map(|word| shown_bytes(word.as_ref())).collect::<Vec<_>>().join(" ")
}
