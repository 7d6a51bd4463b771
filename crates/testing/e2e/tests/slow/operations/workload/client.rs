//! A client that finds its server as a library does, and never repeats a request that may have run.

use std::io;
use std::time::Duration;

use e2e::Reply;

use crate::operations::connection::{Access, Connection};

const TIMEOUT: Duration = Duration::from_secs(5);

/// The errors of a failover, restart or migration, which say that the request has not run.
const REFUSALS: &[&str] =
    &["MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "READONLY", "MASTERDOWN", "NOREPLICAS", "UNBLOCKED"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Discovery {
    /// The client keeps its connection to the only address, whatever the replies.
    Fixed,
    /// It tries the servers in turn, and follows redirections.
    Servers,
    Sentinels,
}

/// The application's settings.
#[derive(Clone)]
pub struct Endpoint {
    pub discovery: Discovery,
    pub ports: Vec<u16>,
    pub access: Access,
}

#[derive(Debug)]
pub enum Failure {
    Refused(String),
    Unknown(String),
    /// An error that an application cannot be expected to handle.
    Unexpected(String),
}

#[derive(Default)]
pub struct Client {
    script: Option<&'static str>,
    sha: String,
    connection: Option<Connection>,
    attempts: usize,
    /// The port that the last reply named, and whether that was an `ASK`.
    redirection: Option<(u16, bool)>,
}

impl Client {
    pub fn new(script: Option<&'static str>) -> Client {
        Client { script, ..Client::default() }
    }

    pub fn send(&mut self, endpoint: &Endpoint, request: &str) -> Result<(), Failure> {
        let (port, is_asking) = self.redirection.take().unzip();
        let connection = self.connection.take().map_or_else(|| self.connect(endpoint, port), Ok);
        let mut connection = connection.map_err(|error| Failure::Refused(error.to_string()))?;
        let request = request.replace("$SHA", &self.sha);
        let lines: Vec<&str> =
            (is_asking == Some(true)).then_some("ASKING").into_iter().chain(request.split("; ")).collect();
        let replies = connection.pipeline(&lines).map_err(|error| Failure::Unknown(error.to_string()))?;
        let result = first_error(&replies).map_or(Ok(()), |error| Err(classify(error)));
        match &result {
            // The proxy may give its reason for disconnecting a client whose password has been replaced.
            Err(Failure::Unexpected(error))
                if error.starts_with("WRONGPASS") && connection.pipeline(&["PING"]).is_err() =>
            {
                return Err(Failure::Refused(error.clone()));
            }
            Err(Failure::Unexpected(_)) => (),
            Err(Failure::Refused(error)) if endpoint.discovery != Discovery::Fixed => {
                self.redirection = redirection(error)
            }
            _ => self.connection = Some(connection),
        }
        result
    }

    fn connect(&mut self, endpoint: &Endpoint, redirected_to: Option<u16>) -> io::Result<Connection> {
        self.attempts += usize::from(redirected_to.is_none());
        let mut port = redirected_to.unwrap_or(endpoint.ports[self.attempts % endpoint.ports.len()]);
        if endpoint.discovery == Discovery::Sentinels {
            let mut sentinel = Connection::open(port, &Access { tls: endpoint.access.tls, login: None }, TIMEOUT)?;
            let address = sentinel.call("SENTINEL GET-MASTER-ADDR-BY-NAME main")?;
            port = address.items()[1].text().parse().map_err(io::Error::other)?;
        }
        let mut connection = Connection::open(port, &endpoint.access, TIMEOUT)?;
        if let Some(script) = self.script {
            self.sha = connection.call(&format!("SCRIPT LOAD \"{script}\""))?.text();
        }
        Ok(connection)
    }
}

fn first_error(replies: &[Reply]) -> Option<String> {
    replies.iter().find_map(|reply| match reply {
        Reply::Error(text) => Some(String::from_utf8_lossy(text).into_owned()),
        Reply::Array(replies) => first_error(replies),
        _ => None,
    })
}

fn classify(error: String) -> Failure {
    let cause = error.strip_prefix("EXECABORT Transaction discarded because of: ").unwrap_or(&error);
    if cause.contains("The outcome is unknown") {
        Failure::Unknown(error)
    } else if cause.split(' ').next().is_some_and(|code| REFUSALS.contains(&code)) {
        Failure::Refused(error)
    } else {
        Failure::Unexpected(error)
    }
}

fn redirection(error: &str) -> Option<(u16, bool)> {
    let (code, rest) = error.split_once(' ').filter(|(code, _)| ["MOVED", "ASK"].contains(code))?;
    Some((rest.rsplit_once(':')?.1.parse().ok()?, code == "ASK"))
}
