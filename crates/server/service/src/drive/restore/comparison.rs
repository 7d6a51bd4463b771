//! Finds the comparison in an archive's logs against which a restore is checked.

use ::archive::format::BaseInfo;
use ::archive::read::Target;
use aof::{Item, Scanner};
use journal::{Record, RecordKind};
use persistence::compare::{End, Hex, Start};

/// A comparison that the primary has finished.
#[derive(Clone, Copy)]
pub struct Comparison {
    /// The end of its first record.
    pub offset: u64,
    /// Of the primary's data at that offset.
    pub digest: Hex,
}

/// Reads a stream for its last finished comparison. Hashing the data at each one could take far longer than the restore.
#[derive(Default)]
pub struct LastComparison {
    scanner: Option<Scanner>,
    started: Option<(Hex, u64)>,
    /// The result so far.
    pub found: Option<Comparison>,
}

impl Target for LastComparison {
    fn snapshot(&mut self, _: &[u8]) -> Result<(), String> {
        Ok(())
    }

    fn begin_stream(&mut self, _: &BaseInfo, offset: u64) -> Result<(), String> {
        self.scanner = Some(Scanner::new(offset));
        Ok(())
    }

    fn stream(&mut self, bytes: &[u8]) -> Result<(), String> {
        let Some(scanner) = &mut self.scanner else { return Ok(()) };
        scanner.feed(bytes);
        // The restore reports a stream that cannot be parsed.
        while let Ok(Some(item)) = scanner.next() {
            let Item::Command(args, _) = item else { continue };
            let start = Record::payload_of(RecordKind::Compare, &args).and_then(Start::parse);
            let end = Record::payload_of(RecordKind::Compared, &args).and_then(End::parse);
            match (start, end, self.started) {
                (Some(start), ..) => self.started = Some((start.id, scanner.offset())),
                (_, Some(End { id, digest: Some(digest) }), Some((started, offset))) if id == started => {
                    self.found = Some(Comparison { offset, digest });
                }
                _ => {}
            }
        }
        Ok(())
    }
}
