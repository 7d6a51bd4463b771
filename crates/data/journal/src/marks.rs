//! When the journal's bytes were appended, for point-in-time restore. The marks are not part of the stream.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

/// At this many marks, 16 MB, their resolution is halved.
const MOST: usize = 1 << 20;

/// A clock that is this many ms behind the marks has been set back.
const SET_BACK_MS: i64 = 1000;

/// The first append of a millisecond.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Mark {
    /// The Unix time in milliseconds of every append from here to the next mark.
    pub time: i64,
    /// Where the append starts.
    pub offset: u64,
}

/// Marks in ascending order of both time and offset, even if the clock goes back.
#[derive(Default)]
pub(crate) struct Marks {
    marks: VecDeque<Mark>,
    /// No later mark is before this time.
    floor: i64,
    /// Times are rounded up by setting these bits. A write never gets a time from before it was sent.
    rounding: i64,
}

impl Marks {
    #[inline]
    pub fn note(&mut self, now: i64, offset: u64) {
        // A store on every append would move this cache line between threads.
        if now | self.rounding > self.floor {
            self.floor = now | self.rounding;
        }
        let time = self.floor;
        if self.marks.back().is_some_and(|last| last.time >= time || last.offset >= offset) {
            return;
        }
        self.marks.push_back(Mark { time, offset });
        if self.marks.len() >= MOST {
            self.rounding = self.rounding << 1 | 1;
            let mut last = None;
            self.marks.retain_mut(|mark| {
                mark.time |= self.rounding;
                last.replace(mark.time) != Some(mark.time)
            });
            self.floor |= self.rounding;
        }
    }

    /// Returns a time that no earlier mark is after, and no later mark before. Until a clock that was set back has caught up,
    /// each call adds a millisecond: a write can only be restored once a later time is sealed.
    pub fn seal(&mut self, now: i64) -> i64 {
        self.floor = if now < self.floor - SET_BACK_MS { self.floor + 1 } else { self.floor.max(now) };
        self.floor
    }

    fn covering(&self, offset: u64) -> usize {
        self.marks.partition_point(|mark| mark.offset <= offset).saturating_sub(1)
    }

    pub fn of(&self, offsets: RangeInclusive<u64>) -> Vec<Mark> {
        let from = self.marks.range(self.covering(*offsets.start())..);
        from.take_while(|mark| mark.offset <= *offsets.end()).copied().collect()
    }

    pub fn forget(&mut self, before: u64) {
        self.marks.drain(..self.covering(before));
        if self.marks.len() < MOST / 64 && self.marks.capacity() > MOST / 32 {
            self.marks.shrink_to_fit();
            self.rounding = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_never_go_back() {
        let mut marks = Marks::default();
        [(10, 0), (10, 5), (8, 9), (11, 12)].into_iter().for_each(|(now, offset)| marks.note(now, offset));
        assert_eq!(marks.seal(20), 20);
        marks.note(15, 30);
        let pairs = |marks: Vec<Mark>| marks.iter().map(|mark| (mark.time, mark.offset)).collect::<Vec<_>>();
        assert_eq!(pairs(marks.of(7..=30)), [(10, 0), (11, 12), (20, 30)]);
        marks.forget(13);
        assert_eq!(pairs(marks.of(0..=29)), [(11, 12)]);
    }

    #[test]
    fn time_goes_on_after_the_clock_is_set_back() {
        let mut marks = Marks::default();
        marks.note(9000, 0);
        assert_eq!([marks.seal(8999), marks.seal(10), marks.seal(11), marks.seal(9500)], [9000, 9001, 9002, 9500]);
    }

    #[test]
    fn too_many_marks_are_merged_into_later_times() {
        let mut marks = Marks::default();
        (0..MOST as i64 + 10).for_each(|n| marks.note(n, n as u64));
        assert!(marks.marks.len() < MOST);
        assert_eq!(marks.of(4..=4), [Mark { time: 5, offset: 4 }]);
    }
}
