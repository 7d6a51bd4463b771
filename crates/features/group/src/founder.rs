//! Which member founds a group. All members apply the same rule to the same reports.

use std::cmp::Reverse;

use config::{Endpoint, GroupList};

use crate::report::{Holds, Report};
use crate::status::Reason;

/// A listed address, and the report of the server there.
pub(crate) type Peer<'a> = (&'a Endpoint, &'a Report);

/// The founder among all members, none of which knows a roster. It is the only primary with data, or else the lowest
/// address among those with the most to lose. A replica founds only if no primary has what it has, as after the loss of
/// an earlier founder.
pub(crate) fn choose<'a>(list: &GroupList, all: &[Peer<'a>]) -> Result<Peer<'a>, (Reason, Vec<Endpoint>)> {
    let with_data = |is_concerned: &dyn Fn(&Report) -> bool| {
        let found = all.iter().filter(|(_, it)| it.holds == Holds::Data && is_concerned(it));
        Vec::from_iter(found.map(|(address, _)| Endpoint::clone(address)))
    };
    let primaries = with_data(&|it| it.upstream.is_none());
    if primaries.len() > 1 {
        return Err((Reason::SeveralWithData, primaries));
    }
    let rank = |(address, it): &Peer<'a>| {
        // A replica may have a write that is newer than the report of its primary.
        let has_copies = it.holds == Holds::Clients
            && !with_data(&|other| is_copy(other, (*address, *it)) && !other.is_refusing).is_empty();
        let holds = if has_copies { Holds::Data } else { it.holds };
        let offset = if holds == Holds::Data { it.offset } else { 0 };
        (holds, it.upstream.is_none(), offset, Reverse((address.host.to_ascii_lowercase(), address.port)))
    };
    let (address, founder) = all.iter().copied().max_by_key(rank).ok_or((Reason::Unreachable, Vec::new()))?;
    let follows_outsider = |it: &Report| it.upstream.as_ref().is_some_and(|upstream| !list.has(upstream));
    // Promoting the replica of a server outside the list would end a migration that is still running.
    let others =
        with_data(&|it| !is_copy(it, (address, founder)) || it.run_id == founder.run_id && follows_outsider(it));
    if others.is_empty() { Ok((address, founder)) } else { Err((Reason::OtherData, others)) }
}

fn is_copy(report: &Report, (address, original): Peer<'_>) -> bool {
    report.follows(address) || report.shares_history(original)
}
