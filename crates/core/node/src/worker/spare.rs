//! Bounds the memory of the empty buffers that clients keep for their next request. It counts for no limit, and there may be very many
//! idle clients.

use resp::args::ArgRange;
use session::Client;
use structures::hint::cold_path;

/// What all clients of one event loop may keep. Further ones allocate their buffers again for each request.
const MOST: usize = 2 << 20;

/// The empty buffers of the clients of one event loop.
#[derive(Default)]
pub(super) struct SpareBuffers {
    /// The sum of [`session::CountedMemory::spare`].
    bytes: usize,
    /// A client has had to give up its buffers. Freeing all of them now and then leaves the room to those that are active.
    pub is_full: bool,
}

impl SpareBuffers {
    /// Counts the empty buffers of a client, or frees them if that would be too much.
    #[inline]
    pub fn limit(&mut self, client: &mut Client) {
        let bytes = sizes(client).iter().sum();
        self.forget(client);
        if self.bytes + bytes <= MOST {
            client.memory.spare = bytes;
            self.bytes += bytes;
        } else {
            self.is_full = true;
            cold_path();
            self.free(client);
        }
    }

    /// Frees the empty buffers of a client.
    pub fn free(&mut self, client: &mut Client) {
        self.forget(client);
        let [input, ranges, output] = sizes(client);
        if input > 0 {
            *client.input = Vec::new();
        }
        if ranges > 0 {
            client.input.ranges = Vec::new();
        }
        if output > 0 {
            client.out.bytes = Default::default();
        }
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
