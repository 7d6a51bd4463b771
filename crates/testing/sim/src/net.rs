//! Connections between processes, as TCP gives them: bytes in order, or none.
//!
//! ```text
//!   send ─► delay (latency, jitter, now and then a retransmission) ─► arrives, if the way is open ─► the program
//!                                                                   └► not open: waits, is sent again ever less often
//! ```
//!
//! Within a connection nothing overtakes; between connections everything may. A packet that is lost is a packet that comes
//! later, and all behind it with it. What a partition cuts is silent: neither side is told, and each finds out by its own
//! time-outs. A process that ends closes its connections; a machine that loses its power does not, and whoever still
//! believes in one of its connections gets a reset when it is back.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::random::Random;
use crate::world::{Agenda, Event, Micros, Pid};

/// A connection, by its place in the history of the universe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ConnId(pub u32);

impl ConnId {
    fn index(self) -> usize {
        self.0 as usize
    }
}

/// What travels.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Packet {
    /// Somebody wants to connect.
    Syn,
    /// The connection stands.
    Accepted,
    /// Data.
    Bytes(Bytes),
    /// Nothing more will come.
    Closed,
    /// There is no such connection.
    Reset,
}

/// The end that has connected.
pub const CALLER: usize = 0;
/// The end that was connected to.
pub const CALLED: usize = 1;

#[derive(Debug)]
struct End {
    pid: Pid,
    open: bool,
    /// When the last packet that this end has sent arrives.
    arrives: Micros,
    /// What this end has sent and the network has lost.
    lost: VecDeque<Packet>,
    /// How long until that is sent again.
    patience: Micros,
    /// A firewall has rejected a packet of this end, so no later one can arrive.
    is_rejected: bool,
}

#[derive(Debug)]
struct Conn {
    ends: [End; 2],
    /// Where the caller has called.
    port: u16,
    /// Which life of the process it is that has accepted.
    life: u32,
    /// Its packets are dropped for good.
    is_silent: bool,
}

/// A firewall rule that answers the packets between two processes with a reset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Rejection {
    /// In either direction.
    pub between: [Pid; 2],
    /// Only on connections to this port.
    pub port: Option<u16>,
    /// Only on connections that the first process opens.
    pub is_one_way: bool,
}

impl Rejection {
    /// The rule for all connections of a process.
    pub fn all_of(pid: Pid) -> Self {
        Rejection { between: [pid, pid], port: None, is_one_way: false }
    }

    /// Whether it applies to a connection between these processes, to this port.
    pub fn matches(self, ends: [Pid; 2], port: u16) -> bool {
        let is_between =
            if self.is_one_way { self.between == ends } else { self.between.iter().all(|pid| ends.contains(pid)) };
        is_between && self.port.is_none_or(|only| only == port)
    }
}

/// What one process sends to another on the connections to a port arrives no earlier than `until`.
#[derive(Clone, Copy, Debug)]
pub struct Delay {
    /// The sender.
    pub from: Pid,
    /// The receiver.
    pub to: Pid,
    /// The port that either has connected to.
    pub port: u16,
    /// The end of the delay.
    pub until: Micros,
}

/// The first wait before something lost is sent again, and the longest.
const RETRY: Micros = 200_000;
const RETRY_MOST: Micros = 3_200_000;

/// See the head of this file.
pub struct Net {
    conns: Vec<Conn>,
    /// How many faults cut the way from one to the other.
    cuts: Vec<Vec<u8>>,
    firewall: Vec<Rejection>,
    delays: Vec<Delay>,
    /// Additional delay of everything from or to a process, in microseconds.
    slow: Vec<Micros>,
    /// Machines without power.
    dark: Vec<bool>,
    /// The process that a connection to each process's address reaches.
    routes: Vec<Pid>,
    random: Random,
    /// How many packets of a thousand are lost once.
    pub loss: u64,
}

impl Net {
    /// A network without processes.
    pub fn new(random: Random) -> Self {
        Net {
            conns: Vec::new(),
            cuts: Vec::new(),
            firewall: Vec::new(),
            delays: Vec::new(),
            slow: Vec::new(),
            dark: Vec::new(),
            routes: Vec::new(),
            random,
            loss: 2,
        }
    }

    /// How many machines there are.
    pub fn machines(&self) -> usize {
        self.dark.len()
    }

    /// A machine more.
    pub fn add(&mut self) {
        self.cuts.iter_mut().for_each(|row| row.push(0));
        self.cuts.push(vec![0; self.cuts.len() + 1]);
        self.slow.push(0);
        self.dark.push(false);
        self.routes.push(Pid(self.routes.len() as u16));
    }

    /// New connections to the address of `owner` reach `to` from now on.
    pub fn route(&mut self, owner: Pid, to: Pid) {
        self.routes[owner.index()] = to;
    }

    /// The process that a connection to the address of `owner` reaches.
    pub fn reached(&self, owner: Pid) -> Pid {
        self.routes[owner.index()]
    }

    /// Cuts a way once more, or once less.
    pub fn cut(&mut self, from: Pid, to: Pid, begins: bool) {
        let count = &mut self.cuts[from.index()][to.index()];
        *count = if begins { *count + 1 } else { count.saturating_sub(1) };
    }

    /// Drops all further packets of the connections between two processes. New connections work.
    pub fn silence(&mut self, one: Pid, other: Pid) {
        for conn in &mut self.conns {
            conn.is_silent |= [one, other].iter().all(|pid| conn.ends.iter().any(|end| end.pid == *pid && end.open));
        }
    }

    /// Adds a rule to the firewall, or removes it.
    pub fn reject(&mut self, rejection: Rejection, begins: bool) {
        if begins {
            self.firewall.push(rejection);
        } else if let Some(at) = self.firewall.iter().position(|it| *it == rejection) {
            self.firewall.remove(at);
        }
    }

    /// Whether the firewall drops a packet that is about to arrive. It then sends a reset to the sender.
    pub fn rejects(&mut self, now: Micros, agenda: &mut Agenda, conn: ConnId, from: usize, packet: &Packet) -> bool {
        let Conn { ends, port, .. } = &mut self.conns[conn.index()];
        let has_rule = self.firewall.iter().any(|rule| rule.matches([ends[CALLER].pid, ends[CALLED].pid], *port));
        let is_rejected = *packet != Packet::Reset && (has_rule || ends[from].is_rejected);
        if is_rejected {
            ends[from].is_rejected = true;
            self.send(now, agenda, conn, 1 - from, Packet::Reset);
        }
        is_rejected
    }

    /// Makes everything from and to a process slower, or faster again.
    pub fn slow(&mut self, pid: Pid, by: Micros, begins: bool) {
        let slow = &mut self.slow[pid.index()];
        *slow = if begins { *slow + by } else { slow.saturating_sub(by) };
    }

    /// Holds back one direction of a link.
    pub fn delay(&mut self, now: Micros, delay: Delay) {
        self.delays.retain(|it| it.until > now);
        self.delays.push(delay);
    }

    /// Whether the way is open.
    pub fn is_open(&self, from: Pid, to: Pid) -> bool {
        from == to || self.cuts[from.index()][to.index()] == 0 && !self.dark[from.index()] && !self.dark[to.index()]
    }

    /// Who is at the other end.
    pub fn peer(&self, conn: ConnId, end: usize) -> Pid {
        self.conns[conn.index()].ends[1 - end].pid
    }

    /// Who is at this end.
    pub fn pid(&self, conn: ConnId, end: usize) -> Pid {
        self.conns[conn.index()].ends[end].pid
    }

    /// Which life of the process it was that has accepted: what was sent by a process that has ended may still arrive.
    pub fn life(&self, conn: ConnId) -> u32 {
        self.conns[conn.index()].life
    }

    /// The port that was connected to.
    pub fn port(&self, conn: ConnId) -> u16 {
        self.conns[conn.index()].port
    }

    /// Whether this end has been closed by nobody.
    pub fn is_alive(&self, conn: ConnId, end: usize) -> bool {
        self.conns[conn.index()].ends[end].open
    }

    /// Opens a connection.
    pub fn connect(&mut self, now: Micros, agenda: &mut Agenda, from: Pid, to: Pid, port: u16) -> ConnId {
        self.connect_direct(now, agenda, from, self.reached(to), port)
    }

    /// The address that a process's connections come from: its own, unless it was given another one instead.
    pub fn source(&self, pid: Pid) -> Pid {
        let other = self.routes.iter().position(|to| *to == pid).filter(|_| self.reached(pid) != pid);
        other.map_or(pid, |owner| Pid(owner as u16))
    }

    /// Opens a connection to a process, whichever process has its address.
    pub fn connect_direct(&mut self, now: Micros, agenda: &mut Agenda, from: Pid, to: Pid, port: u16) -> ConnId {
        let id = ConnId(self.conns.len() as u32);
        let end = |pid, open| End { pid, open, arrives: 0, lost: VecDeque::new(), patience: RETRY, is_rejected: false };
        self.conns.push(Conn { ends: [end(from, true), end(to, false)], port, life: 0, is_silent: false });
        self.send(now, agenda, id, CALLER, Packet::Syn);
        id
    }

    /// The connected end exists from now on, in this life of its process.
    pub fn accept(&mut self, now: Micros, agenda: &mut Agenda, conn: ConnId, life: u32) {
        self.conns[conn.index()].life = life;
        self.conns[conn.index()].ends[CALLED].open = true;
        self.send(now, agenda, conn, CALLED, Packet::Accepted);
    }

    /// Sends a packet from one end.
    pub fn send(&mut self, now: Micros, agenda: &mut Agenda, conn: ConnId, from: usize, packet: Packet) {
        let [caller, called] = &self.conns[conn.index()].ends;
        let slow = self.slow[caller.pid.index()] + self.slow[called.pid.index()];
        let mut delay = if caller.pid == called.pid { 20 } else { self.random.between(80, 400) + slow };
        if self.random.chance(self.loss) {
            delay += RETRY;
        }
        let Conn { ends, port, .. } = &mut self.conns[conn.index()];
        let link = (ends[from].pid, ends[1 - from].pid, *port);
        let held = self.delays.iter().filter(|it| (it.from, it.to, it.port) == link).map(|it| it.until).max();
        let end = &mut ends[from];
        end.arrives = end.arrives.max(held.unwrap_or(0).max(now) + delay);
        agenda.enter(end.arrives, Event::Packet { conn, from, packet });
    }

    /// Closes one end.
    pub fn close(&mut self, now: Micros, agenda: &mut Agenda, conn: ConnId, from: usize) {
        if std::mem::replace(&mut self.conns[conn.index()].ends[from].open, false) {
            self.send(now, agenda, conn, from, Packet::Closed);
        }
    }

    /// Asks for a packet whether it arrives now. What does not is kept, and sent again later.
    pub fn passes(
        &mut self,
        now: Micros,
        agenda: &mut Agenda,
        conn: ConnId,
        from: usize,
        packet: Packet,
    ) -> Option<Packet> {
        if self.conns[conn.index()].is_silent {
            return None;
        }
        let ends = &self.conns[conn.index()].ends;
        let open = self.is_open(ends[from].pid, ends[1 - from].pid);
        let end = &mut self.conns[conn.index()].ends[from];
        if open && end.lost.is_empty() {
            return Some(packet);
        }
        if end.lost.is_empty() {
            end.patience = RETRY;
            agenda.enter(now + RETRY, Event::Retry { conn, from });
        }
        end.lost.push_back(packet);
        None
    }

    /// What was lost is sent again: the packets that arrive.
    pub fn retry(&mut self, now: Micros, agenda: &mut Agenda, conn: ConnId, from: usize) -> Vec<Packet> {
        let ends = &self.conns[conn.index()].ends;
        // Nobody sends for a machine without power, and what it had to send is forgotten.
        let forgotten = !ends[from].open && self.dark[ends[from].pid.index()];
        let open = self.is_open(ends[from].pid, ends[1 - from].pid);
        let end = &mut self.conns[conn.index()].ends[from];
        if forgotten {
            end.lost.clear();
        }
        if open {
            return end.lost.drain(..).collect();
        }
        if !end.lost.is_empty() {
            end.patience = (end.patience * 2).min(RETRY_MOST);
            agenda.enter(now + end.patience, Event::Retry { conn, from });
        }
        Vec::new()
    }

    /// A process has ended: its connections are closed.
    pub fn ended(&mut self, now: Micros, agenda: &mut Agenda, pid: Pid) {
        for index in 0..self.conns.len() {
            for end in [CALLER, CALLED] {
                if self.conns[index].ends[end].pid == pid {
                    self.close(now, agenda, ConnId(index as u32), end);
                }
            }
        }
    }

    /// A machine has lost its power, or has it again. Its connections are gone without a word.
    pub fn power(&mut self, pid: Pid, on: bool) {
        self.dark[pid.index()] = !on;
        for end in self.conns.iter_mut().flat_map(|conn| &mut conn.ends).filter(|end| end.pid == pid && !on) {
            end.open = false;
            end.lost.clear();
        }
    }

    /// Ends the connections that a rule matches, and returns their ends that were open.
    pub fn reset(&mut self, rule: Rejection) -> Vec<(ConnId, usize)> {
        let mut all = Vec::new();
        for (index, conn) in self.conns.iter_mut().enumerate() {
            if rule.matches([conn.ends[CALLER].pid, conn.ends[CALLED].pid], conn.port) {
                all.extend((0..2).filter(|end| conn.ends[*end].open).map(|end| (ConnId(index as u32), end)));
                conn.ends.iter_mut().for_each(|end| end.open = false);
            }
        }
        all
    }

    /// An end is closed without a word to the other.
    pub fn forget(&mut self, conn: ConnId, end: usize) {
        self.conns[conn.index()].ends[end].open = false;
    }
}
