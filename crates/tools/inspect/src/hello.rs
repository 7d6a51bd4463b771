//! Finds the Sentinels of a server by the hello messages that they publish through it every two seconds.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use client::Address;
use discovery::sentinel::{HELLO_CHANNEL, hello_sender};

use crate::access::Access;
use crate::picture::Server;

/// A little longer than the pause between two greetings.
const PATIENCE: Duration = Duration::from_millis(2500);

/// How many Sentinels are connected to a server: each has a name with its own id.
pub fn expected(server: &Server) -> usize {
    let names = server.clients.iter().filter_map(|client| client.text("name").strip_prefix("sentinel-"));
    names.filter_map(|name| name.split('-').next()).collect::<BTreeSet<_>>().len()
}

/// Listens until as many have been heard as are connected, or the time is up.
pub fn listen(access: &Access, server: &Server) -> Vec<Address> {
    let mut heard = Vec::new();
    let until = Instant::now() + PATIENCE;
    let Ok(mut client) = access.connect(&server.address) else { return heard };
    let words = ["SUBSCRIBE", HELLO_CHANNEL];
    if !access.traffic.count(&server.address, &words, || client.call(&words)).is_ok_and(|it| it.as_error().is_none()) {
        return heard;
    }
    while heard.len() < expected(server) {
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() || client.stream().set_timeouts(Some(left), Some(left)).is_err() {
            break;
        }
        let Ok(message) = client.next_value() else { break };
        if let Some(address) = hello_sender(&message).filter(|address| !heard.contains(address)) {
            heard.push(address);
        }
    }
    heard
}

#[cfg(test)]
mod tests {
    use super::*;
    use discovery::Fields;

    #[test]
    fn both_connections_of_a_sentinel_are_one() {
        let mut server = Server::new(Address::tcp("h", 1), String::new());
        for name in ["sentinel-aa-cmd", "sentinel-aa-pubsub", "sentinel-bb-cmd", "worker"] {
            server.clients.push(Fields::of_words(&format!("id=1 name={name}"), ' '));
        }
        assert_eq!(expected(&server), 2);
    }
}
