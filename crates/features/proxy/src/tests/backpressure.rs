//! A client that does not read costs bounded memory and delays no other.

use super::rig::Rig;
use crate::stats::Stat;

const MB: usize = 1 << 20;

/// Answers every request on the link with a value of this size, until no more come. Returns how many there were.
fn drain(rig: &mut Rig, link: usize, size: usize, mut observe: impl FnMut(&Rig)) -> usize {
    let reply = format!("${size}|{}", "x".repeat(size));
    let mut total = 0;
    while let count @ 1.. = rig.requests(1).len() {
        for _ in 0..count {
            rig.answer(link, &reply);
            observe(rig);
        }
        total += count;
    }
    total
}

#[test]
fn the_window_starts_small_and_grows_with_small_replies() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &["GET b"; 100]);
    rig.serve(1, &["GET b"; 4], &["$-1"; 4].join("|"));
    rig.expect(1, &["GET b"; 8]);
}

#[test]
fn large_replies_after_small_ones_are_dropped_and_read_again() {
    let mut rig = Rig::cluster(&[]);
    let (client, other) = (rig.client(), rig.client());
    rig.send(client, &["GET b"]);
    let link = rig.expect(1, &["GET b"]);
    rig.answer(link, "$-1");
    rig.send(client, &["GET b"; 60]);
    drain(&mut rig, link, 1, |_| {});
    rig.replies(client);

    rig.set_full(client, true);
    rig.send(client, &["GET b"; 40]);
    drain(&mut rig, link, MB, |rig| assert!(rig.shared.totals.get(Stat::Memory) < 20 * MB as i64));
    // Longer than `failover-wait`, which does not apply.
    rig.pass(60_000);
    rig.send(other, &["GET {b}2"]);
    rig.serve(1, &["GET {b}2"], "$-1");
    assert_eq!(rig.replies(other), "$-1");

    rig.set_full(client, false);
    drain(&mut rig, link, MB, |_| {});
    assert_eq!(rig.replies(client).len(), 40 * (MB + "$1048576||".len()) - 1);
}

#[test]
fn input_is_read_ahead_only_from_a_client_that_does_not_read() {
    let mut rig = Rig::cluster(&[]);
    let client = rig.client();
    rig.send(client, &[&format!("SET b {}", "x".repeat(MB / 2))[..]; 8]);
    assert!(!rig.worker.wants_input(client));
    rig.set_full(client, true);
    let link = rig.expect(1, &[&format!("SET b {}", "x".repeat(MB / 2))[..]; 4]);
    rig.answer(link, "+OK");
    rig.pass(2);
    assert!(rig.worker.wants_input(client));
}
