//! The main thread: the reactor's handler over the [`Monitor`]. It also carries out a shutdown.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::sync::Arc;

use proxy::{Action, ConnId, Monitor, Shared};
use runtime::{ConnInfo, Connections, Handler, Reenter, Verdict, errno, signals};

use super::dialer::Dialer;
use super::{now, unix_deadline};

#[derive(Default)]
struct Socket {
    id: ConnId,
    input: Vec<u8>,
    output: Vec<u8>,
    error: Option<String>,
    is_closing: bool,
}

pub struct Control {
    monitor: Monitor,
    dialer: Arc<Dialer>,
    /// By token.
    sockets: BTreeMap<usize, Socket>,
    touched: Vec<usize>,
    /// The monitor may have actions that are not carried out yet.
    is_due: bool,
    /// A signal has asked for a shutdown.
    pub is_signalled: bool,
}

impl Control {
    pub fn new(shared: Arc<Shared>, dialer: Arc<Dialer>) -> Control {
        let monitor = Monitor::new(shared);
        Control { monitor, dialer, sockets: BTreeMap::new(), touched: Vec::new(), is_due: false, is_signalled: false }
    }

    fn change(&mut self, id: ConnId, change: impl FnOnce(&mut Socket)) {
        if let Some((token, socket)) = self.sockets.iter_mut().find(|(_, socket)| socket.id == id) {
            change(socket);
            self.touched.push(*token);
        }
    }

    fn socket(&mut self, token: usize) -> &mut Socket {
        self.sockets.get_mut(&token).expect("the reactor names open connections")
    }
}

impl Connections for Control {
    fn accepted(&mut self, _: usize, _: ConnInfo) -> bool {
        false
    }

    fn connected(&mut self, token: usize, result: io::Result<Option<SocketAddr>>) {
        self.socket(token).error = result.err().map(|error| errno::text(&error));
    }

    fn broken(&mut self, token: usize, why: io::ErrorKind) {
        self.socket(token).error = Some(why.to_string());
    }

    fn input(&mut self, token: usize) -> &mut Vec<u8> {
        &mut self.socket(token).input
    }

    fn wants_input(&self, _: usize) -> bool {
        true
    }

    fn output(&mut self, token: usize, send: &mut dyn FnMut(&[IoSlice<'_>]) -> usize) -> bool {
        let output = &mut self.socket(token).output;
        let taken = send(&[IoSlice::new(output)]);
        output.drain(..taken);
        output.is_empty()
    }

    fn verdict(&self, token: usize) -> Verdict {
        if self.sockets.get(&token).is_none_or(|socket| socket.is_closing) { Verdict::CloseNow } else { Verdict::Keep }
    }

    fn closed(&mut self, token: usize) {
        if let Some(socket) = self.sockets.remove(&token) {
            self.monitor.closed(socket.id, socket.error.as_deref().unwrap_or("it closed the connection"), now());
            self.is_due = true;
        }
    }

    fn touched(&mut self, into: &mut Vec<usize>) {
        into.append(&mut self.touched);
    }
}

impl Handler for Control {
    fn received(&mut self, token: usize, _: &mut dyn Reenter) {
        let socket = self.socket(token);
        let (id, input) = (socket.id, std::mem::take(&mut socket.input));
        self.monitor.received(id, &input, now());
    }

    fn woken(&mut self, _: &mut dyn Reenter) {
        self.is_signalled |= signals::take().is_some();
    }

    fn end_of_turn(&mut self, io: &mut dyn Reenter) {
        self.is_due = false;
        self.dialer.reload_certificates();
        for address in self.dialer.follow_names(self.monitor.addresses()) {
            self.monitor.name_moved(&address, now());
        }
        self.monitor.tick(now());
        for action in self.monitor.take_actions() {
            match action {
                Action::Connect(id, address) => match self.dialer.connect(&address, io) {
                    Ok(token) => drop(self.sockets.insert(token, Socket { id, ..Socket::default() })),
                    Err(reason) => {
                        self.monitor.closed(id, &reason, now());
                        self.is_due = true;
                    }
                },
                Action::Send(id, bytes) => self.change(id, |socket| socket.output.extend(bytes)),
                Action::Close(id) => self.change(id, |socket| socket.is_closing = true),
            }
        }
    }

    fn deadline(&self) -> Option<i64> {
        Some(unix_deadline(if self.is_due { 0 } else { self.monitor.deadline() }, now()))
    }

    /// The monitor ticks at the end of every turn.
    fn timeout(&mut self, _: i64, _: &mut dyn Reenter) {}
}
