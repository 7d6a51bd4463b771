//! Writes that meet expired members. A replica applies a command as if no member had expired, so:
//!
//! - `SADD`, `SADDEX`, `SREM` and `SMOVE` first remove such a member that they name, as the expiry cycle would;
//! - a command that stores what it has computed from such a set is propagated as its result.

use command::context::{Context, Done, Handler};
use keyspace::{FieldTtl, Key, UnixMillis};
use resp::args::Args;
use resp::error::Error;
use value::{Expiring, Set};

use super::members;
use crate::element_ttl::{self, Names, journal};

/// Members in one propagated command.
pub(super) const BATCH: usize = 1024;

/// Whether one of these members has expired and is still stored.
#[inline]
pub(super) fn is_any(set: &Set, moment: i64, members: Args<'_>) -> bool {
    set.alive(moment).may_hide() && members.iter().any(|member| set.is_due(moment, member))
}

/// Removes those of the members that have expired, and the key with its last member.
pub(super) fn remove(ctx: &mut Context<'_, '_>, key: &Key<'_>, members: Args<'_>) -> Result<(), Error> {
    let moment = ctx.space.moment();
    let Some(set) = ctx.space.edit::<Set>(key)?.filter(|set| set.alive(moment).may_hide()) else { return Ok(()) };
    let gone: Names<'_> = members.iter().filter(|member| set.is_due(moment, member) && set.remove(member)).collect();
    let left = set.expiring();
    if !gone.is_empty() {
        element_ttl::expired::<Set>(ctx, key, &gone, left);
        element_ttl::propagate::<Set>(ctx, key, &gone, FieldTtl::Past);
    }
    Ok(())
}

/// Runs a command again after [`remove`]. Its arguments are keys up to `first_member`, and it is propagated as it is.
#[cold]
pub(super) fn remove_and_retry(ctx: &mut Context<'_, '_>, first_member: usize, handler: Handler) -> Done {
    let args = ctx.args;
    (1..first_member).try_for_each(|at| remove(ctx, &ctx.key(at), args.from(first_member)))?;
    let dirty = ctx.effects.dirty;
    handler(ctx)?;
    if ctx.effects.dirty > dirty {
        journal(ctx, &[ctx.logged_name()], &Vec::from_iter(args.from(1)));
    }
    Ok(())
}

/// Propagates the commands that make `set` the value of a key.
pub(super) fn propagate_result(ctx: &mut Context<'_, '_>, key: &Key<'_>, set: &Set) {
    let mut all = Vec::with_capacity(set.len());
    set.for_each(|member, expire| all.push((expire, member.to_vec())));
    all.sort_unstable();
    ctx.effects.rewrite(ctx.space.db, &[b"DEL", key.bytes]);
    for batch in all.chunk_by(|a, b| a.0 == b.0).flat_map(|same_time| same_time.chunks(BATCH)) {
        let names = Vec::from_iter(batch.iter().map(|(_, member)| &member[..]));
        match batch[0].0 {
            Some(at) => members::propagate_with_time(ctx, key, &names, UnixMillis(at)),
            None => journal(ctx, &[b"SADD", key.bytes], &names),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use keyspace::OnExpired;
    use proptest::prelude::*;
    use structures::entry::Payload;
    use value::fingerprint::Fingerprint;
    use value::{Limits, Value};

    use crate::testing::Keyspace;

    /// `K` is a key, `M` a member and `T` a few milliseconds.
    #[rustfmt::skip]
    const FORMS: &[&str] = &[
        "SADD K M M", "SADDEX K PX T MEMBERS 3 M M M", "SADDEX K MNX PX T MEMBERS 1 M", "SADDEX K MXX MEMBERS 1 M",
        "SADDEX K KEEPTTL MEMBERS 2 M M", "SPEXPIRE K T MEMBERS 2 M M", "SPEXPIRE K T GT MEMBERS 1 M", "SPERSIST K MEMBERS 2 M M",
        "SPTTL K MEMBERS 2 M M", "SREM K M M", "SMOVE K K M", "SISMEMBER K M", "SMISMEMBER K M M", "SMEMBERS K", "SSCAN K 0",
        "SRANDMEMBER K 99", "SPOP K 99", "SINTER K K", "SUNION K K", "SDIFF K K", "SINTERCARD 2 K K", "SUNIONCARD 2 K K",
        "SDIFFCARD 2 K K", "SINTERSTORE K K K", "SUNIONSTORE K K K", "SDIFFSTORE K K K", "SUNION K K K K K K K K K",
        "ZUNION 2 K K WITHSCORES", "ZINTERCARD 2 K K", "ZDIFF 2 K K", "ZUNIONSTORE z 2 K K", "ZINTERSTORE z 2 K K",
        "ZDIFFSTORE z 2 K K", "SORT K ALPHA", "SORT K ALPHA LIMIT 1 2 STORE l",
    ];

    fn line(form: &str, dice: [u8; 12]) -> String {
        let word = |(word, die): (&str, u8)| match word {
            "K" => format!("k{}", die % 3),
            "M" => ["1", "2", "3", "a", "b"][usize::from(die % 5)].to_owned(),
            "T" => (die % 8).to_string(),
            _ => word.to_owned(),
        };
        Vec::from_iter(form.split(' ').zip(dice).map(word)).join(" ")
    }

    /// Also checks that the expiry cycle knows exactly the sets with TTLs.
    fn state(keyspace: &Keyspace) -> BTreeSet<(Vec<u8>, Option<i64>, u64)> {
        let mut all = BTreeSet::new();
        for (_, db) in keyspace.shards.iter().flat_map(|shard| shard.present()) {
            let mut timed = 0;
            for view in db.views() {
                let Payload::Value(value) = view.payload() else { continue };
                timed += usize::from(Value::earliest_expire(value).is_some());
                all.insert((view.key().to_vec(), view.expire().map(|at| at.0), Fingerprint::of(value).0));
            }
            assert_eq!(db.timed(), timed);
        }
        all
    }

    fn replay(primary: &Keyspace, replica: &mut Keyspace) {
        (replica.on_expired, replica.env.obey, replica.now) = (OnExpired::Obey, true, primary.now + 1000);
        primary.effects().iter().for_each(|effect| assert!(!replica.run(effect).starts_with('-'), "{effect}"));
    }

    fn unordered(reply: &str) -> Vec<String> {
        let mut words = Vec::from_iter(reply.split([' ', '[', ']']).map(str::to_owned));
        words.sort();
        words
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(100))]

        #[test]
        fn a_member_that_is_due_counts_as_removed_and_replicas_follow(
            steps in prop::collection::vec((prop::sample::select(FORMS), any::<[u8; 12]>(), 0..3i64), 300),
            is_small: bool,
        ) {
            let [mut primary, mut replica, mut prompt] = [(); 3].map(|()| Keyspace::new());
            if !is_small {
                primary.env.limits = Limits { set_intset_entries: 0, set_listpack_entries: 0, ..Limits::default() };
            }
            for (form, dice, millis) in steps {
                primary.now += millis;
                prompt.now = primary.now;
                prompt.look(|space| [b"k0", b"k1", b"k2"].map(|name| space.expire_fields(&space.key(name), usize::MAX)));
                let line = line(form, dice);
                prop_assert_eq!(unordered(&primary.run(&line)), unordered(&prompt.run(&line)), "{}", line);
                replay(&primary, &mut replica);
                prop_assert_eq!(state(&primary), state(&replica), "{}", line);
            }
        }
    }

    #[test]
    fn random_members_are_never_due() {
        let [mut primary, mut replica] = [(); 2].map(|()| Keyspace::new());
        let due = String::from_iter((0..2000).map(|n| format!(" m{n}")));
        for line in [&format!("SADDEX k PX 1 MEMBERS 2000{due}"), "SADD k a b c"] {
            primary.run(line);
            replay(&primary, &mut replica);
        }
        primary.now += 2;
        for (line, count) in
            [("SRANDMEMBER k", 1), ("SRANDMEMBER k 2", 2), ("SRANDMEMBER k -50", 50), ("SPOP k 2", 2), ("SPOP k", 1)]
        {
            let reply = primary.run(line);
            assert!(reply.matches('"').count() == 2 * count && !reply.contains('m'), "{line}: {reply}");
            replay(&primary, &mut replica);
        }
        assert_eq!(
            ["SPOP k", "SPOP k 1", "SRANDMEMBER k", "SRANDMEMBER k -2"].map(|line| primary.run(line)),
            ["nil", "[]", "nil", "[]"]
        );
        assert_eq!(state(&primary), state(&replica));
    }
}
