//! Which edits the votes of other nodes allow, and which baselines a new node takes over.

use std::sync::Arc;

use acl::Users;
use command::registry::{Mode, Registry};

use super::*;
use crate::shared::votes::{Report, Vote};

/// A node's files. The lines are separated by `; `.
fn files(lines: &str) -> Stored {
    let (users, settings): (Vec<_>, Vec<_>) =
        lines.split("; ").partition(|line| line.starts_with("user ") || line.starts_with("role "));
    let (config, registry) = (crate::testing::config(&settings.join("\n")), Registry::new(Mode::Server));
    let users = Users::default().load(users.join("\n").as_bytes(), b"", node::users::vocabulary(&config, &registry));
    Stored { config: Arc::new(config), users: Arc::new(users.unwrap()) }
}

/// The value that shares what these files state.
fn value(lines: &str) -> Value {
    let mut value = Value::default();
    Items::of(&files(lines)).0.iter().for_each(|(item, words)| item.store(&mut value, words));
    value
}

fn baseline(read: &str, written: &str) -> Baseline {
    Baseline { read: Items::of(&files(read)), written: Items::of(&files(written)), ..Baseline::default() }
}

fn report(baseline: Baseline, now: &str) -> Option<Vote> {
    Some(Vote::Report(Box::new(Report { baseline, files: Some(Items::of(&files(now))) })))
}

/// A voter that has started with the files `before`.
fn voter(before: &str, now: &str) -> Option<Vote> {
    report(baseline(before, before), now)
}

fn votes(answers: Vec<Option<Vote>>) -> Votes {
    let mut votes = Votes::new((0..answers.len()).map(|at| at.to_string()));
    votes.due(0).iter().zip(answers).for_each(|(name, vote)| _ = votes.answered(name, vote, 0));
    votes
}

/// The items that the node would change, then its conflicts.
fn outcome(edits: &mut FileEdits, shared: &Value) -> String {
    let applied = Vec::from_iter(edits.merge(shared).1.iter().map(Item::to_string));
    let refused = edits.conflicts().map(|(item, why)| format!("{item}={}", why.name()));
    Vec::from_iter(applied.into_iter().chain(refused)).join(",")
}

fn restarted(before: &str, now: &str) -> FileEdits {
    FileEdits::new(Some(baseline(before, before)), &files(now), &value(before))
}

/// The outcome on a node that starts with an empty directory.
fn wiped(now: &str, shared: &str, answers: Vec<Option<Vote>>) -> String {
    let (shared, votes) = (value(shared), votes(answers));
    let mut edits = FileEdits::new(None, &files(now), &shared);
    assert!(edits.awaits_baselines());
    edits.take_over(&votes, &shared);
    edits.count(&votes);
    assert!(!edits.awaits_baselines() && edits.baseline.is_provisional != votes.is_complete());
    outcome(&mut edits, &shared)
}

#[test]
fn an_edit_needs_the_files_of_a_majority() {
    let (old, new) = (|| voter("hz 20", "hz 20"), || voter("hz 20", "hz 30"));
    let unreadable = Some(Vote::Report(Box::new(Report { baseline: baseline("hz 30", "hz 30"), files: None })));
    for (at, (answers, expected)) in [
        (vec![], "hz"),
        (vec![old()], "hz=no-majority"),
        (vec![new()], "hz"),
        (vec![old(), old()], "hz=no-majority"),
        (vec![new(), None], "hz"),
        (vec![old(), unreadable], "hz=no-majority"),
        (vec![Some(Vote::Gone)], "hz=no-majority"),
        (vec![new(), old(), old()], "hz=no-majority"),
        (vec![new(), old(), Some(Vote::NotSharing)], "hz"),
        (vec![new(), voter("hz 20", "hz 40"), None, None], "hz=no-majority"),
    ]
    .into_iter()
    .enumerate()
    {
        let mut edits = restarted("hz 20", "hz 30");
        assert!(edits.awaits_votes(&value("hz 20")) && outcome(&mut edits, &value("hz 20")).is_empty());
        edits.count(&votes(answers));
        assert_eq!(outcome(&mut edits, &value("hz 20")), expected, "case {at}");
        assert!(!edits.awaits_votes(&value("hz 20")));
    }
}

#[test]
fn each_item_is_decided_by_itself_and_a_removed_line_equals_its_default() {
    let before = "hz 20; timeout 5; user app on >a; user gone on >a";
    let mut edits = restarted(before, "timeout 6; user app off >a");
    edits.count(&votes(vec![voter(before, "hz 10; timeout 5; user app on >a")]));
    assert_eq!(outcome(&mut edits, &value(before)), "hz,user gone,timeout=no-majority,user app=no-majority");
}

#[test]
fn a_late_answer_allows_an_edit_unless_a_command_has_come_first() {
    for (shared, expected) in [("hz 20", "hz"), ("hz 40", "hz=changed-elsewhere")] {
        let (mut edits, mut votes) = (restarted("hz 20", "hz 30"), votes(vec![voter("hz 20", "hz 20"), None]));
        assert!(edits.count(&votes));
        assert_eq!(outcome(&mut edits, &value("hz 20")), "hz=no-majority");
        votes.answered("1", voter("hz 20", "hz 30"), 0);
        assert!(!edits.count(&votes));
        assert_eq!(outcome(&mut edits, &value(shared)), expected);
    }
}

#[test]
fn a_wiped_node_takes_over_what_a_majority_has_as_it_is_shared() {
    let (old, new) = ("user app on >leaked", "user app on >fresh");
    assert_eq!(wiped(new, old, vec![voter(old, old), voter(old, old)]), "user app=no-majority");
    assert_eq!(wiped(new, old, vec![voter(old, new), voter(old, old)]), "user app");
    assert_eq!(wiped(new, old, vec![voter(old, new)]), "user app");
    assert_eq!(wiped("", old, vec![voter(old, ""), voter(old, "")]), "user app");
    assert_eq!(wiped(new, old, vec![voter(old, new), None]), "");
    let saved = || report(baseline("hz 20", "hz 30"), "hz 40");
    assert_eq!(wiped("hz 40", "hz 30", vec![saved(), saved()]), "hz");
}

#[test]
fn a_wiped_node_undoes_no_command_and_deletes_no_user_of_a_founder() {
    assert_eq!(wiped("hz 20", "hz 30", vec![voter("hz 20", "hz 20"), voter("hz 20", "hz 20")]), "");
    let app = "user app on >a";
    let saved = || report(baseline("", app), "");
    assert_eq!(wiped("", app, vec![saved(), saved()]), "");
    assert_eq!(wiped("", app, vec![voter(app, app), voter("", "")]), "");
}

#[test]
fn a_wiped_node_learns_which_passwords_are_retired() {
    let (old, new) = ("user app on >leaked", "user app on >fresh");
    let rotated = || {
        let mut edits = restarted(old, new);
        edits.settle(&Item::User(b"app".to_vec()));
        report(edits.baseline, old)
    };
    assert_eq!(wiped(old, new, vec![rotated(), rotated()]), "user app=retired-password");
}

#[test]
fn a_role_is_edited_like_a_user_and_may_return_after_its_deletion() {
    let (before, now) = ("role a +get; role b; user u on role=a", "role a +set; user u on role=a");
    let mut edits = restarted(before, now);
    edits.count(&votes(Vec::new()));
    assert_eq!(outcome(&mut edits, &value(before)), "role a,role b");
    assert_eq!(edits.merge(&value(before)).0, value(now));
}

#[test]
fn an_edit_that_depends_on_a_refused_one_is_refused_with_it() {
    for (before, now, shared, expected) in [
        (
            "role a +@all; user u on",
            "role a +get; user u on; user v on role=a",
            "role a +@all -debug; user u on",
            "role a=changed-elsewhere,user v=changed-elsewhere",
        ),
        (
            "hz 20; role a; user u on role=a",
            "hz 30; user u on",
            "hz 20; role a; user u on +get role=a",
            "hz,role a=changed-elsewhere,user u=changed-elsewhere",
        ),
    ] {
        let mut edits = restarted(before, now);
        edits.count(&votes(Vec::new()));
        assert_eq!(outcome(&mut edits, &value(shared)), expected);
    }
}
