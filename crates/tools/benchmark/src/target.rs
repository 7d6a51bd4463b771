//! Where requests go, and what was asked there beforehand.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use arguments::Login;
use client::{Address, Client, Security, Stream, Value};
use mio::net::{TcpStream, UnixStream};
#[cfg(target_os = "linux")]
use socket2::{Domain, Protocol, Socket as RawSocket, Type};

use crate::options::Options;
use crate::{Failure, refused};

/// A server by the address at which it answered.
#[derive(Clone, Debug)]
pub struct Target {
    /// As the user or the cluster names it.
    pub name: Address,
    place: Place,
    security: Security,
}

#[derive(Clone, Debug)]
enum Place {
    Tcp { address: SocketAddr, multipath: bool },
    Unix(PathBuf),
}

/// What reports tell about a server's configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    pub save: String,
    pub appendonly: String,
}

impl Target {
    /// Finds out which of a name's addresses answers, and leaves a connection there, authenticated.
    pub fn reach(name: &Address, options: &Options) -> Result<(Target, Client), Failure> {
        let unreachable =
            |error: &dyn std::fmt::Display| Failure::Line(format!("Could not connect to server at {name}: {error}"));
        let link = client::Options {
            multipath: options.server.multipath,
            ..client::Options::new(options.server.security.clone())
        };
        let mut client = Client::connect(name, &link).map_err(|error| unreachable(&error))?;
        let place = match (name, client.stream().peer_addr()) {
            (Address::Unix(path), _) => Place::Unix(path.clone()),
            (_, Ok(Some(address))) => Place::Tcp { address, multipath: options.server.multipath },
            (_, Ok(None)) => unreachable!("a TCP address gives a TCP connection"),
            (_, Err(error)) => return Err(unreachable(&client::os_text(&error))),
        };
        // The connections of the load send a plain `AUTH`, to a server that has passed this login.
        if let Login::Needless(text) | Login::Refused(text) =
            options.server.log_in(&mut client).map_err(|error| unreachable(&error))?
        {
            refuse_error(name, &client::Value::Error(text.into_bytes()))?;
        }
        Ok((Target { name: name.clone(), place, security: link.security }, client))
    }

    /// Begins a connection; it becomes writable when it is made.
    pub fn connect(&self) -> io::Result<Stream> {
        let stream = match &self.place {
            // A full backlog of a Unix socket is waited for, as it is no error of the server.
            Place::Unix(path) => {
                let stream = std::os::unix::net::UnixStream::connect(path)?;
                stream.set_nonblocking(true)?;
                Stream::Unix(UnixStream::from_std(stream))
            }
            Place::Tcp { address, multipath: false } => {
                let stream = TcpStream::connect(*address)?;
                stream.set_nodelay(true)?;
                Stream::Tcp(stream)
            }
            Place::Tcp { address, multipath: true } => Stream::Tcp(connect_multipath(*address)?),
        };
        match self.security.caller()? {
            Some(caller) => {
                stream.secure(caller.session_with(self.name.host().unwrap_or_default()).map_err(io::Error::other)?)
            }
            None => Ok(stream),
        }
    }
}

#[cfg(target_os = "linux")]
fn connect_multipath(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = RawSocket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::MPTCP))?;
    socket.set_nonblocking(true)?;
    match socket.connect(&address.into()) {
        Err(error) if error.raw_os_error() != Some(rustix::io::Errno::INPROGRESS.raw_os_error()) => return Err(error),
        _ => (),
    }
    Ok(TcpStream::from_std(socket.into()))
}

#[cfg(not(target_os = "linux"))]
fn connect_multipath(_: SocketAddr) -> io::Result<TcpStream> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "multipath TCP is not available on this system"))
}

/// What `CONFIG GET` tells; `None` when the server does not tell. To be asked for a password is an error.
pub fn settings(name: &Address, client: &mut Client) -> Result<Option<Settings>, Failure> {
    let mut get = |parameter: &str| -> Result<Option<String>, Failure> {
        match client.call(&["CONFIG", "GET", parameter]) {
            Ok(error @ Value::Error(_)) if is_no_auth(&error) => refuse_error(name, &error).map(|()| None),
            Ok(Value::Array(words)) => Ok(words.get(1).and_then(text)),
            Ok(Value::Map(pairs)) => Ok(pairs.first().and_then(|(_, value)| text(value))),
            Ok(_) | Err(_) => Ok(None),
        }
    };
    let (save, appendonly) = (get("save")?, get("appendonly")?);
    Ok(save.zip(appendonly).map(|(save, appendonly)| Settings { save, appendonly }))
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::Bulk(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        _ => None,
    }
}

fn is_no_auth(value: &Value) -> bool {
    matches!(value, Value::Error(text) if text.starts_with(b"NOAUTH"))
}

/// Turns an error reply of a node into our failure.
pub fn refuse_error(name: &Address, reply: &Value) -> Result<(), Failure> {
    match reply {
        Value::Error(text) => {
            let line = format!("Node {name} replied with error:\n{}", String::from_utf8_lossy(text));
            Err(refused(text, line))
        }
        _ => Ok(()),
    }
}
