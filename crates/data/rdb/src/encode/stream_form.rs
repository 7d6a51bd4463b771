//! How a stream is written. The layout stands on the page of `decode/build/stream.rs`.
//!
//! Blocks become the peers' listpacks here, entry by entry. So a long stream takes its time, and is given away in pieces
//! while it is written: see [`Form::stream`].

use structures::listpack::Writer;
use value::stream::{Group, Node, Producers};
use value::{Stream, StreamId};

use super::{Form, Pieces, length};
use crate::{Kind, Version};

/// The flag of an entry that has the fields of its node.
const SAME_FIELDS: i64 = 2;

impl Form {
    /// The oldest type that holds all of a stream, or the newest that the reader understands.
    pub(super) fn stream_kind(self, stream: &Stream) -> Kind {
        match self.version {
            version if version.is_redis_since(Version::REDIS_8_8) && stream.has_nobody() => Kind::STREAM_5,
            version if version.is_redis_since(Version::REDIS_8_6) && stream.producers.is_some() => Kind::STREAM_4,
            version if version >= Version::ACTIVE_TIMES => Kind::STREAM_3,
            _ => Kind::STREAM_2,
        }
    }

    /// Appends what stands in front of a record that has no room for it.
    pub(super) fn note(self, out: &mut Vec<u8>, kind: Kind, stream: &Stream) {
        if kind < Kind::STREAM_4
            && let Some(producers) = &stream.producers
        {
            crate::producers::write(self, out, producers);
        }
    }

    /// Appends a stream, in pieces.
    pub(super) async fn stream(self, out: &mut Vec<u8>, kind: Kind, stream: &Stream, pieces: &Pieces) {
        let log = &stream.log;
        let mut pack = Writer::default();
        length(out, log.blocks() as u64);
        for node in log.nodes() {
            Self::plain(out, &node.base().to_bytes());
            self.long_blob(out, packed(&mut pack, &node), pieces).await;
        }
        length(out, log.len() as u64);
        for part in [log.last_id, log.first_id(), log.max_deleted] {
            id(out, part);
        }
        length(out, log.added);
        length(out, stream.groups.len() as u64);
        for (name, group) in &stream.groups {
            self.group(out, kind, name, group, pieces).await;
        }
        if kind >= Kind::STREAM_4 {
            self.producers(out, stream.producers.as_deref().unwrap_or(&Producers::default()), pieces).await;
        }
    }

    async fn producers(self, out: &mut Vec<u8>, producers: &Producers, pieces: &Pieces) {
        for number in [producers.duration.into(), producers.most.into(), producers.len() as u64] {
            length(out, number);
        }
        for (producer, messages) in producers.iter() {
            self.text(out, producer);
            length(out, messages.len() as u64);
            for (name, entry) in messages {
                self.text(out, name);
                id(out, entry);
            }
            pieces.offer(out).await;
        }
        length(out, producers.added);
        length(out, producers.duplicates);
    }

    async fn group(self, out: &mut Vec<u8>, kind: Kind, name: &[u8], group: &Group, pieces: &Pieces) {
        self.text(out, name);
        id(out, group.last_id);
        // What is not known is -1.
        length(out, group.entries_read.unwrap_or(u64::MAX));
        length(out, group.pending_count() as u64);
        for pending in group.pending_from(StreamId::MIN) {
            out.extend_from_slice(&pending.id.to_bytes());
            out.extend_from_slice(&pending.time.to_le_bytes());
            length(out, pending.count);
            pieces.offer(out).await;
        }
        let consumers: Vec<_> =
            group.consumers().filter(|(_, consumer)| kind < Kind::STREAM_5 || !consumer.is_nobody()).collect();
        length(out, consumers.len() as u64);
        for (_, consumer) in consumers {
            self.text(out, consumer.name());
            out.extend_from_slice(&consumer.seen.to_le_bytes());
            if kind >= Kind::STREAM_3 {
                out.extend_from_slice(&consumer.active.to_le_bytes());
            }
            length(out, consumer.pending() as u64);
            for owned in consumer.owned_from(StreamId::MIN) {
                out.extend_from_slice(&owned.to_bytes());
                pieces.offer(out).await;
            }
        }
        if kind >= Kind::STREAM_5 {
            let given_back = group.given_back_in_order();
            length(out, given_back.len() as u64);
            given_back.iter().for_each(|pending| out.extend_from_slice(&pending.id.to_bytes()));
        }
        pieces.offer(out).await;
    }
}

fn id(out: &mut Vec<u8>, id: StreamId) {
    length(out, id.ms);
    length(out, id.seq);
}

/// A node as the peers have it in memory.
fn packed<'w>(pack: &'w mut Writer, node: &Node<'_>) -> &'w [u8] {
    pack.clear();
    let fields = node.names().count() as i64;
    for head in [node.len() as i64, 0, fields] {
        pack.push(head);
    }
    node.names().for_each(|name| pack.push(name));
    pack.push(0);
    for entry in node.entries() {
        let count = entry.len as i64;
        let shares = entry.shares_names();
        pack.push(if shares { SAME_FIELDS } else { 0 });
        pack.push(entry.id.ms.wrapping_sub(node.base().ms).cast_signed());
        pack.push(entry.id.seq.wrapping_sub(node.base().seq).cast_signed());
        if !shares {
            pack.push(count);
        }
        entry.texts().for_each(|text| pack.push(text));
        pack.push(if shares { 3 + count } else { 4 + 2 * count });
    }
    pack.finish()
}
