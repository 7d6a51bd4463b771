//! Sets: members without order, and what several sets have in common or apart.
//!
//! The algebra borrows all its sets at once. A lookup may delete an expired key, so each key is looked up first, which
//! settles what is there, and then all are borrowed together: [`gather`].

use command::binding::{Binding, keys};
use command::context::Context;
use command::effects::class;
use keyspace::{Expiry, Key, Space};
use resp::error::Error;
use resp::reply::Reply;
use smallvec::SmallVec;
use structures::hash::hash;
use value::{Item, Set, Value};

mod card;
mod sadd;
mod sdiff;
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
    keys("scard", smembers::scard),
    keys("sdiff", sdiff::sdiff),
    keys("sdiffcard", card::sdiffcard),
    keys("sdiffstore", sdiff::sdiffstore),
    keys("sinter", sinter::sinter),
    keys("sintercard", card::sintercard),
    keys("sinterstore", sinter::sinterstore),
    keys("sismember", sismember::sismember),
    keys("smembers", smembers::smembers),
    keys("smismember", sismember::smismember),
    keys("smove", smove::smove),
    keys("spop", spop::spop),
    keys("srandmember", srandmember::srandmember),
    keys("srem", srem::srem),
    keys("sscan", sscan::sscan),
    keys("sunion", sunion::sunion),
    keys("sunioncard", card::sunioncard),
    keys("sunionstore", sunion::sunionstore),
];

/// The sets of one algebra, absent ones included; most commands name a few.
type Sets<'s> = SmallVec<Option<&'s Set>, 8>;

/// The sets under these keys, in their order.
fn gather<'s, 'k>(space: &'s mut Space<'_>, names: impl Iterator<Item = &'k [u8]> + Clone) -> Result<Sets<'s>, Error> {
    let mut there: SmallVec<bool, 8> = SmallVec::new();
    for name in names.clone() {
        there.push(space.read::<Set>(&space.key(name))?.is_some());
    }
    let space = &*space;
    let borrow = |(name, there)| if there { space.read_again::<Set>(&space.key(name)) } else { None };
    Ok(names.zip(there).map(borrow).collect())
}

/// How many members are looked for at a time.
pub(crate) const TOGETHER: usize = 16;

/// Shows those members of a set to `f` for which `test` holds, as long as that answers true. Members are looked for in the
/// `others` a few at a time, so that memory is waited for once and not for each.
fn sift<'s>(set: &'s Set, others: &[&Set], test: impl Fn(u64, &[u8]) -> bool, mut f: impl FnMut(Item<'s>) -> bool) {
    let looks = others.iter().any(|set| set.encoding() == "hashtable");
    let mut members = set.iter();
    if others.iter().all(|set| set.len() <= structures::table::CACHED) {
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
        others.iter().for_each(|set| set.fetch(&hashes[..count]));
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
fn answer_all(reply: &mut Reply, set: &Set) {
    reply.set(set.len());
    set.iter().for_each(|member| answer(reply, member));
}

/// Stores the result of an algebra and answers its size. An empty result is no key at all.
fn store(ctx: &mut Context<'_, '_>, target: &Key<'_>, result: Set, event: &'static str) {
    let len = result.len();
    if len == 0 {
        ctx.delete(target);
    } else {
        ctx.overwrite(target, |ctx| ctx.space.insert_value(target, Value::Set(result), Expiry::None));
        ctx.changed(target, class::SET, event, 1);
    }
    ctx.reply.length(len);
}
