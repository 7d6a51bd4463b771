//! A list of byte strings as one string, for messages between the nodes of a cluster. Each has its length before it, in eight
//! little-endian bytes.

/// Encodes a list.
pub fn join(items: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<u8> {
    let mut out = Vec::new();
    for item in items {
        out.extend_from_slice(&(item.as_ref().len() as u64).to_le_bytes());
        out.extend_from_slice(item.as_ref());
    }
    out
}

/// Decodes a list; `None` if it is cut off.
pub fn split(mut bytes: &[u8]) -> Option<Vec<&[u8]>> {
    let mut items = Vec::new();
    while !bytes.is_empty() {
        let (len, rest) = bytes.split_first_chunk()?;
        let (item, rest) = rest.split_at_checked(usize::try_from(u64::from_le_bytes(*len)).ok()?)?;
        items.push(item);
        bytes = rest;
    }
    Some(items)
}

/// Decodes a list of exactly `N` items.
pub fn fields<const N: usize>(bytes: &[u8]) -> Option<[&[u8]; N]> {
    split(bytes)?.try_into().ok()
}

/// Decodes an item that is `u64::to_le_bytes`.
pub fn number(item: &[u8]) -> Option<u64> {
    item.try_into().ok().map(u64::from_le_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_decoded_unless_it_is_cut_off() {
        let bytes = join(["", "abc"]);
        assert_eq!(fields(&bytes), Some([&b""[..], b"abc"]));
        assert!((0..bytes.len()).all(|end| fields::<2>(&bytes[..end]).is_none()));
        assert_eq!(split(&[0xff; 9]), None);
    }
}
