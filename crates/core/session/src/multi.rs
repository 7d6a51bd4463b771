//! `MULTI` and `WATCH`: the queue of an open transaction, and the watched keys.

use std::sync::Arc;

use command::registry::RowId;
use command::row::Flags;
use keyspace::{DbIndex, Key, WatchFlag};
use resp::args::{ArgRange, Args, OwnedArgs, SHARE_MIN};

/// An open transaction.
#[derive(Debug)]
pub struct Multi {
    /// The flags that any of its commands has.
    pub flags: Flags,
    /// The flags that all of them have.
    pub common: Flags,
    /// Whether one of them can change data.
    pub may_write: bool,
    /// Whether one of them can read or change data.
    pub reveals_data: bool,
    /// The database that will be selected when the next command runs.
    pub db: DbIndex,
    /// The hash slot of the first command that has one.
    slot: Option<u16>,
    is_cross_slot: bool,
    /// How many commands were answered `QUEUED`.
    count: usize,
    /// `None` once the transaction is aborted.
    queue: Option<Queue>,
}

/// Requests, one after the other.
#[derive(Debug, Default)]
struct Queue {
    entries: Vec<Entry>,
    bytes: Vec<u8>,
    ranges: Vec<ArgRange>,
    /// Long requests keep their own memory, which their values can share.
    long: Vec<OwnedArgs>,
    long_bytes: usize,
}

/// How much of the queue's bytes and ranges a request takes. Both are 0 for a long one.
#[derive(Debug)]
struct Entry {
    row: RowId,
    bytes: u16,
    ranges: u16,
}

const _: () = assert!(SHARE_MIN <= u16::MAX as usize);

/// The buffer starts with room for a few short requests.
const FIRST_BYTES: usize = 512;
const FIRST_RANGES: usize = 16;

impl Queue {
    fn push(&mut self, row: RowId, args: Args<'_>) {
        match args.raw() {
            None => self.push(row, args.to_owned_args().as_args()),
            Some(raw) if raw.len() >= SHARE_MIN => {
                let args = args.to_owned_args();
                self.long_bytes += args.heap_bytes();
                self.long.push(args);
                self.entries.push(Entry { row, bytes: 0, ranges: 0 });
            }
            Some(raw) => {
                if self.bytes.is_empty() {
                    self.bytes = Vec::with_capacity(FIRST_BYTES.max(raw.len()));
                    self.ranges = Vec::with_capacity(FIRST_RANGES.max(args.len()));
                }
                self.bytes.extend_from_slice(raw);
                self.ranges.extend_from_slice(args.ranges());
                self.entries.push(Entry { row, bytes: raw.len() as u16, ranges: args.len() as u16 });
            }
        }
    }

    fn iter(&self) -> impl Iterator<Item = (RowId, Args<'_>)> {
        let (mut bytes, mut ranges, mut long) = (&self.bytes[..], &self.ranges[..], self.long.iter());
        self.entries.iter().map_while(move |entry| {
            let args = match entry.ranges {
                0 => long.next()?.as_args(),
                count => Args::new(
                    bytes.split_off(..usize::from(entry.bytes))?,
                    ranges.split_off(..usize::from(count))?,
                    true,
                ),
            };
            Some((entry.row, args))
        })
    }
}

impl Multi {
    /// A transaction that is opened while `db` is selected.
    pub fn begin(db: DbIndex) -> Self {
        Multi {
            flags: Flags::NONE,
            common: Flags::ALL.iter().fold(Flags::NONE, |all, (flag, _)| all.union(*flag)),
            may_write: false,
            reveals_data: false,
            db,
            slot: None,
            is_cross_slot: false,
            count: 0,
            queue: Some(Queue::default()),
        }
    }

    /// Queues a command. `slot` is that of its keys in a cluster. An aborted transaction only counts it.
    pub fn push(&mut self, row: RowId, args: Args<'_>, flags: Flags, slot: Option<u16>) {
        self.include(flags, slot);
        self.count += 1;
        if let Some(queue) = &mut self.queue {
            queue.push(row, args);
        }
    }

    /// Makes admission and routing treat the transaction as if it had a command with these flags and this slot.
    #[inline]
    pub fn include(&mut self, flags: Flags, slot: Option<u16>) {
        (self.flags, self.common) = (self.flags.union(flags), self.common.intersection(flags));
        self.slot = self.slot.or(slot);
        self.is_cross_slot |= slot.is_some() && slot != self.slot;
    }

    /// A command was refused, so `EXEC` will answer `EXECABORT`. Frees the queue.
    pub fn abort(&mut self) {
        self.queue = None;
    }

    pub fn is_aborted(&self) -> bool {
        self.queue.is_none()
    }

    /// How many commands were queued.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Those commands, or none if it is aborted.
    pub fn commands(&self) -> impl Iterator<Item = (RowId, Args<'_>)> {
        self.queue.iter().flat_map(Queue::iter)
    }

    /// The hash slot of the first command that has one.
    pub fn slot(&self) -> Option<u16> {
        self.slot
    }

    /// Whether a later command has another.
    pub fn is_cross_slot(&self) -> bool {
        self.is_cross_slot
    }

    /// The size of the queued requests, for `client-query-buffer-limit`.
    pub fn request_bytes(&self) -> usize {
        self.queue.as_ref().map_or(0, |queue| queue.bytes.len() + queue.long_bytes)
    }

    /// The memory of the queue, unused capacity included.
    pub fn memory(&self) -> usize {
        self.queue.as_ref().map_or(0, |queue| {
            queue.entries.capacity() * size_of::<Entry>()
                + queue.bytes.capacity()
                + queue.ranges.capacity() * size_of::<ArgRange>()
                + queue.long.capacity() * size_of::<OwnedArgs>()
                + queue.long_bytes
        })
    }
}

/// The keys that a client watches.
#[derive(Debug, Default)]
pub struct WatchSet {
    /// Raised by any change of one of them.
    pub flag: Arc<WatchFlag>,
    pub keys: Vec<WatchedKey>,
}

/// One of them.
#[derive(Debug)]
pub struct WatchedKey {
    pub db: DbIndex,
    pub name: Box<[u8]>,
    pub hash: u64,
    /// It had an expiry at `WATCH`. Any other key can only expire after a change, which raises the flag.
    pub may_expire: bool,
}

impl WatchedKey {
    /// Its name and hash.
    pub fn key(&self) -> Key<'_> {
        Key::hashed(&self.name, self.hash)
    }
}
