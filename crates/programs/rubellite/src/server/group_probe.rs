//! A member's own connection to its leader's group port. It finds the address to relay to, and then carries heartbeats.

use std::io::{self, ErrorKind, Read, Write};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use node::server::Server;
use runtime::Stream;
use runtime::dial::{Dial, Source};
use runtime::relay::Target;
use service::group::port::header::{CONFIRMATION, HEARTBEAT_MS};
use service::group::port::{self, Address, Ticket};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Succeeds only if the leader itself confirms the ticket.
pub fn connect(server: &Server, (host, port): &Address, ticket: &Ticket) -> io::Result<(Stream, Target)> {
    let source = server.control.load().config.network.bind_source_addr.clone();
    let attempt = |port| -> io::Result<_> {
        let mut stream = Dial::new(source.as_deref(), TIMEOUT).connect(host, port)?;
        let address = stream.peer_addr()?.ok_or(ErrorKind::AddrNotAvailable)?;
        heartbeat(server, &mut stream, ticket)?;
        Ok((stream, Target { address, source: Source::new(source.as_deref()).for_target(address.ip()) }))
    };
    attempt(*port).or_else(|error| {
        let other_port = Some(ticket.inner_port).filter(|inner| inner != port);
        other_port.and_then(|port| attempt(port).ok()).ok_or(error)
    })
}

/// Returns when a heartbeat fails, or when the sender of `stop` is dropped.
pub fn send_heartbeats(server: &Server, mut stream: Stream, ticket: &Ticket, stop: &Receiver<()>) -> io::Result<()> {
    while stop.recv_timeout(Duration::from_millis(HEARTBEAT_MS)) == Err(RecvTimeoutError::Timeout) {
        heartbeat(server, &mut stream, ticket)?;
    }
    Ok(())
}

fn heartbeat(server: &Server, stream: &mut Stream, ticket: &Ticket) -> io::Result<()> {
    stream.write_all(&port::sign(server, ticket, None))?;
    let mut reply = [0; CONFIRMATION.len()];
    match stream.read_exact(&mut reply) {
        Ok(()) if reply == CONFIRMATION => Ok(()),
        Err(error) if error.kind() == ErrorKind::WouldBlock => Err(ErrorKind::TimedOut.into()),
        _ => Err(io::Error::other("the server at that port has not confirmed that it leads this group")),
    }
}
