//! A client of one active-active site. All sites write the same few keys, so that they conflict.

use std::cell::RefCell;
use std::rc::Rc;

use discovery::Refusal;

use super::script::Hand;
use super::server::pid_of;
use super::site_sessions::Sessions;
use crate::random::Random;
use crate::world::{Micros, Pid};

/// A counter and a list that are only added to.
pub const TOTAL: &str = "{0}total";
/// See [`TOTAL`].
pub const LOG: &str = "{1}log";

/// The prefix of a JSON document that is only added to: its number `n`, its array `l` and its object `m`.
const DOCUMENT: &str = "{1}document";

/// A set whose members are added only once, and the prefix of such keys.
pub const ONCE: &str = "{0}once";

const PATIENCE: Micros = 500_000;

/// `K` is a key of the command's usual type or, now and then, of any; `J` is another of that slot; `N` is a small number.
#[rustfmt::skip]
const COMMANDS: &[(char, &[&str])] = &[
    ('s', &["SET K N", "SET K text PX N00", "APPEND K N", "INCRBY K N", "INCRBY K -N", "INCRBYFLOAT K 0.N", "GETDEL K"]),
    ('b', &["SETRANGE K 6N0 N", "SETBIT K 50NN 1", "APPEND K N", "BITFIELD K INCRBY u9 #N N"]),
    ('p', &["PFADD K N N", "PFCOUNT K"]),
    ('h', &["HSET K N N N text", "HINCRBY K N N", "HDEL K N N"]),
    ('h', &["HSETEX K PX N00 FIELDS 1 N N", "HPEXPIRE K N00 FIELDS 2 N N", "HEXPIRE K N000 FIELDS 1 N", "HPERSIST K FIELDS 1 N"]),
    ('e', &["XADD K * f N", "XADD K maxlen 1N * f N", "XADD K N-* f N", "XADD K N-N f N", "XDEL K N-N N-N", "XTRIM K maxlen N", "XGROUP CREATE K N 0 MKSTREAM"]),
    ('e', &["XGROUP CREATE K N $", "XGROUP SETID K N N", "XGROUP DESTROY K N", "XGROUP delconsumer K N a", "XACK K N N-N N-N", "XTRIM K maxlen 1 ACKED",
            "XREADGROUP GROUP N a count 1 STREAMS K >", "XREADGROUP GROUP N b count N noack STREAMS K >", "XREADGROUP GROUP N b noack STREAMS K >"]),
    // No client deletes this stream, so its group lives long enough to meet late entries and acknowledgements.
    ('e', &["XADD {0}jobs * f N", "XADD {0}jobs maxlen 2N * f N", "XGROUP CREATE {0}jobs g 0 MKSTREAM"]),
    ('e', &["XREADGROUP GROUP g a count 1 STREAMS {0}jobs >", "XREADGROUP GROUP g b count 1 noack STREAMS {0}jobs >", "XGROUP delconsumer {0}jobs g a"]),
    ('m', &["SADD K N N", "SREM K N N", "SPOP K", "SMOVE K J N", "SUNIONSTORE J K J"]),
    // These keys have no counters, and are often created by one command, deleted and created again.
    ('w', &["HSET K a N b N N N", "HSET K N N", "HDEL K N a", "UNLINK K", "DEL K J", "RENAME J K"]),
    ('z', &["ZADD K N N N N", "ZINCRBY K N.5 N", "ZREM K N", "ZPOPMIN K", "ZREMRANGEBYSCORE K N 9"]),
    ('l', &["RPUSH K N N", "LPUSH K N N", "LPOP K", "RPOP K N", "LINSERT K AFTER N N", "LSET K 1 N", "LREM K 0 N", "LMOVE K J LEFT RIGHT"]),
    ('j', &[r#"JSON.SET K $ {"n":N,"s":"N","l":[N,[N],{"n":N}],"o":{"n":0.N,"b":true}}"#, "JSON.NUMINCRBY K $..n N",
            "JSON.NUMINCRBY K $.l[*] 0.N", "JSON.SET K $.mN [N]", "JSON.ARRAPPEND K $..l N [N]"]),
    ('j', &[r#"JSON.SET K $ {"n":N,"s":"","l":[],"o":{"l":[N]}} nx"#, r#"JSON.MERGE K $.o {"n":null,"mN":{"n":N}}"#,
            r#"JSON.ARRINSERT K $.* 0 {"n":N}"#, "JSON.ARRPOP K $.l N", "JSON.DEL K $.mN"]),
    ('j', &[r#"JSON.SET K $ {"s":"","l":[N,N],"o":{"b":false}} nx"#, "JSON.MSET K $.o.n N K $.l [N]",
            "JSON.ARRTRIM K $.l 1 N", "JSON.CLEAR K $.o", r#"JSON.STRAPPEND K $.s "N""#, "JSON.TOGGLE K $..b"]),
    ('j', &[r#"JSON.SET K $ {"s":"N","o":{"n":N,"s":""},"l":[[N]]} nx"#, "JSON.DEL K $..s", r#"JSON.SET K $.s "N""#,
            r#"JSON.SET K $.o {"s":"a-value-that-is-long-enough-to-be-folded-at-once","l":[N],"n":N}"#, "JSON.DEL K $.o.l"]),
];

const ON_ANY_TYPE: &[&str] =
    &["DEL K", "PEXPIRE K N00", "EXPIRE K N000", "PERSIST K", "RENAME K J", "COPY K J REPLACE"];

/// What the clients of all sites have done to [`TOTAL`], to [`LOG`] and to the three parts of `DOCUMENT`.
#[derive(Default)]
pub struct Tally {
    /// Additions that were acknowledged.
    pub acknowledged: [usize; 5],
    /// Those and the ones without an answer.
    pub possible: [usize; 5],
    /// The name of the document, once its creation is acknowledged.
    pub document: Option<String>,
    /// How many names with [`ONCE`] have been used.
    names: u64,
    /// See [`super::site_sessions`].
    pub sessions: Sessions,
    /// The [tokens](super::site_tokens) whose delete was acknowledged.
    pub deleted_tokens: Vec<String>,
    /// The clients are to stop.
    pub is_quiet: bool,
}

/// One client.
pub struct SiteClient {
    /// The servers of its site.
    pub nodes: Vec<Pid>,
    /// Keys have the hash tags from 0 up to this.
    pub tags: u64,
    /// Whether its random commands are all on JSON documents.
    pub has_only_documents: bool,
    /// The average pause between two commands.
    pub think: Micros,
    /// Its source of randomness.
    pub random: Random,
    /// Shared by all clients.
    pub tally: Rc<RefCell<Tally>>,
}

impl SiteClient {
    /// Writes until it is told to stop.
    pub async fn work(mut self, hand: Hand) {
        let mut node = self.nodes[0];
        loop {
            hand.sleep(self.random.between(1, 2 * self.think)).await;
            if self.tally.borrow().is_quiet {
                return;
            }
            let Some(document) = self.document(&hand, &mut node).await else { continue };
            let counted = self.random.chance(200).then(|| self.random.below(2) as usize);
            let counted = counted.or_else(|| self.random.chance(150).then(|| 2 + self.random.below(3) as usize));
            let line = match counted {
                Some(0) => format!("INCR {TOTAL}"),
                Some(1) => format!("RPUSH {LOG} {}", hand.now()),
                Some(2) => format!("JSON.NUMINCRBY {document} $.n 1"),
                Some(3) => format!("JSON.ARRAPPEND {document} $.l {}", hand.now()),
                Some(_) => format!("JSON.SET {document} $.m.m{} 1", self.random.below(1 << 60)),
                None if !self.has_only_documents && self.random.chance(300) => self.command_on_unique_name(),
                None => self.command(),
            };
            counted.into_iter().for_each(|at| self.tally.borrow_mut().possible[at] += 1);
            let outcome = self.run(&hand, &mut node, &line).await;
            hand.note(format!("{line} at {}: {outcome:?}", node.0));
            match (counted, outcome) {
                (Some(at), Some(true)) => self.tally.borrow_mut().acknowledged[at] += 1,
                (Some(at), Some(false)) => self.tally.borrow_mut().possible[at] -= 1,
                _ => {}
            }
        }
    }

    /// Each attempt to create the document has a name of its own, so that none can replace another.
    async fn document(&mut self, hand: &Hand, node: &mut Pid) -> Option<String> {
        if self.tally.borrow().document.is_none() {
            let name = format!("{DOCUMENT}{}", self.random.below(1 << 60));
            if self.run(hand, node, &format!(r#"JSON.SET {name} $ {{"n":0,"l":[],"m":{{}}}}"#)).await == Some(true) {
                self.tally.borrow_mut().document.get_or_insert(name);
            }
        }
        self.tally.borrow().document.clone()
    }

    fn command_on_unique_name(&mut self) -> String {
        let names = &mut self.tally.borrow_mut().names;
        let (choice, old) = (self.random.below(7), names.saturating_sub(self.random.below(20)));
        *names += u64::from(choice < 4);
        match choice {
            0 => format!("SADD {ONCE} {names}"),
            1 => format!("INCR {ONCE}{names}"),
            2 => format!("SET {ONCE}{names} v PX {}", self.random.between(100, 4000)),
            3 => format!("SADD {ONCE}{names} {names}a {names}b"),
            4 => format!("SPOP {ONCE}"),
            _ => format!("DEL {ONCE}{old} {ONCE}{}", old / 2),
        }
    }

    fn command(&mut self) -> String {
        let random = &mut self.random;
        let choices: Vec<_> = COMMANDS.iter().filter(|(kind, _)| *kind == 'j' || !self.has_only_documents).collect();
        let (kind, commands) = **random.pick(&choices);
        let on_any_type = if self.has_only_documents { 30 } else { 200 };
        let template = if random.chance(on_any_type) { random.pick(ON_ANY_TYPE) } else { random.pick(commands) };
        let (tag, kind) = (random.below(self.tags), if random.chance(150) { 'x' } else { kind });
        let mut line = String::new();
        let (name, arguments) = template.split_once(' ').unwrap_or_default();
        for word in arguments.split(' ') {
            line.push(' ');
            match word {
                "K" | "J" => line.push_str(&format!("{{{tag}}}{kind}{}", u8::from(word == "J" || random.chance(200)))),
                _ => line
                    .extend(word.chars().map(|c| if c == 'N' { char::from(b'1' + random.below(4) as u8) } else { c })),
            }
        }
        format!("{name}{line}")
    }

    /// Whether the command has run; `None` if that is unknown.
    async fn run(&mut self, hand: &Hand, node: &mut Pid, line: &str) -> Option<bool> {
        let mut commands = vec![line.split(' ').collect::<Vec<_>>()];
        for _ in 0..4 {
            let Ok((replies, _)) = hand.calls(*node, &commands, PATIENCE).await else {
                *node = *self.random.pick(&self.nodes);
                return None;
            };
            let Some(error) = replies.last()?.as_error() else { return Some(true) };
            commands.drain(..commands.len() - 1);
            let to = match Refusal::parse(error) {
                Some(Refusal::Moved(to)) => to.host,
                Some(Refusal::Ask(to)) => {
                    commands.insert(0, vec!["ASKING"]);
                    to.host
                }
                Some(Refusal::ReadOnly) => None,
                _ => break,
            };
            *node = to.and_then(|host| pid_of(host.parse().ok()?)).unwrap_or_else(|| *self.random.pick(&self.nodes));
        }
        Some(false)
    }
}
