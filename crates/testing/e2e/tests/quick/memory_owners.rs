//! Data of every type count against `maxmemory`. The working memory of jobs and commands does not.

use std::path::Path;
use std::sync::mpsc::{TryRecvError, channel};
use std::thread;

use e2e::{Builder, Program, Reply, Server, wait};

use crate::support::archive::{Archive, flush};
use crate::support::slot_migration as migration;

/// A way to fill the key `{a}` with some megabytes.
pub struct Shape {
    /// Lua arguments of the command that adds element `i`. `text(n)` is `n` bytes that do not compress.
    pub add: &'static str,
    pub count: usize,
    /// Commands that need much memory for it.
    hungry: &'static [&'static str],
}

pub const SHAPES: &[Shape] = &[
    Shape { add: "'APPEND', k, text(20000)", count: 300, hungry: &["GET {a}", "GETRANGE {a} 1 -1"] },
    Shape { add: "'RPUSH', k, text(20000)", count: 300, hungry: &["LRANGE {a} 0 -1", "SORT {a} ALPHA LIMIT 0 1"] },
    Shape { add: "'RPUSH', k, text(100)", count: 30_000, hungry: &["LRANGE {a} 0 -1", "SORT {a} ALPHA LIMIT 0 1"] },
    Shape { add: "'HSET', k, i, text(20000)", count: 300, hungry: &["HGETALL {a}", "HRANDFIELD {a} -600 WITHVALUES"] },
    Shape { add: "'SADD', k, text(200)", count: 20_000, hungry: &["SUNION {a} {a}none", "SUNIONSTORE {a} {a} {a}"] },
    Shape { add: "'ZADD', k, i, text(200)", count: 20_000, hungry: &["ZUNION 2 {a} {a}", "ZUNIONSTORE {a} 2 {a} {a}"] },
    Shape { add: "'XADD', k, i, 'f', text(20000)", count: 300, hungry: &["XRANGE {a} - +"] },
    Shape { add: "'ARSET', k, i, text(20000)", count: 300, hungry: &["ARGETRANGE {a} 0 300"] },
    Shape {
        add: "'VADD', k, 'VALUES', 2, i, 7, text(20000)",
        count: 300,
        hungry: &["VRANGE {a} - + -1", "VSIM {a} VALUES 2 1 1 COUNT 300"],
    },
];

/// Hungry commands for any type.
const GENERIC: &[&str] = &[
    "EVAL_RO \"return #redis.call('DUMP', KEYS[1])\" 1 {a}",
    "EVAL \"redis.call('RESTORE', KEYS[1], 0, redis.call('DUMP', KEYS[1]), 'REPLACE')\" 1 {a}",
    "EVAL_RO \"local t = {} for i = 1, 100000 do t[i] = {i} end\" 1 {a}",
    "EVAL \"redis.call('COPY', KEYS[1], KEYS[2]) for i = 1, 1e6 do end redis.call('DEL', KEYS[2])\" 2 {a} {a}b",
];

pub fn fill(server: &Server, add: &str, count: usize) {
    let script = format!(
        "local k, i, noise = KEYS[1], 0, {{}}
         for n = 1, 30000 do noise[n] = string.char(math.random(0, 255)) end
         noise = table.concat(noise)
         local function text(n) local at = i * 211 % 9973 return noise:sub(at + 1, at + n) .. i end
         while i < {count} do i = i + 1 redis.call({add}) end"
    );
    succeeds(&server.connect().call(&["EVAL", &script, "1", "{a}"]).expect("a reply"), add);
}

pub fn succeeds(reply: &Reply, what: &str) {
    assert!(!reply.is_error(), "{what}: {reply}");
}

pub fn number(server: &Server, field: &str) -> usize {
    server.info(field).parse().expect("a number")
}

fn counted(server: &Server) -> usize {
    let info = server.run("INFO memory").text();
    let field = |name| info.lines().find_map(|line| line.strip_prefix(name)?.parse::<usize>().ok()).expect("a field");
    field("used_memory:") - field("mem_not_counted_for_evict:")
}

/// Runs `work` while another client rewrites the only evictable key, in slot 0. Any excess would evict it or refuse the write.
fn costs_nothing(server: &Server, what: &str, work: impl FnOnce()) {
    let mut writer = server.connect();
    thread::scope(|scope| {
        let (_working, state) = channel::<()>();
        succeeds(&writer.run("SET {06S} v EX 9999"), what);
        scope.spawn(move || {
            while state.try_recv() == Err(TryRecvError::Empty) {
                succeeds(&writer.run("SET {06S} v KEEPTTL"), what);
            }
        });
        work();
    });
    assert_eq!(server.info("evicted_keys"), "0", "{what}");
}

const OPTIONS: &[&str] = &[
    "--threads",
    "3",
    "--maxmemory-policy",
    "volatile-lru",
    "--repl-backlog-size",
    "16kb",
    "--repl-diskless-sync-delay",
    "0",
];

fn fill_to_four_fifths(server: &Server, shape: &Shape) {
    server.run("CONFIG SET maxmemory 0");
    fill(server, shape.add, shape.count);
    server.run(&format!("CONFIG SET maxmemory {}", counted(server) * 5 / 4));
}

fn digest(server: &Server) -> String {
    server.run("DEBUG DIGEST-VALUE {a}").items()[0].text()
}

fn save(server: &Server, lines: &[&str]) {
    let mut client = server.connect();
    lines.iter().for_each(|line| succeeds(&client.run(line), line));
    for field in ["rdb_bgsave_in_progress", "aof_rewrite_scheduled", "aof_rewrite_in_progress"] {
        server.wait_for_info(field, "0");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn no_command_evicts_or_refuses() {
    for shape in SHAPES {
        let server = Server::start(OPTIONS);
        fill_to_four_fifths(&server, shape);
        // In a script, since a reply that waits for its client does count.
        let own = shape.hungry.iter().map(|line| format!("EVAL \"redis.call(unpack(ARGV))\" 1 {{a}} {line}"));
        for line in own.chain(GENERIC.iter().map(ToString::to_string)) {
            costs_nothing(&server, &format!("{line} after {}", shape.add), || succeeds(&server.run(&line), &line));
        }
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn no_save_or_sync_evicts_or_refuses() {
    for shape in SHAPES {
        let server = Server::start(OPTIONS);
        fill_to_four_fifths(&server, shape);
        let expected = digest(&server);
        for job in [
            &["BGSAVE"][..],
            &["BGSAVE", "RENAME {a} {a}b", "RENAME {a}b {a}"],
            &["BGREWRITEAOF"],
            &["CONFIG SET aof-use-rdb-preamble no", "BGREWRITEAOF"],
        ] {
            costs_nothing(&server, &format!("{job:?} after {}", shape.add), || save(&server, job));
        }
        for diskless in ["yes", "no"] {
            server.run(&format!("CONFIG SET repl-diskless-sync {diskless}"));
            costs_nothing(&server, &format!("a full sync after {}", shape.add), || {
                let replica = Builder::ours().replica_of(&server);
                assert_eq!(digest(&replica), expected, "{}", shape.add);
            });
        }
    }
}

/// Counts the complete bases under a path of an archive.
fn bases(path: &Path) -> usize {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let below: usize = path.read_dir().into_iter().flatten().flatten().map(|entry| bases(&entry.path())).sum();
    below + usize::from(name.starts_with("base-") && name.ends_with(".json"))
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn no_archive_base_evicts_or_refuses() {
    for shape in SHAPES {
        let archive = Archive::in_directory();
        let server = archive.start(OPTIONS);
        fill_to_four_fifths(&server, shape);
        flush(&server);
        let directory = Path::new(archive.url.trim_start_matches("file://"));
        costs_nothing(&server, shape.add, || {
            let before = bases(directory);
            succeeds(&server.run("ARCHIVE BASE"), shape.add);
            wait::until("the base is stored", || bases(directory) > before);
        });
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn no_migration_evicts_or_refuses() {
    let source = migration::node(&Program::ours(), OPTIONS);
    let target = migration::node(&Program::ours(), &["--maxmemory-clients", "200kb"]);
    migration::join(&source, &target);
    let migrate = |from, to| {
        migration::begin(from, to);
        assert_eq!((migration::outcome(from), migration::outcome(to)), (Ok(()), Ok(())));
    };
    for shape in SHAPES {
        fill_to_four_fifths(&source, shape);
        let expected = digest(&source);
        costs_nothing(&source, shape.add, || migrate(&source, &target));
        assert_eq!(digest(&target), expected, "{}", shape.add);
        target.run("DEL {a}");
        migrate(&target, &source);
    }
}

const SMALL_CACHE: &[&str] = &["--threads", "1", "--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru"];

/// Writes more than the default `repl-backlog-size` to one key.
fn fill_journal(server: &Server) {
    let (mut client, value) = (server.connect(), "v".repeat(10_000));
    for _ in 0..1200 {
        succeeds(&client.call(&["SET", "{06S}", &value]).expect("a reply"), "SET");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_journal_of_a_server_without_replicas_evicts_nothing() {
    let archive = Archive::in_directory();
    let (source, target) = (migration::node(&Program::ours(), SMALL_CACHE), migration::node(&Program::ours(), &[]));
    migration::join(&source, &target);
    migration::begin(&source, &target);
    assert_eq!(migration::outcome(&source), Ok(()));
    let with_aof = Server::start(&[SMALL_CACHE, &["--appendonly", "yes"]].concat());
    for (reader, server) in
        [("the AOF", with_aof), ("the archive", archive.start(SMALL_CACHE)), ("a migration", source)]
    {
        fill_journal(&server);
        assert!(counted(&server) < 8 << 20, "{reader}");
        assert_eq!(server.info("evicted_keys"), "0", "{reader}");
    }
}

#[test]
fn the_backlog_counts_once_there_is_a_replica() {
    let server = Server::start(&["--threads", "1", "--repl-diskless-sync-delay", "0"]);
    let replica = Builder::ours().arguments(&["--threads", "1"]).replica_of(&server);
    fill_journal(&server);
    wait::until("both backlogs count", || counted(&server).min(counted(&replica)) > 10 << 20);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_large_value_that_is_flushed_during_a_save_is_saved() {
    let server = Server::start(&["--save", ""]);
    for shape in SHAPES {
        fill(&server, shape.add, shape.count);
        let expected = digest(&server);
        server.connect().pipeline(&[vec!["BGSAVE"], vec!["FLUSHDB"]]).expect("replies");
        save(&server, &[]);
        server.connect().expect("DEBUG RELOAD NOSAVE", "OK");
        assert_eq!(digest(&server), expected, "{}", shape.add);
        server.run("DEL {a}");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn data_of_each_type_count_as_much_as_they_allocate() {
    let small = [
        ("'SET', i, i", 100_000),
        ("'SET', i, text(1000), 'EX', 9999", 5000),
        ("'SET', i, text(20000)", 300),
        ("'RPUSH', i, text(50)", 40_000),
        ("'SADD', i, i", 80_000),
        ("'HSET', i, 'name', text(20), 'visits', i", 40_000),
        ("'SADD', i, text(100)", 20_000),
        ("'ZADD', i, 1, text(100)", 20_000),
        ("'ZADD', k, i * 7919 % 1000, i", 200_000),
        ("'HSETEX', i, 'EX', 9999, 'FIELDS', 1, 'f', 'v'", 40_000),
        ("'XADD', i, 1, 'f', 'v'", 8000),
        ("'XADD', k, 'IDMP', i % 400, i, '*', 'f', 'v'", 30_000),
        ("'XGROUP', 'CREATE', k, i, 0, 'MKSTREAM'", 12_000),
        ("'XGROUP', 'CREATE', i, 'g', 0, 'MKSTREAM') redis.call('XGROUP', 'CREATECONSUMER', i, 'g', text(500)", 2500),
        (
            "'XADD', k, i, 'f', 'v') redis.pcall('XGROUP', 'CREATE', k, 'g', 0) \
             redis.call('XREADGROUP', 'GROUP', 'g', i % 9, 'STREAMS', k, '>'",
            50_000,
        ),
        ("'ARSET', i, 5, 'v'", 10_000),
        ("'VADD', i, 'VALUES', 2, 1, 2, 'v'", 3000),
        ("'VADD', k, 'VALUES', 2, i, 7, i, 'EF', 4, 'SETATTR', text(300)", 6000),
    ];
    for (add, count) in SHAPES.iter().map(|shape| (shape.add, shape.count)).chain(small) {
        let server = Server::start(&["--threads", "1", "--lua-undo-limit", "0"]);
        let empty = counted(&server);
        fill(&server, add, count);
        let data = counted(&server) - empty;
        assert!(data > 2 << 20, "{add}: {data}");
        wait::until(&format!("{data} bytes are about what {add} has allocated"), || {
            number(&server, "allocator_allocated") > data * 9 / 10
                && number(&server, "mem_not_counted_for_evict") < data / 10 + number(&server, "used_memory_vm_eval")
        });
        let mut client = server.connect();
        client.run(&format!("CONFIG SET maxmemory {}", empty + data * 9 / 10));
        assert!(client.run("SET k v").to_string().contains("OOM"), "{add}");
        client.run("CONFIG SET maxmemory-policy allkeys-random");
        wait::until(add, || number(&server, "evicted_keys") > 0);
        client.run("FLUSHALL");
        assert_eq!(server.info("mem_keyspace"), "0", "{add}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn the_replies_that_a_script_gets_are_within_its_memory_limit() {
    let server = Server::start(&["--lua-memory-limit", "4mb"]);
    let mut client = server.connect();
    client.run("EVAL \"redis.call('SADD', 's', ('x'):rep(1000)) redis.call('HSET', 'h', 'f', ('x'):rep(1e5))\" 0");
    let before = server.peak_resident_bytes();
    for script in [
        "return #redis.call('SRANDMEMBER', 's', -200000)",
        "local t = {} for i = 1, 2000 do t[i] = 'f' end return #redis.call('HMGET', 'h', unpack(t))",
    ] {
        assert!(client.call(&["EVAL", script, "0"]).expect("a reply").to_string().contains("not enough memory"));
        assert!(server.peak_resident_bytes() < before + (50 << 20), "{script}");
        client.expect("EVAL \"return #redis.call('HGET', 'h', 'f')\" 0", "(integer) 100000");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_string_that_a_script_repeats_counts_each_time_it_is_copied() {
    let server = Server::start(&["--lua-memory-limit", "4mb"]);
    let before = server.peak_resident_bytes();
    for (call, error) in [
        ("cjson.encode(t)", "not enough memory"),
        ("cmsgpack.pack(t)", "not enough memory"),
        ("cmsgpack.pack(unpack(t))", "not enough memory"),
        ("redis.log(redis.LOG_DEBUG, unpack(t))", "not enough memory"),
        ("redis.call('EXISTS', unpack(t))", "arguments are too long"),
    ] {
        let script = format!("local s, t = ('x'):rep(50000), {{}} for i = 1, 3000 do t[i] = s end {call}");
        let reply = server.connect().call(&["EVAL", &script, "0"]).expect("a reply");
        assert!(reply.to_string().contains(error), "{call}: {reply}");
        assert!(server.peak_resident_bytes() < before + (50 << 20), "{call}");
    }
}
