//! BITOP: strings combined bit by bit, and the result kept under a key.
//!
//! Shorter strings go on with zeros up to the length of the longest, which is the length of the result and the answer;
//! when all are empty the destination is deleted. Absent keys are empty strings.
//!
//! DIFF, DIFF1, ANDOR and ONE are those of Redis 8.2, which Valkey does not know; so that every replica and every reader of
//! the AOF understands what is journalled for them, it is the result, not the command.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::Expiry;
use resp::error::{self, Error};
use smallvec::SmallVec;
use structures::bits::Op;
use value::Bitmap;

use crate::options::is;

const OPERATIONS: [(&str, Op); 8] = [
    ("AND", Op::And),
    ("OR", Op::Or),
    ("XOR", Op::Xor),
    ("NOT", Op::Not),
    ("DIFF", Op::Diff),
    ("DIFF1", Op::Diff1),
    ("ANDOR", Op::AndOr),
    ("ONE", Op::One),
];

fn operation(ctx: &Context<'_, '_>) -> Result<Op, Error> {
    let found = OPERATIONS.into_iter().find(|(name, _)| is(ctx.args.at(1), name));
    let (name, op) = found.ok_or(error::common::SYNTAX)?;
    match (op, ctx.args.len() - 3) {
        (Op::Not, sources) if sources != 1 => Err(error::bitmap::BITOP_NOT),
        (Op::Diff | Op::Diff1 | Op::AndOr, 1) => Err(error::bitmap::bitop_two_sources(name)),
        _ => Ok(op),
    }
}

pub(super) fn bitop(ctx: &mut Context<'_, '_>) -> Done {
    let op = operation(ctx)?;
    // A first look counts the accesses and deletes what has expired; the second one then borrows all sources at once.
    for name in ctx.args.from(3) {
        ctx.space.read_string(&ctx.space.key(name))?;
    }
    let result = {
        let source = |name| Some(ctx.space.glance(&ctx.space.key(name))?.string().ok()?.bitmap());
        let sources: SmallVec<Bitmap<'_>, 8> =
            ctx.args.from(3).iter().map(|name| source(name).unwrap_or_default()).collect();
        Bitmap::combine(op, &sources)
    };
    let (db, key) = (ctx.space.db, ctx.key(2));
    let known_to_all = matches!(op, Op::And | Op::Or | Op::Xor | Op::Not);
    let len = result.len();
    let is_deleted = len == 0 && ctx.delete(&key);
    if len == 0 {
        if is_deleted && !known_to_all {
            ctx.effects.rewrite(db, &[b"DEL", key.bytes]);
        }
    } else {
        let logged = (!known_to_all).then(|| result.clone());
        ctx.overwrite(&key, |ctx| ctx.space.set_raw(&key, result, Expiry::None));
        ctx.changed(&key, class::STRING, "set", 1);
        if let Some(string) = logged.as_ref().and_then(|result| result.sparse()) {
            ctx.effects.rewrite(db, &[b"DEL", key.bytes]);
            for words in string.commands(key.bytes) {
                ctx.effects.rewrite(db, &words.iter().map(Vec::as_slice).collect::<Vec<_>>());
            }
        } else if let Some(result) = logged {
            ctx.effects.rewrite(db, &[b"SET", key.bytes, &result.bytes()]);
        }
    }
    if known_to_all && ctx.row.fullname == "bitroarop" && (len > 0 || is_deleted) {
        let words: Vec<&[u8]> = [&b"BITOP"[..]].into_iter().chain(ctx.args.from(1)).collect();
        ctx.effects.rewrite(db, &words);
    }
    ctx.reply.length(len);
    Ok(())
}
