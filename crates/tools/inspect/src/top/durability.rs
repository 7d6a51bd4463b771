//! The lines above the tables for primaries with `durability replicated`: why writes are stalled, and the in-sync sets.

use client::Address;

use super::table::{Line, Style};
use crate::picture::Server;
use crate::text::{micros, shown};
use crate::{durability, group};

/// At most `most` lines, the most urgent first, and then an empty one. None if no primary is in the mode.
pub fn lines<'a>(servers: impl Iterator<Item = &'a Server>, most: usize) -> Vec<Line> {
    let (mut stalled, mut degraded, mut healthy) = (Vec::new(), Vec::new(), Vec::new());
    for server in servers.filter(|server| durability::is_primary(&server.info) && !group::is_removed(&server.info)) {
        let (info, address) = (&server.info, shown(&server.address.to_string()));
        if let Some(stall) = durability::stall(info) {
            stalled.push(Line::new(Style::Alarm, format!(" {address}  writes stalled: {}", stall.cause)));
        }
        let (inside, outside) = (replicas(server, true), replicas(server, false));
        let mut text = format!(
            " {address}  witnesses {}/{}  copies {}  in sync:{}",
            info.number("durability_witnesses_up"),
            info.number("durability_witnesses"),
            info.number("durability_copies"),
            if inside.is_empty() { " no replica" } else { &inside },
        );
        if !outside.is_empty() {
            text.push_str(&format!("  outside:{outside}"));
        }
        if outside.is_empty() && durability::single_copy(info).or(durability::witness_shortage(info)).is_none() {
            healthy.push(Line::new(Style::Plain, text));
        } else {
            degraded.push(Line::new(Style::Alarm, text));
        }
    }
    Line::block(stalled.into_iter().chain(degraded).chain(healthy).collect(), most)
}

/// The replicas inside or outside the in-sync set, each after a space and with its time to acknowledge.
/// Those on the primary's host are shown by their port.
fn replicas(primary: &Server, are_members: bool) -> String {
    let prefix = match &primary.address {
        Address::Tcp { host, .. } => format!("{host}:"),
        Address::Unix(_) => String::new(),
    };
    let replicas = durability::replicas(&primary.info).into_iter().filter(|replica| replica.is_member == are_members);
    let entry = |it: durability::Replica| {
        let time = it.ack_micros.map_or_default(|time| format!(" ({})", micros(time as f64)));
        format!(" {}{time}", it.address.trim_prefix(&prefix))
    };
    replicas.map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::durability::recorded::{DROPPED, NO_MAJORITY, primary};

    fn drawn(changes: &[&str], most: usize) -> Vec<String> {
        let server = |(changes, port): (&&str, u16)| Server {
            info: primary(changes),
            ..Server::new(Address::tcp("127.0.0.1", port), String::new())
        };
        let servers: Vec<Server> = changes.iter().zip(1..).map(server).collect();
        lines(servers.iter(), most).iter().map(Line::text).collect()
    }

    #[test]
    fn stalled_and_degraded_primaries_come_first() {
        let all = ["", DROPPED, NO_MAJORITY, "role:slave"];
        let expected = [
            " 127.0.0.1:3  writes stalled: no witness majority (1 of 3 witnesses up)",
            " 127.0.0.1:2  witnesses 3/3  copies 2  in sync: 7001  outside: 7002",
            " 127.0.0.1:1  witnesses 3/3  copies 3  in sync: 7001 7002",
            " 127.0.0.1:3  witnesses 1/3  copies 3  in sync: 7001 7002",
            "",
        ];
        assert_eq!(drawn(&all, 4), expected);
        assert_eq!(drawn(&all, 2), [expected[0], " and 3 more", ""]);
        assert_eq!(drawn(&["role:slave"], 4).len(), 0);
    }

    #[test]
    fn an_in_sync_replica_has_its_time_to_acknowledge() {
        let lines = drawn(&["durability_replica1:ip=127.0.0.1,port=7002,member=1,ack_usec=180000"], 4);
        assert!(lines[0].ends_with("in sync: 7001 7002 (180 ms)"), "{lines:?}");
    }
}
