//! A chunk: consecutive samples in at most `size` bytes, compressed or as pairs of timestamp and value.
//!
//! Invariants:
//! 1. A chunk is not empty, and its timestamps increase.
//! 2. The bits after its end are zero.
//! 3. Its allocation is the power of two that holds its bits, at most `size`. Redis allocates `size` at once, and files have that many bytes.
//!
//! Appending a sample and replacing the last value are O(1). Any other change encodes the chunk again.

use std::ops::RangeInclusive;

use structures::defrag::Defrag;
use structures::footprint::arc_size;
use structures::packed::size_class;

use crate::gorilla::{self, Code, Position};
use crate::sample::{MAX_TIME, Sample};

/// The range of `CHUNK_SIZE`.
pub const SIZES: RangeInclusive<u32> = 48..=1 << 20;

/// The largest chunk that is loaded. Redis lets a chunk outgrow its size when samples arrive out of order.
const LARGEST: usize = 2 << 20;

/// How a series stores its samples. The discriminants are the codes in RDB files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    Uncompressed = 1,
    Compressed,
}

impl Encoding {
    pub const ALL: [Self; 2] = [Self::Uncompressed, Self::Compressed];

    pub fn name(self) -> &'static str {
        match self {
            Self::Uncompressed => "uncompressed",
            Self::Compressed => "compressed",
        }
    }

    #[inline]
    fn encode(self, after: &Position, sample: Sample) -> (Code, Position) {
        match self {
            Self::Compressed => after.encode(sample),
            Self::Uncompressed => {
                let next = Position { bits: after.bits + 128, ..Position::start(sample) };
                ([(next.time, 64), (next.value, 64), (0, 0), (0, 0)], next)
            }
        }
    }

    #[inline(always)]
    fn decode(self, at: &mut Position, words: &[u64]) {
        match self {
            Self::Compressed => at.decode(words),
            Self::Uncompressed => {
                (at.time, at.value) = (gorilla::peek(words, at.bits), gorilla::peek(words, at.bits + 64));
                at.bits += 128;
            }
        }
    }

    /// The position after the first sample, which only an uncompressed chunk has in its data.
    fn start(self, first: Sample) -> Position {
        Position { bits: if self == Self::Uncompressed { 128 } else { 0 }, ..Position::start(first) }
    }
}

#[derive(Clone, Debug)]
pub struct Chunk {
    words: Vec<u64>,
    size: u32,
    count: u32,
    /// How many of the samples are NaN.
    nans: u32,
    encoding: Encoding,
    first: Sample,
    /// The positions after the last sample but one, and after the last.
    before_end: Position,
    end: Position,
}

impl Chunk {
    /// A chunk of one sample. The size is at least 16.
    pub fn new(encoding: Encoding, size: u32, first: Sample) -> Self {
        let words =
            if encoding == Encoding::Uncompressed { vec![first.time, first.value.to_bits()] } else { Vec::new() };
        let end = encoding.start(first);
        Chunk { words, size, count: 1, nans: first.value.is_nan().into(), encoding, first, before_end: end, end }
    }

    /// Decodes stored data. `None` unless they hold `count` samples in order, within `bits`.
    pub fn parse(encoding: Encoding, data: &[u8], bits: u64, count: u64, first: Sample) -> Option<Self> {
        if data.len() > LARGEST || bits > data.len() as u64 * 8 || count == 0 {
            return None;
        }
        let word = |bytes: &[u8]| bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte));
        let words: Vec<u64> = data[..bits.div_ceil(8) as usize].chunks(8).map(word).collect();
        let mut chunk = Chunk { words, ..Chunk::new(encoding, data.len() as u32, first) };
        let is_inside = |at: &Position| u64::from(at.bits) <= bits && at.time <= MAX_TIME;
        while is_inside(&chunk.end) && u64::from(chunk.count) < count {
            chunk.before_end = chunk.end;
            encoding.decode(&mut chunk.end, &chunk.words);
            chunk.count += 1;
            chunk.nans += u32::from(chunk.last().value.is_nan());
            if chunk.end.time <= chunk.before_end.time {
                return None;
            }
        }
        if !is_inside(&chunk.end) {
            return None;
        }
        gorilla::erase(&mut chunk.words, chunk.end.bits, bits as u32);
        chunk.allocate(chunk.end.bits);
        Some(chunk)
    }

    /// Stores samples in one chunk, or in the chunks of their two halves, so that there is room for further insertions.
    pub fn pack(encoding: Encoding, size: u32, samples: &[Sample], chunks: &mut Vec<Chunk>) {
        let Some((first, rest)) = samples.split_first() else { return };
        let mut chunk = Chunk::new(encoding, size.max(*SIZES.start()), *first);
        if rest.iter().all(|sample| chunk.push(*sample)) {
            return chunks.push(chunk);
        }
        let (front, back) = samples.split_at(samples.len() / 2);
        Chunk::pack(encoding, size, front, chunks);
        Chunk::pack(encoding, size, back, chunks);
    }

    /// Stores samples in chunks that are full, except the last.
    pub fn fill(encoding: Encoding, size: u32, samples: &[Sample], chunks: &mut Vec<Chunk>) {
        for sample in samples {
            if !chunks.last_mut().is_some_and(|chunk| chunk.push(*sample)) {
                chunks.push(Chunk::new(encoding, size.max(*SIZES.start()), *sample));
            }
        }
    }

    pub fn encoding(&self) -> Encoding {
        self.encoding
    }

    pub fn size(&self) -> u32 {
        self.size
    }

    pub fn count(&self) -> usize {
        self.count as usize
    }

    pub fn has_nan(&self) -> bool {
        self.nans > 0
    }

    pub fn first(&self) -> Sample {
        self.first
    }

    pub fn last(&self) -> Sample {
        self.end.sample()
    }

    /// The state of the encoder.
    pub fn end(&self) -> &Position {
        &self.end
    }

    /// The data as files have them: `size` bytes.
    pub fn bytes(&self) -> Vec<u8> {
        let mut bytes: Vec<u8> = self.words.iter().flat_map(|word| word.to_le_bytes()).collect();
        bytes.resize(self.size as usize, 0);
        bytes
    }

    /// The bytes allocated, with the `Arc` that holds it.
    pub fn memory(&self) -> usize {
        arc_size(size_of::<Chunk>()) + size_class(self.words.len() * 8)
    }

    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.vec(&mut self.words);
    }

    /// Appends a later sample. False if the chunk has no room for it.
    #[inline]
    pub fn push(&mut self, sample: Sample) -> bool {
        let (code, end) = self.encoding.encode(&self.end, sample);
        if end.bits > self.size * 8 {
            return false;
        }
        self.allocate(end.bits);
        gorilla::write(&mut self.words, self.end.bits, code);
        (self.before_end, self.end) = (self.end, end);
        self.count += 1;
        self.nans += u32::from(sample.value.is_nan());
        true
    }

    /// Replaces the value of the last sample. False if the chunk has no room for it, or that sample is also the first.
    pub fn replace_last(&mut self, value: f64) -> bool {
        let (code, end) = self.encoding.encode(&self.before_end, Sample { time: self.end.time, value });
        if self.count == 1 || end.bits > self.size * 8 {
            return false;
        }
        gorilla::erase(&mut self.words, self.before_end.bits, self.end.bits);
        self.allocate(end.bits);
        gorilla::write(&mut self.words, self.before_end.bits, code);
        self.nans = self.nans + u32::from(value.is_nan()) - u32::from(self.last().value.is_nan());
        self.end = end;
        true
    }

    #[inline]
    fn allocate(&mut self, bits: u32) {
        let words =
            if bits == 0 { 0 } else { bits.div_ceil(64).next_power_of_two().min(self.size.div_ceil(8)) } as usize;
        if words != self.words.len() {
            self.words.reserve_exact(words.saturating_sub(self.words.len()));
            self.words.resize(words, 0);
            self.words.shrink_to_fit();
        }
    }

    /// Appends the samples of a time range to `out`.
    pub fn read(&self, times: &RangeInclusive<u64>, out: &mut Vec<Sample>) {
        let (from, to, mut at) = (*times.start(), *times.end(), self.encoding.start(self.first));
        if from == self.end.time && from <= to {
            return out.push(self.last());
        }
        for _ in 0..self.count {
            if at.time > to {
                break;
            }
            if at.time >= from {
                out.push(at.sample());
            }
            self.encoding.decode(&mut at, &self.words);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn all(chunk: &Chunk) -> Vec<(u64, u64)> {
        let mut samples = Vec::new();
        chunk.read(&(0..=MAX_TIME), &mut samples);
        samples.iter().map(|sample| (sample.time, sample.value.to_bits())).collect()
    }

    /// The chunk that RedisTimeSeries 1.12.2 made of these samples. It has every width of a time step, and kept and new windows.
    #[test]
    fn the_bits_are_those_of_redis() {
        let steps: [u64; 22] = [
            1_700_000_000_010,
            10,
            10,
            13,
            5,
            90,
            7,
            700,
            20,
            9000,
            9000,
            3,
            1_000_000,
            50,
            8_589_934_592,
            1,
            1215,
            674,
            447,
            1616,
            665,
            18,
        ];
        let values = [
            1.0, 39.14, -104.125, 67.5, 91.5, -52.5, 72.25, 17.375, -36.125, -30.625, -30.625, -30.625, 83.04, 83.04,
            84.04, 8.5, 9.5, 9.5, 53.75, 54.75, 55.75, 56.75,
        ];
        let expected = "a9439fc2f5285c8f9cfd1bf8295c8fc2f5cc0cc0c680ea0a80e15bf0aa06523900d73a980a03f06ad58d011c56bb39c047316af90078db5c5f8fd003\
                        c0e01fae47e17a145303fce47be1fffdceffffff010000003fe17f00000080ffffffffc91eae47e17a14a03f5fc20e78e3751d3f254fbf48420c5c12\
                        23e0f21a0f000000";
        let mut chunk = Chunk::new(Encoding::Compressed, 128, Sample { time: steps[0], value: values[0] });
        for (step, value) in steps.into_iter().zip(values).skip(1) {
            assert!(chunk.push(Sample { time: chunk.last().time + step, value }));
        }
        assert_eq!(
            chunk
                .bytes()
                .iter()
                .flat_map(|byte| [byte >> 4, byte & 15])
                .map(|n| char::from_digit(n.into(), 16).unwrap())
                .collect::<String>(),
            expected
        );
    }

    proptest! {
        #[test]
        fn any_samples_survive_packing_and_parsing(
            encoding in prop::sample::select(&Encoding::ALL[..]),
            size in 6u32..40,
            raw in prop::collection::vec((any::<u64>(), 7u32..64, any::<u64>(), 0u32..64, 0u32..64), 1..100),
            replacement: u64,
        ) {
            let (mut time, mut value) = (0, 0);
            let mut next = |(step, short, bits, left, right): &(u64, u32, u64, u32, u32)| {
                (time, value) = (time + 1 + (step >> (short + 1).min(63)), value ^ (bits << left >> right));
                Sample { time, value: if step % 5 == 0 { f64::NAN } else { f64::from_bits(value) } }
            };
            let samples: Vec<Sample> = raw.iter().map(&mut next).collect();
            let mut expected: Vec<_> = samples.iter().map(|sample| (sample.time, sample.value.to_bits())).collect();
            let mut chunks = Vec::new();
            Chunk::pack(encoding, size * 8, &samples, &mut chunks);
            if chunks.last_mut().unwrap().replace_last(f64::from_bits(replacement)) {
                expected.last_mut().unwrap().1 = replacement;
            }
            prop_assert_eq!(chunks.iter().flat_map(all).collect::<Vec<_>>(), expected);
            for chunk in &chunks {
                let parse = |count| Chunk::parse(encoding, &chunk.bytes(), chunk.end.bits.into(), count, chunk.first);
                let again = parse(chunk.count.into()).unwrap();
                prop_assert_eq!((&again.words, again.before_end, again.end), (&chunk.words, chunk.before_end, chunk.end));
                let nans = all(chunk).iter().filter(|(_, bits)| f64::from_bits(*bits).is_nan()).count() as u32;
                prop_assert_eq!((chunk.nans, again.nans), (nans, nans));
                prop_assert!(parse(u64::from(chunk.count) + 1).is_none());
            }
        }

        #[test]
        fn arbitrary_bits_are_refused_or_in_order(data in prop::collection::vec(any::<u8>(), 0..60), count in 0u64..6) {
            if let Some(mut chunk) = Chunk::parse(Encoding::Compressed, &data, data.len() as u64 * 8, count, Sample::default()) {
                let added = chunk.push(Sample { time: chunk.last().time + 1, value: 0.5 });
                let samples = all(&chunk);
                prop_assert_eq!(samples.len() as u64, count + u64::from(added));
                prop_assert!(samples.is_sorted_by(|a, b| a.0 < b.0));
                prop_assert_eq!(samples.last().unwrap().1, chunk.last().value.to_bits());
            }
        }
    }
}
