//! A cut between two elements: those before it are a prefix of the order.

use super::member::Pointer;

#[derive(Clone, Copy)]
pub(super) enum Cut<'a> {
    /// Before or after all elements with this score.
    Score { score: f64, after: bool },
    /// Before or after this element.
    Element { score: f64, bytes: &'a [u8], after: bool },
    /// Before or after these bytes, where all scores are equal.
    Lex { bytes: &'a [u8], after: bool },
}

impl Cut<'_> {
    /// Whether it is behind this element of the tree.
    #[inline]
    pub(super) fn is_behind(&self, other: f64, member: Pointer) -> bool {
        match *self {
            Cut::Score { score, after } => other < score || after && other == score,
            Cut::Element { score, .. } if other != score => other < score,
            Cut::Element { bytes, after, .. } | Cut::Lex { bytes, after } => is_below(member, bytes, after),
        }
    }

    /// How many of these elements of the tree, which are in order, stand before it. Members are read only where scores are equal.
    #[inline]
    pub(super) fn position(&self, scores: &[f64], members: &[Pointer]) -> usize {
        match *self {
            Cut::Score { score, after: false } => scores.partition_point(|&other| other < score),
            Cut::Score { score, after: true } => scores.partition_point(|&other| other <= score),
            Cut::Element { score, bytes, after } => {
                let first = scores.partition_point(|&other| other < score);
                if scores.get(first) != Some(&score) {
                    return first;
                }
                let end = first + scores[first..].partition_point(|&other| other <= score);
                first + members[first..end].partition_point(|&member| is_below(member, bytes, after))
            }
            Cut::Lex { bytes, after } => members.partition_point(|&member| is_below(member, bytes, after)),
        }
    }
}

#[inline]
fn is_below(member: Pointer, bytes: &[u8], or_equal: bool) -> bool {
    // SAFETY: whoever put the member into the tree promised that it lives as long as it is there.
    let order = unsafe { member.bytes() }.cmp(bytes);
    order.is_lt() || or_equal && order.is_eq()
}
