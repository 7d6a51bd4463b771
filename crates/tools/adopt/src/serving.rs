//! Whether clients can read and write at the public addresses.
//!
//! The write is `SET key "" XX` on a key that does not exist. A server admits or refuses it like any other write
//! (`READONLY`, `NOREPLICAS`, `MISCONF`, `OOM`, `CLUSTERDOWN`), but stores, replicates and notifies nothing.
//!
//! A refusal that the old server gave before the adoption is reported, but is not the fault of a switchover.
//! Neither is a replica's full sync, which may take any time.

use std::time::Duration;

use client::Address;
use cluster_admin::{Slot, SlotSet};
use discovery::Fields;
use inspect::access::Failure;
use inspect::picture::order;
use operate::Error as Common;
use operate::link::Link;
use operate::wait::Seen;

use crate::cluster::members;
use crate::deployment::Kind;
use crate::error::{Error, Result};
use crate::pair::Pair;
use crate::work::Work;

/// How long the same fault may last. Replicas need a second or two to reconnect after a switchover.
const TIMEOUT: Duration = Duration::from_secs(12);

/// The error code of a server that is full, and does not evict.
pub const FULL: &str = "OOM";

/// In the record: the error code with which the old deployment refused the probe, or nothing.
const REFUSED_BEFORE: &str = "refused-before";
/// In the record: the deployment was reached over TLS.
const NEEDS_TLS: &str = "needs-tls";

/// Probes each public address once.
pub fn probe(work: &Work) -> Result<()> {
    let record = &work.record;
    match record.kind {
        Kind::One => read_and_write(&mut work.connect(&record.pairs[0].old)?, &SlotSet::full()),
        Kind::Cluster => {
            let old = record.pairs.iter().map(|pair| pair.old.clone());
            probe_shards(work, record.pairs.iter().map(Pair::ours).chain(old))
        }
        Kind::Replicas | Kind::Sentinels => probe_replicated(work),
    }
}

/// Fails with [`Error::Syncing`] only if there is no other fault.
fn probe_replicated(work: &Work) -> Result<()> {
    let mut outcome = Ok(());
    for pair in &work.record.pairs {
        let mut link = work.connect(&pair.old)?;
        let info = link.info()?;
        if info.is_linked() {
            link.ask(&["TYPE", &unused_key(&SlotSet::full())])?;
        } else if is_syncing(&info, pair.old_port(), || work.info(&info.primary()?).ok()) {
            outcome = Err(Error::Syncing(pair.old.clone()));
        } else {
            read_and_write(&mut link, &SlotSet::full())?;
        }
    }
    outcome
}

/// Whether the server at `port`, which has no link, is a replica in a full sync. While it waits for the snapshot, only
/// the `INFO` of its primary shows that.
fn is_syncing(info: &Fields, port: u16, primary: impl FnOnce() -> Option<Fields>) -> bool {
    let is_own = |listed: u16| listed == port || info.int("tcp_port") == Some(i64::from(listed));
    let is_waiting = |primary: Fields| primary.replicas().any(|it| !it.is_online && is_own(order(&it.address).1));
    info.is("role", "slave")
        && (info.is("master_sync_in_progress", "1") || info.is("loading", "1") || primary().is_some_and(is_waiting))
}

/// Probes every primary that the first seed with a slot map lists.
fn probe_shards(work: &Work, seeds: impl Iterator<Item = Address>) -> Result<()> {
    let mut views = seeds.filter_map(|seed| Some((members::nodes(&mut work.connect(&seed).ok()?).ok()?, seed)));
    let view = views.find(|(nodes, _)| nodes.iter().any(|node| !node.slots.is_empty()));
    let (nodes, seed) = view.ok_or_else(|| Error::Uncovered(SlotSet::full().to_string()))?;
    let gaps = cluster_admin::health::uncovered(nodes.iter());
    if !gaps.is_empty() {
        return Err(Error::Uncovered(gaps.to_string()));
    }
    let mut primaries = nodes.iter().filter(|node| !node.is_replica() && !node.slots.is_empty());
    primaries.try_for_each(|node| {
        let address = if node.has_flag("myself") { seed.clone() } else { Address::tcp(&node.host, node.port) };
        read_and_write(&mut work.connect(&address)?, &node.slots)
    })
}

fn read_and_write(link: &mut Link, slots: &SlotSet) -> Result<()> {
    let key = unused_key(slots);
    if link.ask(&["TYPE", &key])?.as_str() != Some("none") {
        return Err(link.bad_reply("TYPE").into());
    }
    match link.ask(&["SET", &key, "", "XX"]).map_err(Error::from) {
        // SET is renamed, or forbidden to this user.
        Err(error) if matches!(code(&error), Some("ERR" | "NOPERM")) => Ok(link.ask(&["PERSIST", &key])?),
        other => other,
    }
    .map(drop)
}

/// A name in one of these slots, which must not be none.
fn unused_key(slots: &SlotSet) -> String {
    let mut names = std::iter::repeat_with(|| format!("rubellite-adopt-probe:{:016x}", runtime::entropy::seed()));
    names.find(|name| slots.contains(Slot::of(name.as_bytes()))).unwrap_or_default()
}

/// The code of an error reply, such as `OOM`.
pub fn code(error: &Error) -> Option<&str> {
    if let Error::Common(Common::Refused { reply, .. }) = error { reply.split(' ').next() } else { None }
}

/// Records how the old deployment answers, unless that is known.
pub fn note_before(work: &mut Work) -> Result<()> {
    if work.record.note(REFUSED_BEFORE).is_some() {
        return Ok(());
    }
    if work.access.server.is_secure() {
        work.record.set_note(NEEDS_TLS, "yes")?;
    }
    let fault = probe(work).err();
    work.record.set_note(REFUSED_BEFORE, fault.as_ref().and_then(code).unwrap_or_default())
}

/// The error reply that the probe gets now, unless the old deployment gave it too.
pub fn refusal(work: &Work) -> Option<Error> {
    let is_new = |fault: &Error| code(fault).is_some_and(|code| work.record.note(REFUSED_BEFORE) != Some(code));
    probe(work).err().filter(is_new).map(|fault| Error::NotServing(fault.to_string()))
}

/// Waits until the probe succeeds. `accepted` is an error code that does not count.
pub fn confirm(work: &mut Work, accepted: Option<&str>) -> Result<()> {
    let outcome = work.wait_at_most(TIMEOUT, "waiting for reads and writes", |work| {
        let is_known = |code: &str| [accepted, work.record.note(REFUSED_BEFORE)].contains(&Some(code));
        Ok(match probe(work) {
            Err(syncing @ Error::Syncing(_)) => Seen::Is(Some(syncing)),
            Err(fault) if !code(&fault).is_some_and(is_known) => Seen::NotYet(fault.to_string()),
            other => Seen::Is(other.err()),
        })
    });
    match outcome {
        Ok(None) => work.screen.tell("reads and writes succeed at the clients' address"),
        Ok(Some(syncing @ Error::Syncing(_))) => work.screen.tell(&format!("{syncing}; `status` shows when it serves")),
        Ok(Some(known)) => work.screen.tell(&format!("as before: {known}")),
        Err(Error::Common(Common::TimedOut { state, .. })) => return Err(Error::NotServing(state)),
        Err(other) => return Err(other),
    }
    Ok(())
}

/// The line of `status`. It needs no credentials to see that nothing listens.
pub fn status(work: &Work) -> Result<String> {
    let lacks_tls = work.record.note(NEEDS_TLS).is_some() && !work.access.server.is_secure();
    let lacks_login = |error: &Error| match error {
        // A password that was given must work.
        Error::Common(Common::Connect { reason: Failure::NotListening | Failure::Login(_), .. }) => false,
        other => lacks_tls || code(other) == Some("NOAUTH"),
    };
    let record = &work.record;
    let entries: Vec<Address> = match record.kind {
        Kind::Cluster => record.pairs.iter().flat_map(|pair| [pair.ours(), pair.old.clone()]).collect(),
        _ => vec![record.pairs[0].old.clone()],
    };
    let is_locked = |entry: &Address| work.info(entry).is_err_and(|error| lacks_login(&error.into()));
    match probe(work) {
        Ok(()) => Ok("reads and writes succeed at the clients' address\n".to_owned()),
        Err(_) if entries.iter().any(is_locked) => {
            Ok("a server listens, but reads and writes were not tried: pass its password and TLS flags\n".to_owned())
        }
        Err(fault) => Err(Error::NotServing(fault.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_sync_differs_from_a_link_that_is_down() {
        for (own, primary, expected) in [
            ("role:slave\nmaster_sync_in_progress:1", "", true),
            ("role:slave\nloading:1", "", true),
            ("role:slave", "slave0:ip=h,port=7,state=wait_bgsave", true),
            ("role:slave", "slave0:ip=h,port=8,state=wait_bgsave", false),
            ("role:slave", "", false),
            ("role:master\nloading:1", "", false),
        ] {
            let found = is_syncing(&Fields::of_lines(own), 7, || Some(Fields::of_lines(primary)));
            assert_eq!(found, expected, "{own} {primary}");
        }
    }
}
