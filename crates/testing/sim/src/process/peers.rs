//! Requests to other nodes (`platform::Sockets::ask`), each on a connection of its own.

use std::collections::BTreeMap;
use std::io::{Error, ErrorKind};

use challenge::login::{Attempt, Step};
use platform::sockets::{PeerReply, PeerRequest};
use resp::value::{Decoder, Limits};

use super::links::Arrival;
use super::server::pid_of;
use crate::net::{CALLER, ConnId};
use crate::world::{Micros, Pid, Universe};

/// Receives the reply.
pub(super) type Done = Box<dyn FnOnce(PeerReply) + Send>;

struct Pending {
    /// Its `logins` are those that have not been answered. The command follows when there are none.
    request: PeerRequest,
    attempt: Option<Attempt>,
    done: Done,
    input: Vec<u8>,
    decoder: Decoder,
    until: Micros,
}

impl Pending {
    fn send_next(&mut self, conn: ConnId, u: &mut Universe) {
        let PeerRequest { peer, command, .. } = &mut self.request;
        if peer.logins.first().is_some_and(Vec::is_empty) {
            peer.logins.clear();
        }
        let (attempt, login) = peer.logins.first().map(|login| Attempt::begin(&peer.context, login)).unzip();
        self.attempt = attempt;
        u.send(conn, CALLER, login.map_or_else(|| command.clone(), |login| encoded(&login)));
    }

    fn received(&mut self, conn: ConnId, bytes: &[u8], u: &mut Universe) -> Option<PeerReply> {
        self.input.extend_from_slice(bytes);
        let (used, reply) = self.decoder.decode(&self.input).expect("a server sends replies");
        self.input.drain(..used);
        let reply = match self.attempt.as_mut() {
            None => reply?,
            Some(attempt) => match attempt.answer(reply?) {
                Step::Done(reply) => reply,
                Step::Send(command) => {
                    u.send(conn, CALLER, encoded(&command));
                    return None;
                }
            },
        };
        let logins = &mut self.request.peer.logins;
        match (logins.len(), reply.as_error()) {
            (0, _) => return Some(Ok(reply)),
            (1, Some(why)) => {
                return Some(Err(Error::new(ErrorKind::PermissionDenied, why.escape_ascii().to_string())));
            }
            (_, Some(_)) => _ = logins.remove(0),
            (_, None) => logins.clear(),
        }
        self.send_next(conn, u);
        None
    }
}

fn encoded(command: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    resp::encode::command(&mut bytes, command);
    bytes
}

/// The requests in flight.
#[derive(Default)]
pub(super) struct Peers(BTreeMap<ConnId, Pending>);

impl Peers {
    pub fn submit(&mut self, pid: Pid, request: PeerRequest, done: Done, u: &mut Universe) {
        let Some(to) = request.peer.host.parse().ok().and_then(pid_of) else {
            return done(Err(ErrorKind::NotFound.into()));
        };
        let (conn, until) = (u.connect(pid, to, request.peer.port), u.now + request.timeout.as_micros() as Micros);
        self.0.insert(
            conn,
            Pending {
                request,
                attempt: None,
                done,
                input: Vec::new(),
                decoder: Decoder::new(Limits::default()),
                until,
            },
        );
    }

    /// False if the connection is none of these.
    pub fn arrived(&mut self, conn: ConnId, arrival: Arrival<'_>, u: &mut Universe) -> bool {
        let Some(pending) = self.0.get_mut(&conn) else { return false };
        match arrival {
            Arrival::Connected => pending.send_next(conn, u),
            Arrival::Bytes(bytes) => {
                if let Some(reply) = pending.received(conn, bytes, u) {
                    u.close(conn, CALLER);
                    self.finish(conn, reply);
                }
            }
            Arrival::Closed(_) => self.finish(conn, Err(ErrorKind::ConnectionReset.into())),
        }
        true
    }

    fn finish(&mut self, conn: ConnId, reply: PeerReply) {
        if let Some(pending) = self.0.remove(&conn) {
            (pending.done)(reply);
        }
    }

    pub fn deadline(&self) -> Micros {
        self.0.values().map(|pending| pending.until).min().unwrap_or(Micros::MAX)
    }

    /// Ends the requests whose time is over.
    pub fn look(&mut self, u: &mut Universe) {
        while let Some(conn) = self.0.iter().find_map(|(conn, pending)| (pending.until <= u.now).then_some(*conn)) {
            u.close(conn, CALLER);
            self.finish(conn, Err(ErrorKind::TimedOut.into()));
        }
    }
}
