//! A connection for one request from the page. Its commands count as the console's own load.

use std::time::Duration;

use client::{Address, Client, Limits, Value};
use inspect::access::{Access, Failure};

use crate::error::Error;

/// The client name of consoles.
pub const NAME: &str = "rubellite-console";

pub const TIMEOUT: Duration = Duration::from_secs(3);

/// The text limit is the default `proto-max-bulk-len`, so that any string or element can be downloaded.
pub const LIMITS: Limits = Limits { text: 512 << 20, ..inspect::probe::LIMITS };

/// How the console connects to every server. `server` has been prepared.
pub fn access(server: arguments::Server) -> Access {
    let mut access = Access::new(server, TIMEOUT);
    access.client_name = Some(NAME);
    access
}

/// Checks that the first server accepts the user. Without a password, only the reply to a command shows that.
pub fn check_login(access: &Access) -> Result<(), Failure> {
    let reply = access.connect(&access.server.address())?.call(&["CLIENT", "SETNAME", NAME])?;
    let refusal = reply.as_error().filter(|text| text.starts_with(b"NOAUTH"));
    refusal.map_or(Ok(()), |text| Err(Failure::Login(String::from_utf8_lossy(text).into_owned())))
}

pub struct Link {
    /// For the user's commands, which count as load.
    pub client: Client,
    pub place: String,
    /// The server's replication ID at the last poll.
    pub history: String,
    /// Whether each command is sent after `ASKING`, so that it finds the keys of a slot that is being imported.
    pub is_asking: bool,
    access: Access,
    address: Address,
}

impl Link {
    pub fn open(access: &Access, address: Address, limits: Limits) -> Result<Link, Error> {
        let place = address.to_string();
        let client = access.connect_with(&address, limits).map_err(|why| Error::Unreachable(place.clone(), why))?;
        Ok(Link { client, place, history: String::new(), is_asking: false, access: access.clone(), address })
    }

    pub fn call<S: AsRef<[u8]>>(&mut self, words: &[S]) -> Result<Value, Error> {
        if self.is_asking {
            return Ok(self.pipeline(&[Vec::from_iter(words)])?.pop().unwrap_or(Value::Null));
        }
        Ok(self.access.traffic.count(&self.address, words, || self.client.call(words))?)
    }

    /// Like [`Link::call`], but an error reply is an error.
    pub fn ask<S: AsRef<[u8]>>(&mut self, words: &[S]) -> Result<Value, Error> {
        let reply = self.call(words)?;
        reply.as_error().map(<[u8]>::to_vec).map_or(Ok(reply), |text| Err(Error::Refused(text)))
    }

    pub fn pipeline<S: AsRef<[u8]>>(&mut self, commands: &[Vec<S>]) -> Result<Vec<Value>, Error> {
        let asking = self.is_asking.then(|| vec![&b"ASKING"[..]]);
        let words = commands.iter().map(|words| Vec::from_iter(words.iter().map(S::as_ref)));
        let all = Vec::from_iter(words.flat_map(|words| asking.clone().into_iter().chain([words])));
        let replies = self.access.traffic.count_all(&self.address, &all, || self.client.pipeline(&all))?;
        let step = usize::from(self.is_asking);
        Ok(replies.into_iter().skip(step).step_by(step + 1).collect())
    }
}
