//! Numbers in replies have the digits that the standard library prints.

use proptest::prelude::*;
use resp::reply::{Proto, Reply};

/// Twice, because the first write finds no room in the output.
fn check(n: i64, write: impl Fn(&mut Reply)) {
    let mut reply = Reply::new(Proto::Resp2);
    write(&mut reply);
    write(&mut reply);
    let expected = format!("${}\r\n{n}\r\n", n.to_string().len()).repeat(2);
    assert_eq!(String::from_utf8_lossy(&reply.bytes.into_vec()), expected);
}

#[test]
fn every_length_and_every_group_of_digits() {
    let edges = (0..19).flat_map(|power| [-1, 0, 1].map(|by| 10i64.pow(power) + by));
    let groups = (0..10_000).flat_map(|group| [group, group * 10_001]);
    edges.chain(groups).chain([i64::MIN, -1, i64::MAX]).for_each(|n| check(n, |reply| reply.bulk_int(n)));
}

#[test]
fn headers_of_every_length() {
    for len in 0..1100 {
        let mut reply = Reply::new(Proto::Resp2);
        reply.array(len);
        assert_eq!(reply.bytes.into_vec(), format!("*{len}\r\n").as_bytes());
    }
}

proptest! {
    #[test]
    fn integers_and_integral_doubles(n: i64, shift in 0..64_u32) {
        check(n >> shift, |reply| reply.bulk_int(n >> shift));
        let exact = n >> shift.max(11);
        check(exact, |reply| reply.double(exact as f64));
    }
}
