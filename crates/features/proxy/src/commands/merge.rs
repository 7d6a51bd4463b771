//! Makes one reply of the replies of several nodes. Elements are copied as frames, so their protocol is preserved.

use std::collections::BTreeSet;

use resp::Reply;
use resp::error::proxy as errors;
use smallvec::SmallVec;

use crate::class::Merge;
use crate::frame::{self, Elements};

/// `order` names, for each element of a concatenation, the reply that has it; without it the replies follow each other.
pub fn merge(how: Merge, replies: &[&[u8]], order: &[u32], writes: bool, out: &mut Reply) {
    let mut successes = replies.iter().filter(|reply| frame::error(reply).is_none());
    let mut failures = replies.iter().filter(|reply| frame::error(reply).is_some());
    if how == Merge::Any {
        // `NOTBUSY` from the idle nodes says less than the error of the busy one.
        let telling = || failures.find(|reply| frame::error_code(reply) != Some(b"NOTBUSY"));
        return out.raw(successes.next().or_else(telling).unwrap_or(&replies[0]));
    }
    if let Some(error) = failures.next().and_then(|reply| frame::error(reply)) {
        let is_partial = writes && successes.next().is_some();
        return if is_partial { out.error(&errors::partly_applied(error)) } else { out.error_bytes(error) };
    }
    let mark = out.mark();
    if combine(how, replies, order, out).is_none() {
        out.truncate(mark);
        out.error(&errors::UNEXPECTED_REPLY);
    }
}

fn combine(how: Merge, replies: &[&[u8]], order: &[u32], out: &mut Reply) -> Option<()> {
    let arrays = || replies.iter().map(|reply| frame::elements(reply)).collect::<Option<SmallVec<Elements<'_>, 16>>>();
    let mut integers = replies.iter().map(|reply| frame::int(reply));
    match how {
        Merge::First | Merge::Any => out.raw(replies.first()?),
        Merge::Random => out.raw(replies.iter().find(|reply| !frame::is_null(reply)).or(replies.first())?),
        Merge::Sum => out.integer(integers.try_fold(0, |sum: i64, n| sum.checked_add(n?))?),
        Merge::Max => out.integer(integers.try_fold(0, |most, n| Some(n?.max(most)))?),
        Merge::Concat if !order.is_empty() => {
            let mut arrays = arrays()?;
            out.array(order.len());
            for &index in order {
                out.raw(arrays.get_mut(index as usize)?.next()?);
            }
        }
        Merge::Concat | Merge::Union => {
            let mut seen = BTreeSet::new();
            let all = arrays()?.into_iter().flatten();
            let all: Vec<&[u8]> = all.filter(|element| how == Merge::Concat || seen.insert(*element)).collect();
            out.array(all.len());
            all.into_iter().for_each(|element| out.raw(element));
        }
        Merge::And | Merge::SumPairs => {
            let mut arrays = arrays()?;
            let first = replies.first()?;
            out.raw(&first[..=memchr::memchr(b'\n', first)?]);
            let (head, others) = arrays.split_first_mut()?;
            for element in head {
                let column: Vec<&[u8]> = others.iter_mut().map(Iterator::next).collect::<Option<_>>()?;
                let Some(own) = frame::int(element) else {
                    out.raw(element);
                    continue;
                };
                let fold = |all: i64, n: &&[u8]| match how {
                    Merge::And => Some(all.min(frame::int(n)?)),
                    _ => all.checked_add(frame::int(n)?),
                };
                out.integer(column.iter().try_fold(own, fold)?);
            }
        }
    }
    Some(())
}
