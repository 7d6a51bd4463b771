//! Runs a Sentinel's links: encodes its commands, and decodes the replies.

use std::collections::{BTreeMap, VecDeque};
use std::io::ErrorKind;

use node::handle::Handle;
use platform::links::{LinkEvent, Network};
use resp::encode;
use resp::value::Decoder;

use super::SentinelHost;
use crate::{Action, Broken, ConnId, Event, REPLY_LIMITS};

/// The thread that owns the sockets drives it.
pub struct SentinelLinks<'s> {
    server: Handle<'s>,
    host: &'s SentinelHost,
    inputs: BTreeMap<ConnId, (Vec<u8>, Decoder)>,
    /// What the state machine gets in the next turn.
    pub events: VecDeque<Event>,
}

impl<'s> SentinelLinks<'s> {
    /// The first turn starts the state machine.
    pub fn new(server: Handle<'s>, host: &'s SentinelHost) -> Self {
        SentinelLinks { server, host, inputs: BTreeMap::new(), events: [Event::Started].into() }
    }

    /// In how many milliseconds [`Event::Timer`] is due.
    pub fn due_in_ms(&self) -> u64 {
        self.host.due_in_ms(&self.server)
    }

    /// Queues the events that follow from one of a link.
    pub fn handle(&mut self, conn: ConnId, event: LinkEvent<'_>) {
        match event {
            LinkEvent::Connected { local, .. } => self.events.push_back(Event::Connected { conn, local }),
            LinkEvent::Received(bytes) => self.decode(conn, bytes),
            LinkEvent::Sent(_) => {}
            LinkEvent::Closed(error) => {
                let why = match error.map(|error| error.kind) {
                    None => Broken::Closed,
                    Some(ErrorKind::ConnectionRefused) => Broken::Refused,
                    Some(ErrorKind::ConnectionReset | ErrorKind::ConnectionAborted | ErrorKind::BrokenPipe) => {
                        Broken::Reset
                    }
                    Some(ErrorKind::TimedOut) => Broken::Timeout,
                    Some(_) => Broken::Other,
                };
                self.events.push_back(Event::Broken { conn, why });
            }
        }
    }

    fn decode(&mut self, conn: ConnId, bytes: &[u8]) {
        let Some((input, decoder)) = self.inputs.get_mut(&conn) else { return };
        input.extend_from_slice(bytes);
        let mut start = 0;
        while let Ok((used, value)) = decoder.decode(&input[start..]) {
            start += used;
            let Some(value) = value else { return drop(input.drain(..start)) };
            self.events.push_back(Event::Reply { conn, value });
        }
        self.inputs.remove(&conn);
        self.events.push_back(Event::Broken { conn, why: Broken::Other });
    }

    /// Gives the state machine its events, and carries out the actions of each before the next. Lookups and scripts are left to
    /// `other`, which may return the event that results.
    pub fn turn(&mut self, network: &mut dyn Network<ConnId>, mut other: impl FnMut(Action) -> Option<Event>) {
        loop {
            for action in self.host.take_queue() {
                match action {
                    Action::Connect { conn, ip, port, .. } => {
                        self.inputs.insert(conn, (Vec::new(), Decoder::new(REPLY_LIMITS)));
                        network.connect(conn, &ip.to_string(), port);
                    }
                    Action::Send { conn, args } => {
                        let mut request = Vec::new();
                        encode::command(&mut request, &args);
                        network.send(conn, request.into());
                    }
                    Action::Close { conn } => self.close(conn, network),
                    action => self.events.extend(other(action)),
                }
            }
            let Some(event) = self.events.pop_front() else { return };
            if let Event::Broken { conn, .. } = event {
                self.close(conn, network);
            }
            self.host.handle(&self.server, event);
        }
    }

    fn close(&mut self, conn: ConnId, network: &mut dyn Network<ConnId>) {
        self.inputs.remove(&conn);
        network.close(conn);
    }
}
