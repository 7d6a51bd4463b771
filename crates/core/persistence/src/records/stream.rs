//! The commands that make a stream.
//!
//! ```text
//!   XADD key id field value …                                           each entry
//!   XSETID key last ENTRIESADDED n MAXDELETEDID id                      what is remembered of those that are gone
//!   XACK key <producer and name> id                                     what producers have sent lately, if any gives names
//!   XGROUP CREATE key group last ENTRIESREAD n                          each group, and for each of its consumers:
//!     XCLAIM key group consumer 0 id TIME t RETRYCOUNT n JUSTID FORCE   each delivery that was not acknowledged
//!     XGROUP CREATECONSUMER key group consumer                          if there is none
//! ```
//!
//! As in Redis, XCLAIM cannot make a deleted entry pending. A stream with such pending entries is written as one `RESTORE`.

use rdb::encode::Pieces;
use resp::encode;
use structures::number;
use value::stream::{Consumer, Group, Told};
use value::{Stream, StreamId};

/// Half of the default `proto-max-bulk-len`.
pub(super) const LARGEST_PAYLOAD: usize = 256 << 20;

pub(super) fn has_pending_without_entry(stream: &Stream) -> bool {
    let mut pending = stream.groups.values().flat_map(|group| group.pending_from(StreamId::MIN));
    pending.any(|pending| stream.log.get(pending.id).is_none())
}

/// Appends them, in pieces.
pub(super) async fn commands(out: &mut Vec<u8>, key: &[u8], stream: &Stream, pieces: &Pieces) {
    let log = &stream.log;
    for entry in log.iter() {
        encode::begin(out, 3 + 2 * entry.len);
        [&b"XADD"[..], key, &entry.id.text()].into_iter().for_each(|word| encode::arg(out, word));
        for (name, value) in entry.pairs() {
            encode::arg(out, &name.text());
            encode::arg(out, &value.text());
        }
        pieces.offer(out).await;
    }
    if log.is_empty() {
        // No other command makes a stream without entries.
        encode::command(out, &[&b"XADD"[..], key, b"MAXLEN", b"0", b"0-1", b"x", b"y"]);
    }
    let (last_id, deleted, added) = (log.last_id.text(), log.max_deleted.text(), number::unsigned(log.added));
    encode::command(out, &[&b"XSETID"[..], key, &last_id, b"ENTRIESADDED", &added, b"MAXDELETEDID", &deleted]);
    if let Some(producers) = &stream.producers {
        let limits = StreamId::new(producers.duration.into(), producers.most.into());
        encode::command(out, &[&b"XACK"[..], key, &Told::Limits.text(), &limits.text()]);
        for (producer, messages) in producers.iter() {
            for (name, id) in messages {
                encode::command(out, &[&b"XACK"[..], key, &Told::Message(producer, name).text(), &id.text()]);
            }
            pieces.offer(out).await;
        }
    }
    for (name, group) in &stream.groups {
        let read = group.entries_read.map_or(number::int(-1), number::unsigned);
        let last_id = group.last_id.text();
        encode::command(out, &[&b"XGROUP"[..], b"CREATE", key, name, &last_id, b"ENTRIESREAD", &read]);
        for (_, member) in group.consumers() {
            consumer(out, key, (name, group), member, pieces).await;
        }
    }
}

async fn consumer(out: &mut Vec<u8>, key: &[u8], (name, group): (&[u8], &Group), consumer: &Consumer, pieces: &Pieces) {
    if consumer.pending() == 0 && !consumer.is_nobody() {
        encode::command(out, &[&b"XGROUP"[..], b"CREATECONSUMER", key, name, consumer.name()]);
    }
    for id in consumer.owned_from(StreamId::MIN) {
        let Some(pending) = group.pending(id) else { continue };
        let (id, time, count) = (pending.id.text(), number::int(pending.time), number::unsigned(pending.count));
        let head = [&b"XCLAIM"[..], key, name, consumer.name(), b"0", &id];
        let times = [&b"TIME"[..], &time, b"RETRYCOUNT", &count, b"JUSTID", b"FORCE"];
        encode::begin(out, head.len() + times.len());
        head.into_iter().chain(times).for_each(|word| encode::arg(out, word));
        pieces.offer(out).await;
    }
    pieces.offer(out).await;
}
