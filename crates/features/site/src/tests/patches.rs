//! Long strings that arrive as patches.

use std::sync::Arc;

use keyspace::shadow::ROOT;
use resp::value::Value;
use value::StringRef;

use super::node::{KEY, Node};
use crate::crdt::patch::Patch;
use crate::crdt::{DeltaWriter, Header, Root};
use crate::shadow;

/// Without the string's value.
fn root_of(node: &mut Node) -> Root {
    let space = node.space();
    shadow::read::<Root>(&space, &space.key(KEY), ROOT).state
}

#[test]
fn a_bitmap_that_grows_by_a_patch_becomes_sparse() {
    let time = Arc::default();
    let [mut a, mut b] = [1, 2].map(|seed| Node::new(&time, seed));
    a.say("SETBIT k 8000 1");
    b.merge(&a.everything(usize::MAX)[0].1);
    let base = root_of(&mut a).string.plain_dot().unwrap();
    a.say("SETBIT k 800000 1");
    let patch = Some(Patch { base, len: 100_001, parts: vec![(100_000, vec![0x80])] });
    let (header, mut message) = (Header { sender: a.site.writer(), patch, ..Header::default() }, Vec::new());
    DeltaWriter::new(&mut message, &header, &root_of(&mut a));
    b.merge(&message);
    assert!(b.say("GET k") == a.say("GET k") && b.say("BITCOUNT k") == Value::Integer(2));
    let space = b.space();
    assert!(matches!(space.stored(&space.key(KEY)).unwrap().string(), Ok(StringRef::Sparse(_))));
    drop(space);
    // Replicas pad it in the same way.
    assert!(b.trace.iter().any(|line| line.contains(r"setbit\\r\\n$1\\r\\nk\\r\\n$6\\r\\n800007\\r\\n$1\\r\\n0")));
}
