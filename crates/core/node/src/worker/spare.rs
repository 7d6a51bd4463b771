//! Bounds the memory of the empty buffers that clients keep for their next request. It counts for no limit, and there may be very many
//! idle clients.

use std::sync::atomic::Ordering;

use keyspace::UnixMillis;
use resp::args::ArgRange;
use session::Client;
use structures::hint::cold_path;

/// What all clients of one event loop may keep. Further ones allocate their buffers again for each request.
const MOST: usize = 2 << 20;

/// Up to this much is never freed, so an event loop with few clients needs no periodic check.
const UNCHECKED: usize = 16 << 10;

/// A client loses its buffers when it has been idle for this long. While any client has one, the check runs at least this often.
pub(super) const IDLE_MS: i64 = 2000;

/// The empty buffers of the clients of one event loop.
pub(super) struct SpareBuffers {
    /// The sum of [`session::CountedMemory::spare`].
    bytes: usize,
    /// [`MOST`] while the periodic check runs for the buffers, and otherwise [`UNCHECKED`].
    room: usize,
    /// A client has had to give up its buffers. Freeing all of them now and then leaves the room to those that are active.
    is_full: bool,
    /// The check should run soon.
    pub wants_check: bool,
}

impl SpareBuffers {
    pub fn new() -> Self {
        SpareBuffers { bytes: 0, room: UNCHECKED, is_full: false, wants_check: false }
    }

    /// Counts the empty buffers of a client, or frees them if that would be too much.
    #[inline]
    pub fn limit(&mut self, client: &mut Client) {
        let bytes = sizes(client).iter().sum();
        self.forget(client);
        if self.bytes + bytes > self.room {
            cold_path();
            (self.room, self.wants_check) = (MOST, true);
            if self.bytes + bytes > MOST {
                self.is_full = true;
                return self.free(client);
            }
        }
        client.memory.spare = bytes;
        self.bytes += bytes;
    }

    /// Frees the buffers of idle clients, or of all if the room was used up. Returns whether it has to run again.
    pub fn check<'c>(&mut self, clients: impl Iterator<Item = &'c mut Box<Client>>, now: UnixMillis) -> bool {
        if self.room == UNCHECKED {
            return false;
        }
        for client in clients {
            if self.is_full || now.0 - client.info.last_seen.load(Ordering::Relaxed) >= IDLE_MS {
                self.free(client);
            }
        }
        (self.is_full, self.wants_check) = (false, false);
        if self.bytes == 0 {
            self.room = UNCHECKED;
        }
        self.bytes > 0
    }

    /// Frees the empty buffers of a client.
    fn free(&mut self, client: &mut Client) {
        self.forget(client);
        let [input, ranges, _] = sizes(client);
        if input > 0 {
            *client.input = Vec::new();
        }
        if ranges > 0 {
            client.input.ranges = Vec::new();
        }
        if client.out.is_empty() {
            client.out.bytes = Default::default();
        }
        client.replies.shrink();
    }

    /// The client is closed.
    #[inline]
    pub fn forget(&mut self, client: &mut Client) {
        self.bytes -= std::mem::take(&mut client.memory.spare);
    }
}

#[inline]
fn sizes(client: &Client) -> [usize; 3] {
    let input = if client.input.is_owned() && client.input.is_empty() { client.input.capacity() } else { 0 };
    let ranges =
        if client.input.ranges.is_empty() { client.input.ranges.capacity() * size_of::<ArgRange>() } else { 0 };
    [input, ranges, client.out.bytes.spare()]
}
