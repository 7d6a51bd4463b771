//! The files of witnesses and servers.

use roster::{Found, History, Marks, Member, Moment, Proof, Roster, Settings, Stored, Witnesses};

const ROSTER: &str = "000000000000000a/1/7/000000000000000b/000000000000000c/1000/000000000000000c,000000000000000d/\
                      w0=0000000000000001,w1=0000000000000002,w2=0000000000000003/on";

fn stored(proof: Proof) -> Stored {
    let roster: Roster = ROSTER.parse().unwrap();
    Stored { copy: roster.primary, roster: Some(roster), proof, marks: Marks::default(), history: History::default() }
}

/// Every truncation of a file, and every change of one bit.
fn damaged(file: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let flip = |bit: usize| {
        let mut file = file.to_vec();
        file[bit / 8] ^= 1 << (bit % 8);
        file
    };
    (0..file.len()).map(|len| file[..len].to_vec()).chain((0..file.len() * 8).map(flip))
}

#[test]
fn a_witness_keeps_its_promises_and_refuses_a_damaged_file() {
    let mut witness = Witnesses::new(1);
    let next = ROSTER.replace("/7/", "/8/");
    let record = witness.answer("group", Some(&format!("{ROSTER} accept 2.5 {next}").parse().unwrap())).clone();
    let file = witness.unsaved().unwrap();
    let mut loaded = Witnesses::load(&file, 2).unwrap();
    let outbid = format!("{ROSTER} accept 1.9 {}", ROSTER.replace("/7/", "/9/")).parse().unwrap();
    assert_eq!(*loaded.answer("group", Some(&outbid)), record);
    assert_eq!(loaded.unsaved(), None);
    assert!(damaged(&file).all(|file| Witnesses::load(&file, 2).is_err()));
}

#[test]
fn names_and_rosters_that_would_damage_a_file_are_refused() {
    assert_eq!(["my-group", "my group", "a,b", "a\nb"].map(roster::is_name), [true, false, false, false]);
    let endless = ROSTER.replace("/7/", &format!("/{}/", u64::MAX));
    for text in [endless, ROSTER.replace("000000000000000c,", "")] {
        assert!(text.parse::<Roster>().is_err(), "{text}");
    }
}

#[test]
fn a_witness_shows_the_seats_until_the_mode_is_switched_off() {
    let mut witness = Witnesses::new(1);
    let record = witness.answer("group", Some(&format!("{ROSTER} learn").parse().unwrap()));
    assert_eq!((Vec::from_iter(record.seat_names()), record.is_off_since((1, 7))), (vec!["w0", "w1", "w2"], false));
    let last = ROSTER.replace("/7/", "/8/").replace("/on", "/off");
    let record = witness.answer("group", Some(&format!("{last} learn").parse().unwrap()));
    assert_eq!(record.seat_names().count(), 0);
    assert_eq!([(1, 7), (1, 9)].map(|rank| record.is_off_since(rank)), [true, false]);
}

#[test]
fn the_mark_of_three_copies_adds_no_word_that_0_9_0_would_refuse() {
    let stored = Stored { marks: Marks { had_three: true, ..Marks::default() }, ..stored(Proof::Synced) };
    let file = stored.to_file();
    assert!(String::from_utf8_lossy(&file).contains(&format!("{ROSTER} synced\n\ncrc64 ")));
    assert_eq!(Stored::from_file(&file), Ok(stored));
}

#[test]
fn the_file_of_a_server_has_a_stable_format_and_refuses_damage() {
    let stored = stored(Proof::Written { boot: "b-1".to_owned() });
    let file = stored.to_file();
    let text = format!("rubellite-durability 1\n000000000000000c {ROSTER} written b-1\ncrc64 ");
    assert!(file.starts_with(text.as_bytes()));
    assert_eq!(Stored::from_file(&file), Ok(stored));
    assert!(damaged(&file).all(|file| Stored::from_file(&file).is_err()));
}

#[test]
fn a_copy_id_survives_a_restart_only_with_proof() {
    let written = |boot: &str| Proof::Written { boot: boot.to_owned() };
    let saved = Proof::Saved { history: "h".to_owned(), offset: 9 };
    let aof = Found { boot: "now", aof: true, end: 9, ..Found::default() };
    let snapshot = |id, offset| Found { aof: false, snapshot: Some((id, offset)), ..aof };
    for (proof, found, survives) in [
        (Proof::None, aof, false),
        (Proof::Synced, aof, true),
        (Proof::Synced, Found { end: 0, ..aof }, false),
        (Proof::Synced, snapshot("h", 9), false),
        (written("now"), aof, true),
        (written("before"), aof, false),
        (written(""), Found { boot: "", ..aof }, false),
        (saved.clone(), snapshot("h", 9), true),
        (saved.clone(), snapshot("h", 8), false),
        (saved.clone(), snapshot("other", 9), false),
    ] {
        let settings = Settings::default();
        let member = Member::new(Some(stored(proof.clone())), &found, settings, true, 1, 0);
        assert_eq!(member.is_member(), survives, "{proof:?} {found:?}");
        if proof == saved {
            assert_eq!(member.unsaved().map(|it| &it.proof), Some(&Proof::None), "the mark counts for one start");
        }
    }
}

#[test]
fn a_copy_id_survives_with_an_aof_that_ends_at_the_floor() {
    let stored = Stored { marks: Marks { floor: Some(9), ..Marks::default() }, ..stored(Proof::Synced) };
    for (end, survives) in [(9, true), (8, false)] {
        let found = Found { aof: true, end, ..Found::default() };
        assert_eq!(Member::new(Some(stored.clone()), &found, Settings::default(), true, 1, 0).is_member(), survives);
    }
}

#[test]
fn a_stronger_proof_waits_for_the_writes_from_while_the_aof_was_failing() {
    let (found, at) = (Found { boot: "now", aof: true, end: 9, ..Found::default() }, |end| Moment { now: 0, end });
    let written = stored(Proof::Written { boot: "now".to_owned() });
    let mut member = Member::new(Some(written), &found, Settings::default(), false, 1, 0);
    member.stores(at(10), &Proof::Synced, 9);
    member.limit_proof(&Proof::None);
    for (fsynced, proof) in [(10, Proof::None), (50, Proof::Synced)] {
        member.stores(at(50), &Proof::Synced, fsynced);
        assert_eq!(member.stored().proof, proof);
    }
}

#[test]
fn a_stronger_proof_that_was_called_off_waits_for_the_writes_since() {
    let (found, at) = (Found { boot: "now", aof: true, end: 9, ..Found::default() }, |end| Moment { now: 0, end });
    let written = Proof::Written { boot: "now".to_owned() };
    let mut member = Member::new(Some(stored(written.clone())), &found, Settings::default(), false, 1, 0);
    member.stores(at(10), &Proof::Synced, 9);
    member.limit_proof(&written);
    member.limit_proof(&Proof::Synced);
    for (fsynced, proof) in [(10, written), (5000, Proof::Synced)] {
        member.stores(at(5000), &Proof::Synced, fsynced);
        assert_eq!(member.stored().proof, proof);
    }
}

#[test]
fn a_primary_that_loses_its_copy_id_is_still_ranked_without_what_it_appended_while_it_did_not_lead() {
    let found = Found { boot: "now", aof: true, end: 9, ..Found::default() };
    let written = stored(Proof::Written { boot: "now".to_owned() });
    let file = Member::new(Some(written), &found, Settings::default(), true, 1, 0).stored().clone();
    let member = Member::new(Some(file), &Found { boot: "later", end: 500, ..found }, Settings::default(), true, 2, 0);
    assert_eq!((member.is_member(), member.copy_info(Moment { now: 0, end: 500 }).offset), (false, 9));
}

#[test]
fn a_former_primary_that_has_acknowledged_is_ranked_by_its_whole_stream_after_a_restart() {
    let (found, at) = (Found { aof: true, end: 9, ..Found::default() }, |end| Moment { now: 0, end });
    let former = Stored { copy: "000000000000000d".parse().unwrap(), ..stored(Proof::Synced) };
    let mut member = Member::new(Some(former), &found, Settings::default(), true, 1, 0);
    member.role_changed(at(9), false);
    member.announced(at(9), &ROSTER.parse().unwrap());
    let file = member.stored().clone();
    member.saved();
    assert!(member.acknowledge(0, 500).is_some());
    let file = member.unsaved().cloned().unwrap_or(file);
    let member = Member::new(Some(file), &Found { end: 500, ..found }, Settings::default(), false, 2, 0);
    assert_eq!(member.copy_info(at(500)).offset, 500);
}

#[test]
fn marks_follow_the_proof() {
    let copy = "000000000000000d".parse().unwrap();
    let (former, dropping) = (Some(copy), [copy].into());
    let marks = Marks { former, dropping, inherited: Some(7), floor: Some(5), ..Marks::default() };
    let stored = Stored { marks, ..stored(Proof::Synced) };
    let file = String::from_utf8(stored.to_file()).unwrap();
    assert!(file.contains(&format!("/on synced former {copy} dropping {copy} inherited 7 floor 5\n")), "{file}");
    assert_eq!(Stored::from_file(file.as_bytes()), Ok(stored));
}

#[test]
fn a_member_whose_file_has_no_history_gets_that_of_its_roster_and_keeps_it() {
    let (found, at) = (Found { boot: "now", aof: true, end: 9, ..Found::default() }, Moment { now: 0, end: 9 });
    let mut member = Member::new(Some(stored(Proof::Synced)), &found, Settings::default(), false, 1, 0);
    let file = String::from_utf8(member.stored().to_file()).unwrap();
    assert!(file.contains("/on synced reign 000000000000000a/1/7/000000000000000b 9 replid "), "{file}");
    assert_eq!(Stored::from_file(file.as_bytes()).as_ref(), Ok(member.stored()));
    member.shut_down(at, Some(Proof::Synced));
    assert_eq!(member.stored().to_file(), file.as_bytes());
}

#[test]
fn data_of_another_replication_id_have_no_history() {
    let found = Found { boot: "now", aof: true, id: "synced", end: 9, ..Found::default() };
    let before = Member::new(Some(stored(Proof::Synced)), &found, Settings::default(), false, 1, 0).stored().clone();
    for (id, end, is_known) in [("synced", 9, true), ("synced", 8, false), ("earlier", 500, false)] {
        let member = Member::new(Some(before.clone()), &Found { id, end, ..found }, Settings::default(), false, 2, 0);
        assert_eq!(member.copy_info(Moment { now: 0, end }).epoch.is_some(), is_known, "{id} {end}");
    }
}
