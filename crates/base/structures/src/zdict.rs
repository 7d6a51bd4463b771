//! Trains a zstd dictionary in memory that is proportional to its samples.
//!
//! The trainer that the `zstd` crate wraps always takes 10 MB for its tables, which gets a small container killed. This is the
//! same trainer with smaller tables. The crate binds it only with a feature that would compile zstd twice.

use std::ffi::{c_uint, c_void};

use zstd::zstd_safe::zstd_sys::{ZDICT_isError, ZDICT_params_t};

/// `ZDICT_fastCover_params_t` of `zdict.h`. A field that is 0 has its default.
#[repr(C)]
struct Parameters {
    segment_len: c_uint,
    match_len: c_uint,
    /// The tables have 2 to this power entries, of ten bytes each.
    table_bits: c_uint,
    steps: c_uint,
    threads: c_uint,
    split_point: f64,
    acceleration: c_uint,
    shrinks: c_uint,
    max_regression: c_uint,
    general: ZDICT_params_t,
}

unsafe extern "C" {
    fn ZDICT_optimizeTrainFromBuffer_fastCover(
        dictionary: *mut c_void,
        capacity: usize,
        samples: *const c_void,
        sizes: *const usize,
        count: c_uint,
        parameters: *mut Parameters,
    ) -> usize;
}

/// A dictionary of at most `capacity` bytes for this compression level. `None` if the samples are too few.
pub fn train(samples: &[&[u8]], capacity: usize, level: i32) -> Option<Vec<u8>> {
    let (joined, sizes) = (samples.concat(), Vec::from_iter(samples.iter().map(|sample| sample.len())));
    let count = c_uint::try_from(sizes.len()).ok()?;
    let mut parameters = Parameters {
        segment_len: 0,
        match_len: 8,
        table_bits: (joined.len() / 2).checked_ilog2()?.clamp(10, 20),
        steps: 4,
        threads: 0,
        split_point: 0.0,
        acceleration: 0,
        shrinks: 0,
        max_regression: 0,
        general: ZDICT_params_t { compressionLevel: level, notificationLevel: 0, dictID: 0 },
    };
    let mut dictionary = vec![0u8; capacity];
    let (output, input) = (dictionary.as_mut_ptr().cast(), joined.as_ptr().cast());
    // SAFETY: the buffers have the lengths given, and `Parameters` has the layout of the bundled zstd, as the test below ensures.
    let len = unsafe {
        ZDICT_optimizeTrainFromBuffer_fastCover(output, capacity, input, sizes.as_ptr(), count, &raw mut parameters)
    };
    // SAFETY: it only compares a number.
    let is_error = unsafe { ZDICT_isError(len) } != 0;
    dictionary.truncate(len);
    (!is_error).then_some(dictionary)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parameters_were_compared_with_this_release_of_zstd() {
        assert_eq!(zstd::zstd_safe::version_number() / 100, 106, "compare `Parameters` with zdict.h again");
    }

    #[test]
    fn it_needs_enough_samples() {
        let texts = Vec::from_iter((0..500).map(|n| format!("{{\"number\":{n},\"currency\":\"EUR\"}}")));
        let samples = Vec::from_iter(texts.iter().map(String::as_bytes));
        let dictionary = train(&samples, 1000, 3).unwrap();
        assert!(dictionary.len() <= 1000 && dictionary.windows(8).any(|part| part == b"currency"));
        assert_eq!([train(&samples[..2], 1000, 3), train(&[], 1000, 3), train(&samples, 0, 3)], [None, None, None]);
    }
}
