//! How servers are reached, and how a person would reach them by hand.

use std::fmt;
use std::time::Duration;

use arguments::{Login, Server, bytes};
use client::{Address, Client, Options};

use crate::text::shell_word;

/// How long a server may take to accept a connection.
const CONNECT: Duration = Duration::from_secs(3);

/// What the command line said about user, password and TLS. It holds for each server of a deployment.
#[derive(Clone, Debug)]
pub struct Access {
    pub server: Server,
    /// The flags with which `rubellite cli` comes in as well, without a password.
    pub flags: String,
    /// How long a server may take to answer one question.
    pub patience: Duration,
}

/// Why a server gave no usable connection.
#[derive(Debug)]
pub enum ConnectError {
    Connection(client::Error),
    /// The error reply to `AUTH`.
    Login(String),
}

impl fmt::Display for ConnectError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConnectError::Connection(error) => error.fmt(f),
            ConnectError::Login(text) => f.write_str(text),
        }
    }
}

impl Access {
    /// `server` is prepared, and has its password.
    pub fn new(server: Server, patience: Duration) -> Access {
        Access { flags: flags_by_hand(&server, false), server, patience }
    }

    /// From what the flags have said. A password that they do not tell is asked for, or stands in the environment.
    pub fn prepare(mut server: Server, asks_password: bool, patience: Duration) -> Result<Access, String> {
        server.prepare()?;
        let flags = flags_by_hand(&server, asks_password);
        if asks_password {
            server.password = Some(cli::ask_password("Please input password: ").map_err(|error| error.to_string())?);
        } else if server.password.is_none() {
            let variables = ["REDISCLI_AUTH", "VALKEYCLI_AUTH"];
            server.password = variables.iter().find_map(std::env::var_os).map(|value| bytes(&value).to_vec());
        }
        Ok(Access { server, flags, patience })
    }

    /// Connects and authenticates.
    pub fn connect(&self, address: &Address) -> Result<Client, ConnectError> {
        let options = Options {
            connect_timeout: Some(CONNECT),
            read_timeout: Some(self.patience),
            write_timeout: Some(self.patience),
            multipath: self.server.multipath,
            secure: self.server.caller.clone(),
            ..Options::default()
        };
        let mut client = Client::connect(address, &options).map_err(ConnectError::Connection)?;
        match self.server.log_in(&mut client).map_err(ConnectError::Connection)? {
            Login::Refused(text) => Err(ConnectError::Login(text)),
            Login::Done | Login::Needless(_) => Ok(client),
        }
    }

    /// The same without user and password.
    pub fn anonymous(&self) -> Access {
        Access { server: Server { user: None, password: None, ..self.server.clone() }, ..self.clone() }
    }

    /// The tool with which a person gets in as well, to which only the place is missing.
    pub fn tool(&self) -> String {
        format!("rubellite cli{}", self.flags)
    }
}

/// What `rubellite cli` needs to be told as well, without secrets.
fn flags_by_hand(server: &Server, asks_password: bool) -> String {
    let mut flags: String = server.flags_again().iter().map(|word| format!(" {}", shell_word(word))).collect();
    if asks_password || server.password.is_some() {
        flags.push_str(" --askpass");
    }
    flags
}
