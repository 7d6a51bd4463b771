//! The connections that a protocol keeps to other servers: the cluster bus, Sentinel, sites and the proxy's monitor.
//!
//! ```text
//!   protocol ── Network: connect, send, close ──► link layer: resolves, connects, buffers
//!            ◄── LinkEvent ──────────────────────
//! ```
//!
//! `rubellite` and the simulator each have one link layer. The protocol names its links, never reuses a name, and decides how long an
//! attempt may take and when to try again. A link ends with one [`LinkEvent::Closed`], or with [`Network::close`], after which nothing
//! is reported about it.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;

/// What a protocol asks of the link layer. No call blocks, and none reports an event before it returns.
pub trait Network<Link> {
    /// Begins to connect to an IP address or a host name.
    fn connect(&mut self, link: Link, host: &str, port: u16);
    /// Sends bytes, once the link is established. They are dropped if it has ended.
    fn send(&mut self, link: Link, bytes: Bytes);
    /// Closes a link, which may have ended already. Bytes that have not left may be dropped.
    fn close(&mut self, link: Link);
}

/// What happened to a link.
#[derive(Clone, Copy, Debug)]
pub enum LinkEvent<'a> {
    /// An outgoing link is established.
    Connected {
        /// The address that accepted it.
        peer: SocketAddr,
        /// This end.
        local: Option<IpAddr>,
    },
    /// Bytes have arrived, cut anywhere.
    Received(&'a [u8]),
    /// So many bytes have left.
    Sent(u64),
    /// It has ended, or could not be established. Without an error, the peer closed it.
    Closed(Option<&'a LinkError>),
}

/// Why a link failed.
#[derive(Clone, Debug)]
pub struct LinkError {
    /// `ConnectionRefused` means that the host is up and no process listens.
    pub kind: ErrorKind,
    /// For the log.
    pub text: String,
}
