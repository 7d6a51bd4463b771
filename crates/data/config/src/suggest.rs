//! What somebody has probably meant who wrote a name that there is not.

use crate::directives;

/// Longer words are no names with a slip in them.
const LONGEST: usize = 64;

/// The nearest name of a directive, if one is near: a slip or two away, fewer in short names.
pub(crate) fn nearest(written: &[u8]) -> Option<&'static str> {
    // `-port` and `port=7000` are how others write options.
    let dashes = written.iter().take_while(|byte| **byte == b'-').count();
    let word = written[dashes..].split(|byte| *byte == b'=').next().unwrap_or_default().to_ascii_lowercase();
    if word.is_empty() || word.len() > LONGEST {
        return None;
    }
    let names =
        directives::all().flat_map(|directive| directive.names()).chain(["include", "user", "role", "rename-command"]);
    let (slips, name) = names.map(|name| (distance(&word, name.as_bytes()), name)).min()?;
    (slips <= (name.len() / 4).min(2)).then_some(name)
}

/// How many bytes have to be put in, left out, replaced, or exchanged with their neighbour. O(product of the lengths).
fn distance(one: &[u8], other: &[u8]) -> usize {
    let mut before: Vec<usize> = Vec::new();
    let mut last: Vec<usize> = (0..=other.len()).collect();
    for (i, a) in one.iter().enumerate() {
        let mut row = vec![i + 1];
        for (j, b) in other.iter().enumerate() {
            let mut least = (last[j] + usize::from(a != b)).min(last[j + 1] + 1).min(row[j] + 1);
            if i > 0 && j > 0 && *a == other[j - 1] && one[i - 1] == *b {
                least = least.min(before[j - 1] + 1);
            }
            row.push(least);
        }
        before = std::mem::replace(&mut last, row);
    }
    last[other.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_is_understood_and_nonsense_is_not() {
        for (written, expect) in [
            ("maxmemry", Some("maxmemory")),
            ("MaxMemroy", Some("maxmemory")),
            ("append-only", Some("appendonly")),
            ("prot", Some("port")),
            ("-port", Some("port")),
            ("--port=7000", Some("port")),
            ("requirepas", Some("requirepass")),
            ("bogus", None),
            ("nope", None),
            ("", None),
            ("--", None),
        ] {
            assert_eq!(nearest(written.as_bytes()), expect, "{written}");
        }
        assert_eq!(nearest(&[b'x'; 100_000]), None);
    }
}
