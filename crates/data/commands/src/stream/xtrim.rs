//! XTRIM: the oldest entries go. XADD trims by the same words.
//!
//! `~` drops whole blocks only, which costs next to nothing, and drops no more than LIMIT entries. A replica has other
//! blocks, so what it is told is the result: `MAXLEN = <length>` or `MINID = <first ID>`.
//!
//! With a word about deliveries ([`Policy`]) the result is told as well. ACKED trims up to the first entry that a group wants, which costs
//! nothing, and then looks for single ones behind it: XADD at a bounded number of them, since it is called again and again.
//! With DELREF and ACKED, `~` means no more than that LIMIT holds.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::Key;
use resp::error::{self, Error};
use structures::number;
use value::stream::{Groups, Keep, Log, Parts, Trim};
use value::{Stream, StreamId, Value};

use super::id;
use super::references::{Gone, Policy, first_wanted, is_wanted};
use super::xadd::Wish;
use crate::options::{integer, is};

/// Blocks that are freed at once instead of in the background.
const FEW_BLOCKS: usize = 64;

/// Entries that XADD looks at to find one that nobody wants.
pub(super) const LOOKS: usize = 1000;

/// The trimming that arguments ask for.
pub(super) struct Trimming {
    trim: Trim,
    /// Where the threshold stands.
    at: usize,
}

/// What a producer calls its message.
#[derive(Clone, Copy)]
pub(super) enum Name<'a> {
    Told(&'a [u8]),
    /// IDMPAUTO: equal contents have the same name.
    Content,
}

/// The options of XADD in front of its ID, and those of XTRIM.
#[derive(Default)]
pub(super) struct Options<'a> {
    pub(super) trimming: Option<Trimming>,
    /// What becomes of the deliveries of trimmed entries, if it was said.
    pub(super) policy: Option<Policy>,
    /// The producer and the name that it gives to its message.
    pub(super) message: Option<(&'a [u8], Name<'a>)>,
    /// Where the first argument stands that is no option.
    pub(super) end: usize,
    pub(super) no_stream: bool,
    has_limit: bool,
}

impl<'a> Options<'a> {
    /// Reads them. XTRIM has nothing else; for XADD the ID ends them.
    pub(super) fn parse(ctx: &Context<'a, '_>, is_xadd: bool) -> Result<Self, Error> {
        let args = ctx.args;
        let (mut options, mut limit) = (Options::default(), None);
        let mut at = 2;
        while let Some(word) = args.get(at) {
            let has_more = at + 1 < args.len();
            let is_maxlen = is(word, "MAXLEN");
            if is_xadd && word == b"*" {
                break;
            } else if has_more && (is_maxlen || is(word, "MINID")) {
                if options.trimming.is_some() {
                    return Err(error::stream::MAXLEN_AND_MINID);
                }
                let sign = args.get(at + 1).filter(|sign| at + 2 < args.len() && matches!(sign, [b'~' | b'=']));
                at += 1 + usize::from(sign.is_some());
                let keep = if is_maxlen {
                    let count = integer(args.at(at))?;
                    Keep::Newest(u64::try_from(count).map_err(|_| error::stream::MAXLEN_NEGATIVE)?)
                } else {
                    Keep::From(id(args.at(at), 0)?)
                };
                let trim = Trim { keep, approximate: sign == Some(b"~"), limit: 0, before: StreamId::MAX };
                options.trimming = Some(Trimming { trim, at });
            } else if has_more && is(word, "LIMIT") {
                at += 1;
                let count = integer(args.at(at))?;
                limit = Some(u64::try_from(count).map_err(|_| error::stream::LIMIT_NEGATIVE)?);
            } else if is_xadd && is(word, "NOMKSTREAM") {
                options.no_stream = true;
            } else if let Some(policy) = Policy::read(word).filter(|_| options.policy.is_none()) {
                options.policy = Some(policy);
            } else if is_xadd && is(word, "IDMP") && at + 2 < args.len() {
                options.name(args.at(at + 1), Name::Told(args.at(at + 2)))?;
                at += 2;
            } else if is_xadd && is(word, "IDMPAUTO") && has_more {
                options.name(args.at(at + 1), Name::Content)?;
                at += 1;
            } else if is_xadd {
                break;
            } else {
                return Err(error::common::SYNTAX);
            }
            at += 1;
        }
        (options.end, options.has_limit) = (at, limit.is_some());
        if is_xadd
            && (limit.is_some() || options.trimming.is_some())
            && let Some(arg) = args.get(at)
        {
            Wish::parse(arg)?;
        }
        options.limit(ctx, limit, is_xadd)?;
        Ok(options)
    }

    /// Takes the name of the message.
    fn name(&mut self, producer: &'a [u8], name: Name<'a>) -> Result<(), Error> {
        match (self.message.replace((producer, name)), producer, name) {
            (Some(_), ..) => Err(error::stream::IDMP_TWICE),
            (_, b"", Name::Content) => Err(error::stream::IDMPAUTO_NO_PRODUCER),
            (_, b"", _) => Err(error::stream::IDMP_NO_PRODUCER),
            (.., Name::Told(b"")) => Err(error::stream::IDMP_NO_NAME),
            _ => Ok(()),
        }
    }

    /// How many entries may go: what is told, or what a hundred full blocks hold. Who has been told a result trims all.
    fn limit(&mut self, ctx: &Context<'_, '_>, limit: Option<u64>, is_xadd: bool) -> Result<(), Error> {
        let Some(Trimming { trim, .. }) = &mut self.trimming else {
            return match limit {
                Some(1..) => Err(error::stream::LIMIT_WITHOUT_TRIM),
                _ if !is_xadd => Err(error::stream::TRIM_WITHOUT_STRATEGY),
                Some(0) if !ctx.env.obey => Err(error::stream::LIMIT_WITHOUT_TILDE),
                _ => Ok(()),
            };
        };
        if ctx.env.obey {
            return Ok(());
        }
        if limit.is_some() && !trim.approximate {
            return Err(error::stream::LIMIT_WITHOUT_TILDE);
        }
        if trim.approximate {
            trim.limit = limit.unwrap_or(match ctx.env.limits.stream_node_entries as u64 {
                0 => 10_000,
                entries => entries.saturating_mul(100).min(1_000_000),
            });
        }
        Ok(())
    }
}

/// What has come of a trimming.
pub(super) struct Trimmed {
    /// How many entries have gone.
    pub(super) count: usize,
    /// What is left of them to be freed.
    pub(super) spent: Option<Value>,
    /// The first ID that stays, if any went before it.
    from: Option<StreamId>,
    /// What went from behind it, and deliveries.
    gone: Gone,
}

impl Trimmed {
    /// Journals the result by commands that every server knows.
    pub(super) fn journal(&self, ctx: &mut Context<'_, '_>, key: &Key<'_>) {
        if let Some(from) = self.from {
            ctx.effects.rewrite(ctx.space.db, &[b"XTRIM", key.bytes, b"MINID", b"=", &from.text()]);
        }
        self.gone.journal(ctx, key);
    }
}

impl Trimming {
    /// Trims a stream. Of entries that stand behind one that a group wants, it looks at `looks`.
    pub(super) fn apply(&self, stream: &mut Stream, policy: Option<Policy>, looks: usize) -> Trimmed {
        let (mut trim, mut gone) = (self.trim, Gone::default());
        let Some(policy) = policy else {
            let (count, spent) = stream.log.trim(&trim);
            return Trimmed { count, spent: to_be_freed(spent), from: None, gone };
        };
        trim.approximate &= policy == Policy::Keep;
        if policy == Policy::Acked {
            trim.before = first_wanted(&stream.groups);
        }
        let before = (policy == Policy::Delete).then(|| stream.log.clone());
        let (mut count, spent) = stream.log.trim(&trim);
        let first = if stream.is_empty() { StreamId::MAX } else { stream.log.first_id() };
        let from = (count > 0).then_some(first);
        if let Some(before) = before {
            gone.forget_trimmed(&before, stream);
        }
        if policy == Policy::Acked && first >= trim.before && !stream.groups.is_empty() {
            let Parts { log, groups, .. } = &mut **stream;
            let unwanted = unwanted(log, groups, trim.keep, looks);
            let allowed = if trim.limit == 0 { usize::MAX } else { (trim.limit as usize).saturating_sub(count) };
            count += unwanted.into_iter().take(allowed).filter(|id| gone.remove(log, *id)).count();
        }
        Trimmed { count, spent: to_be_freed(spent), from, gone }
    }

    /// What takes the place of arguments in the journal, if the result does not follow from them.
    pub(super) fn result(&self, log: &Log) -> Option<[(usize, Vec<u8>); 2]> {
        let threshold = match self.trim.keep {
            Keep::Newest(_) => number::unsigned(log.len() as u64).to_vec(),
            Keep::From(_) => log.base_id().unwrap_or(StreamId::MAX).text().to_vec(),
        };
        self.trim.approximate.then(|| [(self.at - 1, b"=".to_vec()), (self.at, threshold)])
    }
}

fn to_be_freed(spent: Log) -> Option<Value> {
    (spent.blocks() > FEW_BLOCKS).then(|| Value::Stream(Stream::from(spent)))
}

/// Entries that are too many and that no group wants, though it wants earlier ones.
fn unwanted(log: &Log, groups: &Groups, keep: Keep, looks: usize) -> Vec<StreamId> {
    let read_by_all = groups.values().map(|group| group.last_id).min().unwrap_or(StreamId::MAX);
    let (most, last) = match keep {
        Keep::Newest(count) => (log.len().saturating_sub(usize::try_from(count).unwrap_or(usize::MAX)), StreamId::MAX),
        Keep::From(id) => (usize::MAX, id.prev().unwrap_or(StreamId::MIN)),
    };
    let some = log.range(StreamId::MIN, last.min(read_by_all)).take(looks).map(|entry| entry.id);
    some.filter(|id| !is_wanted(groups, *id)).take(most).collect()
}

/// Journals the command with some of its arguments replaced, and without LIMIT: servers refuse that with `=` from a client, such as
/// a tool that replays the replication stream.
pub(super) fn journal(ctx: &mut Context<'_, '_>, options: &Options<'_>, replaced: &[(usize, Vec<u8>)]) {
    if !ctx.effects.is_logged() {
        return;
    }
    let mut words: Vec<&[u8]> = ctx.args.iter().collect();
    words[0] = ctx.logged_name();
    for (at, word) in replaced {
        words[*at] = word;
    }
    if options.has_limit {
        let is_limit = |at: usize| (2..options.end).contains(&at) && is(ctx.args.at(at), "LIMIT");
        let kept = (0..words.len()).filter(|&at| !is_limit(at) && !is_limit(at.saturating_sub(1)));
        words = kept.map(|at| words[at]).collect();
    }
    ctx.effects.rewrite(ctx.space.db, &words);
}

pub(super) fn xtrim(ctx: &mut Context<'_, '_>) -> Done {
    let options = Options::parse(ctx, false)?;
    let key = ctx.key(1);
    let (Some(trimming), Some(stream)) = (&options.trimming, ctx.space.edit::<Stream>(&key)?) else {
        ctx.reply.integer(0);
        return Ok(());
    };
    let mut trimmed = trimming.apply(stream, options.policy, usize::MAX);
    let result = trimming.result(&stream.log);
    ctx.space.garbage.extend(trimmed.spent.take());
    if trimmed.count > 0 {
        ctx.changed(&key, class::STREAM, "xtrim", trimmed.count as u64);
        match result {
            _ if options.policy.is_some() => trimmed.journal(ctx, &key),
            Some(result) => journal(ctx, &options, &result),
            None => {}
        }
    }
    ctx.reply.length(trimmed.count);
    Ok(())
}
