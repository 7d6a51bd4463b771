//! What happened between two answers of a server.

use std::collections::BTreeMap;

use discovery::Fields;

use super::board::Seat;
use crate::facts;
use crate::picture::Server;
use crate::traffic::Counts;

/// A server with the time since its last answer but one.
pub struct Span<'a> {
    pub server: &'a Server,
    before: Option<&'a Fields>,
    seconds: f64,
    /// What `top` has sent in that time.
    own: Counts,
}

/// What became of one command, on one or more servers.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Command {
    /// For each second.
    pub calls: f64,
    /// Microseconds of work for each second.
    pub work: f64,
    pub failed: f64,
    /// Percentiles since the start of the server.
    pub median: f64,
    pub worst: f64,
}

impl<'a> Span<'a> {
    pub fn of(seat: &'a Seat) -> Option<Span<'a>> {
        let now = seat.now.as_ref()?;
        let before = seat.before.as_ref();
        let seconds = before.map_or(0.0, |before| now.at.duration_since(before.at).as_secs_f64());
        let own = before.map_or_default(|before| now.server.own_calls.since(&before.server.own_calls));
        Some(Span { server: &now.server, before: before.map(|sample| &sample.server.info), seconds, own })
    }

    /// How much a counter grows in a second. `None` before there is anything to compare with, and after it was reset.
    pub fn rate(&self, counter: &str) -> Option<f64> {
        let more = self.server.info.float(counter)? - self.before?.float(counter)?;
        (more >= 0.0 && self.seconds > 0.0).then(|| more / self.seconds)
    }

    /// Commands per second, without those of `top` and the acknowledgements of replicas.
    pub fn ops(&self) -> Option<f64> {
        let acks = |info: &Fields| Fields::of_words(info.text("cmdstat_replconf"), ',').real("calls");
        let internal = self.own.values().sum::<u64>() as f64 + acks(&self.server.info) - acks(self.before?);
        Some((self.rate("total_commands_processed")? - internal / self.seconds).max(0.0))
    }

    /// The part of reads that found their key, in percent; `None` when nobody read.
    pub fn hits(&self) -> Option<f64> {
        let (hits, misses) = (self.rate("keyspace_hits")?, self.rate("keyspace_misses")?);
        (hits + misses > 0.0).then(|| hits / (hits + misses) * 100.0)
    }

    /// The mean wait of held replies for the disk and the commit, in microseconds; `None` if none has waited.
    pub fn reply_wait(&self) -> Option<f64> {
        let [now, before] =
            [&self.server.info, self.before?].map(|info| Fields::of_words(info.text("reply_waits"), ','));
        let more = |part| now.number(part).checked_sub(before.number(part));
        Some(more("usec")? as f64 / more("count").filter(|count| *count > 0)? as f64)
    }

    /// Adds what happened to each command.
    pub fn commands(&self, all: &mut BTreeMap<String, Command>) {
        let is_replica = matches!(self.server.info.text("role"), "slave" | "replica");
        let Some(before) = self.before else { return };
        let past = facts::commands(before);
        let latencies: BTreeMap<&str, Fields> = self.server.info.family("latency_percentiles_usec_").collect();
        let rate = |now: u64, before: u64| now.checked_sub(before).map(|more| more as f64 / self.seconds);
        for (name, now) in facts::commands(&self.server.info) {
            if facts::is_replication(&name, is_replica) {
                continue;
            }
            let before = past.get(&name).copied().unwrap_or_default();
            let Some(total) = rate(now.calls, before.calls).filter(|_| self.seconds > 0.0) else { continue };
            let own = self.own.get(&name).copied().unwrap_or(0);
            let calls = rate(now.calls, before.calls.saturating_add(own)).unwrap_or(0.0);
            // Calls of `top` that the server has rejected are not in `calls`.
            let rejected = own.saturating_sub(now.calls - before.calls);
            let failed = rate(now.failed, before.failed.saturating_add(rejected)).unwrap_or(0.0);
            if calls == 0.0 && failed == 0.0 {
                continue;
            }
            let latency = |part| latencies.get(name.as_str()).map_or(0.0, |fields| fields.real(part));
            let (median, worst) = (latency("p50"), latency("p99"));
            let command = all.entry(name).or_default();
            command.calls += calls;
            command.work += rate(now.micros, before.micros).unwrap_or(0.0) * calls / total.max(f64::MIN_POSITIVE);
            command.failed += failed;
            command.median = command.median.max(median);
            command.worst = command.worst.max(worst);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::board::Sample;
    use super::*;
    use client::Address;
    use std::time::{Duration, Instant};

    fn seat(before: &str, now: &str) -> Seat {
        let (address, begin) = (Address::tcp("h", 1), Instant::now());
        let sample = |info: &str, at| {
            let mut server = Server::new(address.clone(), String::new());
            server.info = Fields::of_lines(info);
            Some(Sample { server, at })
        };
        let (now, before) = (sample(now, begin + Duration::from_secs(2)), sample(before, begin));
        Seat { address, now, before, away: None }
    }

    #[test]
    fn replicated_writes_are_counted_once_and_reads_on_replicas_count() {
        let stats = "cmdstat_get:calls=20,usec=1\ncmdstat_hincrby:calls=40,usec=1\ncmdstat_replconf:calls=2,usec=1";
        let mut all = BTreeMap::new();
        for role in ["master", "slave"] {
            Span::of(&seat("", &format!("role:{role}\n{stats}"))).unwrap().commands(&mut all);
        }
        let rates: Vec<_> = all.iter().map(|(name, command)| (name.as_str(), command.calls)).collect();
        assert_eq!(rates, [("get", 20.0), ("hincrby", 20.0)]);
    }

    #[test]
    fn the_wait_of_replies_is_that_since_the_last_answer() {
        let wait = |now: &str| Span::of(&seat("reply_waits:count=1000,usec=1000", now)).unwrap().reply_wait();
        assert_eq!(wait("reply_waits:count=1002,usec=341000"), Some(170_000.0));
        assert_eq!(["reply_waits:count=1000,usec=1000", "reply_waits:count=1,usec=9", ""].map(wait), [None; 3]);
    }

    #[test]
    fn counters_become_rates() {
        let seat =
            seat("a:10\nkeyspace_hits:0\nkeyspace_misses:0\nb:9", "a:30\nkeyspace_hits:3\nkeyspace_misses:1\nb:0");
        let span = Span::of(&seat).unwrap();
        assert_eq!((span.rate("a"), span.rate("b"), span.rate("c"), span.hits()), (Some(10.0), None, None, Some(75.0)));
        let first = Seat { before: None, ..seat };
        assert_eq!(Span::of(&first).unwrap().rate("a"), None);
    }

    #[test]
    fn commands_are_told_by_what_they_did_since() {
        let seat = seat(
            "cmdstat_get:calls=10,usec=100,failed_calls=0\ncmdstat_old:calls=5,usec=5,failed_calls=0",
            "cmdstat_get:calls=30,usec=300,failed_calls=2,rejected_calls=0\ncmdstat_old:calls=5,usec=5,failed_calls=0\n\
             cmdstat_config|get:calls=2,usec=8,failed_calls=0\nlatency_percentiles_usec_get:p50=1.0,p99=9.0",
        );
        let mut all = BTreeMap::new();
        Span::of(&seat).unwrap().commands(&mut all);
        assert_eq!(all.keys().collect::<Vec<_>>(), ["config|get", "get"]);
        assert_eq!(all["get"], Command { calls: 10.0, work: 100.0, failed: 1.0, median: 1.0, worst: 9.0 });
    }
}
