//! Copies bytes between clients and another server, on one thread.
//!
//! ```text
//!   client ── recv ──► one shared buffer ── send ──► server        and the same in the other direction
//!                             └─► what the socket does not take is kept, and the sender is not read until it has left
//! ```
//!
//! A request and its reply cost two reads and two writes. A read that does not fill the buffer has emptied the socket,
//! so no call is spent on finding that out.
//!
//! The side that closes first keeps its port in TIME_WAIT for a minute, and by invariant 4 that is usually the relay. So
//! it binds such ports again, which Linux allows at once if TCP timestamps keep the two connections apart.
//!
//! Invariants
//! 1. A connection holds at most `CHUNK` bytes per direction, and no buffer while both sides keep up.
//! 2. In one turn a connection moves at most one chunk per direction, or two if its client has closed, so a large transfer
//!    delays no other.
//! 3. A client is not read before its connection to the server is established, which includes the reply to its
//!    [`Greeting`]. Until then it can be given back.
//! 4. The end of a client's input is passed on, and its replies still arrive. The end of the server's closes both.
//! 5. Once the server has closed, a client that takes no byte for `LINGER` is closed without the rest.
//! 6. A server that closes instead of replying to a greeting may be full, or about to be replaced. Its client stays
//!    unread until `CONNECT_TIMEOUT`, so that [`Relay::clear`] can give it back.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice};
use std::net::{IpAddr, Shutdown, SocketAddr};
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use mio::{Events, Interest, Poll, Token};
use socket2::SockRef;

use crate::reactor::{ConnInfo, Incoming, Stream};
use crate::{accept, dial};

const CHUNK: usize = 64 * 1024;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const LINGER: Duration = Duration::from_secs(10);
/// A port is reused after so many others, which gives firewalls time to see the end of its last connection.
const RESTING_PORTS: usize = 128;
pub(crate) const WAKER: Token = Token(usize::MAX);
const BOTH: Interest = Interest::READABLE.add(Interest::WRITABLE);

/// Where clients are relayed to.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    pub address: SocketAddr,
    /// The address to connect from.
    pub source: Option<IpAddr>,
}

/// How a connection to the server begins. By default, with nothing.
#[derive(Default)]
pub struct Greeting {
    pub preamble: Vec<u8>,
    /// The reply with which the server takes the client. Any other is a refusal, and goes to the client.
    pub confirmation: &'static [u8],
}

/// What a turn has found.
#[derive(Default)]
pub struct Report {
    /// The server has closed a connection that the client had not.
    pub server_has_closed: bool,
    /// The clients whose connection to the server has failed.
    pub unconnected: Vec<Incoming>,
    /// The clients of invariant 6 whose time is up.
    pub unconfirmed: Vec<Incoming>,
}

/// Why a client is given back at once.
pub enum Failure {
    /// This host lacks a port, a descriptor or memory.
    Local(io::Error),
    Unreachable,
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        use libc::{EADDRINUSE, EADDRNOTAVAIL, EMFILE, ENFILE, ENOBUFS, ENOMEM, ENOSPC};
        match error.raw_os_error() {
            Some(EADDRINUSE | EADDRNOTAVAIL | EMFILE | ENFILE | ENOBUFS | ENOMEM | ENOSPC) => Failure::Local(error),
            _ => Failure::Unreachable,
        }
    }
}

/// Ends the wait of a turn, from any thread.
pub struct RelayWaker(pub(crate) mio::Waker);

impl RelayWaker {
    pub fn wake(&self) {
        // It fails only if the relay is gone.
        let _ = self.0.wake();
    }
}

/// One socket of a pipe, as a source of bytes.
struct End {
    stream: Stream,
    is_readable: bool,
    /// Its peer has closed. No further event will announce the end of the input.
    is_closing: bool,
    has_ended: bool,
    /// Read from this socket, and not yet taken by the other.
    unsent: Vec<u8>,
}

impl End {
    fn new(stream: Stream) -> Self {
        End { stream, is_readable: false, is_closing: false, has_ended: false, unsent: Vec::new() }
    }

    fn can_read(&self) -> bool {
        self.is_readable && !self.has_ended && self.unsent.is_empty()
    }

    /// Moves one chunk. If either socket fails, this direction has ended.
    fn forward(&mut self, to: &mut Stream, buffer: &mut Vec<u8>) {
        if self.try_forward(to, buffer).is_err() {
            (self.has_ended, self.unsent) = (true, Vec::new());
        }
    }

    fn try_forward(&mut self, to: &mut Stream, buffer: &mut Vec<u8>) -> io::Result<()> {
        if !self.unsent.is_empty() {
            self.unsent = send(to, &self.unsent)?;
        }
        if !self.can_read() {
            return Ok(());
        }
        buffer.clear();
        match self.stream.receive(buffer, CHUNK) {
            Ok(0) => self.has_ended = true,
            Ok(read) => (self.is_readable, self.unsent) = (read == CHUNK || self.is_closing, send(to, buffer)?),
            Err(error) if error.kind() == ErrorKind::WouldBlock => self.is_readable = false,
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// Returns what the socket has not taken.
fn send(to: &mut Stream, bytes: &[u8]) -> io::Result<Vec<u8>> {
    match to.send(&[IoSlice::new(bytes)]) {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(bytes.to_vec()),
        sent => Ok(bytes[sent?..].to_vec()),
    }
}

/// A client with its connection to the server. Their tokens are twice its index, and one more.
struct Pipe {
    client: End,
    server: End,
    info: ConnInfo,
    /// Where the connection to the server comes from.
    source: Option<SocketAddr>,
    /// The deadline, until the connection is established.
    connects_until: Option<Instant>,
    /// What the server has yet to send of its confirmation.
    awaited: &'static [u8],
    /// Invariant 5.
    lingers_until: Option<Instant>,
    is_due: bool,
}

impl Pipe {
    fn deadline(&self) -> Option<Instant> {
        self.connects_until.or(self.lingers_until)
    }

    /// Continues to connect and to greet, and returns whether both are done.
    fn establish(&mut self) -> io::Result<bool> {
        let Pipe { client, server, awaited, .. } = self;
        // A reset after the server has accepted may follow an error for the client.
        if !server.is_closing || crate::stream::unread(server.stream.as_raw_fd()) == 0 {
            if !server.stream.is_connected()? {
                return Ok(false);
            }
            if !client.unsent.is_empty() {
                client.unsent = send(&mut server.stream, &client.unsent)?;
            }
        }
        while !awaited.is_empty() {
            let mut reply = Vec::with_capacity(awaited.len());
            match server.stream.receive(&mut reply, awaited.len()) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(read) if awaited.starts_with(&reply) => *awaited = &awaited[read..],
                Ok(_) => {
                    server.unsent = reply;
                    break;
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    fn into_client(self) -> Incoming {
        Incoming { stream: self.client.stream, info: self.info }
    }
}

/// See the head of this file.
pub struct Relay {
    poll: Poll,
    events: Events,
    pipes: Vec<Option<Pipe>>,
    free: Vec<usize>,
    /// The pipes that have work.
    due: Vec<usize>,
    /// When a connection may next time out.
    check_at: Option<Instant>,
    buffer: Vec<u8>,
    /// The sources of connections that their clients have ended, oldest first.
    used_ports: VecDeque<SocketAddr>,
}

impl Relay {
    pub fn new() -> io::Result<(Relay, RelayWaker)> {
        let poll = Poll::new()?;
        let waker = RelayWaker(mio::Waker::new(poll.registry(), WAKER)?);
        let (events, buffer) = (Events::with_capacity(1024), Vec::with_capacity(CHUNK));
        let (pipes, free, due, used_ports) = Default::default();
        Ok((Relay { poll, events, pipes, free, due, check_at: None, buffer, used_ports }, waker))
    }

    /// How many clients it has.
    pub fn clients(&self) -> usize {
        self.pipes.len() - self.free.len()
    }

    /// Begins to connect for a client, and returns the client if that fails. `keepalive` is `tcp-keepalive`.
    pub fn add(
        &mut self,
        client: Incoming,
        target: Target,
        greeting: Greeting,
        keepalive: u32,
    ) -> Option<(Incoming, Failure)> {
        let index = self.free.last().copied().unwrap_or(self.pipes.len());
        let begun = self.dial(target).and_then(|mut server| {
            // A refused connection is found by the first turn.
            let _ = accept::set_keepalive(&SockRef::from(&server), keepalive);
            let _ = SockRef::from(&server).set_reuse_address(true);
            self.poll.registry().register(&mut server, Token(2 * index + 1), BOTH).map(|()| server)
        });
        let (source, server) = match begun {
            Ok(server) => (server.local_addr().ok().flatten(), End::new(server)),
            Err(error) => return Some((client, error.into())),
        };
        if self.free.pop().is_none() {
            self.pipes.push(None);
        }
        let connects_until = Some(Instant::now() + CONNECT_TIMEOUT);
        self.check_at = self.check_at.into_iter().chain(connects_until).min();
        let Greeting { preamble, confirmation: awaited } = greeting;
        let (info, client) = (client.info, End { unsent: preamble, ..End::new(client.stream) });
        self.pipes[index] =
            Some(Pipe { client, server, info, source, connects_until, awaited, lingers_until: None, is_due: false });
        None
    }

    fn dial(&mut self, target: Target) -> io::Result<Stream> {
        let mut reuse = |resting| {
            let sources =
                std::iter::from_fn(|| (self.used_ports.len() > resting).then(|| self.used_ports.pop_front())?);
            let mut sources = sources.filter(|source| target.source.is_none_or(|ip| ip == source.ip()));
            sources.find_map(|source| dial::begin_from(target.address, Some(source)).ok())
        };
        match reuse(RESTING_PORTS) {
            Some(stream) => Ok(stream),
            None => dial::begin(target.address, target.source, None).or_else(|error| reuse(0).ok_or(error)),
        }
    }

    /// Closes all established connections, and returns the other clients.
    pub fn clear(&mut self) -> Vec<Incoming> {
        (self.free, self.due, self.check_at, self.used_ports) = Default::default();
        let pipes = std::mem::take(&mut self.pipes).into_iter().flatten();
        pipes.filter(|pipe| pipe.connects_until.is_some()).map(Pipe::into_client).collect()
    }

    /// Waits for a socket, the waker or the timeout, and serves each connection that is ready once.
    pub fn turn(&mut self, timeout: Option<Duration>) -> io::Result<Report> {
        let check = self.check_at.map(|at| at.saturating_duration_since(Instant::now()));
        let timeout = if self.due.is_empty() { timeout.into_iter().chain(check).min() } else { Some(Duration::ZERO) };
        match self.poll.poll(&mut self.events, timeout) {
            Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
            _ => {}
        }
        for event in &self.events {
            let Token(token) = event.token();
            let Some(Some(pipe)) = self.pipes.get_mut(token / 2) else { continue };
            let end = if token.is_multiple_of(2) { &mut pipe.client } else { &mut pipe.server };
            end.is_closing |= event.is_read_closed() || event.is_error();
            end.is_readable |= event.is_readable() || end.is_closing;
            if !std::mem::replace(&mut pipe.is_due, true) {
                self.due.push(token / 2);
            }
        }
        let (mut report, mut due) = (Report::default(), std::mem::take(&mut self.due));
        due.retain(|index| self.serve(*index, &mut report));
        self.due = due;
        if check.is_some_and(|left| left.is_zero()) {
            self.expire(&mut report);
        }
        Ok(report)
    }

    /// Returns whether the pipe has more work.
    fn serve(&mut self, index: usize, report: &mut Report) -> bool {
        let Some(pipe) = &mut self.pipes[index] else { return false };
        pipe.is_due = false;
        if pipe.connects_until.is_some() {
            let is_established = pipe.establish();
            let register = || self.poll.registry().register(&mut pipe.client.stream, Token(2 * index), BOTH);
            match is_established.and_then(|is_established| is_established.then(register).transpose()) {
                Ok(Some(())) => pipe.connects_until = None,
                Ok(None) => return false,
                Err(_) if !pipe.awaited.is_empty() && pipe.client.unsent.is_empty() => {
                    (pipe.server.has_ended, report.server_has_closed) = (true, true);
                    return false;
                }
                Err(_) => {
                    report.unconnected.extend(self.remove(index).map(Pipe::into_client));
                    return false;
                }
            }
        }
        let Pipe { client, server, .. } = pipe;
        if !client.has_ended {
            client.forward(&mut server.stream, &mut self.buffer);
            if client.is_closing {
                // The end of a blocked client must reach the server before other clients' later requests.
                client.forward(&mut server.stream, &mut self.buffer);
            }
            if client.has_ended {
                // If the server is gone, its socket shows that next.
                let _ = SockRef::from(&server.stream).shutdown(Shutdown::Write);
            }
        }
        let unsent = server.unsent.len();
        server.forward(&mut client.stream, &mut self.buffer);
        if server.has_ended {
            report.server_has_closed |= server.is_closing && !client.is_closing;
            self.used_ports.extend(pipe.source.filter(|_| client.has_ended));
            self.remove(index);
            return false;
        }
        if server.is_closing && (pipe.lingers_until.is_none() || server.unsent.len() != unsent) {
            pipe.lingers_until = Some(Instant::now() + LINGER);
            self.check_at = self.check_at.into_iter().chain(pipe.lingers_until).min();
        }
        pipe.is_due = client.can_read() || server.can_read();
        pipe.is_due
    }

    fn expire(&mut self, report: &mut Report) {
        let now = Instant::now();
        for index in 0..self.pipes.len() {
            if self.pipes[index].as_ref().and_then(Pipe::deadline).is_some_and(|until| until <= now) {
                match self.remove(index).filter(|pipe| pipe.connects_until.is_some()) {
                    Some(pipe) if pipe.server.has_ended => report.unconfirmed.push(pipe.into_client()),
                    pipe => report.unconnected.extend(pipe.map(Pipe::into_client)),
                }
            }
        }
        self.check_at = self.pipes.iter().flatten().filter_map(Pipe::deadline).min();
    }

    fn remove(&mut self, index: usize) -> Option<Pipe> {
        self.free.push(index);
        self.pipes[index].take()
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use super::*;

    const TURN: Option<Duration> = Some(Duration::from_millis(5));

    /// Adds a client that is relayed to `address`, and returns its own end.
    fn add_client(relay: &mut Relay, address: SocketAddr, greeting: Greeting) -> TcpStream {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (accepted, peer) = listener.accept().unwrap();
        [&client, &accepted].iter().for_each(|socket| socket.set_nonblocking(true).unwrap());
        let accepted = mio::net::TcpStream::from_std(accepted);
        let incoming = Incoming { info: ConnInfo::tcp(&accepted, peer), stream: Stream::Tcp(accepted) };
        assert!(relay.add(incoming, Target { address, source: None }, greeting, 300).is_none());
        client
    }

    /// The client's and the server's end of a relayed connection.
    fn connect(relay: &mut Relay) -> (TcpStream, TcpStream) {
        connect_with(relay, Greeting::default())
    }

    fn connect_with(relay: &mut Relay, greeting: Greeting) -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = add_client(relay, listener.local_addr().unwrap(), greeting);
        let server = listener.accept().unwrap().0;
        server.set_nonblocking(true).unwrap();
        (client, server)
    }

    /// Returns the bytes, and whether the relay has reported that the server has closed.
    fn read_to_end(relay: &mut Relay, socket: &mut TcpStream) -> (Vec<u8>, bool) {
        let (mut bytes, mut has_closed) = (Vec::new(), false);
        while let Err(error) = socket.read_to_end(&mut bytes) {
            assert_eq!(error.kind(), ErrorKind::WouldBlock);
            has_closed |= relay.turn(TURN).unwrap().server_has_closed;
        }
        (bytes, has_closed)
    }

    #[test]
    fn a_client_that_has_closed_its_sending_side_gets_its_reply() {
        let mut relay = Relay::new().unwrap().0;
        let (mut client, mut server) = connect(&mut relay);
        client.write_all(b"request").unwrap();
        client.shutdown(Shutdown::Write).unwrap();
        assert_eq!(read_to_end(&mut relay, &mut server).0, b"request");
        server.write_all(b"reply").unwrap();
        drop(server);
        assert_eq!(read_to_end(&mut relay, &mut client), (b"reply".to_vec(), false));
        assert_eq!(relay.clients(), 0);
    }

    #[test]
    fn a_slow_reader_stops_its_sender_and_no_other_connection() {
        let mut relay = Relay::new().unwrap().0;
        let (mut slow, mut server) = connect(&mut relay);
        let block: Vec<u8> = Vec::from_fn(251 * 512, |at| (at % 251) as u8);
        let mut sent = 0;
        loop {
            let written = server.write(&block[sent % 251..]).unwrap_or(0);
            sent += written;
            relay.turn(Some(Duration::ZERO)).unwrap();
            let held = relay.pipes[0].as_ref().unwrap().server.unsent.len();
            assert!(held <= CHUNK && sent < 1 << 28);
            if written == 0 && held > 0 {
                break;
            }
        }
        let (mut other, mut its_server) = connect(&mut relay);
        its_server.write_all(b"reply").unwrap();
        drop(its_server);
        assert_eq!(read_to_end(&mut relay, &mut other), (b"reply".to_vec(), true));
        drop(server);
        let received = read_to_end(&mut relay, &mut slow).0;
        assert_eq!(received.len(), sent);
        assert!(received.chunks(block.len()).all(|chunk| block.starts_with(chunk)));
    }

    #[test]
    fn a_client_that_never_reads_is_closed_after_its_server() {
        let mut relay = Relay::new().unwrap().0;
        let (_client, mut server) = connect(&mut relay);
        while server.write(&[0; 4096]).is_ok() || relay.pipes[0].as_ref().unwrap().server.unsent.is_empty() {
            relay.turn(Some(Duration::ZERO)).unwrap();
        }
        // An orderly close would wait behind the data.
        SockRef::from(&server).set_linger(Some(Duration::ZERO)).unwrap();
        drop(server);
        while let Some(pipe) = &mut relay.pipes[0] {
            assert_eq!(pipe.lingers_until.is_some(), pipe.server.is_closing);
            if let Some(until) = &mut pipe.lingers_until {
                assert!(relay.check_at.is_some_and(|at| at <= *until));
                *until = Instant::now();
                relay.check_at = Some(*until);
            }
            assert!(relay.turn(TURN).unwrap().unconnected.is_empty());
        }
        assert_eq!(relay.clients(), 0);
    }

    #[test]
    fn a_client_whose_connection_is_refused_is_given_back_unread() {
        // Bound, so that no other test gets the port, and not listening.
        let closed = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
        closed.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
        let mut relay = Relay::new().unwrap().0;
        let mut client = add_client(&mut relay, closed.local_addr().unwrap().as_socket().unwrap(), Greeting::default());
        client.write_all(b"request").unwrap();
        assert_unread(std::iter::repeat_with(|| relay.turn(TURN).unwrap().unconnected).flatten().next().unwrap());
        assert_eq!(relay.clients(), 0);
    }

    #[test]
    fn a_client_is_given_back_unread_unless_the_server_answers_the_greeting() {
        for (reply, received) in [("", None), ("+YES reply", Some("reply")), ("-ERR full", Some("-ERR full"))] {
            let mut relay = Relay::new().unwrap().0;
            let greeting = Greeting { preamble: b"?".to_vec(), confirmation: b"+YES " };
            let (mut client, mut server) = connect_with(&mut relay, greeting);
            if received.is_none() {
                client.write_all(b"request").unwrap();
            }
            while server.read_exact(&mut [0]).is_err() {
                relay.turn(TURN).unwrap();
            }
            for byte in reply.bytes() {
                server.write_all(&[byte]).unwrap();
                relay.turn(TURN).unwrap();
            }
            drop(server);
            match received {
                Some(text) => assert_eq!(read_to_end(&mut relay, &mut client).0, text.as_bytes()),
                None => {
                    while !relay.turn(TURN).unwrap().server_has_closed {}
                    assert_unread(relay.clear().remove(0));
                }
            }
        }
    }

    fn assert_unread(mut returned: Incoming) {
        let mut request = [0; 7];
        SockRef::from(&returned.stream).set_nonblocking(false).unwrap();
        returned.stream.read_exact(&mut request).unwrap();
        assert_eq!(&request, b"request");
    }
}
