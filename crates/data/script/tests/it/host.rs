//! A server as small as scripts need it: values in maps, and what RESP3 knows by `DEBUG PROTOCOL`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::script::{Call, Ended, Engine, Host, Outcome, Product, Runner, Script};
use newtypes::LogLevel;
use resp::error::{common, script as text};
use resp::{Args, OwnedArgs, Proto, Reply};

#[derive(Clone, Debug)]
pub enum Value {
    Text(Vec<u8>),
    List(Vec<Vec<u8>>),
    Hash(BTreeMap<Vec<u8>, Vec<u8>>),
    Set(Vec<Vec<u8>>),
    Scores(BTreeMap<Vec<u8>, f64>),
}

/// See the head of this file.
#[derive(Default)]
pub struct Map {
    pub values: BTreeMap<Vec<u8>, Value>,
    pub log: Vec<(LogLevel, Vec<u8>)>,
    /// Ends the run at this command.
    pub fatal: Option<&'static [u8]>,
    /// How often the script may still ask whether it may go on; for ever if `None`.
    pub patience: Option<usize>,
    pub calls: usize,
}

impl Host for Map {
    fn call(&mut self, arguments: Args<'_>, reply: &mut Reply) -> Result<(), Ended> {
        self.calls += 1;
        if self.fatal == Some(arguments.at(0)) {
            return Err(Ended);
        }
        let name = arguments.at(0).to_ascii_lowercase();
        let Some((_, arity)) = COMMANDS.iter().find(|(known, _)| known.as_bytes() == name) else {
            reply.error(&text::CALL_UNKNOWN);
            return Ok(());
        };
        if *arity > 0 && arity.unsigned_abs() != arguments.len() || arguments.len() < arity.unsigned_abs() {
            reply.error(&text::CALL_ARITY);
            return Ok(());
        }
        if self.run(&name, arguments, reply).is_none() {
            reply.error(&common::WRONGTYPE);
        }
        Ok(())
    }

    fn may_run(&mut self, arguments: Args<'_>) -> Option<bool> {
        let name = arguments.at(0).to_ascii_lowercase();
        COMMANDS.iter().any(|(known, _)| known.as_bytes() == name).then_some(true)
    }

    fn log(&mut self, level: LogLevel, text: &[u8]) {
        self.log.push((level, text.to_vec()));
    }

    fn log_effects(&mut self, _: bool) {}

    fn go_on(&mut self) -> Result<(), Ended> {
        match &mut self.patience {
            Some(0) => Err(Ended),
            Some(left) => {
                *left -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }
}

/// Names and arities, as `COMMAND` tells them.
const COMMANDS: &[(&str, isize)] = &[
    ("ping", -1),
    ("set", -3),
    ("get", 2),
    ("mget", -2),
    ("incr", 2),
    ("rpush", -3),
    ("lrange", 4),
    ("blpop", -3),
    ("hset", -4),
    ("hgetall", 2),
    ("sadd", -3),
    ("smembers", 2),
    ("zadd", -4),
    ("zscore", 3),
    ("zrange", -4),
    ("debug", -2),
    ("echo", 2),
    ("eval", -3),
];

impl Map {
    /// Runs a command; `None` if a value is of another kind.
    fn run(&mut self, name: &[u8], arguments: Args<'_>, reply: &mut Reply) -> Option<()> {
        let at = |index: usize| arguments.get(index).unwrap_or_default().to_vec();
        let key = at(1);
        match name {
            b"ping" => reply.status("PONG"),
            b"echo" => reply.bulk(&key),
            b"eval" => reply.error(&text::CALL_NOT_ALLOWED),
            b"set" => {
                self.values.insert(key, Value::Text(at(2)));
                reply.ok();
            }
            b"get" => match self.values.get(&key) {
                Some(Value::Text(text)) => reply.bulk(text),
                Some(_) => return None,
                None => reply.null(),
            },
            b"mget" => {
                reply.array(arguments.len() - 1);
                for key in arguments.from(1) {
                    match self.values.get(key) {
                        Some(Value::Text(text)) => reply.bulk(text),
                        _ => reply.null(),
                    }
                }
            }
            b"incr" => {
                let Value::Text(text) = self.values.entry(key).or_insert(Value::Text(b"0".to_vec())) else {
                    return None;
                };
                match String::from_utf8_lossy(text).parse::<i64>() {
                    Ok(number) => {
                        *text = (number + 1).to_string().into_bytes();
                        reply.integer(number + 1);
                    }
                    Err(_) => reply.error(&common::NOT_INTEGER),
                }
            }
            b"rpush" => {
                let Value::List(list) = self.values.entry(key).or_insert(Value::List(Vec::new())) else { return None };
                list.extend(arguments.from(2).iter().map(<[u8]>::to_vec));
                reply.length(list.len());
            }
            b"lrange" => match self.values.get(&key) {
                Some(Value::List(list)) => {
                    reply.array(list.len());
                    list.iter().for_each(|element| reply.bulk(element));
                }
                Some(_) => return None,
                None => reply.empty_array(),
            },
            b"blpop" => reply.null_array(),
            b"hset" => {
                let Value::Hash(hash) = self.values.entry(key).or_insert(Value::Hash(BTreeMap::new())) else {
                    return None;
                };
                let before = hash.len();
                hash.extend((2..arguments.len()).step_by(2).map(|index| (at(index), at(index + 1))));
                reply.length(hash.len() - before);
            }
            b"hgetall" => match self.values.get(&key) {
                Some(Value::Hash(hash)) => {
                    reply.map(hash.len());
                    hash.iter().for_each(|(field, value)| {
                        reply.bulk(field);
                        reply.bulk(value);
                    });
                }
                Some(_) => return None,
                None => reply.map(0),
            },
            b"sadd" => {
                let Value::Set(set) = self.values.entry(key).or_insert(Value::Set(Vec::new())) else { return None };
                set.extend(arguments.from(2).iter().map(<[u8]>::to_vec));
                reply.length(arguments.len() - 2);
            }
            b"smembers" => match self.values.get(&key) {
                Some(Value::Set(set)) => {
                    reply.set(set.len());
                    set.iter().for_each(|member| reply.bulk(member));
                }
                Some(_) => return None,
                None => reply.set(0),
            },
            b"zadd" => {
                let Value::Scores(scores) = self.values.entry(key).or_insert(Value::Scores(BTreeMap::new())) else {
                    return None;
                };
                scores.insert(at(3), String::from_utf8_lossy(&at(2)).parse().unwrap_or(0.0));
                reply.integer(1);
            }
            b"zscore" => match self.values.get(&key) {
                Some(Value::Scores(scores)) => match scores.get(&at(2)) {
                    Some(score) => reply.double(*score),
                    None => reply.null(),
                },
                Some(_) => return None,
                None => reply.null(),
            },
            b"zrange" => {
                let Some(Value::Scores(scores)) = self.values.get(&key) else { return None };
                let is_nested = reply.proto == Proto::Resp3;
                reply.array(if is_nested { scores.len() } else { 2 * scores.len() });
                for (member, score) in scores {
                    if is_nested {
                        reply.array(2);
                    }
                    reply.bulk(member);
                    reply.double(*score);
                }
            }
            _ => debug_protocol(&at(2), reply),
        }
        Some(())
    }
}

/// `DEBUG PROTOCOL`: a reply of each kind.
fn debug_protocol(kind: &[u8], reply: &mut Reply) {
    match kind {
        b"string" => reply.bulk(b"Hello World"),
        b"integer" => reply.integer(12345),
        b"double" => reply.double_text(b"3.141"),
        b"null" => reply.null(),
        b"array" => {
            reply.array(3);
            (0..3).for_each(|number| reply.integer(number));
        }
        b"set" => {
            reply.set(3);
            (0..3).for_each(|number| reply.integer(number));
        }
        b"map" => {
            reply.map(3);
            (0..3).for_each(|number| {
                reply.integer(number);
                reply.bool(number == 1);
            });
        }
        b"attrib" => {
            if reply.attribute(1) {
                reply.bulk(b"key-popularity");
                reply.array(2);
                reply.bulk(b"key:123");
                reply.integer(90);
            }
            reply.bulk(b"Some real reply following the attribute");
        }
        b"verbatim" => reply.verbatim(b"txt", b"This is a verbatim\nstring"),
        b"true" => reply.bool(true),
        b"false" => reply.bool(false),
        _ => reply.big_number(b"1234567999999999999999999999999999999"),
    }
}

/// What every test's server calls itself.
pub fn engine() -> Arc<Engine> {
    let product = Product { redis_version: "7.2.4", valkey_version: "9.1.2", server_name: "valkey" };
    Arc::new(Engine::new(&product))
}

/// Runs a script and shows its reply.
pub fn run(script: &Script, arguments: &[&[u8]], keys: usize, host: &mut Map, proto: Proto) -> (String, Outcome) {
    let (mut reply, arguments) = (Reply::new(proto), OwnedArgs::from_slices(arguments));
    let call = Call { arguments: arguments.as_args(), keys, memory: 64 << 20, depth: 20_000 };
    let outcome = Runner::default().run(script, call, host, &mut reply).unwrap();
    (shown(&reply.bytes.into_vec()), outcome)
}

/// A reply in one line.
pub fn shown(reply: &[u8]) -> String {
    reply
        .escape_ascii()
        .to_string()
        .replace("\\r\\n", " ")
        .replace("\\'", "'")
        .replace("\\\"", "\"")
        .trim_end()
        .to_string()
}
