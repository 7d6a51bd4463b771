//! The console against real Redis and Valkey servers.

use e2e::{Program, Server, wait};

use crate::support::console::{Console, is_ours};

#[test]
fn the_sentinels_of_peers_lead_to_what_they_watch() {
    if !is_ours() {
        return;
    }
    for peer in Program::peers() {
        let primary = Server::start_program(&peer, &[]);
        let watches = format!("bind 127.0.0.1\nport PORT\nsentinel monitor m 127.0.0.1 {} 1\n", primary.port());
        let sentinel = Server::sentinel(&peer, &watches);
        let console = Console::start(&[&sentinel.address().to_string()]);
        wait::until("both on the page", || {
            let state = console.get("api/state");
            state.contains("\"role\":\"sentinel\"") && state.contains("\"role\":\"primary\"")
        });
    }
}
