//! Bounds the memory of the empty buffers that clients keep for their next request. It counts for no limit, and there may be very many
//! idle clients.

use resp::args::ArgRange;
use session::Client;

/// What all clients of one event loop may keep. Further ones allocate their buffers again for each request.
const MOST: usize = 2 << 20;

/// The sum of [`Client::spare`] over the clients of one event loop.
#[derive(Default)]
pub(super) struct SpareBuffers(usize);

impl SpareBuffers {
    /// Counts the empty buffers of a client, or frees them if that would be too much.
    #[inline]
    pub fn limit(&mut self, client: &mut Client) {
        let input = if client.owns_input && client.input.is_empty() { client.input.capacity() } else { 0 };
        let ranges = if client.ranges.is_empty() { client.ranges.capacity() * size_of::<ArgRange>() } else { 0 };
        let output = client.out.bytes.spare();
        self.forget(client);
        if self.0 + input + ranges + output <= MOST {
            client.spare = input + ranges + output;
            self.0 += client.spare;
            return;
        }
        if input > 0 {
            client.input = Vec::new();
        }
        if ranges > 0 {
            client.ranges = Vec::new();
        }
        if output > 0 {
            client.out.bytes = Default::default();
        }
    }

    /// The client is closed.
    #[inline]
    pub fn forget(&mut self, client: &mut Client) {
        self.0 -= std::mem::take(&mut client.spare);
    }
}
