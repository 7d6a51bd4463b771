//! A server at its limit of open files.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;

use e2e::{Builder, Connection, Server, members, wait};

#[test]
fn clients_leave_a_cluster_node_the_descriptors_for_its_file() {
    let server = Server::start(&["--cluster-enabled", "yes"]);
    let limited =
        Command::new("prlimit").args(["--pid", &server.process_id().to_string(), "--nofile=100:100"]).status();
    assert!(limited.expect("prlimit is installed").success());
    // The periodic tasks read the limit, and also expire keys.
    server.run("CLUSTER ADDSLOTSRANGE 0 16383");
    server.wait_for_log("Cluster state changed: ok");
    server.run("SET a 1 PX 1");
    server.wait_for_info("expired_keys", "1");
    let mut clients = Vec::new();
    let say = |client: &mut BufReader<TcpStream>, command: &str| {
        let mut reply = String::new();
        client.get_mut().write_all(command.as_bytes()).unwrap();
        client.read_line(&mut reply).unwrap();
        reply
    };
    let refusal = loop {
        let mut client = BufReader::new(TcpStream::connect(server.address()).unwrap());
        match say(&mut client, "PING\r\n") {
            reply if reply == "+PONG\r\n" => clients.push(client),
            reply => break reply,
        }
    };
    assert_eq!(refusal, "-ERR max number of clients reached\r\n");
    assert!(clients.len() > 40, "{}", clients.len());
    assert_eq!(say(&mut clients[0], "CLUSTER SAVECONFIG\r\n"), "+OK\r\n");
}

#[test]
fn the_clients_of_a_sentinel_port_leave_descriptors_to_its_server() {
    let group = Builder::ours().members(3);
    let member = &group.servers[group.primary()];
    let limited =
        Command::new("prlimit").args(["--pid", &member.process_id().to_string(), "--nofile=600:600"]).status();
    assert!(limited.expect("prlimit is installed").success());
    let admitted = |address| {
        let mut client = Connection::open_at(address).ok()?;
        client.call(&["PING"]).is_ok_and(|reply| !reply.is_error()).then_some(client)
    };
    // The limit is read at the next tick.
    let mut clients = Vec::new();
    wait::until("the Sentinel to refuse a client", || {
        clients.truncate(250);
        clients.extend(std::iter::from_fn(|| admitted(members::sentinel(member))).take(100));
        (250..=300).contains(&clients.len()) && admitted(members::sentinel(member)).is_none()
    });
    let served = Vec::from_iter((0..100).map_while(|_| admitted(members::front(member))));
    assert_eq!(served.len(), 100);
}
