//! The side of MIGRATE that talks to the target, and the connections that it keeps for the next time.
//!
//! ```text
//!   submit ─► jobs ─► one of a few threads: take or make the target's connection, write all, read a reply per key, put it back
//! ```
//!
//! A target that does not answer holds up one thread, not the migrations to others. A server that does not migrate has no threads.
//!
//! A connection is kept for [`KEPT_FOR`] after its last use. What is said on it, and what the answers mean, is told in
//! `node::migrate::conversation`.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use client::{Client, Limits};
use node::migrate::conversation::{Delivered, Delivery, Lost, Way};
use node::migrate::{Order, Sent};
use parking_lot::{Mutex, MutexGuard};
use resp::error;
use runtime::dial::Dial;
use runtime::pool::Pool;

use super::tls::keys;

/// How long an unused connection is kept, as with the peers.
const KEPT_FOR: Duration = Duration::from_secs(10);
/// How many are kept.
const MOST_KEPT: usize = 64;
/// How many migrations are under way at once; more wait.
const MOST_THREADS: usize = 16;

/// Host, port, user and source address: connections of one user are not for another.
type Target = (Vec<u8>, Vec<u8>, Vec<Vec<u8>>, Option<Vec<u8>>);

/// See the head of this file.
pub struct Migrator {
    threads: Pool,
    connections: Connections,
}

#[derive(Clone, Default)]
struct Connections(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    kept: HashMap<Target, Kept>,
    /// A thread is running that closes them when they expire.
    has_reaper: bool,
}

struct Kept {
    client: Client,
    /// The database that is selected there, if that is known.
    db: Option<i64>,
    used: Instant,
}

impl Migrator {
    pub fn new() -> Self {
        Migrator { threads: Pool::new("migrate", MOST_THREADS), connections: Connections::default() }
    }

    /// Sends on a thread of its own.
    pub fn submit(&self, order: Order, done: Box<dyn FnOnce(Sent) + Send>) {
        let connections = self.connections.clone();
        self.threads.submit(move || done(connections.send(order)));
    }

    /// Sends on the caller's thread.
    pub fn send(&self, order: Order) -> Sent {
        self.connections.send(order)
    }

    /// How many connections are kept.
    pub fn kept(&self) -> usize {
        self.connections.0.lock().kept.len()
    }
}

impl Connections {
    fn send(&self, order: Order) -> Sent {
        let mut delivery = Delivery::new(order);
        // `_member` logs in by the challenge, once on each connection.
        if challenge::login::is_member(&delivery.order.auth) {
            delivery.auth.clear();
        }
        loop {
            let mut kept = match self.connection(&delivery.order) {
                Ok(kept) => kept,
                Err(e) => return delivery.failed(e),
            };
            match kept.talk(&mut delivery) {
                Ok(Delivered { sent, db }) => {
                    kept.db = db;
                    self.keep(&delivery.order, kept);
                    return sent;
                }
                // The connection is dropped.
                Err(how) => {
                    if let Some(sent) = delivery.lost(how) {
                        return sent;
                    }
                }
            }
        }
    }

    fn connection(&self, order: &Order) -> Result<Kept, resp::error::Error> {
        if let Some(kept) = self.0.lock().kept.remove(&target(order))
            && kept.client.stream().set_timeouts(Some(order.timeout), Some(order.timeout)).is_ok()
        {
            return Ok(kept);
        }
        let port = std::str::from_utf8(&order.port).ok().and_then(|port| port.parse().ok()).unwrap_or(0);
        let caller = keys().for_bus();
        let dial = Dial { secure: caller.as_deref(), ..Dial::new(order.source.as_deref(), order.timeout) };
        let stream = dial.connect(&String::from_utf8_lossy(&order.host), port);
        // The last address of a name may have a new owner, which would get the only copy of the keys.
        if runtime::resolve::is_unconfirmed(&order.host) {
            return Err(error::keys::MIGRATE_CONNECT);
        }
        let stream = stream.map_err(|e| match e.kind() {
            // Redis and Valkey notice a refusal only when they write.
            ErrorKind::ConnectionRefused => error::keys::MIGRATE_WRITING,
            _ => error::keys::MIGRATE_CONNECT,
        })?;
        let mut client = Client::over(stream, Limits::default());
        if challenge::login::is_member(&order.auth) {
            let reply = client.log_in(&order.context, &order.auth).map_err(|_| error::keys::MIGRATE_READING)?;
            reply.as_error().map_or(Ok(()), |text| Err(error::keys::migrate_target(text)))?;
        }
        Ok(Kept { client, db: None, used: Instant::now() })
    }

    fn keep(&self, order: &Order, mut kept: Kept) {
        kept.used = Instant::now();
        let mut state = self.0.lock();
        if state.kept.len() >= MOST_KEPT
            && let Some(oldest) = state.kept.iter().min_by_key(|(_, kept)| kept.used).map(|(target, _)| target.clone())
        {
            state.kept.remove(&oldest);
        }
        state.kept.insert(target(order), kept);
        if !state.has_reaper {
            let (own, thread) = (self.clone(), thread::Builder::new().name("migrate-idle".to_owned()));
            state.has_reaper = thread.spawn(move || own.reap()).is_ok();
        }
    }

    fn reap(&self) {
        let mut state = self.0.lock();
        while let Some(oldest) = state.kept.values().map(|kept| kept.used).min() {
            MutexGuard::unlocked(&mut state, || thread::sleep(KEPT_FOR.saturating_sub(oldest.elapsed())));
            state.kept.retain(|_, kept| kept.used.elapsed() < KEPT_FOR);
        }
        state.has_reaper = false;
    }
}

fn target(order: &Order) -> Target {
    (order.host.clone(), order.port.clone(), order.auth.clone(), order.source.clone())
}

impl Kept {
    /// Says everything and reads the answers.
    fn talk(&mut self, delivery: &mut Delivery) -> Result<Delivered, Lost> {
        delivery.begin(self.db).into_iter().for_each(|words| self.client.queue_raw(words));
        self.client.flush().map_err(|e| lost(&e, Way::Writing))?;
        loop {
            let reply = self.client.reply().map_err(|e| lost(&e, Way::Reading))?;
            if let Some(delivered) = delivery.answered(reply) {
                return Ok(delivered);
            }
        }
    }
}

fn lost(error: &client::Error, way: Way) -> Lost {
    if matches!(error, client::Error::TimedOut) { Lost::TimedOut(way) } else { Lost::Broken(way) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::encode;
    use std::io::{Read, Write};
    use std::net::TcpListener;

    fn order(port: u16, keys: usize) -> Order {
        let mut restores = Vec::new();
        for _ in 0..keys {
            encode::command(&mut restores, &[b"RESTORE" as &[u8], b"k", b"0", b"payload"]);
        }
        Order {
            host: b"127.0.0.1".to_vec(),
            port: port.to_string().into_bytes(),
            source: None,
            timeout: Duration::from_millis(500),
            auth: Vec::new(),
            context: challenge::Context::default(),
            db: 9,
            requests: restores,
            keys,
            asks_position: false,
        }
    }

    /// A target that answers each connection's first bytes with the next text, then closes if it is told so.
    fn target(answers: Vec<(&'static str, bool)>) -> (u16, std::thread::JoinHandle<Vec<String>>) {
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        let thread = std::thread::spawn(move || {
            let mut heard = Vec::new();
            let mut open = None;
            for (answer, close) in answers {
                let mut socket = open.take().unwrap_or_else(|| listener.accept().unwrap().0);
                let mut buf = [0; 4096];
                let n = socket.read(&mut buf).unwrap();
                heard.push(String::from_utf8_lossy(&buf[..n]).into_owned());
                socket.write_all(answer.as_bytes()).unwrap();
                if !close {
                    open = Some(socket);
                }
            }
            heard
        });
        (port, thread)
    }

    #[test]
    fn a_connection_is_kept_and_its_database_remembered() {
        let (port, thread) = target(vec![("+OK\r\n+OK\r\n", false), ("+OK\r\n", false)]);
        let migrator = Migrator::new();
        for _ in 0..2 {
            let sent = migrator.send(order(port, 1));
            assert_eq!((sent.acknowledged, sent.result), (vec![true], Ok(())));
            assert_eq!(migrator.kept(), 1);
        }
        let heard = thread.join().unwrap();
        assert!(heard[0].starts_with("*2\r\n$6\r\nSELECT\r\n$1\r\n9\r\n*4"));
        assert!(heard[1].starts_with("*4\r\n$7\r\nRESTORE"));
    }

    #[test]
    fn a_kept_connection_that_was_closed_is_replaced() {
        let (port, thread) = target(vec![("+OK\r\n+OK\r\n", true), ("+OK\r\n+OK\r\n", false)]);
        let migrator = Migrator::new();
        for _ in 0..2 {
            assert_eq!(migrator.send(order(port, 1)).result, Ok(()));
        }
        assert!(thread.join().unwrap()[1].starts_with("*2\r\n$6\r\nSELECT"));
    }

    #[test]
    fn what_was_acknowledged_before_the_end_is_told() {
        let (port, thread) = target(vec![("+OK\r\n+OK\r\n-BUSYKEY there\r\n+OK\r\n", true)]);
        let sent = Migrator::new().send(order(port, 4));
        assert_eq!(sent.acknowledged, [true, false, true]);
        assert_eq!(sent.result, Err(error::keys::migrate_target(b"BUSYKEY there")));
        thread.join().unwrap();
    }

    #[test]
    fn the_wrong_database_acknowledges_nothing() {
        let (port, thread) = target(vec![("-ERR DB index is out of range\r\n+OK\r\n", true)]);
        let sent = Migrator::new().send(order(port, 1));
        assert_eq!(sent.acknowledged, [false]);
        assert_eq!(sent.result, Err(error::keys::migrate_target(b"ERR DB index is out of range")));
        thread.join().unwrap();
    }

    #[test]
    fn silence_is_not_tried_again() {
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let mut order = order(listener.local_addr().unwrap().port(), 1);
        order.timeout = Duration::from_millis(20);
        let migrator = Migrator::new();
        let sent = migrator.send(order.clone());
        assert_eq!((sent.acknowledged.len(), sent.result), (0, Err(error::keys::MIGRATE_READING)));
        assert_eq!(migrator.kept(), 0);
        drop(listener);
        assert_eq!(migrator.send(order.clone()).result, Err(error::keys::MIGRATE_WRITING));
        order.host = b"no such host".to_vec();
        assert_eq!(migrator.send(order.clone()).result, Err(error::keys::MIGRATE_CONNECT));
    }
}
