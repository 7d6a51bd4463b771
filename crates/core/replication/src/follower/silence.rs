//! Distinguishes a dead link from a busy primary, under `durability replicated`.
//!
//! Both are silent. Reconnecting to a primary that waits for a script or its disk could cost this replica its place in
//! the in-sync set, or a full sync. So the replica first asks, over a new connection, how much the primary has sent:
//!
//! | The primary | The link is dropped |
//! |---|---|
//! | has sent what this replica has, or answers `BUSY` | no |
//! | has sent more, or no longer has this replica | if nothing arrives for another half of the limit |
//! | refuses `INFO`, or answers while a handshake or a full sync is silent | after ten seconds |
//! | does not answer | in a group after `group-down-after`, which stops the relay to it; elsewhere at `repl-timeout` |
//!
//! Times are monotonic ms.

use std::sync::{Arc, OnceLock};

use authority::dataset::fields;
use config::Config;
use resp::Value;

/// The least silence after which the primary is asked.
const LEAST_MS: u64 = 1_000;
/// How long a primary that answers may be silent when there are no offsets to compare.
const UNPROVEN_MS: u64 = 10_000;

/// Receives the primary's reply to `INFO replication durability`, or `None` if there is none.
pub type Inquiry = Arc<OnceLock<Option<Value>>>;

/// The time since a link last received something.
#[derive(Default)]
pub(super) struct Silence {
    pub since: u64,
    inquiry: Option<Inquiry>,
    asked_at: u64,
    drop_at: Option<u64>,
}

impl Silence {
    pub fn since(now: u64) -> Silence {
        Silence { since: now, ..Silence::default() }
    }

    /// Whether to drop the link. `received` is the offset up to which the stream has arrived, once that has begun.
    pub fn is_dead(&mut self, now: u64, config: &Config, received: Option<u64>, ask: impl FnOnce(Inquiry)) -> bool {
        let limit = u64::from(config.replication.durability_timeout).max(LEAST_MS);
        let silent_ms = now.saturating_sub(self.since);
        if silent_ms < limit || received.is_none() && silent_ms < UNPROVEN_MS {
            return false;
        }
        match self.inquiry.take_if(|it| it.get().is_some()).as_deref().and_then(OnceLock::get) {
            Some(Some(Value::Bulk(info))) if received.is_some_and(|offset| has_sent_only(info, offset)) => {}
            Some(Some(Value::Error(text))) if text.starts_with(b"BUSY") => {}
            Some(Some(Value::Error(_))) if silent_ms < UNPROVEN_MS => {}
            Some(Some(_)) => self.drop_at = Some(now + limit / 2),
            Some(None) if received.is_some() && config.cluster.name.is_some() => {
                return silent_ms > config.cluster.node_timeout;
            }
            Some(None) if received.is_some() && config.group.list.is_some() => {
                return silent_ms > config.group.down_after.into();
            }
            Some(None) | None => {}
        }
        if self.inquiry.is_none() && self.drop_at.is_none() && now >= self.asked_at + limit {
            self.asked_at = now;
            ask(self.inquiry.insert(Inquiry::default()).clone());
        }
        self.drop_at.is_some_and(|at| now >= at)
    }
}

/// Whether the primary has a replica to which it has sent the stream up to this offset. Redis and Valkey report only its end.
fn has_sent_only(info: &[u8], offset: u64) -> bool {
    let field = |wanted: &[u8]| fields(info).find(|(name, _)| *name == wanted).map(|(_, value)| value);
    let sent = field(b"durability_sent_offsets").or_else(|| field(b"master_repl_offset")).unwrap_or_default();
    sent.split(|byte| *byte == b'/').any(|it| it == offset.to_string().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When a link is dropped within a minute of silence, if the primary always gives this answer.
    fn dropped_at(config: &Config, received: Option<u64>, info: Option<&str>) -> Option<u64> {
        let mut silence = Silence::since(0);
        let reply = |it: &str| it.strip_prefix('-').map_or(Value::Bulk(it.into()), |error| Value::Error(error.into()));
        let answer = |inquiry: Inquiry| inquiry.set(info.map(reply)).unwrap();
        (0..60_000).step_by(100).find(|now| silence.is_dead(*now, config, received, answer))
    }

    #[test]
    fn a_link_is_dropped_only_if_the_primary_has_sent_what_does_not_arrive() {
        for (received, info, expected) in [
            (Some(70), "master_repl_offset:99\r\ndurability_sent_offsets:99/70\r\n", None),
            (Some(70), "master_repl_offset:99\r\ndurability_sent_offsets:99/84\r\n", Some(1_600)),
            (Some(70), "master_repl_offset:70\r\ndurability_sent_offsets:none\r\n", Some(1_600)),
            (Some(70), "master_repl_offset:70\r\n", None),
            (Some(70), "master_repl_offset:99\r\n", Some(1_600)),
            (Some(70), "-BUSY running a script", None),
            (Some(70), "-NOPERM", Some(10_600)),
            (None, "master_repl_offset:99\r\n", Some(10_600)),
        ] {
            assert_eq!(dropped_at(&Config::default(), received, Some(info)), expected, "{info}");
        }
    }

    #[test]
    fn only_a_group_or_named_cluster_gives_up_a_primary_that_does_not_answer() {
        let mut config = Config::default();
        assert_eq!(dropped_at(&config, Some(70), None), None);
        config.group.list = config::GroupList::parse("shop a:1 b:1 c:1");
        assert_eq!(dropped_at(&config, Some(70), None), Some(5_100));
        assert_eq!(dropped_at(&config, None, None), None);
        (config.group.list, config.cluster.name, config.cluster.node_timeout) = (None, Some(b"shop".to_vec()), 5_000);
        assert_eq!(dropped_at(&config, Some(70), None), Some(5_100));
    }
}
