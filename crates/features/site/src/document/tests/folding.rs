//! The model of folding: no client can tell sites that fold from sites that never do. Both run the same history, and
//! must show the same text after every step.

use proptest::prelude::*;

use super::commands::{DOCUMENT, command};
use super::{Data, Folding, KEY, Sites};
use crate::crdt::json::is_folded;
use crate::crdt::{Delta, DeltaWriter, FOLDED, Header, Stamp};
use crate::export::Exporter;
use crate::{pages, shadow, upkeep};

/// The sites that never fold, and those that do.
struct Twins([Sites; 2]);

impl Twins {
    fn new(count: usize, seed: u64, document: &str) -> Self {
        let mut twins = Twins([(); 2].map(|()| Sites::new(count, seed)));
        (0..count).for_each(|at| twins.convert(at, Folding::All));
        twins.run(0, &format!("JSON.SET k $ {document}"));
        twins.sync();
        twins
    }

    fn each(&mut self, at: usize, step: impl Fn(usize, &mut Sites)) {
        self.0.iter_mut().enumerate().for_each(|(twin, sites)| step(twin, sites));
        let [expected, found] = self.0.each_mut().map(|sites| sites.all[at].data.text());
        assert_eq!(found, expected, "site {at}");
        assert_format_6(&mut self.0[0].all[at].data);
    }

    fn run(&mut self, at: usize, line: &str) {
        self.each(at, |_, sites| drop(sites.call(at, &line.split(' ').collect::<Vec<_>>())));
    }

    fn convert(&mut self, at: usize, folding: Folding) {
        self.each(at, |twin, sites| sites.convert(at, [Folding::None, folding][twin]));
        if folding == Folding::None {
            assert_format_6(&mut self.0[1].all[at].data);
        }
    }

    /// A message about all cells, or the shortest one about some cell.
    fn message(&mut self, from: usize, only: Option<usize>) -> [Vec<u8>; 2] {
        self.0.each_mut().map(|sites| {
            let (member, limits, mut message) = (&mut sites.all[from], &Default::default(), Vec::new());
            let (header, acknowledged) = (Header { sender: member.site.writer(), ..Header::default() }, Stamp::NEVER);
            let exporter = Exporter { header, acknowledged, patcher: None, ended: None, max_bytes: usize::MAX, limits };
            let space = &mut member.data.space(0);
            let (key, mut names) = (space.key(KEY), shadow::names(space, &space.key(KEY)));
            if let Some(nth) = only {
                // A string takes its suffixes along only if it is folded, and a suffix the later ones.
                let name = names[nth % names.len()].clone();
                let scope = match crate::crdt::json::split(&name) {
                    Some((string, crate::crdt::json::Step::Suffix(_))) => string,
                    _ => &name,
                };
                names.retain(|other| other.starts_with(scope));
            }
            exporter.encode(space, &key, &names, &mut message);
            message
        })
    }

    fn deliver(&mut self, at: usize, message: &[Vec<u8>; 2]) {
        if !message[0].is_empty() {
            self.each(at, |twin, sites| sites.deliver(at, &message[twin..=twin]));
        }
    }

    fn sync(&mut self) {
        let count = self.0[0].all.len();
        for from in (0..count).cycle().take(2 * count) {
            let message = self.message(from, None);
            self.deliver((from + 1) % count, &message);
        }
    }

    /// A restart from older files, a failover that loses writes, or an empty node.
    fn go_back(&mut self, at: usize, ms: i64) {
        println!("{at}: loses {ms} ms");
        self.each(at, |twin, sites| {
            let (now, member) = (sites.tick(), &mut sites.all[at]);
            member.log.retain(|(time, _)| *time < now - ms);
            for data in [&mut member.data, &mut member.replica] {
                *data = Data::new();
                member.log.iter().for_each(|(time, journal)| data.replay(&member.site, *time, journal));
            }
            sites.restart(at);
            sites.convert(at, [Folding::None, Folding::All][twin]);
        });
    }
}

fn assert_format_6(data: &mut Data) {
    assert!(data.fields().iter().all(|(name, value)| !pages::is_page(name) && value[0] < FOLDED));
    let space = &data.space(0);
    assert!(
        shadow::cells(space, &space.key(KEY)).all(|(name, cell)| name.len() == 1 || !is_folded(&name, &cell.state))
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn folding_at_any_time_changes_no_document(seed in any::<u64>().no_shrink()) {
        let (mut twins, mut messages) = (Twins::new(3, seed, DOCUMENT), Vec::new());
        for _ in 0..80 {
            let [site, choice, any] = [3, 40, 1000].map(|limit| twins.0[0].below(limit));
            match choice {
                0 => twins.go_back(site, [3, 20, 1000][any % 3]),
                1 => twins.convert(site, [Folding::None, Folding::Pending][any % 2]),
                2..10 => twins.convert(site, Folding::All),
                10..24 if !messages.is_empty() => {
                    twins.deliver(site, &messages[messages.len() - 1 - any % messages.len().min(12)]);
                }
                _ => {
                    let line = command(&mut twins.0[0], site, &["1", "0.5"]);
                    println!("{site}: {line}");
                    twins.run(site, &line);
                }
            }
            messages.push(twins.message(site, any.checked_sub(500)));
        }
        twins.sync();
        twins.0[1].settle();
    }
}

/// Site 0 edits twice and folds, site 1 edits concurrently, and site 2 has only what it gets from the folded document.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn no_two_folded_edits_undo_a_concurrent_one() {
    const EDITS: [&str; 7] = [
        "JSON.DEL k $.l",
        "JSON.SET k $.l [[7],8]",
        r#"JSON.STRAPPEND k $.s "é""#,
        "JSON.ARRINSERT k $.l 0 [9]",
        "JSON.ARRPOP k $.l 0",
        "JSON.ARRAPPEND k $.l[0] 5",
        r#"JSON.SET k $ {"s":"","l":[[]]}"#,
    ];
    for case in 0..7 * 7 * 7 {
        let mut twins = Twins::new(3, 1, r#"{"l":[[1],2],"s":"x","z":0}"#);
        for (site, edit) in [(0, case / 49), (1, case / 7 % 7), (0, case % 7)] {
            twins.run(site, EDITS[edit]);
            twins.convert(site, Folding::All);
        }
        twins.go_back(2, 1000);
        let folded = twins.message(0, None);
        twins.deliver(2, &folded);
        twins.sync();
    }
}

/// Sites 0 and 1 get tombstones for the edits that site 0 has, but none for its base.
fn cancel_edits(sites: &mut Sites) {
    for message in sites.messages(0) {
        let (Delta { header, root, elements }, mut tombstones) = (Delta::parse(&message).unwrap(), Vec::new());
        let mut writer = DeltaWriter::new(&mut tombstones, &header, &root);
        for (name, mut cell) in elements.into_iter().filter(|(name, _)| name.len() > 1) {
            cell.cancel();
            writer.add(name, &cell);
        }
        (0..2).for_each(|at| sites.deliver(at, std::slice::from_ref(&tombstones)));
    }
}

#[test]
fn an_edit_that_is_cancelled_without_its_document_is_written_again() {
    let sites = &mut Sites::new(2, 1);
    sites.run(0, r#"JSON.SET k $ {"token":1,"roles":["admin"]}"#);
    sites.sync();
    sites.run(0, r#"JSON.MERGE k $ {"token":null,"roles":["guest"]}"#);
    sites.convert(0, Folding::All);
    cancel_edits(sites);
    sites.settle();
    assert_eq!(sites.all[1].data.text().unwrap(), r#"{"roles":["guest"]}"#);
}

#[test]
fn an_edit_that_is_written_again_loses_against_a_concurrent_one() {
    for (edit, expected) in [("JSON.SET k $.a 3", r#"{"a":3,"z":0}"#), ("JSON.DEL k $.a", r#"{"z":0}"#)] {
        for (has_seen_it, folding) in [(true, Folding::All), (false, Folding::All), (true, Folding::None)] {
            let sites = &mut Sites::new(3, 1);
            sites.convert(2, folding);
            sites.run(0, r#"JSON.SET k $ {"a":1,"z":0}"#);
            sites.settle();
            sites.run(0, "JSON.SET k $.a [2]");
            if has_seen_it {
                sites.settle();
            }
            sites.run(2, edit);
            cancel_edits(sites);
            assert_eq!(sites.all[0].data.text().unwrap(), r#"{"a":[2],"z":0}"#);
            sites.settle();
            assert_eq!(sites.all[0].data.text().unwrap(), expected);
        }
    }
}

/// Site 1 has collected its tombstones and has no version vector, so only the horizon cancels what it has removed.
#[test]
fn a_stale_edit_of_an_old_cell_brings_back_no_removed_value() {
    let sites = &mut Sites::new(2, 1);
    for edit in [r#"SET k $ {"a":[],"n":0,"z":0}"#, "NUMINCRBY k $.n 1", "ARRAPPEND k $.a [7]", "SET k $.z 7"] {
        sites.run(0, &format!("JSON.{edit}"));
    }
    sites.sync();
    sites.convert(0, Folding::All);
    let horizon = Some(Stamp::from_millis(sites.tick()));
    sites.run(0, "JSON.NUMINCRBY k $.n 1");
    sites.run(1, "JSON.ARRPOP k $.a");
    sites.run(1, "JSON.DEL k $.z");
    let [stale_names, names] = [0, 1].map(|at| {
        let space = &sites.all[at].data.space(0);
        shadow::names(space, &space.key(KEY))
    });
    for name in names {
        let now = sites.tick();
        sites.all[1].in_background(now, |editor, space| upkeep::collect(editor, space, &name, Stamp::END));
    }
    let header = Header { sender: sites.all[0].site.writer(), horizon, ..Header::default() };
    let (acknowledged, limits, mut sent) = (Stamp::NEVER, &Default::default(), 0);
    let exporter = Exporter { header, acknowledged, patcher: None, ended: None, max_bytes: usize::MAX, limits };
    while sent < stale_names.len() {
        let (mut space, mut message) = (sites.all[0].data.space(0), Vec::new());
        let key = space.key(KEY);
        sent += exporter.encode(&mut space, &key, &stale_names[sent..], &mut message).unwrap();
        drop(space);
        sites.deliver(1, &[message]);
    }
    assert_eq!(sites.all[1].data.text().unwrap(), r#"{"a":[],"n":2}"#);
    sites.settle();
    assert_eq!(sites.all[0].data.text().unwrap(), r#"{"a":[],"n":2}"#);
}

fn metadata(sites: &mut Sites, at: usize) -> Vec<u8> {
    let space = &sites.all[at].data.space(0);
    let cells = shadow::cells(space, &space.key(KEY));
    cells.flat_map(|(_, cell)| cell.state.values().flatten().copied().collect::<Vec<_>>()).collect()
}

#[test]
fn no_deleted_or_beaten_value_outlasts_settling() {
    let histories: [&[(usize, &str)]; 7] = [
        &[(0, "DEL k $.o")],
        &[(0, "ARRPOP k $.o.l"), (1, "SET k $.o.n 1")],
        &[(0, r#"SET k $.o.n "777""#), (0, "DEL k $.o")],
        &[(0, r#"SET k $.o {"a":777}"#), (0, "DEL k $.o.a")],
        &[(0, "SET k $.o [777]"), (1, "SET k $.o []")],
        &[(0, "SET k $ [777]"), (1, "SET k $ [777]"), (1, "ARRPOP k")],
        &[(0, "NUMINCRBY k $.o.n 1"), (1, "CLEAR k $.o")],
    ];
    for history in histories {
        let sites = &mut Sites::new(2, 1);
        sites.run(0, r#"JSON.SET k $ {"o":{"n":777,"l":["777"]}}"#);
        sites.sync();
        history.iter().for_each(|(at, edit)| sites.run(*at, &format!("JSON.{edit}")));
        sites.settle();
        for at in 0..2 {
            assert!(!String::from_utf8_lossy(&metadata(sites, at)).contains("777"), "{history:?}");
        }
    }
}

#[test]
fn many_settled_edits_take_a_few_bytes_each_and_leave_none() {
    let (sites, element) = (&mut Sites::new(1, 1), r#" {"text":"some-words-that-only-the-document-has"}"#);
    let size = |sites: &mut Sites| {
        sites.convert(0, Folding::All);
        sites.settle();
        sites.all[0].data.fields().iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
    };
    sites.run(0, "JSON.SET k $ []");
    let unedited = size(sites);
    sites.run(0, &format!("JSON.ARRAPPEND k ${}", element.repeat(200)));
    assert!(size(sites) < unedited + 200 * 20);
    sites.run(0, "JSON.ARRTRIM k $ 0 1");
    assert!(size(sites) < unedited + 150);
    sites.run(0, "JSON.CLEAR k");
    assert_eq!(size(sites), unedited);
}
