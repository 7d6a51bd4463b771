//! Making the connection: names, time limits, and the handshake of TLS.

use std::io;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use runtime::Stream;
#[cfg(target_os = "linux")]
use socket2::{Domain, Protocol, Socket, Type};
use socket2::{SockRef, TcpKeepalive};

use crate::{Address, Family, Options};

/// Connects, trying each address of a host name in turn; the error is the last one met.
pub(crate) fn connect(address: &Address, options: &Options) -> io::Result<Stream> {
    let caller = options.security.caller()?;
    let stream = match address {
        Address::Unix(path) => Stream::Unix(mio::net::UnixStream::from_std(UnixStream::connect(path)?)),
        Address::Tcp { host, port } => {
            let stream = connect_any(&resolve(host, *port, options.family)?, options)?;
            stream.set_nodelay(true)?;
            if let Some(interval) = options.keepalive {
                let keepalive = TcpKeepalive::new().with_time(interval).with_interval(interval / 3);
                SockRef::from(&stream).set_tcp_keepalive(&keepalive)?;
            }
            Stream::Tcp(mio::net::TcpStream::from_std(stream))
        }
    };
    let Some(caller) = caller else {
        stream.set_timeouts(options.read_timeout, options.write_timeout)?;
        return Ok(stream);
    };
    let mut stream =
        stream.secure(caller.session_with(address.host().unwrap_or_default()).map_err(io::Error::other)?)?;
    let patience = options.connect_timeout.or(options.read_timeout);
    stream.set_timeouts(patience, patience)?;
    if !stream.shake_hands()? {
        return Err(io::Error::new(io::ErrorKind::TimedOut, "TLS handshake timed out"));
    }
    stream.set_timeouts(options.read_timeout, options.write_timeout)?;
    Ok(stream)
}

fn resolve(host: &str, port: u16, family: Option<Family>) -> io::Result<Vec<SocketAddr>> {
    let mut addresses: Vec<SocketAddr> = (host, port).to_socket_addrs()?.collect();
    if let Some(family) = family {
        addresses.sort_by_key(|address| address.is_ipv4() != (family == Family::V4));
    }
    Ok(addresses)
}

fn connect_any(addresses: &[SocketAddr], options: &Options) -> io::Result<TcpStream> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "Name or service not known");
    for address in addresses {
        let result = match options.connect_timeout {
            timeout if options.multipath => connect_multipath(*address, timeout),
            Some(timeout) => TcpStream::connect_timeout(address, timeout),
            None => TcpStream::connect(address),
        };
        match result {
            Ok(stream) => return Ok(stream),
            Err(error) => last = error,
        }
    }
    Err(match last.kind() {
        // The standard library's own words for it differ from those of the operating system.
        io::ErrorKind::TimedOut => io::Error::new(io::ErrorKind::TimedOut, "Connection timed out"),
        _ => last,
    })
}

#[cfg(target_os = "linux")]
fn connect_multipath(address: SocketAddr, timeout: Option<Duration>) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::MPTCP))?;
    match timeout {
        Some(timeout) => socket.connect_timeout(&address.into(), timeout)?,
        None => socket.connect(&address.into())?,
    }
    Ok(socket.into())
}

#[cfg(not(target_os = "linux"))]
fn connect_multipath(_: SocketAddr, _: Option<Duration>) -> io::Result<TcpStream> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "Multipath TCP is not supported on this system"))
}
