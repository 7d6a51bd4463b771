//! What an event loop asks of its handler, and what the handler may ask of the loop.

use std::io::{self, IoSlice};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tls::Caller;

use super::inbox::{ConnInfo, Inbox};

/// What is to become of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// It goes on.
    Keep,
    /// It goes on, but its sending side is closed when its output has gone out.
    EndOutput,
    /// It is closed when its output has gone out.
    CloseAfterOutput,
    /// The same, for a peer that keeps sending: its input is discarded until it closes too, so that no reset destroys the output.
    LingerAfterOutput,
    /// It is closed now.
    CloseNow,
    /// The same, and what the system has taken but not sent yet is thrown away: it must not arrive when a broken network heals.
    Abort,
}

/// The connections of one reactor, seen from the side that knows what they mean.
pub trait Connections {
    /// A new connection, which will be called `token`. False refuses it, and the handler forgets the token. To refuse with
    /// a text, accept it, put the text into its output, and answer [`Verdict::CloseAfterOutput`].
    fn accepted(&mut self, token: usize, info: ConnInfo) -> bool;
    /// The attempt that [`Reenter::connect`] began has ended: with our own end of the connection, if it stands; after an
    /// error `closed` follows.
    fn connected(&mut self, _token: usize, _result: io::Result<Option<SocketAddr>>) {}
    /// An error has ended the connection; `closed` follows. Without this, the peer has closed it, or the handler has.
    fn broken(&mut self, _token: usize, _why: io::ErrorKind) {}
    /// The peer has closed its sending side, and all of its bytes have been read. This may be reported more than once.
    fn input_ended(&mut self, _token: usize) {}
    /// The peer has closed its sending side or reset the connection. Unlike `input_ended`, this is also reported while
    /// `wants_input` is false and bytes remain in the socket; otherwise all of them have been read. It may be reported
    /// more than once.
    fn peer_closed(&mut self, _token: usize) {}
    /// The buffer to which bytes are appended as they are read. Bytes that the handler has consumed it removes before it
    /// returns from `received`; when none are left the reactor may take the memory.
    fn input(&mut self, token: usize) -> &mut Vec<u8>;
    /// How many bytes of a big argument are still missing; 0 when that is unknown or the argument is not big.
    fn want(&self, _token: usize) -> usize {
        0
    }
    /// Whether input may be read and looked at. While false, the peer's bytes stay in the socket, and its close does
    /// not end the connection: a client that waits for long should go on wanting input and only not look at it. When it
    /// becomes true again the handler reports the token as touched, and `received` is called. (A handler that wants
    /// input without looking at it has to look again later.)
    fn wants_input(&self, token: usize) -> bool;
    /// Whether input that has arrived is still delivered after an error has ended the connection. Output is discarded meanwhile.
    fn drains_input(&self, _token: usize) -> bool {
        false
    }
    /// Calls `send` with the bytes that may leave now, at most [`MAX_SLICES`](super::MAX_SLICES) slices at a time, until it takes fewer than
    /// it was given or nothing is left. It answers how many bytes it took. Returns whether all output has left, held output included.
    fn output(&mut self, token: usize, send: &mut dyn FnMut(&[IoSlice<'_>]) -> usize) -> bool;
    /// What is to become of it.
    fn verdict(&self, token: usize) -> Verdict;
    /// It is gone.
    fn closed(&mut self, token: usize);
    /// Adds the tokens that since the last call have got output to send, another verdict, or want input again.
    fn touched(&mut self, into: &mut Vec<usize>);
}

/// The logic of an I/O thread.
pub trait Handler: Connections {
    /// Bytes were appended to the input, or input that was there already may go on.
    fn received(&mut self, token: usize, io: &mut dyn Reenter);
    /// The waker has been notified.
    fn woken(&mut self, io: &mut dyn Reenter);
    /// Other loops of a [`Pool`](super::Pool) run on this thread before the turn continues, so no lock may stay held.
    fn pause(&mut self) {}
    /// Everything that was ready has been served; nothing is written yet.
    fn end_of_turn(&mut self, _io: &mut dyn Reenter) {}
    /// Whether the last turn has left output that waits for the [`DiskWork`](super::DiskWork) of a [`Pool`](super::Pool).
    fn awaits_disk_work(&self) -> bool {
        false
    }
    /// That work `is_done` or left to another thread, or its first part is done. Output is written afterwards, without
    /// a turn.
    fn after_disk_work(&mut self, _is_done: bool) {}
    /// When `timeout` is due, in Unix milliseconds.
    fn deadline(&self) -> Option<i64>;
    /// The deadline has come; `now` is in Unix milliseconds.
    fn timeout(&mut self, now: i64, io: &mut dyn Reenter);
    /// How long a busy [`Reactor`](super::Reactor) may pause to batch the requests of many clients. A [`Pool`](super::Pool) never pauses.
    fn gathering(&self) -> Duration {
        Duration::ZERO
    }
    /// Whether the loop is to end. Output that is there is written once before it does.
    fn is_over(&self) -> bool {
        false
    }
}

/// The logic of a turn within a turn.
pub trait LimitedHandler: Connections {
    /// As [`Handler::received`], for a connection other than the one that is being served.
    fn received_limited(&mut self, token: usize);
    /// Everything that was ready has been served; nothing is written yet.
    fn end_of_limited_turn(&mut self) {}
}

/// What a handler may ask of the loop that is calling it.
pub trait Reenter {
    /// Serves all other connections once, without waiting: polls, reads, hands them to `handler`, writes, closes.
    fn serve_limited(&mut self, handler: &mut dyn LimitedHandler) -> io::Result<()>;
    /// Begins to connect to a peer, from `source` if one is given, and with TLS if `secure` says how. The token is the new connection's; `connected` will
    /// tell how it went. It does not count among the connections that the acceptor balances.
    fn connect(&mut self, target: SocketAddr, source: Option<IpAddr>, secure: Option<&Caller>) -> io::Result<usize>;
    /// Where new connections and calls for this thread go.
    fn inbox(&self) -> &Arc<Inbox>;
}
