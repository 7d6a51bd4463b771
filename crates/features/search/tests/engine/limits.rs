//! Bad input, limits and memory.

use std::cell::Cell;

use search::engine::{Command, Definition, Failure};
use search::index::Language;
use structures::random::Random;

use crate::store::{Store, hash, words};

fn numbered(count: usize) -> Store {
    let mut store = Store::new("SCHEMA a TEXT t TAG n NUMERIC g GEO", &[]);
    (0..count).for_each(|key| add(&mut store, key));
    store
}

fn add(store: &mut Store, key: usize) {
    let fields = format!("a `common word{key}ing` t tag{key} n {key} g 1,{}", key % 80);
    store.set(key, hash(&fields).into(), Some(key as i64));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn churn_adds_no_memory_and_removal_frees_all() {
    const LIVE: usize = 2000;
    let (mut store, mut sizes) = (numbered(LIVE), Vec::new());
    for key in LIVE..9 * LIVE {
        store.remove(key - LIVE);
        add(&mut store, key);
        sizes.extend((key % LIVE == 0).then(|| store.index.memory()));
    }
    assert!(sizes[7] < sizes[2] * 105 / 100, "{sizes:?}");
    (8 * LIVE..9 * LIVE).for_each(|key| store.remove(key));
    assert_eq!(store.index.memory(), numbered(0).index.memory());
}

#[test]
fn errors_name_their_position() {
    let store = numbered(1);
    assert_eq!(store.keys("`red fox) hen`"), "Syntax error at offset 7 near )");
    assert_eq!(store.keys("`(red fox`"), "Syntax error at offset 8 near fox");
    assert_eq!(store.keys("`@n:[1 x]`"), "Syntax error at offset 6 near x]");
    assert_eq!(store.keys("`red @b:fox`"), "Unknown field at offset 4 near @b:fox");
    assert_eq!(store.keys("@n:{1}"), "Expected a TAG field at offset 0 near @n:{1}");
    assert_eq!(store.aggregate("* APPLY `1 + * 2`"), "Syntax error at offset 4 near *");
}

#[test]
fn nesting_is_limited_and_length_is_not_nesting() {
    let store = numbered(1);
    let nested = |depth: usize| format!("{}common{}", "(".repeat(depth), ")".repeat(depth));
    assert_eq!(store.keys(&nested(128)), "0");
    for query in [nested(129), "-".repeat(50_000), "@a:".repeat(50_000)] {
        assert!(store.keys(&query).contains("nesting is too deep"));
    }
    for opener in ["(", "!", "abs(", "2^"] {
        assert!(store.aggregate(&format!("* APPLY {}1", opener.repeat(50_000))).contains("nesting is too deep"));
    }
    assert_eq!(store.aggregate(&format!("* APPLY {}1 AS r", "1+".repeat(50_000))), "[1 [r 50001]]");
}

#[test]
fn a_pattern_matches_all_its_terms() {
    let store = numbered(1000);
    for query in
        ["w*", "*ing", "*ord*", "w'w*g' DIALECT 2", "%%%word100ing%%%", "@t:{tag*}", "@t:{*ag*}", "`common wo*` SLOP 0"]
    {
        assert_eq!(store.search(&format!("{query} LIMIT 0 0")), "[1000]", "{query}");
    }
}

#[test]
fn expansions_rows_and_time_are_limited() {
    let mut store = numbered(3000);
    store.settings.max_expansions = 200;
    assert_eq!(store.search("word* LIMIT 0 0"), "[200]");
    for query in ["*other*|*else*", "-x|-y|-z", "common|common|common", "`@n:[0 inf]|@n:[1 inf]|@n:[2 inf]`"] {
        let outcome = store.run(Command::Search, &format!("{query} LIMIT 0 0"), 1, &|| true);
        assert!(matches!(outcome, Err(Failure::Stopped)), "{query}");
    }
    store.settings.max_bytes = 100_000;
    assert_eq!(store.aggregate("* LOAD 1 t GROUPBY 0 REDUCE MAX 1 n AS r"), "[1 [r 2999]]");
    let doubling = "APPLY format('%s%s',@t,@t) AS t ".repeat(100);
    for line in ["* LOAD *".into(), format!("@t:{{tag1}} {doubling}")] {
        assert!(store.aggregate(&line).starts_with("Query needs too much memory"));
    }
}

/// How often a query asks whether to stop, which is a measure of its work.
fn polls(store: &Store, command: Command, line: &str) -> usize {
    let polls = Cell::new(0);
    store.run(command, line, 1, &|| polls.replace(polls.get() + 1) == usize::MAX).unwrap();
    polls.get()
}

#[test]
fn a_fuzzy_word_skips_most_terms() {
    assert_eq!(polls(&numbered(10_000), Command::Search, "%ward77ing%"), 0);
}

#[test]
fn a_suffix_trie_skips_most_terms_and_changes_no_result() {
    let [mut plain, mut indexed] = ["", "WITHSUFFIXTRIE"].map(|option| {
        let mut store = Store::new(&format!("SCHEMA a TEXT NOSTEM {option} t TAG {option} b TEXT"), &["b other1234"]);
        for key in 2..52 {
            let terms = Vec::from_iter((0..100).map(|at| format!("n{}", at * 50 + key))).join(",");
            store.set(key, hash(&format!("a {terms} t {terms}")).into(), None);
        }
        store
    });
    for query in ["@a:*234*", "@a:*234", "@t:{*1234*}", "@t:{*34}", "@t:{w'n*23?'}", "@a:w'?12*4'", "@t:{*none*}"] {
        let line = format!("{query} NOCONTENT DIALECT 2");
        assert!(polls(&plain, Command::Search, &line) > 0 && polls(&indexed, Command::Search, &line) == 0, "{query}");
    }
    for (removed, max_expansions) in [(0, usize::MAX), (35, 3)] {
        for store in [&mut plain, &mut indexed] {
            store.remove(removed);
            store.settings.max_expansions = max_expansions;
        }
        for query in ["*1234", "@b:*1234", "@a:*23*", "@a:*n1*", "@t:{*34}", "@t:{w'n2*34*'}", r"@t:{w'*\23?'}"] {
            let line = format!("{query} NOCONTENT WITHSCORES LIMIT 0 60 DIALECT 2");
            let [expected, found] = [&plain, &indexed].map(|it| it.run(Command::Search, &line, 1, &|| false).unwrap());
            assert!(expected != "[0]" && found == expected, "{query}: {found}");
        }
    }
    (1..52).for_each(|key| [&mut plain, &mut indexed].into_iter().for_each(|store| store.remove(key)));
    assert_eq!(indexed.index.memory(), plain.index.memory());
}

#[test]
fn a_suffix_trie_finds_a_long_term_without_indexing_its_parts() {
    let long = String::from_iter((0..5000).map(|n| format!("{n}x")));
    let short = Vec::from_iter((0..100).map(|n| format!("n{n}"))).join(",");
    let mut store = Store::new("SCHEMA t TAG WITHSUFFIXTRIE", &[&format!("t {short}")]);
    let before = store.index.memory();
    store.set(2, hash(&format!("t {long}")).into(), None);
    assert!(store.index.memory() < before + 2 * long.len(), "{}", store.index.memory() - before);
    for (query, keys) in [("@t:{*x2500x*}", "2"), ("@t:{*4999x}", "2"), ("@t:{*77*}", "1 2"), ("@t:{*xx*}", "")] {
        assert_eq!(store.keys(query), keys, "{query}");
    }
    (1..=2).for_each(|key| store.remove(key));
    assert_eq!(store.index.memory(), store.index.emptied().memory());
}

#[test]
fn a_common_pattern_stops_at_the_expansion_limit() {
    let tags = Vec::from_iter((0..10_000).map(|n| format!("{n}{}", if n % 10 == 0 { "x" } else { "" }))).join(",");
    let mut store = Store::new("SCHEMA t TAG WITHSUFFIXTRIE", &[&format!("t {tags}")]);
    store.settings.max_expansions = 20;
    for query in ["@t:{*x*}", "@t:{*990x}"] {
        let line = format!("{query} LIMIT 0 0 DIALECT 2");
        assert_eq!((store.search(&line), polls(&store, Command::Search, &line)), ("[1]".into(), 0), "{query}");
    }
}

#[test]
fn slop_decodes_short_documents() {
    let texts = Vec::from_iter((0..500).map(|n| format!("a `red few{} many{}`", n % 30, n % 40)));
    let store = Store::new("SCHEMA a TEXT", &Vec::from_iter(texts.iter().map(String::as_str)));
    // The second pattern has so many terms that each document is decoded.
    let [few, many] = ["few", "many"].map(|prefix| {
        let line = format!("`red {prefix}*` SLOP 1 LIMIT 0 0");
        assert_eq!(store.search(&line), "[500]");
        polls(&store, Command::Search, &line)
    });
    assert!(few <= many, "{few} and {many}");
}

#[test]
fn slop_skips_the_other_words() {
    let filler = "x ".repeat(1000);
    let text = format!("a `red {filler} fox {filler} red x x fox`");
    let store = Store::new("SCHEMA a TEXT", &[text.as_str(); 20]);
    for (query, total) in [
        ("`red fox` SLOP 2", 20),
        ("`red fox` SLOP 1", 0),
        ("`fox red` SLOP 999 INORDER", 0),
        ("`fox red` SLOP 1000 INORDER", 20),
        ("`fox red` INORDER", 20),
    ] {
        let line = format!("{query} LIMIT 0 0");
        assert_eq!((store.search(&line), polls(&store, Command::Search, &line)), (format!("[{total}]"), 0), "{query}");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_broad_knn_filter_is_checked_only_near_the_vector() {
    let mut store = Store::new(
        "ON JSON SCHEMA $.n AS n NUMERIC $.v AS v VECTOR HNSW 10 TYPE UINT8 DIM 2 DISTANCE_METRIC L2 M 4 EF_CONSTRUCTION 20",
        &[],
    );
    for key in 0..10_000 {
        let text = format!(r#"{{"n":{},"v":[{},{}]}}"#, key % 3, key % 100, key / 100);
        store.set(key, json::read::document(text.as_bytes()).unwrap(), None);
    }
    while let Some(plan) = store.index.plan_link(0) {
        store.index.apply_links(vec![plan]);
    }
    let line = "`@n:[1 2]=>[KNN 2 @v $q AS d]` RETURN 1 d PARAMS 2 q 00 DIALECT 2";
    assert_eq!(store.run(Command::Search, line, 1, &|| false).unwrap().matches("[d 1]").count(), 2);
    assert_eq!(polls(&store, Command::Search, line), 0);
}

#[test]
fn a_limit_ends_the_work() {
    let mut store = numbered(10_000);
    for steps in ["APPLY upper(@a) AS b", "FILTER @n%2==0", "APPLY 1 AS b SORTBY 2 @n DESC APPLY 2 AS c"] {
        assert_eq!(polls(&store, Command::Aggregate, &format!("* LOAD * {steps} LIMIT 0 10")), 0, "{steps}");
        assert!(store.loads.take() <= 30, "{steps}");
    }
    assert_eq!(polls(&store, Command::Search, "* SORTBY n DESC"), 0);
    assert_eq!(store.aggregate("* FILTER @n%2==0 LIMIT 0 0"), "[5000]");
    assert!(
        store
            .run(Command::Aggregate, "* FILTER @n%2==0 LIMIT 0 1 WITHCOUNT", 1, &|| false)
            .unwrap()
            .starts_with("[5000 ")
    );
    store.settings.max_bytes = 2_000_000;
    assert_eq!(store.aggregate("* LOAD * GROUPBY 0 REDUCE COUNT_DISTINCT 1 @g AS r"), "[1 [r 80]]");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_next_page_of_a_sorted_range_costs_what_the_first_does() {
    let mut store = numbered(10_000);
    // The keys below `expired` have expired, and are still in the index.
    for expired in [0, 100] {
        store.now_ms = expired;
        for (query, page) in [
            ("`@n:[-inf (9000]` SORTBY n DESC", format!("[{} 8999 8998]", 9000 - expired)),
            ("`@n:[(1000 +inf]` SORTBY n", "[8999 1001 1002]".into()),
            ("`@n>50 @n<=9500` SORTBY n DESC DIALECT 2", format!("[{} 9500 9499]", 9501 - expired.max(51))),
            ("* FILTER n 200 9000 SORTBY n", "[8801 200 201]".into()),
            ("`@n:[0 9000]`", format!("[{} {expired} {}]", 9001 - expired, expired + 1)),
        ] {
            let line = format!("{query} NOCONTENT LIMIT 0 2");
            assert_eq!(store.run(Command::Search, &line, 1, &|| false).unwrap(), page);
            assert_eq!(polls(&store, Command::Search, &line), 0, "{query}");
        }
        assert_eq!(polls(&store, Command::Aggregate, "`@n:[-inf (9000]` SORTBY 2 @n DESC LIMIT 0 10"), 0);
    }
    // Beside another clause, the matches have to be counted, but not sorted.
    let work = |rest: &str| polls(&store, Command::Search, &format!("`common @n:[-inf (9000]` {rest}"));
    assert!(work("SORTBY n DESC") <= work("LIMIT 0 0") + 1);
}

#[test]
fn a_cursor_builds_its_rows_from_the_documents_of_each_read() {
    let mut store = numbered(6);
    let mut answer = store.open("`@n:[0 9]` LOAD 2 @n @a APPLY strlen(@a) AS a");
    assert_eq!((store.read(&mut answer, 2), store.loads.get()), ("[6 [n 0 a 15] [n 1 a 15]]".into(), 2));
    store.set(2, hash("n 20").into(), None);
    store.remove(3);
    store.set(30, hash("n 3").into(), None);
    store.set(4, hash("n 9 a new").into(), None);
    assert_eq!(store.read(&mut answer, 5), "[6 [n 9 a 3] [n 5 a 15]]");
    assert!(answer.is_exhausted());
}

#[test]
fn what_is_left_out_is_refused_by_name() {
    for (schema, name) in [
        ("SCHEMA s GEOSHAPE", "GEOSHAPE (use a GEO field for points and circles)"),
        ("SCHEMA v VECTOR SVS-VAMANA 0", "SVS-VAMANA (use HNSW)"),
        ("TEMPORARY 5 SCHEMA a TEXT", "TEMPORARY (use FT.DROPINDEX when the index is no longer needed)"),
    ] {
        let error = Definition::parse(b"i", &words(schema)).unwrap_err();
        assert_eq!(error.to_string(), format!("Unsupported search feature: {name}"));
    }
    assert_eq!(
        numbered(0).aggregate("* HIGHLIGHT"),
        "Unsupported search feature: HIGHLIGHT in FT.AGGREGATE (use FT.SEARCH)"
    );
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_word_of_any_script_is_found_in_every_language() {
    let mut random = Random::new(1);
    let alphabets = ["aeinrstyéıü", "αεηιοσςτνμκάώ", "аеиостья", "الونيةهت", "கள்ினதும", "aé東😀σаا்"];
    for language in Language::all() {
        let mut store = Store::new(&format!("LANGUAGE {} STOPWORDS 0 SCHEMA a TEXT", language.name()), &[]);
        for alphabet in alphabets.repeat(30) {
            let letters = Vec::from_iter(alphabet.chars());
            let word = String::from_iter((0..=random.below(8)).map(|_| letters[random.below(letters.len())]));
            store.set(1, hash(&format!("a {word}")).into(), None);
            assert_eq!(store.keys(&word), "1");
        }
    }
}

#[test]
fn greek_is_stemmed() {
    let store = Store::new("LANGUAGE greek SCHEMA a TEXT", &["a αντιθετε", "a άνθρωπος"]);
    assert_eq!([store.keys("ΑΝΤΙΘΕΤΕ"), store.keys("ανθρώπων")], ["1", "2"]);
}
