//! How do health checks get through while other connections are idle or slow?
//!
//! ```text
//!   accept ─► read ─┬─ Service::answer_now ──────────────────┬─► write ─► close       one thread, which never blocks on a socket
//!                   └─► queue ─► workers: Service::answer ───┘
//! ```
//!
//! Invariants
//! 1. Workers get only complete requests and never touch a socket, so no client can hold one.
//! 2. Connections and buffered bytes are bounded. At either limit the oldest connection is closed, never the new one.
//! 3. The queue is bounded; a request that does not fit gets 503.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{IpAddr, TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Resource, getrlimit};

use super::{Parsed, Request, Response, parse};

const WORKERS: usize = 8;
const MAX_QUEUED: usize = 128;
/// Connections that wait for their client. A low limit on open files lowers this, so that the server's own clients keep theirs.
const MAX_CONNECTIONS: usize = 512;
const MAX_BUFFERED: usize = 16 << 20;

/// Connections accepted per listener between two polls. Well below the limit on connections, so that each is read before it is the oldest.
const ACCEPT_BATCH: usize = 16;

/// How long a whole request may take to arrive, and how long a client may read nothing of its response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The pause after a failed `accept` or `poll`. No event reports that a file descriptor is available again.
const RETRY: Duration = Duration::from_millis(10);

/// What a port serves.
pub trait Service: Send + Sync + 'static {
    /// Answers on a worker thread, and may block.
    fn answer(&self, request: &Request) -> Response;

    /// Answers on the I/O thread, ahead of all queued requests, and must not block. `None` passes the request to a worker.
    fn answer_now(&self, _request: &Request) -> Option<Response> {
        None
    }
}

impl<F: Fn(&Request) -> Response + Send + Sync + 'static> Service for F {
    fn answer(&self, request: &Request) -> Response {
        self(request)
    }
}

/// A port that is being served. Dropping this leaves it open.
pub struct Port {
    is_closing: Arc<AtomicBool>,
    workers: Arc<Workers>,
    thread: JoinHandle<()>,
}

impl Port {
    /// Returns when the listeners and connections are closed. It does not wait for the workers.
    pub fn close(self) {
        self.is_closing.store(true, Ordering::Release);
        self.workers.wake_event_loop();
        // A panic has closed them too.
        let _ = self.thread.join();
    }
}

/// Serves requests until the port is closed, on threads called `name`.
pub fn serve(name: &str, listeners: Vec<TcpListener>, service: impl Service) -> io::Result<Port> {
    let open_files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let max_connections = (open_files / 16).clamp(64, MAX_CONNECTIONS as u64) as usize;
    serve_at_most(max_connections, name, listeners, service)
}

fn serve_at_most(
    max_connections: usize,
    name: &str,
    listeners: Vec<TcpListener>,
    service: impl Service,
) -> io::Result<Port> {
    listeners.iter().try_for_each(|listener| listener.set_nonblocking(true))?;
    let (wakeups, waker) = UnixStream::pair()?;
    wakeups.set_nonblocking(true)?;
    waker.set_nonblocking(true)?;
    let service: Arc<dyn Service> = Arc::new(service);
    let (queue, requests) = mpsc::sync_channel(MAX_QUEUED);
    let (done, responses) = mpsc::channel();
    let workers = Arc::new(Workers { service: service.clone(), requests: Mutex::new(requests), done, waker });
    for _ in 0..WORKERS {
        let workers = workers.clone();
        thread::Builder::new().name(name.to_owned()).spawn(move || workers.run())?;
    }
    let mut event_loop = EventLoop {
        listeners,
        connections: BTreeMap::new(),
        max_connections,
        next_id: 0,
        service,
        queue,
        responses,
        wakeups,
    };
    let is_closing = Arc::new(AtomicBool::new(false));
    let should_end = is_closing.clone();
    let thread = thread::Builder::new().name(name.to_owned()).spawn(move || {
        while !should_end.load(Ordering::Acquire) {
            event_loop.turn();
        }
    })?;
    Ok(Port { is_closing, workers, thread })
}

/// Connections are numbered in the order of their arrival.
type Id = u64;

struct Workers {
    service: Arc<dyn Service>,
    requests: Mutex<Receiver<(Id, Request)>>,
    done: Sender<(Id, Vec<u8>)>,
    waker: UnixStream,
}

impl Workers {
    fn run(&self) {
        let next = || self.requests.lock().unwrap_or_else(PoisonError::into_inner).recv();
        while let Ok((id, request)) = next() {
            let _ = self.done.send((id, encode(&self.service.answer(&request), &request.method)));
            self.wake_event_loop();
        }
    }

    fn wake_event_loop(&self) {
        // A full socket already holds a wakeup.
        let _ = (&self.waker).write(&[0]);
    }
}

fn encode(response: &Response, method: &str) -> Vec<u8> {
    response.encode(method != "HEAD", SystemTime::now())
}

struct Connection {
    stream: TcpStream,
    peer: IpAddr,
    state: State,
}

enum State {
    Reading {
        input: Vec<u8>,
        deadline: Instant,
    },
    /// A worker has the request, or will have.
    Queued,
    Writing {
        output: Vec<u8>,
        sent: usize,
        deadline: Instant,
    },
}

impl State {
    fn writing(output: Vec<u8>) -> State {
        State::Writing { output, sent: 0, deadline: Instant::now() + TIMEOUT }
    }

    /// The event that the connection waits for, and until when.
    fn awaits(&self) -> Option<(PollFlags, Instant)> {
        match self {
            State::Reading { deadline, .. } => Some((PollFlags::IN, *deadline)),
            State::Queued => None,
            State::Writing { deadline, .. } => Some((PollFlags::OUT, *deadline)),
        }
    }

    fn buffered(&self) -> usize {
        match self {
            State::Reading { input: bytes, .. } | State::Writing { output: bytes, .. } => bytes.len(),
            State::Queued => 0,
        }
    }
}

struct EventLoop {
    listeners: Vec<TcpListener>,
    connections: BTreeMap<Id, Connection>,
    max_connections: usize,
    next_id: Id,
    service: Arc<dyn Service>,
    queue: SyncSender<(Id, Request)>,
    responses: Receiver<(Id, Vec<u8>)>,
    wakeups: UnixStream,
}

impl EventLoop {
    fn turn(&mut self) {
        for id in self.wait() {
            if !self.advance(id) {
                self.connections.remove(&id);
            }
        }
        // Wakeups are consumed first, so that a response that arrives later ends the next poll.
        let _ = self.wakeups.read(&mut [0; 256]);
        for (id, output) in self.responses.try_iter() {
            if let Some(connection) = self.connections.get_mut(&id) {
                connection.state = State::writing(output);
            }
        }
        self.accept();
        self.enforce_limits();
    }

    /// Waits for an event or a deadline, closes connections that have timed out, and returns those that are ready.
    fn wait(&mut self) -> Vec<Id> {
        let waiting: Vec<_> =
            self.connections.iter().filter_map(|(id, own)| Some((*id, &own.stream, own.state.awaits()?))).collect();
        let mut sockets: Vec<_> = waiting.iter().map(|(_, stream, (event, _))| PollFd::new(*stream, *event)).collect();
        sockets.extend(self.listeners.iter().map(|listener| PollFd::new(listener, PollFlags::IN)));
        sockets.push(PollFd::new(&self.wakeups, PollFlags::IN));
        let now = Instant::now();
        let timeout = waiting.iter().map(|(.., (_, deadline))| deadline.saturating_duration_since(now)).min();
        if poll(&mut sockets, timeout.and_then(|left| Timespec::try_from(left).ok()).as_ref()).is_err() {
            thread::sleep(RETRY);
        }
        let is_ready = |socket: &PollFd<'_>| !socket.revents().is_empty();
        let ready =
            waiting.iter().zip(&sockets).filter(|(_, socket)| is_ready(socket)).map(|((id, ..), _)| *id).collect();
        self.connections.retain(|_, own| own.state.awaits().is_none_or(|(_, deadline)| deadline > now));
        ready
    }

    /// Reads or writes once. Returns whether the connection stays open.
    fn advance(&mut self, id: Id) -> bool {
        let Some(Connection { stream, peer, state }) = self.connections.get_mut(&id) else { return false };
        let may_retry =
            |error: io::Error| matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted);
        match state {
            State::Reading { input, .. } => {
                let mut chunk = [0; 16 * 1024];
                match stream.read(&mut chunk) {
                    Ok(0) => return false,
                    Ok(count) => input.extend_from_slice(&chunk[..count]),
                    Err(error) => return may_retry(error),
                }
                match parse(input) {
                    Parsed::Incomplete => {}
                    Parsed::Invalid(response) => *state = State::writing(encode(&response, "GET")),
                    Parsed::Complete(mut request) => {
                        request.peer = Some(*peer);
                        let method = request.method.clone();
                        let response = self.service.answer_now(&request).or_else(|| {
                            let is_full = self.queue.try_send((id, request)).is_err();
                            is_full.then(|| Response::text(503, "Too many requests are waiting.\n"))
                        });
                        *state = response.map_or(State::Queued, |response| State::writing(encode(&response, &method)));
                    }
                }
                true
            }
            State::Queued => true,
            State::Writing { output, sent, deadline } => match stream.write(&output[*sent..]) {
                Ok(count) => {
                    (*sent, *deadline) = (*sent + count, Instant::now() + TIMEOUT);
                    *sent < output.len()
                }
                Err(error) => may_retry(error),
            },
        }
    }

    fn accept(&mut self) {
        for at in 0..self.listeners.len() {
            for _ in 0..ACCEPT_BATCH {
                match self.listeners[at].accept() {
                    Ok((stream, peer)) if stream.set_nonblocking(true).is_ok() => {
                        let state = State::Reading { input: Vec::new(), deadline: Instant::now() + TIMEOUT };
                        self.connections.insert(self.next_id, Connection { stream, peer: peer.ip(), state });
                        self.next_id += 1;
                    }
                    Ok(_) => {}
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                    Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                    // The process is out of file descriptors. The last connection may be the health check itself.
                    Err(_) => {
                        if self.connections.len() <= 1 || !self.close_oldest() {
                            thread::sleep(RETRY);
                        }
                        break;
                    }
                }
            }
        }
    }

    fn enforce_limits(&mut self) {
        let sizes = || self.connections.values().map(|own| own.state.buffered());
        // The largest buffer is exempt, so that a single response of any size can be sent.
        let mut buffered = sizes().sum::<usize>() - sizes().max().unwrap_or(0);
        self.connections.retain(|_, own| {
            // Short requests and responses, such as those of health checks, would free nothing worth the loss.
            let stays = buffered <= MAX_BUFFERED || own.state.buffered() < MAX_BUFFERED / MAX_CONNECTIONS;
            buffered = buffered.saturating_sub(if stays { 0 } else { own.state.buffered() });
            stays
        });
        let waiting = self.connections.values().filter(|own| own.state.awaits().is_some()).count();
        for _ in self.max_connections..waiting {
            self.close_oldest();
        }
    }

    /// Closes the oldest connection that waits for its client. Returns whether there was one.
    fn close_oldest(&mut self) -> bool {
        let oldest = self.connections.iter().find(|(_, own)| own.state.awaits().is_some()).map(|(id, _)| *id);
        oldest.is_some_and(|id| self.connections.remove(&id).is_some())
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::sync::RwLock;

    use super::*;

    /// Answers `/health` at once, and everything else when it gets the lock.
    struct Gated(Arc<RwLock<()>>);

    impl Service for Gated {
        fn answer(&self, request: &Request) -> Response {
            let _open = self.0.read().unwrap();
            Response::text(200, vec![b'x'; request.parameter("len").parse().unwrap_or(0)])
        }

        fn answer_now(&self, request: &Request) -> Option<Response> {
            (request.path == "/health").then(|| Response::text(200, format!("local={}", request.is_local())))
        }
    }

    /// Above the queue's length, and low enough that the tests need fewer than the usual 1,024 open files.
    const CONNECTIONS: usize = 160;

    fn start() -> (SocketAddr, Arc<RwLock<()>>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, gate) = (listener.local_addr().unwrap(), Arc::new(RwLock::new(())));
        serve_at_most(CONNECTIONS, "test", vec![listener], Gated(gate.clone())).unwrap();
        (address, gate)
    }

    fn send(address: SocketAddr, text: &str) -> TcpStream {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(text.as_bytes()).unwrap();
        stream
    }

    fn response(stream: TcpStream) -> String {
        io::read_to_string(stream).unwrap()
    }

    #[test]
    fn health_is_answered_while_every_worker_is_blocked_and_the_queue_is_full() {
        let (address, gate) = start();
        let closed = gate.write().unwrap();
        let waiting = Vec::from_fn(WORKERS + MAX_QUEUED + 1, |_| send(address, "GET / HTTP/1.0\n\n"));
        assert!(response(send(address, "GET /health HTTP/1.0\n\n")).ends_with("local=true"));
        drop(closed);
        let statuses: Vec<String> = waiting.into_iter().map(|stream| response(stream)[9..12].to_owned()).collect();
        let count = |status: &str| statuses.iter().filter(|own| *own == status).count();
        assert!(count("200") >= MAX_QUEUED && count("503") >= 1, "{statuses:?}");
    }

    #[test]
    fn idle_clients_and_clients_that_do_not_read_hold_no_worker() {
        let (address, _gate) = start();
        let _stalled = Vec::from_fn(2 * WORKERS, |_| send(address, "GET /?len=8000000 HTTP/1.0\n\n"));
        let mut idle = Vec::from_fn(4 * WORKERS, |_| send(address, "GET /he"));
        assert!(response(send(address, "GET /?len=3 HTTP/1.0\n\n")).ends_with("\r\n\r\nxxx"));
        // The answer came before they timed out, or they could not finish now.
        let mut first = idle.remove(0);
        first.write_all(b"alth HTTP/1.0\n\n").unwrap();
        assert!(response(first).ends_with("local=true"));
    }

    #[test]
    fn a_new_connection_displaces_the_oldest() {
        let (address, _gate) = start();
        let is_healthy = || response(send(address, "GET /health HTTP/1.0\n\n")).ends_with("local=true");
        let mut oldest = send(address, "");
        let mut idle = Vec::new();
        // In batches that fit the listen queue.
        for _ in 0..=CONNECTIONS / 64 {
            idle.extend((0..64).map(|_| send(address, "")));
            assert!(is_healthy());
            oldest.set_nonblocking(true).unwrap();
            if oldest.read(&mut [0]).is_ok_and(|count| count == 0) {
                return;
            }
        }
        panic!("the oldest connection is still open");
    }

    #[test]
    fn a_response_above_the_buffer_limit_is_sent_whole() {
        let (address, _gate) = start();
        let len = MAX_BUFFERED + 1;
        let text = response(send(address, &format!("GET /?len={len} HTTP/1.0\n\n")));
        assert_eq!(text.split_once("\r\n\r\n").unwrap().1.len(), len);
    }
}
