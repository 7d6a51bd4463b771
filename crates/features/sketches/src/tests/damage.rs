//! Damaged payloads and headers are refused, or give a value that works.

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

const BLOOM_USES: &str = "BF.MADD k a b c d e f g h i j;BF.EXISTS k z;BF.INFO k;BF.DEBUG k;BF.SCANDUMP k 1";
const CUCKOO_USES: &str = "CF.INSERT k ITEMS a a a a a b;CF.DEL k a;CF.COMPACT k;CF.COUNT k a;CF.INFO k";

const PAYLOADS: [(&[u8], &str); 5] = [
    (redis::BLOOM, BLOOM_USES),
    (redis::CUCKOO, CUCKOO_USES),
    (redis::COUNT_MIN, "CMS.INCRBY k a 9;CMS.MERGE k 2 k k;CMS.QUERY k a;CMS.INFO k"),
    (redis::TOP_K, "TOPK.INCRBY k a 99 b 99 c 99 walnut 1;TOPK.LIST k;TOPK.COUNT k a"),
    (redis::T_DIGEST, "TDIGEST.CDF k 5 500;TDIGEST.QUANTILE k 0.01 0.99;TDIGEST.ADD k 1;TDIGEST.MERGE k 1 k"),
];

/// The RDB version and the checksum.
const FOOTER: usize = 10;

fn trusting() -> Keyspace {
    let mut s = keyspace();
    (s.env.skip_checksum, s.env.max_string) = (true, 1 << 20);
    s
}

/// Changes bytes near either end, where the parameters are, or anywhere.
fn damaged(bytes: &[u8], changes: &[(u8, usize, u8)]) -> Vec<u8> {
    let (mut bytes, len) = (bytes.to_vec(), bytes.len());
    for (place, at, byte) in changes {
        let near = at % len.min(140);
        bytes[[near, len - 1 - near, at % len][usize::from(place % 3)]] = *byte;
    }
    bytes
}

fn use_and_reload(s: &mut Keyspace, uses: &str) {
    uses.split(';').for_each(|command| drop(s.run(command)));
    let payload = dump(s, "k");
    assert_eq!(restore(s, "k", &payload), "OK");
}

proptest! {
    #![proptest_config(cases(1500))]

    #[test]
    fn a_damaged_payload_is_refused_or_usable(kind in 0..PAYLOADS.len(), changes in vec(any::<(u8, usize, u8)>(), 1..3)) {
        let ((payload, uses), mut s) = (PAYLOADS[kind], trusting());
        match restore(&mut s, "k", &damaged(payload, &changes)).as_str() {
            "OK" => use_and_reload(&mut s, uses),
            _ => prop_assert_eq!(s.run("EXISTS k"), "0"),
        }
    }

    #[test]
    fn a_damaged_header_is_refused_or_usable(is_bloom: bool, changes in vec(any::<(u8, usize, u8)>(), 1..3)) {
        let (load, header, uses) = match is_bloom {
            true => ("BF.LOADCHUNK", redis::BLOOM_HEADER, BLOOM_USES),
            false => ("CF.LOADCHUNK", redis::CUCKOO_HEADER, CUCKOO_USES),
        };
        let mut s = trusting();
        s.env.max_string = 1 << 15;
        match s.call(&[load.as_bytes(), b"k", b"1", &damaged(header, &changes)]).as_str() {
            "OK" => use_and_reload(&mut s, uses),
            _ => prop_assert_eq!(s.run("EXISTS k"), "0"),
        }
    }
}

#[test]
fn a_cut_payload_or_another_encoding_version_is_refused() {
    let mut s = trusting();
    for (payload, _) in PAYLOADS {
        let (body, footer) = payload.split_at(payload.len() - FOOTER);
        for len in (0..body.len()).filter(|len| *len < 300 || body.len() - len < 300) {
            assert!(restore(&mut s, "k", &[&body[..len], footer].concat()).starts_with("-ERR"), "{len}");
        }
        // The version is the low bits of the type's ID, which follows the RDB type and a length prefix.
        let mut newer = payload.to_vec();
        newer[9] += 1;
        assert!(restore(&mut s, "k", &newer).starts_with("-ERR"));
    }
    assert_eq!(s.run("EXISTS k"), "0");
}
