//! Tests of `node::run::dispatch::scan`.

use crate::testing::Node;

#[test]
fn random_keys_are_equally_likely_however_they_lie_in_the_shards() {
    let mut node = Node::with_threads("", 2, 8);
    let client = node.connect();
    assert_eq!(node.say(client, "RANDOMKEY"), "$-1\r\n");
    for n in 0..10 {
        node.say(client, &format!("SET k{n} v"));
    }
    let all: String = (0..5000).map(|_| node.say(client, "RANDOMKEY")).collect();
    let counts = Vec::from_fn(10, |n| all.matches(&format!("k{n}")).count());
    assert!(counts.iter().all(|count| (380..620).contains(count)), "{counts:?}");
    assert!(node.say(client, "INFO commandstats").contains("cmdstat_randomkey:calls=5001,"));
}

#[test]
fn the_one_key_is_found_among_many_that_have_expired() {
    let mut node = Node::with_threads("enable-debug-command yes", 2, 8);
    let client = node.connect();
    assert_eq!(node.say(client, "DEBUG SET-ACTIVE-EXPIRE 0"), "+OK\r\n");
    for n in 0..500 {
        node.say(client, &format!("SET k{n} v PX 1"));
    }
    node.say(client, "SET one v");
    node.pass(10);
    assert_eq!(node.say(client, "RANDOMKEY"), "$3\r\none\r\n");
    node.say(client, "DEL one");
    assert_eq!(node.say(client, "RANDOMKEY"), "$-1\r\n");
    assert_eq!(node.say(client, "DBSIZE"), ":0\r\n");
}

#[test]
fn a_cluster_is_walked_alone_and_in_a_transaction() {
    let mut node = Node::with_threads("cluster-enabled yes", 2, 64);
    let client = node.connect();
    node.say(client, "CLUSTER ADDSLOTSRANGE 0 16383");
    // By now it has been up for long enough.
    node.pass(60_000);
    node.say(client, "CLUSTER BUMPEPOCH");
    for n in 0..100 {
        node.say(client, &format!("SET {{{}}}:{n} v", n % 10));
    }
    assert_eq!(node.say(client, "CLUSTERSCAN 0"), "*2\r\n$9\r\n0-{06S}-0\r\n*0\r\n");
    let all = node.say(client, "CLUSTERSCAN 0-{06S}-0 COUNT 1000");
    assert!(all.starts_with("*2\r\n$1\r\n0\r\n*100\r\n"), "{all}");
    node.say(client, "MULTI");
    node.say(client, "CLUSTERSCAN 0-{06S}-0 COUNT 1000");
    assert_eq!(node.say(client, "EXEC"), format!("*1\r\n{all}"));
    assert_eq!(node.say(client, "CLUSTERSCAN x"), "-ERR Invalid cursor\r\n");
}

#[test]
fn the_cursor_of_another_process_starts_a_scan_again() {
    let mut node = Node::with_threads("", 2, 8);
    let client = node.connect();
    for n in 0..600 {
        for add in [format!("SET k{n} v"), format!("HSET h f{n} v"), format!("SADD s m{n}"), format!("ZADD z 1 m{n}")] {
            node.say(client, &add);
        }
    }
    for command in ["SCAN", "HSCAN h", "SSCAN s", "ZSCAN z"] {
        let mut page = |cursor: u64| {
            let reply = node.say(client, &format!("{command} {cursor}"));
            let lines = Vec::from_iter(reply.splitn(4, "\r\n"));
            (lines[2].parse::<u64>().unwrap(), lines[3].to_owned())
        };
        let (cursor, first) = page(0);
        assert_ne!(page(cursor).1, first, "{command}");
        // This bit is in the name of the order.
        let (restarted, again) = page(cursor ^ 4);
        assert_eq!((again, page(restarted).1), (first, page(cursor).1), "{command}");
    }
}
