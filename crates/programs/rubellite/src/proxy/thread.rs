//! One I/O thread: the reactor's handler over a [`Worker`].

use std::io::{self, IoSlice};
use std::sync::Arc;
use std::time::Duration;

use proxy::{Peer, Shared, Worker};
use runtime::reactor::Sibling;
use runtime::{ConnInfo, Connections, Handler, Reenter, Verdict, errno};

use super::dialer::Dialer;
use super::{now, unix_deadline};

pub struct IoThread {
    worker: Worker,
    dialer: Arc<Dialer>,
    gathering: Duration,
    /// The time of the current turn, once something has asked for it.
    time: Option<u64>,
    /// The time of the previous turn.
    last_time: u64,
}

impl IoThread {
    pub fn new(shared: Arc<Shared>, dialer: Arc<Dialer>, gathering: Duration, sibling: Option<Sibling>) -> IoThread {
        let mut worker = Worker::new(shared, now());
        if let Some(sibling) = sibling {
            worker.before_writes(move || sibling.await_others());
        }
        IoThread { worker, dialer, gathering, time: None, last_time: now() }
    }

    /// The worker, with the time of this turn.
    #[inline]
    fn worker(&mut self) -> &mut Worker {
        if self.time.is_none() {
            self.worker.set_time(*self.time.insert(now()));
        }
        &mut self.worker
    }
}

impl Connections for IoThread {
    fn accepted(&mut self, token: usize, info: ConnInfo) -> bool {
        let path = info.path.map_or_default(|path| format!("{}:0", path.display()));
        let text =
            |address: Option<std::net::SocketAddr>| address.map_or_else(|| path.clone(), |address| address.to_string());
        let is_local = info.peer.is_none_or(|peer| peer.ip().to_canonical().is_loopback());
        self.worker()
            .accepted(token, Peer { address: text(info.peer), local_address: text(info.local), is_local, fd: info.fd });
        true
    }

    fn connected(&mut self, token: usize, result: io::Result<Option<std::net::SocketAddr>>) {
        if let Err(error) = result {
            self.worker.failed(token, errno::text(&error));
        }
    }

    fn broken(&mut self, token: usize, why: io::ErrorKind) {
        self.worker.failed(token, format!("the connection failed ({why})"));
    }

    fn input_ended(&mut self, token: usize) {
        self.worker.input_ended(token);
    }

    fn input(&mut self, token: usize) -> &mut Vec<u8> {
        self.worker.input(token)
    }

    fn wants_input(&self, token: usize) -> bool {
        self.worker.wants_input(token)
    }

    fn output(&mut self, token: usize, send: &mut dyn FnMut(&[IoSlice<'_>]) -> usize) -> bool {
        while let Some(output) = self.worker.output(token).filter(|output| !output.is_empty()) {
            let (offered, taken) = output.offer(output.len(), send);
            self.worker.sent(token, taken);
            if taken < offered {
                return false;
            }
        }
        !self.worker.owes_replies(token)
    }

    fn verdict(&self, token: usize) -> Verdict {
        match self.worker.verdict(token) {
            proxy::Verdict::Keep => Verdict::Keep,
            proxy::Verdict::CloseAfterOutput => Verdict::CloseAfterOutput,
            proxy::Verdict::EndOutput => Verdict::EndOutput,
            proxy::Verdict::Close => Verdict::CloseNow,
            proxy::Verdict::Abort => Verdict::Abort,
        }
    }

    fn closed(&mut self, token: usize) {
        self.worker.closed(token);
    }

    fn touched(&mut self, into: &mut Vec<usize>) {
        self.worker.take_touched(into);
    }
}

impl Handler for IoThread {
    fn received(&mut self, token: usize, _: &mut dyn Reenter) {
        self.worker().received(token);
    }

    fn woken(&mut self, _: &mut dyn Reenter) {
        self.worker().woken();
    }

    fn end_of_turn(&mut self, io: &mut dyn Reenter) {
        self.worker();
        self.worker.end_of_turn(&mut |address, is_dedicated| self.dialer.connect(address, is_dedicated, io));
        self.last_time = self.time.take().unwrap_or(self.last_time);
    }

    fn deadline(&self) -> Option<i64> {
        Some(unix_deadline(self.worker.deadline(), self.last_time))
    }

    /// Timers run at the end of every turn.
    fn timeout(&mut self, _: i64, _: &mut dyn Reenter) {}

    fn gathering(&self) -> Duration {
        self.gathering
    }

    fn is_over(&self) -> bool {
        self.worker.is_over()
    }
}
