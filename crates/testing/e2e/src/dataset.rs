//! Data on servers: filling one with every type and encoding, and telling whether two hold the same.

use crate::workload::{Workload, foundation};
use crate::{Connection, Program, Reply, Server, wait, words};
use std::collections::{BTreeMap, BTreeSet};

/// Fills the first two databases with every type in small and large encodings, expiry times included.
pub fn fill(server: &Server) {
    fill_with(server, |_| true);
}

fn fill_with(server: &Server, with: impl Fn(&str) -> bool) {
    let mut client = server.connect();
    let mut workload = Workload::new(2024, |name| knows(&mut server.connect(), name))
        // Only what makes the data grow.
        .only(|form| {
            ["SET", "RPUSH", "HSET", "SADD", "ZADD", "SETRANGE", "EXPIRE", "XADD"].contains(&form.name())
                && with(form.name())
        });
    for database in 0..2 {
        client.expect(&format!("SELECT {database}"), "OK");
        let mut commands = foundation();
        commands.retain(|words| with(&String::from_utf8_lossy(&words[0])));
        commands.extend((0..500).map(|_| workload.any().words));
        client.pipeline(&commands).expect("the server answers");
        client.expect("SET expiring value EX 1000000", "OK");
    }
}

/// Fills a server whose files another program is to read: one from before Redis 7.2 reads no streams of today's files.
pub fn fill_for(server: &Server, reader: &Program) {
    let version = Server::start_program(reader, &[]).info("redis_version");
    fill_with(server, |name| !name.starts_with('X') || !version.starts_with("7.0.") && !version.starts_with("6."));
}

/// Whether the server has a command of that name.
pub fn knows(client: &mut Connection, name: &str) -> bool {
    matches!(client.run(&format!("COMMAND INFO {name}")).items(), [Reply::Array(_)])
}

/// Runs `DEBUG RELOAD` or `DEBUG LOADAOF`.
pub fn reload(client: &mut Connection, subcommand: &str) {
    client.expect(&format!("DEBUG {subcommand}"), "OK");
}

/// Compresses every string that can be, whatever its size and age, and returns their number. It needs `value-compression yes`.
pub fn compress(client: &mut Connection) -> i64 {
    client.run("DEBUG COMPRESS-VALUES").integer()
}

/// Panics unless the server has compressed so many values, and has read as many compressed ones.
pub fn assert_compressed(server: &Server, least: u64) {
    for field in ["total_compressions", "total_decompressions"] {
        let count: u64 = server.info(field).parse().expect("a count");
        assert!(count >= least, "{field} is only {count}");
    }
}

/// The digest of all keys and values, equal for equal data whatever its encoding.
pub fn digest(server: &Server) -> String {
    server.run("DEBUG DIGEST").text()
}

/// Every hash by its database and key: its fields with their values and times.
type Hashes = BTreeMap<(usize, Vec<u8>), Vec<[String; 3]>>;

/// The hashes of both servers, which no digest has whole. Times of fields are left out unless both know them.
fn hashes(one: &Server, other: &Server) -> [Hashes; 2] {
    let know_times = [one, other].iter().all(|server| knows(&mut server.connect(), "hpexpiretime"));
    [one, other].map(|server| hashes_of(server, know_times))
}

fn hashes_of(server: &Server, with_times: bool) -> Hashes {
    let mut found = BTreeMap::new();
    let mut client = server.connect();
    for database in 0..3 {
        client.expect(&format!("SELECT {database}"), "OK");
        let keys = client.run("KEYS *");
        let keys: Vec<&[u8]> = keys.items().iter().filter_map(Reply::bytes).collect();
        let asked: Vec<Vec<&[u8]>> = keys.iter().map(|key| vec![b"TYPE", *key]).collect();
        let types = client.pipeline(&asked).expect("the server answers");
        for (key, _) in keys.into_iter().zip(types).filter(|(_, kind)| kind.to_string() == "hash") {
            let content = client.call(&[b"HGETALL", key]).expect("the server answers").in_resp2();
            // A replica that is catching up may have another type there by now.
            if content.is_error() {
                continue;
            }
            let mut fields = Vec::new();
            for pair in content.items().chunks(2) {
                let [name, value] = [0, 1].map(|at| pair[at].bytes().expect("a string"));
                let asked = [b"HPEXPIRETIME", key, b"FIELDS", b"1", name];
                let time = if with_times {
                    client.call(&asked).expect("the server answers").to_string()
                } else {
                    String::new()
                };
                fields.push([words::quote(name), words::quote(value), time]);
            }
            fields.sort();
            found.insert((database, key.to_vec()), fields);
        }
    }
    found
}

fn have_equal_hashes(one: &Server, other: &Server) -> bool {
    let [left, right] = hashes(one, other);
    left == right
}

/// Waits until the servers hold the same; panics with the keys that differ if that does not come about.
pub fn wait_until_equal(one: &Server, other: &Server) {
    let what = || format!("equal data on ports {} and {}:\n{}", one.port(), other.port(), differences(one, other));
    wait::until(what, || {
        digest(one) == digest(other) && have_equal_hashes(one, other) || differences(one, other).is_empty()
    });
}

/// Panics with the keys that differ unless the servers hold the same.
pub fn assert_equal(one: &Server, other: &Server) {
    if digest(one) != digest(other) || !have_equal_hashes(one, other) {
        assert_eq!(differences(one, other), "", "on ports {} and {}", one.port(), other.port());
    }
}

/// The strings under a key where they are not the same.
fn texts(clients: &mut [Connection; 2], key: &str) -> String {
    let [left, right] = clients.each_mut().map(|client| client.run(&format!("GET {key}")));
    let are_strings = left.bytes().is_some() && right.bytes().is_some();
    if are_strings && left != right { format!("{key}: {left} and {right}\n") } else { String::new() }
}

/// The members and scores of a sorted set. Digests take a score as it is printed, and products print fractions with
/// different numbers of digits; what they mean is the same.
fn scores(client: &mut Connection, key: &str) -> Vec<(String, u64)> {
    let reply = client.run(&format!("ZRANGE {key} 0 -1 WITHSCORES"));
    if !matches!(reply, Reply::Array(_)) {
        // A replica that is behind may have another type there yet.
        return vec![(reply.to_string(), 0)];
    }
    let words: Vec<String> = reply.items().iter().map(Reply::text).collect();
    words.chunks(2).map(|pair| (pair[0].clone(), pair[1].parse::<f64>().unwrap_or(f64::NAN).to_bits())).collect()
}

/// The keys that are not the same on both, and how.
pub fn differences(one: &Server, other: &Server) -> String {
    let mut found = String::new();
    let [left, right] = hashes(one, other);
    for (place, fields) in left.iter().filter(|(place, fields)| right.get(*place).is_some_and(|other| other != *fields))
    {
        let other = &right[place];
        let differ: Vec<_> = fields.iter().chain(other).filter(|f| !fields.contains(f) || !other.contains(f)).collect();
        let (database, key) = (place.0, words::quote(&place.1));
        found.push_str(&format!("fields of {key} in database {database}: {differ:?}\n"));
    }
    for database in 0..3 {
        let mut clients = [one.connect(), other.connect()];
        let mut keys = BTreeSet::new();
        for client in &mut clients {
            client.expect(&format!("SELECT {database}"), "OK");
            keys.extend(client.run("KEYS *").items().iter().filter_map(|key| key.bytes().map(<[u8]>::to_vec)));
        }
        for key in keys {
            let key = words::quote(&key);
            found.push_str(&texts(&mut clients, &key));
            let [left, right] = &mut clients;
            for look in ["DEBUG DIGEST-VALUE", "EXISTS", "TYPE", "PEXPIRETIME"] {
                if look == "DEBUG DIGEST-VALUE" && left.run(&format!("TYPE {key}")).to_string() == "zset" {
                    if scores(left, &key) != scores(right, &key) {
                        found.push_str(&format!("the scores of {key} in database {database}\n"));
                    }
                    continue;
                }
                // Redis' digest has the times of fields, Valkey's has not; the fields are compared above.
                if look == "DEBUG DIGEST-VALUE" && left.run(&format!("TYPE {key}")).to_string() == "hash" {
                    continue;
                }
                let (left, right) = (left.run(&format!("{look} {key}")), right.run(&format!("{look} {key}")));
                if left != right {
                    found.push_str(&format!("{look} {key} in database {database}: {left} and {right}\n"));
                }
            }
        }
    }
    found
}
