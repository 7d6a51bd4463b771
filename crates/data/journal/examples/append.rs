//! The serial time of the journal, for `benches/serial.py`: nanoseconds per write, for so many writes per append.
//!
//! Two threads append in strict alternation, so each append finds the journal's cache lines on the other core.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use journal::{DbIndex, History, Journal, Kind, Operation, ReplId, ReplOffset};

const APPENDS: u64 = 400_000;

fn main() {
    let writes: u64 = std::env::args().nth(1).and_then(|text| text.parse().ok()).expect("the number of writes");
    let id = ReplId::from_entropy([1; 20]);
    let (journal, turn) = (Journal::new(History::new(id), ReplOffset(0), 10 << 20), AtomicU64::new(0));
    journal.wake(id);
    let append = |first: u64| {
        let mut operation = Operation::new();
        for _ in 0..writes {
            operation.seal();
            operation.command(DbIndex(0), Kind::Command, &[b"SET", b"key:000000123456", &[b'x'; 64]], None);
        }
        for own in (first..APPENDS).step_by(2) {
            while turn.load(Ordering::Acquire) != own {
                std::hint::spin_loop();
            }
            journal.append(&operation);
            turn.store(own + 1, Ordering::Release);
        }
    };
    let began = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| append(1));
        append(0);
    });
    println!("{:.1}", began.elapsed().as_secs_f64() * 1e9 / (APPENDS * writes) as f64);
}
