//! A second client for a job, which reads the length of the list that was written last.
//!
//! It has connections of its own. So it stays with a replaced primary for as long as that answers, while the writer has moved on.

use std::collections::HashSet;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use super::ledger::Read;
use super::{Client, Failure, Record, lock};
use crate::Reply;

/// The least pause between two reads.
const PAUSE: Duration = Duration::from_millis(5);

pub(super) fn send_reads(record: &Mutex<Record>, stopped: &Receiver<()>) {
    let (job, mut client) = {
        let record = lock(record);
        (record.job.clone(), Client::new(record.endpoint.clone()))
    };
    // Replicas may be stale, so a read counts only if its server was a primary both before and after it.
    let mut primaries = HashSet::new();
    let mut pause = Duration::ZERO;
    while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
        let finished = {
            let record = lock(record);
            client.reconfigure(&record.endpoint);
            record.ledger.finished()
        };
        let list = finished.saturating_sub(1) % job.keys.len();
        let key = &job.keys[list];
        pause = job.pause.max(PAUSE);
        match client.send(key, &[format!("LLEN {key}")]).remove(0) {
            Ok(Reply::Integer(length)) if client.is_at_primary() => {
                if !primaries.insert(client.answered) {
                    lock(record).ledger.record_read(Read { finished, list, length });
                }
            }
            result => {
                primaries.clear();
                pause = job.backoff;
                lock(record).failures.extend(result.err().filter(|it| matches!(it, Failure::Unexpected(_))));
            }
        }
    }
}
