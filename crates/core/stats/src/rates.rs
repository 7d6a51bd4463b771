//! What is told per second, and the largest buffers of late.

use std::collections::VecDeque;

use super::Totals;

/// How many measurements a rate is taken over: the last second and a half.
const SAMPLES: usize = 16;

/// For how many ticks the largest buffers are remembered: some eight seconds.
const RECENT: usize = 80;

/// What is told per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rates {
    /// Commands.
    pub commands: u64,
    /// Bytes read from clients.
    pub bytes_in: u64,
    /// Bytes sent to clients.
    pub bytes_out: u64,
    /// Bytes read from our primary.
    pub repl_bytes_in: u64,
    /// Bytes sent to replicas.
    pub repl_bytes_out: u64,
    /// Turns of the I/O threads.
    pub turns: u64,
    /// Nanoseconds in which the loops did not wait.
    pub loop_nanos: u64,
}

impl Rates {
    fn of(t: &Totals) -> Self {
        Rates {
            commands: t.processed,
            bytes_in: t.bytes_in,
            bytes_out: t.bytes_out,
            repl_bytes_in: t.repl_bytes_in,
            repl_bytes_out: t.repl_bytes_out,
            turns: t.turns,
            loop_nanos: t.loop_nanos,
        }
    }

    fn each(&self, former: &Self, f: impl Fn(u64, u64) -> u64) -> Self {
        Rates {
            commands: f(self.commands, former.commands),
            bytes_in: f(self.bytes_in, former.bytes_in),
            bytes_out: f(self.bytes_out, former.bytes_out),
            repl_bytes_in: f(self.repl_bytes_in, former.repl_bytes_in),
            repl_bytes_out: f(self.repl_bytes_out, former.repl_bytes_out),
            turns: f(self.turns, former.turns),
            loop_nanos: f(self.loop_nanos, former.loop_nanos),
        }
    }
}

/// The last measurements.
#[derive(Debug, Default)]
pub struct Meter {
    last: Option<(u64, Rates)>,
    samples: [Rates; SAMPLES],
    next: usize,
    buffers: VecDeque<Buffers>,
}

/// The largest buffers that a client had, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Buffers {
    /// Of what was read.
    pub input: u64,
    /// Of what is to be sent.
    pub output: u64,
}

impl Buffers {
    /// The larger of each.
    pub fn or_larger(self, other: Buffers) -> Buffers {
        Buffers { input: self.input.max(other.input), output: self.output.max(other.output) }
    }
}

impl Meter {
    /// Takes what was counted so far, at a time in nanoseconds.
    pub fn measure(&mut self, nanos: u64, totals: &Totals) {
        let now = Rates::of(totals);
        if let Some((then, former)) = self.last {
            let passed = nanos.saturating_sub(then);
            if passed == 0 {
                return;
            }
            // Counters begin anew at CONFIG RESETSTAT.
            self.samples[self.next] = now.each(&former, |now, former| {
                (u128::from(now.saturating_sub(former)) * 1_000_000_000 / u128::from(passed)) as u64
            });
            self.next = (self.next + 1) % SAMPLES;
        }
        self.last = Some((nanos, now));
    }

    /// Takes the largest buffers since the last tick.
    pub fn note_buffers(&mut self, largest: Buffers) {
        if self.buffers.len() == RECENT {
            self.buffers.pop_front();
        }
        self.buffers.push_back(largest);
    }

    /// The largest buffers of late.
    pub fn buffers(&self) -> Buffers {
        self.buffers.iter().fold(Buffers::default(), |largest, one| largest.or_larger(*one))
    }

    /// The mean of the last measurements.
    pub fn rates(&self) -> Rates {
        let sum = self.samples.iter().fold(Rates::default(), |sum, sample| sum.each(sample, |a, b| a + b));
        sum.each(&sum, |sum, _| sum / SAMPLES as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_load_becomes_its_rate() {
        let mut meter = Meter::default();
        for n in 0..=SAMPLES as u64 {
            meter.measure(n * 100_000_000, &Totals { processed: n * 500, ..Totals::default() });
        }
        assert_eq!(meter.rates().commands, 5000);
        assert_eq!(meter.rates().turns, 0);
    }
}
