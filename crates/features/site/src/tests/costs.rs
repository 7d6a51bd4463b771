//! What a collection stores, lists and sends, and what its elements keep without cells.

use std::sync::Arc;

use resp::value::Value;

use super::node::Node;

fn pair() -> [Node; 2] {
    let time = Arc::default();
    [1, 2].map(|seed| Node::new(&time, seed))
}

/// Returns the bytes that were sent.
fn send(from: &mut Node, to: &mut Node) -> usize {
    let messages = from.changes_for(to.site.writer(), usize::MAX);
    messages.iter().for_each(|(_, message)| to.merge(message));
    messages.iter().map(|(_, message)| message.len()).sum()
}

fn members(range: std::ops::Range<usize>) -> String {
    range.map(|n| format!(" m{n}")).collect()
}

#[test]
fn a_collection_that_is_written_at_once_has_no_cells() {
    for line in ["HSET k a 1 b 2 c 3", "SADD k a b c", "ZADD k 1 a 2 b 3 c"] {
        let [mut a, mut b] = pair();
        a.say(line);
        send(&mut a, &mut b);
        assert_eq!([a.cells(), b.cells()], [Some(0); 2], "{line}");
        b.say("DEL k");
        send(&mut b, &mut a);
        assert_eq!([a.cells(), b.cells()], [Some(0); 2], "{line}");
        assert_eq!(a.say("EXISTS k"), Value::Integer(0));
    }
}

#[test]
fn only_elements_that_existed_get_tombstones() {
    let [mut a, _] = pair();
    a.say("ZADD k 1 a 2 b 3 c 4 d 5 e");
    for (line, cells) in
        [("ZREM k x", 0), ("ZREM k y e", 1), ("ZPOPMIN k", 2), ("ZMPOP 1 k MIN", 3), ("BZPOPMIN k 0", 4)]
    {
        a.say(line);
        assert_eq!(a.cells(), Some(cells), "{line}");
    }
}

#[test]
fn a_delete_is_one_tombstone_where_the_writes_are_known_to_have_arrived() {
    for is_known in [true, false] {
        let [mut a, mut b] = pair();
        (0..3).for_each(|n| _ = a.say(&format!("SADD k{}", members(100 * n..100 * n + 100))));
        send(&mut a, &mut b);
        if is_known {
            b.note_cut(&a);
        }
        b.say("UNLINK k");
        let sent = send(&mut b, &mut a);
        assert_eq!(a.say("EXISTS k"), Value::Integer(0));
        assert_eq!([a.cells(), b.cells()], [Some(if is_known { 0 } else { 200 }); 2]);
        assert_eq!(sent < 100, is_known, "{sent} bytes");
    }
}

#[test]
fn filling_and_deleting_a_key_does_not_grow_the_change_list() {
    let [mut a, _] = pair();
    for n in 0..50 {
        a.say(&format!("SADD k{}", members(10 * n..10 * n + 5)));
        a.say(&format!("SADD k{}", members(10 * n + 5..10 * n + 10)));
        a.say("DEL k");
    }
    assert_eq!((a.cells(), a.listed()), (Some(0), 2));
}

#[test]
fn inherited_elements_that_have_expired_return_with_an_extension() {
    let time = Arc::default();
    let [mut a, mut b] = [1, 2].map(|seed| Node::new(&time, seed));
    a.say("SADD k x y");
    a.say("PEXPIRE k 50");
    send(&mut a, &mut b);
    b.say("PEXPIRE k 100000");
    time.pass(2000);
    a.say("SADD k z");
    for _ in 0..2 {
        send(&mut a, &mut b);
        send(&mut b, &mut a);
    }
    assert_eq!([a.say("SCARD k"), b.say("SCARD k")], [Value::Integer(3), Value::Integer(3)]);
}
