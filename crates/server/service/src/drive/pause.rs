//! CLIENT PAUSE and the guard of a server that has just started, and how they end.
//!
//! A pause is part of the control value, so when its OK leaves no write is under way. It ends by CLIENT UNPAUSE or by the
//! clock; then everybody who waits tries again.

use authority::Evidence;
use keyspace::UnixMillis;
use node::control::{Change, Pause};
use node::run::Executor;
use node::server::LogLevel;

/// Ends the `sentinel-guard-ms` of a server whose role was not confirmed in time.
pub fn end_guard_if_due(executor: &mut Executor<'_>) {
    if executor.is_news(Evidence::Tick) {
        executor.observe_soon(Evidence::Tick);
        if !executor.present().authority.awaits_confirmation() {
            executor.server.host.log(LogLevel::Notice, log_text::start::UNGUARDED);
        }
    }
}

/// Keeps a clock that is set back from lengthening the pauses. `before` is the time of the previous tick.
pub fn follow_clock(executor: &mut Executor<'_>, before: UnixMillis, now: UnixMillis) {
    if now < before && executor.control().pause != Pause::None {
        executor.later(Change::new(move |control| control.shift_pauses(before.0 - now.0)));
        executor.make_changes();
    }
}

/// Ends the pauses whose time is over. True while one is still on.
pub fn end_if_due(executor: &mut Executor<'_>, now: UnixMillis) -> bool {
    let control = executor.control();
    match control.first_pause_end() {
        None => return false,
        Some(until) if now < until => return true,
        Some(_) => {}
    }
    executor.later(Change::new(move |control| control.end_pauses(now)));
    executor.make_changes();
    executor.control().pause != Pause::None
}

#[cfg(test)]
mod tests {
    use crate::testing::Node;

    #[test]
    fn a_guarded_server_refuses_writes_until_it_is_told_its_role() {
        let mut node = Node::start("sentinel-guard-ms 5000");
        let a = node.connect();
        assert!(node.say(a, "SET k v").starts_with("-READONLY This server has just started"));
        node.send(a, b"MULTI\r\nSET k v\r\n");
        assert!(node.heard(a).contains("-READONLY"));
        node.say(a, "DISCARD");
        assert_eq!(node.say(a, "GET k"), "$-1\r\n");
        assert_eq!(node.say(a, "REPLICAOF NO ONE"), "+OK\r\n");
        assert_eq!(node.say(a, "SET k v"), "+OK\r\n");
    }

    #[test]
    fn the_guard_ends_by_the_clock() {
        let mut node = Node::start("sentinel-guard-ms 5000");
        let a = node.connect();
        node.pass(4900);
        assert!(node.say(a, "SET k v").starts_with("-READONLY"));
        node.pass(200);
        assert_eq!(node.say(a, "SET k v"), "+OK\r\n");
    }

    #[test]
    fn a_pause_keeps_its_length_when_the_clock_is_set_back() {
        let mut node = Node::start("");
        let a = node.connect();
        assert_eq!(node.say(a, "CLIENT PAUSE 3000 WRITE"), "+OK\r\n");
        node.pass(100);
        node.pass(-600_000);
        node.pass(2800);
        assert_eq!(node.say(a, "SET k v"), "");
        node.pass(200);
        assert_eq!(node.heard(a), "+OK\r\n");
    }
}
