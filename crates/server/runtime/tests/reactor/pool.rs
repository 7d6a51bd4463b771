//! Several loops on one thread.

use std::io::Write;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use runtime::reactor::{DiskWork, Pool};

use super::{Lines, deal, pair};

struct NoDisk;

impl DiskWork for NoDisk {
    fn is_due(&self) -> bool {
        false
    }
    fn postpone(&self) -> bool {
        false
    }
    fn prepare(&self) -> bool {
        false
    }
    fn run(&self) -> Duration {
        Duration::ZERO
    }
    fn hand_over(&self) {}
}

#[test]
fn a_thread_serves_the_connections_of_all_its_loops_in_the_order_of_arrival() {
    let (executed, lines) = sync_channel(0);
    let pool = Pool::new(Vec::from_fn(3, |_| Lines { executed: Some(executed.clone()), ..Lines::default() }));
    let pool = pool.unwrap();
    let inboxes = pool.inboxes();
    let mut clients = Vec::from_fn(9, |number| {
        let (ours, theirs) = pair();
        deal(&inboxes[number % 3], theirs, "socket");
        ours
    });
    let order = [5, 2, 1, 3, 8, 7, 6, 4];
    let (served, knows_when_alone) = std::thread::scope(|scope| {
        scope.spawn(|| pool.run(0, &NoDisk, || 0).unwrap());
        for client in &mut clients {
            client.write_all(b"ready\n").unwrap();
            lines.recv().unwrap();
        }
        // The second line holds the thread while the others arrive.
        clients[0].write_all(b"one\ntwo\n").unwrap();
        let (_, knows_when_alone) = lines.recv().unwrap();
        order.iter().for_each(|number| clients[*number].write_all(format!("{number}\n").as_bytes()).unwrap());
        let served = Vec::from_iter(
            lines.iter().skip(1).take(order.len()).map(|(line, knows)| (usize::from(line[0] - b'0'), knows)),
        );
        for client in &mut clients[..3] {
            client.write_all(b"over\n").unwrap();
            lines.recv().unwrap();
        }
        (served, knows_when_alone)
    });
    assert_eq!(served, order.map(|number| (number, false)), "any of several sockets may have been closed");
    assert!(knows_when_alone);
}
