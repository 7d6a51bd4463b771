//! What each write command means. Comparing values cannot tell: `INCR` and `SET` may leave the same one.
//!
//! An intent is asked before the handler runs, once for each key that the command may write. It need not check the arguments: if
//! they are wrong the handler fails, and the edit is dropped.

use std::borrow::Cow;
use std::ops::{ControlFlow, Range};

use crate::crdt::Kind;
use command::row::Row;
use keyspace::View;
use resp::args::Args;
use structures::{extended, number};
use value::{End, LexBound, List, ScoreBound, Stream, Zset};

use super::edit::{Edit, Names};
use super::list::ListEdit;
use crate::stream::record::{StreamEdit, ids};
use crate::visible;

/// A command, and one of its keys before it runs.
pub(super) struct Request<'a, 'v> {
    pub args: Args<'a>,
    /// Which of the written keys it is.
    pub nth: usize,
    pub view: Option<&'v View<'v>>,
}

pub(super) type Intent = for<'a> fn(&Request<'a, '_>) -> Edit<'a>;

/// The intent of a write command; `None` if a site does not support it.
pub(super) fn of(row: &Row) -> Option<Intent> {
    Some(match row.fullname {
        "set" => |it| it.set(2..3),
        "msetex" => |it| it.set(2..it.number(1).map_or(0, |keys| 2 + 2 * keys.clamp(0, it.args.len() as i64) as usize)),
        "setnx" | "setex" | "psetex" | "getset" | "mset" | "msetnx" | "bitop" => |_| Edit::Replace,
        "bitconvert" | "bitroarop" => |_| Edit::Replace,
        "rename" | "renamenx" | "copy" | "move" | "restore" | "restore-asking" | "sort" | "himport|set" => {
            |_| Edit::Replace
        }
        "sdiffstore" | "sinterstore" | "sunionstore" | "zdiffstore" | "zinterstore" | "zunionstore" => {
            |_| Edit::Replace
        }
        "zrangestore" | "geosearchstore" | "georadius" | "georadiusbymember" => |_| Edit::Replace,
        "del" | "unlink" | "getdel" => |_| Edit::Delete,
        "delex" | "delifeq" => |_| Edit::Nothing,
        command if sets_deadline(command) => |_| Edit::SetDeadline,
        "append" | "setrange" | "setbit" | "bitfield" | "pfadd" | "pfmerge" | "pfdebug" => |_| Edit::WriteString,
        "incr" | "decr" | "incrby" | "decrby" | "incrbyfloat" | "increx" => |it| it.increment(Kind::String, b""),

        "hset" | "hmset" | "hsetnx" => |it| Edit::Write(it.names(2..it.args.len(), 2)),
        "hsetex" => |it| {
            let fields = split_fields(&it.args, 2);
            Edit::WriteFields { fields: it.names(fields.clone(), 2), keeps_deadlines: it.keeps_ttl(fields) }
        },
        "hexpire" | "hpexpire" | "hexpireat" | "hpexpireat" | "hpersist" | "hgetex" => {
            |it| Edit::SetFieldDeadlines(it.names(split_fields(&it.args, 1), 1))
        }
        "hincrby" | "hincrbyfloat" => |it| it.increment(Kind::Hash, it.args.at(2)),
        "hdel" | "hgetdel" | "srem" | "zrem" => |it| Edit::Remove(it.names(2..it.args.len(), 1)),

        "sadd" => |it| Edit::Write(it.names(2..it.args.len(), 1)),
        "smove" => |it| if it.nth == 0 { Edit::Remove(it.names(3..4, 1)) } else { Edit::Write(it.names(3..4, 1)) },
        "spop" | "zpopmin" | "zpopmax" | "bzpopmin" | "bzpopmax" | "zmpop" | "bzmpop" => |_| Edit::RemoveReplied,

        "zadd" => |it| it.add_scored(2),
        "geoadd" => |it| it.add_scored(3),
        "zincrby" => |it| it.increment(Kind::SortedSet, it.args.at(3)),
        "zmove" | "bzmove" | "zmovemember" => |it| if it.nth == 0 { Edit::RemoveReplied } else { Edit::WriteReplied },
        "zremrangebyrank" => |it| it.remove_ranks(|zset| it.range(zset.len())),
        "zremrangebyscore" => |it| {
            let bound = |at| ScoreBound::parse(it.args.at(at));
            it.remove_ranks(|zset| Some(zset.ranks_by_score(bound(2)?, bound(3)?)))
        },
        "zremrangebylex" => |it| {
            let bound = |at| LexBound::parse(it.args.at(at));
            it.remove_ranks(|zset| Some(zset.ranks_by_lex(bound(2)?, bound(3)?)))
        },

        "lpush" | "lpushx" => |_| Edit::List(ListEdit::Push(End::Front)),
        "rpush" | "rpushx" => |_| Edit::List(ListEdit::Push(End::Back)),
        "lpop" | "blpop" => |_| Edit::List(ListEdit::Pop(End::Front)),
        "rpop" | "brpop" => |_| Edit::List(ListEdit::Pop(End::Back)),
        "lmpop" => |it| it.pop_from_several(1),
        "blmpop" => |it| it.pop_from_several(2),
        "rpoplpush" | "brpoplpush" => |it| it.move_between(End::Back, End::Front),
        "lmove" | "blmove" | "lmovem" | "blmovem" => |it| it.move_between(it.end(3), it.end(4)),
        "ltrim" => |it| it.edit_list(|list| Some(ListEdit::Trim(it.range(list.len())?.start))),
        "lset" => |it| it.edit_list(|list| list.resolve(it.number(2)?).map(ListEdit::Set)),
        "linsert" => |it| {
            it.edit_list(|list| Some(ListEdit::Insert(*it.find(list, 1).first()? + usize::from(it.is(2, "after")))))
        },
        "lrem" => |it| it.edit_list(|list| Some(ListEdit::Remove(it.find(list, it.number(2)?)))),

        "xadd" | "xtrim" => |it| Edit::Stream(StreamEdit::add_or_trim(it.args, it.stream())),
        "xdel" | "xdelex" => |it| Edit::Stream(StreamEdit::Delete(ids(it.args.from(2)))),
        "xack" | "xackdel" => |it| Edit::Stream(StreamEdit::Acknowledge(it.args.at(2), ids(it.args.from(3)))),
        "xreadgroup" => |it| Edit::Stream(StreamEdit::read(it.args)),
        "xgroup|create" | "xgroup|setid" | "xgroup|destroy" => |it| Edit::Stream(StreamEdit::Group(it.args.at(3))),
        "xgroup|delconsumer" => |it| Edit::Stream(StreamEdit::delete_consumer(it.args, it.stream())),
        "xsetid" => |_| Edit::Stream(StreamEdit::SetLastId),
        "xclaim" | "xautoclaim" | "xnack" | "xgroup|createconsumer" | "xcfgset" | "xidmprecord" => {
            |_| Edit::Stream(StreamEdit::Local)
        }

        command if json::write::logging_handler(command).is_some() => |_| Edit::Document(None),
        _ => return None,
    })
}

/// Whether a command changes only the deadline of its key.
pub(super) fn sets_deadline(command: &str) -> bool {
    matches!(command, "expire" | "pexpire" | "expireat" | "pexpireat" | "persist" | "getex")
}

/// Whether a command writes its elements even if it reports no change, so that they survive a concurrent removal.
pub(super) fn writes_if_equal(command: &str) -> bool {
    matches!(command, "sadd" | "zadd" | "geoadd" | "pfadd")
}

/// Which arguments follow `FIELDS numfields`, if each field takes `width` of them.
fn split_fields(args: &Args<'_>, width: usize) -> Range<usize> {
    let Some(at) = (2..args.len()).find(|at| args.at(*at).eq_ignore_ascii_case(b"fields")) else { return 0..0 };
    let count = args.get(at + 1).and_then(number::parse_u64).map_or(0, |count| count.min(args.len() as u64) as usize);
    at + 2..args.len().min(at + 2 + count * width)
}

impl<'a> Request<'a, '_> {
    fn is(&self, at: usize, word: &str) -> bool {
        self.args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word.as_bytes()))
    }

    /// Whether `KEEPTTL` follows the key, outside of `data`.
    fn keeps_ttl(&self, data: Range<usize>) -> bool {
        (2..self.args.len()).any(|at| !data.contains(&at) && self.is(at, "keepttl"))
    }

    fn number(&self, at: usize) -> Option<i64> {
        number::parse_i64(self.args.get(at)?)
    }

    fn end(&self, at: usize) -> End {
        if self.is(at, "left") { End::Front } else { End::Back }
    }

    fn names(&self, range: Range<usize>, step: usize) -> Names<'a> {
        range.step_by(step).map(|at| Cow::Borrowed(self.args.at(at))).collect()
    }

    /// The indexes from argument 2 to argument 3, where negative ones count from the end.
    fn range(&self, len: usize) -> Option<Range<usize>> {
        let resolve = |index: i64| if index < 0 { index.saturating_add_unsigned(len as u64) } else { index };
        let clamp = |index: i64| usize::try_from(index).unwrap_or(0).min(len);
        let start = clamp(resolve(self.number(2)?));
        Some(start..clamp(resolve(self.number(3)?).saturating_add(1)).max(start))
    }

    fn value(&self, kind: Kind, element: &[u8]) -> Option<Vec<u8>> {
        visible::value(self.view?, kind, element)
    }

    fn stream(&self) -> Option<&Stream> {
        self.view?.collection().ok()
    }

    /// `SET` or `MSETEX`, whose keys and values are `data`.
    fn set(&self, data: Range<usize>) -> Edit<'a> {
        let keeps_ttl = self.keeps_ttl(data) && self.view.is_some_and(|view| view.string().is_ok());
        if keeps_ttl { Edit::WriteString } else { Edit::Replace }
    }

    fn increment(&self, kind: Kind, element: &'a [u8]) -> Edit<'a> {
        match self.view.and_then(|view| view.string().ok()) {
            Some(string) if string.len() > extended::MAX_TEXT => Edit::WriteString,
            _ => Edit::Increment { element, old: self.value(kind, element) },
        }
    }

    /// `ZADD` or `GEOADD`, in which each member is the last of `width` arguments.
    fn add_scored(&self, width: usize) -> Edit<'a> {
        let is_option = |at: &usize| ["nx", "xx", "gt", "lt", "ch", "incr"].iter().any(|word| self.is(*at, word));
        let options = 2..2 + (2..self.args.len()).take_while(is_option).count();
        let has = |word| options.clone().any(|at| self.is(at, word));
        let members = self.names(options.end + width - 1..self.args.len(), width);
        if has("incr") {
            return self.increment(Kind::SortedSet, self.args.at(self.args.len() - 1));
        }
        if !(has("nx") || has("gt") || has("lt")) {
            return Edit::Write(members);
        }
        Edit::WriteChanged(members.into_iter().map(|it| (self.value(Kind::SortedSet, &it), it)).collect())
    }

    fn remove_ranks(&self, ranks: impl FnOnce(&Zset) -> Option<Range<usize>>) -> Edit<'a> {
        let members =
            self.view.and_then(|view| view.collection::<Zset>().ok()).and_then(|it| Some(it.range(ranks(it)?)));
        Edit::Remove(members.into_iter().flatten().map(|(member, _)| Cow::Owned(member.to_vec())).collect())
    }

    fn edit_list(&self, edit: impl FnOnce(&List) -> Option<ListEdit>) -> Edit<'a> {
        self.view.and_then(|view| view.collection::<List>().ok()).and_then(edit).map_or(Edit::Nothing, Edit::List)
    }

    /// The indexes of the first `count` elements that equal argument 3: of all if it is 0, from the back if it is negative.
    fn find(&self, list: &List, count: i64) -> Vec<usize> {
        let mut found = Vec::new();
        list.search(self.args.at(3), usize::MAX, count < 0, |index| {
            found.push(index);
            if found.len() as u64 == count.unsigned_abs() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        found
    }

    /// `LMPOP`, whose `numkeys` is this argument.
    fn pop_from_several(&self, numkeys: usize) -> Edit<'a> {
        let keys = self.number(numkeys).and_then(|keys| usize::try_from(keys).ok()).unwrap_or(0);
        Edit::List(ListEdit::Pop(self.end(keys.saturating_add(numkeys + 1))))
    }

    fn move_between(&self, from: End, to: End) -> Edit<'a> {
        match (self.nth, self.args.at(1) == self.args.at(2)) {
            (0, false) => Edit::List(ListEdit::Pop(from)),
            (_, false) => Edit::List(ListEdit::Push(to)),
            (0, true) => Edit::List(ListEdit::Rotate(from, to)),
            (_, true) => Edit::Nothing,
        }
    }
}

#[cfg(test)]
mod tests {
    use command::row::Flags;
    use resp::args::OwnedArgs;

    #[test]
    fn every_data_command_that_writes_has_an_intent_or_is_refused() {
        let writes =
            command::table::rows().filter(|row| row.has(Flags::WRITE) && commands::find(row.fullname).is_some());
        for row in writes {
            let is_refused = crate::refusal::refusal(row, &OwnedArgs::from_slices(&[row.name()]).as_args()).is_some();
            assert_ne!(super::of(row).is_some() || crate::flush::is_flush(row), is_refused, "{}", row.fullname);
        }
    }
}
