//! Splits `MGET`, `MSET`, `DEL` and the like into one request per slot. A node refuses two slots even if it has both.

use command::Row;
use command::keyspec::Find;
use resp::error::common;
use resp::{Args, Error, encode};
use smallvec::SmallVec;

use super::forward::{self, CrossSlot};
use super::task::{Flow, reject};
use crate::class::Merge;
use crate::client::Client;
use crate::part::{Delivery, Form, Join, Part, Target};
use crate::router::Router;

/// A command whose keys are in several slots.
pub struct Split<'a> {
    args: Args<'a>,
    /// The slot and the argument index of each key, sorted.
    keys: SmallVec<(u16, u32), 32>,
    /// The index of the first key, and the number of arguments that belong to each.
    first: usize,
    step: usize,
    /// The number of keys precedes them, and options may follow.
    is_counted: bool,
}

/// The keys of one slot.
pub type Piece<'s> = &'s [(u16, u32)];

impl<'a> Split<'a> {
    pub fn new(router: &Router, row: &Row, args: Args<'a>, cross: &CrossSlot<'_>) -> Result<Split<'a>, Error> {
        let (step, is_counted) = match row.key_specs.first().map(|spec| spec.find) {
            Some(Find::Range { step, .. }) => (step as usize, false),
            Some(Find::Keynum { step, .. }) => (step as usize, true),
            _ => return Err(forward::cross_slot(router, cross.0, cross.1, false)),
        };
        let found = row.keys_of(&args).unwrap_or_default();
        let first = found.first().map_or(1, |key| key.index as usize);
        let end = first + found.len() * step;
        if end > args.len() {
            return Err(if is_counted { common::SYNTAX } else { common::wrong_arity(row.fullname) });
        }
        // A condition is about all keys together.
        let is_condition = |option: &[u8]| option.eq_ignore_ascii_case(b"nx") || option.eq_ignore_ascii_case(b"xx");
        if is_counted && args.from(end).iter().any(is_condition) {
            return Err(forward::cross_slot(router, cross.0, cross.1, false));
        }
        let mut keys: SmallVec<_, _> =
            found.iter().map(|key| (router.slot(&args[key.index as usize]), key.index)).collect();
        keys.sort_unstable();
        Ok(Split { args, keys, first, step, is_counted })
    }

    pub fn pieces(&self) -> impl Iterator<Item = Piece<'_>> {
        self.keys.chunk_by(|one, other| one.0 == other.0)
    }

    pub fn encode(&self, piece: Piece<'_>, out: &mut Vec<u8>) {
        let options = self.args.from(self.first + self.keys.len() * self.step);
        encode::begin(out, self.first + piece.len() * self.step + options.len());
        encode::arg(out, &self.args[0]);
        if self.is_counted {
            encode::arg(out, piece.len().to_string().as_bytes());
        }
        for &(_, index) in piece {
            (0..self.step).for_each(|offset| encode::arg(out, &self.args[index as usize + offset]));
        }
        options.iter().for_each(|option| encode::arg(out, option));
    }

    pub fn join(&self, merge: Merge, is_silent: bool) -> Join {
        let mut order = vec![0; if merge == Merge::Concat { self.keys.len() } else { 0 }];
        let mut parts = 0;
        for piece in self.pieces() {
            for (_, index) in piece.iter().filter(|_| merge == Merge::Concat) {
                order[(*index as usize - self.first) / self.step] = parts as u32;
            }
            parts += 1;
        }
        Join { parts, merge, order, is_silent }
    }
}

pub fn command(
    router: &mut Router,
    client: &mut Client,
    row: &Row,
    args: Args<'_>,
    merge: Merge,
    writes: bool,
) -> Flow {
    let split = match forward::place(router, row, args) {
        Ok(place) => return forward::request(router, client, args, place, writes, Form::Command, !writes),
        Err(_) if client.is_gone && !writes => return Flow::Done,
        Err(cross) => match Split::new(router, row, args, &cross) {
            Ok(split) => split,
            Err(error) => return reject(client, &error),
        },
    };
    if !split.pieces().all(|piece| router.admits(client, Target::Slot(piece[0].0), writes)) {
        return Flow::Wait;
    }
    let Some(via) = forward::choose_via(router, client, args.payload_len(), !writes) else { return Flow::Wait };
    let mut join = Some(Box::new(split.join(merge, client.is_silent)));
    for piece in split.pieces() {
        let target = Target::Slot(piece[0].0);
        if piece.len() > 1 {
            router.guard(client, target, writes);
        }
        let mut request = router.buffer(0);
        split.encode(piece, &mut request);
        let mut part = Part::new(request, target, writes).via(via);
        part.delivery = join.take().map_or(Delivery::Discard, Delivery::Join);
        router.submit(client, part);
    }
    Flow::Done
}
