//! One connection's TLS: records in, plain bytes out, and the other way round. It has no socket.
//!
//! ```text
//!   what has come ──► take ──► plain bytes
//!                      └─► answers of the protocol ─┐
//!                              plain bytes ──► put ─┴─► send ──► what is to leave
//! ```
//!
//! Invariants
//! 1. After `take` nothing that has come and can be understood is left inside.
//! 2. When `take` fails, what waits to be sent tells the other side why.

use std::io::{self, BufRead, IoSlice, Write};
use std::net::Ipv4Addr;
use std::sync::Arc;

use rustls::client::ClientConnection;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, Connection};

use crate::accept::{Greeting, ServerConfig};
use crate::certificate::{self, Names, Validity};
use crate::reason::Error;

/// See the head of this file.
#[derive(Debug)]
pub struct Session {
    end: End,
    /// What tells a client that its first words were refused.
    refusal: Vec<u8>,
    is_over: bool,
}

#[derive(Debug)]
enum End {
    /// We were called, and wait for the first words.
    Called(Box<Greeting>),
    Talks(Box<Connection>),
}

impl Session {
    /// The end that is called.
    pub fn server(config: Arc<ServerConfig>) -> Self {
        Session::new(End::Called(Box::new(Greeting::new(config))))
    }

    /// The end that calls. Without a name the server is not told under which one it was called.
    pub fn client(config: Arc<ClientConfig>, name: Option<ServerName<'static>>) -> Result<Self, Error> {
        let nobody = || ServerName::IpAddress(Ipv4Addr::UNSPECIFIED.into());
        let connection = ClientConnection::new(config, name.unwrap_or_else(nobody))?;
        Ok(Session::new(End::Talks(Box::new(connection.into()))))
    }

    fn new(end: End) -> Self {
        Session { end, refusal: Vec::new(), is_over: false }
    }

    fn connection(&self) -> Option<&Connection> {
        match &self.end {
            End::Called(_) => None,
            End::Talks(connection) => Some(connection),
        }
    }

    /// On which curve both sides have agreed.
    #[cfg(test)]
    pub(crate) fn curve(&self) -> Option<rustls::NamedGroup> {
        Some(self.connection()?.negotiated_key_exchange_group()?.name())
    }

    /// Whether the handshake is done.
    pub fn is_open(&self) -> bool {
        self.connection().is_some_and(|connection| !connection.is_handshaking())
    }

    /// Whether the other side has said that nothing more comes.
    pub fn is_over(&self) -> bool {
        self.is_over
    }

    /// Whether it goes on with an earlier one.
    #[cfg(test)]
    pub(crate) fn is_resumed(&self) -> bool {
        self.connection().and_then(|connection| connection.handshake_kind()) == Some(rustls::HandshakeKind::Resumed)
    }

    /// Whom the other side's certificate names; `None` when it has shown none.
    pub fn peer(&self) -> Option<Names> {
        self.connection()?.peer_certificates()?.first().map(|der| certificate::names(der))
    }

    /// The number and the end of the other side's certificate; `None` when it has shown none.
    pub fn peer_validity(&self) -> Option<Validity> {
        certificate::validity(self.connection()?.peer_certificates()?.first()?)
    }

    /// Takes what has come, and appends what it says to `plain`.
    pub fn take(&mut self, mut records: &[u8], plain: &mut Vec<u8>) -> Result<(), Error> {
        while !records.is_empty() && !self.is_over {
            let taken = match &mut self.end {
                End::Called(greeting) => {
                    let Some(connection) = greeting.take(&mut records, &mut self.refusal)? else { continue };
                    self.end = End::Talks(Box::new(connection));
                    Ok(1)
                }
                // It refuses only what is too long for any record, which `process_new_packets` tells better.
                End::Talks(connection) => connection.read_tls(&mut records),
            };
            let End::Talks(connection) = &mut self.end else { continue };
            let state = connection.process_new_packets()?;
            let mut reader = connection.reader();
            let mut left = state.plaintext_bytes_to_read();
            while left > 0 {
                let Ok(part) = reader.fill_buf() else { break };
                plain.extend_from_slice(part);
                let len = part.len();
                reader.consume(len);
                left -= len;
            }
            self.is_over = state.peer_has_closed();
            if !matches!(taken, Ok(1..)) {
                return Err(rustls::Error::PeerSentOversizedRecord.into());
            }
        }
        Ok(())
    }

    /// Makes records of these bytes, as far as there is room for them; tells of how many.
    pub fn put(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match &mut self.end {
            End::Called(_) => Ok(0),
            End::Talks(connection) => connection.writer().write_vectored(slices),
        }
    }

    /// Whether something waits to be sent.
    pub fn has_unsent(&self) -> bool {
        match &self.end {
            End::Called(_) => !self.refusal.is_empty(),
            End::Talks(connection) => connection.wants_write(),
        }
    }

    /// Sends some of what waits.
    pub fn send(&mut self, to: &mut dyn Write) -> io::Result<usize> {
        match &mut self.end {
            End::Called(_) => {
                let sent = to.write(&self.refusal)?;
                self.refusal.drain(..sent);
                Ok(sent)
            }
            End::Talks(connection) => connection.write_tls(to),
        }
    }

    /// Says that nothing more will be sent.
    pub fn end(&mut self) {
        if let End::Talks(connection) = &mut self.end {
            connection.send_close_notify();
        }
    }
}
