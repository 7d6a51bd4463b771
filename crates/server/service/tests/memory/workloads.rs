//! Histories that leave data as compact as they can be, or in a form that a load does not choose.

use std::ops::Range;

use structures::random::Random;

/// Commands that write data, and commands that remove a part of them.
pub struct Workload {
    pub writes: Vec<String>,
    pub removals: Vec<String>,
    /// By how much the removals may grow the data.
    pub growth_percent: u64,
    /// By how much a copy may be larger.
    pub tolerance_percent: u64,
    random: Random,
}

fn join(items: impl IntoIterator<Item = usize>, text: impl FnMut(usize) -> String) -> String {
    items.into_iter().map(text).collect::<Vec<_>>().join(" ")
}

impl Workload {
    pub fn generate(generate: fn(&mut Workload), seed: u64) -> Self {
        let mut workload = Workload {
            writes: Vec::new(),
            removals: Vec::new(),
            growth_percent: 0,
            tolerance_percent: 10,
            random: Random::new(seed),
        };
        generate(&mut workload);
        workload
    }

    fn within(&mut self, range: Range<usize>) -> usize {
        range.start + self.random.below(range.len())
    }

    /// So many different numbers below `all`, in random order.
    fn choose(&mut self, count: usize, all: usize) -> Vec<usize> {
        let mut numbers: Vec<_> = (0..all).collect();
        (0..count).for_each(|at| numbers.swap(at, self.within(at..all)));
        numbers[..count].to_vec()
    }

    /// Hashes of `kinds` kinds, one kind after the other. Each loses up to `removed` of its fields.
    fn hashes(&mut self, kinds: usize, each: usize, fields: usize, removed: usize) {
        for key in 0..kinds * each {
            let name = |field| format!("name_{}_{field}", key / each);
            self.writes.push(format!("HSET {key} {}", join(0..fields, |field| format!("{} {key}", name(field)))));
            if removed > 0 {
                let count = self.within(removed.div_ceil(2)..removed + 1);
                let names = join(self.choose(count, fields), name);
                self.removals.push(match key % 3 {
                    0 => format!("HDEL {key} {names}"),
                    1 => format!("HGETDEL {key} FIELDS {count} {names}"),
                    _ => format!("HPEXPIREAT {key} 1 FIELDS {count} {names}"),
                });
            }
        }
    }

    /// Keys and values that are digests, one template after the other. A quarter of them is removed.
    fn tokens(&mut self, name: &str, templates: usize, each: usize) {
        for n in 0..templates * each {
            let [id, value] = [(); 2].map(|()| format!("{:016x}{n:016x}", self.random.draw()));
            let key = format!("{name}:{}:refresh_token:{id}", n / each);
            self.writes.push(format!("SET {key} {value}"));
            self.removals.extend(n.is_multiple_of(4).then(|| format!("DEL {key}")));
        }
    }

    /// Collections of each compact encoding and of the large one, filled in order. Each loses a random part of its
    /// elements.
    fn collections(&mut self, add: &str, element: fn(usize) -> String, remove: &str, name: fn(usize) -> String) {
        for key in 0..24 {
            let len = self.within([1..20, 100..128, 129..200, 513..700][key % 4].clone());
            for from in (0..len).step_by(50) {
                self.writes.push(format!("{add} {key} {}", join(from..len.min(from + 50), element)));
            }
            let count = self.within(1..len + 1);
            let names = join(self.choose(count, len), name);
            self.removals.push(format!("{remove} {key} {names}"));
        }
    }

    /// Runs commands on each of some keys. `#` stands for the key, and `@` for a number below `len`: each of them in
    /// `add`, and some of them in `remove`.
    fn repeat(&mut self, keys: usize, len: Range<usize>, create: &[&str], add: &str, remove: &[&str]) {
        for key in 0..keys {
            let fill = |line: &str, n: usize| line.replace('#', &key.to_string()).replace('@', &n.to_string());
            let len = self.within(len.clone());
            self.writes.extend(create.iter().map(|line| fill(line, 0)).chain((1..len).map(|n| fill(add, n))));
            let count = self.within(1..len / 2 + 2).min(len);
            for n in self.choose(count, len) {
                self.removals.extend(remove.iter().map(|line| fill(line, n)));
            }
        }
    }
}

/// A name, and what fills the workload.
pub type Generator = (&'static str, fn(&mut Workload));

pub const HASHES: &[Generator] = &[
    ("one kind of hash, then many others", |w| {
        w.hashes(1, 800, 8, 1);
        for n in 0..400 {
            w.writes.push(format!("HSET stats:{n} views:day-{0} 1 visitors:day-{0} 1", n / 8));
        }
    }),
    ("many kinds of hash, written in bursts", |w| w.hashes(150, 6, 8, 0)),
    ("pairs of hashes", |w| w.hashes(300, 2, 12, 0)),
    ("names that no other hash has", |w| w.hashes(600, 1, 4, 2)),
    ("wide hashes that lose different fields", |w| w.hashes(1, 1500, 24, 10)),
    ("wide hashes that lose most of their fields", |w| w.hashes(1, 1500, 16, 14)),
    ("several kinds that lose different fields", |w| w.hashes(10, 150, 10, 2)),
    ("many kinds that lose one field", |w| {
        w.hashes(150, 6, 8, 0);
        w.removals.extend((0..900).map(|key| format!("HDEL {key} name_{}_3", key / 6)));
    }),
    ("many kinds that lose different fields", |w| w.hashes(30, 30, 8, 1)),
    ("two orders of the same fields that lose different ones", |w| {
        for key in 0..3000 {
            let fields = (0..16).map(|field| if key % 2 == 0 { field } else { 15 - field });
            w.writes.push(format!("HSET {key} {}", join(fields, |field| format!("setting_{field} {key}"))));
            let names = join(w.choose(4, 16), |field| format!("setting_{field}"));
            w.removals.push(format!("HDEL {key} {names}"));
        }
    }),
    ("kinds of a few hashes that lose different fields", |w| {
        // A load needs several hashes to find the list that they had in common.
        w.tolerance_percent = 30;
        w.hashes(150, 6, 8, 1);
    }),
    ("hashes that are left with names too short for a list", |w| w.hashes(1, 1500, 3, 2)),
    ("carts", |w| w.repeat(150, 2..12, &[], "HINCRBY # sku:100#0@ 1", &["HDEL # sku:100#0@"])),
    ("hashes at the limit of sharing", |w| w.hashes(2, 30, 65, 2)),
    ("optional fields, in any order", |w| {
        for key in 0..800 {
            let count = w.within(1..8);
            let mut fields = w.choose(count, 12);
            if key % 2 == 0 {
                fields.sort_unstable();
            }
            w.writes.push(format!("HSET {key} {}", join(fields, |field| format!("optional_{field} {key}"))));
        }
    }),
    ("hashes that grow field by field", |w| w.repeat(150, 2..20, &[], "HINCRBY # counter_@ 1", &["HDEL # counter_@"])),
    ("fields with a TTL", |w| {
        w.repeat(60, 2..20, &[], "HSETEX # PXAT 9000000000000 FIELDS 1 f@ v", &["HPERSIST # FIELDS 1 f@", "HDEL # f@"]);
    }),
    ("large hashes", |w| w.collections("HSET", |n| format!("field:{n} {n}"), "HDEL", |n| format!("field:{n}"))),
];

pub const OTHERS: &[Generator] = &[
    ("strings", |w| {
        for key in 0..200 {
            let len = 1 << w.within(0..16);
            let text = "x".repeat(w.within(len..2 * len));
            w.writes.push(format!("{} {key} {text}", ["SET", "APPEND"][key % 2]));
            w.removals.extend((key % 5 == 0).then(|| format!("DEL {key}")));
        }
    }),
    ("keys and strings that are IDs", |w| w.tokens("app", 3, 200)),
    ("keys with common templates, then with rare ones", |w| {
        w.tokens("common", 250, 8);
        w.tokens("rare", 5000, 2);
    }),
    ("bitmaps", |w| w.repeat(20, 2..40, &[], "SETBIT # @000 1", &[])),
    ("sparse bitmaps", |w| w.repeat(6, 2..40, &[], "SETBIT # 1@0007 1", &["SETBIT # 1@0007 0"])),
    ("HyperLogLogs", |w| w.repeat(10, 2..100, &[], "PFADD # a@ b@ c@ d@ e@ f@", &[])),
    ("sets of integers", |w| w.collections("SADD", |n| n.to_string(), "SREM", |n| n.to_string())),
    ("sets", |w| w.collections("SADD", |n| format!("m{n}"), "SREM", |n| format!("m{n}"))),
    ("sorted sets", |w| w.collections("ZADD", |n| format!("{n} m{n}"), "ZREM", |n| format!("m{n}"))),
    ("lists", |w| {
        let element = format!("{}@", "e".repeat(100));
        w.repeat(10, 2..300, &[], &format!("LPUSH # {element}"), &[&format!("LREM # 0 {element}")]);
        w.removals.extend((0..10).map(|key| format!("LTRIM {key} 9 -9")));
    }),
    ("streams", |w| {
        w.repeat(8, 2..250, &["XGROUP CREATE # g 0 MKSTREAM"], "XADD # @-1 kind click", &["XDEL # @-1"]);
        w.writes.extend((0..8).map(|key| format!("XREADGROUP GROUP g c COUNT {} STREAMS {key} >", 10 * key + 1)));
        w.removals.extend((0..8).map(|key| format!("XTRIM {key} MAXLEN 60")));
    }),
    ("arrays", |w| w.collections("ARMSET", |n| format!("{} e{n}", 3 * n), "ARDEL", |n| (3 * n).to_string())),
    ("vector sets", |w| w.repeat(3, 20..60, &[], "VADD # VALUES 3 1 @ 7 e@ EF 8", &["VREM # e@"])),
    ("JSON arrays", |w| {
        w.repeat(6, 2..400, &["JSON.SET # $ []"], r#"JSON.ARRAPPEND # $ {"id":@}"#, &["JSON.DEL # $[@]"]);
    }),
    ("JSON objects", |w| w.repeat(6, 2..300, &["JSON.SET # $ {}"], "JSON.SET # $.m@ @", &["JSON.DEL # $.m@"])),
    ("JSON documents whose members have grown", |w| {
        w.repeat(20, 2..60, &["JSON.SET # $ {}"], "JSON.SET # $.m@ 0", &["JSON.DEL # $.m@"]);
        w.writes.extend((0..20).map(|key| format!("JSON.SET {key} $.* \"{}\"", "x".repeat(20 + 30 * key))));
    }),
    ("JSON arrays whose elements have grown", |w| {
        w.repeat(20, 2..200, &["JSON.SET # $ []"], "JSON.ARRAPPEND # $ 0", &["JSON.DEL # $[@]"]);
        w.writes.extend((0..20).map(|key| format!("JSON.SET {key} $[*] \"{}\"", "x".repeat(20 + 30 * key))));
    }),
    ("time series", |w| w.repeat(4, 100..400, &["TS.CREATE # CHUNK_SIZE 256"], "TS.ADD # @ 0.@", &["TS.DEL # @ @"])),
    ("time series with full chunks, which a gap makes longer", |w| {
        w.growth_percent = 10;
        for key in 0..2 {
            w.writes.push(format!("TS.CREATE {key}"));
            for from in (0..17_000).step_by(500) {
                w.writes.push(format!("TS.MADD {}", join(from..from + 500, |n| format!("{key} {} 1", 1000 * n))));
            }
            w.removals.push(format!("TS.DEL {key} 8000000 8000000"));
        }
    }),
    ("Bloom filters", |w| w.repeat(10, 2..100, &["BF.RESERVE # 0.01 20"], "BF.ADD # @", &[])),
    ("cuckoo filters", |w| w.repeat(10, 2..100, &["CF.RESERVE # 32"], "CF.ADD # @", &["CF.DEL # @"])),
    ("count-min sketches", |w| w.repeat(10, 2..20, &["CMS.INITBYDIM # 200 4"], "CMS.INCRBY # @ 1", &[])),
    ("top-k", |w| w.repeat(10, 2..60, &["TOPK.RESERVE # 20"], "TOPK.ADD # @", &[])),
    ("t-digests", |w| w.repeat(10, 2..100, &["TDIGEST.CREATE #"], "TDIGEST.ADD # @ 1@ 2@ 3@ 4@ 5@ 6@ 7@", &[])),
    ("suggestions", |w| w.repeat(6, 2..300, &[], "FT.SUGADD # word@ @", &["FT.SUGDEL # word@"])),
];
