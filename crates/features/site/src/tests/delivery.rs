//! Bases and key tombstones on a replica, when a peer is absent, and when a change is left to a third site.

use std::sync::Arc;

use keyspace::shadow::Note;
use resp::value::Value;
use value::Limits;

use super::node::{KEY, Node};

fn send_all(from: &mut Node, to: &mut Node) {
    from.everything(usize::MAX).iter().for_each(|(_, message)| to.merge(message));
}

#[test]
fn a_cut_does_not_cancel_a_base_write_whose_cell_was_left_to_a_third_site() {
    let time = Arc::default();
    let [mut a, mut b, mut c] = [1, 2, 3].map(|seed| Node::new(&time, seed));
    a.say("HSET k n 10");
    a.say(&format!("HSET k{}", (0..=crate::inherit::MOST).map(|n| format!(" f{n} v")).collect::<String>()));
    send_all(&mut a, &mut b);
    b.say("HINCRBY k n 1");
    send_all(&mut b, &mut a);
    // The link to C skips the change that came from B.
    a.changes_for(b.site.writer(), usize::MAX).iter().for_each(|(_, message)| c.merge(message));
    c.note_cut(&a);
    send_all(&mut b, &mut c);
    assert_eq!(c.say("HINCRBY k n 0"), Value::Integer(11));
}

#[test]
fn a_spared_key_tombstone_is_not_collected_with_a_cell() {
    let time = Arc::default();
    let [mut a, mut b] = [1, 2].map(|seed| Node::new(&time, seed));
    b.settle();
    a.say("SADD k x y");
    send_all(&mut a, &mut b);
    for line in ["DEL k", "SADD k p q", "SREM k p", "SET last v"] {
        b.say(line);
    }
    b.overflow(&time);
    assert_eq!((b.listed(), b.cells()), (1, Some(0)));
    send_all(&mut a, &mut b);
    assert_eq!(b.say("SCARD k"), Value::Integer(1));
}

#[test]
fn a_key_tombstone_removes_the_cells_on_a_replica_and_is_no_migration() {
    let (time, limits) = (Arc::default(), Limits::default());
    let [mut primary, mut replica] = [1, 2].map(|seed| Node::new(&time, seed));
    for line in ["SADD k x y", "SADD k w", "SREM k x", "DEL k", "SADD k x z"] {
        primary.say(line);
    }
    let site = Node::new(&time, 4).site;
    site.set_layout(None);
    let generation = site.ledger.lock().generation;
    let mut apply = |note: &[u8]| {
        site.apply_note(&mut replica.space(), &Note::parse(note).unwrap(), &limits);
        (replica.cells(), site.ledger.lock().generation - generation)
    };
    let applied: Vec<_> = primary.notes.iter().map(|note| apply(note)).collect();
    assert_eq!(applied.last(), Some(&(Some(0), 0)));
    assert_eq!(primary.cells(), Some(0));

    // The journals of releases up to 0.9.0 have this pair.
    let pair = crate::shadow::removal(KEY).finish().chain([Note::removal(KEY)]);
    pair.for_each(|note| assert_eq!(apply(&note), (None, 0)));

    apply(&primary.notes[0]);
    assert_eq!(apply(&Note::removal(KEY)), (None, 1));
}

#[test]
fn a_write_between_an_extension_and_the_return_of_the_value_keeps_both() {
    let time = Arc::default();
    let [mut a, mut b] = [1, 2].map(|seed| Node::new(&time, seed));
    a.say("HSET k f v");
    a.say("PEXPIRE k 100");
    send_all(&mut a, &mut b);
    b.say("PEXPIRE k 900000");
    time.pass(200);
    // This drops the expired key.
    a.say("HDEL k absent");
    b.changes_for(a.site.writer(), usize::MAX).iter().for_each(|(_, message)| a.merge(message));
    assert_eq!(a.say("HSET k g v"), Value::Integer(1));
    send_all(&mut a, &mut b);
    send_all(&mut b, &mut a);
    for node in [&mut a, &mut b] {
        assert_eq!(node.say("HDEL k f"), Value::Integer(1));
        assert_eq!(node.say("PERSIST k"), Value::Integer(1));
    }
}
