//! A planned failover, for `upgrade`, `adopt`, the console and the operator: its command, what it can lose, and when it is complete.
//!
//! | Form | Sent to | If the replica does not catch up, or the primary cannot be paused |
//! |---|---|---|
//! | `FAILOVER TO … TIMEOUT …` | the primary | aborts |
//! | `CLUSTER FAILOVER` | the replica | aborts |
//! | `SENTINEL FAILOVER … COORDINATED` | a Sentinel | aborts |
//! | `SENTINEL FAILOVER …` | a Sentinel | promotes it anyway, which loses writes |
//!
//! The last is chosen only where `COORDINATED` does not exist. A primary that fails meanwhile is replaced as after any failure.
//! An abort is not reported, so [`Requests`] repeats the command.

use std::time::Duration;

use discovery::{Address, Fields};

use crate::Node;

/// How long a primary pauses writes for a replica that lags, in milliseconds.
const PAUSE_MS: &str = "10000";

/// After how long a request counts as aborted. Cluster nodes give up after five seconds.
const RETRY: Duration = Duration::from_secs(12);
pub(crate) const CLUSTER_RETRY: Duration = Duration::from_secs(7);

/// How many accepted requests may be aborted.
pub const TRIES: usize = 3;

/// The first major version of Valkey whose Sentinel has `COORDINATED`.
const VALKEY_COORDINATES: u32 = 9;

/// One of the forms in the table above.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failover {
    /// The replica's address is the one under which its primary lists it.
    Direct {
        host: String,
        port: u16,
    },
    Cluster,
    /// Without a `replica`, the Sentinel chooses. Only Rubellite's accepts one, by the address under which it lists it.
    Coordinated {
        group: String,
        replica: Option<Address>,
    },
    Uncoordinated {
        group: String,
    },
}

impl Failover {
    /// The safest form that a Sentinel and a primary support, given their `INFO`.
    pub fn by_sentinel(group: &str, sentinel: &Fields, primary: &Fields, replica: Option<Address>) -> Failover {
        let (group, is_ours) = (group.to_owned(), sentinel.get("rubellite_version").is_some());
        let valkey = sentinel.text("valkey_version").split('.').next().and_then(|major| major.parse::<u32>().ok());
        // Redis before 6.2 has no FAILOVER.
        match (is_ours || valkey >= Some(VALKEY_COORDINATES)) && primary.get("master_failover_state").is_some() {
            true => Failover::Coordinated { group, replica: replica.filter(|_| is_ours) },
            false => Failover::Uncoordinated { group },
        }
    }

    pub fn command(&self) -> Vec<String> {
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        match self {
            Failover::Direct { host, port } => words(&["FAILOVER", "TO", host, &port.to_string(), "TIMEOUT", PAUSE_MS]),
            Failover::Cluster => words(&["CLUSTER", "FAILOVER"]),
            Failover::Coordinated { group, replica: Some(Address::Tcp { host, port }) } => {
                words(&["SENTINEL", "FAILOVER", group, "COORDINATED", "TO", host, &port.to_string()])
            }
            Failover::Coordinated { group, .. } => words(&["SENTINEL", "FAILOVER", group, "COORDINATED"]),
            Failover::Uncoordinated { group } => words(&["SENTINEL", "FAILOVER", group]),
        }
    }

    pub fn can_lose_writes(&self) -> bool {
        matches!(self, Failover::Uncoordinated { .. })
    }

    /// What it does to the clients' writes, for a person who is to confirm it.
    pub fn effect(&self) -> &'static str {
        match self.can_lose_writes() {
            true => {
                "SENTINEL FAILOVER promotes a replica without waiting for it. Writes that have not reached that replica can be lost."
            }
            false => {
                "The primary pauses writes until a replica has caught up, then they swap roles, so no write is lost. \
                 If that is not possible, the failover is aborted. Only if the primary fails meanwhile is a replica promoted \
                 without waiting."
            }
        }
    }

    /// What to check after [`TRIES`] aborts.
    pub fn advice(&self) -> &'static str {
        match self {
            Failover::Coordinated { .. } | Failover::Uncoordinated { .. } => {
                "The Sentinel's log has the reason. Its user needs +failover +client|pause +client|unpause on the primary, \
                 and the primary needs masterauth if the replica has a password"
            }
            Failover::Direct { .. } | Failover::Cluster => "The primary's log has the reason",
        }
    }

    /// Whether it is complete. In a cluster, the replica's `own` line of `CLUSTER NODES` shows that, and otherwise the `info` of the
    /// former primary, which reports the role of a replica even before its successor has agreed.
    pub fn is_complete(&self, info: &Fields, own: Option<&Node>) -> bool {
        match self {
            Failover::Cluster => own.is_some_and(|own| !own.is_replica() && !own.slots.is_empty()),
            _ => info.is("role", "slave") && !is_handing_over(info),
        }
    }
}

/// Whether a primary is running `FAILOVER`, given its `INFO`.
pub fn is_handing_over(primary: &Fields) -> bool {
    primary.get("master_failover_state").is_some_and(|state| state != "no-failover")
}

/// What to do about a failover that is not complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    Request,
    Wait,
    GiveUp,
}

/// The requests for one failover that were accepted. Times count from any fixed moment.
#[derive(Default, Debug)]
pub struct Requests {
    count: usize,
    last: Option<Duration>,
}

impl Requests {
    /// A cluster is asked without a limit, because Redis votes for a shard only once in two node timeouts.
    pub fn next(&self, failover: &Failover, now: Duration) -> Next {
        let is_cluster = *failover == Failover::Cluster;
        match self.since_last(now) {
            Some(age) if age <= if is_cluster { CLUSTER_RETRY } else { RETRY } => Next::Wait,
            _ if self.count >= TRIES && !is_cluster => Next::GiveUp,
            _ => Next::Request,
        }
    }

    pub fn accepted(&mut self, now: Duration) {
        (self.count, self.last) = (self.count + 1, Some(now));
    }

    pub fn since_last(&self, now: Duration) -> Option<Duration> {
        self.last.map(|last| now.saturating_sub(last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentinel_gets_the_lossless_form_wherever_it_exists() {
        let idle = "master_failover_state:no-failover";
        for (sentinel, primary, options, can_lose) in [
            ("redis_version:7.2.4\nrubellite_version:0.5.0", idle, " COORDINATED TO h 1", false),
            ("redis_version:7.2.4\nvalkey_version:10.0.0", idle, " COORDINATED", false),
            ("redis_version:7.2.4\nvalkey_version:8.1.0", idle, "", true),
            ("redis_version:8.0.0", idle, "", true),
            ("rubellite_version:0.5.0", "redis_version:6.0.0", "", true),
        ] {
            let [sentinel, primary] = [sentinel, primary].map(Fields::of_lines);
            let failover = Failover::by_sentinel("g", &sentinel, &primary, Some(Address::tcp("h", 1)));
            assert_eq!(failover.command().join(" "), format!("SENTINEL FAILOVER g{options}"));
            assert_eq!(failover.can_lose_writes(), can_lose);
        }
    }

    #[test]
    fn a_primary_that_still_asks_its_successor_has_not_stepped_down() {
        let has = |info| Failover::Uncoordinated { group: "g".to_owned() }.is_complete(&Fields::of_lines(info), None);
        assert!(!has("role:slave\nmaster_failover_state:failover-in-progress"));
        assert!(!has("role:master\nmaster_failover_state:no-failover"));
        assert!(has("role:slave\nmaster_failover_state:no-failover"));
        assert!(!Failover::Cluster.is_complete(&Fields::of_lines("role:slave"), None), "that is the replica's INFO");
    }

    #[test]
    fn aborted_requests_are_repeated_up_to_a_limit() {
        let (direct, mut requests) = (Failover::Direct { host: "h".to_owned(), port: 1 }, Requests::default());
        let mut now = Duration::ZERO;
        for _ in 0..TRIES {
            assert_eq!(requests.next(&direct, now), Next::Request);
            requests.accepted(now);
            assert_eq!(requests.next(&direct, now + RETRY), Next::Wait);
            now += 2 * RETRY;
        }
        assert_eq!([direct, Failover::Cluster].map(|it| requests.next(&it, now)), [Next::GiveUp, Next::Request]);
    }
}
