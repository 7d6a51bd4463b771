//! Highlights, summaries, synonyms, phonetic matching and Chinese.

use std::cell::Cell;

use search::engine::stored::{self, Stored};
use search::engine::{Command, Definition, Failure, hostile};
use search::index::phonetic::sound;
use structures::random::Random;

use crate::store::{Store, hash, words};

/// The field `a` of the first result, with brackets as tags.
fn marked(store: &Store, query: &str) -> String {
    first(store, &format!("{query} HIGHLIGHT TAGS ( )"))
}

fn first(store: &Store, query: &str) -> String {
    let reply = store.search(&format!("{query} RETURN 1 a LIMIT 0 1 DIALECT 2"));
    reply.split_once("[a ").map_or(reply.clone(), |(_, rest)| rest[..rest.len() - 2].into())
}

fn add_synonyms(store: &mut Store, line: &str, skips_existing: bool) {
    let words = words(line);
    let definition = store.index.definition().with_synonyms(words[0], &words[1..]).unwrap();
    assert!(definition.differs_only_in_synonyms(store.index.definition()));
    store.index.set_synonyms(definition.into(), skips_existing);
}

#[test]
fn only_the_words_that_make_the_match_are_marked() {
    let text = r"Red foxes run; the red of a FOX, Été x\-ray";
    let store = Store::new("SCHEMA a TEXT b TEXT t TAG", &[&format!("a `{text}` b `run far` t red")]);
    for (query, expected) in [
        ("fox", r"Red (foxes) run; the red of a (FOX), Été x\-ray"),
        ("fox VERBATIM", r"Red foxes run; the red of a (FOX), Été x\-ray"),
        (r"`été x\-ray`", r"Red foxes run; the red of a FOX, (Été) (x\-ray)"),
        ("`foxe* %rum%`", r"Red (foxes) (run); the red of a FOX, Été x\-ray"),
        ("`\"red foxes\"`", r"(Red) (foxes) run; the red of a FOX, Été x\-ray"),
        ("`\"red fox\"`", r"Red foxes run; the (red) of a (FOX), Été x\-ray"),
        ("`(red wolf) | run`", r"Red foxes (run); the red of a FOX, Été x\-ray"),
        ("`run ~(red wolf) ~été`", r"Red foxes (run); the red of a FOX, (Été) x\-ray"),
        ("@b:run", text),
        ("run INFIELDS 1 b", text),
        ("`@t:{red} -(fox wolf)`", text),
    ] {
        assert_eq!(marked(&store, query), expected, "{query}");
    }
    assert_eq!(marked(&Store::new("SCHEMA a TEXT NOSTEM", &["a `fox foxes`"]), "fox"), "(fox) foxes");
}

#[test]
fn only_the_chosen_text_fields_are_rewritten() {
    let schema = "PAYLOAD_FIELD a SCHEMA a TEXT SORTABLE b AS c TEXT t TAG n TEXT NOINDEX";
    let store = Store::new(schema, &["a fox b fox t fox n fox other fox"]);
    for (options, expected) in [
        ("HIGHLIGHT", "[a <b>fox</b> b <b>fox</b> t fox n fox other fox]"),
        ("SUMMARIZE SEPARATOR ! FIELDS 3 c t n", "[a fox b fox! t fox n fox other fox]"),
        ("RETURN 4 a c AS d HIGHLIGHT FIELDS 1 c", "[a fox d <b>fox</b>]"),
        ("RETURN 4 a c AS d HIGHLIGHT FIELDS 1 d SUMMARIZE FIELDS 1 a", "[a fox...  d <b>fox</b>]"),
        ("RETURN 1 a HIGHLIGHT SORTBY a WITHSORTKEYS WITHPAYLOADS", "fox $fox [a <b>fox</b>]"),
    ] {
        assert_eq!(store.search(&format!("fox {options}")), format!("[1 1 {expected}]"), "{options}");
    }
}

#[test]
fn highlighted_json_is_json() {
    let document = r#"{"a":"[\"fox\"]","l":["a\nfox",null,"hen"]}"#;
    let store = Store::new("ON JSON SCHEMA $.a AS a TEXT $.l AS l TEXT", &[document]);
    for (options, expected) in [
        ("RETURN 1 a", r#"a ["<"fox>"]"#),
        ("RETURN 1 $.l", r#"$.l ["a\n<\"fox>",null,"hen"]"#),
        ("RETURN 2 a l DIALECT 3", r#"a ["[\"<\"fox>\"]"] l [["a\n<\"fox>",null,"hen"]]"#),
        ("", &format!("$ {document}")),
    ] {
        assert_eq!(store.search(&format!("fox HIGHLIGHT TAGS <\" > {options}")), format!("[1 1 [{expected}]]"));
    }
}

#[test]
fn a_summary_has_the_best_fragments_in_the_order_of_the_text() {
    let store =
        Store::new("SCHEMA a TEXT b TEXT", &["a `fox 1 2 3 4 5 fox,\n\t6 7 8 9 hen fox 10 11 12 13 owl` b elk"]);
    for (query, expected) in [
        ("fox SUMMARIZE LEN 2", "fox 1... 5 fox, 6... hen fox 10... "),
        ("fox|hen SUMMARIZE LEN 2 FRAGS 2 SEPARATOR |", "fox 1|9 hen fox 10|"),
        ("fox SUMMARIZE LEN 5 SEPARATOR |", "fox 1 2 3|4 5 fox, 6 7 8|9 hen fox 10 11 12|"),
        ("owl SUMMARIZE LEN 1 HIGHLIGHT", "13 <b>owl</b>... "),
        ("elk SUMMARIZE LEN 2 FRAGS 2", "fox 1 2 3... "),
        ("elk SUMMARIZE", "fox 1 2 3 4 5 fox, 6 7 8 9 hen fox 10 11 12 13 owl"),
    ] {
        assert_eq!(first(&store, query), expected, "{query}");
    }
}

#[test]
fn highlights_have_limits() {
    let mut store = Store::new("SCHEMA a TEXT", &[&format!("a `{}`", "fox ".repeat(20_000))]);
    let (longest, too_long) = ("x".repeat(1024), "x".repeat(1025));
    for (options, error) in [
        ("SUMMARIZE FRAGS 1001", "SUMMARIZE FRAGS exceeds maximum of 1000"),
        ("SUMMARIZE LEN 100001", "SUMMARIZE LEN exceeds maximum of 100000"),
        (&format!("SUMMARIZE SEPARATOR {too_long}"), "Length of SUMMARIZE SEPARATOR exceeds maximum of 1024"),
        (&format!("HIGHLIGHT TAGS x {too_long}"), "Length of HIGHLIGHT TAGS exceeds maximum of 1024"),
    ] {
        assert_eq!(store.search(&format!("fox {options}")), error);
    }
    store.settings.max_bytes = 4 << 20;
    assert!(store.search("fox HIGHLIGHT").starts_with("[1 1 [a <b>fox</b> "));
    assert!(store.search(&format!("fox HIGHLIGHT TAGS x {longest}")).starts_with("Query needs too much memory"));
    let stops_after = |polls: usize, line: &str| {
        let count = Cell::new(0);
        matches!(store.run(Command::Search, line, 1, &|| count.replace(count.get() + 1) > polls), Err(Failure::Stopped))
    };
    assert_eq!([stops_after(3, "fox"), stops_after(3, "fox HIGHLIGHT")], [false, true]);
    assert!(Store::new("NOHL SCHEMA a TEXT", &[]).search("fox SUMMARIZE").contains("NOHL"));
}

#[test]
fn no_text_is_damaged() {
    let mut random = Random::new(1);
    let texts =
        ["a", "ch", "G", "é", "İ", "ß", "喜欢", "咖", "𠀀", "。", "\\", " ", "\n", "-", "😀"].map(str::as_bytes);
    let pieces = [&texts[..], &[b"\xe5\x96", b"\xff"]].concat();
    for _ in 0..500 {
        hostile::stemmer(&Vec::from_iter((0..random.below(12)).map(|_| pieces[random.below(pieces.len())])).concat());
    }
}

#[test]
fn synonyms_apply_to_existing_documents() {
    let mut store = Store::new("SCHEMA a TEXT b TEXT NOSTEM", &["a `old Sofa`", "b couch", "a divan", "a bench"]);
    add_synonyms(&mut store, "seats SOFA couch divan", false);
    add_synonyms(&mut store, "hard divan bench", false);
    for (query, keys) in [
        ("sofa", "1 2 3"),
        ("divan", "1 2 3 4"),
        ("@b:sofa", "2"),
        ("-sofa", "4"),
        ("sofa VERBATIM", "1"),
        ("`\"old couch\"`", ""),
        ("`old couch` SLOP 0 INORDER", "1"),
    ] {
        assert_eq!(store.keys(query), keys, "{query}");
    }
    assert_eq!(marked(&store, "`old couch`"), "(old) (Sofa)");
}

#[test]
fn skipping_the_scan_leaves_earlier_documents_out_until_the_next_update() {
    let mut store = Store::new("SCHEMA a TEXT", &["a old", "a aged"]);
    add_synonyms(&mut store, "age aged ancient", false);
    add_synonyms(&mut store, "age old", true);
    store.set(3, hash("a old").into(), None);
    assert_eq!([store.keys("ancient"), store.keys("old")], ["2 3", "1 2 3"]);
    add_synonyms(&mut store, "other x y", false);
    assert_eq!(store.keys("ancient"), "1 2 3");
}

#[test]
fn synonyms_and_phonetic_fields_are_saved() {
    let plain = Definition::parse(b"i", &words("SCHEMA a TEXT PHONETIC dm:fr SORTABLE")).unwrap();
    let groups = ["g B a", "h a", "i SkipInitialScan z", "j skipinitialscan"].map(words);
    let definition = groups.iter().fold(plain.clone(), |it, line| it.with_synonyms(line[0], &line[1..]).unwrap());
    assert_eq!(definition.synonyms()[..2], [(&b"a"[..], words("g h")), (b"b", words("g"))]);
    let commands = definition.synonym_commands().into_iter().map(|words| words[2..].join(&b' '));
    assert_eq!(
        Vec::from_iter(commands),
        words("`g a b` `h a` `i z skipinitialscan` `j skipinitialscan skipinitialscan`")
    );
    assert_eq!(definition.arguments(), plain.arguments());
    assert_eq!(Definition::parse(b"i", &Vec::from_iter(plain.arguments().iter().map(Vec::as_slice))), Ok(plain));
    let all = vec![Stored { definition: definition.into(), aliases: Vec::new() }];
    assert_eq!(stored::load(stored::save(&all)), (all, Vec::new()));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn synonyms_have_limits() {
    let empty = Definition::parse(b"i", &words("SCHEMA a TEXT")).unwrap();
    let numbers = Vec::from_iter((0..1001).map(|number| number.to_string()));
    let terms = Vec::from_iter(numbers.iter().map(String::as_bytes));
    let error = |result: Result<Definition, resp::Error>| result.unwrap_err().to_string();
    assert_eq!(error(empty.with_synonyms(b"g", &[&[b'x'; 257]])), "Length of a synonym exceeds maximum of 256");
    assert_eq!(error(empty.with_synonyms(b"g", &terms)), "Number of terms in a synonym group exceeds maximum of 1000");
    let fill =
        |terms_each| terms.iter().try_fold(empty.clone(), |it, group| it.with_synonyms(group, &terms[..terms_each]));
    assert_eq!(error(fill(1)), "Number of synonym groups of a term exceeds maximum of 1000");
    assert_eq!(error(fill(200)), "Number of synonyms in an index exceeds maximum of 100000");
}

#[test]
fn words_that_sound_alike_match_in_phonetic_fields() {
    let documents = ["a Stephen b Smith", "a Steven", "b Stephen", "a François", "a `東京 jo`"];
    let mut store = Store::new("SCHEMA a TEXT NOSTEM PHONETIC dm:en b TEXT", &documents);
    for (query, keys) in [
        ("stefan", "1 2"),
        ("stephen", "1 2 3"),
        ("-stefan", "3 4 5"),
        ("smyth", ""),
        ("fransois", "4"),
        ("`大阪|ju`", ""),
        ("`\"stefan\"`", ""),
        ("steven VERBATIM", "2"),
        ("(steven|x)=>{$phonetic:false}", "2"),
        ("@a:steven=>{$phonetic:true}", "1 2"),
        ("@b:steven=>{$phonetic:true}", "field does not support phonetics"),
    ] {
        assert_eq!(store.keys(query), keys, "{query}");
    }
    assert_eq!(marked(&store, "`stefan smith`"), "(Stephen)");
    store.remove(1);
    store.remove(2);
    assert_eq!(store.keys("stefan"), "");
    store.set(3, hash("a Stephen").into(), None);
    assert_eq!(store.keys("stefan"), "3");
}

#[test]
fn no_word_makes_the_phonetic_encoder_panic() {
    let letters = Vec::from_iter("abcdefghijklmnopqrstuvwxyz é1".chars());
    let mut random = Random::new(1);
    let triples = (0..letters.len().pow(3)).map(|n| [n, n / 29, n / 29 / 29].map(|at| letters[at % 29]).to_vec());
    let longer = (0..20_000).map(|_| Vec::from_iter((0..4 + random.below(5)).map(|_| letters[random.below(29)])));
    for word in triples.chain(longer).map(String::from_iter) {
        assert!(sound(word.as_bytes()).is_none_or(|code| code.len() <= 4), "{word}");
    }
}

#[test]
fn chinese_is_split_into_words_in_documents_and_queries() {
    let documents = ["a 学生在学校喜欢咖啡，老师喜欢Green-Tea。", "a 咖啡很好，我们喜欢音乐"];
    let store = Store::new("LANGUAGE chinese SCHEMA a TEXT", &documents);
    for (query, keys) in [
        ("学校", "1"),
        ("喜欢咖啡", "1 2"),
        ("`\"喜欢咖啡\"`", "1"),
        ("老师，tea", "1"),
        ("`音乐 。`", "2"),
        ("`音乐 $p` PARAMS 2 p 。", ""),
        ("$p PARAMS 2 p 我们喜欢", "2"),
        ("喜欢咖啡 LANGUAGE english", ""),
    ] {
        assert_eq!(store.keys(query), keys, "{query}");
    }
    assert_eq!(marked(&store, "喜欢green"), "学生在学校(喜欢)咖啡，老师(喜欢)(Green)-Tea。");
    assert_eq!(first(&store, "学校 SUMMARIZE LEN 2"), "在学校喜欢... ");
}

#[test]
fn each_document_has_its_language_and_an_unknown_one_is_a_failure() {
    let documents = ["l chinese a 我们喜欢音乐", "a 我们喜欢音乐", "l japanese a `音楽が好き foxes`", "l `` a x"];
    let store = Store::new("LANGUAGE_FIELD l SCHEMA a TEXT", &documents);
    assert_eq!(marked(&store, "音乐"), "我们喜欢(音乐)");
    assert_eq!([store.keys("喜欢音乐 LANGUAGE chinese"), store.keys("fox")], ["1", "3"]);
    assert_eq!(store.index.failures(), 1);
}
