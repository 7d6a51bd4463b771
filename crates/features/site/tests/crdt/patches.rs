//! Which values a patch applies to, and which patches are refused.

use site::crdt::codec::Codec;
use site::crdt::patch::{MAX_PADDING, Patch};
use site::crdt::{Dot, Malformed, Stamp, Writer};

fn dot(born: u64, writer: u32) -> Dot {
    Dot { born: Stamp(born), writer: Writer(writer) }
}

#[test]
fn a_patch_applies_to_its_base_and_to_the_writes_in_between() {
    let patch = Patch { base: dot(10, 1), len: 100, parts: vec![(98, vec![1, 2])] };
    let leads = |from| patch.leads((from, 90), dot(20, 2));
    assert_eq!(
        [dot(10, 1), dot(15, 2), dot(15, 1), dot(9, 2), dot(21, 2)].map(leads),
        [true, true, false, false, false]
    );
    assert_eq!(Patch::from_bytes(&patch.to_bytes()).as_ref(), Ok(&patch));
    assert_eq!(Patch::from_bytes(&Patch { len: 99, ..patch.clone() }.to_bytes()), Err(Malformed));
    assert!(!Patch { len: 2 * MAX_PADDING, ..patch }.leads((dot(10, 1), 90), dot(20, 2)));
}
