//! Tests of the journal.

use super::*;
use crate::operation::Kind;

fn id(byte: u8) -> ReplId {
    ReplId::from_entropy([byte; 20])
}

fn awake(backlog_size: u64) -> Arc<Journal> {
    let journal = Journal::new(History::new(id(0)), ReplOffset(100), backlog_size);
    journal.wake(id(1));
    Arc::new(journal)
}

#[test]
fn only_offsets_before_the_last_message_may_have_messages() {
    let journal = awake(1 << 20);
    let (before, _) = raw(&journal, b"write");
    assert!(!journal.may_have_messages(before));
    let mut message = Operation::new();
    message.command(DbIndex(0), Kind::StreamOnly, &[b"PUBLISH", b"news", b"hello"], None);
    let (start, end) = journal.append(&message);
    journal.append_parsed(&Bytes::from_static(b"write"), &[(5, None)], false);
    assert_eq!([before, start, end].map(|at| journal.may_have_messages(at)), [true, true, false]);
    journal.append_verbatim(&Bytes::from_static(b"unknown"), &[(7, None)]);
    assert!(journal.may_have_messages(end));
}

fn raw(journal: &Journal, bytes: &[u8]) -> (ReplOffset, ReplOffset) {
    let mut operation = Operation::new();
    operation.raw(None, Kind::Command, bytes);
    journal.append(&operation)
}

fn fill(journal: &Journal) {
    for _ in 0..1000 {
        raw(journal, &[7; 1000]);
    }
}

#[test]
fn a_sleeping_journal_keeps_nothing_and_wakes_under_a_new_name() {
    let journal = Journal::new(History::new(id(0)), ReplOffset(100), 1 << 20);
    assert_eq!(raw(&journal, b"lost"), (ReplOffset(100), ReplOffset(100)));
    assert!(!journal.can_continue(&id(0), ReplOffset(100)));
    assert_eq!(journal.backlog(), None);
    journal.wake(id(1));
    assert_eq!(journal.history(), History::new(id(1)));
    assert_eq!(raw(&journal, b"kept"), (ReplOffset(100), ReplOffset(104)));
    assert!(!journal.can_continue(&id(0), ReplOffset(100)));
    assert!(journal.can_continue(&id(1), ReplOffset(100)));
    let journal = Arc::new(journal);
    let hold = journal.hold(ReplOffset(100)).unwrap();
    assert!(!journal.sleep(), "somebody needs the bytes");
    drop(hold);
    assert!(journal.sleep());
    assert!(journal.read(ReplOffset(104), 9).is_err());
    assert_eq!(journal.end(), ReplOffset(104));
}

#[test]
fn a_local_hold_keeps_the_journal_awake_without_a_backlog() {
    let journal = Arc::new(Journal::new(History::new(id(0)), ReplOffset(100), 1 << 20));
    let hold = journal.hold_locally();
    fill(&journal);
    assert_eq!((journal.backlog(), journal.can_continue(&id(0), journal.end())), (None, false));
    assert_eq!(journal.read(ReplOffset(100), usize::MAX).unwrap().end, ReplOffset(1_000_100));
    journal.wake(id(1));
    assert_eq!(journal.backlog().unwrap().start, ReplOffset(1_000_100));
    assert!(journal.sleep() && journal.is_awake() && !journal.has_backlog());
    hold.advance(journal.end());
    assert!(journal.read(ReplOffset(900_000), 1).is_err(), "what is written is freed");
    drop(hold);
    assert!(journal.sleep() && !journal.is_awake());
}

/// A long value that notes, when it is freed, how much memory the journal says that it has.
struct Witness(Vec<u8>, Arc<Journal>, Arc<AtomicU64>);

impl AsRef<[u8]> for Witness {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        self.2.store(self.1.backlog().unwrap().memory, Ordering::Relaxed);
    }
}

#[test]
fn what_is_trimmed_counts_until_it_is_free() {
    let (journal, told) = (awake(1000), Arc::new(AtomicU64::new(0)));
    let hold = journal.hold(journal.end()).unwrap();
    let value = Bytes::from_owner(Witness(vec![0; SHARE_MIN], journal.clone(), told.clone()));
    journal.append_verbatim(&value, &[(SHARE_MIN, None)]);
    drop(value);
    fill(&journal);
    drop(hold);
    assert!(told.load(Ordering::Relaxed) > 1_000_000);
    assert!(journal.backlog().unwrap().memory < 100_000);
}

#[test]
fn what_is_trimmed_counts_while_its_allocation_is_in_use() {
    let journal = awake(1);
    for _ in 0..3 {
        // A reader makes a block of it.
        let (start, _) = raw(&journal, &[7; 5000]);
        journal.read(start, 5000).unwrap();
    }
    let backlog = journal.backlog().unwrap();
    assert!(backlog.histlen() < 15_000 && backlog.memory >= block_size(1) as u64, "{backlog:?}");
}

#[test]
fn a_promoted_replica_continues_its_old_history() {
    let journal = awake(1 << 20);
    raw(&journal, b"shared");
    journal.change_id(id(2));
    raw(&journal, b"own");
    assert!(journal.can_continue(&id(1), ReplOffset(106)));
    assert!(!journal.can_continue(&id(1), ReplOffset(107)), "the old primary may have written something else");
    assert!(journal.can_continue(&id(2), ReplOffset(109)));
    assert!(!journal.can_continue(&id(2), ReplOffset(110)), "nobody can be ahead");
    assert!(!journal.can_continue(&id(2), ReplOffset(99)), "memory begins later");
}

#[test]
fn a_promotion_selects_the_database_again() {
    let journal = awake(1 << 20);
    let bytes = Bytes::from_static(b"PINGSETGET");
    journal.append_verbatim(&bytes, &[(4, None), (7, Some(DbIndex(3))), (10, Some(DbIndex(3)))]);
    assert_eq!(journal.stream_db(), Some(DbIndex(3)));
    assert_eq!(journal.boundary_at_or_before(ReplOffset(106)), Some(Boundary { at: ReplOffset(104), db: None }));
    journal.change_id(id(2));
    let mut operation = Operation::new();
    operation.raw(Some(DbIndex(3)), Kind::Command, b"DEL");
    let (start, end) = journal.append(&operation);
    assert_eq!(end.0 - start.0, 23 + 3);
}

#[test]
fn memory_is_bounded_and_holds_are_kept() {
    let journal = awake(64 * 1024);
    fill(&journal);
    let backlog = journal.backlog().unwrap();
    assert!((64 * 1024..=64 * 1024 + 16 * 1024).contains(&backlog.histlen()), "{backlog:?}");
    assert!(backlog.memory < 3 * 64 * 1024, "{backlog:?}");
    assert_eq!(journal.read(ReplOffset(100), 10), Err(ReadError::Behind { start: backlog.start }));
    assert!(journal.hold(ReplOffset(100)).is_none());

    let hold = journal.hold(backlog.end).unwrap();
    fill(&journal);
    assert_eq!(journal.read(backlog.end, usize::MAX).unwrap().end, journal.end());
    hold.advance(ReplOffset(backlog.end.0 + 500_000));
    assert!(journal.backlog().unwrap().histlen() < 520_000, "the first half is free");
    drop(hold);
    assert!(journal.backlog().unwrap().histlen() <= 80 * 1024);
    journal.set_backlog_size(20_000);
    assert!(journal.backlog().unwrap().histlen() <= 40_000);
}

#[test]
fn a_restart_takes_the_place_of_everything() {
    struct Count(std::sync::atomic::AtomicU64);
    impl Reached for Count {
        fn reached(&self, _: u64) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }
    let journal = awake(1 << 20);
    raw(&journal, b"old");
    let count = Arc::new(Count(Default::default()));
    journal.appended.wait(ReplOffset(200), count.clone(), 0).unwrap();
    let hold = journal.hold(ReplOffset(100)).unwrap();
    journal.restart(History::new(id(9)), ReplOffset(50), Some(DbIndex(2)));
    assert_eq!((journal.end(), journal.stream_db()), (ReplOffset(50), Some(DbIndex(2))));
    assert_eq!(count.0.load(Ordering::Relaxed), 1);
    assert!(!hold.advance(ReplOffset(70)));
    drop(hold);
    assert!(journal.can_continue(&id(9), ReplOffset(50)));
    assert_eq!(
        journal.boundary_at_or_before(ReplOffset(60)),
        Some(Boundary { at: ReplOffset(50), db: Some(DbIndex(2)) })
    );
}

/// Several threads append, one reads on as it is told of new bytes: operations stay whole and are in one order for all.
#[test]
fn a_reader_follows_many_appenders() {
    struct Unpark(std::thread::Thread);
    impl Reached for Unpark {
        fn reached(&self, _: u64) {
            self.0.unpark();
        }
    }
    const UNITS: u16 = 3000;
    let journal = awake(64 * 1024);
    let hold = journal.hold(ReplOffset(100)).unwrap();
    let read = std::thread::scope(|scope| {
        for thread in 0..3u16 {
            let journal = &journal;
            scope.spawn(move || {
                for round in 0..UNITS {
                    let text = format!("{thread}:{round};").repeat(1 + usize::from(round % 40));
                    let mut operation = Operation::new();
                    operation.raw(None, Kind::Command, text.as_bytes());
                    let (start, end) = journal.append(&operation);
                    assert_eq!(end.0 - start.0, text.len() as u64);
                    assert!(journal.end() >= end);
                }
            });
        }
        let (mut reader, mut bytes) = (Reader { at: ReplOffset(100) }, Vec::new());
        let me = Arc::new(Unpark(std::thread::current()));
        let total: usize = (0..3).map(|thread| length_of(thread, UNITS)).sum();
        while bytes.len() < total {
            let chunk = reader.next(&journal, 10_000).unwrap();
            chunk.pieces.iter().for_each(|piece| bytes.extend_from_slice(piece));
            hold.advance(reader.at);
            if chunk.pieces.is_empty() && journal.appended.wait(ReplOffset(reader.at.0 + 1), me.clone(), 0).is_some() {
                std::thread::park();
            }
        }
        bytes
    });
    let mut next = [0; 3];
    let mut rest = &read[..];
    while !rest.is_empty() {
        let thread = usize::from(rest[0] - b'0');
        let round = next[thread];
        let text = format!("{thread}:{round};").repeat(1 + round % 40);
        assert!(rest.starts_with(text.as_bytes()), "unit {round} of thread {thread} is whole and in order");
        rest = &rest[text.len()..];
        next[thread] += 1;
    }
    assert_eq!(next, [usize::from(UNITS); 3]);
}

fn length_of(thread: u16, operations: u16) -> usize {
    (0..operations).map(|round| format!("{thread}:{round};").len() * (1 + usize::from(round % 40))).sum()
}
