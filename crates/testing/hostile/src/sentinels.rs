//! A Sentinel: its file, and all that it is told by servers, other Sentinels and clients. Whatever it saves it can start from.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr};

use config::{Generated, Mode};
use resp::{OwnedArgs, Proto, Reply, Value};
use sentinel::{Action, Broken, ConnId, Environment, Event, Now, Outbox, Own, Sentinel};

use crate::texts::Alone;
use crate::{lines_of_words, one_reply};

const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const FILE: &[u8] = b"sentinel monitor m 10.0.0.1 7000 1\nsentinel down-after-milliseconds m 1000\n";
/// Ticks of one input, each of half a second.
const MOST_TICKS: usize = 64;

/// sentinel.conf.
pub fn sentinel_conf(bytes: &[u8]) {
    let Ok(mut trial) = Trial::start(bytes) else { return };
    trial.tick();
    trial.start_again(bytes);
    // Zero bytes are what a crash leaves; otherwise a file that equals its copy is whole.
    assert!(bytes.contains(&0) || !sentinel::is_cut(bytes, bytes));
}

/// What happens around a Sentinel, one thing a line. A server is named by the last digit of its port.
///
/// ```text
///   SENTINEL …            a client's command
///   hello TEXT            on the channel
///   info 0 LINE …         what that server answers to INFO from now on
///   raw 0 REPLY           what it answers once, to whatever it is asked next
///   down 0                it dies, or is back
///   anything else         a tick for each letter
/// ```
pub fn sentinel(bytes: &[u8]) {
    let mut trial = Trial::start(FILE).expect("a good file");
    let mut ticks = 0..MOST_TICKS;
    for words in lines_of_words(bytes).take(64) {
        let server = words.get(1).and_then(|word| word.last()).map_or(0, |digit| usize::from(digit & 15) % 10);
        let (mut reply, mut out) = (Reply::new(Proto::Resp2), Outbox::new());
        match &words.iter().map(Vec::as_slice).collect::<Vec<_>>()[..] {
            [b"SENTINEL", ..] => {
                let args = OwnedArgs::from_slices(&words);
                trial.sentinel.command(
                    trial.now,
                    sentinel::Sender::Trusted,
                    args.as_args(),
                    &mut reply,
                    &mut Anywhere,
                    &mut out,
                );
                one_reply(reply);
            }
            [b"hello", text] => trial.sentinel.publish(
                trial.now,
                sentinel::Sender::Trusted,
                sentinel::HELLO_CHANNEL,
                text,
                &mut reply,
                &mut out,
            ),
            [b"info", _, lines @ ..] => trial.servers[server].info = lines.join(&b"\r\n"[..]),
            [b"raw", _, text] => {
                let decoded = resp::Decoder::new(sentinel::REPLY_LIMITS).decode(text);
                trial.servers[server].raw.extend(decoded.ok().and_then(|(_, value)| value));
            }
            [b"down", _] => trial.servers[server].is_down ^= true,
            other => other.concat().iter().zip(&mut ticks).for_each(|_| trial.tick()),
        }
        trial.obey(out);
    }
    trial.start_again(FILE);
}

/// Every name is known, and every path a program.
struct Anywhere;

impl Environment for Anywhere {
    fn resolve(&mut self, _: &[u8]) -> Option<IpAddr> {
        Some(HERE)
    }

    fn is_executable(&mut self, _: &[u8]) -> bool {
        true
    }
}

/// The other end of connections, which exists only here.
#[derive(Default)]
struct Server {
    info: Vec<u8>,
    raw: VecDeque<Value>,
    is_down: bool,
}

impl Server {
    fn answer(&mut self, args: &[Vec<u8>]) -> Value {
        self.raw.pop_front().unwrap_or_else(|| match (args[0].to_ascii_uppercase().as_slice(), args) {
            (b"PING", _) => Value::Simple(b"PONG"[..].into()),
            (b"INFO", _) => Value::Bulk(self.info[..].into()),
            // Another Sentinel agrees, and votes as it is asked to.
            (b"SENTINEL", [.., epoch, leader]) => {
                let epoch = Value::Integer(resp::integer::parse(epoch).unwrap_or(0));
                Value::Array(vec![Value::Integer(1), Value::Bulk(leader[..].into()), epoch])
            }
            _ => Value::Simple(b"OK"[..].into()),
        })
    }
}

struct Trial {
    sentinel: Sentinel,
    now: Now,
    servers: [Server; 10],
    connections: BTreeMap<ConnId, usize>,
    saved: Vec<Generated>,
}

impl Trial {
    fn start(file: &[u8]) -> Result<Self, String> {
        let now = Now { mono_ms: 1_000_000, unix_ms: 1_700_000_000_000 };
        let loaded = config::load(file, Mode::Sentinel, &mut Alone).map_err(|why| why.to_string())?;
        let own = Own { port: 26379, ..Own::default() };
        let mut sentinel =
            Sentinel::new(&loaded.sentinel, own, 1, now, &mut Anywhere).map_err(|why| why.to_string())?;
        sentinel.restore_caches(file);
        let mut trial =
            Trial { sentinel, now, servers: Default::default(), connections: BTreeMap::new(), saved: Vec::new() };
        trial.tell(Event::Started);
        Ok(trial)
    }

    fn tick(&mut self) {
        self.now = Now { mono_ms: self.now.mono_ms + 500, unix_ms: self.now.unix_ms + 500 };
        self.tell(Event::Timer);
    }

    fn tell(&mut self, event: Event) {
        let mut out = Outbox::new();
        self.sentinel.handle(self.now, event, &mut out);
        self.obey(out);
    }

    /// Does what the machine wants, and what it wants after that, until it is quiet.
    fn obey(&mut self, mut out: Outbox) {
        while !out.is_empty() {
            let actions: Vec<Action> = out.drain().collect();
            for action in actions {
                if let Some(event) = self.outcome(action) {
                    self.sentinel.handle(self.now, event, &mut out);
                }
            }
        }
    }

    fn outcome(&mut self, action: Action) -> Option<Event> {
        match action {
            Action::Connect { conn, port, .. } => {
                let server = usize::from(port % 10);
                if self.servers[server].is_down {
                    return Some(Event::Broken { conn, why: Broken::Refused });
                }
                self.connections.insert(conn, server);
                Some(Event::Connected { conn, local: Some(HERE) })
            }
            Action::Close { conn } => self.connections.remove(&conn).and(None),
            Action::Send { conn, args } => match &mut self.servers[*self.connections.get(&conn)?] {
                Server { is_down: true, .. } => {
                    self.connections.remove(&conn).and(Some(Event::Broken { conn, why: Broken::Reset }))
                }
                server => Some(Event::Reply { conn, value: server.answer(&args) }),
            },
            Action::Resolve { name, .. } => Some(Event::Resolved { name, ip: Some(HERE) }),
            Action::RunScript { id, .. } => Some(Event::ScriptStarted { id, pid: None }),
            Action::Save { generation, lines } => {
                self.saved = lines;
                Some(Event::Saved { generation, result: Ok(()) })
            }
            _ => None,
        }
    }

    /// Saves into the file that it has started from, and starts from that as the same Sentinel.
    fn start_again(mut self, old: &[u8]) {
        let (flush, mut out) = (OwnedArgs::from_slices(&["SENTINEL", "FLUSHCONFIG"]), Outbox::new());
        self.sentinel.command(
            self.now,
            sentinel::Sender::Trusted,
            flush.as_args(),
            &mut Reply::new(Proto::Resp2),
            &mut Anywhere,
            &mut out,
        );
        self.obey(out);
        let loaded = config::load(old, Mode::Sentinel, &mut Alone).expect("it was read before");
        let text = sentinel::seal(&config::rewrite(
            &sentinel::without_caches(old),
            &loaded.config,
            &self.saved,
            Mode::Sentinel,
            false,
        ));
        let again = Self::start(&text).unwrap_or_else(|why| panic!("{why} in {}", text.escape_ascii()));
        assert_eq!(again.sentinel.myid(), self.sentinel.myid());
    }
}
