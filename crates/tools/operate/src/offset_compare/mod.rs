//! `rubellite compare`: has the copies of each shard compare their data at one offset, and reports the result.
//!
//! ```text
//!   survey ─► for each primary: round ─┬─► all equal
//!                                      └─► DIGESTS ─► round with the buckets that differ ─► DIGESTS ─► keys ─► remedy
//! ```
//!
//! It needs Rubellite on both sides of a link. [`crate::scan_compare`] works with any two servers, but cannot settle on hot keys.

mod keys;
mod remedy;
mod round;

use std::collections::BTreeMap;
use std::time::Duration;

use arguments::login::{LOGIN, ONE_SERVER, SENTINEL, SERVER, TLS};
use arguments::{Arguments, Flags, Grammar, flag};
use client::Address;
use inspect::access::Access;
use inspect::picture::{Picture, Server, order};
use inspect::probe::Depth;
use inspect::survey::Surveyor;
use inspect::text::{several, shown};

use self::round::{Outcome, Shard};
use crate::error::{Error, Result};
use crate::interrupt::Interrupt;
use crate::screen::{self, Screen, say};
use crate::upgrade::fleet::Fleet;
use crate::upgrade::members::Outdated;
use crate::upgrade::operation::Operation;
use crate::wait::TIMEOUT;

/// A comparison that a failover has disturbed is repeated this often.
const REPEATS: usize = 2;

const EXPECTED: Flags =
    &[flag!("--replicas", "<count>", "Fail unless at least this many replicas are found, in all shards.")];

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
Usage: rubellite compare [HOST:PORT] [options]

Checks that all copies hold the same data: a primary and its replicas, a group, or each shard of a cluster. The copies
hash their data at one replication offset while clients write. It names the keys that differ, and says how to repair
them. It changes no data. To compare a Redis or Valkey server with its successor, use `rubellite adopt`.

Outside a group or a cluster, a primary remembers a lost replica for repl-backlog-ttl. After removing one, give --replicas.
",
    flags: &[EXPECTED, SERVER, LOGIN, SENTINEL, TLS],
    notes: "Exit code: 0 if every copy was checked and is equal, 1 if not, 2 if the server could not be reached.\n",
    operands: ONE_SERVER,
    usage_code: 2,
};

/// What is left to report at the end.
#[derive(Default)]
struct Counts {
    equal: i64,
    different: i64,
    unchecked: i64,
    /// Primaries without a result.
    failed: i64,
}

pub fn main(mut arguments: Arguments) -> Result<()> {
    let expected = arguments.number("--replicas", 0..=1_000_000).map_err(Error::Usage)?;
    let access = Access::from_arguments(&mut arguments, Duration::from_secs(10)).map_err(Error::Usage)?;
    screen::name_deployment(&access)?;
    let (mut surveyor, interrupt) = (Surveyor::new(&access, Depth::STATUS), Interrupt::listen()?);
    let mut picture = surveyor.survey(&[access.server.address()]).allow_unreachable()?;
    for _ in 0..REPEATS {
        let result = compare_all(&access, &interrupt, &picture, expected);
        let addresses = Vec::from_iter(picture.servers.iter().map(|it| it.address.clone()));
        if !matches!(result, Err(Error::Check(_))) || roles(&surveyor.survey(&addresses).partial()) == roles(&picture) {
            return result;
        }
        let mut operation = Operation::new(Fleet::of(&access, &addresses, None), Outdated::NONE, TIMEOUT)?;
        // If the former primary stays down, the next comparison reports that.
        let _ = operation.step("The roles have changed. Waiting to compare again", Operation::settle);
        interrupt.check()?;
        picture = surveyor.survey(&addresses).partial();
    }
    compare_all(&access, &interrupt, &picture, expected)
}

/// The primary of each replica.
fn roles(picture: &Picture) -> BTreeMap<&Address, Option<Address>> {
    picture.data().map(|server| (&server.address, server.info.primary())).collect()
}

fn compare_all(access: &Access, interrupt: &Interrupt, picture: &Picture, expected: Option<i64>) -> Result<()> {
    let mut counts = Counts::default();
    let mut primaries = Vec::from_iter(picture.data().filter(|server| server.role() == "primary"));
    primaries.sort_by_key(|server| order(&server.address));
    let mut covered = Vec::new();
    for primary in primaries {
        let replicas = descendants(picture, primary);
        covered.extend(replicas.iter().chain([&primary]).map(|server| server.address.clone()));
        // An empty node of a cluster is no copy of anything.
        if !(replicas.is_empty() && primary.is_in_cluster() && primary.keys() == 0) {
            let shard = Shard { access, interrupt, screen: Screen::default(), primary, replicas };
            compare(shard, &mut counts)?;
        }
    }
    let has_list =
        expected.is_some() || picture.servers.iter().any(|it| it.is_member() || it.is_in_cluster() || it.is_sentinel());
    let lost = picture.data().flat_map(|it| it.info.text("replicas_lost").split(',')).filter_map(Address::parse);
    let lost = lost.filter(|address| !has_list && picture.find(address).is_none());
    let lost = lost.map(|address| (address, "it has disconnected. If you have removed it, give --replicas".to_owned()));
    for (address, why) in left_out(picture, &covered).into_iter().chain(lost) {
        counts.unchecked += 1;
        say(&format!("{address}: not checked: {why}"))?;
    }
    let primaries = picture.data().filter(|server| !server.is_replica());
    let in_sync: i64 = primaries.filter_map(|primary| Some((primary.info.int("durability_copies")? - 1).max(0))).sum();
    let missing = in_sync.max(expected.unwrap_or(0)) - (counts.equal + counts.different + counts.unchecked);
    if missing > 0 {
        counts.unchecked += missing;
        say(&format!("{} could not be found", several(missing, "replica")))?;
    }
    conclude(&counts, has_list)
}

/// `has_list`: a replica that has been disconnected for long would have been noticed.
fn conclude(&Counts { equal, different, unchecked, failed }: &Counts, has_list: bool) -> Result<()> {
    let (all, text) = (
        if has_list { "copies" } else { "connected replicas" },
        format!("{different} different, {unchecked} not checked, {equal} equal"),
    );
    match (equal, different + unchecked, failed) {
        (0, 0, _) => Err(Error::Check("there are no copies to compare".to_owned())),
        (_, 0, 0) => say(&format!("All {all} are equal: {} checked.", several(equal, "replica"))),
        (_, _, 0) => Err(Error::Check(format!("replicas: {text}"))),
        _ => Err(Error::Check(format!("replicas: {text}; {} without a comparison", several(failed, "shard")))),
    }
}

/// The replicas of a server, and theirs.
fn descendants<'p>(picture: &'p Picture, primary: &'p Server) -> Vec<&'p Server> {
    let (mut all, mut next) = (Vec::from_iter(picture.replicas_of(primary)), 0);
    while let Some(replica) = all.get(next).copied() {
        all.extend(picture.replicas_of(replica));
        next += 1;
    }
    all
}

/// The servers that may hold a copy and are in no shard, each with the reason.
fn left_out(picture: &Picture, covered: &[Address]) -> Vec<(Address, String)> {
    let instances = picture.sentinels().flat_map(|sentinel| &sentinel.instances);
    let sentinels = Vec::from_iter(instances.filter(|(_, it)| it.has_flag("sentinel")).map(|(_, it)| &it.address));
    let silent = picture.servers.iter().filter(|it| it.info.is_empty() && !sentinels.contains(&&it.address));
    let stray = picture.data().filter(|server| !covered.contains(&server.address));
    let stale = inspect::standbys::stale(picture).into_iter().filter(|address| picture.find(address).is_none());
    let unlinked = stray.map(|server| server.address.clone()).chain(stale);
    let unlinked = unlinked.map(|address| (address, "it follows no primary that answers".to_owned()));
    silent.map(|server| (server.address.clone(), server.silence())).chain(unlinked).collect()
}

fn compare(mut shard: Shard<'_>, counts: &mut Counts) -> Result<()> {
    let primary = shard.primary;
    let step = format!("Comparing {} with {}", primary.address, several(shard.replicas.len() as i64, "replica"));
    let round = match shard.round(&step, &[]) {
        Ok(round) => round,
        Err(error @ (Error::Interrupted | Error::Output(_))) => return Err(error),
        Err(error) => {
            (counts.unchecked, counts.failed) = (counts.unchecked + shard.replicas.len() as i64, counts.failed + 1);
            return say(&format!("  not checked: {error}"));
        }
    };
    let mut rows = vec![[format!("  {}", shown(&primary.address.to_string())), "primary".into(), round.digest.clone()]];
    for (replica, outcome) in shard.replicas.iter().zip(&round.outcomes) {
        let (count, state, detail) = match outcome {
            Outcome::Equal => (&mut counts.equal, "equal", round.digest.clone()),
            Outcome::Different(digest) => (&mut counts.different, "DIFFERENT", digest.clone()),
            Outcome::Missed => (&mut counts.unchecked, "not checked", "it has abandoned the comparison".to_owned()),
            Outcome::Unchecked(why) => (&mut counts.unchecked, "not checked", why.clone()),
        };
        *count += 1;
        rows.push([format!("  {}", shown(&replica.address.to_string())), state.to_owned(), shown(&detail)]);
    }
    screen::print(&screen::table(&rows))?;
    let pairs = shard.replicas.iter().copied().zip(&round.outcomes);
    let different = Vec::from_iter(pairs.filter(|it| matches!(it.1, Outcome::Different(_))).map(|it| it.0));
    if different.is_empty() {
        return Ok(());
    }
    let is_alone = round.outcomes.contains(&Outcome::Equal) && different.len() == 1;
    shard.replicas.clone_from(&different);
    let found = match keys::find(&mut shard, &round.id) {
        Err(error @ (Error::Interrupted | Error::Output(_))) => return Err(error),
        Err(error) => say(&format!("  cannot name the keys: {error}")).map(|()| keys::Found::default())?,
        Ok(found) => found,
    };
    remedy::print(primary, &different, is_alone, &found)
}
