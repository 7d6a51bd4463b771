//! LATENCY GRAPH: the samples of an event as columns of text, under each how long ago it was.
//!
//! ```text
//!   command - high 500 ms, low 100 ms (all time high 500 ms)
//!   --------------------------------------------------------------------------------
//!      _#
//!     _||
//!    _|||
//!   _||||
//!
//!   54321
//!   sssss
//! ```

use std::fmt::Write;

use stats::spikes::{Sample, Spikes};

/// Columns of a line.
const COLUMNS: usize = 80;

/// Lines of a column, each of which has three heights.
const ROWS: usize = 4;
const HEIGHTS: [char; 3] = ['_', 'o', '#'];

/// The graph of an event. `now`: the present second.
pub(super) fn draw(name: &str, spikes: &Spikes, now: i64) -> String {
    let millis = || spikes.samples.iter().map(|sample| sample.millis);
    let (high, low) = (millis().max().unwrap_or(0), millis().min().unwrap_or(0));
    let mut text = format!("{name} - high {high} ms, low {low} ms (all time high {} ms)\n", spikes.worst);
    text.extend(std::iter::repeat_n('-', COLUMNS));
    text.push('\n');
    let samples: Vec<Sample> = spikes.samples.iter().copied().collect();
    for (at, part) in samples.chunks(COLUMNS).enumerate() {
        if at > 0 {
            text.push('\n');
        }
        columns(&mut text, part, low, high);
        labels(&mut text, part, now);
    }
    text
}

fn columns(text: &mut String, samples: &[Sample], low: u64, high: u64) {
    let steps = (ROWS * HEIGHTS.len()) as u64;
    for row in (0..ROWS).rev() {
        for sample in samples {
            let step = ((sample.millis - low) * steps / (high - low).max(1)).min(steps - 1) as usize;
            text.push(match step.checked_sub(row * HEIGHTS.len()) {
                None => ' ',
                Some(height) => HEIGHTS.get(height).copied().unwrap_or('|'),
            });
        }
        text.push('\n');
    }
}

fn labels(text: &mut String, samples: &[Sample], now: i64) {
    let ages: Vec<String> = samples.iter().map(|sample| age(now - sample.second)).collect();
    text.push('\n');
    for row in 0..ages.iter().map(String::len).max().unwrap_or(0) {
        let line: String =
            ages.iter().map(|age| age.as_bytes().get(row).map_or(' ', |byte| char::from(*byte))).collect();
        let _ = writeln!(text, "{line}");
    }
}

/// How long ago something was, in the largest operation that fits.
fn age(seconds: i64) -> String {
    match seconds.max(0) {
        seconds @ 0..60 => format!("{seconds}s"),
        seconds @ 60..3600 => format!("{}m", seconds / 60),
        seconds @ 3600..86400 => format!("{}h", seconds / 3600),
        seconds => format!("{}d", seconds / 86400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn higher_columns_stand_for_longer_times() {
        let samples = [(900, 100), (940, 200), (990, 500)];
        let samples = samples.map(|(second, millis)| Sample { second, millis }).into();
        let text = draw("command", &Spikes { samples, worst: 700, sum: 800, count: 3 }, 1000);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0], "command - high 500 ms, low 100 ms (all time high 700 ms)");
        assert_eq!(lines[2..], ["  #", "  |", " _|", "_||", "", "111", "mm0", "  s"]);
    }
}
