//! The measurement behind `sim --scale`, at a size that takes a moment.

#[test]
fn a_cluster_recovers_from_the_loss_of_a_third_of_its_primaries_within_two_node_timeouts() {
    let measurement = sim::scale::measure(18, 1000, &[33], 1);
    assert!(measurement.recoveries[0].time.is_some_and(|micros| micros < 2_000_000), "{measurement}");
}
