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
pub(crate) const fn header_room(len: usize) -> usize {
    len + 24
}

/// Appends a whole request.
pub fn command<S: AsRef<[u8]>>(out: &mut Vec<u8>, arguments: &[S]) {
    begin(out, arguments.len());
    for argument in arguments {
        arg(out, argument.as_ref());
    }
}

/// Appends `<prefix><n>\r\n`. Lengths below a hundred, the common ones, are one fixed-size store.
#[inline]
pub(crate) fn header(out: &mut Vec<u8>, prefix: u8, n: usize) {
    if n < 10 {
        out.extend_from_slice(&[prefix, b'0' + n as u8, b'\r', b'\n']);
    } else if n < 100 {
        out.extend_from_slice(&[prefix, b'0' + (n / 10) as u8, b'0' + (n % 10) as u8, b'\r', b'\n']);
    } else {
        long_header(out, prefix, n);
    }
}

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
