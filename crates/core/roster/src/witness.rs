//! A witness: the acceptor of single-decree Paxos for the version after the newest roster that it knows.
//!
//! Every request carries the roster that it builds on, and every answer is the witness's whole [`Record`]. So messages may be
//! lost, repeated or reordered, and a witness that has missed versions catches up with the first request that reaches it.
//!
//! The driver must make [`Witnesses::unsaved`] durable before an answer leaves.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use statefile::Envelope;
use structures::random::Random;

use crate::id::WitnessId;
use crate::roster::{LARGEST, Roster};
use crate::stamps::{STEP, Stamps};
use crate::text::{Fields, Malformed, Optional, is_name};

const ENVELOPE: Envelope = statefile::WITNESS.envelope();

/// A Paxos ballot. The random part makes it unique to one proposer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Ballot {
    pub round: u64,
    pub proposer: u64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    /// Only announces the base, and asks for the record.
    Learn,
    Prepare(Ballot),
    Accept(Ballot, Roster),
    /// Asks for a new stamp, and lists those that the witnesses have shown (rule 23).
    Stamp(Stamps),
}

/// What a server asks of a witness.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request {
    /// The newest decided roster that the sender knows.
    pub(crate) base: Option<Roster>,
    pub(crate) step: Step,
}

/// What a witness remembers about one group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    pub(crate) id: WitnessId,
    pub(crate) newest: Option<Roster>,
    pub(crate) promised: Ballot,
    pub(crate) accepted: Option<(Ballot, Roster)>,
    /// Its own stamp, and those of the other witnesses.
    pub(crate) stamps: Stamps,
}

impl Record {
    fn new(id: WitnessId) -> Record {
        Record { id, newest: None, promised: Ballot::default(), accepted: None, stamps: Stamps::default() }
    }

    pub(crate) fn stamp(&self) -> u64 {
        self.stamps.of(self.id)
    }

    /// Whether the group is in the mode, as far as this witness knows.
    pub fn is_active(&self) -> bool {
        self.newest.as_ref().is_some_and(|roster| roster.is_active)
    }

    /// The roster in force.
    pub fn roster(&self) -> Option<&Roster> {
        self.newest.as_ref().filter(|roster| roster.is_active)
    }

    /// Whether the mode was switched off after the roster of this generation and version.
    pub fn is_off_since(&self, rank: (u64, u64)) -> bool {
        self.newest.as_ref().is_some_and(|roster| !roster.is_active && roster.rank() >= rank)
    }

    /// The names of the witnesses of the roster in force.
    pub fn seat_names(&self) -> impl Iterator<Item = &str> {
        self.newest.iter().filter(|it| it.is_active).flat_map(|it| &it.witnesses).map(|seat| seat.name.as_str())
    }

    /// Whether this is the record of a witness of `roster`, which has accepted no later version.
    pub fn confirms(&self, name: &str, roster: &Roster) -> bool {
        let is_seated = roster.witnesses.iter().any(|seat| seat.name == name && seat.id == self.id);
        is_seated && self.newest.as_ref() == Some(roster) && self.accepted.is_none()
    }

    fn apply(&mut self, request: &Request) {
        if let Some(base) = request.base.as_ref().filter(|base| base.supersedes(self.newest.as_ref())) {
            (self.newest, self.promised, self.accepted) = (Some(base.clone()), Ballot::default(), None);
        }
        if self.newest != request.base {
            return;
        }
        match &request.step {
            Step::Learn | Step::Stamp(_) => {}
            Step::Prepare(ballot) => self.promised = self.promised.max(*ballot),
            Step::Accept(ballot, roster) => {
                if *ballot >= self.promised && roster.supersedes(self.newest.as_ref()) {
                    (self.promised, self.accepted) = (*ballot, Some((*ballot, roster.clone())));
                }
            }
        }
    }
}

/// The records of one Sentinel or cluster node, by the name of their group.
#[derive(Debug)]
pub struct Witnesses {
    records: BTreeMap<String, Record>,
    random: Random,
    is_unsaved: bool,
    keeps_stamps: bool,
    /// A record has got a new ID since [`Witnesses::take_rollback`].
    was_rolled_back: bool,
}

impl Witnesses {
    /// A witness that remembers nothing. `seed` must be fresh entropy.
    pub fn new(seed: u64) -> Self {
        let random = Random::new(seed);
        Witnesses { records: BTreeMap::new(), random, is_unsaved: false, keeps_stamps: false, was_rolled_back: false }
    }

    /// Makes this the witness of a group's member, whose file is in the same directory as that member's data (rule 23).
    pub fn with_stamps(self) -> Self {
        Witnesses { keeps_stamps: true, ..self }
    }

    /// Whether a request has proved that the file was rolled back. The driver then calls
    /// [`crate::Member::rolled_back`].
    pub fn take_rollback(&mut self) -> bool {
        std::mem::take(&mut self.was_rolled_back)
    }

    /// Reads the file that [`Witnesses::unsaved`] has made.
    pub fn load(file: &[u8], seed: u64) -> Result<Self, Malformed> {
        let line = |line: &str| {
            let (group, record) = line.split_once(' ').filter(|(group, _)| is_name(group)).ok_or(Malformed)?;
            Ok((group.to_owned(), record.parse()?))
        };
        let records = ENVELOPE.open(file).map_err(|_| Malformed)?.lines().map(line).collect::<Result<_, _>>()?;
        Ok(Witnesses { records, ..Witnesses::new(seed) })
    }

    pub fn get(&self, group: &str) -> Option<&Record> {
        self.records.get(group)
    }

    /// Applies a request, if there is one, and returns the answer. `group` must satisfy [`is_name`].
    pub fn answer(&mut self, group: &str, request: Option<&Request>) -> &Record {
        debug_assert!(is_name(group));
        let record = self.records.entry(group.to_owned()).or_insert_with(|| {
            self.is_unsaved = true;
            Record::new(WitnessId(self.random.draw()))
        });
        if let Some(request) = request {
            let shown =
                if let (Step::Stamp(shown), true) = (&request.step, self.keeps_stamps) { Some(shown) } else { None };
            if shown.is_some_and(|shown| shown.of(record.id) > record.stamp()) {
                // It may have forgotten votes. What it knows of the roster and of the other witnesses is still true.
                (record.id, record.promised, record.accepted) =
                    (WitnessId(self.random.draw()), Ballot::default(), None);
                self.was_rolled_back = true;
            }
            let before = record.clone();
            record.apply(request);
            let is_same_instance = record.newest == before.newest;
            debug_assert!(!is_same_instance || record.promised >= before.promised, "rule 1: a promise is kept");
            debug_assert!(
                is_same_instance || record.newest.as_ref().is_some_and(|it| it.supersedes(before.newest.as_ref())),
                "rule 1: a decided roster is replaced only by a later one"
            );
            if let Some(shown) = shown {
                record.stamps.merge(shown);
                record.stamps.raise(record.id, STEP);
                record.stamps.keep_seated(record.newest.as_ref(), Some(record.id));
            } else if record.stamp() > 0 && *record != before {
                record.stamps.raise(record.id, 1);
            }
            self.is_unsaved |= *record != before;
        }
        record
    }

    /// Forgets groups that no longer exist, once there are more than `most` records. For a group that returns, this witness has a
    /// new ID.
    pub fn prune(&mut self, most: usize, mut exists: impl FnMut(&str) -> bool) {
        if self.records.len() > most {
            self.records.retain(|group, _| exists(group));
        }
    }

    /// The content of the file, if it has changed since [`Witnesses::saved`].
    pub fn unsaved(&self) -> Option<Vec<u8>> {
        let lines = self.records.iter().map(|(group, record)| format!("{group} {record}\n"));
        self.is_unsaved.then(|| ENVELOPE.seal(&lines.collect::<String>()).into_bytes())
    }

    pub fn saved(&mut self) {
        self.is_unsaved = false;
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.proposer)
    }
}

impl FromStr for Ballot {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Ballot, Malformed> {
        let mut fields = Fields::of(text, '.');
        let ballot = Ballot { round: fields.value()?, proposer: fields.value()? };
        if ballot.round < LARGEST { fields.end(ballot) } else { Err(Malformed) }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let base = Optional(self.base.as_ref());
        match &self.step {
            Step::Learn => write!(f, "{base} learn"),
            Step::Prepare(ballot) => write!(f, "{base} prepare {ballot}"),
            Step::Accept(ballot, roster) => write!(f, "{base} accept {ballot} {roster}"),
            Step::Stamp(shown) => write!(f, "{base} stamp {shown}"),
        }
    }
}

impl FromStr for Request {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Request, Malformed> {
        let mut fields = Fields::of(text, ' ');
        let base = fields.optional()?;
        let step = match fields.word()? {
            "learn" => Step::Learn,
            "prepare" => Step::Prepare(fields.value()?),
            "accept" => Step::Accept(fields.value()?, fields.value()?),
            "stamp" => Step::Stamp(fields.value()?),
            _ => return Err(Malformed),
        };
        fields.end(Request { base, step })
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (ballot, roster) = self.accepted.as_ref().map(|(ballot, roster)| (ballot, roster)).unzip();
        let newest = Optional(self.newest.as_ref());
        write!(f, "{} {newest} {} {} {}", self.id, self.promised, Optional(ballot), Optional(roster))?;
        if self.stamps.is_empty() { Ok(()) } else { write!(f, " {}", self.stamps) }
    }
}

impl FromStr for Record {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Record, Malformed> {
        let mut fields = Fields::of(text, ' ');
        let (id, newest, promised) = (fields.value()?, fields.optional()?, fields.value()?);
        let accepted = fields.optional()?.zip(fields.optional()?);
        let stamps = fields.word().unwrap_or_default().parse()?;
        fields.end(Record { id, newest, promised, accepted, stamps })
    }
}
