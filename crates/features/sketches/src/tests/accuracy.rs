//! Each structure keeps its error bound.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

fn share(replies: &[f64]) -> f64 {
    replies.iter().sum::<f64>() / replies.len() as f64
}

/// Item `n` of 1,000 comes `2000 / n` times, interleaved with the others.
fn skewed_stream(salt: u32) -> Vec<u32> {
    let mut stream: Vec<_> = (1..=1000u32).flat_map(|item| (0..2000 / item).map(move |copy| [item, copy])).collect();
    stream.sort_by_key(|pair| structures::murmur::hash32(pair.map(u32::to_le_bytes).as_flattened(), salt));
    stream.into_iter().map(|[item, _]| item).collect()
}

proptest! {
    #![proptest_config(cases(12))]

    #[test]
    fn a_bloom_filter_keeps_its_error_rate_while_it_grows(
        first in 0u64..1 << 40, error in 0.005..0.2, capacity in 300..5000, expansion in 1..4,
    ) {
        let mut s = keyspace();
        s.run(&format!("BF.RESERVE k {error} {capacity} EXPANSION {expansion}"));
        numbers(&mut s, "BF.MADD k", first..first + 4000);
        prop_assert_eq!(share(&numbers(&mut s, "BF.MEXISTS k", first..first + 4000)), 1.0);
        let found = share(&numbers(&mut s, "BF.MEXISTS k", first + 4000..first + 24000));
        prop_assert!(found < error * 1.3 + 0.002, "{found} for {error}");
    }

    #[test]
    fn a_cuckoo_filter_fills_up_and_keeps_its_error_rate(first in 0u64..1 << 40, bucket_size in 2..5) {
        let mut s = keyspace();
        s.run(&format!("CF.RESERVE k {} BUCKETSIZE {bucket_size} EXPANSION 0", 1024 * bucket_size));
        let items = first..first + 600 * bucket_size as u64;
        prop_assert!(share(&numbers(&mut s, "CF.INSERT k ITEMS", items.clone())) > 0.99);
        let found = share(&numbers(&mut s, "CF.MEXISTS k", items.end..items.end + 10000));
        prop_assert!(found < f64::from(2 * bucket_size) / 255.0, "{found}");
    }

    #[test]
    fn a_count_min_sketch_overestimates_within_its_bound(salt: u32) {
        let (mut s, stream) = (keyspace(), skewed_stream(salt));
        s.run("CMS.INITBYPROB k 0.005 0.01");
        numbers(&mut s, "CMS.INCRBY k", stream.iter().flat_map(|item| [item ^ salt, 1]));
        let estimates = numbers(&mut s, "CMS.QUERY k", (1..=1000).map(|item| item ^ salt));
        let excesses: Vec<f64> = estimates.iter().zip(1..).map(|(found, item)| found - f64::from(2000 / item)).collect();
        prop_assert!(excesses.iter().all(|excess| *excess >= 0.0));
        prop_assert!(excesses.iter().filter(|excess| **excess > 0.005 * stream.len() as f64).count() <= 10);
    }

    #[test]
    fn top_k_finds_the_heavy_items_and_never_overcounts(salt: u32) {
        let mut s = keyspace();
        s.run("TOPK.RESERVE k 10 100 5 0.9");
        let items = skewed_stream(salt).into_iter().map(|item| item.to_string());
        s.call(&["TOPK.ADD".into(), "k".into()].into_iter().chain(items).collect::<Vec<String>>());
        let list = numbers(&mut s, "TOPK.LIST k", ["WITHCOUNT"]);
        prop_assert!(list.chunks(2).all(|pair| pair[1] <= 2000.0 / pair[0] && pair[1] > 1600.0 / pair[0]), "{list:?}");
        prop_assert_eq!(numbers(&mut s, "TOPK.QUERY k", 1..=8), [1.0; 8]);
    }

    #[test]
    fn t_digest_quantiles_are_close_and_closest_in_the_tails(exponents in vec(-20.0..20.0f64, 5000)) {
        let (mut s, mut values) = (keyspace(), exponents.iter().map(|exponent| (exponent / 8.0).exp()).collect::<Vec<_>>());
        for (key, half) in ["a", "b"].iter().zip(values.chunks(2500)) {
            s.run(&format!("TDIGEST.CREATE {key}"));
            numbers(&mut s, &format!("TDIGEST.ADD {key}"), half);
        }
        s.run("TDIGEST.MERGE k 2 a b");
        values.sort_by(f64::total_cmp);
        for (quantile, tolerance) in [(0.0, 0.0), (0.001, 0.001), (0.1, 0.015), (0.5, 0.03), (0.99, 0.004)] {
            let value = numbers(&mut s, "TDIGEST.QUANTILE k", [quantile])[0];
            let actual = values.partition_point(|other| *other < value) as f64 / 5000.0;
            prop_assert!((actual - quantile).abs() <= tolerance, "{actual} for {quantile}");
            prop_assert!((numbers(&mut s, "TDIGEST.CDF k", [value])[0] - quantile).abs() <= 0.0002);
        }
    }
}

proptest! {
    #![proptest_config(cases(100))]

    #[test]
    fn a_cuckoo_filter_loses_no_item_through_evictions_deletions_and_compactions(
        bucket_size in 1..4, expansion in 0..3, steps in vec((0..10, 0..400usize), 0..400),
    ) {
        let (mut s, mut model) = (keyspace(), Vec::new());
        s.run(&format!("CF.RESERVE k 16 BUCKETSIZE {bucket_size} EXPANSION {expansion}"));
        for (what, number) in steps {
            if what < 6 || model.is_empty() {
                model.extend((s.run(&format!("CF.ADD k {number}")) == "1").then_some(number));
            } else {
                let item = model.swap_remove(number % model.len());
                prop_assert_eq!(s.run(&format!("CF.DEL k {item}")), "1");
            }
        }
        let mut counts = BTreeMap::new();
        model.iter().for_each(|item| *counts.entry(item).or_insert(0.0) += 1.0);
        for (item, count) in counts {
            prop_assert!(numbers(&mut s, "CF.COUNT k", [item])[0] >= count);
        }
    }

    #[test]
    fn t_digest_estimates_are_monotonic_and_finite_for_any_observations(
        compression in 1..20,
        values in vec(prop_oneof![Just(f64::MAX), Just(f64::MIN), Just(5e-324), Just(-0.0), -1e308..1e307, -9.0..9.0], 1..300),
    ) {
        let mut s = keyspace();
        s.run(&format!("TDIGEST.CREATE k COMPRESSION {compression}"));
        let text = |values: &[f64]| values.iter().map(|value| format!("{value:e}")).collect::<Vec<_>>();
        numbers(&mut s, "TDIGEST.ADD k", text(&values));
        let quantiles = numbers(&mut s, "TDIGEST.QUANTILE k", (0..=50).map(|step| f64::from(step) / 50.0));
        prop_assert!(quantiles.is_sorted() && quantiles.iter().all(|value| value.is_finite()), "{quantiles:?}");
        prop_assert!(values.iter().all(|value| (quantiles[0]..=quantiles[50]).contains(value)));
        let shares = numbers(&mut s, "TDIGEST.CDF k", text(&quantiles));
        prop_assert!(shares.is_sorted() && shares.iter().all(|share| (0.0..=1.0).contains(share)), "{shares:?}");
        prop_assert!(numbers(&mut s, "TDIGEST.TRIMMED_MEAN k", [0.3, 0.4])[0].is_finite());
    }
}

#[test]
fn a_new_heavy_item_takes_over_a_top_k_sketch() {
    let mut s = keyspace();
    s.run("TOPK.RESERVE k 1 1 1 0.9");
    s.run("TOPK.INCRBY k old 30");
    for _ in 0..1000 {
        s.run("TOPK.ADD k new");
    }
    assert_eq!(s.run("TOPK.LIST k"), r#"["new"]"#);
}
