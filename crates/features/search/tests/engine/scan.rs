//! Random queries on every version of a randomly changed index give what a scan of that version's documents gives.

use std::collections::BTreeMap;

use proptest::prelude::*;
use search::engine::Command;
use structures::random::Random;

use crate::store::{Store, hash};

const HASH_SCHEMA: &str = "SCHEMA a TEXT b TEXT NOSTEM t TAG INDEXMISSING n NUMERIC g GEO id NUMERIC \
    v VECTOR HNSW 6 TYPE UINT8 DIM 2 DISTANCE_METRIC L2";
const JSON_SCHEMA: &str = "ON JSON SCHEMA $.a AS a TEXT $.b AS b TEXT NOSTEM $.t AS t TAG INDEXMISSING \
    $.n AS n NUMERIC $.g AS g GEO $.id AS id NUMERIC $.v AS v VECTOR HNSW 6 TYPE UINT8 DIM 2 DISTANCE_METRIC L2";
/// With their stems.
const WORDS: [(&str, &str); 7] = [
    ("fox", "fox"),
    ("foxes", "fox"),
    ("run", "run"),
    ("running", "run"),
    ("runs", "run"),
    ("red", "red"),
    ("box", "box"),
];
const KEYS: usize = 400;
const NOW_MS: i64 = 100;

/// The fields that have not expired.
type Fields = BTreeMap<&'static str, String>;
type Model = BTreeMap<usize, Fields>;
type Test = Box<dyn Fn(&Fields) -> bool>;

fn word(random: &mut Random) -> &'static str {
    WORDS[random.below(WORDS.len())].0
}

fn stem(word: &str) -> &'static str {
    WORDS.iter().find(|entry| entry.0 == word).unwrap().1
}

/// From the vector `00`.
fn distance(vector: &str) -> usize {
    vector.bytes().map(|byte| usize::from(byte - b'0').pow(2)).sum()
}

fn document(fields: &Fields) -> value::Value {
    let member = |(name, value): (&&str, &String)| match *name {
        "n" | "id" if value != "invalid" => format!("{name:?}:{value}"),
        "t" => format!("{name:?}:{:?}", Vec::from_iter(value.split(','))),
        "v" => format!("{name:?}:{:?}", value.as_bytes()),
        _ => format!("{name:?}:{value:?}"),
    };
    json::read::document(format!("{{{}}}", Vec::from_iter(fields.iter().map(member)).join(",")).as_bytes()).unwrap()
}

fn write(random: &mut Random, store: &mut Store, model: &mut Model, is_json: bool, removal_percent: usize) {
    let key = random.below(KEYS);
    let old = model.remove(&key).unwrap_or_default();
    if random.below(100) < removal_percent {
        return store.remove(key);
    }
    let mut list = |separator| Vec::from_iter((0..=random.below(4)).map(|_| word(random))).join(separator);
    let mut fields = Fields::from([("a", list(" ")), ("b", list(" ")), ("t", list(","))]);
    fields
        .insert("n", if random.below(30) == 0 { "invalid".into() } else { (random.below(40) as i64 - 20).to_string() });
    fields.insert("g", format!("7,{}", random.below(20)));
    fields.insert("v", format!("{:02}", random.below(100)));
    fields.extend(old.into_iter().filter(|_| random.below(2) == 0));
    fields.retain(|_, _| random.below(8) > 0);
    fields.insert("id", key.to_string());
    let is_valid = !fields.values().any(|value| value == "invalid");
    let mut hash = hash(&String::from_iter(fields.iter().map(|(name, value)| format!("{name} `{value}` "))));
    let mut deadline = || [NOW_MS - 1, NOW_MS].get(random.below(20)).copied();
    fields.retain(|name, _| {
        let at = deadline().filter(|_| !is_json && *name != "id");
        hash.set_expire(name.as_bytes(), at);
        at.is_none_or(|at| at >= NOW_MS)
    });
    let at = deadline();
    store.set(key, if is_json { document(&fields) } else { hash.into() }, at);
    model.extend((is_valid && at.is_none_or(|at| at >= NOW_MS)).then_some((key, fields)));
}

fn field(name: &'static str, test: impl Fn(&str) -> bool + 'static) -> Test {
    Box::new(move |fields| fields.get(name).is_some_and(|value| test(value)))
}

fn text_query(random: &mut Random) -> (String, Test) {
    let (x, y, form) = (word(random), word(random), random.below(7));
    let (scope, names) = [("", &["a", "b"][..]), ("@a:", &["a"]), ("@b:", &["b"])][random.below(3)];
    let text = match form {
        0 => format!("{}*", &x[..2]),
        1 => format!("*{}", &x[1..]),
        2 => format!("\"{x} {y}\""),
        3 => format!("({x} {y})=>{{$slop:1;$inorder:true}}"),
        4 => "%fix%".into(),
        _ => x.into(),
    };
    let test = move |name: &str, words: Vec<&str>| {
        let is_form = |word: &str, of: &str| word == of || name == "a" && stem(word) == stem(of);
        (0..words.len()).any(|at| match form {
            0 => words[at].starts_with(&x[..2]),
            1 => words[at].ends_with(&x[1..]),
            2 => words[at..].starts_with(&[x, y]),
            3 => is_form(words[at], x) && words[at + 1..].iter().take(2).any(|next| is_form(next, y)),
            4 => words[at] == "fox",
            _ => is_form(words[at], x),
        })
    };
    let in_any = move |fields: &Fields| {
        names.iter().any(|name| fields.get(name).is_some_and(|it| test(name, it.split(' ').collect())))
    };
    (format!("{scope}{text}"), Box::new(in_any))
}

fn query(random: &mut Random, dialect: usize, depth: usize) -> (String, Test) {
    let (text, test) = clause(random, dialect, depth);
    // In dialect 1, a field name or a minus sign applies to all that follows.
    (if dialect == 1 { format!("({text})") } else { text }, test)
}

fn clause(random: &mut Random, dialect: usize, depth: usize) -> (String, Test) {
    if depth > 0 && random.below(4) > 0 {
        let ((a, is_a), (b, is_b)) = (query(random, dialect, depth - 1), query(random, dialect, depth - 1));
        return match random.below(6) {
            0 | 1 => (format!("({a} {b})"), Box::new(move |it| is_a(it) && is_b(it))),
            2 | 3 => (format!("({a} | {b})"), Box::new(move |it| is_a(it) || is_b(it))),
            4 => (format!("({a} ~{b})"), is_a),
            _ => (format!("-{a}"), Box::new(move |it| !is_a(it))),
        };
    }
    let (x, y, low, span) = (word(random), word(random), random.below(40) as i64 - 20, random.below(25) as i64);
    match random.below(9) {
        0 => (format!("@t:{{{x}|{y}}}"), field("t", move |tags| tags.split(',').any(|tag| tag == x || tag == y))),
        1 => (
            format!("@n:[{low} ({}]", low + span),
            field("n", move |n| (low..low + span).contains(&n.parse().unwrap())),
        ),
        // A degree of latitude is 111 km.
        2 => (format!("@g:[7 {span} 250 km]"), field("g", move |g| span.abs_diff(g[2..].parse().unwrap()) <= 2)),
        3 if dialect > 1 => (format!("@v:[VECTOR_RANGE {span} $q]"), field("v", move |v| distance(v) <= span as usize)),
        4 if dialect > 1 => ("ismissing(@t)".into(), Box::new(|fields| !fields.contains_key("t"))),
        _ => text_query(random),
    }
}

fn reply(total: usize, rows: impl Iterator<Item = String>) -> String {
    format!("[{total}{}]", String::from_iter(rows.map(|row| format!(" {row}"))))
}

fn check(random: &mut Random, store: &Store, model: &Model, is_json: bool) {
    let dialect = 1 + random.below(4);
    let options = format!("PARAMS 2 q 00 DIALECT {dialect} WITHCOUNT");
    let (query, test) = if random.below(8) == 0 {
        ("*".into(), Box::new(|_: &Fields| true) as Test)
    } else {
        query(random, dialect, 3)
    };
    let offset = random.below(8);
    let mut matches = Vec::from_iter(model.values().filter(|fields| test(fields)));
    let search = |rest: &str| store.search(&format!("`{query}` {rest} {options}"));
    let aggregate = |steps: &str| store.aggregate(&format!("`{query}` {steps} {options}"));
    let expect = |found: String, expected: String| assert_eq!(found, expected, "{query} in dialect {dialect}");
    // From dialect 3 on, a loaded JSON field is shown as the array of its matches.
    let (open, close) = if is_json && dialect >= 3 { ("[", "]") } else { ("", "") };
    let loaded = |fields: &Fields, names: &[&str]| {
        let pairs = names.iter().filter_map(|name| Some(format!("{name} {open}{}{close}", fields.get(name)?)));
        format!("[{}]", Vec::from_iter(pairs).join(" "))
    };

    let keys = reply(matches.len(), matches.iter().skip(offset).map(|fields| fields["id"].clone()));
    expect(search(&format!("NOCONTENT SORTBY id LIMIT {offset} {KEYS}")), keys);

    let newest = matches.iter().rev().take(10).map(|fields| format!("{} {}", fields["id"], loaded(fields, &["n"])));
    expect(search("RETURN 1 n SORTBY id DESC"), reply(matches.len(), newest));

    let number = |fields: &Fields, name| fields.get(name).map(|value| value.parse::<i64>().unwrap());
    let kept = Vec::from_iter(matches.iter().filter(|it| number(it, "n").is_some_and(|n| n * 2 > offset as i64)));
    let steps = format!("LOAD 2 @n @id FILTER exists(@n) FILTER @n*2>{offset} SORTBY 1 @id LIMIT 1 20");
    expect(aggregate(&steps), reply(kept.len(), kept.iter().skip(1).take(20).map(|it| loaded(it, &["n", "id"]))));

    let (mut cursor, mut read) = (store.open(&format!("`{query}` LOAD 1 @id {options}")), Vec::new());
    while !cursor.is_exhausted() {
        let page = store.read(&mut cursor, 7 + offset * 20);
        read.extend(page.split("[id ").skip(1).map(|id| id.trim_matches(['[', ']', ' ']).parse::<i64>().ok()));
    }
    read.sort_unstable();
    assert_eq!(read, Vec::from_iter(matches.iter().map(|fields| number(fields, "id"))), "{query}");

    matches.sort_by_key(|fields| std::cmp::Reverse(fields.get("a")));
    let row = |it: &&Fields| format!("[{}id {}]", it.get("a").map_or(String::new(), |a| format!("a {a} ")), it["id"]);
    let page = reply(matches.len(), matches.iter().skip(offset).take(5).map(row));
    expect(aggregate(&format!("SORTBY 3 @a DESC @id LIMIT {offset} 5")), page);

    let mut sums = BTreeMap::new();
    for fields in matches.iter().filter(|fields| fields.contains_key("n")) {
        *sums.entry(number(fields, "n").unwrap()).or_insert(0) += number(fields, "id").unwrap();
    }
    let groups = reply(sums.len(), sums.iter().map(|(n, sum)| format!("[n {n} s {sum}]")));
    expect(aggregate("FILTER exists(@n) GROUPBY 1 @n REDUCE SUM 1 @id AS s SORTBY 1 @n"), groups);

    if dialect > 1 {
        let mut distances = Vec::from_iter(matches.iter().filter_map(|fields| Some(distance(fields.get("v")?))));
        distances.sort_unstable();
        distances.truncate(offset);
        let nearest = reply(distances.len(), distances.iter().map(|distance| format!("[d {distance}]")));
        expect(store.aggregate(&format!("`({query})=>[KNN {offset} @v $q AS d]` {options}")), nearest);
    }
}

/// A short page, which a walk of the sort field finds, is a part of the whole result, which is sorted.
fn check_page(random: &mut Random, store: &Store) {
    let range = |random: &mut Random| {
        let (name, low) = (["n", "n", "id"][random.below(3)], random.below(30) as i64 - 22);
        format!(
            "@{name}:[{} {}]",
            ["-inf".into(), low.to_string()][random.below(2)],
            low + random.below(60) as i64 * 4 - 9
        )
    };
    let query = match random.below(5) {
        0 => "*".into(),
        1 => range(random),
        2 => format!("{} {}", range(random), range(random)),
        3 => format!("{} @t:{{fox|run|red}}", range(random)),
        _ => format!("{} | @t:{{fox}}", range(random)),
    };
    let order = ["", "SORTBY n", "SORTBY n DESC", "SORTBY id DESC"][random.below(4)];
    let page = |offset: usize, count: usize| {
        let line = format!("`{query}` NOCONTENT {order} LIMIT {offset} {count} DIALECT 2");
        let reply = store.run(Command::Search, &line, 1, &|| false).unwrap();
        Vec::from_iter(reply.trim_matches(['[', ']']).split(' ').map(|word| word.parse::<usize>().unwrap()))
    };
    // A union is never counted or bounded by its ranges.
    let line = format!("`({query}) | @t:{{none}}` NOCONTENT LIMIT 0 0 DIALECT 2");
    let (all, offset) = (page(0, KEYS), random.below(4));
    assert_eq!(all[0], all.len() - 1, "{query}");
    if query != "*" {
        assert_eq!(store.search(&line), format!("[{}]", all[0]), "{query}");
    }
    let expected = Vec::from_iter(all[..1].iter().chain(all[1..].iter().skip(offset).take(3)).copied());
    assert_eq!(page(offset, 3), expected, "{query} {order} from {offset}");
}

#[test]
fn a_document_with_several_numbers_sorts_by_its_first() {
    let mut store = Store::new(JSON_SCHEMA, &[]);
    let mut random = Random::new(1);
    let set = |store: &mut Store, key: usize, n: &str| {
        let text = format!(r#"{{"id":{key},"t":"fox","n":{n}}}"#);
        store.set(key, json::read::document(text.as_bytes()).unwrap(), None);
    };
    (0..200).for_each(|key| set(&mut store, key, &(key as i64 / 2 - 20).to_string()));
    for numbers in ["[1000,5,6]", "[-1000,5,5]", "[5]", "[]"] {
        set(&mut store, 7, numbers);
        (0..40).for_each(|_| check_page(&mut random, &store));
    }
    set(&mut store, 7, "[1000,5,6]");
    assert_eq!(store.search("`@n:[0 59]` NOCONTENT SORTBY n DESC LIMIT 0 1"), "[121 7]");
}

fn run(seed: u64, is_json: bool) {
    let mut store = Store::new(if is_json { JSON_SCHEMA } else { HASH_SCHEMA }, &[]);
    store.now_ms = NOW_MS;
    let (mut random, mut model, mut versions) = (Random::new(seed), Model::new(), Vec::new());
    for removal_percent in [0, 20, 95, 10] {
        for step in 0..2 * KEYS {
            let plan = if step % 8 == 0 { store.index.plan_link(0) } else { None };
            write(&mut random, &mut store, &mut model, is_json, removal_percent);
            plan.into_iter().for_each(|plan| store.index.apply_links(vec![plan]));
        }
        versions.push((store.clone(), model.clone()));
    }
    for (store, model) in &versions {
        (0..30).for_each(|_| check(&mut random, store, model, is_json));
        (0..60).for_each(|_| check_page(&mut random, store));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2, max_shrink_iters: 0, failure_persistence: None, ..Default::default() })]

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn queries_of_hashes_equal_a_scan(seed: u64) {
        run(seed, false);
    }

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn queries_of_json_equal_a_scan(seed: u64) {
        run(seed, true);
    }
}
