//! The documented behaviour that a comparison with a scan does not cover: syntax, ranking, JSON and expressions.

use search::engine::{Command, Index, stored};

use crate::store::{Store, hash};

#[test]
fn the_dialects_differ_in_precedence() {
    let store = Store::new("SCHEMA a TEXT b TEXT", &["a `red fox`", "a red b fox", "a `grey wolf`", "a fox"]);
    for (query, first, second) in [("@a:red fox", 1, 2), ("-red fox", 2, 1), ("red fox | \"grey\" wolf", 1, 3)] {
        assert_eq!(store.search(&format!("`{query}` LIMIT 0 0")), format!("[{first}]"), "{query}");
        assert_eq!(store.search(&format!("`{query}` LIMIT 0 0 DIALECT 2")), format!("[{second}]"), "{query}");
    }
}

#[test]
fn escapes_case_and_patterns() {
    let store = Store::new("SCHEMA a TEXT t TAG", &[r"a users\.u1 t `Dark Red, a@b.c`", "a `users.u1 the ÉTÉ` t x-1"]);
    for (query, keys) in [
        (r#"@a:("users\.u1")"#, "1"),
        (r"users\.*", "1"),
        ("\"u1 été\"", "2"),
        ("the users", "2"),
        ("\"the\" users", ""),
        ("w'?t?'", "2"),
        ("%eté%", "2"),
        ("%ete%", ""),
        ("@t:{ dark red }", "1"),
        (r#"@t:{"a@b.c" | x\-1}"#, "1 2"),
        ("@t:{*ark*}", "1"),
    ] {
        assert_eq!(store.keys(&format!("`{query}`")), keys, "{query}");
    }
}

#[test]
fn parameters_stay_values() {
    let store = Store::new("SCHEMA a TEXT t TAG n NUMERIC", &["a red t red n 1", "t `x} | *`"]);
    for value in ["*", "re*", "x|red", "-x", "%rad%", "$p", "w'*'"] {
        assert_eq!(store.keys(&format!("`$p | @t:{{$p}}` PARAMS 2 p {value}")), "", "{value}");
    }
    assert_eq!(store.keys("`red @a:$p` PARAMS 2 p the"), "");
    assert_eq!(store.keys("@t:{$p} PARAMS 2 p `x} | *`"), "2");
    assert_eq!(store.keys("@n:[$p] PARAMS 2 p `0 5`"), "Invalid numeric value: 0 5");
}

#[test]
fn scores_follow_their_formulas() {
    let store =
        Store::new("SCORE_FIELD s SCHEMA a TEXT b TEXT WEIGHT 2", &["a `fox hen` b fox s 0.5", "a hen", "a owl"]);
    // The frequency is 3, the length 4 and the mean length 2.
    let bm25 = 0.5 * (1.0 + 2.5 / 1.5f64).ln() * 3.0 * 2.2 / (3.0 + 1.2 * (0.25 + 0.75 * 2.0));
    for (scorer, expected) in
        [("BM25STD", bm25), ("TFIDF", 1.0), ("TFIDF.DOCNORM", 0.75), ("DISMAX", 3.0), ("DOCSCORE", 0.5)]
    {
        let reply = store.search(&format!("fox NOCONTENT WITHSCORES SCORER {scorer}"));
        let score: f64 = reply["[1 1 ".len()..reply.len() - 1].parse().unwrap();
        assert!((score - expected).abs() < 1e-6, "{scorer}: {score}");
    }
    assert_eq!(store.search("hen|owl NOCONTENT"), "[3 3 2 1]");
    assert_eq!(store.search("hen|owl=>{$weight:0.01} NOCONTENT"), "[3 2 1 3]");
}

#[test]
fn pages_of_equal_scores_cover_every_document_once() {
    let store = Store::new("SCHEMA a TEXT", &["a fox"; 40]);
    for shards in [1, 3] {
        let page =
            |offset| store.run(Command::Search, &format!("fox NOCONTENT LIMIT {offset} 7"), shards, &|| false).unwrap();
        let pages = String::from_iter((0..40).step_by(7).map(page)).replace("[40", "").replace(']', "");
        let mut keys = Vec::from_iter(pages.split_whitespace().map(|key| key.parse::<usize>().unwrap()));
        keys.sort_unstable();
        assert_eq!(keys, Vec::from_iter(1..=40));
    }
}

#[test]
fn json_fields_have_several_values() {
    let schema = "ON JSON SCHEMA $.a AS a TEXT $.t AS t TAG $.n AS n NUMERIC \
        $.v[*] AS v VECTOR FLAT 6 TYPE UINT8 DIM 1 DISTANCE_METRIC L2";
    let first = r#"{"a":["red fox","grey hen"],"t":["x","y"],"n":[1,9],"v":[[1],[50],[49]]}"#;
    let store =
        Store::new(schema, &[first, r#"{"a":"owl","t":true,"n":5,"v":[[45]]}"#, r#"{"n":"5"}"#, r#"{"v":[[1,2]]}"#]);
    assert_eq!((store.index.len(), store.index.failures()), (2, 2));
    for (query, keys) in [("fox grey", "1"), ("\"fox grey\"", ""), ("@n:[2 8]", "2"), ("@t:{y|true}", "1 2")] {
        assert_eq!(store.keys(&format!("`{query}`")), keys, "{query}");
    }
    assert_eq!(store.search("`*=>[KNN 2 @v $q AS d]` RETURN 1 d PARAMS 2 q 0 DIALECT 2"), "[2 1 [d 1] 2 [d 9]]");
    assert_eq!(store.search("* SORTBY a RETURN 3 $.n[*] AS n"), "[2 2 [] 1 [n 1]]");
    assert_eq!(store.search("fox RETURN 3 $.n[*] AS n DIALECT 3"), "[1 1 [n [1,9]]]");
    assert_eq!(store.aggregate("fox LOAD 1 @t"), r#"[1 [t ["x","y"]]]"#);
}

#[test]
fn sortable_values_are_lower_case_only_in_hashes() {
    let hashes = Store::new("SCHEMA t TAG SORTABLE a TEXT SORTABLE", &["t Oslo a Zoo", "t lima a ant"]);
    assert_eq!(hashes.aggregate("* GROUPBY 2 @t @a SORTBY 1 @t"), "[2 [t lima a ant] [t oslo a zoo]]");

    let mut store = Store::new("ON JSON SCHEMA $.t AS t TAG SORTABLE $.a AS a TEXT SORTABLE", &[]);
    // The nodes of a cluster compare these arguments, also with those of earlier releases.
    assert!(!store.index.definition().arguments().contains(&b"UNF".to_vec()));
    let record = stored::save(&[stored::Stored { definition: store.index.definition().clone(), aliases: Vec::new() }]);
    store.index = Index::new(stored::load(record).0.remove(0).definition);
    for (key, text) in [(1, r#"{"t":"Oslo","a":"Zoo"}"#), (2, r#"{"t":"lima","a":"ant"}"#)] {
        store.set(key, json::read::document(text.as_bytes()).unwrap(), None);
    }
    assert_eq!(store.aggregate("* GROUPBY 2 @t @a SORTBY 1 @t"), "[2 [t Oslo a Zoo] [t lima a ant]]");
    assert_eq!(store.aggregate("@t:{oslo} LOAD 1 @a FILTER @t=='Oslo'"), "[1 [a Zoo t Oslo]]");
    assert_eq!(store.search("* NOCONTENT SORTBY a"), "[2 1 2]");
}

#[test]
fn a_hash_expires_with_its_last_field() {
    let (mut store, mut fields) = (Store::new("SCHEMA t TAG", &[]), hash("t x other y"));
    fields.set_expire(b"t", Some(10));
    fields.set_expire(b"other", Some(20));
    store.set(1, fields.into(), None);
    for (now_ms, reply) in [(11, "[1 1 [other y]]"), (21, "[0]")] {
        store.now_ms = now_ms;
        assert_eq!(store.search("*"), reply);
    }
}

#[test]
fn reducers_merge_across_shards() {
    let store = Store::new("SCHEMA n NUMERIC t TAG", &["n 1 t a", "n 4 t b", "n 10 t a,b", "t b"]);
    for (reducer, result) in [
        ("COUNT 0", "4"),
        ("AVG 1 @n", "5"),
        ("MIN 1 @n", "1"),
        ("MAX 1 @n", "10"),
        ("STDDEV 1 @n", "4.58257569496"),
        ("QUANTILE 2 @n 0.5", "4"),
        ("COUNT_DISTINCT 1 @t", "3"),
        ("TOLIST 1 @t", "[a a,b b]"),
        ("FIRST_VALUE 4 @t BY @n DESC", "a,b"),
    ] {
        assert_eq!(store.aggregate(&format!("* GROUPBY 0 REDUCE {reducer} AS r")), format!("[1 [r {result}]]"));
    }
    let steps = "* APPLY split(@t) AS t GROUPBY 1 @t REDUCE COUNT 0 AS c APPLY @c*2 AS d SORTBY 2 @d DESC";
    assert_eq!(store.aggregate(steps), "[2 [t b c 3 d 6] [t a c 2 d 4]]");
}

#[test]
fn expressions() {
    let store = Store::new("SCHEMA n NUMERIC", &["other 1"]);
    for (expression, result) in [
        ("10 - 2 - 3 * 2", "2"),
        ("2^3^2", "512"),
        ("1/3e7", "3.33333333333e-08"),
        ("1 || 0 && 0", "1"),
        ("'10' > 9", "1"),
        ("@n + 1", "nil"),
        ("case(exists(@n), 'x' + 1, upper('é'))", "É"),
        ("substr('hello', -3, -1)", "llo"),
        ("timefmt(month(parsetime('2024-02-29', '%Y-%m-%d')))", "2024-02-01T00:00:00Z"),
        ("timefmt(0, '%!')", "nil"),
        ("geodistance('10.1,50', 10, 50)", "7149.49"),
    ] {
        assert_eq!(
            store.aggregate(&format!("* APPLY `{expression}` AS r")),
            format!("[1 [r {result}]]"),
            "{expression}"
        );
    }
}

#[test]
fn dialect_3_keeps_types_until_the_reply() {
    let documents = [r#"{"n":9,"t":["a","b"]}"#, r#"{"n":100,"t":["a"]}"#, r#"{"n":20,"t":["a","b"]}"#];
    let store = Store::new("ON JSON SCHEMA $.n AS n NUMERIC $.t[*] AS t TAG", &documents);
    for (steps, reply) in [
        ("LOAD 1 @n GROUPBY 0 REDUCE SUM 1 @n AS s", "[1 [s 129]]"),
        ("LOAD 1 @n FILTER @n>10 APPLY @n*2 AS d SORTBY 2 @n DESC", "[2 [n [100] d 200] [n [20] d 40]]"),
        ("LOAD 3 $.n AS m GROUPBY 1 @m SORTBY 1 @m", "[3 [m [9]] [m [20]] [m [100]]]"),
        ("LOAD 1 @t FILTER @t=='a' GROUPBY 1 @t REDUCE COUNT 0 AS c", r#"[2 [t ["a","b"] c 2] [t ["a"] c 1]]"#),
    ] {
        assert_eq!(store.aggregate(&format!("* {steps} DIALECT 3")), reply, "{steps}");
    }
}

#[test]
fn an_array_is_one_group_key() {
    let store = Store::new(
        "ON JSON SCHEMA $.t AS t TAG",
        &[r#"{"t":["a","b"]}"#, r#"{"t":["a"]}"#, r#"{"t":"a"}"#, r#"{"t":true}"#],
    );
    assert_eq!(store.aggregate("* GROUPBY 1 @t"), r#"[4 [t ["a","b"]] [t ["a"]] [t a] [t true]]"#);
}

#[test]
fn escapes_mean_the_same_in_every_form_of_a_tag() {
    let store = Store::new("SCHEMA t TAG a TEXT", &[r"t user_42-a a one\-word", r"t c:\dir"]);
    for (tag, key) in [(r"user\_42\-a", "1"), (r"user_42\-a", "1"), (r"c\:\dir", "2"), (r"c\:\\dir", "2")] {
        for query in [format!("@t:{{{tag}}}"), format!("@t:{{\"{tag}\"}}"), format!("@t:{{$p}} PARAMS 2 p {tag}")] {
            assert_eq!(store.keys(&query), key, "{query}");
        }
    }
    assert_eq!(store.keys(r"$p PARAMS 2 p one\-word"), "1");
}

#[test]
fn unescaped_spaces_in_a_tag_count_once() {
    let store = Store::new("SCHEMA t TAG", &["t `New York`", "t `New  York`"]);
    assert_eq!([r"`@t:{ new  york }`", r"`@t:{new\ \ york}`"].map(|query| store.keys(query)), ["1", "2"]);
}

#[test]
fn contains_counts_overlapping_occurrences() {
    let store = Store::new("SCHEMA t TAG", &["t x"]);
    for (call, count) in [("contains('aaa','aa')", 2), ("contains('ab','')", 3), ("contains('a','b')", 0)] {
        assert_eq!(store.aggregate(&format!("* APPLY {call} AS n")), format!("[1 [n {count}]]"));
    }
}

#[test]
fn a_parameter_may_be_an_excluded_bound() {
    let store = Store::new("SCHEMA n NUMERIC", &["n 5", "n 6"]);
    assert_eq!(store.keys("`@n:[$low 9]` PARAMS 2 low (5"), "2");
}

#[test]
fn stop_words_are_no_filter_for_knn() {
    let store = Store::new("SCHEMA a TEXT v VECTOR FLAT 6 TYPE UINT8 DIM 1 DISTANCE_METRIC L2", &["a parcel v 0"]);
    for filter in ["(~@a:(is|it))", "(-the)", "(the)"] {
        assert_eq!(store.search(&format!("`{filter}=>[KNN 3 @v $q]` NOCONTENT PARAMS 2 q 1 DIALECT 2")), "[1 1]");
    }
}
