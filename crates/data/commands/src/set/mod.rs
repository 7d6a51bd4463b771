//! Sets: members without order, and what several sets have in common or apart.
//!
//! The algebra borrows all its sets at once. A lookup may delete an expired key, so each key is looked up first, which
//! settles what is there, and then all are borrowed together: [`gather`].
//!
//! Members may have a TTL. Reads go through `Set::alive`, which hides those that have expired; [`expired`] has the rules for writes.

use command::binding::{Binding, keys};
use command::context::Context;
use command::effects::class;
use keyspace::{Expiry, Key, Space};
use resp::error::Error;
use resp::reply::Reply;
use smallvec::SmallVec;
use structures::hash::hash;
use value::{AliveSet, Expiring, Item, Prefetch, Set, Value};

mod card;
mod expired;
mod members;
mod sadd;
mod saddex;
mod sdiff;
mod sexpire;
mod sinter;
mod sismember;
mod smembers;
mod smove;
mod spop;
mod srandmember;
mod srem;
mod sscan;
mod sunion;

pub(crate) const TABLE: &[Binding] = &[
    keys("sadd", sadd::sadd),
    keys("saddex", saddex::saddex),
    keys("scard", smembers::scard),
    keys("sdiff", sdiff::sdiff),
    keys("sdiffcard", card::sdiffcard),
    keys("sdiffstore", sdiff::sdiffstore),
    keys("sexpire", sexpire::sexpire),
    keys("sexpireat", sexpire::sexpireat),
    keys("sexpiretime", sexpire::sexpiretime),
    keys("sinter", sinter::sinter),
    keys("sintercard", card::sintercard),
    keys("sinterstore", sinter::sinterstore),
    keys("sismember", sismember::sismember),
    keys("smembers", smembers::smembers),
    keys("smismember", sismember::smismember),
    keys("smove", smove::smove),
    keys("spersist", sexpire::spersist),
    keys("spexpire", sexpire::spexpire),
    keys("spexpireat", sexpire::spexpireat),
    keys("spexpiretime", sexpire::spexpiretime),
    keys("spop", spop::spop),
    keys("spttl", sexpire::spttl),
    keys("srandmember", srandmember::srandmember),
    keys("srem", srem::srem),
    keys("sscan", sscan::sscan),
    keys("sttl", sexpire::sttl),
    keys("sunion", sunion::sunion),
    keys("sunioncard", card::sunioncard),
    keys("sunionstore", sunion::sunionstore),
];

/// The sets of one algebra, absent ones included; most commands name a few.
type Sets<'s> = SmallVec<Option<AliveSet<'s>>, 8>;

/// The sets under these keys, in their order.
fn gather<'s, 'k>(space: &'s mut Space<'_>, names: impl Iterator<Item = &'k [u8]> + Clone) -> Result<Sets<'s>, Error> {
    let mut there: SmallVec<bool, 8> = SmallVec::new();
    for name in names.clone() {
        there.push(space.read::<Set>(&space.key(name))?.is_some());
    }
    let (space, moment) = (&*space, space.moment());
    let borrow = |(name, there)| {
        if there { space.read_again::<Set>(&space.key(name)).map(|set| set.alive(moment)) } else { None }
    };
    Ok(names.zip(there).map(borrow).collect())
}

/// How many members are looked for at a time.
pub(crate) const TOGETHER: usize = 16;

/// Shows the members of a set that are in all `others` (`IN_ALL`), or else in none, as long as `f` returns true. Members are looked
/// for a few at a time, so that memory is waited for once and not for each.
fn sift<'s, const IN_ALL: bool>(set: AliveSet<'s>, others: &[AliveSet<'_>], mut f: impl FnMut(Item<'s>) -> bool) {
    let mut members = set.iter();
    if others.iter().any(|set| set.may_hide()) {
        let holds = |bytes: &[u8]| others.iter().all(|set| set.contains(bytes) == IN_ALL);
        members.all(|member| !member.with_bytes(holds) || f(member));
        return;
    }
    let test = |hash, bytes: &[u8]| others.iter().all(|set| set.stored.contains_hashed(hash, bytes) == IN_ALL);
    let looks = others.iter().any(|set| set.stored.encoding() == "hashtable");
    if others.iter().all(|set| set.stored.len() <= structures::table::CACHED) {
        let holds = |bytes: &[u8]| test(if looks { hash(bytes) } else { 0 }, bytes);
        members.all(|member| !member.with_bytes(holds) || f(member));
        return;
    }
    let (mut some, mut hashes) = ([Item::Int(0); TOGETHER], [0; TOGETHER]);
    loop {
        let mut count = 0;
        let is_last = members.all(|member| {
            (some[count], hashes[count]) = (member, if looks { member.with_bytes(hash) } else { 0 });
            count += 1;
            count < TOGETHER
        });
        others.iter().for_each(|set| set.stored.fetch(&hashes[..count]));
        let mut looked = some[..count].iter().zip(&hashes);
        if !looked.all(|(&member, &hash)| !member.with_bytes(|bytes| test(hash, bytes)) || f(member)) || is_last {
            return;
        }
    }
}

/// Answers a member.
#[inline]
fn answer(reply: &mut Reply, member: Item<'_>) {
    match member {
        Item::Bytes(bytes) => reply.bulk(bytes),
        Item::Int(n) => reply.bulk_int(n),
        Item::Packed(packed) => reply.bulk(packed.text_in(&mut Default::default())),
    }
}

/// Answers all members.
fn answer_all(reply: &mut Reply, set: AliveSet<'_>) {
    reply.set(set.len());
    set.iter().for_each(|member| answer(reply, member));
}

/// What the removal of members has left of a set.
struct Removal {
    is_empty: bool,
    has_lost_ttls: bool,
}

impl Removal {
    #[inline]
    fn of(set: &Set, had_ttls: bool) -> Self {
        Removal { is_empty: set.is_empty(), has_lost_ttls: had_ttls && set.expiring() == 0 }
    }

    /// Raises the event, and deletes an empty key.
    #[inline]
    fn report(self, ctx: &mut Context<'_, '_>, key: &Key<'_>, event: &'static str, count: usize) {
        if self.has_lost_ttls {
            ctx.space.untimed(key);
        }
        ctx.changed(key, class::SET, event, count as u64);
        if self.is_empty {
            ctx.delete_if_empty::<Set>(key);
        }
    }
}

/// The result of an algebra that is to be stored.
struct Outcome {
    set: Set,
    /// An input may have expired members, which a replica would count.
    hides_members: bool,
}

impl Outcome {
    /// Gives each member the expiry time that `merge` makes of those that it has in the inputs, if it has any.
    /// For each input it walks the smaller of that and the result.
    fn new(mut set: Set, inputs: &Sets<'_>, merge: fn(i64, i64) -> i64) -> Self {
        for input in inputs.iter().flatten().filter(|input| input.stored.expiring() > 0) {
            let shorter = if set.len() < input.stored.len() { set.iter() } else { input.iter() };
            let expiry = |member: Item<'_>| Some((member.with_bytes(|it| input.expire(it))??, member.to_vec()));
            for (at, member) in Vec::from_iter(shorter.filter_map(expiry)) {
                if let Some(present) = set.expire_at(i64::MIN, &member) {
                    set.set_expire(&member, Some(present.map_or(at, |present| merge(present, at))));
                }
            }
        }
        Outcome { set, hides_members: inputs.iter().flatten().any(|input| input.may_hide()) }
    }

    /// Stores it and replies with its size. An empty result is no key at all.
    fn store(self, ctx: &mut Context<'_, '_>, target: &Key<'_>, event: &'static str) {
        let len = self.set.len();
        if self.hides_members && (len > 0 || ctx.space.exists(target)) {
            expired::propagate_result(ctx, target, &self.set);
        }
        if len == 0 {
            ctx.delete(target);
        } else {
            ctx.overwrite(target, |ctx| ctx.space.insert_value(target, Value::Set(self.set), Expiry::None));
            ctx.changed(target, class::SET, event, 1);
        }
        ctx.reply.length(len);
    }
}
