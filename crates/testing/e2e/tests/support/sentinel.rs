//! Servers and configuration files for Sentinel tests.

use e2e::{Program, Reply, Server};

pub const NAME: &str = "myprimary";

pub const PASSWORD: &str = "a_strong_password";

/// How long a Sentinel of these tests waits before a silent server is down.
pub const QUICK: &str = "sentinel down-after-milliseconds myprimary 2000\nsentinel failover-timeout myprimary 10000\n";

pub fn server(program: &Program, primary: Option<u16>) -> Server {
    let follows = primary.map_or(String::new(), |port| format!("replicaof 127.0.0.1 {port}\n"));
    let text = format!(
        "bind 127.0.0.1\nport PORT\nrequirepass {PASSWORD}\nmasterauth {PASSWORD}\nsave \"\"\nappendonly no\n\
         repl-diskless-sync-delay 0\nenable-debug-command yes\n{follows}"
    );
    let mut server = Server::configured(program, "server.conf", &text);
    server.set_password(PASSWORD);
    if primary.is_some() {
        server.wait_for_info("master_link_status", "up");
    }
    server
}

pub fn sentinel_conf(primary: u16, quorum: usize, settings: &str) -> String {
    format!(
        "bind 127.0.0.1\nport PORT\nsentinel monitor {NAME} 127.0.0.1 {primary} {quorum}\n{settings}\
         sentinel auth-pass {NAME} {PASSWORD}\n"
    )
}

/// A field of what a Sentinel tells of the primary.
pub fn field(sentinel: &Server, name: &str) -> String {
    value(&sentinel.run("SENTINEL MASTER myprimary"), name)
}

/// A field of a reply that is a list of names and values.
pub fn value(reply: &Reply, name: &str) -> String {
    let words: Vec<String> = reply.items().iter().map(Reply::text).collect();
    words.chunks(2).find(|pair| pair[0] == name).map_or(String::new(), |pair| pair[1].clone())
}

pub fn primary_of(sentinel: &Server) -> u16 {
    let reply = sentinel.run("SENTINEL GET-MASTER-ADDR-BY-NAME myprimary");
    reply.items().get(1).map_or(0, |port| port.text().parse().expect("a port"))
}
