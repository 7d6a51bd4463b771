//! Products of vectors: what a search by similarity spends its time with.
//!
//! Question: how are two vectors of some hundred components compared in some ten nanoseconds, with the same answer on every
//! machine? The loops stand here once, in plain Rust that the compiler turns into vector instructions. It does so twice: for
//! every processor, and for those with AVX2, which is found out when the program runs. Only for bytes it needs to be told how.
//!
//! Invariants:
//! 1. Both forms give the same answer to the last bit: sums of integers are exact, and floats are added in an order that is
//!    part of the answer. So a replica and its primary agree about who is whose neighbour, whatever machines they run on.
//! 2. Vectors of different lengths are compared as far as both reach.

/// Floats that are summed side by side.
const LANES: usize = 32;

/// Products of bytes that fit a sum of 32 bits.
const BLOCK: usize = 1 << 16;

/// Defines a function that runs in the widest form that the processor has.
macro_rules! widest {
    ($(#[$doc:meta])* $name:ident($part:ty) -> $result:ty = $plain:ident) => {
        $(#[$doc])*
        #[inline]
        pub fn $name(a: &[$part], b: &[$part]) -> $result {
            #[cfg(target_arch = "x86_64")]
            {
                #[target_feature(enable = "avx2,popcnt")]
                fn wide(a: &[$part], b: &[$part]) -> $result {
                    $plain(a, b)
                }
                if is_x86_feature_detected!("avx2") && is_x86_feature_detected!("popcnt") {
                    // SAFETY: The processor has both.
                    return unsafe { wide(a, b) };
                }
            }
            $plain(a, b)
        }
    };
}

widest! {
    /// The scalar product.
    dot(f32) -> f32 = plain_dot
}
/// The scalar product of vectors of bytes.
#[inline]
pub fn dot_bytes(a: &[i8], b: &[i8]) -> i64 {
    #[cfg(target_arch = "x86_64")]
    if is_x86_feature_detected!("avx2") {
        // SAFETY: The processor has it.
        return unsafe { wide_dot_bytes(a, b) };
    }
    plain_dot_bytes(a, b)
}

/// The same, 32 bytes at a time. Left to itself the compiler would take 8.
#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2")]
fn wide_dot_bytes(a: &[i8], b: &[i8]) -> i64 {
    use std::arch::x86_64::{
        __m256i, _mm_loadu_si128, _mm256_add_epi32, _mm256_cvtepi8_epi16, _mm256_madd_epi16, _mm256_setzero_si256,
        _mm256_storeu_si256,
    };
    const STEP: usize = 16;
    let words = |part: &[i8; STEP]| -> __m256i {
        // SAFETY: The part has the 16 bytes that are read.
        _mm256_cvtepi8_epi16(unsafe { _mm_loadu_si128(part.as_ptr().cast()) })
    };
    let block = |a: &[i8], b: &[i8]| -> i64 {
        let (mut even, mut odd) = (_mm256_setzero_si256(), _mm256_setzero_si256());
        let (pairs_a, rest_a) = a.as_chunks::<{ 2 * STEP }>();
        let (pairs_b, rest_b) = b.as_chunks::<{ 2 * STEP }>();
        for (a, b) in pairs_a.iter().zip(pairs_b) {
            if let ([a, a_next], [b, b_next]) = (a.as_chunks::<STEP>().0, b.as_chunks::<STEP>().0) {
                even = _mm256_add_epi32(even, _mm256_madd_epi16(words(a), words(b)));
                odd = _mm256_add_epi32(odd, _mm256_madd_epi16(words(a_next), words(b_next)));
            }
        }
        let mut sums = [0i32; 8];
        // SAFETY: There is room for the 32 bytes that are written.
        unsafe { _mm256_storeu_si256(sums.as_mut_ptr().cast(), _mm256_add_epi32(even, odd)) };
        sums.iter().map(|sum| i64::from(*sum)).sum::<i64>() + plain_dot_bytes(rest_a, rest_b)
    };
    let len = a.len().min(b.len());
    a[..len].chunks(BLOCK).zip(b[..len].chunks(BLOCK)).map(|(a, b)| block(a, b)).sum()
}
widest! {
    /// How many bits differ.
    differing_bits(u64) -> u32 = plain_differing_bits
}

#[inline(always)]
fn plain_dot(a: &[f32], b: &[f32]) -> f32 {
    let len = a.len().min(b.len());
    let ((a, a_rest), (b, b_rest)) = (a[..len].as_chunks::<LANES>(), b[..len].as_chunks::<LANES>());
    let mut sums = [0.0; LANES];
    for (a, b) in a.iter().zip(b) {
        for lane in 0..LANES {
            sums[lane] += a[lane] * b[lane];
        }
    }
    for (sum, (a, b)) in sums.iter_mut().zip(a_rest.iter().zip(b_rest)) {
        *sum += a * b;
    }
    let mut width = LANES;
    while width > 1 {
        width /= 2;
        for lane in 0..width {
            sums[lane] += sums[lane + width];
        }
    }
    sums[0]
}

#[inline(always)]
fn plain_dot_bytes(a: &[i8], b: &[i8]) -> i64 {
    let block = |(a, b): (&[i8], &[i8])| -> i32 { a.iter().zip(b).map(|(a, b)| i32::from(*a) * i32::from(*b)).sum() };
    a.chunks(BLOCK).zip(b.chunks(BLOCK)).map(|pair| i64::from(block(pair))).sum()
}

#[inline(always)]
fn plain_differing_bits(a: &[u64], b: &[u64]) -> u32 {
    a.iter().zip(b).map(|(a, b)| (a ^ b).count_ones()).sum()
}

/// Runs `work` compiled for AVX2, if the processor has it. Only code that is inlined into `work` is affected.
#[inline]
pub fn vectorized<R>(work: impl FnOnce() -> R) -> R {
    #[cfg(target_arch = "x86_64")]
    {
        #[target_feature(enable = "avx2")]
        fn wide<R>(work: impl FnOnce() -> R) -> R {
            work()
        }
        if is_x86_feature_detected!("avx2") {
            // SAFETY: The processor has it.
            return unsafe { wide(work) };
        }
    }
    work()
}

/// Asks for memory that will be read soon.
#[inline]
pub fn prefetch<T>(place: &[T]) {
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        const LINE: usize = 64;
        for line in 0..size_of_val(place).div_ceil(LINE) {
            let at = place.as_ptr().cast::<i8>().wrapping_add(line * LINE);
            // SAFETY: It reads nothing, and an address that is none does no harm.
            unsafe { _mm_prefetch::<_MM_HINT_T0>(at) };
        }
    }
    #[cfg(not(all(target_arch = "x86_64", not(miri))))]
    let _ = place;
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { cases: if cfg!(miri) { 4 } else { 200 }, failure_persistence: None, ..Default::default() })]

        #[test]
        fn the_widest_form_answers_as_the_plain_one(
            pairs in proptest::collection::vec((any::<i8>(), any::<i8>(), -9.0f32..9.0, -9.0f32..9.0), 0..400),
        ) {
            let (a, b): (Vec<i8>, Vec<i8>) = pairs.iter().map(|(a, b, ..)| (*a, *b)).unzip();
            let exact: i64 = pairs.iter().map(|(a, b, ..)| i64::from(*a) * i64::from(*b)).sum();
            prop_assert_eq!((dot_bytes(&a, &b), plain_dot_bytes(&a, &b)), (exact, exact));
            let (a, b): (Vec<f32>, Vec<f32>) = pairs.iter().map(|(_, _, a, b)| (*a, *b)).unzip();
            let exact: f64 = pairs.iter().map(|(_, _, a, b)| f64::from(*a) * f64::from(*b)).sum();
            prop_assert_eq!(dot(&a, &b).to_bits(), plain_dot(&a, &b).to_bits());
            prop_assert!((f64::from(dot(&a, &b)) - exact).abs() < 0.05);
            let (a, b): (Vec<u64>, Vec<u64>) = pairs.iter().map(|(_, _, a, b)| (u64::from(a.to_bits()), u64::from(b.to_bits()))).unzip();
            let exact: u32 = a.iter().zip(&b).map(|(a, b)| (a ^ b).count_ones()).sum();
            prop_assert_eq!((differing_bits(&a, &b), plain_differing_bits(&a, &b)), (exact, exact));
            prefetch(&a);
        }
    }

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn long_vectors_of_bytes_do_not_overflow() {
        let long = vec![-128; 300_000];
        assert_eq!(dot_bytes(&long, &long), 300_000 * 128 * 128);
    }
}
