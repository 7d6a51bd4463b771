//! Active defragmentation with the real allocator: it releases memory for every type, and nothing else changes.

use e2e::{Connection, Server, wait};

/// A script that runs these statements for `i` from 1 to `count`. `key` and `text` depend on `i`.
fn repeat(client: &mut Connection, count: usize, statements: &str) {
    let script = format!(
        "local call = redis.call for i = 1, {count} do \
         local key, text = 'k' .. i, string.rep('x', 900) .. i {statements} end"
    );
    let reply = client.call(&["EVAL", &script, "0"]).expect("a reply");
    assert!(!reply.is_error(), "{statements}: {reply}");
}

fn number(server: &Server, field: &str) -> u64 {
    server.info(field).parse().expect("a number")
}

/// Adds `count` elements, removes four of every five, and defragments during a slow save.
fn check(count: usize, add: &str, remove: &str) {
    let mut server = Server::start(&[
        "--enable-debug-command",
        "yes",
        "--activedefrag",
        "no",
        "--active-defrag-ignore-bytes",
        "1",
        "--active-defrag-threshold-lower",
        "0",
        "--active-defrag-cycle-min",
        "75",
        "--active-defrag-cycle-max",
        "75",
        "--list-max-listpack-size",
        "1",
        "--stream-node-max-entries",
        "1",
    ]);
    let mut client = server.connect();
    repeat(&mut client, count, add);
    repeat(&mut client, count, &format!("if i % 5 ~= 0 then {remove} end"));
    let kept = client.run("RANDOMKEY").text();
    client.expect(&format!("WATCH {kept}"), "OK");
    // With these the save takes its time before and after any key.
    repeat(&mut client, 200, "call('SET', 'filler' .. i, i)");
    let digest = client.run("DEBUG DIGEST").text();
    // The removed elements leave more than twice this much.
    let target = number(&server, "allocator_frag_bytes") - count as u64 * 300;
    assert_eq!(number(&server, "active_defrag_hits"), 0);

    let delay = 500_000 / client.run("DBSIZE").integer();
    client.expect(&format!("CONFIG SET rdb-key-save-delay {delay}"), "OK");
    client.expect("BGSAVE", "Background saving started");
    client.expect("CONFIG SET activedefrag yes", "OK");
    wait::until("a pass has moved allocations", || number(&server, "active_defrag_key_hits") > 0);
    wait::until("fragmentation has fallen", || number(&server, "allocator_frag_bytes") < target);
    server.wait_for_info("rdb_bgsave_in_progress", "0");
    assert_eq!(server.info("rdb_changes_since_last_save"), "0");
    assert_eq!(client.run("DEBUG DIGEST").text(), digest);
    client.expect("MULTI", "OK");
    client.run("PING");
    assert_eq!(client.run("EXEC").items().len(), 1, "a move does not abort a transaction");

    client.expect("CONFIG SET activedefrag no", "OK");
    server.wait_for_info("active_defrag_running", "0");
    server.kill_and_restart();
    assert_eq!(server.run("DEBUG DIGEST").text(), digest, "the save is complete");
}

fn check_keys(add: &str) {
    check(3000, add, "call('DEL', key)");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn strings() {
    check_keys("call(i % 2 == 0 and 'SET' or 'APPEND', key, text)");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn listpacks_and_intsets() {
    check_keys(
        "local words = {} for n = 1, 60 do words[n] = n * 1e12 + i end \
         for n = 1, 60 do words[n] = string.format(i % 4 == 0 and '%.0f' or '%.1f', words[n]) end \
         call(({'SADD', 'SADD', 'HSET', 'ZADD'})[i % 4 + 1], key, unpack(words))",
    );
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_hash_with_field_expiry() {
    check(3000, "call('HSET', 'h', key, text) call('HEXPIRE', 'h', 9999, 'FIELDS', 1, key)", "call('HDEL', 'h', key)");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_set() {
    check(3000, "call('SADD', 's', text)", "call('SREM', 's', text)");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_sorted_set() {
    check(3000, "call('ZADD', 'z', i % 7, text)", "call('ZREM', 'z', text)");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_list() {
    check(3000, "call('RPUSH', i % 5 == 0 and 'kept' or 'other', text)", "call('LPOP', 'other')");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_stream_with_a_group() {
    let add = "if i == 1 then call('XGROUP', 'CREATE', 'x', 'g', 0, 'MKSTREAM') end \
               call('XADD', 'x', i, 'f', text) call('XREADGROUP', 'GROUP', 'g', 'c' .. i % 3, 'STREAMS', 'x', '>')";
    check(3000, add, "call('XDEL', 'x', i)");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn vector_sets() {
    // Names and attributes take half each.
    let add = "local half = text:sub(400) \
               call('VADD', 'v' .. i % 295, 'VALUES', 2, i, 1, half, 'SETATTR', cjson.encode({a = half}), 'M', 4)";
    check(3000, add, "call('DEL', 'v' .. i % 295)");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_array() {
    check(3000, "call('ARSET', 'a', i * 100000, text)", "call('ARDEL', 'a', i * 100000)");
}
