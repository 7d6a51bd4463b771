//! XREAD: what several streams have beyond the IDs that their reader has seen.
//!
//! `$` is what is last at this moment, `+` the last entry itself. Whoever waits is served by the same command, run again with the
//! ID that `$` was.
//!
//! COUNT bounds the entries of each stream, MAXCOUNT and MAXSIZE those of the whole answer. MAXSIZE is a soft limit: the entry that
//! reaches it is the last one.

use command::context::{Block, Context, Done, Instead, Stop};
use keyspace::UnixMillis;
use resp::error::{self, Error};
use resp::reply::{Deferred, Mark, Reply};
use structures::number;
use value::stream::Entry;
use value::{Stream, StreamId};

use super::{answer_entry, id};
use crate::options::{integer, is};

/// The options of XREAD and XREADGROUP, and where the streams are.
pub(super) struct Reading<'a> {
    /// At most so many entries of each stream; 0 is all.
    pub(super) count: u64,
    /// At most so many of all together, and so many bytes.
    budget: Budget,
    /// CLAIM: what has been pending for so many milliseconds is read again first.
    pub(super) claim: Option<i64>,
    /// When to give up waiting, if the reader waits at all, and where that was said.
    wait: Option<Option<UnixMillis>>,
    wait_at: usize,
    /// The group and the consumer.
    pub(super) group: Option<(&'a [u8], &'a [u8])>,
    pub(super) no_ack: bool,
    /// Where the first stream stands, and how many there are.
    first: usize,
    pub(super) streams: usize,
}

impl<'a> Reading<'a> {
    pub(super) fn parse(ctx: &Context<'a, '_>, in_group: bool) -> Result<Self, Error> {
        let args = ctx.args;
        let mut reading = Reading {
            count: 0,
            budget: Budget::default(),
            claim: None,
            wait: None,
            wait_at: 0,
            group: None,
            no_ack: false,
            first: 0,
            streams: 0,
        };
        let mut at = 1;
        while let Some(word) = args.get(at) {
            let more = args.len() - at - 1;
            if is(word, "BLOCK") && more > 0 {
                at += 1;
                (reading.wait, reading.wait_at) = (Some(deadline(ctx, args.at(at))?), at);
            } else if is(word, "COUNT") && more > 0 {
                at += 1;
                reading.count = integer(args.at(at))?.max(0).unsigned_abs();
            } else if is(word, "MAXCOUNT") && more > 0 {
                at += 1;
                reading.budget.entries = Some(positive(args.at(at), error::stream::MAXCOUNT)?);
            } else if is(word, "MAXSIZE") && more > 0 {
                at += 1;
                reading.budget.bytes = Some(positive(args.at(at), error::stream::MAXSIZE)?);
            } else if in_group && is(word, "CLAIM") && more > 0 {
                at += 1;
                reading.claim = match number::parse_i64(args.at(at)).ok_or(error::stream::CLAIM_NOT_INTEGER)? {
                    ..0 => return Err(error::stream::CLAIM_MIN_IDLE),
                    idle => Some(idle),
                };
            } else if is(word, "STREAMS") && more > 0 {
                if !more.is_multiple_of(2) {
                    return Err(error::stream::unbalanced_streams(ctx.row.fullname, if in_group { '>' } else { '$' }));
                }
                (reading.first, reading.streams) = (at + 1, more / 2);
                break;
            } else if is(word, "GROUP") && more >= 2 {
                if !in_group {
                    return Err(error::stream::GROUP_IN_XREAD);
                }
                reading.group = Some((args.at(at + 1), args.at(at + 2)));
                at += 2;
            } else if is(word, "NOACK") {
                if !in_group {
                    return Err(error::stream::NOACK_IN_XREAD);
                }
                reading.no_ack = true;
            } else {
                return Err(error::common::SYNTAX);
            }
            at += 1;
        }
        if reading.streams == 0 {
            return Err(error::common::SYNTAX);
        }
        if reading.budget.entries.is_some_and(|most| (most as u64) < reading.count) {
            return Err(error::stream::MAXCOUNT_BELOW_COUNT);
        }
        Ok(reading)
    }

    /// Where a stream's name stands.
    pub(super) fn key_at(&self, index: usize) -> usize {
        self.first + index
    }

    /// Where its ID stands.
    pub(super) fn id_at(&self, index: usize) -> usize {
        self.first + self.streams + index
    }

    /// What may be answered.
    pub(super) fn budget(&self) -> Budget {
        self.budget
    }

    /// There is nothing to answer: waits, if the reader does. `seen` are the IDs that take the place of `$` then. At the time `due`
    /// there will be something, though no stream changes.
    pub(super) fn wait(
        &self,
        ctx: &mut Context<'_, '_>,
        mut seen: Vec<(usize, Box<[u8]>)>,
        due: Option<UnixMillis>,
    ) -> Done {
        let Some(mut deadline) = self.wait else {
            ctx.reply.null_array();
            return Ok(());
        };
        let due = due.filter(|due| deadline.is_none_or(|deadline| *due < deadline));
        if let Some(due) = due {
            // The command begins again then, and waits for the rest of its time.
            if let Some(deadline) = deadline {
                seen.push((self.wait_at, number::int(deadline.0 - due.0).to_vec().into()));
            }
            deadline = Some(due);
        }
        ctx.block(self.first..self.first + self.streams, deadline, Instead::NullArray).map_err(|stop| match stop {
            Stop::Block(block) => Stop::Block(Block { replaced: seen, begins_again: due.is_some(), ..block }),
            stop => stop,
        })
    }
}

fn positive(arg: &[u8], wrong: Error) -> Result<usize, Error> {
    number::parse_i64(arg).and_then(|n| usize::try_from(n).ok()).filter(|n| *n > 0).ok_or(wrong)
}

/// What an answer may hold, all streams together.
#[derive(Clone, Copy, Default)]
pub(super) struct Budget {
    entries: Option<usize>,
    bytes: Option<usize>,
    answered: usize,
    written: usize,
    /// The bytes before the first entry of the current stream, until that entry is due.
    header: usize,
    /// The entries of the current stream.
    in_stream: usize,
}

impl Budget {
    /// Whether no further entry may be answered. The first one always may.
    pub(super) fn is_spent(&self) -> bool {
        self.entries.is_some_and(|most| self.answered >= most)
            || self.answered > 0 && self.bytes.is_some_and(|most| self.written >= most)
    }

    /// Writes an entry, unless a limit has been reached.
    pub(super) fn answer(&mut self, reply: &mut Reply, write: impl FnOnce(&mut Reply)) -> bool {
        self.written += std::mem::take(&mut self.header);
        if self.is_spent() {
            return false;
        }
        let start = reply.len();
        write(reply);
        self.written += reply.len() - start;
        (self.answered, self.in_stream) = (self.answered + 1, self.in_stream + 1);
        true
    }

    /// Another stream begins with so many bytes. The length of the previous one's array is known now.
    fn begin_stream(&mut self, header: usize) {
        if let Some(log) = std::mem::take(&mut self.in_stream).checked_ilog10() {
            self.written += b"*0\r\n".len() + log as usize;
        }
        self.header = header;
    }
}

/// When to give up, from a time in milliseconds: `None` for 0, which waits for ever.
fn deadline(ctx: &Context<'_, '_>, arg: &[u8]) -> Result<Option<UnixMillis>, Error> {
    match integer(arg).map_err(|_| error::common::TIMEOUT_NOT_INTEGER)? {
        ..0 => Err(error::common::TIMEOUT_NEGATIVE),
        0 => Ok(None),
        millis => {
            let at = ctx.now().0.checked_add(millis).ok_or(error::common::TIMEOUT_OUT_OF_RANGE)?;
            Ok(Some(UnixMillis(at)))
        }
    }
}

/// The answer, which begins with the first stream that has something: pairs of names and entries, in RESP3 a map.
#[derive(Default)]
pub(super) struct Answer {
    /// Where it begins, and the place of its length.
    header: Option<(Mark, Deferred)>,
    streams: usize,
}

impl Answer {
    /// Begins a stream; with what is answered here it can be taken back.
    pub(super) fn begin(&mut self, reply: &mut Reply, key: &[u8], budget: &mut Budget) -> Mark {
        self.header.get_or_insert_with(|| (reply.mark(), reply.deferred()));
        let (mark, start) = (reply.mark(), reply.len());
        self.streams += 1;
        if !reply.is_resp3() {
            reply.array(2);
        }
        reply.bulk(key);
        budget.begin_stream(reply.len() - start);
        mark
    }

    /// The last stream has no entry that fits into the answer.
    pub(super) fn take_back(&mut self, reply: &mut Reply, mark: Mark) {
        reply.truncate(mark);
        self.streams -= 1;
    }

    /// False if there was nothing to answer.
    pub(super) fn end(self, reply: &mut Reply) -> bool {
        let Some((start, header)) = self.header else { return false };
        if self.streams == 0 {
            reply.truncate(start);
            return false;
        }
        match reply.is_resp3() {
            true => reply.set_map_len(header, self.streams),
            false => reply.set_array_len(header, self.streams),
        }
        true
    }
}

/// Answers entries as far as the budget goes; false if not one.
fn answer_within<'a>(reply: &mut Reply, entries: impl Iterator<Item = Entry<'a>>, budget: &mut Budget) -> bool {
    let header = reply.deferred();
    let mut count = 0;
    for entry in entries {
        if !budget.answer(reply, |reply| answer_entry(reply, &entry)) {
            break;
        }
        count += 1;
        if reply.overflows() {
            break;
        }
    }
    reply.set_array_len(header, count);
    count > 0
}

pub(super) fn xread(ctx: &mut Context<'_, '_>) -> Done {
    let reading = Reading::parse(ctx, false)?;
    let mut after = Vec::with_capacity(reading.streams);
    let mut seen = Vec::new();
    for index in 0..reading.streams {
        let arg = ctx.args.at(reading.id_at(index));
        let key = ctx.key(reading.key_at(index));
        let log = ctx.space.read::<Stream>(&key)?.map(|stream| &stream.log);
        after.push(match arg {
            b"$" => {
                let last = log.map_or(StreamId::MIN, |log| log.last_id);
                seen.push((reading.id_at(index), last.text().to_vec().into()));
                last
            }
            b"+" => match log.filter(|log| !log.is_empty()) {
                Some(log) => log.last_id.prev().ok_or(error::stream::LAST_ID_ZERO)?,
                None => StreamId::MIN,
            },
            b">" => return Err(error::stream::NEW_ID_IN_XREAD.into()),
            _ => id(arg, 0)?,
        });
    }
    let (mut answer, mut budget) = (Answer::default(), reading.budget());
    for (index, after) in after.into_iter().enumerate() {
        let key = ctx.key(reading.key_at(index));
        let Some(stream) = ctx.space.read::<Stream>(&key)?.filter(|stream| stream.log.top_id() > after) else {
            continue;
        };
        if budget.is_spent() {
            break;
        }
        let mark = answer.begin(ctx.reply, key.bytes, &mut budget);
        let from = after.next().unwrap_or(StreamId::MAX);
        let entries = stream.log.range(from, StreamId::MAX);
        let entries = entries.take(if reading.count == 0 { usize::MAX } else { reading.count as usize });
        if !answer_within(ctx.reply, entries, &mut budget) {
            answer.take_back(ctx.reply, mark);
        }
    }
    if answer.end(ctx.reply) { Ok(()) } else { reading.wait(ctx, seen, None) }
}
