//! How servers are reached, and how a person would reach them by hand.

use std::fmt;
use std::io::ErrorKind;
use std::time::Duration;

use arguments::{Login, Server, bytes};
use client::{Address, Client, Error, Options};
use resp::error::proxy::is_connection_limit;
use resp::value::Limits;

use crate::text::shell_word;
use crate::traffic::Traffic;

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
    /// For `CLIENT SETNAME`.
    pub client_name: Option<&'static str>,
    pub traffic: Traffic,
}

/// Why a server could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The connection was refused.
    NotListening,
    /// In the words of the operating system or of TLS.
    Connection(String),
    TimedOut,
    Closed,
    /// The reply is not RESP.
    Protocol(String),
    /// The error reply to `AUTH`.
    Login(String),
    /// The error reply to `INFO`; empty if the reply had no fields.
    Info(String),
    /// It requires a password, and its address comes from a Sentinel hello message.
    PasswordWithheld,
}

impl Failure {
    /// Whether the server did not answer, as opposed to answering with an error.
    pub fn is_down(&self) -> bool {
        !matches!(self, Failure::Login(_) | Failure::Info(_) | Failure::PasswordWithheld)
    }

    /// Whether the server has refused the connection because it has too many clients.
    pub(crate) fn is_connection_limit(&self) -> bool {
        matches!(self, Failure::Login(text) | Failure::Info(text) if is_connection_limit(text.as_bytes()))
    }

    /// Whether the server has rejected the user, and noted that in its `ACL LOG`.
    pub(crate) fn is_denial(&self) -> bool {
        matches!(self, Failure::Login(text) | Failure::Info(text) if text.starts_with("WRONGPASS") || text.starts_with("NOPERM"))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Connect(error) if error.kind() == ErrorKind::ConnectionRefused => Failure::NotListening,
            Error::TimedOut => Failure::TimedOut,
            Error::Protocol(error) => Failure::Protocol(error.to_string()),
            lost if lost.is_lost() => Failure::Closed,
            other => Failure::Connection(other.to_string()),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Failure::NotListening => "Connection refused",
            Failure::TimedOut => "timed out",
            Failure::Closed => "Server closed the connection",
            Failure::Connection(text) | Failure::Protocol(text) | Failure::Login(text) => text,
            Failure::Info(text) if text.is_empty() => "INFO returned nothing",
            Failure::Info(text) if text.starts_with("NOAUTH") => {
                "authentication required (use --askpass or set REDISCLI_AUTH)"
            }
            Failure::Info(text) => return write!(f, "INFO failed: {text}"),
            Failure::PasswordWithheld => {
                "the password is not sent to an address found through Sentinel hello messages; give the address of a \
                 Sentinel instead"
            }
        })
    }
}

impl std::error::Error for Failure {}

impl Access {
    /// `server` is prepared, and has its password.
    pub fn new(server: Server, patience: Duration) -> Access {
        Access {
            flags: flags_by_hand(&server, false),
            server,
            patience,
            client_name: None,
            traffic: Traffic::default(),
        }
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
        Ok(Access { flags, ..Access::new(server, patience) })
    }

    /// Connects and authenticates.
    pub fn connect(&self, address: &Address) -> Result<Client, Failure> {
        self.connect_with(address, Limits::default())
    }

    /// The same, with limits on the size of replies.
    pub fn connect_with(&self, address: &Address, limits: Limits) -> Result<Client, Failure> {
        let options = Options {
            connect_timeout: Some(CONNECT),
            read_timeout: Some(self.patience),
            write_timeout: Some(self.patience),
            multipath: self.server.multipath,
            limits,
            ..Options::new(self.server.security.clone())
        };
        let mut client = Client::connect(address, &options)?;
        if self.server.password.is_some()
            && let Login::Refused(text) = self.traffic.count(address, &["AUTH"], || self.server.log_in(&mut client))?
        {
            return Err(Failure::Login(text));
        }
        if let Some(name) = self.client_name {
            // A user without this permission stays unnamed.
            let words = ["CLIENT", "SETNAME", name];
            self.traffic.count(address, &words, || client.call(&words))?;
        }
        Ok(client)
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
