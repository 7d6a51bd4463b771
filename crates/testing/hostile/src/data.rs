//! The data commands with any arguments, on a small keyspace; and the little languages that some of their arguments are in.
//!
//! Whatever was asked, a command gives one whole reply, one that answers an error has counted no change, and in the end every
//! key is something that RESTORE takes back.

use std::sync::OnceLock;

use command::binding::Class;
use command::context::{Context, Env, Random, Stop};
use command::effects::Effects;
use command::registry::{Lookup, Mode, Registry};
use keyspace::{DbIndex, Shard, ShardId, ShardMap, Space, UnixMillis};
use resp::{OwnedArgs, Proto, Reply, Value};
use structures::glob;
use value::{Limits, ValueType};

use crate::{first_line, lines_of_words, one_reply};

/// `proto-max-bulk-len`, and the limit of the client's output: what a command may be asked to allocate.
const LONGEST: usize = 1 << 16;
/// Commands of one input. Some double what they are given.
const MOST_COMMANDS: usize = 48;

/// Commands, one a line as in `redis-cli`. The first byte chooses the protocol and the sizes of compact encodings.
pub fn commands(bytes: &[u8]) {
    let Some((&choice, text)) = bytes.split_first() else { return };
    let mut keyspace = Keyspace::new(choice);
    for words in lines_of_words(text).take(MOST_COMMANDS) {
        // An empty line is a pause.
        keyspace.now += if words.is_empty() { 10_000 } else { 1 };
        keyspace.call(&words);
    }
    keyspace.restore_all();
}

/// A payload of RESTORE, and then what reads and changes a value of its type: what was let in bears all of it.
pub fn restored(payload: &[u8]) {
    let mut keyspace = Keyspace::new(0);
    keyspace.env.skip_checksum = true;
    keyspace.call(&[b"RESTORE", &b"k"[..], b"0", payload]);
    keyspace.env.skip_checksum = false;
    let Some(Value::Simple(kind)) = keyspace.call(&["TYPE", "k"]) else { return };
    let uses = match &kind[..] {
        b"string" => "STRLEN k; BITCOUNT k; PFCOUNT k; INCR k; APPEND k x",
        b"list" => {
            "LRANGE k 0 -1; LINDEX k -2; LPOS k a RANK -1; LSET k 1 x; LINSERT k AFTER x y; LREM k 0 a; RPOP k 2"
        }
        b"set" => {
            "SMEMBERS k; SSCAN k 0; SINTER k k; SRANDMEMBER k -3; STTL k MEMBERS 1 1; SUNIONSTORE k k; SADD k 7 x; \
             SREM k 1 a; SPOP k 2"
        }
        b"hash" => "HGETALL k; HSCAN k 0; HRANDFIELD k 2; HEXPIRE k 5 FIELDS 1 a; HSET k x y; HDEL k b; ; HLEN k",
        b"zset" => {
            "ZRANGE k 0 -1 WITHSCORES; ZRANK k a; ZRANGE k - + BYLEX; ZCOUNT k 0 5; ZUNION 2 k k; GEOPOS k a; \
             ZINCRBY k 1 a; ZREMRANGEBYSCORE k 1 2; ZPOPMAX k 2"
        }
        b"stream" => {
            "XINFO STREAM k FULL; XINFO GROUPS k; XRANGE k - +; XREVRANGE k + -; XPENDING k g; XPENDING k g - + 9; \
             XREADGROUP GROUP g c STREAMS k 0; XREADGROUP GROUP g c STREAMS k >; XAUTOCLAIM k g d 0 0; XADD k * a b; \
             XACK k g 1-1; XDEL k 1-1; XGROUP DELCONSUMER k g c; XTRIM k MAXLEN 1; XINFO GROUPS k"
        }
        b"vectorset" => {
            "VINFO k; VRANGE k - + 9; VEMB k a; VLINKS k a WITHSCORES; VSIM k ELE a; VSIM k VALUES 2 1 0 FILTER .a; \
             VRANDMEMBER k 2; VADD k VALUES 2 1 1 x; VREM k a; VREM k b"
        }
        b"array" => {
            "ARINFO k FULL; ARSCAN k 0 999; AROP k 0 999 SUM; ARLASTITEMS k 3; ARINSERT k x; ARRING k 3 y; ARDEL k 0"
        }
        b"TDIS-TYPE" => {
            "TDIGEST.QUANTILE k 0.01 0.5; TDIGEST.CDF k 5; TDIGEST.TRIMMED_MEAN k 0 1; TDIGEST.MERGE m 2 k k"
        }
        b"none" => return,
        _ => "TYPE k",
    };
    keyspace.run("MEMORY USAGE k; OBJECT ENCODING k; COPY k copy; SORT k ALPHA");
    keyspace.run(uses);
    if let Some(ValueType { sample, .. }) = ValueType::named(&kind) {
        let lines = [sample.read, sample.change, sample.read].concat().join("\n").replace("KEY", "k");
        lines_of_words(lines.as_bytes()).for_each(|words| drop(keyspace.call(&words)));
    }
    keyspace.restore_all();
}

/// The first chunk of `BF.LOADCHUNK` or `CF.LOADCHUNK`. A filter that is made from it takes data, and works.
pub fn filter_chunks(header: &[u8]) {
    let mut keyspace = Keyspace::new(0);
    keyspace.call(&[b"BF.LOADCHUNK", &b"b"[..], b"1", header]);
    keyspace.call(&[b"CF.LOADCHUNK", &b"c"[..], b"1", header]);
    keyspace.run("BF.LOADCHUNK b 5 abcd; BF.MADD b a b c d e f g h i; BF.INFO b; BF.SCANDUMP b 0; BF.SCANDUMP b 9");
    keyspace.run("CF.LOADCHUNK c 5 abcd; CF.INSERT c ITEMS a a a a a b; CF.DEL c a; CF.COMPACT c; CF.SCANDUMP c 3");
    keyspace.restore_all();
}

/// A string that may be a HyperLogLog.
pub fn hyperloglog(blob: &[u8]) {
    let mut keyspace = Keyspace::new(0);
    keyspace.call(&[b"SET", &b"k"[..], blob]);
    keyspace.run("PFCOUNT k; PFDEBUG DECODE k; PFADD k a b c; PFCOUNT k; PFMERGE both k; PFDEBUG TODENSE k");
}

/// A regular expression of ARGREP, and behind it the text that is searched.
pub fn regex(bytes: &[u8]) {
    let (pattern, text) = first_line(bytes);
    let mut keyspace = Keyspace::new(0);
    keyspace.call(&[b"ARSET", &b"k"[..], b"0", text, b"", b"GET /a 404"]);
    let words = [b"ARGREP", &b"k"[..], b"-", b"+", b"RE", pattern, b"NOCASE"];
    keyspace.call(&words[..6]);
    keyspace.call(&words);
}

/// A filter of VSIM, and behind it the attributes that it looks at.
pub fn vector_filter(bytes: &[u8]) {
    let (filter, attributes) = first_line(bytes);
    let mut keyspace = Keyspace::new(0);
    keyspace.call(&[b"VADD", &b"k"[..], b"VALUES", b"1", b"1", b"a", b"SETATTR", attributes]);
    keyspace.call(&[b"VSIM", &b"k"[..], b"ELE", b"a", b"FILTER", filter]);
}

/// Label filters and the other options of TS.MRANGE, one on each line.
pub fn series_query(bytes: &[u8]) {
    let mut keyspace = Keyspace::new(bytes.len() as u8);
    keyspace.run(
        "TS.ADD a 0 1 LABELS k v room hall; TS.ADD b 7 -2.5 LABELS k w; TS.MADD a 30 1e308 a 40 NaN b 9 NaN a 9223372036854775807 4",
    );
    let words = || bytes.split(|byte| *byte == b'\n');
    for command in ["TS.QUERYINDEX", "TS.MGET", "TS.MRANGE", "TS.MREVRANGE"] {
        keyspace.call(&Vec::from_iter([command.as_bytes()].into_iter().chain(words())));
    }
}

/// A payload of a time series, with its chunks and rules. If it is accepted, its samples are in order after any change.
pub fn series_payload(payload: &[u8]) {
    let mut keyspace = Keyspace::new(0);
    keyspace.run("TS.CREATE k; TS.CREATE d; TS.CREATERULE k d AGGREGATION sum 10");
    keyspace.env.skip_checksum = true;
    keyspace.call(&[b"RESTORE", &b"k"[..], b"0", payload, b"REPLACE"]);
    keyspace.env.skip_checksum = false;
    keyspace.run("TS.INFO k DEBUG; TS.GET d LATEST; TS.REVRANGE k - + AGGREGATION twa,last,countNaN 1000 EMPTY");
    keyspace.run("TS.INCRBY k 1; TS.ADD k 15 NaN ON_DUPLICATE LAST; TS.ADD k 9223372036854775806 NaN");
    keyspace.run("TS.ADD k 25 1 ON_DUPLICATE SUM; TS.DEL k 10 20; TS.ADD k 9223372036854775807 1; RENAME d e");
    if let Some(Value::Array(samples)) = keyspace.call(&["TS.RANGE", "k", "-", "+"]) {
        assert!(samples.iter().map(|sample| sample.as_array()?.first()?.as_int()).is_sorted_by(|a, b| a < b));
    }
    keyspace.restore_all();
}

/// A glob pattern, and behind it a text. The short cuts that spare the matching agree with it.
pub fn glob(bytes: &[u8]) {
    let (pattern, text) = first_line(bytes);
    let matches = glob::matches(pattern, text);
    assert!(!matches || text.starts_with(glob::prefix(pattern)));
    let _ = glob::matches_nocase(pattern, text);
}

/// The handlers over some shards, without a server.
struct Keyspace {
    map: ShardMap,
    shards: Vec<Shard>,
    env: Env,
    proto: Proto,
    now: i64,
    random: Random,
}

impl Keyspace {
    fn new(choice: u8) -> Self {
        let small = Limits {
            hash_listpack_entries: 2,
            set_intset_entries: 2,
            set_listpack_entries: 2,
            zset_listpack_entries: 2,
            list_listpack_size: 2,
            list_compress_depth: 1,
            stream_node_entries: 2,
            hll_sparse_bytes: 30,
            ..Limits::default()
        };
        let limits = if choice & 2 == 0 { Limits::default() } else { small };
        let env = Env { limits, max_string: LONGEST, databases: 2, notify: u32::MAX, ..Env::default() };
        let map = ShardMap::new(2);
        Keyspace {
            map,
            shards: (0..map.shards()).map(|_| Shard::new(usize::from(env.databases), map)).collect(),
            env,
            proto: if choice & 1 == 0 { Proto::Resp2 } else { Proto::Resp3 },
            now: 1_700_000_000_000,
            random: Random::new(1),
        }
    }

    /// Runs commands that are parted by semicolons; an empty one is a pause.
    fn run(&mut self, commands: &str) {
        for command in commands.split(';') {
            let words: Vec<&str> = command.split_whitespace().collect();
            self.now += if words.is_empty() { 10_000 } else { 1 };
            self.call(&words);
        }
    }

    /// Runs a command on the shards that its keys name. `None`: it is no data command, or it waits, or its reply was cut off.
    fn call<S: AsRef<[u8]>>(&mut self, words: &[S]) -> Option<Value> {
        static REGISTRY: OnceLock<Registry> = OnceLock::new();
        let registry = REGISTRY.get_or_init(|| Registry::new(Mode::Server));
        words.first()?;
        let owned = OwnedArgs::from_slices(words);
        let args = owned.as_args();
        let Lookup::Found(id) = registry.lookup(&args) else { return None };
        let row = registry.row(id);
        // PFSELFTEST reads nothing, and takes seconds.
        let binding =
            commands::find(row.fullname).filter(|_| row.accepts(args.len()) && row.fullname != "pfselftest")?;
        let named: Option<Vec<ShardId>> = match (commands::class_of(binding.class, &args), row.keys_of(&args)) {
            (Class::Keys, Ok(keys)) => {
                Some(keys.iter().map(|at| self.map.of_key(args.at(at.index as usize))).collect())
            }
            _ => None,
        };
        let all = (0..).map(ShardId).zip(&mut self.shards);
        let held = all.filter(|(id, _)| named.as_ref().is_none_or(|named| named.contains(id))).collect();
        let mut space = Space::new(self.map, held, DbIndex(0), UnixMillis(self.now));
        let (mut reply, mut effects) = (Reply { limit: LONGEST, ..Reply::new(self.proto) }, Effects::default());
        let (env, random) = (&self.env, &mut self.random);
        let mut ctx = Context { row, args, space: &mut space, reply: &mut reply, effects: &mut effects, env, random };
        match (binding.handler)(&mut ctx) {
            Ok(()) => effects.later.take().into_iter().for_each(|later| later.answer(&mut reply)),
            Err(Stop::Error(error)) => {
                assert_eq!(effects.dirty, 0, "{args:?} answered an error after a change");
                reply.bytes.clear();
                reply.error(&error);
            }
            Err(Stop::Block(_)) => return None,
        }
        (!reply.is_cut).then(|| one_reply(reply))
    }

    /// What commands have made can be loaded again.
    fn restore_all(&mut self) {
        self.proto = Proto::Resp2;
        let Some(Value::Array(keys)) = self.call(&["KEYS", "*"]) else { return };
        for key in keys.iter().filter_map(Value::as_bytes) {
            let Some(Value::Bulk(payload)) = self.call(&[b"DUMP", key]) else { continue };
            let reply = self.call(&[b"RESTORE", key, b"0", &payload, b"REPLACE"]);
            assert!(matches!(reply, Some(Value::Simple(_))), "{}: {reply:?}", key.escape_ascii());
        }
    }
}
