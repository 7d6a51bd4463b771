//! The monitor's connections: their logins, and the decoding of their replies.
//!
//! A connection outlives the password that it logged in with, and the loss would show only at the next failover. So
//! `AUTH` is repeated on the open connections. If it fails, they stay logged in.

use std::collections::{BTreeMap, BTreeSet};

use challenge::Context;
use challenge::login::{self, Attempt, Step};
use discovery::Address;
use resp::{Decoder, Value};

use crate::frame::Malformed;
use crate::link;

const RENEW_LOGIN_MS: u64 = 3000;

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
    attempt: Option<Attempt>,
    /// The commands that wait for the end of a challenge.
    held: Vec<Action>,
    /// Why `AUTH` failed. That matters only if the server then demands it.
    pub login_error: Option<String>,
    /// The server has accepted the login or demanded one. An open server would only log each further attempt.
    needs_login: bool,
    logged_in_at: Option<u64>,
}

impl Connection {
    fn is_refused(&self) -> bool {
        self.needs_login && self.login_error.as_ref().is_some_and(|error| error.starts_with("WRONGPASS"))
    }
}

pub struct Connections {
    pub actions: Vec<Action>,
    open: BTreeMap<ConnId, Connection>,
    last_id: ConnId,
    /// The arguments of `AUTH`.
    login: Vec<Vec<u8>>,
    context: Context,
    /// The result of [`Connections::refusals`] has changed.
    pub have_refusals_changed: bool,
}

impl Connections {
    pub fn new(login: Vec<Vec<u8>>, context: Context) -> Connections {
        Connections {
            actions: Vec::new(),
            open: BTreeMap::new(),
            last_id: 0,
            login,
            context,
            have_refusals_changed: false,
        }
    }

    pub fn get(&self, id: ConnId) -> Option<&Connection> {
        self.open.get(&id)
    }

    pub fn addresses(&self) -> impl Iterator<Item = (ConnId, &Address)> {
        self.open.iter().map(|(id, connection)| (*id, &connection.address))
    }

    pub fn open(&mut self, address: Address) -> ConnId {
        self.last_id += 1;
        let id = self.last_id;
        self.actions.push(Action::Connect(id, address.clone()));
        let (decoder, input, attempt, held, login_error, needs_login, logged_in_at) = Default::default();
        let connection = Connection { address, decoder, input, attempt, held, login_error, needs_login, logged_in_at };
        self.open.insert(id, connection);
        self.log_in(id);
        id
    }

    fn log_in(&mut self, id: ConnId) {
        let Some(connection) = self.open.get_mut(&id).filter(|_| !self.login.is_empty()) else { return };
        let (attempt, command) = Attempt::begin(&self.context, &self.login);
        connection.attempt = Some(attempt);
        self.actions.push(Action::Send(id, link::request(&command)));
    }

    /// Repeats the login if that is due. No reply to [`Connections::send`] may be outstanding.
    pub fn renew_login(&mut self, id: ConnId, now: u64) {
        let Some(connection) = self.open.get_mut(&id) else { return };
        let is_due = now >= *connection.logged_in_at.get_or_insert(now) + RENEW_LOGIN_MS;
        if is_due && connection.needs_login && connection.attempt.is_none() {
            connection.logged_in_at = Some(now);
            self.log_in(id);
        }
    }

    /// The servers that would refuse the login of a new connection.
    pub fn refusals(&self) -> Vec<Address> {
        let refused = self.open.values().filter(|connection| connection.is_refused());
        refused.map(|connection| connection.address.clone()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    pub fn send(&mut self, id: ConnId, words: &[impl AsRef<[u8]>]) {
        let challenged = self.open.get_mut(&id).filter(|it| it.attempt.is_some() && login::is_member(&self.login));
        challenged.map_or(&mut self.actions, |it| &mut it.held).push(Action::Send(id, link::request(words)));
    }

    pub fn close(&mut self, id: ConnId) {
        if let Some(connection) = self.open.remove(&id) {
            self.have_refusals_changed |= connection.is_refused();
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
            let Some(value) = value else { return Ok(None) };
            let step = match &mut connection.attempt {
                Some(attempt) => attempt.answer(value),
                None => Step::Done(value),
            };
            let value = match step {
                Step::Done(value) => value,
                Step::Send(command) => {
                    self.actions.push(Action::Send(id, link::request(&command)));
                    continue;
                }
            };
            let (was_refused, is_login) = (connection.is_refused(), connection.attempt.take().is_some());
            if is_login {
                self.actions.append(&mut connection.held);
                connection.login_error = value.as_error().map(|error| String::from_utf8_lossy(error).into_owned());
            }
            connection.needs_login |= value.as_error().map_or(is_login, |error| error.starts_with(b"NOAUTH"));
            self.have_refusals_changed |= connection.is_refused() != was_refused;
            if !is_login {
                return Ok(Some(value));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRONG: &str = "-WRONGPASS invalid username-password pair\r\n";

    /// After these first replies: whether the login is repeated later, and whether it then counts as refused.
    fn renewal(first: &str, second: &str) -> (bool, bool) {
        let mut connections = Connections::new(vec![b"secret".to_vec()], Context::default());
        let id = connections.open(Address::tcp("h", 1));
        let answer = |connections: &mut Connections, replies: &str| {
            connections.received(id, replies.as_bytes());
            while connections.next_reply(id).ok().flatten().is_some() {}
        };
        answer(&mut connections, first);
        connections.actions.clear();
        for now in [0, RENEW_LOGIN_MS - 1] {
            connections.renew_login(id, now);
        }
        assert_eq!(connections.actions, []);
        connections.renew_login(id, RENEW_LOGIN_MS);
        let is_repeated = !connections.actions.is_empty();
        answer(&mut connections, second);
        (is_repeated, !connections.refusals().is_empty())
    }

    #[test]
    fn a_login_is_repeated_only_where_it_is_needed() {
        assert_eq!(renewal("+OK\r\n", "+OK\r\n"), (true, false));
        assert_eq!(renewal("+OK\r\n", WRONG), (true, true));
        assert_eq!(renewal("+OK\r\n", "-LOADING\r\n"), (true, false));
        assert_eq!(renewal(&format!("{WRONG}:1\r\n"), ""), (false, false));
        assert_eq!(renewal(&format!("{WRONG}-NOAUTH\r\n"), WRONG), (true, true));
        assert_eq!(renewal(&format!("{WRONG}-NOAUTH\r\n"), "+OK\r\n"), (true, false));
    }
}
