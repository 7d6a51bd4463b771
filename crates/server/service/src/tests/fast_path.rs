//! Tests of `node::run::fast_path`.

use command::context::Random;

use crate::testing::Node;

const REQUESTS: &[&str] = &[
    "SET a 1",
    "SET b 2",
    "GET a",
    "GET b",
    "INCR a",
    "GET",
    "LPUSH a x",
    "MGET a b",
    "DEL a b",
    "RENAME a b",
    "MULTI",
    "EXEC",
    "SELECT 1",
    "CLIENT REPLY SKIP",
    "AUTH few x",
    "SUBSCRIBE c",
    "NOTHING",
    "CONFIG SET min-replicas-to-write 1",
    "CONFIG SET min-replicas-to-write 0",
];

/// What is answered and counted. A client with names of fields is not ordinary: it has no fast-path runs.
fn outcome(pipelines: &[Vec<u8>], shards: usize, fast_path: bool) -> (Vec<String>, Vec<String>) {
    let mut node = Node::with_threads("", 1, shards);
    let observer = node.connect();
    assert_eq!(node.say(observer, "ACL SETUSER few on >x ~a +@all -incr"), "+OK\r\n");
    let mut heard = Vec::new();
    for pipeline in pipelines {
        let client = node.connect();
        if !fast_path {
            assert_eq!(node.say(client, "HIMPORT PREPARE names f"), "+OK\r\n");
        }
        node.send(client, pipeline);
        heard.push(node.heard(client));
    }
    let stats = node.say(observer, "INFO commandstats errorstats");
    let lines = stats.lines().skip(1).filter(|line| !line.contains("himport"));
    (heard, lines.flat_map(|line| line.split(',')).filter(|part| !part.starts_with("usec")).map(String::from).collect())
}

#[test]
fn the_fast_path_cannot_be_told_from_requests_one_by_one() {
    let mut random = Random::new(1);
    let pipeline = |_| {
        let mut bytes = Vec::new();
        for _ in 0..24 {
            let among = if random.below(3) == 0 { REQUESTS.len() } else { 5 };
            resp::encode::command(&mut bytes, &REQUESTS[random.below(among)].split(' ').collect::<Vec<_>>());
        }
        bytes
    };
    let pipelines: Vec<Vec<u8>> = (0..100).map(pipeline).collect();
    for shards in [1, 8] {
        let with_fast_path = outcome(&pipelines, shards, true);
        assert!(["NOPERM", "NOREPLICAS", "QUEUED"].iter().all(|word| with_fast_path.0.concat().contains(word)));
        assert_eq!(with_fast_path, outcome(&pipelines, shards, false));
    }
}

#[test]
fn each_key_of_a_pipeline_is_checked_against_the_patterns() {
    let mut node = crate::testing::Node::start("");
    let a = node.connect();
    node.say(a, "ACL SETUSER app on nopass +get ~key:* ~a?*");
    node.say(a, "AUTH app x");
    for (key, is_allowed) in
        [("key:", true), ("key", false), ("other", false), ("abc", true), ("a", false), ("", false)]
    {
        let get = |key: &str| format!("*2\r\n$3\r\nGET\r\n${}\r\n{key}\r\n", key.len());
        node.send(a, (get("key:1") + &get(key)).as_bytes());
        let expected = if is_allowed { "$-1\r\n$-1" } else { "$-1\r\n-NOPERM" };
        assert!(node.heard(a).starts_with(expected), "{key}");
    }
}
