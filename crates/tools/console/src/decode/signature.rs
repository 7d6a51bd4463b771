//! Names the formats that the console does not decode, and damaged values of those that it does.

/// `bytes` has not been decoded.
pub fn name(bytes: &[u8]) -> Option<&'static str> {
    if std::str::from_utf8(bytes).is_ok_and(crate::json::is_plain) {
        return None;
    }
    Some(match bytes {
        [0x1f, 0x8b, ..] => "damaged gzip",
        [0x78, 0x01 | 0x9c | 0xda, ..] => "damaged zlib",
        [0x28, 0xb5, 0x2f, 0xfd, ..] => "zstd that is damaged, or needs a dictionary or a window over 32 MB",
        [0x04, 0x22, 0x4d, 0x18, ..] => "LZ4 that is damaged or needs a dictionary",
        [0x80, 2..=5, ..] => "a damaged or unsupported pickle",
        [0xac, 0xed, 0, 5, ..] => "Java serialization",
        [4, 8, _, ..] => "Ruby Marshal",
        [0, 0, 0, 2, _, ..] => "PHP igbinary",
        [b'B', b'Z', b'h', b'1'..=b'9', ..] => "bzip2",
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => "xz",
        [0xff, 6, 0, 0, b's', b'N', b'a', b'P', b'p', b'Y', ..] => "Snappy",
        _ if fields(bytes).is_some_and(|count| count > 1) => "Protocol Buffers",
        _ => return None,
    })
}

/// The format has no signature. This counts the fields, if they have ascending numbers and account for every byte.
fn fields(mut rest: &[u8]) -> Option<usize> {
    let (mut count, mut last) = (0, 1);
    while !rest.is_empty() {
        let tag = varint(&mut rest).filter(|tag| (last..1000).contains(&(tag >> 3)))?;
        let len = match tag & 7 {
            0 => varint(&mut rest).map(|_| 0)?,
            1 => 8,
            2 => varint(&mut rest)?,
            5 => 4,
            _ => return None,
        };
        (rest, count, last) = (rest.get(usize::try_from(len).ok()?..)?, count + 1, tag >> 3);
    }
    Some(count)
}

fn varint(rest: &mut &[u8]) -> Option<u64> {
    let bytes = rest.split_off(..=rest.iter().take(10).position(|byte| *byte < 0x80)?)?;
    Some(bytes.iter().rfold(0, |value, byte| value << 7 | u64::from(byte & 0x7f)))
}
