//! Compresses strings with the newest dictionary, and decides when to train another.
//!
//! ```text
//!   Sampling ── enough samples ─► Training ─► Watching ── the ratio falls, or much data has passed ─► Sampling
//! ```
//!
//! A new dictionary replaces the current one only if it is clearly better on samples that it was not trained on. The intervals
//! count bytes and double, so training takes a bounded share of the time that compressing takes, whatever the data.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

use super::compressed::Compressed;
use super::dictionary::Totals;
use super::encoder::Encoder;

/// These samples give a dictionary of 64 KB in about 0.2 seconds.
const SAMPLE_BYTES: usize = 1 << 20;
const MAX_SAMPLE: usize = 8 << 10;
/// One sample in this many is kept out of training, to compare dictionaries.
const HELD_OUT: usize = 8;

/// The ratio is measured over this many plain bytes.
const WINDOW: usize = 512 << 10;
/// The least number of windows between two trainings, at first and in the end.
const MIN_INTERVAL: usize = 8;
const MAX_INTERVAL: usize = 128;
/// New data may suit another dictionary although the ratio holds. One is tried after this many intervals.
const ROUTINE_INTERVALS: usize = 16;

/// After this many rejections in a row, only one in this many random-looking strings is tried.
const STREAK: usize = 32;

/// The result of [`Compressor::compress`].
pub enum Outcome {
    /// It takes clearly less memory.
    Compressed(Compressed),
    /// It does not.
    Rejected,
    /// The first training has not ended.
    Untrained,
}

/// The dictionaries of one server.
#[derive(Default)]
pub struct Compressor {
    /// The statistics.
    pub totals: Arc<Totals>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    encoder: Option<Arc<Encoder>>,
    phase: Phase,
    /// Changes whenever an encoder is replaced or dropped.
    generation: u64,
    /// 0 until a training has had enough samples.
    interval: usize,
    rejected_in_a_row: usize,
}

enum Phase {
    Sampling { samples: BTreeSet<Vec<u8>>, bytes: usize },
    Training,
    Watching(Ratio),
}

impl Default for Phase {
    fn default() -> Self {
        Phase::Sampling { samples: BTreeSet::new(), bytes: 0 }
    }
}

#[derive(Default)]
struct Ratio {
    /// The bytes of the current window.
    plain: usize,
    stored: usize,
    windows: usize,
    /// The stored bytes per 1,000 plain ones in the first window.
    expected: Option<usize>,
}

impl Compressor {
    /// Compresses a string, and learns from it.
    pub fn compress(&self, plain: &[u8]) -> Outcome {
        let mut state = self.state.lock();
        state.sample(plain);
        let Some(encoder) = state.encoder.clone() else { return Outcome::Untrained };
        let may_skip = state.rejected_in_a_row > STREAK && !state.rejected_in_a_row.is_multiple_of(STREAK);
        drop(state);
        if may_skip && looks_random(plain) {
            self.state.lock().rejected_in_a_row += 1;
            return self.judge(None);
        }
        let outcome = self.judge(encoder.compress(plain));
        self.state.lock().watch(plain.len(), &outcome);
        outcome
    }

    /// Compresses a string that an earlier dictionary has seen. Learning from it would bring that dictionary back.
    pub fn compress_again(&self, plain: &[u8]) -> Outcome {
        let encoder = self.state.lock().encoder.clone();
        encoder.map_or(Outcome::Untrained, |encoder| self.judge(encoder.compress(plain)))
    }

    /// Compresses a string even if it grows.
    pub fn force(&self, plain: &[u8]) -> Option<Compressed> {
        let new = || Arc::new(Encoder::without_dictionary(&self.totals));
        self.state.lock().encoder.get_or_insert_with(new).compress(plain)
    }

    /// Whether strings can be compressed.
    pub fn is_trained(&self) -> bool {
        self.state.lock().encoder.is_some()
    }

    /// Whether a training is running, and none before it had enough samples.
    pub fn is_starting(&self) -> bool {
        matches!(*self.state.lock(), State { interval: 0, phase: Phase::Training, .. })
    }

    /// Changes when strings that were rejected deserve another attempt.
    pub fn generation(&self) -> u64 {
        self.state.lock().generation
    }

    /// The training that is due, which the caller must run. With `has_seen_all`, any samples suffice for the first one.
    pub fn start_training(&self, has_seen_all: bool) -> Option<Training> {
        let state = &mut *self.state.lock();
        let Phase::Sampling { samples, bytes } = &mut state.phase else { return None };
        if !(*bytes >= SAMPLE_BYTES || has_seen_all && *bytes > 0 && state.encoder.is_none()) {
            return None;
        }
        let samples = std::mem::take(samples);
        state.phase = Phase::Training;
        let (totals, generation) = (self.totals.clone(), state.generation);
        Some(Training { samples, generation, totals, state: self.state.clone() })
    }

    /// Drops the samples and the current dictionary, which hold fragments of values.
    pub fn reset(&self) {
        let mut state = self.state.lock();
        *state = State { generation: state.generation + 1, ..State::default() };
    }

    fn judge(&self, string: Option<Compressed>) -> Outcome {
        // A smaller saving is not worth the time that each read would take.
        let string = string.filter(|it| it.memory() <= it.plain_memory() / 8 * 7 && it.memory() < it.len());
        if string.is_some() { &self.totals.compressions } else { &self.totals.rejections }.add(1);
        string.map_or(Outcome::Rejected, Outcome::Compressed)
    }
}

impl State {
    fn sample(&mut self, plain: &[u8]) {
        if let Phase::Sampling { samples, bytes } = &mut self.phase
            && *bytes < SAMPLE_BYTES
        {
            // Long strings contribute their parts in turn.
            let start = samples.len() % (plain.len() / MAX_SAMPLE).max(1) * MAX_SAMPLE;
            let sample = &plain[start..plain.len().min(start + MAX_SAMPLE)];
            // Duplicates count towards the first training, which must start however few values there are.
            if samples.insert(sample.to_vec()) || self.encoder.is_none() {
                *bytes += sample.len();
            }
        }
    }

    fn watch(&mut self, len: usize, outcome: &Outcome) {
        let stored;
        (stored, self.rejected_in_a_row) = match outcome {
            Outcome::Compressed(string) => (string.memory(), 0),
            _ => (len, self.rejected_in_a_row + 1),
        };
        let Phase::Watching(ratio) = &mut self.phase else { return };
        (ratio.plain, ratio.stored) = (ratio.plain + len, ratio.stored + stored);
        if ratio.plain < WINDOW {
            return;
        }
        let share = std::mem::take(&mut ratio.stored) * 1000 / std::mem::take(&mut ratio.plain);
        let expected = *ratio.expected.get_or_insert(share);
        let has_changed = share.abs_diff(expected) > expected / 8;
        ratio.windows += 1;
        if ratio.windows >= self.interval * if has_changed { 1 } else { ROUTINE_INTERVALS } {
            self.phase = Phase::default();
        }
    }
}

/// The training of one dictionary. It needs no lock of the keyspace.
#[must_use]
pub struct Training {
    samples: BTreeSet<Vec<u8>>,
    generation: u64,
    totals: Arc<Totals>,
    state: Arc<Mutex<State>>,
}

impl Training {
    /// Trains a dictionary, and makes it the current one if it is better.
    pub fn run(self) {
        // zstd also holds out samples, from the end, so their order must not depend on their content.
        let mut samples: Vec<&[u8]> = self.samples.iter().map(Vec::as_slice).collect();
        samples.sort_by_cached_key(|sample| structures::crc16::crc16(sample));
        let (held_out, rest) = samples.split_at(samples.len().div_ceil(HELD_OUT));
        let size = |encoder: &Encoder| -> usize {
            held_out.iter().map(|plain| encoder.frame(plain).map_or(plain.len(), |frame| frame.len())).sum()
        };
        let current = self.state.lock().encoder.clone();
        let current = current.unwrap_or_else(|| Arc::new(Encoder::without_dictionary(&self.totals)));
        let better = Encoder::train(rest, &self.totals).filter(|new| size(new) < size(&current) / 16 * 15);

        let mut state = self.state.lock();
        if state.generation == self.generation {
            state.generation += u64::from(better.is_some() && state.encoder.is_some());
            state.encoder = Some(better.map_or(current, Arc::new));
            state.phase = Phase::default();
            if self.samples.iter().map(Vec::len).sum::<usize>() >= SAMPLE_BYTES / 2 {
                state.interval = (2 * state.interval).clamp(MIN_INTERVAL, MAX_INTERVAL);
                state.phase = Phase::Watching(Ratio::default());
            }
        }
    }
}

/// Whether a string looks compressed or encrypted: 128 random bytes have about 101 different values, and text has under 60.
fn looks_random(plain: &[u8]) -> bool {
    let mut seen = [false; 256];
    plain.iter().step_by((plain.len() / 128).max(1)).take(128).for_each(|byte| seen[usize::from(*byte)] = true);
    seen.iter().filter(|seen| **seen).count() >= 88
}
