//! A replica has its primary's bytes, from whichever snapshot it starts.

use proptest::collection::vec;
use proptest::prelude::*;
use structures::undo::{Meter, Record};
use value::extension::DataType;

use super::*;
use crate::filter::Filter;
use crate::{bloom, cms, cuckoo, topk};

/// Small structures, so that they grow, collide and compress: how one is created, and commands with `#` for a number.
const KINDS: [(&str, &[&str]); 5] = [
    ("BF.RESERVE k 0.1 4", &["BF.ADD k #", "BF.MADD k # #", "BF.EXISTS k #"]),
    ("CF.RESERVE k 8", &["CF.ADD k #", "CF.INSERTNX k ITEMS # #", "CF.DEL k #", "CF.COMPACT k"]),
    ("CMS.INITBYDIM k 5 2", &["CMS.INCRBY k # #", "CMS.MERGE k 2 k k WEIGHTS 2 -1", "CMS.QUERY k #"]),
    ("TOPK.RESERVE k 3 4 2 0.9", &["TOPK.ADD k # #", "TOPK.INCRBY k # #", r#"TOPK.ADD k "" "a\x00b""#]),
    (
        "TDIGEST.CREATE k COMPRESSION 5",
        &["TDIGEST.ADD k # # # # # #", "TDIGEST.ADD k #", "TDIGEST.QUANTILE k 0.5", "TDIGEST.MERGE k 1 k OVERRIDE"],
    ),
];

/// Passes the undo log of the key, which has one of the first four kinds, to `f`. False if it has none.
fn with_recorder(keyspace: &mut Keyspace, kind: usize, f: fn(&mut dyn Record)) -> bool {
    fn of<T: DataType>(keyspace: &mut Keyspace, f: fn(&mut dyn Record)) -> bool {
        keyspace.look(|space| {
            let key = space.key(b"k");
            DataType::recorder(space.edit::<T>(&key).unwrap().unwrap()).map(f).is_some()
        })
    }
    match kind {
        0 => of::<Filter<bloom::chain::Chain>>(keyspace, f),
        1 => of::<Filter<cuckoo::table::Table>>(keyspace, f),
        2 => of::<cms::sketch::CountMin>(keyspace, f),
        _ => of::<topk::keeper::TopK>(keyspace, f),
    }
}

fn command(commands: &[&str], (what, numbers): (usize, [u8; 6])) -> String {
    let fill = |line: String, number: &u8| line.replacen('#', &(number % 40).to_string(), 1);
    numbers.iter().fold(commands[what % commands.len()].to_owned(), fill)
}

proptest! {
    #![proptest_config(cases(150))]

    #[test]
    fn a_snapshot_and_the_effects_after_it_give_the_same_bytes(
        kind in 0..KINDS.len(), steps in vec((0usize..12, any::<[u8; 6]>()), 1..80), snapshot_at: usize,
    ) {
        let ((create, commands), mut primary, mut replica) = (KINDS[kind], keyspace(), keyspace());
        replica.env.obey = true;
        primary.run(create);
        let (snapshot_at, mut snapshot) = (snapshot_at % steps.len(), Vec::new());
        for (at, (what, numbers)) in steps.into_iter().enumerate() {
            if at == snapshot_at {
                snapshot = dump(&mut primary, "k");
                prop_assert_eq!(restore(&mut replica, "k", &snapshot), "OK");
                primary.run("COPY k clone");
            }
            primary.run(&command(commands, (what, numbers)));
            for effect in primary.effects().iter().filter(|_| at >= snapshot_at) {
                replica.run(effect);
            }
        }
        prop_assert_eq!(dump(&mut primary, "k"), dump(&mut replica, "k"));
        prop_assert_eq!(dump(&mut primary, "clone"), snapshot);
    }

    #[test]
    fn a_rollback_restores_the_bytes(
        kind in 0..4usize, steps in vec((0usize..12, any::<[u8; 6]>()), 1..200), start in 0usize..12,
    ) {
        let ((create, commands), mut s) = (KINDS[kind], keyspace());
        // A merge replaces the value, so the keyspace rolls that back.
        let commands = Vec::from_iter(commands.iter().copied().filter(|line| !line.contains("MERGE")));
        let (before, during) = steps.split_at(start.min(steps.len()));
        s.run(create);
        before.iter().for_each(|step| _ = s.run(&command(&commands, *step)));
        let expected = (dump(&mut s, "k"), s.run("MEMORY USAGE k"));
        if with_recorder(&mut s, kind, |log| log.record(&Meter::default())) {
            during.iter().for_each(|step| _ = s.run(&command(&commands, *step)));
            prop_assert!(with_recorder(&mut s, kind, |log| log.rollback()));
            prop_assert_eq!((dump(&mut s, "k"), s.run("MEMORY USAGE k")), expected);
        } else {
            prop_assert!(create.starts_with("CF") && start > 1, "only a cuckoo filter that has grown is cloned");
        }
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn chunks_copy_a_filter_of_several_megabytes() {
    for (prefix, create) in
        [("BF", "BF.RESERVE k 0.001 100 EXPANSION 10000"), ("CF", "CF.RESERVE k 128 EXPANSION 16384")]
    {
        let mut s = keyspace();
        s.run(create);
        numbers(&mut s, &format!("{prefix}.INSERT k ITEMS"), 0..3000);
        let (mut iterator, mut chunks) = (0, 0);
        loop {
            let reply = ask(&mut s, &[&format!("{prefix}.SCANDUMP"), "k", &iterator.to_string()]);
            let [next, chunk] = reply.as_array().unwrap() else { panic!("{reply:?}") };
            iterator = next.as_int().unwrap();
            if iterator == 0 {
                break;
            }
            let (load, iterator) = (format!("{prefix}.LOADCHUNK"), iterator.to_string());
            assert_eq!(s.call(&[load.as_bytes(), b"copy", iterator.as_bytes(), chunk.as_bytes().unwrap()]), "OK");
            chunks += 1;
        }
        assert!(chunks >= 4, "a header, the first array, and the second in parts");
        let payload = dump(&mut s, "k");
        assert!(payload == dump(&mut s, "copy"));
        assert_eq!(restore(&mut s, "copy", &payload), "OK");
        assert_eq!(numbers(&mut s, &format!("{prefix}.MEXISTS copy"), 0..3000), [1.0; 3000]);
    }
}
