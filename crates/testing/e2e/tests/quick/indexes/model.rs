//! A property test: random queries equal a scan of the keyspace, whatever has happened to the keys.

use std::collections::BTreeMap;

use e2e::{Connection, Reply, Server, dataset};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::{CREATE, field, ok, start};
use crate::support::slot_migration as migration;

const WORDS: [&str; 4] = ["red", "green", "fox", "dog"];
const CREATE_JSON: &str =
    "FT.CREATE j ON JSON PREFIX 1 d: SCHEMA $.text AS text TEXT $.tag AS tag TAG $.n AS n NUMERIC";

/// The fields `text`, `tag` and `n`.
type Document = [Option<String>; 3];
type Predicate = Box<dyn Fn(&Document) -> bool>;

struct Model(SmallRng);

fn number(document: &Document) -> Option<usize> {
    document[2].as_ref().map(|n| n.parse().unwrap())
}

fn variable(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

/// The documents of the indexes `i` and `j`.
fn scan(shards: &[&Server]) -> [BTreeMap<String, Document>; 2] {
    let [mut hashes, mut documents] = [BTreeMap::new(), BTreeMap::new()];
    for mut client in shards.iter().map(|shard| shard.connect()) {
        for key in client.run("KEYS d:*").items().iter().map(Reply::text) {
            let [hash, json] = ["HGETALL", "JSON.GET"].map(|command| {
                client.run("ASKING");
                client.run(&format!("{command} {key}"))
            });
            if !hash.is_error() && field(&hash, "n").is_none_or(|n| n.text() != "bad") {
                hashes.insert(key, ["text", "tag", "n"].map(|name| field(&hash, name).map(Reply::text)));
            } else if !json.is_error() {
                let json: serde_json::Value = serde_json::from_str(&json.text()).unwrap();
                documents.insert(
                    key,
                    ["text", "tag", "n"].map(|name| json.get(name).map(|it| it.to_string().replace('"', ""))),
                );
            }
        }
    }
    [hashes, documents]
}

impl Model {
    fn new() -> Model {
        Model(SmallRng::seed_from_u64(variable("RUBELLITE_SEED", 0)))
    }

    fn below(&mut self, n: usize) -> usize {
        self.0.random_range(0..n)
    }

    fn word(&mut self) -> &'static str {
        WORDS[self.below(WORDS.len())]
    }

    /// A request, which may fail on a key of another type.
    fn request(&mut self) -> String {
        let (slot, n, [a, b, c]) = (self.below(4), self.below(20), [(); 3].map(|()| self.word()));
        let [key, other] =
            [(); 2].map(|()| format!("{}:{{{slot}}}{}", if self.below(8) == 0 { "x" } else { "d" }, self.below(10)));
        match self.below(20) {
            0..4 => format!("HSET {key} text '{a} {b}' tag {c} n {n} v {}A", &a[..3]),
            4..8 => format!(r#"DEL {key}; JSON.SET {key} $ '{{"text":"{a} {b}","tag":"{c}","n":{n}}}'"#),
            8 => format!("HINCRBY {key} n 1; JSON.NUMINCRBY {key} $.n 1"),
            9 => format!("HDEL {key} tag; JSON.DEL {key} $.text"),
            10 => format!("UNLINK {key}"),
            11 => format!("RENAME {key} {other}"),
            12 => format!("COPY {key} {other} REPLACE"),
            13 => format!("SET {key} text"),
            14 => format!("PEXPIRE {key} 1"),
            15 => format!("MULTI; HSET {key} lasting 1; HPEXPIRE {key} 1 FIELDS 1 {}; EXEC", ["text", "tag"][n % 2]),
            16 => format!("HSET {key} n bad"),
            17 => format!("MOVE {key} 1"),
            _ => format!("MULTI; DEL {key} {other}; HSET {key} text {a}; HSET {key} n {n}; EXEC"),
        }
    }

    fn write(&mut self, server: &Server, requests: usize) {
        let mut client = server.connect();
        (0..requests).for_each(|_| self.request().split("; ").for_each(|line| drop(client.run(line))));
        // Every TTL ends before the comparison.
        let written = std::time::Instant::now();
        e2e::wait::until("the deadlines have passed", || written.elapsed().as_millis() > 3);
    }

    fn query(&mut self, depth: usize) -> (String, Predicate) {
        let (word, low) = (self.word(), self.below(20));
        match self.below(if depth == 0 { 3 } else { 6 }) {
            0 => (format!("@text:{word}"), Box::new(move |it| it[0].as_ref().is_some_and(|text| text.contains(word)))),
            1 => (format!("@tag:{{{word}}}"), Box::new(move |it| it[1].as_deref() == Some(word))),
            2 => (
                format!("@n:[{low} ({}]", low + 8),
                Box::new(move |it| number(it).is_some_and(|n| (low..low + 8).contains(&n))),
            ),
            kind => match (kind, self.query(depth - 1), self.query(depth - 1)) {
                (3, (a, is_a), (b, is_b)) => (format!("({a}) ({b})"), Box::new(move |it| is_a(it) && is_b(it))),
                (4, (a, is_a), (b, is_b)) => (format!("({a})|({b})"), Box::new(move |it| is_a(it) || is_b(it))),
                (_, (a, is_a), _) => (format!("-({a})"), Box::new(move |it| !is_a(it))),
            },
        }
    }

    fn compare(&mut self, shards: &[&Server], asked: &[&Server]) {
        for (index, documents) in ["i", "j"].into_iter().zip(scan(shards)) {
            for mut client in asked.iter().map(|server| server.connect()) {
                let all: (String, Predicate) = ("*".into(), Box::new(|_| true));
                for (query, matches) in [all, self.query(1), self.query(2)] {
                    let expected = documents.clone().into_iter().filter(|(_, it)| matches(it)).collect();
                    check(&mut client, &format!("{index} '{query}'"), &expected);
                }
            }
        }
    }
}

fn check(client: &mut Connection, query: &str, expected: &BTreeMap<String, Document>) {
    let reply = client.run(&format!("FT.SEARCH {query} RETURN 3 text tag n LIMIT 0 100 DIALECT 2"));
    let row = |row: &[Reply]| (row[0].text(), ["text", "tag", "n"].map(|name| field(&row[1], name).map(Reply::text)));
    assert_eq!(&reply.items()[1..].chunks(2).map(row).collect::<BTreeMap<_, _>>(), expected, "{query}");
    assert_eq!(reply.items()[0].integer() as usize, expected.len(), "{query}");
    let sum: usize = expected.values().filter_map(number).sum();
    if sum > 0 {
        let reply = client.run(&format!("FT.AGGREGATE {query} GROUPBY 0 REDUCE SUM 1 @n AS sum DIALECT 2"));
        assert_eq!(field(&reply.items()[1], "sum").map(Reply::text), Some(sum.to_string()), "{query}");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn after_writes_expiry_rollbacks_and_full_syncs() {
    let Some(primary) = start(&["--enable-debug-command", "yes", "--lua-kill-after", "20"]) else { return };
    let (replica, mut model) = (start(&[]).unwrap(), Model::new());
    [CREATE, CREATE_JSON].iter().for_each(|line| ok(&primary, line));
    for round in 0..12 * variable("RUBELLITE_SCALE", 1) {
        ok(&primary, "DEBUG SET-ACTIVE-EXPIRE 0");
        model.write(&primary, 80);
        match round % 6 {
            0 => {
                ok(&replica, "REPLICAOF NO ONE");
                model.write(&replica, 20);
                ok(&replica, &format!("REPLICAOF 127.0.0.1 {}", primary.port()));
            }
            1 | 2 => {
                let query = if round % 6 == 1 { "redis.call('FT.SEARCH', 'i', '*')" } else { "" };
                let writes =
                    "for n = 0, 9 do redis.call('DEL', 'd:{1}' .. n) redis.call('HSET', 'd:new' .. n, 'n', n) end";
                assert!(primary.run(&format!("EVAL \"{writes} {query} while true do end\" 1 d:new0")).is_error());
                primary.connect().expect("EXISTS d:new0", "(integer) 0");
            }
            3 => dataset::reload(&mut primary.connect(), "RELOAD"),
            4 => ok(&primary, "SWAPDB 0 1"),
            _ => {}
        }
        model.compare(&[&primary], &[&primary]);
        ok(&primary, "DEBUG SET-ACTIVE-EXPIRE 1");
        replica.wait_for_info("master_link_status", "up");
        let mut client = primary.connect();
        client.run("INCR round");
        client.expect("WAIT 1 0", "(integer) 1");
        model.compare(&[&primary], &[&primary, &replica]);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn at_each_step_of_both_slot_migrations() {
    let Some([one, other, proxy]) = super::cluster::pair(&[]) else { return };
    let (mut model, shards, asked) = (Model::new(), [&one, &other], [&one, &other, &proxy]);
    [CREATE, CREATE_JSON].iter().for_each(|line| ok(&proxy, line));
    // `MIGRATE` answers `NOKEY` for a key that has expired.
    let delete_expired = |shard: &Server| {
        e2e::wait::until("no key has a TTL", || {
            shard.run("INFO keyspace").text().split("expires=").skip(1).all(|it| it.starts_with('0'))
        });
    };
    for round in 0..2 * variable("RUBELLITE_SCALE", 1) as usize {
        let (source, target, slot) = (shards[round % 2], shards[1 - round % 2], e2e::cluster::slot(b"1"));
        model.write(&proxy, 100);
        delete_expired(source);
        migration::migrate(source, target, slot, || model.compare(&shards, &asked));
        model.write(&proxy, 50);
        delete_expired(target);
        migration::migrate(target, source, slot, || {});
        migration::begin(source, target);
        assert_eq!((migration::outcome(source), migration::outcome(target)), (Ok(()), Ok(())));
        model.compare(&shards, &asked);
    }
}
