//! The same commands give Redis' bytes, and Redis' bytes give its answers.

use super::*;

fn walnuts(count: usize) -> impl Iterator<Item = String> {
    (0..count).map(|number| format!("walnut{number}"))
}

/// Redis' payload, without compression, as this server writes it.
fn rewritten(payload: &[u8]) -> Vec<u8> {
    let mut s = keyspace();
    assert_eq!(restore(&mut s, "k", payload), "OK");
    dump(&mut s, "k")
}

fn header(s: &mut Keyspace, command: &str) -> Vec<u8> {
    ask(s, &[command, "k", "0"]).as_array().unwrap()[1].as_bytes().unwrap().to_vec()
}

#[test]
fn a_bloom_filter_grows_as_in_redis() {
    let mut s = keyspace();
    s.run("BF.RESERVE k 0.1 10");
    numbers(&mut s, "BF.MADD k", walnuts(35));
    assert_eq!(dump(&mut s, "k"), rewritten(redis::BLOOM));
    assert_eq!(header(&mut s, "BF.SCANDUMP"), redis::BLOOM_HEADER);
}

#[test]
fn a_cuckoo_filter_evicts_and_grows_as_in_redis() {
    let mut s = keyspace();
    s.run("CF.RESERVE k 16 EXPANSION 2");
    numbers(&mut s, "CF.INSERT k ITEMS", walnuts(22));
    s.run("CF.DEL k walnut3");
    assert_eq!(dump(&mut s, "k"), rewritten(redis::CUCKOO));
    assert_eq!(header(&mut s, "CF.SCANDUMP"), redis::CUCKOO_HEADER);
}

#[test]
fn a_count_min_sketch_collides_as_in_redis() {
    let mut s = keyspace();
    s.run("CMS.INITBYDIM k 11 3");
    for (item, by) in walnuts(15).zip([27, 2, 50, 1, 33, 44, 12, 41, 3, 21, 23, 26, 40, 4, 1]) {
        s.run(&format!("CMS.INCRBY k {item} {by}"));
    }
    assert_eq!(dump(&mut s, "k"), rewritten(redis::COUNT_MIN));
}

#[test]
fn a_top_k_sketch_of_redis_goes_on_counting() {
    let mut s = keyspace();
    assert_eq!(restore(&mut s, "k", redis::TOP_K), "OK");
    assert_eq!(s.run("TOPK.COUNT k walnut rocket anchor"), "[30 20 10]");
    assert_eq!(s.run("TOPK.INCRBY k anchor 15"), "[nil]");
    assert_eq!(s.run("TOPK.LIST k WITHCOUNT"), r#"["walnut" 30 "anchor" 25 "rocket" 20]"#);
}

#[test]
fn a_t_digest_of_redis_keeps_its_quantiles() {
    let mut s = keyspace();
    assert_eq!(restore(&mut s, "k", redis::T_DIGEST), "OK");
    for expected in [[86.0, 473.7514792899408, 994.0], [86.29523809523809, 475.34689349112426, 994.0]] {
        let found = numbers(&mut s, "TDIGEST.QUANTILE k", [0.1, 0.5, 0.99]);
        assert!(found.iter().zip(expected).all(|(found, expected)| (found - expected).abs() < 1e-9), "{found:?}");
        s.run("TDIGEST.ADD k 1001");
    }
}
