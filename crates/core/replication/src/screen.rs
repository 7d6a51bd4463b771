//! Finds the first write in a replica's stream that the replica cannot store.
//!
//! Redis and Valkey skip a replicated command that they do not know, and acknowledge its offset. So the stream of a replica that lacks
//! a module, or TTLs of set members, must end before such a write. Reading the bytes as they are sent covers every source:
//! clients, scripts, the backlog on disk, and the stream that this server relays from its own primary.
//!
//! ```text
//!   *3 $7 MOD.SET│ …                          a write command of the module
//!   *4 $7 RESTORE $1 k $1 0 $40 payload│ …    a payload of one of its types
//!   *2 $4 PING $23 renamed-command:mod.set│   the next command is a renamed one
//! ```
//!
//! The stream ends at `│`, before the argument's CRLF, so the replica neither executes nor acknowledges that command.

use command::family;
use command::row::{Flags, Row};
use command::traits::Traits;
use journal::RecordKind;
use keyspace::RdbFeatures;

/// The bytes of a line or an argument that are kept: enough for a command's name, or the type ID of a payload.
const KEPT: usize = 64;

/// What precedes the original name of a renamed command in the argument of a `PING`.
const MARKER: &[u8] = RecordKind::RenamedCommand.prefix().as_bytes();

/// Reads one replica's stream, in pieces of any size.
pub struct Screen {
    lacking: RdbFeatures,
    /// The commands that write those types, sorted by name.
    writes: Vec<(&'static [u8], RdbFeatures)>,
    /// The start of the line or argument that is being read.
    head: Vec<u8>,
    /// The bytes of an argument that are still to come; 0 in a line.
    left: usize,
    /// The position of the argument in its command, from 1.
    position: usize,
    command: Command,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Command {
    Ping,
    /// A `PING` has announced that the next command is a renamed `RESTORE`.
    BeforeRestore,
    Restore,
    Other,
}

impl Screen {
    /// A screen for a replica without these types. `None` if no command writes one of them.
    pub fn new(lacking: RdbFeatures) -> Option<Self> {
        let of_members = |row: &&Row| row.is(Traits::SETS_MEMBER_TTLS) && lacking.has(RdbFeatures::MEMBER_TIMES);
        let rows = command::table::rows().filter(of_members);
        let mut writes = Vec::from_iter(rows.map(|row| (row.fullname.as_bytes(), RdbFeatures::MEMBER_TIMES)));
        for family in family::all() {
            for row in family.rows().filter(|row| row.has(Flags::WRITE)) {
                let of = row.value_types().first().map(|of| RdbFeatures::of_type(of)).filter(|of| lacking.has(*of));
                writes.extend(of.map(|of| (row.parent().unwrap_or(row.fullname).as_bytes(), of)));
            }
        }
        writes.sort_by_key(|(name, _)| *name);
        let screen = Screen { lacking, writes, head: Vec::new(), left: 0, position: 0, command: Command::Other };
        (!screen.writes.is_empty()).then_some(screen)
    }

    /// Reads the next bytes. If the stream must end in them, returns how many may be sent, and the type.
    pub fn read(&mut self, bytes: &[u8]) -> Option<(usize, RdbFeatures)> {
        let mut rest = bytes;
        while !rest.is_empty() {
            let line_end = if self.left == 0 { memchr::memchr(b'\n', rest) } else { None };
            let len = if self.left == 0 { line_end.map_or(rest.len(), |at| at + 1) } else { self.left.min(rest.len()) };
            self.head.extend_from_slice(&rest[..len.min(KEPT - self.head.len())]);
            rest = &rest[len..];
            if line_end.is_some() {
                self.end_line();
            } else if self.left > len {
                self.left -= len;
            } else if std::mem::take(&mut self.left) > 0 {
                if let Some(of) = self.end_argument() {
                    return Some((bytes.len() - rest.len(), of));
                }
                self.head.clear();
            }
        }
        None
    }

    /// Any other line is the CRLF after an argument, or a keepalive.
    fn end_line(&mut self) {
        match self.head.trim_ascii_end() {
            [b'*', ..] => self.position = 0,
            [b'$', digits @ ..] => {
                self.left = str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok()).unwrap_or(0);
                self.position += 1;
            }
            _ => {}
        }
        self.head.clear();
    }

    fn end_argument(&mut self) -> Option<RdbFeatures> {
        let is_renamed = match (self.position, self.command) {
            (1, _) => false,
            (2, Command::Ping) if self.head.starts_with(MARKER) => true,
            (4, Command::Restore) => {
                let members = RdbFeatures::MEMBER_TIMES.when(rdb::dump::has_member_ttls(&self.head));
                let of = rdb::dump::module_type(&self.head).map_or(members, RdbFeatures::of_type);
                return self.lacking.has(of).then_some(of);
            }
            _ => return None,
        };
        self.head.make_ascii_lowercase();
        let name = &self.head[if is_renamed { MARKER.len() } else { 0 }..];
        self.command = match name {
            _ if self.command == Command::BeforeRestore => Command::Restore,
            b"restore" | b"restore-asking" if is_renamed => Command::BeforeRestore,
            b"restore" | b"restore-asking" => Command::Restore,
            b"ping" => Command::Ping,
            _ => Command::Other,
        };
        self.writes.binary_search_by(|(known, _)| (*known).cmp(name)).ok().map(|at| self.writes[at].1)
    }
}
