//! The open cursors of `FT.AGGREGATE`. Each holds the matches, or the finished rows, that it has yet to return.

use std::collections::BTreeMap;

use cluster::NodeId;
use parking_lot::Mutex;
use search::engine::Answer;

pub struct Cursor {
    pub index: Vec<u8>,
    pub answer: Answer,
    /// Rows per read.
    pub count: usize,
    pub max_idle_ms: u64,
}

struct Open {
    cursor: Cursor,
    deadline_ms: u64,
    memory: usize,
}

#[derive(Default)]
pub struct Cursors(Mutex<BTreeMap<u64, Open>>);

/// The upper half of the IDs of a node's cursors. IDs stay below 2^53, for clients that read them as doubles.
fn tag(node: &NodeId) -> u64 {
    structures::crc64::crc64(0, node.to_string().as_bytes()) >> 43
}

/// Whether this node of a cluster may have opened the cursor.
pub fn may_belong_to(id: u64, node: &NodeId) -> bool {
    id >> 32 == tag(node)
}

impl Cursors {
    /// An unused ID.
    pub fn new_id(&self, node: Option<&NodeId>, random: impl Fn() -> u64) -> u64 {
        loop {
            let id = node.map_or(0, tag) << 32 | random() >> 33 | 1;
            if !self.0.lock().contains_key(&id) {
                return id;
            }
        }
    }

    pub fn put(&self, id: u64, cursor: Cursor, now_ms: u64) {
        let open = Open { deadline_ms: now_ms + cursor.max_idle_ms, memory: cursor.answer.memory(), cursor };
        self.0.lock().insert(id, open);
    }

    pub fn take(&self, id: u64, index: &[u8]) -> Option<Cursor> {
        let mut all = self.0.lock();
        all.get(&id).filter(|open| open.cursor.index == index)?;
        all.remove(&id).map(|open| open.cursor)
    }

    /// How many one index has, or all.
    pub fn count(&self, index: Option<&[u8]>) -> usize {
        self.0.lock().values().filter(|open| index.is_none_or(|index| open.cursor.index == index)).count()
    }

    pub fn memory(&self) -> usize {
        self.0.lock().values().map(|open| open.memory).sum()
    }

    pub fn close_idle(&self, now_ms: u64) {
        self.0.lock().retain(|_, open| open.deadline_ms > now_ms);
    }

    pub fn close_all(&self, index: &[u8]) {
        self.0.lock().retain(|_, open| open.cursor.index != index);
    }
}
