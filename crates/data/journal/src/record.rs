//! Rubellite's own records in the replication stream and the AOF. Each is the argument of a `PING`, which Redis and Valkey ignore.
//!
//! ```text
//!   PING "<prefix><payload>"                                    the prefix gives the kind and its version
//!   PING "rubellite:required:<name>:<version> <payload>"        any kind added from now on; an older reader must stop
//!   PING "rubellite:optional:<name>:<version> <payload>"        the same, but an older reader may skip it
//! ```
//!
//! Only this module builds and recognises prefixes. The owner of a kind decodes its payload, and reports a bad one with
//! [`Record::damaged`]. To add a kind, or a new version of one, add a row to `kinds!`.
//!
//! No server propagates a client's `PING`, so the prefixes in `RESERVED` are ours. A `PING` with any other text changes nothing.

use std::fmt;

use resp::args::Args;
use structures::varint;

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $prefix:literal,)*) => {
        /// The kinds of record that this release knows.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum RecordKind { $($(#[$doc])* $kind,)* }

        impl RecordKind {
            /// Every kind, the most frequent first.
            pub const ALL: &[RecordKind] = &[$(RecordKind::$kind,)*];

            /// What precedes the payload.
            pub const fn prefix(self) -> &'static str {
                match self { $(RecordKind::$kind => $prefix,)* }
            }
        }
    };
}

kinds! {
    /// Active-active metadata of a key have changed (`keyspace::shadow`).
    SiteUpdate = "site u",
    /// A key has moved to another node of the site, with its metadata.
    SiteRemove = "site r",
    /// What a site's node knows of its peers (`site::ledger`).
    SiteState = "site s",
    /// The deletions of a `SITE FLUSH` follow. It has no payload.
    SiteFlush = "site-flush",
    /// A heartbeat of `durability replicated` that carries the roster (`roster::Announcement`).
    Roster = "durability ",
    /// The original name of the next command ([`crate::renames`]).
    RenamedCommand = "renamed-command:",
    /// The keys of a slot are set aside (`node::cluster::notes`).
    SetAside = "cluster-set-aside ",
    /// The keys that were set aside for a slot are obsolete.
    PutBack = "cluster-put-back ",
    /// An atomic import has every key (`cluster::Record`).
    ImportComplete = "cluster-import-complete ",
    /// The keys of a complete import are about to be deleted.
    ImportAborted = "cluster-import-aborted ",
    /// The target of an export may claim its slots.
    ExportGranted = "cluster-export-granted ",
    /// The source keeps them after all.
    ExportRevoked = "cluster-export-revoked ",
    /// The shared configuration has this version (`service::shared`). A replica fetches the value itself.
    SharedConfig = "rubellite:optional:shared-config:1 ",
    /// A heartbeat of `durability replicated` that carries the committed offset.
    Committed = "rubellite:optional:committed:1 ",
    /// A `SiteUpdate` with the root of a folded JSON document, which release 0.6.0 must refuse.
    SiteFolded = "rubellite:required:folded-json:1 ",
    /// The changed bytes of one field of a key's metadata (`site::splice`).
    SiteSplice = "rubellite:required:site-splice:1 ",
    /// Each copy hashes its data as they are here (`persistence::compare`).
    Compare = "rubellite:optional:compare:1 ",
    /// The primary's digest for an earlier `Compare`.
    Compared = "rubellite:optional:compared:1 ",
    /// A durable shard changes its entries for some slots (`cluster::SlotLog`).
    SlotEntries = "rubellite:required:slot-entries:1 ",
}

/// A text that begins like this and is of no known kind must not be skipped, unless it says so.
const RESERVED: [&str; 4] = ["rubellite:", "site ", "site-", "cluster-"];
const OPTIONAL: &str = "rubellite:optional:";
/// An error shows at most this many bytes of a record.
const SHOWN: usize = 64;

impl RecordKind {
    /// The argument of the `PING`.
    pub fn text(self, payload: &[u8]) -> Vec<u8> {
        [self.prefix().as_bytes(), payload].concat()
    }

    /// The words of the command, for a payload that is text.
    pub fn words(self, payload: impl fmt::Display) -> Vec<String> {
        vec!["PING".to_owned(), format!("{}{payload}", self.prefix())]
    }

    /// The encoded command.
    pub fn encode(self, payload: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        resp::encode::command(&mut bytes, &Record::command(&self.text(payload)));
        bytes
    }
}

/// What a record is about. It decides which lock the record needs, and whether it moves with a slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scope<'a> {
    /// One key of the selected database.
    Key(&'a [u8]),
    /// The slots of the node that wrote it.
    Slots,
    /// The server or its stream.
    Server,
}

/// One record. Its payload has not been checked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Record<'a> {
    /// Its kind.
    pub kind: RecordKind,
    /// What it is about.
    pub scope: Scope<'a>,
    /// What follows the prefix, and the key if it has one.
    pub payload: &'a [u8],
    text: &'a [u8],
}

impl<'a> Record<'a> {
    /// The record that a command carries. `None` for another command, a `PING` that is no record, and an unknown optional record.
    #[inline]
    pub fn of_command(args: &Args<'a>) -> Result<Option<Self>, BadRecord> {
        let is_ping = args.len() == 2 && args.at(0).eq_ignore_ascii_case(b"ping");
        if is_ping { Record::parse(args.at(1)) } else { Ok(None) }
    }

    /// The same for the argument of a `PING`.
    pub fn parse(text: &'a [u8]) -> Result<Option<Self>, BadRecord> {
        use RecordKind as Kind;
        let known = Kind::ALL.iter().find_map(|kind| Some((*kind, text.strip_prefix(kind.prefix().as_bytes())?)));
        let Some((kind, mut payload)) = known else {
            let is_required = begins_with(text, &RESERVED) && !begins_with(text, &[OPTIONAL]);
            return if is_required { Err(BadRecord::new(text, true)) } else { Ok(None) };
        };
        let scope = match kind {
            Kind::SiteUpdate | Kind::SiteFolded | Kind::SiteSplice => {
                Scope::Key(varint::read_bytes(&mut payload).ok_or_else(|| BadRecord::new(text, false))?)
            }
            Kind::SiteRemove => Scope::Key(std::mem::take(&mut payload)),
            Kind::SiteFlush if !payload.is_empty() => return Err(BadRecord::new(text, true)),
            Kind::RenamedCommand if payload.is_empty() => return Err(BadRecord::new(text, false)),
            Kind::SiteState | Kind::SiteFlush | Kind::Roster | Kind::RenamedCommand => Scope::Server,
            Kind::SharedConfig | Kind::Committed | Kind::Compare | Kind::Compared => Scope::Server,
            Kind::SetAside | Kind::PutBack | Kind::SlotEntries => Scope::Slots,
            Kind::ImportComplete | Kind::ImportAborted | Kind::ExportGranted | Kind::ExportRevoked => Scope::Slots,
        };
        Ok(Some(Record { kind, scope, payload, text }))
    }

    /// The payload of a command that is a record of this kind.
    pub fn payload_of(kind: RecordKind, args: &Args<'a>) -> Option<&'a [u8]> {
        Record::of_command(args).ok()?.filter(|record| record.kind == kind).map(|record| record.payload)
    }

    /// The command that carries the text of a record.
    pub fn command(text: &[u8]) -> [&[u8]; 2] {
        [b"PING", text]
    }

    /// The key that it is about.
    pub fn key(&self) -> Option<&'a [u8]> {
        if let Scope::Key(key) = self.scope { Some(key) } else { None }
    }

    /// The error for a payload that its owner cannot decode.
    pub fn damaged(&self) -> BadRecord {
        BadRecord::new(self.text, false)
    }
}

fn begins_with(text: &[u8], prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| text.starts_with(prefix.as_bytes()))
}

/// A record that can be neither applied nor skipped. The reader adds the offset.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BadRecord {
    /// The beginning of its text, up to the first byte that may be user data.
    head: Box<str>,
    is_unknown: bool,
}

impl BadRecord {
    #[cold]
    fn new(text: &[u8], is_unknown: bool) -> Self {
        let name = match text.starts_with(b"site ") {
            true => &text[..text.len().min("site u".len())],
            false => text.split(|byte| *byte == b' ').next().unwrap_or_default(),
        };
        let head = name[..name.len().min(SHOWN)].escape_ascii().to_string().into();
        BadRecord { head, is_unknown }
    }
}

impl fmt::Display for BadRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.is_unknown {
            true => write!(f, "unknown journal record <{}>, possibly of a later release", self.head),
            false => write!(f, "damaged journal record <{}>", self.head),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_prefix_hides_another() {
        for kind in RecordKind::ALL {
            let matching = RecordKind::ALL.iter().filter(|other| kind.prefix().starts_with(other.prefix()));
            assert_eq!(matching.count(), 1, "{kind:?}");
        }
    }

    #[test]
    fn a_new_kind_says_whether_it_may_be_skipped() {
        for kind in RecordKind::ALL.iter().skip_while(|kind| **kind != RecordKind::ExportRevoked).skip(1) {
            assert!(begins_with(kind.prefix().as_bytes(), &["rubellite:required:", OPTIONAL]), "{kind:?}");
        }
    }

    #[test]
    fn texts_are_records_errors_or_neither() {
        let update = Record::parse(b"site u\x01kfields").unwrap().unwrap();
        assert_eq!(
            (update.kind, update.scope, update.payload),
            (RecordKind::SiteUpdate, Scope::Key(b"k"), &b"fields"[..])
        );
        for text in ["", "hello", "site", "rubellite:optional:index:1 x"] {
            assert_eq!(Record::parse(text.as_bytes()), Ok(None), "{text}");
        }
        for (text, error) in [
            ("rubellite:required:index:1 secret", "unknown journal record <rubellite:required:index:1>,"),
            ("site x\x01secret", "unknown journal record <site x>,"),
            ("site-flushed", "unknown journal record <site-flushed>,"),
            ("site u\x09secret", "damaged journal record <site u>"),
            ("renamed-command:", "damaged journal record <renamed-command:>"),
        ] {
            let bad = Record::parse(text.as_bytes()).unwrap_err();
            assert!(bad.to_string().starts_with(error), "{bad:?}");
        }
    }
}
