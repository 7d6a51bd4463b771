//! A HyperLogLog: an estimate of how many different elements were seen, in 12 KB at most.
//!
//! Question: how many different elements were added, if nobody can keep them? The hash of an element names one of 16,384
//! registers by its low 14 bits; the register remembers the longest run of zeros that the other bits began with. The more elements,
//! the longer the runs. The standard error is 0.81 %.
//!
//! The bytes are those of Redis, because they are an ordinary string, which anybody may read, write and copy:
//!
//! ```text
//!   H Y L L │ encoding │ 0 0 0 │ count, 8 bytes LE; the highest bit: unknown │ registers
//!
//!   0 dense    16,384 registers of 6 bits, the lowest bits first
//!   1 sparse   runs:  00llllll           l+1 registers that are 0
//!                     01llllll llllllll  l+1 registers that are 0
//!                     1vvvvvll           l+1 registers that are v+1
//! ```
//!
//! Sparse runs are split and joined exactly as Redis does it, so that equal histories give equal bytes.
//!
//! Costs: adding to a dense one O(1), to a sparse one O(runs); counting O(registers), unless the count is still known.

use crate::murmur;
use crate::number::Text;

/// The count of registers.
pub const REGISTERS: usize = 1 << INDEX_BITS;
const INDEX_BITS: u32 = 14;
/// The bits of a hash in which zeros are counted.
const RUN_BITS: u32 = 64 - INDEX_BITS;
const HEADER: usize = 16;
const DENSE_LEN: usize = HEADER + REGISTERS * 6 / 8;

/// The first bytes of every HyperLogLog.
pub const MAGIC: &[u8; 4] = b"HYLL";
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
const COUNT_AT: usize = 8;
/// In the last byte of the count.
const UNKNOWN: u8 = 0x80;

/// The greatest register, and the longest runs, that sparse bytes can tell.
const MOST_VALUE: u8 = 32;
const MOST_VALUES: usize = 4;
const MOST_SHORT: usize = 64;
/// Runs that are looked at to be joined after a change.
const JOINED: usize = 5;

/// The runs of a sparse HyperLogLog do not fit its registers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Corrupt;

/// All registers, a byte each.
pub type Registers = [u8; REGISTERS];

/// An empty one.
pub fn empty() -> Vec<u8> {
    let mut bytes = vec![0; HEADER];
    bytes[..4].copy_from_slice(MAGIC);
    bytes[4] = SPARSE;
    put_zeros(&mut bytes, REGISTERS);
    bytes
}

/// Whether a string may be a HyperLogLog.
pub fn is_one(bytes: &[u8]) -> bool {
    bytes.len() >= HEADER
        && bytes.starts_with(MAGIC)
        && bytes[4] <= SPARSE
        && (bytes[4] != DENSE || bytes.len() == DENSE_LEN)
}

/// Whether it has all registers side by side.
pub fn is_dense(bytes: &[u8]) -> bool {
    bytes[4] == DENSE
}

/// MurmurHash64A, as Redis seeds it.
fn hash(element: &[u8]) -> u64 {
    murmur::hash64(element, 0xadc8_3b19)
}

/// The register that an element belongs to, and what it would set it to.
fn place(element: &[u8]) -> (usize, u8) {
    let hash = hash(element);
    let run = (hash >> INDEX_BITS | 1 << RUN_BITS).trailing_zeros() as u8 + 1;
    (hash as usize & (REGISTERS - 1), run)
}

// --- dense registers

fn dense_get(registers: &[u8], index: usize) -> u8 {
    let (byte, bit) = (index * 6 / 8, index * 6 % 8);
    let next = registers.get(byte + 1).copied().unwrap_or(0);
    ((u16::from(registers[byte]) | u16::from(next) << 8) >> bit) as u8 & 63
}

/// All registers of a dense one, eight at a time.
fn dense_eights(bytes: &[u8]) -> impl Iterator<Item = [u8; 8]> {
    bytes[HEADER..].as_chunks().0.iter().map(|&[a, b, c, d, e, f]| {
        // Halves, quarters and eighths move apart.
        let word = u64::from_le_bytes([a, b, c, d, e, f, 0, 0]);
        let word = word & 0xff_ffff | word >> 24 << 32;
        let word = word & 0x0000_0fff_0000_0fff | (word & 0x00ff_f000_00ff_f000) << 4;
        (word & 0x003f_003f_003f_003f | (word & 0x0fc0_0fc0_0fc0_0fc0) << 2).to_le_bytes()
    })
}

fn dense_set(registers: &mut [u8], index: usize, value: u8) {
    let (byte, bit) = (index * 6 / 8, index * 6 % 8);
    let (mask, value) = (63u16 << bit, u16::from(value) << bit);
    registers[byte] = registers[byte] & !(mask as u8) | value as u8;
    if let Some(next) = registers.get_mut(byte + 1) {
        *next = *next & !((mask >> 8) as u8) | (value >> 8) as u8;
    }
}

/// Lets a dense one see an element; whether that changed it. Its count is unknown then.
pub fn add_dense(bytes: &mut [u8], element: &[u8]) -> bool {
    let (index, value) = place(element);
    raise_dense(bytes, index, value)
}

/// The bytes of the header, which holds the cached count.
pub const HEADER_SPAN: std::ops::Range<usize> = 0..HEADER;

/// The bytes outside the header that [`add_dense`] may change for an element.
pub fn dense_span(element: &[u8]) -> std::ops::Range<usize> {
    let byte = HEADER + place(element).0 * 6 / 8;
    byte..byte + 2
}

fn raise_dense(bytes: &mut [u8], index: usize, value: u8) -> bool {
    let registers = &mut bytes[HEADER..];
    let raised = dense_get(registers, index) < value;
    if raised {
        dense_set(registers, index, value);
        forget_count(bytes);
    }
    raised
}

// --- sparse runs

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Run {
    value: u8,
    len: usize,
    /// Its bytes.
    size: usize,
}

fn run_at(bytes: &[u8], at: usize) -> Option<Run> {
    let first = *bytes.get(at)?;
    Some(match first >> 6 {
        0 => Run { value: 0, len: usize::from(first) + 1, size: 1 },
        1 => Run { value: 0, len: (usize::from(first & 63) << 8 | usize::from(*bytes.get(at + 1)?)) + 1, size: 2 },
        _ => Run { value: (first >> 2 & 31) + 1, len: usize::from(first & 3) + 1, size: 1 },
    })
}

/// How many registers eight bytes tell of, if each of them is a run.
fn registers_of_eight(runs: &[u8; 8]) -> Option<usize> {
    const ONES: u64 = 0x0101_0101_0101_0101;
    const PAIRS: u64 = 0x0001_0001_0001_0001;
    let word = u64::from_le_bytes(*runs);
    let values = word >> 7 & ONES;
    if word >> 6 & ONES & !values != 0 {
        return None;
    }
    let lens = word & ((ONES * 0x3f) ^ (values * 0x3c));
    let pairs = (lens + (lens >> 8)) & (PAIRS * 0xff);
    Some((pairs.wrapping_mul(PAIRS) >> 48) as usize + 8)
}

fn put_zeros(out: &mut Vec<u8>, len: usize) {
    match len {
        0 => {}
        1..=MOST_SHORT => out.push((len - 1) as u8),
        _ => out.extend_from_slice(&[0x40 | ((len - 1) >> 8) as u8, (len - 1) as u8]),
    }
}

fn put_values(out: &mut Vec<u8>, value: u8, len: usize) {
    if len > 0 {
        out.push(0x80 | (value - 1) << 2 | (len - 1) as u8);
    }
}

/// Lets one see an element; whether that changed it. One that would become longer than `most` bytes, or that cannot tell so long a
/// run, becomes dense.
pub fn add(bytes: &mut Vec<u8>, element: &[u8], most: usize) -> Result<bool, Corrupt> {
    let (index, value) = place(element);
    raise(bytes, index, value, most)
}

fn raise(bytes: &mut Vec<u8>, index: usize, value: u8, most: usize) -> Result<bool, Corrupt> {
    if is_dense(bytes) {
        return Ok(raise_dense(bytes, index, value));
    }
    if value > MOST_VALUE {
        make_dense(bytes)?;
        return Ok(raise_dense(bytes, index, value));
    }
    let (mut at, mut before, mut first) = (HEADER, None, 0);
    let run = loop {
        while let Some(len) = bytes[at..].first_chunk().and_then(registers_of_eight)
            && first + len <= index
        {
            (before, at, first) = (Some(at + 7), at + 8, first + len);
        }
        let run = run_at(bytes, at).ok_or(Corrupt)?;
        if index < first + run.len {
            break run;
        }
        (before, first) = (Some(at), first + run.len);
        at += run.size;
    };
    if run.value >= value {
        return Ok(false);
    }
    let (left, right) = (index - first, first + run.len - index - 1);
    let mut split = Vec::with_capacity(5);
    if run.value == 0 {
        put_zeros(&mut split, left);
        put_values(&mut split, value, 1);
        put_zeros(&mut split, right);
    } else {
        put_values(&mut split, run.value, left);
        put_values(&mut split, value, 1);
        put_values(&mut split, run.value, right);
    }
    if split.len() > run.size && bytes.len() + split.len() - run.size > most {
        make_dense(bytes)?;
        return Ok(raise_dense(bytes, index, value));
    }
    bytes.splice(at..at + run.size, split);
    join(bytes, before.unwrap_or(HEADER));
    forget_count(bytes);
    Ok(true)
}

/// Joins neighbouring runs of one value, among the first few from a place on.
fn join(bytes: &mut Vec<u8>, mut at: usize) {
    for _ in 0..JOINED {
        let Some(run) = run_at(bytes, at) else { return };
        let next = run_at(bytes, at + run.size);
        match next {
            Some(next) if run.value > 0 && next.value == run.value && run.len + next.len <= MOST_VALUES => {
                bytes.remove(at);
                bytes[at] = 0x80 | (run.value - 1) << 2 | (run.len + next.len - 1) as u8;
            }
            _ => at += run.size,
        }
    }
}

/// Makes a sparse one dense.
pub fn make_dense(bytes: &mut Vec<u8>) -> Result<(), Corrupt> {
    if is_dense(bytes) {
        return Ok(());
    }
    let mut dense = vec![0; DENSE_LEN];
    dense[..HEADER].copy_from_slice(&bytes[..HEADER]);
    dense[4] = DENSE;
    for_each_run(bytes, |from, run| {
        (from..from + run.len).for_each(|index| dense_set(&mut dense[HEADER..], index, run.value));
    })?;
    *bytes = dense;
    Ok(())
}

/// Shows the runs that are not 0, with the register where each begins.
fn for_each_run(bytes: &[u8], mut f: impl FnMut(usize, Run)) -> Result<(), Corrupt> {
    let (mut at, mut first) = (HEADER, 0);
    while at < bytes.len() {
        let run = run_at(bytes, at).ok_or(Corrupt)?;
        if first + run.len > REGISTERS {
            return Err(Corrupt);
        }
        if run.value > 0 {
            f(first, run);
        }
        (at, first) = (at + run.size, first + run.len);
    }
    if first == REGISTERS { Ok(()) } else { Err(Corrupt) }
}

/// The runs of a sparse one as PFDEBUG DECODE tells them: `Z:n` and `z:n` for zeros, `v:value,n` for others.
pub fn decode(bytes: &[u8]) -> String {
    let (mut at, mut text) = (HEADER, Vec::new());
    while let Some(run) = run_at(bytes, at) {
        at += run.size;
        text.push(match (run.value, run.size) {
            (0, 1) => format!("z:{}", run.len),
            (0, _) => format!("Z:{}", run.len),
            (value, _) => format!("v:{value},{}", run.len),
        });
    }
    text.join(" ")
}

// --- many registers

/// Raises registers to those of a HyperLogLog where these are higher.
pub fn merge(bytes: &[u8], into: &mut Registers) -> Result<(), Corrupt> {
    if is_dense(bytes) {
        merge_dense(bytes, into);
        return Ok(());
    }
    for_each_run(bytes, |from, run| {
        into[from..from + run.len].iter_mut().for_each(|value| *value = (*value).max(run.value));
    })
}

fn merge_dense(bytes: &[u8], into: &mut Registers) {
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    if is_x86_feature_detected!("avx2") {
        // SAFETY: the processor has these instructions.
        return unsafe { merge_wide(bytes, into) };
    }
    merge_plain(bytes, into);
}

fn merge_plain(bytes: &[u8], into: &mut Registers) {
    for (values, eight) in into.as_chunks_mut::<8>().0.iter_mut().zip(dense_eights(bytes)) {
        *values = std::array::from_fn(|at| values[at].max(eight[at]));
    }
}

/// 32 registers at a time: each three bytes get a word, in which their four registers move apart.
#[cfg(all(target_arch = "x86_64", not(miri)))]
#[target_feature(enable = "avx2")]
fn merge_wide(bytes: &[u8], into: &mut Registers) {
    use std::arch::x86_64::*;
    // Twelve bytes are read with the four before them, so that the last read ends with the string.
    let spread = _mm256_broadcastsi128_si256(_mm_setr_epi8(4, 5, 6, -1, 7, 8, 9, -1, 10, 11, 12, -1, 13, 14, 15, -1));
    let bytes = &bytes[HEADER - 4..DENSE_LEN];
    for (at, values) in into.as_chunks_mut::<32>().0.iter_mut().enumerate() {
        let bytes = &bytes[at * 24..at * 24 + 28];
        // SAFETY: both slices have at least 16 bytes.
        let packed = unsafe { _mm256_loadu2_m128i(bytes[12..].as_ptr().cast(), bytes.as_ptr().cast()) };
        let words = _mm256_shuffle_epi8(packed, spread);
        let part = |words, mask| _mm256_and_si256(words, _mm256_set1_epi32(mask));
        let pairs = _mm256_or_si256(part(words, 0x0000_0fff), part(_mm256_slli_epi32::<4>(words), 0x0fff_0000));
        let own = _mm256_or_si256(part(pairs, 0x003f_003f), part(_mm256_slli_epi32::<2>(pairs), 0x3f00_3f00));
        // SAFETY: the array has 32 bytes.
        let former = unsafe { _mm256_loadu_si256(values.as_ptr().cast()) };
        // SAFETY: as above.
        unsafe { _mm256_storeu_si256(values.as_mut_ptr().cast(), _mm256_max_epu8(former, own)) };
    }
}

/// Raises a HyperLogLog to these registers. Its count is unknown then.
pub fn store(bytes: &mut Vec<u8>, registers: &Registers, most: usize) -> Result<(), Corrupt> {
    let mut raised = registers.iter().enumerate().filter(|(_, value)| **value > 0);
    while !is_dense(bytes)
        && let Some((index, value)) = raised.next()
    {
        raise(bytes, index, *value, most)?;
    }
    if is_dense(bytes) {
        store_dense(bytes, *registers);
    }
    forget_count(bytes);
    Ok(())
}

/// Eight registers at a time: the reverse of [`dense_eights`].
fn store_dense(bytes: &mut [u8], mut registers: Registers) {
    merge_dense(bytes, &mut registers);
    for (six, eight) in bytes[HEADER..].as_chunks_mut::<6>().0.iter_mut().zip(registers.as_chunks().0) {
        let word = u64::from_le_bytes(*eight);
        let word = word & 0x003f_003f_003f_003f | word >> 2 & 0x0fc0_0fc0_0fc0_0fc0;
        let word = word & 0x0000_0fff_0000_0fff | word >> 4 & 0x00ff_f000_00ff_f000;
        six.copy_from_slice(&(word & 0xff_ffff | word >> 32 << 24).to_le_bytes()[..6]);
    }
}

// --- the count

/// Says that the count is unknown.
pub fn forget_count(bytes: &mut [u8]) {
    bytes[HEADER - 1] |= UNKNOWN;
}

/// The count, if it is known.
pub fn known_count(bytes: &[u8]) -> Option<u64> {
    let count = bytes[COUNT_AT..HEADER].try_into().map_or(0, u64::from_le_bytes);
    (bytes[HEADER - 1] & UNKNOWN == 0).then_some(count)
}

/// Keeps the count.
pub fn keep_count(bytes: &mut [u8], count: u64) {
    bytes[COUNT_AT..HEADER].copy_from_slice(&count.to_le_bytes());
}

/// Estimates the count from all registers.
pub fn count(bytes: &[u8]) -> Result<u64, Corrupt> {
    if is_dense(bytes) {
        let mut all = [0; REGISTERS];
        merge_dense(bytes, &mut all);
        return Ok(count_registers(&all));
    }
    let mut how_many = [0u32; 64];
    how_many[0] = REGISTERS as u32;
    for_each_run(bytes, |_, run| {
        how_many[usize::from(run.value)] += run.len as u32;
        how_many[0] -= run.len as u32;
    })?;
    Ok(estimate(&how_many))
}

/// The same of registers that were merged.
pub fn count_registers(registers: &Registers) -> u64 {
    estimate(&histogram(registers))
}

/// How many registers have which value.
fn histogram(registers: &Registers) -> [u32; 64] {
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    if is_x86_feature_detected!("avx2") {
        // SAFETY: the processor has these instructions.
        return unsafe { histogram_wide(registers) };
    }
    histogram_plain(registers)
}

/// Neighbours are often equal: counted apart, one need not wait for the other.
fn histogram_plain(registers: &Registers) -> [u32; 64] {
    let mut apart = [[0u32; 64]; 8];
    for eight in registers.as_chunks::<8>().0 {
        apart.iter_mut().zip(eight).for_each(|(how_many, value)| how_many[usize::from(value & 63)] += 1);
    }
    std::array::from_fn(|value| apart.iter().map(|how_many| how_many[value]).sum())
}

/// A thousand registers have some fifteen values, and 32 are asked for one of them at a time.
#[cfg(all(target_arch = "x86_64", not(miri)))]
#[target_feature(enable = "avx2")]
fn histogram_wide(registers: &Registers) -> [u32; 64] {
    use std::arch::x86_64::*;
    let mut how_many = [0; 64];
    for some in registers.as_chunks::<1024>().0 {
        let least = some.iter().fold(u8::MAX, |least, value| least.min(*value));
        let most = some.iter().fold(0, |most, value| most.max(*value));
        for wanted in least..=most {
            let mut columns = _mm256_setzero_si256();
            for row in some.as_chunks::<32>().0 {
                // SAFETY: the array has 32 bytes.
                let row = unsafe { _mm256_loadu_si256(row.as_ptr().cast()) };
                columns = _mm256_sub_epi8(columns, _mm256_cmpeq_epi8(row, _mm256_set1_epi8(wanted.cast_signed())));
            }
            let sums = _mm256_sad_epu8(columns, _mm256_setzero_si256());
            let sums = _mm_add_epi64(_mm256_castsi256_si128(sums), _mm256_extracti128_si256::<1>(sums));
            how_many[usize::from(wanted & 63)] += (_mm_cvtsi128_si64(sums) + _mm_extract_epi64::<1>(sums)) as u32;
        }
    }
    how_many
}

/// Otmar Ertl's estimator (arXiv:1702.01284), from how many registers have which value.
fn estimate(how_many: &[u32; 64]) -> u64 {
    const ALPHA: f64 = 0.721_347_520_444_481_7;
    let m = REGISTERS as f64;
    let of = |value: u32| f64::from(how_many[value as usize]);
    let mut z = m * tau((m - of(RUN_BITS + 1)) / m);
    for value in (1..=RUN_BITS).rev() {
        z = (z + of(value)) * 0.5;
    }
    z += m * sigma(of(0) / m);
    (ALPHA * m * m / z).round() as u64
}

fn tau(mut x: f64) -> f64 {
    if x == 0.0 || x == 1.0 {
        return 0.0;
    }
    let (mut y, mut z) = (1.0, 1.0 - x);
    loop {
        x = x.sqrt();
        let before = z;
        y *= 0.5;
        z -= (1.0 - x) * (1.0 - x) * y;
        if before == z {
            return z / 3.0;
        }
    }
}

fn sigma(mut x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let (mut y, mut z) = (1.0, x);
    loop {
        x *= x;
        let before = z;
        z += x * y;
        y += y;
        if before == z {
            return z;
        }
    }
}

/// The value of one register.
pub fn registers(bytes: &[u8]) -> Result<Box<Registers>, Corrupt> {
    let mut all = Box::new([0; REGISTERS]);
    merge(bytes, &mut all)?;
    Ok(all)
}

/// Adds many elements to a dense and a sparse one side by side; what is wrong, if anything is. For PFSELFTEST.
pub fn self_test(elements: u64, mut seed: u64) -> Option<(u64, u64)> {
    let (mut sparse, mut dense) = (empty(), empty());
    make_dense(&mut dense).ok()?;
    seed |= 1;
    let mut checkpoint = 1;
    for n in 1..=elements {
        let element: Text = crate::number::unsigned(n ^ seed);
        add(&mut sparse, &element, 3000).ok()?;
        add_dense(&mut dense, &element);
        if n == checkpoint {
            let (a, b) = (count(&sparse).unwrap_or(0), count(&dense).unwrap_or(0));
            let most = (6.0 * 1.04 / (REGISTERS as f64).sqrt() * n as f64).ceil() as u64;
            if a != b || a.abs_diff(n) > most.max(1) {
                return Some((n, a.abs_diff(n)));
            }
            checkpoint *= 10;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn estimates_are_near() {
        assert_eq!(self_test(100_000, 7), None);
        assert_eq!((count(&empty()), known_count(&empty())), (Ok(0), Some(0)));
    }

    #[test]
    fn registers_have_six_bits_each() {
        let mut dense = empty();
        make_dense(&mut dense).unwrap();
        for index in 0..REGISTERS {
            dense_set(&mut dense[HEADER..], index, (index * 7 % 64) as u8);
        }
        let all = registers(&dense).unwrap();
        assert!(all.iter().enumerate().all(|(index, value)| usize::from(*value) == index * 7 % 64));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 60, failure_persistence: None, ..Default::default() })]

        #[test]
        #[cfg_attr(miri, ignore = "slow")]
        fn both_encodings_have_the_same_registers(raised in proptest::collection::vec((0usize..REGISTERS, 1u8..51), 0..400), near in 1usize..200) {
            let (mut sparse, mut dense) = (empty(), empty());
            make_dense(&mut dense).unwrap();
            for (index, value) in raised {
                let index = index % near * (REGISTERS / near);
                prop_assert_eq!(raise(&mut sparse, index, value, 3000), Ok(raise_dense(&mut dense, index, value)));
            }
            prop_assert_eq!(registers(&sparse), registers(&dense));
            prop_assert_eq!(count(&sparse), count(&dense));
            make_dense(&mut sparse).unwrap();
            prop_assert_eq!(sparse, dense);
        }

        #[test]
        fn noise_is_corrupt_or_sound(noise in proptest::collection::vec(any::<u8>(), 0..60), element: u64) {
            let mut bytes = [&b"HYLL\x01\0\0\0\0\0\0\0\0\0\0\0"[..], &noise].concat();
            let _ = (count(&bytes), merge(&bytes, &mut [0; REGISTERS]), decode(&bytes));
            let _ = add(&mut bytes, &element.to_le_bytes(), 3000);
        }
    }

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn storing_all_registers_is_like_raising_each() {
        // One stays sparse, one becomes dense on the way, and one is dense already.
        for (elements, step) in [(100u32, 90), (100, 1), (20_000, 3)] {
            let mut stored = empty();
            (0..elements).for_each(|element| _ = add(&mut stored, &element.to_le_bytes(), 3000));
            let value = |index: usize| hash(&index.to_le_bytes()) as u8 % if step == 90 { 8 } else { 64 };
            let all: Registers = std::array::from_fn(|index| if index.is_multiple_of(step) { value(index) } else { 0 });
            let mut raised = stored.clone();
            (0..REGISTERS).for_each(|index| _ = raise(&mut raised, index, all[index], 3000));
            assert_eq!(store(&mut stored, &all, 3000), Ok(()));
            assert_eq!((is_dense(&stored), &stored), (step != 90, &raised));
        }
    }

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn eight_at_a_time_are_as_one_by_one() {
        let noise: Vec<u8> = (0..DENSE_LEN as u32).map(|at| hash(&at.to_le_bytes()) as u8).collect();
        let one_by_one = (0..REGISTERS).map(|index| dense_get(&noise[HEADER..], index));
        assert!(dense_eights(&noise).flatten().eq(one_by_one.clone()));
        for merge in [merge_dense, merge_plain] {
            let mut merged = [20; REGISTERS];
            merge(&noise, &mut merged);
            assert!(merged.into_iter().eq(one_by_one.clone().map(|value| value.max(20))));
        }
        let mut all = [0; REGISTERS];
        merge_plain(&noise, &mut all);
        let counted: [u32; 64] =
            std::array::from_fn(|value| all.iter().filter(|other| usize::from(**other) == value).count() as u32);
        assert_eq!([histogram(&all), histogram_plain(&all)], [counted; 2]);
        for eight in noise.as_chunks().0.iter().chain([&[63; 8], &[255; 8]]) {
            let lens = (0..8).map(|at| run_at(eight, at).filter(|run| run.size == 1).map(|run| run.len));
            assert_eq!(registers_of_eight(eight), lens.sum(), "{eight:?}");
        }
    }
}
