//! Compresses strings with the newest dictionary, and decides when to train another.
//!
//! ```text
//!   Sampling ── enough samples ─► Training ─► Watching ── the ratio falls, or much data has passed ─► Sampling
//! ```
//!
//! A new dictionary replaces the current one only if it is clearly better on samples that it was not trained on. The intervals
//! count bytes and double, so training takes a bounded share of the time that compressing takes, whatever the data.
//!
//! Until the first training ends, strings are compressed without a dictionary.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

use super::compressed::Compressed;
use super::dictionary::Totals;
use super::encoder::Encoder;

/// These samples give a dictionary of 64 KB in about 0.2 seconds.
const SAMPLE_BYTES: usize = 1 << 20;
/// A load tries dictionaries that are this many times larger each, this often.
const GROWTH: usize = 3;
const MAX_GROWTHS: u32 = 2;
/// Training takes about five times the memory of its samples. So they are at most this fraction of the memory limit, unless
/// that would be too few.
const LIMIT_SHARE: u64 = 96;
const MIN_SAMPLE_BYTES: usize = 128 << 10;
const MAX_SAMPLE: usize = 8 << 10;
/// One sample in this many is kept out of training, to compare dictionaries.
const HELD_OUT: usize = 8;
/// Their size with a new dictionary, relative to the current one, at which it is used, and at which a load tries a larger one.
const BETTER_PERCENT: usize = 93;
const MUCH_BETTER_PERCENT: usize = 88;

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
    /// It does not yet, but may with the dictionary that is about to be trained.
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
    is_trained: bool,
    phase: Phase,
    /// How often the size of the samples has grown.
    growths: u32,
    /// Changes whenever an encoder is replaced or dropped.
    generation: u64,
    /// 0 until a training has had enough samples.
    interval: usize,
    rejected_in_a_row: usize,
    /// The most bytes of samples that the memory limit allows.
    max_samples: Option<usize>,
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
    /// Keeps the memory that training takes small beside this limit.
    pub fn set_memory_limit(&self, limit: u64) {
        self.state.lock().max_samples = usize::try_from(limit / LIMIT_SHARE).ok();
    }

    /// Compresses a string, and learns from it.
    pub fn compress(&self, plain: &[u8]) -> Outcome {
        let mut state = self.state.lock();
        state.sample(plain);
        let (encoder, is_early) = (state.encoder(&self.totals), !state.is_trained || state.is_starting());
        let may_skip = state.rejected_in_a_row > STREAK && !state.rejected_in_a_row.is_multiple_of(STREAK);
        drop(state);
        let string = if may_skip && looks_random(plain) { None } else { encoder.compress(plain) };
        if is_early && !string.as_ref().is_some_and(saves_enough) {
            return Outcome::Untrained;
        }
        let outcome = self.judge(string);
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
        self.state.lock().encoder(&self.totals).compress(plain).inspect(|_| self.totals.compressions.add(1))
    }

    /// Whether a training has ended.
    pub fn is_trained(&self) -> bool {
        self.state.lock().is_trained
    }

    /// Whether a training is running, and none before it had enough samples.
    pub fn is_starting(&self) -> bool {
        self.state.lock().is_starting()
    }

    /// Changes when strings that were rejected deserve another attempt.
    pub fn generation(&self) -> u64 {
        self.state.lock().generation
    }

    /// The training that is due, which the caller must run. With `has_seen_all`, any samples suffice for the first one.
    pub fn start_training(&self, has_seen_all: bool) -> Option<Training> {
        let state = &mut *self.state.lock();
        let wanted = state.sample_bytes(state.growths);
        let Phase::Sampling { samples, bytes } = &mut state.phase else { return None };
        if !(*bytes >= wanted || has_seen_all && *bytes > 0 && !state.is_trained) {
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
        *state = State { generation: state.generation + 1, max_samples: state.max_samples, ..State::default() };
    }

    fn judge(&self, string: Option<Compressed>) -> Outcome {
        let string = string.filter(saves_enough);
        if string.is_some() { &self.totals.compressions } else { &self.totals.rejections }.add(1);
        string.map_or(Outcome::Rejected, Outcome::Compressed)
    }
}

impl State {
    fn encoder(&mut self, totals: &Arc<Totals>) -> Arc<Encoder> {
        self.encoder.get_or_insert_with(|| Arc::new(Encoder::without_dictionary(totals))).clone()
    }

    fn is_starting(&self) -> bool {
        self.interval == 0 && matches!(self.phase, Phase::Training)
    }

    /// How many bytes of samples a training needs.
    fn sample_bytes(&self, growths: u32) -> usize {
        (SAMPLE_BYTES * GROWTH.pow(growths)).min(self.max_samples.unwrap_or(usize::MAX)).max(MIN_SAMPLE_BYTES)
    }

    fn sample(&mut self, plain: &[u8]) {
        let wanted = self.sample_bytes(self.growths);
        if let Phase::Sampling { samples, bytes } = &mut self.phase
            && *bytes < wanted
        {
            // Long strings contribute their parts in turn.
            let start = samples.len() % (plain.len() / MAX_SAMPLE).max(1) * MAX_SAMPLE;
            let sample = &plain[start..plain.len().min(start + MAX_SAMPLE)];
            // Duplicates count towards the first training, which must start however few values there are.
            if samples.insert(sample.to_vec()) || !self.is_trained {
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
    /// Trains a dictionary, and makes it the current one if it is better. `announce` runs before any thread can see the result.
    pub fn run(self, announce: impl FnOnce()) {
        self.train(0, announce);
    }

    /// The same in a load. A snapshot mixes the values of all the dictionaries that its server had, so larger dictionaries
    /// follow as long as they save much.
    pub fn run_in_load(self) {
        self.train(MAX_GROWTHS, || ());
    }

    fn train(self, max_growths: u32, announce: impl FnOnce()) {
        // zstd also holds out samples, from the end, so their order must not depend on their content.
        let mut samples: Vec<&[u8]> = self.samples.iter().map(Vec::as_slice).collect();
        samples.sort_by_cached_key(|sample| structures::crc16::crc16(sample));
        let (held_out, rest) = samples.split_at(samples.len().div_ceil(HELD_OUT));
        let size = |encoder: &Encoder| -> usize {
            held_out.iter().map(|plain| encoder.frame(plain).map_or(plain.len(), |frame| frame.len())).sum()
        };
        let current = self.state.lock().encoder(&self.totals);
        let new = Encoder::train(rest, &self.totals);
        let percent = new.as_ref().map_or(100, |new| size(new) * 100 / size(&current).max(1));

        let mut state = self.state.lock();
        if state.generation != self.generation {
            return;
        }
        announce();
        let is_ramping_up = state.interval == 0 || state.growths > 0;
        if percent <= BETTER_PERCENT {
            if is_ramping_up {
                current.mark_provisional();
            }
            (state.encoder, state.generation) = (new.map(Arc::new), state.generation + 1);
        }
        (state.is_trained, state.phase) = (true, Phase::default());
        if self.samples.iter().map(Vec::len).sum::<usize>() < state.sample_bytes(0) / 2 {
            return;
        }
        if state.growths == 0 {
            state.interval = (2 * state.interval).clamp(MIN_INTERVAL, MAX_INTERVAL);
        }
        let can_grow = state.sample_bytes(state.growths + 1) > state.sample_bytes(state.growths);
        if is_ramping_up && percent <= MUCH_BETTER_PERCENT && state.growths < max_growths && can_grow {
            state.growths += 1;
        } else {
            (state.growths, state.phase) = (0, Phase::Watching(Ratio::default()));
        }
    }
}

/// A smaller saving is not worth the time that each read would take.
fn saves_enough(string: &Compressed) -> bool {
    string.memory() <= string.plain_memory() / 8 * 7 && string.memory() < string.len()
}

/// Whether a string looks compressed or encrypted: 128 random bytes have about 101 different values, and text has under 60.
fn looks_random(plain: &[u8]) -> bool {
    let mut seen = [false; 256];
    plain.iter().step_by((plain.len() / 128).max(1)).take(128).for_each(|byte| seen[usize::from(*byte)] = true);
    seen.iter().filter(|seen| **seen).count() >= 88
}
