//! `CONFIG CHECK` and `SHUTDOWN RESTART` refuse a start that would fail, or leave the server worse than it is.

use std::fs;
use std::net::TcpListener;
use std::os::unix::net::UnixListener;

use e2e::{Program, Server, members, ports};

use crate::support::tls::text;

const BASE: &str = "port PORT\nbind 127.0.0.1\nthreads 1\n";

fn start(lines: &str) -> Server {
    Server::configured(&Program::ours(), "main.conf", &format!("{BASE}{lines}\n"))
}

fn edit(server: &Server, lines: &str) {
    let text = format!("{BASE}{lines}\n").replace("PORT", &server.port().to_string());
    fs::write(server.file("main.conf"), text).unwrap();
}

/// Both commands fail with this text, and the server keeps running.
#[track_caller]
fn assert_refused(server: &Server, text: &str) {
    let mut client = server.connect();
    for line in ["CONFIG CHECK", "SHUTDOWN RESTART"] {
        let reply = client.run(line);
        assert!(reply.is_error() && reply.to_string().contains(text), "{line}: {reply}");
    }
    client.expect("PING", "PONG");
}

#[track_caller]
fn assert_passes(server: &Server) {
    server.connect().expect("CONFIG CHECK", "OK");
}

/// The directives of a test certificate and a CA.
fn credentials(name: &str, authority: &str) -> String {
    let [certificate, key, authority] = [format!("{name}.crt"), format!("{name}.key"), authority.to_owned()];
    let [certificate, key, authority] = [certificate, key, authority].map(|file| text(&file));
    format!("tls-cert-file '{certificate}'\ntls-key-file '{key}'\ntls-ca-cert-file '{authority}'")
}

#[test]
fn no_listener_may_be_occupied() {
    e2e::rubellite_only!("CONFIG CHECK");
    let boot = |lines: &str| {
        let mut server = Server::prepare_member_file("main.conf", &format!("{BASE}{lines}\n"));
        server.boot();
        server
    };
    let (cluster, aof) = ("cluster-enabled yes", "appendonly yes");
    let (node, server, port) = (boot(cluster), boot(aof), ports::claim());
    let group = format!("{aof}\ngroup shop 127.0.0.1:PORT 127.0.0.2:PORT 127.0.0.3:PORT");
    for (server, name, taken, lines) in [
        (&server, "port", port, format!("{aof}\nport {port}")),
        (&server, "tls-port", port, format!("{aof}\ntls-port {port}\n{}", credentials("server", "authority.crt"))),
        (&server, "metrics-port", port, format!("{aof}\nmetrics-bind 127.0.0.1\nmetrics-port {port}")),
        (&server, "console-port", port, format!("{aof}\nconsole-bind 127.0.0.1\nconsole-port {port}")),
        (&node, "cluster-port", port, format!("{cluster}\ncluster-port {port}")),
        (&server, "group-port", port, format!("{group}\ngroup-port {port}")),
        (&server, "Sentinel port", members::sentinel(&server).port(), group.clone()),
    ] {
        edit(server, &lines);
        let other = TcpListener::bind(("127.0.0.1", taken)).unwrap();
        assert_refused(server, &format!("its {name}: Address already in use"));
        ports::release(other);
        assert_passes(server);
    }
    edit(&server, &format!("{aof}\nmetrics-bind 127.0.0.1\nmetrics-port PORT"));
    assert_refused(&server, "its metrics-port: its port is there too");
    edit(&server, &format!("{aof}\nunixsocket other.sock"));
    let _other = UnixListener::bind(server.file("other.sock")).unwrap();
    assert_refused(&server, "its unixsocket");
    assert_passes(&start("unixsocket own.sock"));
}
