//! The receiving end of a link: the answers to `SITE HELLO` and `SITE BEAT`, and the assembly of rounds.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::crdt::codec::{Codec, Tail};
use crate::crdt::{Header, Writer};
use discovery::Refusal;
use keyspace::{DbIndex, Space};
use newtypes::Slot;
use resp::args::{ArgRange, Args};
use resp::error::site::{MALFORMED, OUT_OF_SEQUENCE, PATCH_MISSED};
use resp::error::{self, Error};
use structures::number;

use crate::Site;
use crate::abridged::{self, ABRIDGED};
use crate::dictionary::Unpacker;
use crate::error::{OTHER_ORIGIN, UNEXAMINED};
use crate::ledger::{Ledger, Origins};
use crate::merge::patch;
use crate::message::{Beat, OLDEST_GREETING, PROTOCOL, Status};
use crate::round::{self, Cut, Item, Redirected};

/// No sender exceeds these. One cell can hold the longest string of several sites.
const MAX_BYTES: usize = u32::MAX as usize - (1 << 20);
const MAX_ITEMS: usize = 1 << 20;

/// The lists of a round are allocated for items of this size, and for at most so many.
const TYPICAL_ITEM_BYTES: usize = 48;
const MAX_RESERVED_ITEMS: usize = 4096;

/// The state of a connection on which a peer has said `SITE HELLO`.
pub struct Inbound {
    peer: String,
    /// Those of the peer's data, as of its greeting.
    origins: Origins,
    unpacker: Unpacker,
    sequence: u64,
    body: Vec<u8>,
    /// A complete round that has had to wait for its keys.
    postponed: Option<Round>,
    /// The sender's backlog has arrived, so further rounds are no reason for a node that has just started to wait.
    is_current: bool,
}

/// A complete round.
pub struct Round {
    /// The body, followed by the words that it lacks to be a list of commands.
    bytes: Vec<u8>,
    words: Vec<ArgRange>,
    /// The database of each command, and its part of `words`.
    commands: Vec<(DbIndex, Range<usize>)>,
    cut: Option<Cut>,
}

impl Inbound {
    /// Takes the arguments of `SITE ROUND`. After the last part, [`Inbound::postpone`] or [`Inbound::finish`] follows, unless the
    /// round fails.
    pub fn receive(&mut self, site: &Site, args: &Args<'_>) -> Result<Option<Round>, Error> {
        let (mut body, postponed) = (std::mem::take(&mut self.body), self.postponed.take());
        site.accept(&site.ledger.lock(), self.peer.as_bytes())?;
        self.join(&mut site.ledger.lock(), true)?;
        let (sequence, remaining) =
            number::parse_u64(args.at(2)).zip(number::parse_u64(args.at(3))).ok_or(MALFORMED)?;
        if sequence != self.sequence {
            return Err(OUT_OF_SEQUENCE);
        }
        if postponed.is_some() {
            return Ok(postponed);
        }
        round::decompress(args.at(4), &mut body).map_err(|_| MALFORMED)?;
        if body.len() > MAX_BYTES {
            return Err(MALFORMED);
        }
        if remaining > 0 {
            (self.body, self.sequence) = (body, sequence + 1);
            self.note_progress(site);
            return Ok(None);
        }
        let body = self.unpacker.unpack(body, MAX_BYTES).map_err(|_| MALFORMED)?;
        Round::parse(body, site.databases).map(Some).ok_or(MALFORMED)
    }

    /// Takes over the origins of the peer, unless those of a third site have come first.
    fn join(&self, ledger: &mut Ledger, has_keys: bool) -> Result<(), Error> {
        if !ledger.admits(&self.origins) {
            return Err(OTHER_ORIGIN);
        }
        ledger.join_origins(&self.origins, has_keys);
        Ok(())
    }

    /// The last part will be received again.
    pub fn postpone(&mut self, round: Round) {
        self.postponed = Some(round);
    }

    /// The round is committed, except for the commands with these indexes. Returns the reply, unless that is `OK`.
    pub fn finish(
        &mut self,
        site: &Site,
        round: &Round,
        failures: Vec<(usize, Error)>,
    ) -> Result<Option<Vec<u8>>, Error> {
        let mut redirected = Redirected::new();
        for (at, error) in failures {
            match Refusal::parse(error.text()) {
                Some(Refusal::Ask(_) | Refusal::Moved(_) | Refusal::TryAgain) => {
                    redirected.push((at, error.to_string()))
                }
                // The sender would repeat the messages that have been published.
                _ if error == PATCH_MISSED => return Err(OUT_OF_SEQUENCE),
                _ => return Err(error),
            }
        }
        self.sequence += 1;
        self.note_progress(site);
        self.is_current |= round.cut.as_ref().is_some_and(|cut| cut.slots.any(|is_complete| is_complete));
        round.cut.iter().for_each(|cut| site.ledger.lock().note_cut(&self.peer, cut));
        Ok((!redirected.is_empty()).then(|| redirected.to_bytes()))
    }

    /// A refused round must not count: its sender repeats it without end, and a restarted node would never serve.
    fn note_progress(&self, site: &Site) {
        if !self.is_current {
            site.ledger.lock().refill.note_progress(&self.peer, site.clock.monotonic_ms());
        }
    }
}

impl Round {
    fn parse(mut body: Vec<u8>, databases: u16) -> Option<Round> {
        let mut extra = Vec::with_capacity(round::SPARE_BYTES);
        let mut add = |word: &[u8]| {
            extra.extend_from_slice(word);
            ArgRange { start: (body.len() + extra.len() - word.len()) as u32, len: word.len() as u32 }
        };
        let within = |word: &[u8]| ArgRange {
            start: (word.as_ptr().addr() - body.as_ptr().addr()) as u32,
            len: word.len() as u32,
        };
        let [site, merge, publish, spublish] = ["SITE", "MERGE", "PUBLISH", "SPUBLISH"].map(|it| add(it.as_bytes()));
        let expected = (body.len() / TYPICAL_ITEM_BYTES).min(MAX_RESERVED_ITEMS);
        let (mut words, mut commands) = (Vec::with_capacity(5 * expected), Vec::with_capacity(expected));
        let (mut cut, mut numbers) = (None, BTreeMap::new());
        for item in round::items(&body) {
            let first = words.len();
            let db = match item.ok().filter(|_| cut.is_none() && commands.len() < MAX_ITEMS)? {
                Item::Merge { db, .. } if db.0 >= databases => return None,
                Item::Merge { db, key, delta } => {
                    let number = *numbers.entry(db).or_insert_with(|| add(&number::int(db.0.into())));
                    words.extend_from_slice(&[site, merge, within(key), number, within(delta)]);
                    db
                }
                Item::Message { is_sharded, channel, payload } => {
                    words.extend([if is_sharded { spublish } else { publish }, within(channel), within(payload)]);
                    DbIndex(0)
                }
                Item::Cut(it) => {
                    cut = Some(it);
                    continue;
                }
            };
            commands.push((db, first..words.len()));
        }
        body.extend_from_slice(&extra);
        Some(Round { bytes: body, words, commands, cut })
    }

    /// `SITE MERGE`, `PUBLISH` and `SPUBLISH`, each with its database.
    pub fn commands(&self) -> impl ExactSizeIterator<Item = (DbIndex, Args<'_>)> {
        self.commands.iter().map(|(db, words)| (*db, Args::new(&self.bytes, &self.words[words.clone()], false)))
    }

    /// Fails if one of its commands builds on a value or on runs that are not here. Then none of them may run.
    #[inline]
    pub fn check(space: &Space<'_>, command: &Args<'_>) -> Result<(), Error> {
        let is_partial = |bytes: &&[u8]| bytes.starts_with(&[ABRIDGED]) || Header::has_patch(bytes);
        let Some(bytes) = command.get(4).filter(is_partial) else { return Ok(()) };
        let key = space.key(command.at(2));
        let fits = match abridged::parse(space, &key, bytes) {
            Ok(delta) => delta.header.patch.is_none_or(|it| patch::fits(space, &key, &delta.root, &it)),
            Err(error) if error == PATCH_MISSED => false,
            Err(error) => return Err(error),
        };
        if fits { Ok(()) } else { Err(crate::error::patch_missed(Slot::of(key.bytes))) }
    }
}

impl Site {
    /// Answers `SITE HELLO`. This node has so many `keys`.
    pub fn hello(&self, args: &Args<'_>, keys: u64) -> Result<(Vec<u8>, Inbound), Error> {
        let protocol = args.get(4).map_or(Some(1), number::parse_u64).filter(|_| args.len() <= 6).ok_or(MALFORMED)?;
        let origins = args.get(5).map(Origins::from_bytes).transpose().map_err(|_| MALFORMED)?;
        if args.at(3) != self.name.as_bytes() {
            return Err(error::site::wrong_name(&self.name, args.at(3)));
        }
        let ledger = self.ledger.lock();
        let peer = self.accept(&ledger, args.at(2))?;
        if protocol < OLDEST_GREETING.into() {
            return Err(crate::error::too_old());
        }
        if ledger.may_adopt && ledger.writer != Writer::NONE {
            return Err(UNEXAMINED);
        }
        if origins.as_ref().is_some_and(|theirs| !ledger.admits(theirs)) {
            return Err(OTHER_ORIGIN);
        }
        let mut status = self.status(&ledger, peer, u64::MAX, keys);
        status.origins = Tail(origins.is_some().then(|| ledger.origins.clone()));
        let (peer, origins, (unpacker, body)) = (peer.to_owned(), origins.unwrap_or_default(), Default::default());
        let inbound = Inbound { peer, origins, unpacker, sequence: 0, body, postponed: None, is_current: false };
        Ok((status.to_bytes(), inbound))
    }

    /// Answers `SITE BEAT`, which has arrived on this link.
    pub fn beat(&self, link: Option<&Inbound>, from: &[u8], message: &[u8], keys: u64) -> Result<Vec<u8>, Error> {
        let beat = Beat::from_bytes(message).map_err(|_| MALFORMED)?;
        let mut ledger = self.ledger.lock();
        let peer = self.accept(&ledger, from)?;
        link.map_or(Ok(()), |link| link.join(&mut ledger, keys > 0))?;
        self.clock.observe(beat.dot.born);
        ledger.hear(peer, &beat);
        ledger.note_keys(keys > 0, beat.dot.born);
        self.publish_state(&mut ledger);
        let mut status = self.status(&ledger, peer, beat.basis, keys);
        drop(ledger);
        self.note_receipts(&beat);
        status.digests = beat.check.and_then(|check| self.digests_for(beat.dot.writer, check));
        beat.reads.0.into_iter().for_each(|batch| self.reads.receive(batch, self.databases));
        Ok(status.to_bytes())
    }

    /// The name of a peer whose messages this node takes.
    fn accept<'n>(&self, ledger: &Ledger, name: &'n [u8]) -> Result<&'n str, Error> {
        let peer = self.peer(ledger, name)?;
        self.obstacle(ledger).map_or(Ok(peer), Err)
    }

    fn status(&self, ledger: &Ledger, peer: &str, basis: u64, keys: u64) -> Status {
        Status {
            name: self.name.clone(),
            unix_ms: self.clock.unix_millis(),
            databases: self.databases,
            writer: ledger.writer,
            generation: ledger.generation,
            slots: ledger.standing(peer, basis),
            primaries: ledger.primaries.clone(),
            terms: ledger.terms.clone(),
            protocol: PROTOCOL,
            keys: if ledger.refill.is_missing() { 0 } else { keys },
            digests: None,
            origins: Tail(None),
        }
    }
}
