//! The monitor's connections: their logins, and the decoding of their replies.

use std::collections::BTreeMap;

use discovery::Address;
use resp::{Decoder, Value};

use crate::frame::Malformed;
use crate::link;

/// Names one of the monitor's connections. No number is used twice.
pub type ConnId = u64;

/// What the driver has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Connect(ConnId, Address),
    /// Sends the bytes, once the connection is established.
    Send(ConnId, Vec<u8>),
    Close(ConnId),
}

pub struct Connection {
    pub address: Address,
    decoder: Decoder,
    input: Vec<u8>,
    /// The reply to `AUTH` is still to come.
    is_logging_in: bool,
    /// Why `AUTH` failed. That matters only if the server then demands it.
    pub login_error: Option<String>,
}

pub struct Connections {
    pub actions: Vec<Action>,
    open: BTreeMap<ConnId, Connection>,
    last_id: ConnId,
    /// The arguments of `AUTH`.
    login: Vec<Vec<u8>>,
}

impl Connections {
    pub fn new(login: Vec<Vec<u8>>) -> Connections {
        Connections { actions: Vec::new(), open: BTreeMap::new(), last_id: 0, login }
    }

    pub fn get(&self, id: ConnId) -> Option<&Connection> {
        self.open.get(&id)
    }

    pub fn addresses(&self) -> impl Iterator<Item = (ConnId, &Address)> {
        self.open.iter().map(|(id, connection)| (*id, &connection.address))
    }

    pub fn open(&mut self, address: Address) -> ConnId {
        self.last_id += 1;
        let (id, is_logging_in) = (self.last_id, !self.login.is_empty());
        self.actions.push(Action::Connect(id, address.clone()));
        let (decoder, input) = Default::default();
        self.open.insert(id, Connection { address, decoder, input, is_logging_in, login_error: None });
        if is_logging_in {
            self.send(id, &[&[b"AUTH".to_vec()], &self.login[..]].concat());
        }
        id
    }

    pub fn send(&mut self, id: ConnId, words: &[impl AsRef<[u8]>]) {
        self.actions.push(Action::Send(id, link::request(words)));
    }

    pub fn close(&mut self, id: ConnId) {
        if self.open.remove(&id).is_some() {
            self.actions.push(Action::Close(id));
        }
    }

    pub fn received(&mut self, id: ConnId, bytes: &[u8]) {
        if let Some(connection) = self.open.get_mut(&id) {
            connection.input.extend_from_slice(bytes);
        }
    }

    /// The next complete reply, apart from that to `AUTH`.
    pub fn next_reply(&mut self, id: ConnId) -> Result<Option<Value>, Malformed> {
        let Some(connection) = self.open.get_mut(&id) else { return Ok(None) };
        loop {
            let (used, value) = connection.decoder.decode(&connection.input).map_err(|_| Malformed)?;
            connection.input.drain(..used);
            match value {
                Some(value) if std::mem::take(&mut connection.is_logging_in) => {
                    connection.login_error = value.as_error().map(|error| String::from_utf8_lossy(error).into_owned());
                }
                value => return Ok(value),
            }
        }
    }
}
