//! Requests as bytes: what a client sends and what the journal holds.
//!
//! A request is `*<count>\r\n` followed by `$<length>\r\n<bytes>\r\n` for each argument. Either all
//! at once ([`command`]) or piece by piece ([`begin`], then exactly that many [`arg`]s).

/// Appends the header of a request of `count` arguments.
#[inline]
pub fn begin(out: &mut Vec<u8>, count: usize) {
    header(out, b'*', count);
}

/// Appends one argument.
#[inline]
pub fn arg(out: &mut Vec<u8>, argument: &[u8]) {
    out.reserve(header_room(argument.len()));
    arg_in_room(out, argument);
}

/// The same where [`header_room`] is free already.
#[inline(always)]
pub(crate) fn arg_in_room(out: &mut Vec<u8>, argument: &[u8]) {
    header(out, b'$', argument.len());
    out.extend_from_slice(argument);
    out.extend_from_slice(b"\r\n");
}

/// Appends what stands before an argument of `len` bytes, which the caller puts behind it with a line end.
pub fn arg_head(out: &mut Vec<u8>, len: usize) {
    header(out, b'$', len);
}

/// Room for an argument of `len` bytes with all that stands around it.
#[inline]
pub const fn header_room(len: usize) -> usize {
    len + 24
}

/// The room that [`number_arg`] needs.
pub(crate) const NUMBER_ROOM: usize = 32;

/// Appends a number as an argument. Its digits are made eight at a time, in a register.
#[inline]
pub(crate) fn number_arg(out: &mut Vec<u8>, n: u64) {
    const GROUP: u64 = 100_000_000;
    let (first, groups) = match n {
        ..GROUP => (n, 0),
        GROUP..10_000_000_000_000_000 => (n / GROUP, 1),
        _ => (n / (GROUP * GROUP), 2),
    };
    let first = eight_digits(first);
    let zeros = (first.trailing_zeros() as usize / 8).min(7);
    header(out, b'$', 8 - zeros + 8 * groups);
    let mut put = |digits: u64, unused: usize| {
        out.extend_from_slice(&(digits | u64::from_le_bytes([b'0'; 8])).to_le_bytes());
        out.truncate(out.len() - unused);
    };
    put(first >> (8 * zeros), zeros);
    if groups == 2 {
        put(eight_digits(n / GROUP % GROUP), 0);
    }
    if groups > 0 {
        put(eight_digits(n % GROUP), 0);
    }
    out.extend_from_slice(b"\r\n");
}

/// The decimal digits of a number below 10⁸, one in each byte, the first in the lowest.
#[inline]
fn eight_digits(n: u64) -> u64 {
    // Each step divides all lanes at once, by a multiplication and a shift, and puts the remainders into lanes of their own.
    let fours = (n / 10_000) | ((n % 10_000) << 32);
    let high = ((fours * 10_486) >> 20) & 0x7f_0000_007f;
    let twos = high | ((fours - high * 100) << 16);
    let high = ((twos * 103) >> 10) & 0x000f_000f_000f_000f;
    high | ((twos - high * 10) << 8)
}

/// Appends a whole request.
pub fn command<S: AsRef<[u8]>>(out: &mut Vec<u8>, arguments: &[S]) {
    begin(out, arguments.len());
    for argument in arguments {
        arg(out, argument.as_ref());
    }
}

/// Appends `<prefix><n>\r\n`. Lengths below a thousand, the common ones, are one fixed-size store.
#[inline(always)]
pub(crate) fn header(out: &mut Vec<u8>, prefix: u8, n: usize) {
    let Some(&line) = LINES.get(n) else { return long_header(out, prefix, n) };
    let end = out.len() + (line >> 56) as usize;
    out.extend_from_slice(&(line | u64::from(prefix)).to_le_bytes());
    out.truncate(end);
}

/// The header of each short length, with 0 in place of its prefix and its size in the last byte. Lengths vary, so a branch on their
/// digits would often be mispredicted.
static LINES: [u64; 1000] = {
    let (mut lines, mut n) = ([0; _], 0);
    while n < lines.len() {
        let (mut text, mut size, mut rest) = (u16::from_le_bytes(*b"\r\n") as u64, 3, n as u64);
        while size == 3 || rest > 0 {
            (text, size, rest) = (text << 8 | (b'0' as u64 + rest % 10), size + 1, rest / 10);
        }
        lines[n] = text << 8 | size << 56;
        n += 1;
    }
    lines
};

#[cold]
#[inline(never)]
fn long_header(out: &mut Vec<u8>, prefix: u8, n: usize) {
    out.push(prefix);
    out.extend_from_slice(itoa::Buffer::new().format(n).as_bytes());
    out.extend_from_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_make_the_whole() {
        let mut whole = Vec::new();
        command(&mut whole, &["SETEX", "k", "-100", ""]);
        let mut pieces = Vec::new();
        begin(&mut pieces, 4);
        arg(&mut pieces, b"SETEX");
        arg(&mut pieces, b"k");
        arg(&mut pieces, b"-100");
        arg(&mut pieces, b"");
        assert_eq!(whole, pieces);
        assert_eq!(whole, b"*4\r\n$5\r\nSETEX\r\n$1\r\nk\r\n$4\r\n-100\r\n$0\r\n\r\n");
    }
}
