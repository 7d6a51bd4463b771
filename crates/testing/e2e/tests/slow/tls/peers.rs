//! Replication and Sentinel failover over TLS with a real Valkey.

use client::Value;
use e2e::{Output, Program, Server, wait};

use crate::support::tls::{call, client_files, simple, text};

/// The file of a server or Sentinel that speaks mutual TLS and nothing else.
fn only_tls(more: &str) -> String {
    let [certificate, key, authority] = ["server.crt", "server.key", "authority.crt"].map(text);
    format!(
        "bind 127.0.0.1\nport 0\ntls-port PORT\ntls-replication yes\ntls-auth-clients yes\ntls-cert-file '{certificate}'\n\
         tls-key-file '{key}'\ntls-ca-cert-file '{authority}'\n{more}\n"
    )
}

fn wait_for_info(server: &Server, part: &str) {
    wait::until(part, || {
        call(server.port(), Some("client"), &["INFO"])
            .is_ok_and(|info| info.as_str().is_some_and(|info| info.contains(part)))
    });
}

/// A primary that has the key `k`, and a replica that has taken its copy.
fn pair(leads: &Program, follows: &Program) -> (Server, Server) {
    let primary = Server::configured(leads, "server.conf", &only_tls("repl-diskless-sync-delay 0"));
    let port = primary.port();
    assert_eq!(call(port, Some("client"), &["SET", "k", "v"]), simple("OK"));
    let replica = Server::configured(follows, "server.conf", &only_tls(&format!("replicaof 127.0.0.1 {port}")));
    wait_for_info(&replica, "master_link_status:up");
    (primary, replica)
}

#[test]
fn a_peer_follows_and_is_followed_and_each_is_asked_by_the_cli_of_the_other() {
    let peer = Program::valkey();
    let [authority, certificate, key] = client_files();
    let ask = |program: &Program, server: &Server, words: &[&str]| {
        let mut cli = program.cli();
        cli.args(["--tls", "--cacert", &authority, "--cert", &certificate, "--key", &key]);
        cli.args(["-p", &server.port().to_string()]).args(words);
        Output::of(cli).stdout
    };
    for (leads, follows) in [(&peer, &Program::ours()), (&Program::ours(), &peer)] {
        let (primary, replica) = pair(leads, follows);
        assert_eq!(ask(follows, &primary, &["APPEND", "k", "w"]), "2\n");
        wait::until("copy and stream have arrived", || ask(leads, &replica, &["GET", "k"]) == "vw\n");
    }
}

/// Two Sentinels, which must agree, replace a primary that was killed.
fn fail_over(servers: &Program, sentinels: &Program) {
    let (mut primary, replica) = pair(servers, servers);
    let port = primary.port();
    let watches = only_tls(&format!(
        "sentinel monitor m 127.0.0.1 {port} 2\nsentinel down-after-milliseconds m 2000\nsentinel failover-timeout m 3000"
    ));
    let watchers = [(); 2].map(|()| Server::sentinel(sentinels, &watches));
    watchers.iter().for_each(|sentinel| wait_for_info(sentinel, "slaves=1,sentinels=2"));
    assert!(call(watchers[0].port(), None, &["PING"]).is_err() && call(port, None, &["PING"]).is_err());
    primary.kill();
    watchers.iter().for_each(|sentinel| wait_for_info(sentinel, &format!("address=127.0.0.1:{}", replica.port())));
    assert_eq!(call(replica.port(), Some("client"), &["APPEND", "k", "w"]), Ok(Value::Integer(2)));
}

#[test]
fn the_sentinels_of_a_peer_fail_over_our_servers() {
    let peer = Program::valkey();
    fail_over(&Program::ours(), &peer);
}

#[test]
fn our_sentinels_fail_over_the_servers_of_a_peer() {
    let peer = Program::valkey();
    fail_over(&peer, &Program::ours());
}
