//! XADD: an entry at the end of a stream, under an ID that is above all that were there.
//!
//! `*` lets the server choose the ID, `ms-*` its number within a millisecond. What is journalled has the ID that was chosen, so
//! that everybody has the same.
//!
//! With IDMP a producer gives its message a name, and a message that it sends again is not added again: the answer is the ID that it
//! got before. IDMPAUTO makes the name of the contents. What is journalled for that, and for words about deliveries, are the entry, the
//! result of trimming, and the name.
//!
//! Redis journals a new message with its name and its ID, and a duplicate with `*`. What it has decided holds here, however late it is read.

use command::context::{Context, Done, Env};
use command::effects::class;
use resp::args::Args;
use resp::error::{self, Error};
use smallvec::SmallVec;
use structures::number;
use value::stream::{Pair, Told};
use value::{Item, Stream, StreamId};
use xxhash_rust::xxh3::Xxh3;

use super::references::Policy;
use super::xcfgset::{self, duplicate, note};
use super::xtrim::{LOOKS, Name, Options, journal};
use super::{answer_id, id};

/// All fields and values of an entry together take no more bytes.
const MOST_BYTES: usize = 1 << 30;

/// The ID that a client wants.
#[derive(Clone, Copy)]
pub(super) enum Wish {
    Auto,
    /// Of this millisecond.
    Within(u64),
    /// The first of this millisecond. On an active-active site, its sequence number identifies the site's primary.
    First(u64),
    This(StreamId),
}

impl Wish {
    pub(super) fn parse(arg: &[u8]) -> Result<Self, Error> {
        match arg {
            b"*" => Ok(Self::Auto),
            [ms @ .., b'-', b'*'] => number::parse_u64(ms).map(Self::Within).ok_or(error::stream::INVALID_ID),
            _ => Ok(Self::This(id(arg, 0)?)),
        }
    }

    /// The ID behind `last` that fulfils it.
    fn fulfil(self, last: StreamId, now: i64, env: &Env) -> Result<StreamId, Error> {
        if last == StreamId::MAX {
            return Err(error::stream::XADD_EXHAUSTED);
        }
        let now = now.max(0).cast_unsigned();
        let id = match self {
            Self::Auto if now > last.ms => Some(StreamId::new(now, 0)),
            Self::Auto => last.next(),
            Self::Within(ms) if ms == last.ms => last.seq.checked_add(1).map(|seq| StreamId::new(ms, seq)),
            Self::Within(ms) => Some(StreamId::new(ms, 0)),
            Self::First(ms) => Some(StreamId::new(ms, 0)).filter(|id| *id > last),
            Self::This(id) => Some(id),
        };
        let id = match (id, &env.interceptor) {
            (Some(id), Some(interceptor)) if !matches!(self, Self::This(_)) => {
                let within = |ms, least| Some(StreamId::new(ms, interceptor.stream_sequence(least)?));
                let next_ms = id.ms.checked_add(1).filter(|_| matches!(self, Self::Auto));
                within(id.ms, id.seq).or_else(|| within(next_ms?, 0))
            }
            _ => id,
        };
        id.filter(|id| *id > last).ok_or(error::stream::XADD_SMALL_ID)
    }
}

/// The name of a message that is called by its contents. Where a field ends counts, the order of fields does not.
fn name_of(words: Args<'_>) -> [u8; 16] {
    let mut pairs: SmallVec<[&[u8]; 2], 8> =
        (0..words.len()).step_by(2).map(|at| [words.at(at), words.at(at + 1)]).collect();
    pairs.sort_unstable();
    let mut hash = Xxh3::new();
    for word in pairs.into_iter().flatten() {
        hash.update(&(word.len() as u64).to_le_bytes());
        hash.update(word);
    }
    hash.digest128().to_be_bytes()
}

pub(super) fn xadd(ctx: &mut Context<'_, '_>) -> Done {
    let options = Options::parse(ctx, true)?;
    let Some(arg) = ctx.args.get(options.end) else {
        return Err(error::common::wrong_arity(ctx.row.fullname).into());
    };
    let wish = match Wish::parse(arg)? {
        Wish::This(id) if ctx.env.interceptor.is_some() && id.ms > 0 && !arg.contains(&b'-') => Wish::First(id.ms),
        wish => wish,
    };
    if options.message.is_some() && !matches!(wish, Wish::Auto) && !ctx.env.obey {
        return Err(error::stream::IDMP_NEEDS_AUTO_ID.into());
    }
    let first = options.end + 1;
    let words = ctx.args.len().saturating_sub(first);
    if words < 2 || !words.is_multiple_of(2) {
        return Err(error::common::wrong_arity(ctx.row.fullname).into());
    }
    if matches!(wish, Wish::This(StreamId::MIN)) {
        return Err(error::stream::XADD_ZERO_ID.into());
    }
    let args = ctx.args;
    let by_content;
    let message: Option<(&[u8], &[u8])> = match options.message {
        Some((producer, Name::Told(name))) => Some((producer, name)),
        Some((producer, Name::Content)) => {
            by_content = name_of(args.from(first));
            Some((producer, &by_content))
        }
        None => None,
    };
    let pairs: SmallVec<Pair<'_>, 8> = (first..args.len())
        .step_by(2)
        .map(|at| (Item::Bytes(args.at(at)).canonical(), Item::Bytes(args.at(at + 1)).canonical()))
        .collect();
    let (key, now, limits) = (ctx.key(1), ctx.now().0, ctx.env.limits);
    let check_size = || match (first..args.len()).map(|at| args.at(at).len()).sum::<usize>() {
        0..=MOST_BYTES => Ok(()),
        _ => Err(error::stream::XADD_TOO_LARGE),
    };
    let (stream, id) = match ctx.space.edit::<Stream>(&key)? {
        Some(stream) => {
            if message.is_some() && ctx.env.obey && matches!(wish, Wish::Auto) {
                let producers = stream.producers_mut();
                producers.duplicates = producers.duplicates.saturating_add(1);
                ctx.reply.null();
                return Ok(());
            }
            if let Some((producer, name)) = message
                && !ctx.env.obey
                && let Some(id) = duplicate(stream, producer, name, now)
            {
                answer_id(ctx.reply, id);
                return Ok(());
            }
            let id = wish.fulfil(stream.log.last_id, now, ctx.env)?;
            check_size()?;
            (stream, id)
        }
        None if options.no_stream => {
            ctx.reply.null();
            return Ok(());
        }
        None => {
            let id = wish.fulfil(StreamId::MIN, now, ctx.env)?;
            check_size()?;
            (ctx.space.edit_or_create::<Stream>(&key)?, id)
        }
    };
    stream.log.append(id, &pairs, &limits);
    let has_new_limits = message.is_some() && xcfgset::begin(stream, ctx.env.idmp_limits);
    if let Some((producer, name)) = message {
        note(stream, (producer, name), id, now);
    }
    let is_logged = ctx.effects.is_logged();
    let mut replaced: SmallVec<(usize, Vec<u8>), 3> = SmallVec::new();
    // What is journalled apart from the entry tells the result of trimming as well.
    let policy = options.policy.or(message.map(|_| Policy::Keep));
    let mut trimmed = None;
    if let Some(trimming) = &options.trimming {
        trimmed = Some(trimming.apply(stream, policy, LOOKS));
        if is_logged {
            replaced.extend(trimming.result(&stream.log).into_iter().flatten());
        }
    }
    ctx.space.garbage.extend(trimmed.as_mut().and_then(|trimmed| trimmed.spent.take()));
    if is_logged && !matches!(wish, Wish::This(_)) {
        replaced.push((options.end, id.text().to_vec()));
    }
    ctx.changed(&key, class::STREAM, "xadd", 1);
    if trimmed.as_ref().is_some_and(|trimmed| trimmed.count > 0) {
        ctx.notify(&key, class::STREAM, "xtrim");
    }
    if policy.is_some() {
        let db = ctx.space.db;
        let (text, fields) = (id.text(), args.from(first));
        let words: Vec<&[u8]> = [&b"XADD"[..], key.bytes, &text].into_iter().chain(fields.iter()).collect();
        ctx.effects.rewrite(db, &words);
        if let Some(trimmed) = &trimmed {
            trimmed.journal(ctx, &key);
        }
        if has_new_limits {
            xcfgset::journal_limits(ctx, &key, ctx.env.idmp_limits);
        }
        if let Some((producer, name)) = message {
            xcfgset::journal(ctx, &key, Told::Message(producer, name), id);
        }
    } else if !replaced.is_empty() {
        journal(ctx, &options, &replaced);
    }
    answer_id(ctx.reply, id);
    Ok(())
}
