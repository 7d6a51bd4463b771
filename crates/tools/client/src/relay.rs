//! One connection for two threads, of which one writes and one reads.
//!
//! A plain socket has two handles for the asking. A session of TLS is one state for both directions, so it goes to a thread of its
//! own, and both others get the handles of a local socket:
//!
//! ```text
//!   who writes ──► ┐ pair of sockets ┌──► thread ──► session ──► server
//!   who reads  ◄── ┘                 └◄── thread ◄── session ◄── server
//! ```

use std::io::{self, ErrorKind, IoSlice};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::thread;

use mio::{Events, Interest, Poll, Token};
use runtime::Stream;
use socket2::SockRef;

const READ_SIZE: usize = 64 * 1024;

/// Makes the connection one that can be divided, and answers its second handle.
pub fn divide(stream: &mut Stream) -> io::Result<Stream> {
    if let Stream::Tls(_) = stream {
        let (ours, theirs) = UnixStream::pair()?;
        let local = |socket| Stream::Unix(mio::net::UnixStream::from_std(socket));
        let secure = std::mem::replace(stream, local(ours));
        let mut ends = [local(theirs), secure];
        for end in &ends {
            SockRef::from(end).set_nonblocking(true)?;
        }
        // Both handles find out when it ends.
        thread::Builder::new().name("tls".to_owned()).spawn(move || relay(&mut ends))?;
    }
    let copy = stream.as_fd().try_clone_to_owned()?;
    Ok(match stream {
        Stream::Unix(_) => Stream::Unix(mio::net::UnixStream::from_std(copy.into())),
        _ => Stream::Tcp(mio::net::TcpStream::from_std(copy.into())),
    })
}

/// Carries bytes both ways until one end has no more.
fn relay(ends: &mut [Stream; 2]) -> io::Result<()> {
    let mut poll = Poll::new()?;
    for (at, end) in ends.iter_mut().enumerate() {
        poll.registry().register(end, Token(at), Interest::READABLE | Interest::WRITABLE)?;
    }
    let mut events = Events::with_capacity(8);
    let mut held = [Vec::new(), Vec::new()];
    let [local, secure] = ends;
    let [up, down] = &mut held;
    loop {
        let has_moved = [carry(local, secure, up)?, carry(secure, local, down)?];
        if has_moved == [false, false] {
            match poll.poll(&mut events, None) {
                Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
        }
    }
}

/// Carries what there is at the moment, and tells whether that was anything. The end of `from` is an error.
fn carry(from: &mut Stream, to: &mut Stream, held: &mut Vec<u8>) -> io::Result<bool> {
    let now = |result: io::Result<usize>| match result {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
        other => other.map(Some),
    };
    if now(to.send_rest().map(|()| 0))?.is_none() {
        return Ok(false);
    }
    if held.is_empty() {
        held.reserve(READ_SIZE);
        match now(from.receive(held, READ_SIZE))? {
            Some(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Some(_) => {}
            None => return Ok(false),
        }
    }
    let sent = now(to.send(&[IoSlice::new(held)]))?;
    held.drain(..sent.unwrap_or(0));
    Ok(sent.is_some())
}
