//! Continuous backups.

use super::INT_MAX;
use crate::kind::{Given, Kind, YES_NO, anything, int, optional_text};
use crate::reason::Reason;

const UNITS: [(char, u64); 4] = [('d', 86_400), ('h', 3_600), ('m', 60), ('s', 1)];

/// A number of seconds, which may be written with a unit.
struct Period;

impl Kind for Period {
    type Value = u64;

    fn parse(&self, words: &[Vec<u8>], _: Given<'_, u64>) -> Result<u64, Reason> {
        let text = String::from_utf8_lossy(&words.concat()).to_ascii_lowercase();
        let with_unit = UNITS.into_iter().find_map(|(unit, seconds)| Some((text.strip_suffix(unit)?, seconds)));
        let (number, unit) = with_unit.unwrap_or((&*text, 1));
        let seconds = number.parse::<u32>().ok().filter(|number| *number > 0).map(|number| u64::from(number) * unit);
        seconds.ok_or(Reason::fixed("argument must be a positive number of seconds, or a duration such as 30m, 12h or 7d"))
    }

    fn show(&self, seconds: &u64) -> Vec<u8> {
        let (unit, length) = UNITS.into_iter().find(|(_, length)| seconds.is_multiple_of(*length)).unwrap_or(UNITS[3]);
        format!("{}{unit}", seconds / length).into_bytes()
    }
}

section! {
    /// Continuous backups.
    Archive in archive;

    /// Where backups are stored continuously: a `file://`, `s3://`, `gs://` or `az://` URL. Empty disables archiving.
    url: Option<Vec<u8>> = None => "archive-url", optional_text(anything), [immutable, restatable];
    /// Seconds between two uploads of the latest writes, which is what a disaster can cost.
    interval: u32 = 1 => "archive-interval", int(1, INT_MAX), [shared];
    /// Time between two base snapshots in the archive: seconds, or a number with `m`, `h` or `d`.
    base_interval: u64 = 86_400 => "archive-base-interval", Period, [shared];
    /// How far back the archive stays restorable, in the same notation.
    retention: u64 = 7 * 86_400 => "archive-retention", Period, [shared];
    /// A primary that starts without a snapshot file or an AOF first restores the latest data of its archive.
    restore_on_start: bool = false => "archive-restore-on-start", YES_NO;
}
