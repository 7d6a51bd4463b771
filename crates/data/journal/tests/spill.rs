//! A reader that falls behind the backlog, with a `Vec` in place of the spiller's files.

use std::sync::Arc;

use bytes::Bytes;
use journal::{History, Hold, Journal, Reached, ReadError, ReplId, ReplOffset};

const BACKLOG: u64 = 16 * 1024;

struct Ignore;

impl Reached for Ignore {
    fn reached(&self, _: u64) {}
}

/// Restarts the journal with a reader at offset 0, and appends many times the backlog. Returns the hold and those bytes.
fn fall_behind(journal: &Arc<Journal>) -> (Hold, Vec<u8>) {
    journal.restart(History::new(ReplId::from_entropy([1; 20])), ReplOffset(0), None);
    let hold = journal.hold_spillable(ReplOffset(0)).unwrap();
    let stream = Vec::from_iter((0..50_000u32).flat_map(u32::to_le_bytes));
    for part in stream.chunks(1000) {
        journal.append_verbatim(&Bytes::copy_from_slice(part), &[(part.len(), None)]);
    }
    (hold, stream)
}

fn journal() -> Arc<Journal> {
    Arc::new(Journal::new(History::new(ReplId::NONE), ReplOffset(0), BACKLOG))
}

#[test]
fn a_slow_reader_gets_the_whole_stream_and_pins_no_memory() {
    let journal = journal();
    let (hold, stream) = fall_behind(&journal);
    let work = journal.spill_work(0, u64::MAX);
    let disk = work.write.expect("the reader is behind the backlog").pieces.concat();
    journal.spill_written(work.generation, 0..disk.len() as u64);
    assert!(journal.backlog().unwrap().memory < 4 * BACKLOG);

    let (waiter, mut read): (Arc<dyn Reached>, _) = (Arc::new(Ignore), Vec::new());
    while read.len() < stream.len() {
        let next = || hold.read(ReplOffset(read.len() as u64), 10_000, &waiter);
        let mut chunk = next();
        if chunk == Err(ReadError::OnDisk) {
            for (reader, range) in journal.spill_work(0, 0).reads {
                let bytes = Bytes::copy_from_slice(&disk[range.start as usize..range.end as usize]);
                journal.spill_read(reader, range.start, bytes);
            }
            chunk = next();
        }
        read.extend(chunk.expect("the spiller has done its reads").pieces.concat());
    }
    assert!(read == stream);
}

#[test]
fn a_hold_or_a_write_from_before_a_restart_frees_nothing_after_it() {
    let journal = journal();
    let (old_hold, _) = fall_behind(&journal);
    let old_work = journal.spill_work(0, u64::MAX);
    let (_hold, stream) = fall_behind(&journal);
    journal.spill_written(old_work.generation, 0..old_work.write.unwrap().end.0);
    drop(old_hold);
    assert!(journal.read(ReplOffset(0), usize::MAX).is_ok_and(|chunk| chunk.pieces.concat() == stream));
}
