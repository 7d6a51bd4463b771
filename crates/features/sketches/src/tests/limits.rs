//! Sizes are refused before anything changes, and a replica follows what its primary has decided.

use super::*;

const TOO_LARGE: &str = "-ERR the result exceeds the maximum allowed size (proto-max-bulk-len)";

const TWO_MEGABYTES: [&str; 6] = [
    "BF.RESERVE k 0.01 1500000",
    "CF.RESERVE k 2000000",
    "CF.INSERT k CAPACITY 2000000 ITEMS a",
    "CMS.INITBYDIM k 100000 5",
    "TOPK.RESERVE k 10 50000 5 0.9",
    "TDIGEST.CREATE k COMPRESSION 21000",
];

#[test]
fn both_limits_refuse_a_new_sketch_unless_the_primary_sends_it() {
    for create in TWO_MEGABYTES {
        let mut s = keyspace();
        s.env.max_memory = 1 << 20;
        assert!(s.run(create).starts_with("-OOM"), "{create}");
        (s.env.max_memory, s.env.max_string) = (0, 1 << 20);
        assert_eq!(s.run(create), TOO_LARGE);
        assert_eq!(s.run("EXISTS k"), "0");
        s.env.obey = true;
        s.run(create);
        assert_eq!(s.run("EXISTS k"), "1");
    }
}

#[test]
fn an_impossible_size_is_refused_even_from_the_primary() {
    let mut s = keyspace();
    s.env.obey = true;
    for create in
        ["BF.RESERVE k 5e-324 1", "BF.RESERVE k 1e-300 9223372036854775807", "CF.RESERVE k 9223372036854775807"]
    {
        assert_eq!(s.run(create), TOO_LARGE);
    }
}

#[test]
fn a_header_is_checked_before_its_filter_is_allocated() {
    let (mut s, mut header) = (keyspace(), redis::CUCKOO_HEADER.to_vec());
    header[8..16].copy_from_slice(&(1u64 << 36).to_le_bytes());
    assert_eq!(s.call(&[&b"CF.LOADCHUNK"[..], b"k", b"1", &header]), TOO_LARGE);
}

#[test]
fn items_that_a_limit_refuses_do_not_reach_a_replica() {
    let many = Vec::from_fn(400, |item| item.to_string()).join(" ");
    for (insert, error) in [
        ("BF.INSERT k CAPACITY 10 ITEMS", TOO_LARGE),
        ("CF.INSERT k CAPACITY 64 ITEMS", TOO_LARGE),
        ("CF.INSERTNX k CAPACITY 4 ITEMS", "-Maximum expansions reached"),
    ] {
        let (mut primary, mut replica) = (keyspace(), keyspace());
        primary.env.max_string = if error == TOO_LARGE { 400 } else { 1 << 20 };
        replica.env.obey = true;
        assert!(primary.run(&format!("{insert} {many}")).contains(error), "{insert}");
        for effect in primary.effects() {
            replica.run(effect);
        }
        assert_eq!(dump(&mut primary, "k"), dump(&mut replica, "k"));
    }
}

#[test]
fn a_t_digest_refuses_more_observations_than_it_can_count() {
    let mut s = keyspace();
    s.run("TDIGEST.CREATE k COMPRESSION 1");
    s.run("TDIGEST.ADD k 1 2 3 4");
    for _ in 0..51 {
        assert_eq!(s.run("TDIGEST.MERGE k 1 k"), "OK");
    }
    assert_eq!(s.run("TDIGEST.MERGE k 1 k"), "-ERR T-Digest: overflow detected");
    assert_eq!(s.run("TDIGEST.ADD k 5"), "-ERR T-Digest: overflow detected");
    let payload = dump(&mut s, "k");
    assert_eq!(restore(&mut s, "k", &payload), "OK");
}

#[test]
fn a_bloom_filter_stops_growing_at_the_smallest_error_rate() {
    let mut s = keyspace();
    s.run("BF.RESERVE k 1e-320 1 EXPANSION 1");
    let refused = (0..20).map(|item| s.run(&format!("BF.ADD k {item}"))).find(|reply| reply.starts_with('-'));
    assert!(refused.as_ref().is_some_and(|reply| reply.contains("cannot have more sub-filters")), "{refused:?}");
    let payload = dump(&mut s, "k");
    assert_eq!(restore(&mut s, "k", &payload), "OK");
}
