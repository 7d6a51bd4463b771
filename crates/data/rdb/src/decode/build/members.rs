//! Sets whose members have expiry times.

use value::{Limits, Set, Value};

use super::{Done, listpack_of, non_empty};
use crate::read::Text;
use crate::{Damage, Kind};

pub(super) fn add(
    set: &mut Set,
    kind: Kind,
    member: &[u8],
    expire: Option<i64>,
    limits: &Limits,
) -> Result<(), Damage> {
    let is_new = set.add(member, limits) && (expire.is_none() || set.set_expire(member, expire));
    is_new.ok_or(Damage::Duplicate(kind))
}

/// A listpack of members and times, in which 0 is never.
pub(super) fn from_listpack(text: &Text<'_>, limits: &Limits) -> Result<Done, Damage> {
    let kind = Kind::SET_LISTPACK_EX;
    let pack = listpack_of(kind, text.bytes(&mut Vec::new())?)?;
    let (mut set, mut items) = (Set::new(), pack.iter());
    while let Some(member) = items.next() {
        let expire = items.next().ok_or(Damage::Structure(kind))?;
        let expire = expire.int().filter(|at| *at >= 0).ok_or(Damage::FieldExpiry)?;
        add(&mut set, kind, &member.text(), (expire > 0).then_some(expire), limits)?;
    }
    Ok(non_empty(Value::Set(set)))
}
