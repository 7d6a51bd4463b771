//! Outgoing connections: the source address, every address of a name, TLS.
//!
//! [`Attempts`] decides which address is tried when. [`Dial`] carries that out, and returns a blocking socket.
//!
//! Each step may hang: a name server is gone, a host has died, a process is stopped. That is just when the caller is pointed at
//! another server, so every wait asks whether the connection is still wanted.

mod attempts;
mod names;

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use mio::{Events, Interest, Poll, Token};
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tls::Caller;

use self::attempts::HEAD_START;
pub use self::attempts::{Attempts, Next};
pub use self::names::Names;
use crate::resolve;
use crate::stream::Stream;

/// The addresses of `bind-source-addr`.
#[derive(Clone, Debug, Default)]
pub struct Source(Vec<SocketAddr>);

impl Source {
    /// Resolves the value of the directive.
    pub fn new(name: Option<&[u8]>) -> Self {
        let Some(name) = name else { return Source::default() };
        let kept = resolve::kept(name);
        Source(if kept.is_empty() { resolve::all(name) } else { kept })
    }

    /// Begins the attempts of a connection from here to an IP address or a host name.
    pub fn attempts(&self, host: &str, port: u16, rotation: usize, now: Instant) -> Attempts {
        Attempts::new(host, port, self.reachable(resolve::kept(host.as_bytes()), rotation), now)
    }

    /// The address to connect from; `None` if there is none of the target's family.
    pub fn for_target(&self, target: IpAddr) -> Option<IpAddr> {
        self.0.iter().map(SocketAddr::ip).find(|source| source.is_ipv4() == target.is_ipv4())
    }

    /// Leaves out the addresses of another family than the source's, unless no other remains. `rotation` chooses which
    /// one comes first.
    pub fn reachable(&self, mut addresses: Vec<SocketAddr>, rotation: usize) -> Vec<SocketAddr> {
        let first = rotation % addresses.len().max(1);
        addresses.rotate_left(first);
        if addresses.iter().any(|address| self.for_target(address.ip()).is_some()) {
            addresses.retain(|address| self.for_target(address.ip()).is_some());
        }
        addresses
    }
}

/// How a server is called.
pub struct Dial<'d> {
    /// The value of `bind-source-addr`.
    pub source: Option<&'d [u8]>,
    /// With TLS.
    pub secure: Option<&'d Caller>,
    /// How long all steps may take together.
    pub limit: Duration,
    /// How often `is_wanted` is asked.
    pub every: Duration,
    /// Whether to go on.
    pub is_wanted: &'d dyn Fn() -> bool,
}

impl<'d> Dial<'d> {
    /// Without TLS, and wanted until `limit` is over.
    pub fn new(source: Option<&'d [u8]>, limit: Duration) -> Self {
        Dial { source, secure: None, limit, every: limit.min(HEAD_START), is_wanted: &|| true }
    }

    /// The connection, on which each read and write may take `limit` as well.
    pub fn connect(&self, host: &str, port: u16) -> io::Result<Stream> {
        let stream = self.call(host, port)?.ok_or(ErrorKind::Interrupted)?;
        stream.set_timeouts(Some(self.limit), Some(self.limit))?;
        Ok(stream)
    }

    /// The connection; `None` when it is not wanted any more.
    pub fn call(&self, host: &str, port: u16) -> io::Result<Option<Stream>> {
        // MIGRATE takes any timeout.
        let until = Instant::now() + self.limit.min(Duration::from_secs(u32::MAX.into()));
        let source = Source::new(self.source);
        self.run(host, &source, source.attempts(host, port, 0, Instant::now()), until)
    }

    /// Connects to the first of these addresses that accepts.
    fn race(&self, addresses: Vec<SocketAddr>, port: u16, until: Instant) -> io::Result<Option<Stream>> {
        let source = Source::new(self.source);
        self.run("", &source, Attempts::to(source.reachable(addresses, 0), port, Instant::now()), until)
    }

    fn run(&self, host: &str, source: &Source, mut attempts: Attempts, until: Instant) -> io::Result<Option<Stream>> {
        let (mut poll, mut events) = (Poll::new()?, Events::with_capacity(1));
        let ((answer, answers), mut streams) = (mpsc::channel(), Vec::<(SocketAddr, Stream)>::new());
        loop {
            for (address, mut stream) in std::mem::take(&mut streams) {
                match stream.is_connected() {
                    Ok(true) => return SockRef::from(&stream).set_nonblocking(false).map(|()| Some(stream)),
                    Ok(false) => streams.push((address, stream)),
                    Err(error) => attempts.failed(address, error, Instant::now()),
                }
            }
            let next_at = match attempts.step(Instant::now()) {
                Next::Resolve => {
                    let answer = answer.clone();
                    // The caller may have given up.
                    resolve::later(host.into(), move |_, addresses| drop(answer.send(addresses)));
                    continue;
                }
                Next::Connect(address) => {
                    match begin(address, source.for_target(address.ip()), self.secure) {
                        Ok(mut stream) => {
                            poll.registry().register(&mut stream, Token(0), Interest::READABLE | Interest::WRITABLE)?;
                            streams.push((address, stream));
                        }
                        Err(error) => attempts.failed(address, error, Instant::now()),
                    }
                    continue;
                }
                Next::Fail(error) => return Err(error),
                Next::Wait(until) => until,
            };
            let late = match streams.iter().any(|(_, stream)| stream.peer_addr().is_ok()) {
                true => "TLS handshake timed out",
                false if streams.is_empty() => "DNS lookup timed out",
                false => "connection timed out",
            };
            if !self.goes_on(until, late)? {
                return Ok(None);
            }
            let wait = next_at.map_or(self.every, |at| self.every.min(at.saturating_duration_since(Instant::now())));
            let found = match streams.is_empty() {
                true => answers.recv_timeout(wait).ok(),
                false => match poll.poll(&mut events, Some(wait)) {
                    Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                    _ => answers.try_recv().ok(),
                },
            };
            found.into_iter().for_each(|addresses| attempts.resolved(source.reachable(addresses, 0), Instant::now()));
        }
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
    let stream = begin_from(target, source.map(|ip| SocketAddr::new(ip, 0)))?;
    match secure {
        Some(caller) => stream.secure(caller.session().map_err(io::Error::other)?),
        None => Ok(stream),
    }
}

/// The same without TLS, from a source that may include a port.
pub(crate) fn begin_from(target: SocketAddr, source: Option<SocketAddr>) -> io::Result<Stream> {
    let socket = Socket::new(Domain::for_address(target), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_tcp_nodelay(true)?;
    if let Some(source) = source {
        socket.set_reuse_address(true)?;
        socket.bind(&source.into())?;
    }
    socket.set_nonblocking(true)?;
    match socket.connect(&target.into()) {
        Ok(()) => {}
        Err(e) if e.raw_os_error() == Some(libc::EINPROGRESS) || e.kind() == ErrorKind::WouldBlock => {}
        Err(e) => return Err(e),
    }
    Ok(Stream::Tcp(mio::net::TcpStream::from_std(socket.into())))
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

    #[cfg(target_os = "linux")]
    fn loopback(last: u8) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, last], 0))
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn every_address_is_tried_from_the_source_address() {
        let listener = TcpListener::bind(loopback(3)).unwrap();
        let port = listener.local_addr().unwrap().port();
        // The first address does not answer, and the second refuses.
        let silent = TcpListener::bind((loopback(1).ip(), port)).unwrap();
        SockRef::from(&silent).listen(0).unwrap();
        let _queued = TcpStream::connect(silent.local_addr().unwrap()).unwrap();
        let dial = Dial::new(Some(b"127.0.0.9"), LONG);
        let stream = dial.race([1, 2, 3].map(loopback).to_vec(), port, Instant::now() + LONG).unwrap().unwrap();
        assert_eq!(stream.peer_addr().unwrap(), listener.local_addr().ok());
        assert_eq!(listener.accept().unwrap().1.ip(), loopback(9).ip());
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
