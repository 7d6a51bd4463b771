//! No server or tool sends `member-password` to a stranger.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use e2e::{Builder, Output, Program, Server, wait};

const PASSWORD: &str = "between-members";

/// A server that answers as 0.9.0 does to a client without a login, and keeps what it receives.
struct Stranger {
    port: u16,
    received: Arc<Mutex<String>>,
}

impl Stranger {
    fn at(port: u16) -> Stranger {
        let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
        let stranger = Stranger { port: listener.local_addr().unwrap().port(), received: Arc::default() };
        let received = stranger.received.clone();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let (received, mut buffer) = (received.clone(), [0; 4096]);
                std::thread::spawn(move || {
                    while let Ok(length @ 1..) = stream.read(&mut buffer) {
                        let text = String::from_utf8_lossy(&buffer[..length]);
                        received.lock().unwrap().push_str(&text);
                        let reply = if text.contains("CHALLENGE") { "-ERR syntax error\r\n" } else { "-NOAUTH\r\n" };
                        _ = stream.write_all(reply.as_bytes());
                    }
                });
            }
        });
        stranger
    }

    fn count(&self, text: &str) -> usize {
        self.received.lock().unwrap().matches(text).count()
    }

    /// Waits until the first logins have been given up and repeated.
    fn gets_password(&self, logins: usize) -> bool {
        wait::until("the logins", || self.count("_member") >= logins);
        self.count(PASSWORD) > 0
    }
}

#[test]
fn replicas_sentinels_and_proxies_send_the_password_only_if_the_administrator_says_so() {
    e2e::rubellite_only!("member-password");
    let own = format!("member-password {PASSWORD}");
    for (lines, is_sent) in
        [(own.clone(), false), (format!("{own}\nprimaryuser _member\nprimaryauth {PASSWORD}"), true)]
    {
        let [primary, monitored, upstream] = [0; 3].map(Stranger::at);
        let text = format!("port PORT\n{lines}\nreplicaof 127.0.0.1 {}\n", primary.port);
        let _replica = Server::configured(&Program::ours(), "redis.conf", &text);
        let text = format!("{lines}\nsentinel monitor shop 127.0.0.1 {} 1\n", monitored.port);
        let _sentinel = Server::sentinel(&Program::ours(), &text);
        let login = format!("upstream-user _member\nupstream-password {PASSWORD}");
        let mut proxy =
            Server::prepare_proxy_file(&format!("port PORT\n{lines}\n{login}\nupstream 127.0.0.1:{}\n", upstream.port));
        proxy.spawn();
        assert_eq!(primary.gets_password(2), is_sent);
        wait::until("the Sentinel's first command", || monitored.count("SETNAME") > 0);
        assert_eq!(monitored.gets_password(1), is_sent);
        wait::until("the proxy's first command", || upstream.count("INFO") + upstream.count("ROLE") > 0);
        assert_eq!(upstream.gets_password(1), is_sent);
    }
}

#[test]
fn migrate_logs_in_by_the_challenge() {
    e2e::rubellite_only!("member-password");
    let (source, stranger) = (Server::start(&[]), Stranger::at(0));
    let target = Server::start(&["--member-password", PASSWORD, "--requirepass", "other"]);
    source.connect().expect("MSET a 1 b 2", "OK");
    let migrate = |port, key| source.run(&format!("MIGRATE 127.0.0.1 {port} {key} 0 5000 AUTH2 _member {PASSWORD}"));
    assert!(migrate(stranger.port, "a").is_error() && !stranger.gets_password(1));
    assert_eq!(["a", "b"].map(|key| migrate(target.port(), key).to_string()), ["OK", "OK"]);
}

#[test]
fn a_member_does_not_fall_back_at_the_address_of_another_even_after_a_restart() {
    e2e::rubellite_only!("groups");
    let mut group = Builder::ours().shared(PASSWORD).members(3);
    group.servers.iter_mut().for_each(Server::kill);
    let stranger = Stranger::at(group.servers[2].port());
    group.servers[0].boot();
    assert!(!stranger.gets_password(6));
    assert_eq!(group.servers[0].info("group_login"), "challenge");
}

#[test]
fn a_standby_does_not_fall_back_at_the_address_of_a_former_member() {
    e2e::rubellite_only!("groups");
    let mut group = Builder::ours().shared(PASSWORD).members(3);
    group.servers.iter_mut().for_each(Server::kill);
    let members = [0, 1, 2].map(|at| Stranger::at(group.servers[at].port()));
    let list = members.each_ref().map(|member| format!("127.0.0.1:{}", member.port)).join(" ");
    let text =
        format!("port PORT\nmember-password {PASSWORD}\ngroup shop {list}\nreplicaof 127.0.0.1 {}\n", members[0].port);
    let mut standby = Server::prepare_member_file("redis.conf", &text);
    standby.boot();
    assert!(!members[0].gets_password(3));
}

#[test]
fn a_tool_falls_back_only_at_an_address_of_its_profile() {
    e2e::rubellite_only!("profiles");
    let (listed, other, folder) = (Stranger::at(0), Stranger::at(0), tempfile::tempdir().unwrap());
    let server = Server::start(&["--member-password", &format!("the-next-password-of-all {PASSWORD}-x")]);
    let profile = folder.path().join("rubellite.conf");
    let whoami = |port: u16, password: &str| {
        std::fs::write(&profile, format!("port {}\nmember-password {password}\n", listed.port)).unwrap();
        let mut command = Program::ours().by_own_name();
        command.env("RUBELLITE_CONFIG", &profile).args(["cli", "-p", &port.to_string(), "ACL", "WHOAMI"]);
        Output::of(command)
    };
    assert!(whoami(other.port, PASSWORD).stderr.contains("The password of _member was not sent"));
    whoami(listed.port, PASSWORD);
    assert_eq!([&other, &listed].map(|it| it.gets_password(1)), [false, true]);
    assert_eq!(whoami(server.port(), &format!("{PASSWORD}-x")).success(), "_member\n");
    assert!(whoami(server.port(), PASSWORD).stderr.contains("WRONGPASS invalid"));
    let token = "0".repeat(64);
    for step in [format!("PROOF {token}"), "CHALLENGE 00".to_owned(), format!("CHALLENGE {token} {token}")] {
        server.connect().expect(&format!("AUTH _member {step}"), "(error) ERR syntax error");
    }
}
