//! Calling a server from a thread that has only this connection.
//!
//! ```text
//!   name ─► address ─► connection ─► handshake of TLS ─► a socket that blocks
//! ```
//!
//! Each step may hang: a name server is gone, a machine has died, a process stands still. That is just when the caller is told to
//! call somebody else, so no step is waited for without asking whether it is still wanted.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use mio::{Events, Interest, Poll, Token};
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tls::Caller;

use crate::resolve;
use crate::stream::Stream;

/// How a server is called.
pub struct Dial<'d> {
    /// The address of this host to call from. One of the other family is left out.
    pub source: Option<IpAddr>,
    /// With TLS.
    pub secure: Option<&'d Caller>,
    /// How long all steps may take together.
    pub limit: Duration,
    /// How often `is_wanted` is asked.
    pub every: Duration,
    /// Whether to go on.
    pub is_wanted: &'d dyn Fn() -> bool,
}

impl Dial<'_> {
    /// The connection; `None` when it is not wanted any more.
    pub fn call(&self, host: &str, port: u16) -> io::Result<Option<Stream>> {
        let until = Instant::now() + self.limit;
        let Some(mut address) = self.address(host, until)? else { return Ok(None) };
        address.set_port(port);
        let source = self.source.filter(|source| source.is_ipv4() == address.is_ipv4());
        let mut stream = begin(address, source, self.secure)?;
        let (mut poll, mut events) = (Poll::new()?, Events::with_capacity(1));
        poll.registry().register(&mut stream, Token(0), Interest::READABLE | Interest::WRITABLE)?;
        while !stream.is_connected()? {
            let late = match stream.peer_addr() {
                Ok(_) => "the handshake of TLS has taken too long",
                Err(_) => "connection timed out",
            };
            if !self.goes_on(until, late)? {
                return Ok(None);
            }
            match poll.poll(&mut events, Some(self.every)) {
                Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
        }
        SockRef::from(&stream).set_nonblocking(false)?;
        Ok(Some(stream))
    }

    fn address(&self, host: &str, until: Instant) -> io::Result<Option<SocketAddr>> {
        if let Ok(ip) = host.parse() {
            return Ok(Some(SocketAddr::new(ip, 0)));
        }
        let (answer, answered) = mpsc::channel();
        resolve::later(host.into(), move |_, address| {
            // Nobody may be listening any more.
            let _ = answer.send(address);
        });
        while self.goes_on(until, "the name server does not answer")? {
            if let Ok(address) = answered.recv_timeout(self.every) {
                return address.map(Some).ok_or_else(|| io::Error::new(ErrorKind::NotFound, "no such host"));
            }
        }
        Ok(None)
    }

    fn goes_on(&self, until: Instant, late: &'static str) -> io::Result<bool> {
        if Instant::now() >= until {
            return Err(io::Error::new(ErrorKind::TimedOut, late));
        }
        Ok((self.is_wanted)())
    }
}

/// Begins to connect, without waiting; [`Stream::is_connected`] goes on with it.
pub(crate) fn begin(target: SocketAddr, source: Option<IpAddr>, secure: Option<&Caller>) -> io::Result<Stream> {
    let socket = Socket::new(Domain::for_address(target), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_tcp_nodelay(true)?;
    if let Some(ip) = source {
        socket.set_reuse_address(true)?;
        socket.bind(&SocketAddr::new(ip, 0).into())?;
    }
    socket.set_nonblocking(true)?;
    match socket.connect(&target.into()) {
        Ok(()) => {}
        Err(e) if e.raw_os_error() == Some(libc::EINPROGRESS) || e.kind() == ErrorKind::WouldBlock => {}
        Err(e) => return Err(e),
    }
    let stream = Stream::Tcp(mio::net::TcpStream::from_std(socket.into()));
    match secure {
        Some(caller) => stream.secure(caller.session().map_err(io::Error::other)?),
        None => Ok(stream),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    fn dial(is_wanted: &dyn Fn() -> bool, limit: Duration) -> Dial<'_> {
        Dial { source: None, secure: None, limit, every: Duration::from_millis(1), is_wanted }
    }

    const LONG: Duration = Duration::from_secs(3600);

    #[test]
    fn a_name_is_called_and_a_refusal_is_told() {
        let ip = resolve::now(b"localhost").unwrap();
        let listener = TcpListener::bind((ip, 0)).unwrap();
        let address = listener.local_addr().unwrap();
        let stream = dial(&|| true, LONG).call("localhost", address.port()).unwrap().unwrap();
        assert_eq!(stream.peer_addr().unwrap(), Some(address));
        assert!(!SockRef::from(&stream).nonblocking().unwrap());
        // A port that is taken, and on which nobody listens.
        let taken = stream.local_addr().unwrap().unwrap().port();
        assert_eq!(dial(&|| true, LONG).call("localhost", taken).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    }

    /// A listener whose queue is full says nothing at all, like a machine that has died.
    #[test]
    #[cfg(target_os = "linux")]
    fn who_never_answers_is_waited_for_only_while_that_is_wanted() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        SockRef::from(&listener).listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        let _queued = TcpStream::connect(address).unwrap();
        let asked = Cell::new(0);
        let for_a_while = || asked.replace(asked.get() + 1) < 3;
        assert!(dial(&for_a_while, LONG).call("127.0.0.1", address.port()).unwrap().is_none());
        let late = dial(&|| true, Duration::from_millis(5)).call("127.0.0.1", address.port()).unwrap_err();
        assert_eq!(late.kind(), ErrorKind::TimedOut);
    }
}
