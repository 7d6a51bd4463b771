//! Connections to the servers, and what is said when there is none.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arguments::{Login, Server};
use client::{Address, Client, Error, Options, Value};
use resp::value::Limits;

use crate::traffic::Tally;

/// How long a server may take to be reached, and to answer.
pub const PATIENCE: Duration = Duration::from_secs(3);

/// How consoles call themselves.
pub const NAME: &str = "rubellite-console";

/// What one reply may cost here.
const LIMITS: Limits = Limits { depth: 32, text: 64 << 20, elements: 4_000_000 };

/// As whom every server of a group is spoken to.
#[derive(Clone, Debug)]
pub struct Access {
    server: Server,
    /// By server address.
    tallies: Arc<Mutex<BTreeMap<String, Tally>>>,
}

/// A connection that counts its commands as the console's own.
pub struct Link {
    /// For what the user sends, which is not counted.
    pub client: Client,
    tally: Tally,
}

impl Link {
    pub fn call<S: AsRef<[u8]>>(&mut self, words: &[S]) -> Result<Value, Error> {
        self.tally.add(words);
        self.client.call(words)
    }

    /// Like [`Link::call`], but an error reply is an error.
    pub fn ask<S: AsRef<[u8]>>(&mut self, words: &[S]) -> Result<Value, crate::error::Error> {
        crate::error::accepted(self.call(words)?)
    }

    pub fn pipeline<S: AsRef<[u8]>>(&mut self, commands: &[Vec<S>]) -> Result<Vec<Value>, Error> {
        commands.iter().for_each(|words| self.tally.add(words));
        self.client.pipeline(commands)
    }
}

/// Why a server cannot be asked, in words for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// Nothing answers there, or not in time.
    Away(String),
    /// It has closed a connection, and may well take another one.
    Closed,
    /// It answers, and lets us in as nobody.
    Refused(String),
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trouble::Away(why) | Trouble::Refused(why) => f.write_str(why),
            Trouble::Closed => f.write_str("the server has closed the connection"),
        }
    }
}

impl Access {
    /// `server` has been prepared: its files for TLS are read.
    pub fn new(server: Server) -> Access {
        Access { server, tallies: Arc::default() }
    }

    pub fn server(&self) -> &Server {
        &self.server
    }

    /// The server that was named.
    pub fn first(&self) -> Address {
        self.server.address()
    }

    /// The database that was named.
    pub fn database(&self) -> i64 {
        self.server.db
    }

    /// The commands sent to a server.
    pub fn tally(&self, address: &Address) -> Tally {
        self.tallies.lock().unwrap_or_else(PoisonError::into_inner).entry(address.to_string()).or_default().clone()
    }

    pub fn connect(&self, address: &Address) -> Result<Link, Trouble> {
        let options = Options {
            connect_timeout: Some(PATIENCE),
            read_timeout: Some(PATIENCE),
            write_timeout: Some(PATIENCE),
            secure: self.server.caller.clone(),
            limits: LIMITS,
            ..Options::default()
        };
        let mut link = Link { client: Client::connect(address, &options).map_err(away)?, tally: self.tally(address) };
        if self.server.password.is_some() {
            link.tally.add(&["AUTH"]);
        }
        if let Login::Refused(text) = self.server.log_in(&mut link.client).map_err(away)? {
            return Err(refused(&text));
        }
        let name = link.call(&["CLIENT", "SETNAME", NAME]).map_err(away)?;
        match name.as_error() {
            Some(text) if text.starts_with(b"NOAUTH") => Err(refused(&String::from_utf8_lossy(text))),
            // A user without this right, or a server that is too old, is watched without a name.
            _ => Ok(link),
        }
    }
}

/// An error of the connection in words.
pub fn away(error: Error) -> Trouble {
    Trouble::Away(match error {
        lost if lost.is_lost() => return Trouble::Closed,
        Error::TimedOut => format!("no reply within {} s", PATIENCE.as_secs()),
        Error::Protocol(why) => format!("protocol error: not a Redis-compatible server, or it requires TLS ({why})"),
        other => {
            let text = other.to_string();
            let mut letters = text.chars();
            letters.next().into_iter().flat_map(char::to_lowercase).chain(letters).collect()
        }
    })
}

fn refused(text: &str) -> Trouble {
    Trouble::Refused(match text.split(' ').next().unwrap_or_default() {
        "NOAUTH" => "a password is required (REDISCLI_AUTH, -a PASSWORD or redis://USER:PASSWORD@HOST)".to_owned(),
        "WRONGPASS" => "wrong username or password".to_owned(),
        _ => format!("login rejected: {text}"),
    })
}

/// Whether an answer says that this user may not ask.
pub fn is_forbidden(reply: &Value) -> bool {
    reply.as_error().is_some_and(|text| text.starts_with(b"NOPERM"))
}
