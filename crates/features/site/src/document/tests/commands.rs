//! All commands, with messages that are lost, repeated, split or damaged; and what an edit costs.

use json::read::{Ref, View};
use proptest::prelude::*;

use super::{Data, KEY, Sites};
use crate::crdt::json::{BASE, Form, Step};
use crate::crdt::{Cell, Delta, DeltaWriter, Dot, position};
use crate::shadow;

pub(super) const DOCUMENT: &str =
    r#"{"a":1,"s":"x","l":[1,[2,"t"],{"a":3},true],"o":{"b":1.5,"a":[],"é\"\n'\\":null}}"#;
const VALUES: &[&str] = &[
    "7",
    "2.0",
    r#""v""#,
    "false",
    "null",
    "[]",
    "{}",
    r#"[1,[2],"w"]"#,
    r#"{"b":null,"c":{"a":4},"a":[5]}"#,
    r#"{"a":[6,7],"b":"a-value-that-is-long-enough-to-be-folded-at-once","c":8}"#,
];
const PATHS: &[&str] = &["$..a", "$.*", "$..*", "$.l[*]", "$.l[0,0,-1]", "$..[?(@>1)]", "$.o.*"];

/// `P` is a path, `V` a value and `N` a number.
const COMMANDS: &[&str] = &[
    "JSON.SET k P V",
    "JSON.SET k P.a V",
    "JSON.SET k P.b V",
    "JSON.MSET k P.c V k P V k P.a V",
    "JSON.MERGE k P V",
    "JSON.DEL k P",
    "JSON.CLEAR k P",
    "JSON.NUMINCRBY k P N",
    "JSON.NUMINCRBY k $..* N",
    "JSON.NUMMULTBY k P N",
    r#"JSON.STRAPPEND k $..* "é""#,
    "JSON.TOGGLE k $..*",
    "JSON.ARRAPPEND k P V V",
    "JSON.ARRINSERT k P 0 V",
    "JSON.ARRINSERT k P -1 V V",
    "JSON.ARRPOP k P 1",
    "JSON.ARRTRIM k P 1 -2",
];

fn pick(sites: &mut Sites, choices: &[&'static str]) -> &'static str {
    choices[sites.below(choices.len())]
}

/// The paths of the containers, or of the other values.
fn paths(path: String, value: Ref<'_>, of_containers: bool, all: &mut Vec<String>) {
    for (at, (name, child)) in value.children().into_iter().flat_map(|children| children.entries()).enumerate() {
        let name = super::text(&json::write::Node::string(name));
        let step = if matches!(value.view(), View::Object(_)) { name } else { at.to_string() };
        paths(format!("{path}[{step}]"), child, of_containers, all);
    }
    all.extend((value.children().is_some() == of_containers).then_some(path));
}

pub(super) fn command(sites: &mut Sites, site: usize, numbers: &[&'static str]) -> String {
    let space = sites.all[site].data.space(0);
    if space.stored(&space.key(KEY)).is_some() && super::cells::visible(&space, &space.key(KEY)).is_none() {
        return "DEL k".into();
    }
    drop(space);
    let root = sites.all[site].data.root().filter(|root| (12..600).contains(&root.get().memory()));
    let Some(root) = root else { return format!("JSON.SET k $ {DOCUMENT}") };
    let mut all = vec![pick(sites, PATHS).to_owned()];
    paths("$".into(), root.get(), sites.below(3) > 0, &mut all);
    let words = pick(sites, COMMANDS).split(' ').map(|word| match word.strip_prefix('P') {
        Some(rest) => format!("{}{rest}", all[sites.below(all.len())]),
        None if word == "V" => pick(sites, VALUES).to_owned(),
        None if word == "N" => pick(sites, numbers).to_owned(),
        None => word.to_owned(),
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Runs commands at two sites that have a document and do not see each other, and returns what both end with.
fn conflict(document: &str, first: &[&str], second: &[&str]) -> String {
    let sites = &mut Sites::new(2, 1);
    sites.run(0, &format!("JSON.SET k $ {document}"));
    sites.sync();
    first.iter().for_each(|line| sites.run(0, line));
    second.iter().for_each(|line| sites.run(1, line));
    sites.settle();
    sites.all[0].data.text().unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn sites_converge_whichever_messages_arrive_first(seed in any::<u64>().no_shrink()) {
        let (sites, mut messages) = (&mut Sites::new(3, seed), Vec::new());
        sites.run(0, &format!("JSON.SET k $ {DOCUMENT}"));
        sites.sync();
        for _ in 0..60 {
            let site = sites.below(3);
            match sites.below(60) {
                0 => sites.settle(),
                1 => sites.restart(site),
                2 => sites.run(site, "DEL k"),
                3 => sites.run(site, "PEXPIRE k 20"),
                4 => sites.run(site, "PEXPIRE k 900000"),
                5 => drop(sites.call(site, &["JSON.SET", "k", "$", DOCUMENT])),
                6 => sites.run(site, ["SET k text", "RPUSH k 1", "HSET k f 1"][site]),
                7..30 if !messages.is_empty() => {
                    let at = messages.len() - 1 - sites.below(messages.len().min(20));
                    sites.deliver(site, &messages[at..=at]);
                }
                _ => {
                    let line = command(sites, site, &["1", "-3", "0.5", "2.0"]);
                    sites.run(site, &line);
                }
            }
            sites.convert_at_random();
            messages.extend(sites.messages(site));
        }
        sites.settle();
    }

    #[test]
    fn one_writer_gets_the_digits_of_a_plain_server(seed in any::<u64>().no_shrink()) {
        const NUMBERS: &[&str] =
            &["0.1", "-0.3", "1e-30", "1e20", "-1e20", "1e308", "1000000.7", "-0.0", "3", "9223372036854775807"];
        let sites = &mut Sites::new(2, seed);
        for _ in 0..40 {
            let line = match sites.below(2) {
                0 => format!("JSON.NUMINCRBY k $..* {}", pick(sites, NUMBERS)),
                _ => command(sites, 0, NUMBERS),
            };
            sites.run(0, &line);
            let messages = sites.messages(0);
            sites.deliver(1, &messages);
            prop_assert_eq!(sites.all[1].data.text(), sites.all[0].data.text());
        }
    }

    #[test]
    fn floats_of_several_writers_add_up(seed in any::<u64>().no_shrink()) {
        let (sites, mut sum) = (&mut Sites::new(3, seed), 0.0);
        sites.run(0, "JSON.SET k $ 0");
        sites.sync();
        for _ in 0..40 {
            let (site, amount) = (sites.below(3), pick(sites, &["0.1", "-0.07", "1000000.3", "-999999.9", "2"]));
            sites.call(site, &["JSON.NUMINCRBY", "k", "$", amount]);
            sum += amount.parse::<f64>().unwrap();
            let (messages, to) = (sites.messages(site), sites.below(3));
            sites.deliver(to, &messages);
        }
        sites.sync();
        prop_assert!((sites.all[0].data.text().unwrap().parse::<f64>().unwrap() - sum).abs() < 1e-6);
    }

    #[test]
    fn a_damaged_message_leaves_a_document_that_can_be_loaded(seed in any::<u64>().no_shrink()) {
        let (sites, mut damaged) = (&mut Sites::new(2, seed), Data::new());
        for _ in 0..30 {
            let line = command(sites, 0, &["1", "0.5"]);
            sites.run(0, &line);
            for mut message in sites.messages(0) {
                let at = sites.below(message.len());
                message[at] = [message[at] ^ 1, message[at] ^ 4, sites.below(6) as u8][sites.below(3)];
                let (now, line) = (sites.tick(), command(sites, 0, &["1"]));
                let site = Some(&sites.all[1].site);
                damaged.call(site, now, &[b"SITE", &b"MERGE"[..], KEY, b"0", &message]);
                damaged.call(site, now, &line.split(' ').collect::<Vec<_>>());
                prop_assert!(damaged.text().is_none_or(|text| json::write::parse(text.as_bytes()).is_ok()));
            }
        }
    }
}

#[test]
fn concurrent_increments_that_overflow_give_a_float() {
    let add = |amount: &str| format!("JSON.NUMINCRBY k $[0] {amount}");
    let (most, large) = (add("18446744073709551615"), add("1.7e308"));
    assert_eq!(conflict("[0]", &[&most], &[&most]), "[3.6893488147419103e19]");
    assert_eq!(conflict("[0]", &[&large], &[&large]), "[1.7976931348623157e308]");
    assert_eq!(conflict("[1]", &[&add("1.0")], &[&add("1")]), "[3.0]");
}

#[test]
fn a_cell_that_no_command_makes_is_refused() {
    let sites = &mut Sites::new(1, 1);
    sites.run(0, "JSON.SET k $ {}");
    let (message, dot) = (sites.messages(0).remove(0), Dot { writer: sites.writers[0].writer, ..Dot::default() });
    let Delta { header, root, .. } = Delta::parse(&message).unwrap();
    let is_accepted = |steps: &[Step<'_>], form: Form, text: &str| {
        let (mut cell, mut message) = (Cell::default(), Vec::new());
        cell.write(dot, [&form.with(None)[..], text.as_bytes()].concat());
        let name = steps.iter().fold(BASE.to_vec(), |name, step| step.after(&name));
        DeltaWriter::new(&mut message, &header, &root).add(&name, &cell);
        Delta::parse(&message).is_ok()
    };
    let (write, top, member, at) = (Step::Write(dot), Step::Top, Step::Member(b"a"), &position::first(dot));
    let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
    assert!(is_accepted(&[write, top, member], Form::InPlace, &nested(127)));
    assert!(!is_accepted(&[write, top, member], Form::InPlace, &nested(128)));
    assert!(!is_accepted(&[&[write, top][..], &[member; 129]].concat(), Form::InPlace, "1"));
    assert!(!is_accepted(&[write, top, member], Form::InPlace, "{"));
    assert!(!is_accepted(&[write, top, member], Form::Original, "true"));
    assert!(!is_accepted(&[write, top, Step::Member(b"\xff")], Form::InPlace, "1"));
    assert!(!is_accepted(&[write, top], Form::Removed, ""));
    assert!(!is_accepted(&[write, member], Form::InPlace, "1"));
    assert!(!is_accepted(&[write, top, write], Form::InPlace, "1"));
    assert!(!is_accepted(&[write, top, Step::Suffix(at)], Form::Added(0), "1"));
    assert!(!is_accepted(&[write, top, Step::Inserted(0, at), member], Form::InPlace, "1"));
    assert!(!is_accepted(&[write, top, Step::Inserted(0, b"")], Form::Added(0), "1"));
}

#[test]
fn an_edit_of_a_large_document_journals_what_it_changes() {
    let (sites, long) = (&mut Sites::new(2, 1), "x".repeat(20_000));
    sites.run(0, &format!(r#"JSON.SET k $ {{"n":0,"l":["{long}",1,2],"s":"{long}"}}"#));
    sites.run(0, "JSON.NUMINCRBY k $.n 1");
    sites.sync();
    sites.run(1, "JSON.SET k $.later 1");
    sites.run(1, "JSON.ARRAPPEND k $.l 1");
    let edits = ["NUMINCRBY k $.n 1", "ARRINSERT k $.l 1 7", "ARRPOP k $.l 2", "STRAPPEND k $.s \"y\"", "SET k $.m 1"];
    for (at, edit) in edits.into_iter().cycle().take(10).enumerate() {
        let size = |journal: Vec<super::Words>| journal.concat().concat().len();
        let (from, line) = (at / 5, format!("JSON.{edit}"));
        assert!(size(sites.call(from, &line.split(' ').collect::<Vec<_>>()).1) < 400, "{edit}");
        for message in sites.messages(from) {
            let journal = sites.merge(1 - from, &message).1;
            assert!(size(journal) < 2000, "{edit}");
        }
    }
}

#[test]
fn what_is_added_and_removed_again_leaves_nothing() {
    let sites = &mut Sites::new(2, 1);
    let stored = |sites: &mut Sites| {
        sites.settle();
        let space = &sites.all[1].data.space(0);
        let shadow = space.shadow(&space.key(KEY)).unwrap();
        (shadow::cells(space, &space.key(KEY)).count(), shadow.get(BASE).unwrap().len() > 40)
    };
    let whole = r#"JSON.SET k $ {"queue":[],"log":[],"name":"a-document-that-is-longer-than-its-metadata"}"#;
    sites.run(0, whole);
    assert_eq!(stored(sites), (1, false));
    for line in ["ARRAPPEND k $.queue {\"n\":1} 2", "NUMINCRBY k $..n 1", "SET k $.m []", "ARRAPPEND k $.m 1"] {
        sites.run(0, &format!("JSON.{line}"));
    }
    sites.sync();
    sites.run(0, "JSON.ARRAPPEND k $.log 1 2 3");
    for line in ["ARRPOP k $.queue 0", "ARRPOP k $.queue 0", "DEL k $.m", "SET k $.log 0"] {
        sites.run(1, &format!("JSON.{line}"));
    }
    assert_eq!(stored(sites), (2, false));
    sites.run(0, whole);
    assert_eq!(stored(sites), (1, false));
}

#[test]
fn a_delete_that_has_seen_an_edit_also_deletes_the_document_of_that_edit() {
    let sites = &mut Sites::new(3, 1);
    sites.run(0, r#"JSON.SET k $ {"token":1}"#);
    let document = sites.messages(0);
    sites.deliver(1, &document);
    sites.run(1, "JSON.DEL k $.token");
    for message in sites.messages(1) {
        let (Delta { header, root, elements }, mut edits) = (Delta::parse(&message).unwrap(), Vec::new());
        let mut writer = DeltaWriter::new(&mut edits, &header, &root);
        elements.iter().filter(|(name, _)| *name != BASE).for_each(|(name, cell)| _ = writer.add(name, cell));
        sites.deliver(2, &[edits]);
    }
    sites.run(2, "DEL k");
    sites.settle();
    assert_eq!(sites.all[0].data.text(), None);
}

#[test]
fn a_long_member_name_is_not_copied_for_each_value_below_it() {
    let (name, zeros) = ("n".repeat(50_000), vec!["0"; 300]);
    let append = [&["JSON.ARRAPPEND", "k", "$.*"], &zeros[..]].concat();
    for words in [&["JSON.CLEAR", "k", "$.*"], &["JSON.SET", "k", "$.*.*", "1"][..], &append] {
        let sites = &mut Sites::new(1, 1);
        sites.call(0, &["JSON.SET", "k", "$", &format!(r#"{{"{name}":[{}]}}"#, zeros.join(","))]);
        let journal = sites.call(0, words).1;
        assert!(journal.iter().flatten().map(Vec::len).sum::<usize>() < 200_000, "{}", words[0]);
    }
}

#[test]
fn an_extension_does_not_bring_back_what_an_edit_has_deleted_or_overwritten() {
    let sites = &mut Sites::new(2, 1);
    sites.run(0, r#"JSON.SET k $ {"token":1,"role":"admin"}"#);
    sites.run(0, "PEXPIRE k 1000");
    sites.sync();
    sites.run(0, r#"JSON.MERGE k $ {"token":null,"role":"guest"}"#);
    sites.run(1, "PEXPIRE k 900000");
    sites.time.0.fetch_add(2000, super::Ordering::Relaxed);
    sites.run(0, "JSON.TOGGLE k $.absent");
    assert_eq!(sites.all[0].data.text(), None);
    sites.settle();
    assert_eq!(sites.all[0].data.text().unwrap(), r#"{"role":"guest"}"#);
}
