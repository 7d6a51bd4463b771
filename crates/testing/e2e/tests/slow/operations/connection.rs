//! A connection with optional TLS and login. `client` is only the transport: the harness parses the replies.

use std::io::{self, BufReader, Read};
use std::time::Duration;

use client::{Address, Client, Options};
use e2e::Reply;

use crate::support::tls;

/// What a client needs in order to connect.
#[derive(Clone, Default)]
pub struct Access {
    pub tls: bool,
    /// The user and the password.
    pub login: Option<(&'static str, String)>,
}

pub struct Connection(BufReader<Transport>);

struct Transport(Client);

impl Read for Transport {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read_raw(buffer).map_err(io::Error::other)
    }
}

impl Connection {
    pub fn open(port: u16, access: &Access, timeout: Duration) -> io::Result<Connection> {
        let options = if access.tls { tls::options(Some("client")) } else { Options::default() };
        let timeout = Some(timeout);
        let options = Options { connect_timeout: timeout, read_timeout: timeout, write_timeout: timeout, ..options };
        let client = Client::connect(&Address::tcp("127.0.0.1", port), &options).map_err(io::Error::other)?;
        let mut connection = Connection(BufReader::new(Transport(client)));
        if let Some((user, password)) = &access.login {
            connection.call(&format!("AUTH {user} {password}"))?;
        }
        Ok(connection)
    }

    /// Runs one command. An error reply is an error.
    pub fn call(&mut self, line: &str) -> io::Result<Reply> {
        let reply = self.pipeline(&[line])?.remove(0);
        if reply.is_error() { Err(io::Error::other(reply.to_string())) } else { Ok(reply) }
    }

    /// Sends all commands, and returns all replies, including errors.
    pub fn pipeline(&mut self, lines: &[impl AsRef<str>]) -> io::Result<Vec<Reply>> {
        let client = &mut self.0.get_mut().0;
        for line in lines {
            client.queue_raw(&e2e::encode(&e2e::words::split(line.as_ref()).expect("matching quotes")));
        }
        client.flush().map_err(io::Error::other)?;
        lines.iter().map(|_| Reply::read(&mut self.0)).collect()
    }
}
