use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::Limits;
use crate::digest::Digest;

type Fields = Vec<(Vec<u8>, Vec<u8>)>;

/// A stream as anybody would write it down.
#[derive(Clone, Debug, Default, PartialEq)]
struct Model(BTreeMap<StreamId, Fields>);

fn owned(entry: &Entry<'_>) -> (StreamId, Fields) {
    (entry.id, entry.pairs().map(|(name, value)| (name.to_vec(), value.to_vec())).collect())
}

fn check(log: &Log, model: &Model, from: StreamId, to: StreamId) {
    assert_eq!(log.len(), model.0.len());
    assert_eq!(log.first_id(), model.0.keys().next().copied().unwrap_or_default());
    assert_eq!(log.top_id(), model.0.keys().next_back().copied().unwrap_or_default());
    assert_eq!(log.iter().map(|entry| owned(&entry)).collect::<BTreeMap<_, _>>(), model.0);
    assert_eq!(log.nodes().map(|node| node.entries().count()).sum::<usize>(), log.len());
    let within = |id: &StreamId| from <= *id && *id <= to;
    let wanted: Vec<StreamId> = model.0.keys().copied().filter(within).collect();
    assert!(log.range(from, to).map(|entry| entry.id).eq(wanted.iter().copied()));
    assert!(log.range_back(from, to).map(|entry| entry.id).eq(wanted.iter().rev().copied()));
    assert_eq!(log.get(from).map(|entry| owned(&entry).1).as_ref(), model.0.get(&from));
}

fn fields(kind: u8, value: i64) -> Fields {
    let pair = |name: &str, value: String| (name.as_bytes().to_vec(), value.into_bytes());
    match kind % 6 {
        0 => vec![pair("t", value.to_string()), pair("17", "x".repeat((value.unsigned_abs() % 90) as usize))],
        1 => vec![pair("t", "-0".into()), pair("17", i64::MIN.to_string())],
        2 => vec![pair("", String::new())],
        3 => vec![
            pair("t", format!("{:08x}-d9cb-469f-a165-70867728950e", value as u32)),
            pair("17", format!("{value:032X}")),
        ],
        4 => vec![pair("2027-01-09T18:28:33Z", i64::MAX.to_string()), pair("17", format!("{value:020}"))],
        _ => vec![pair("t", value.to_string()), pair("other", "007".into()), pair("17", (value / 1000).to_string())],
    }
}

fn append(log: &mut Log, id: StreamId, fields: &Fields, limits: &Limits) {
    let pairs: Vec<Pair<'_>> =
        fields.iter().map(|(name, value)| (Item::Bytes(name).canonical(), Item::Bytes(value).canonical())).collect();
    log.append(id, &pairs, limits);
}

#[test]
fn values_that_are_ids_are_packed() {
    let memory = |value: &str| {
        let (mut log, fields) = (Log::default(), vec![(b"request".to_vec(), value.into())]);
        (1..=1000).for_each(|ms| append(&mut log, StreamId::new(ms, 0), &fields, &Limits::default()));
        log.seal();
        assert!(log.iter().all(|entry| owned(&entry).1 == fields));
        (log.blocks(), log.memory())
    };
    let (id, text) = (memory("0f8fad5b-d9cb-469f-a165-70867728950e"), memory("0f8fad5b-d9cb-469f-a165-70867728950x"));
    // Blocks still end where the listpacks of Redis do.
    assert_eq!(id.0, text.0);
    assert!(id.1 < text.1 * 2 / 3, "{id:?} {text:?}");
}

/// How far an ID is from the last one.
fn step() -> impl Strategy<Value = (u64, u64)> {
    prop_oneof![
        4 => (Just(0), Just(1)),
        4 => (0u64..3, 0u64..4),
        1 => (0u64..100_000, any::<u32>().prop_map(u64::from)),
        1 => (Just(1 << 62), Just(0)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, failure_persistence: None, ..Default::default() })]

    #[test]
    fn entries_are_those_of_a_plain_map(
        steps in proptest::collection::vec((0u8..12, step(), any::<i64>(), any::<u8>()), 1..200),
        most in 1usize..12,
        clone_at in 0usize..200,
    ) {
        let limits = Limits { stream_node_entries: most, ..Limits::default() };
        let (mut log, mut model) = (Log::default(), Model::default());
        let mut copy = None;
        for (i, (what, (ms, seq), value, choice)) in steps.into_iter().enumerate() {
            let some_id = model.0.keys().nth(usize::from(choice) % model.0.len().max(1)).copied().unwrap_or_default();
            match what {
                0..=7 => {
                    let last = log.last_id;
                    let Some(ms) = last.ms.checked_add(ms) else { continue };
                    let id = StreamId::new(ms, if ms == last.ms { last.seq.saturating_add(seq.max(1)) } else { seq });
                    if id <= last { continue }
                    let fields = fields(choice, value >> (choice % 64));
                    append(&mut log, id, &fields, &limits);
                    model.0.insert(id, fields);
                }
                8 | 9 => {
                    prop_assert_eq!(log.remove(some_id), model.0.remove(&some_id).is_some());
                    prop_assert!(!log.remove(some_id));
                }
                10 => {
                    let keep = u64::from(choice % 32);
                    let (gone, spent) = log.trim(&Trim { keep: Keep::Newest(keep), approximate: false, limit: 0, before: StreamId::MAX });
                    let over = model.0.len().saturating_sub(keep as usize);
                    prop_assert_eq!(gone, over);
                    prop_assert!(spent.len() <= gone);
                    (0..over).for_each(|_| drop(model.0.pop_first()));
                }
                _ => {
                    let (gone, _) = log.trim(&Trim { keep: Keep::From(some_id), approximate: choice.is_multiple_of(2), limit: 0, before: StreamId::MAX });
                    let below = model.0.range(..some_id).count();
                    prop_assert!(gone == below || choice.is_multiple_of(2) && gone < below && below - gone < most);
                    (0..gone).for_each(|_| drop(model.0.pop_first()));
                }
            }
            check(&log, &model, some_id, log.last_id.prev().unwrap_or_default());
            if i == clone_at { copy = Some((log.clone(), model.clone())); }
        }
        if let Some((log, model)) = copy { check(&log, &model, StreamId::MIN, StreamId::MAX); }
    }

    #[test]
    fn deliveries_have_one_owner_each(
        steps in proptest::collection::vec((0u8..8, 0u64..60, 0u8..5), 1..300),
    ) {
        let mut group = Group::default();
        let mut model: BTreeMap<StreamId, Vec<u8>> = BTreeMap::new();
        for (step, (what, id, name)) in steps.into_iter().enumerate() {
            let time = step as i64 / 7 % 5;
            let (id, name) = (StreamId::new(id, 1), vec![b'a' + name]);
            match what {
                0..=4 => {
                    let owner = group.find(&name).unwrap_or_else(|| group.add_consumer(&name, 0));
                    group.assign(Pending::new(id, time, 1, owner));
                    model.insert(id, name);
                }
                5 | 6 => prop_assert_eq!(group.forget(id), model.remove(&id).is_some()),
                _ => {
                    let owned = model.values().filter(|owner| **owner == name).count();
                    prop_assert_eq!(group.remove_consumer(&name).unwrap_or(0), owned);
                    model.retain(|_, owner| *owner != name);
                }
            }
            let mine: Vec<(StreamId, Vec<u8>)> =
                group.pending_from(StreamId::MIN).map(|p| (p.id, group.consumer(p.owner).name().to_vec())).collect();
            prop_assert!(mine.iter().map(|(id, name)| (id, name)).eq(model.iter()));
            if step % 3 == 0 {
                let by_age = group.made_until(3, usize::MAX);
                let time_of = |id: &StreamId| group.pending(*id).map(|pending| pending.time);
                let times: Vec<_> = by_age.iter().map(time_of).collect();
                prop_assert!(times.is_sorted());
                let until = group.pending_from(StreamId::MIN).filter(|pending| pending.time <= 3).count();
                prop_assert_eq!(by_age.len(), until);
                let oldest = group.pending_from(StreamId::MIN).map(|pending| pending.time).min();
                prop_assert_eq!(group.oldest(), oldest);
            }
            let owned: usize = group.consumers().map(|(_, consumer)| consumer.owned_from(StreamId::MIN).count()).sum();
            prop_assert_eq!(owned, model.len());
            prop_assert_eq!(group.member_count(), group.members().count());
            prop_assert_eq!(group.consumers().map(|(_, consumer)| consumer.pending()).sum::<usize>(), model.len());
        }
    }
}

#[test]
fn deleting_a_consumer_keeps_the_order_of_time_and_frees_its_place() {
    let mut group = Group::default();
    let owners = Vec::from_fn(40, |n| group.add_consumer(&[n as u8], 1));
    (0..)
        .zip(&owners)
        .for_each(|(n, owner)| group.assign(Pending::new(StreamId::new(n, 1), 100 - n as i64, 1, *owner)));
    let unordered = group.memory();
    assert_eq!(group.oldest(), Some(61));
    let order = group.memory() - unordered;
    assert_eq!([39, 7].map(|name| group.remove_consumer(&[name])), [Some(1); 2]);
    let memory = group.memory();
    assert_eq!((group.oldest(), group.made_until(100, 100).len()), (Some(62), 38));
    assert!(order > 0 && group.memory() == memory, "the order was not built again");
    let added = [b"a", b"b", b"c"].map(|name| group.add_consumer(&name.repeat(2), 1));
    assert!(added[..2] == [owners[7], owners[39]] && !owners.contains(&added[2]));
    group.record(&Meter::default());
    group.remove_consumer(&[3]);
    for name in [b"xx", b"yy"] {
        group.add_consumer(name, 1);
    }
    group.remove_consumer(&[5]);
    group.rollback();
    assert!((0..7).all(|n| group.find(&[n as u8]) == Some(owners[n]) && group.consumer(owners[n]).pending() == 1));
    group.nobody();
    assert_eq!((group.member_count(), group.consumer_count()), (41, 42));
}

#[test]
fn a_loaded_node_may_span_more_time_than_a_block() {
    let (mut log, name) = (Log::default(), Item::Bytes(b"field"));
    let ids = [1 << 62, (1 << 62) + 1, u64::MAX].map(|ms| StreamId::new(ms, 0));
    let mut loader = log.load_node(StreamId::MIN, &[name]);
    assert!(ids.iter().all(|id| loader.push(*id, &[(name, Item::Int(1))], true)));
    assert!(!loader.push(ids[1], &[(name, Item::Int(1))], true));
    loader.finish(0);
    assert!(log.iter().map(|entry| entry.id).eq(ids));
    assert_eq!((log.len(), log.blocks(), log.first_id()), (3, 2, ids[0]));
}

#[test]
fn blocks_are_full_when_those_of_the_peer_are() {
    // XINFO STREAM tells radix-tree-keys 2 on Valkey 9.1 for `stream-node-max-bytes 200` and these 20 entries.
    let mut log = Log::default();
    let limits = Limits { stream_node_bytes: 200, ..Limits::default() };
    for i in 1..=20 {
        append(&mut log, StreamId::new(i, 0), &vec![(b"field".to_vec(), format!("value:{i}").into_bytes())], &limits);
    }
    assert_eq!(log.blocks(), 2);
    let mut digest = Digest::default();
    digest.value(&Stream::from(log).into(), 0);
    assert_eq!(digest.to_string(), "9a60a748ff624462dc269dbc8199806bbae11336");
}

#[test]
fn a_clone_of_a_long_stream_is_a_few_references() {
    let mut log = Log::default();
    for i in 1..=100_000 {
        append(&mut log, StreamId::new(i, 0), &vec![(b"f".to_vec(), i.to_string().into_bytes())], &Limits::default());
    }
    assert!(log.memory() < 100_000 * 10, "{}", log.memory());
    assert_eq!((log.blocks(), log.clone().len()), (1000, 100_000));
}

#[test]
fn the_index_has_the_nodes_of_the_peers() {
    // XINFO STREAM on Valkey 9.1 with 300,000 entries 37 ms apart.
    let (mut log, limits) = (Log::default(), Limits { stream_node_entries: 1, ..Limits::default() });
    assert_eq!(log.index_nodes(), 1);
    for i in 0..3000 {
        append(&mut log, StreamId::new(1_700_000_000_000 + i * 3700, 0), &Fields::new(), &limits);
    }
    assert_eq!((log.blocks(), log.index_nodes()), (3000, 6174));
}

proptest! {
    #[test]
    fn entries_are_inserted_in_any_order(
        steps in prop::collection::vec((1..40u64, 0..3u64, any::<u8>(), any::<i64>()), 1..80),
        stream_node_entries in 1..9usize,
    ) {
        let (mut stream, mut model) = (Stream::new(), Model::default());
        let limits = Limits { stream_node_entries, ..Limits::default() };
        for (ms, seq, kind, value) in steps {
            let (id, fields) = (StreamId::new(ms, seq), fields(kind, value));
            if kind > 200 {
                prop_assert_eq!(stream.log.remove(id), model.0.remove(&id).is_some());
            } else {
                let mut source = Log::default();
                append(&mut source, id, &fields, &limits);
                stream.insert(id, &decode_pairs(&source.get(id).unwrap().encode_pairs()).unwrap(), &limits);
                model.0.insert(id, fields);
            }
            check(&stream.log, &model, id, StreamId::new(ms + 9, 0));
            prop_assert!(stream.log.nodes().all(|node| node.len() <= stream_node_entries));
        }
    }
}
