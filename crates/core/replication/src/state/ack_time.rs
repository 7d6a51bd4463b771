//! How long a replica takes to acknowledge the stream under `durability replicated`.
//!
//! One piece of the stream is timed at a time, from its sending to the acknowledgement that covers it. The result is the median of
//! the longest times in the last seconds with traffic. So it shows a replica that keeps stalling, however many quick
//! acknowledgements lie in between, and ignores a single stall.

const SECONDS: usize = 9;

#[derive(Clone, Default)]
pub(super) struct AckTime {
    /// The end of the piece that is being timed, and when it was sent.
    timed: Option<(u64, u64)>,
    /// The longest time in each of the last seconds with an acknowledgement, the newest first.
    longest_micros: [Option<u32>; SECONDS],
    /// The newest of those seconds.
    second: u64,
}

impl AckTime {
    /// The stream has been sent up to `offset`.
    pub fn sent(&mut self, offset: u64, nanos: impl FnOnce() -> u64) {
        self.timed.get_or_insert_with(|| (offset, nanos()));
    }

    /// The replica has stored it up to `offset`.
    pub fn acknowledged(&mut self, offset: u64, nanos: impl FnOnce() -> u64) {
        let Some((_, sent_nanos)) = self.timed.take_if(|(end, _)| *end <= offset) else { return };
        let now = nanos();
        if std::mem::replace(&mut self.second, now / 1_000_000_000) != self.second {
            self.longest_micros.rotate_right(1);
            self.longest_micros[0] = None;
        }
        let micros = u32::try_from(now.saturating_sub(sent_nanos) / 1000).unwrap_or(u32::MAX);
        self.longest_micros[0] = self.longest_micros[0].max(Some(micros));
    }

    /// `None` until most of the seconds have been measured.
    pub fn micros(&self) -> Option<u32> {
        let mut sorted = self.longest_micros;
        sorted.sort_unstable();
        sorted[SECONDS / 2]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result after pieces that took so many milliseconds, one after the other.
    fn after(millis: impl IntoIterator<Item = u64>) -> Option<u32> {
        let (mut time, mut now) = (AckTime::default(), 0);
        for (millis, offset) in millis.into_iter().zip(1..) {
            time.sent(offset, || now);
            time.sent(offset + 1, || unreachable!("one piece is timed at a time"));
            time.acknowledged(offset - 1, || unreachable!("it does not cover the piece"));
            now += millis * 1_000_000;
            time.acknowledged(offset, || now);
        }
        time.micros()
    }

    #[test]
    fn repeated_stalls_show_and_a_single_one_does_not() {
        let stalls = || [[1; 20].as_slice(), &[180]].concat().repeat(50);
        assert_eq!(after(stalls()), Some(180_000));
        assert_eq!(after([1; 9000].into_iter().chain([5000, 1])), Some(1000));
        assert_eq!(after(stalls().into_iter().chain([1; 6000])), Some(1000));
        assert_eq!(after([3000]), None);
    }
}
