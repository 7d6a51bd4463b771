//! How servers are reached, and how a person would reach them by hand.

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arguments::login::SentinelLogin;
use arguments::{Arguments, Login, Server};
use client::{Address, Client, Error, Options};
use discovery::Fields;
use resp::error::common::is_unknown_command;
use resp::error::proxy::is_connection_limit;
use resp::value::Limits;

use crate::text::{shell_word, shown_bytes};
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
    /// What Sentinels get in place of the user and password of `server`.
    pub sentinel: SentinelLogin,
    /// The settings that the profile changes, without secrets. Empty unless the profile has supplied the address.
    pub profile: Arc<Fields>,
    /// Whether a Sentinel answers at an address. Clones share this.
    kinds: Arc<Mutex<BTreeMap<Address, bool>>>,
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
            flags: flags_by_hand(&server, server.password.is_some()),
            server,
            patience,
            client_name: None,
            traffic: Traffic::default(),
            sentinel: SentinelLogin::default(),
            profile: Arc::default(),
            kinds: Arc::default(),
        }
    }

    /// From the login flags, and the next operand if there is one. The profile supplies the rest.
    pub fn from_arguments(arguments: &mut Arguments, patience: Duration) -> Result<Access, String> {
        arguments.take_server()?;
        let mut access = Access::from_login(arguments, patience)?;
        if let Some(profile) = arguments.profile()?.filter(|_| !access.server.is_named) {
            profile.choose(&mut access.server)?;
            access.profile = Arc::new(profile.settings());
        }
        Ok(access)
    }

    /// For a tool that has its addresses from elsewhere.
    pub fn from_login(arguments: &mut Arguments, patience: Duration) -> Result<Access, String> {
        let (server, is_password_given) = arguments.login(cli::ask_password)?;
        let flags = flags_by_hand(&arguments.server, is_password_given);
        Ok(Access { flags, sentinel: arguments.sentinel_login(), ..Access::new(server, patience) })
    }

    /// Connects and authenticates.
    pub fn connect(&self, address: &Address) -> Result<Client, Failure> {
        self.connect_with(address, Limits::default())
    }

    /// The same, with limits on the size of replies.
    pub fn connect_with(&self, address: &Address, limits: Limits) -> Result<Client, Failure> {
        if self.has_sentinel_login() && !self.kinds().contains_key(address) {
            return self.identify(address, limits);
        }
        // After a failure, another kind of process may take the address.
        self.at(address).open(address, limits).inspect_err(|_| _ = self.kinds().remove(address))
    }

    fn open(&self, address: &Address, limits: Limits) -> Result<Client, Failure> {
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

    /// Connects to an address that may be a Sentinel's. That shows only after a login, so the likelier one is tried
    /// first: a Sentinel with a password can be reached only from the address of a Sentinel or a proxy.
    fn identify(&self, address: &Address, limits: Limits) -> Result<Client, Failure> {
        let attempt = |as_sentinel: bool| {
            let mut client = self.for_kind(as_sentinel).open(address, limits)?;
            let words = ["SENTINEL", "MYID"];
            let reply = self.traffic.count(address, &words, || client.call(&words))?;
            let is_sentinel = match reply.as_error() {
                Some(error) if is_unknown_command(error) => false,
                Some(error) if !error.starts_with(b"NOPERM") => return Err(Failure::Login(shown_bytes(error))),
                _ => true,
            };
            self.expect(address, is_sentinel);
            if is_sentinel == as_sentinel { Ok(client) } else { self.for_kind(is_sentinel).open(address, limits) }
        };
        let guess = *address == self.server.address();
        match attempt(guess) {
            Err(Failure::Login(_)) if !self.kinds().contains_key(address) => attempt(!guess),
            result => result,
        }
    }

    /// Notes what another server has said of an address, which saves a failed login there.
    pub(crate) fn expect(&self, address: &Address, is_sentinel: bool) {
        self.kinds().entry(address.clone()).or_insert(is_sentinel);
    }

    fn has_sentinel_login(&self) -> bool {
        self.sentinel != SentinelLogin::default()
    }

    fn kinds(&self) -> MutexGuard<'_, BTreeMap<Address, bool>> {
        self.kinds.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The same with the user and password for what has answered at this address.
    pub(crate) fn at(&self, address: &Address) -> Access {
        let is_sentinel = self.kinds().get(address) == Some(&true);
        self.for_kind(is_sentinel)
    }

    fn for_kind(&self, is_sentinel: bool) -> Access {
        if !is_sentinel || !self.has_sentinel_login() {
            return self.clone();
        }
        let password = self.sentinel.password.clone().or_else(|| self.server.password.clone());
        let password = password.filter(|password| !password.is_empty());
        let server = Server { user: self.sentinel.user.clone(), password, ..self.server.clone() };
        Access { flags: flags_by_hand(&server, server.password.is_some()), server, ..self.clone() }
    }

    /// Whether it has a password for servers or for Sentinels.
    pub(crate) fn has_password(&self) -> bool {
        self.server.password.is_some() || self.sentinel.password.as_ref().is_some_and(|password| !password.is_empty())
    }

    /// The same without users and passwords.
    pub fn anonymous(&self) -> Access {
        let server = Server { user: None, password: None, ..self.server.clone() };
        Access { server, sentinel: SentinelLogin::default(), ..self.clone() }
    }

    /// The tool with which a person gets in as well, to which only the place is missing.
    pub fn tool(&self) -> String {
        format!("rubellite cli{}", self.flags)
    }
}

/// What `rubellite cli` needs to be told as well, without secrets.
fn flags_by_hand(server: &Server, asks_password: bool) -> String {
    let mut flags: String = server.flags_again().iter().map(|word| format!(" {}", shell_word(word))).collect();
    if asks_password {
        flags.push_str(" --askpass");
    }
    flags
}
