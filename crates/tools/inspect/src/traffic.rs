//! The commands that a tool sends itself, which are subtracted from the load that it shows.
//!
//! Hiding them by name would also hide an application that floods a server with `INFO`. So each command is counted, once before
//! it is sent and once after its reply. A command that another thread has in flight during `INFO` may or may not be in that
//! `INFO`; it is subtracted from both intervals, so that it never shows as load.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use client::Address;

/// Calls by command, named as in `INFO commandstats`.
pub type Counts = BTreeMap<String, u64>;

/// What a tool has sent to each address. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct Traffic(Arc<Mutex<BTreeMap<Address, Tally>>>);

#[derive(Debug, Default)]
struct Tally {
    /// Identifies other addresses of the same server.
    run_id: String,
    calls: OwnCalls,
}

/// The bounds of what a server had received from this tool when it answered `INFO`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnCalls {
    answered: Counts,
    sent: Counts,
}

impl OwnCalls {
    /// The calls between an earlier reading of the same server and this one.
    pub fn since(&self, earlier: &OwnCalls) -> Counts {
        let more = |name: &String, sent: u64| sent.saturating_sub(earlier.answered.get(name).copied().unwrap_or(0));
        self.sent.iter().map(|(name, sent)| (name.clone(), more(name, *sent))).filter(|(_, more)| *more > 0).collect()
    }
}

impl Traffic {
    /// Counts the command that `send` sends.
    pub fn count<S: AsRef<[u8]>, T>(&self, address: &Address, words: &[S], send: impl FnOnce() -> T) -> T {
        self.count_all(address, &[words], send)
    }

    /// The same for a pipeline.
    pub fn count_all<S: AsRef<[u8]>, T>(
        &self,
        address: &Address,
        commands: &[impl AsRef<[S]>],
        send: impl FnOnce() -> T,
    ) -> T {
        let names: Vec<String> = commands.iter().map(|words| name(words.as_ref())).collect();
        let add = |counts: fn(&mut OwnCalls) -> &mut Counts| {
            let mut all = self.lock();
            let counts = counts(&mut all.entry(address.clone()).or_default().calls);
            names.iter().for_each(|name| *counts.entry(name.clone()).or_default() += 1);
        };
        add(|calls| &mut calls.sent);
        let reply = send();
        add(|calls| &mut calls.answered);
        reply
    }

    /// Counts the `INFO` that `send` sends, and returns the calls that its reply covers. They do not include that `INFO`.
    pub fn around_info<T>(&self, address: &Address, send: impl FnOnce() -> T) -> (T, OwnCalls) {
        let answered = self.sum(address, |calls| &calls.answered);
        let reply = self.count(address, &["INFO"], send);
        let mut sent = self.sum(address, |calls| &calls.sent);
        sent.entry("info".to_owned()).and_modify(|calls| *calls -= 1);
        (reply, OwnCalls { answered, sent })
    }

    pub(crate) fn identify(&self, address: &Address, run_id: &str) {
        run_id.clone_into(&mut self.lock().entry(address.clone()).or_default().run_id);
    }

    /// Over all addresses of the server.
    fn sum(&self, address: &Address, counts: fn(&OwnCalls) -> &Counts) -> Counts {
        let all = self.lock();
        let run_id = all.get(address).map(|tally| &tally.run_id).filter(|id| !id.is_empty());
        let tallies = all.iter().filter(|(other, tally)| *other == address || Some(&tally.run_id) == run_id);
        let mut sum = Counts::new();
        for (name, calls) in tallies.flat_map(|(_, tally)| counts(&tally.calls)) {
            *sum.entry(name.clone()).or_default() += calls;
        }
        sum
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Address, Tally>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn name<S: AsRef<[u8]>>(words: &[S]) -> String {
    let word = |at: usize| String::from_utf8_lossy(words.get(at).map_or(b"", AsRef::as_ref)).to_lowercase();
    let subcommand = format!("{}|{}", word(0), word(1));
    if command::table::rows().any(|row| row.fullname == subcommand) { subcommand } else { word(0) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(calls: &[(&str, u64)]) -> Counts {
        calls.iter().map(|(name, calls)| ((*name).to_owned(), *calls)).collect()
    }

    #[test]
    fn calls_through_any_address_of_a_server_are_its_own() {
        let (traffic, [own, alias, other]) = (Traffic::default(), ["a", "b", "c"].map(|host| Address::tcp(host, 1)));
        [(&own, "x"), (&alias, "x"), (&other, "y")].into_iter().for_each(|(address, id)| traffic.identify(address, id));
        let ((), first) = traffic.around_info(&own, || ());
        traffic.count(&alias, &["CLIENT", "LIST"], || ());
        traffic.count(&own, &["INFO", "all"], || ());
        traffic.count(&other, &["TIME"], || ());
        let ((), second) = traffic.around_info(&own, || ());
        assert_eq!(second.since(&first), counts(&[("client|list", 1), ("info", 2)]));
    }

    #[test]
    fn a_call_in_flight_is_subtracted_from_both_intervals() {
        let (traffic, address) = (Traffic::default(), Address::tcp("a", 1));
        let read = || traffic.around_info(&address, || ()).1;
        let [first, second, third, fourth] = [read(), traffic.count(&address, &["TIME"], read), read(), read()];
        assert_eq!([second.since(&first), third.since(&second)], [(); 2].map(|()| counts(&[("info", 1), ("time", 1)])));
        assert_eq!(fourth.since(&third), counts(&[("info", 1)]));
    }
}
