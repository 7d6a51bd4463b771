//! The arguments of `redis.call`, encoded as the request that a client would send. The journal stores those bytes.

use resp::{ArgRange, Args};

/// Room for a header with any length, and for the line end after an argument.
const FRAME: usize = 32;

/// The buffers of one request after another.
#[derive(Default)]
pub struct Request {
    /// Longer than the request, so that an argument is written with one check for room.
    bytes: Vec<u8>,
    len: usize,
    ranges: Vec<ArgRange>,
}

impl Request {
    /// Starts a request of `count` arguments.
    #[inline(always)]
    pub fn begin(&mut self, count: usize) {
        self.ranges.clear();
        self.len = 0;
        self.len = put_header(self.room(FRAME), b'*', count);
    }

    /// Appends an argument.
    #[inline(always)]
    pub fn push(&mut self, argument: &[u8]) {
        let before = self.len;
        let room = self.room(argument.len() + FRAME);
        let start = put_header(room, b'$', argument.len());
        let (text, end) = room[start..].split_at_mut(argument.len());
        end[..2].copy_from_slice(b"\r\n");
        text.copy_from_slice(argument);
        self.len = before + start + argument.len() + 2;
        self.ranges.push(ArgRange { start: (before + start) as u32, len: argument.len() as u32 });
    }

    #[inline(always)]
    fn room(&mut self, bytes: usize) -> &mut [u8] {
        let range = self.len..self.len + bytes;
        if range.end > self.bytes.len() {
            self.grow(range.end);
        }
        &mut self.bytes[range]
    }

    #[cold]
    fn grow(&mut self, len: usize) {
        self.bytes.resize(len, 0);
    }

    /// The length of the request so far.
    pub fn size(&self) -> usize {
        self.len
    }

    pub fn capacity(&self) -> usize {
        self.bytes.capacity()
    }

    #[inline]
    pub fn args(&self) -> Args<'_> {
        Args::new(&self.bytes[..self.len], &self.ranges, true)
    }
}

/// Writes `<prefix><n>\r\n`, and returns its length.
#[inline(always)]
fn put_header(room: &mut [u8], prefix: u8, n: usize) -> usize {
    let mut put = |header: &[u8]| {
        room[..header.len()].copy_from_slice(header);
        header.len()
    };
    match n {
        ..10 => put(&[prefix, b'0' + n as u8, b'\r', b'\n']),
        10..100 => put(&[prefix, b'0' + n as u8 / 10, b'0' + n as u8 % 10, b'\r', b'\n']),
        _ => put_long_header(room, prefix, n),
    }
}

#[inline(never)]
fn put_long_header(room: &mut [u8], prefix: u8, n: usize) -> usize {
    let digits = n.ilog10() as usize + 1;
    let mut rest = n;
    for digit in room[1..=digits].iter_mut().rev() {
        (*digit, rest) = (b'0' + (rest % 10) as u8, rest / 10);
    }
    room[0] = prefix;
    room[digits + 1..digits + 3].copy_from_slice(b"\r\n");
    digits + 3
}

#[cfg(test)]
mod tests {
    use resp::OwnedArgs;

    use super::*;

    #[test]
    fn a_request_is_what_a_client_would_send_whatever_the_buffer_held_before() {
        let mut request = Request::default();
        for sizes in [&[0, 9, 10, 99, 100, 999, 1000, 123_456][..], &[1], &[3; 10], &[0; 100], &[2; 1000]] {
            let arguments: Vec<Vec<u8>> = sizes.iter().map(|size| vec![*size as u8; *size]).collect();
            request.begin(arguments.len());
            arguments.iter().for_each(|argument| request.push(argument));
            assert_eq!(request.args().to_owned_args(), OwnedArgs::from_slices(&arguments));
        }
    }
}
