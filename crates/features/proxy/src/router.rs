//! A worker's upstream side: its links, and the rules for sending and retrying parts.

mod admit;
mod cursor;
mod links;
mod list_waiters;
mod order;
mod outcome;
mod preload;
mod restore;
mod retry;
mod send;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use self::send::EMPTY_TRANSACTION;
use crate::callees::Callees;
use crate::link::Link;
use crate::pool::Pools;
use crate::shared::Shared;
use crate::slab::{Key, Slab};
use crate::stats::Deltas;
use crate::topology::{NodeIndex, Topology};

/// Buffers up to this size are used again, up to this many.
const SPARE_SIZE: usize = 1024;
const SPARES: usize = 4096;

/// The key positions and flags of a command that only the servers know, from `COMMAND INFO`.
#[derive(Clone, Copy, Debug)]
pub struct Foreign {
    pub first_key: usize,
    pub has_several_keys: bool,
    pub writes: bool,
    pub blocks: bool,
    pub is_admin: bool,
    /// It is another name for a command that goes to all shards.
    pub needs_all_shards: bool,
}

pub struct Router {
    pub shared: Arc<Shared>,
    pub topology: Arc<Topology>,
    pub now: u64,
    /// Increases whenever a slot's requests may take another link than before.
    pub epoch: u64,
    pub links: Slab<Link>,
    pub pools: Pools,
    /// By node: until when no connection is attempted, and why.
    down: Vec<Option<(u64, String)>>,
    /// Links that are to be connected, written to, and closed at the end of the turn.
    pub to_connect: Vec<Key>,
    pub to_write: Vec<Key>,
    pub to_close: Vec<Key>,
    pub stats: Deltas,
    /// Whether the default user needed a password, and when that was seen.
    pub needs_password: Option<(bool, u64)>,
    /// By lower-case name. `None` is a name that the servers do not know either.
    pub foreign: BTreeMap<Vec<u8>, (Option<Foreign>, u64)>,
    pub callees: Callees,
    /// The layouts in `CLUSTERSCAN` cursors, by their node and checksum.
    pub layouts: BTreeMap<(Option<NodeIndex>, u16), Vec<u8>>,
    /// Lets the other threads serve the requests that have arrived earlier.
    pub await_other_threads: Option<Box<dyn Fn()>>,
    spares: Vec<Vec<u8>>,
}

impl Router {
    pub fn new(shared: Arc<Shared>, now: u64) -> Router {
        let topology = shared.topology();
        Router {
            shared,
            down: vec![None; topology.nodes.len()],
            topology,
            now,
            epoch: 0,
            links: Slab::default(),
            pools: Pools::default(),
            to_connect: Vec::new(),
            to_write: Vec::new(),
            to_close: Vec::new(),
            stats: Deltas::default(),
            needs_password: None,
            foreign: BTreeMap::new(),
            callees: Callees::default(),
            layouts: BTreeMap::new(),
            await_other_threads: None,
            spares: Vec::new(),
        }
    }

    /// An empty buffer for a request of `len` bytes and a short reply.
    #[inline]
    pub fn buffer(&mut self, len: usize) -> Vec<u8> {
        let mut buffer = if len < SPARE_SIZE { self.spares.pop().unwrap_or_default() } else { Vec::new() };
        buffer.reserve(len + 96);
        buffer
    }

    #[inline]
    pub fn recycle(&mut self, mut buffer: Vec<u8>) {
        if buffer.capacity() <= SPARE_SIZE && self.spares.len() < SPARES {
            buffer.clear();
            self.spares.push(buffer);
        }
    }

    /// The slot that routes a key. Without a cluster that is always 0.
    #[inline]
    pub fn slot(&self, key: &[u8]) -> u16 {
        if self.topology.is_cluster() { structures::crc16::slot(key) } else { 0 }
    }
}
