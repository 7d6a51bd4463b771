//! A number of seconds, which may be written with a unit.

use super::{Given, Kind};
use crate::reason::Reason;

const UNITS: [(char, u64); 4] = [('d', 86_400), ('h', 3_600), ('m', 60), ('s', 1)];

pub(crate) enum Period {
    Positive,
    /// Zero turns something off.
    OrZero,
}

impl Kind for Period {
    type Value = u64;

    fn parse(&self, words: &[Vec<u8>], _: Given<'_, u64>) -> Result<u64, Reason> {
        let text = String::from_utf8_lossy(&words.concat()).to_ascii_lowercase();
        let with_unit = UNITS.into_iter().find_map(|(unit, seconds)| Some((text.strip_suffix(unit)?, seconds)));
        let (number, unit) = with_unit.unwrap_or((&*text, 1));
        let (least, why) = match self {
            Period::Positive => {
                (1, "argument must be a positive number of seconds, or a duration such as 30m, 12h or 7d")
            }
            Period::OrZero => (0, "argument must be a number of seconds, or a duration such as 30m, 12h or 7d"),
        };
        let number = number.parse::<u32>().ok().filter(|number| *number >= least);
        number.map(|number| u64::from(number) * unit).ok_or(Reason::fixed(why))
    }

    fn show(&self, seconds: &u64) -> Vec<u8> {
        match UNITS.into_iter().find(|(_, length)| *seconds > 0 && seconds.is_multiple_of(*length)) {
            Some((unit, length)) => format!("{}{unit}", seconds / length).into_bytes(),
            None => b"0".to_vec(),
        }
    }
}
