//! A worker whose sockets are buffers. A test plays the clients and the servers.
//!
//! Servers are named by their ports. In the cluster, the keys `b`, `c` and `a` are on servers 1, 2 and 3.

use std::collections::BTreeMap;
use std::sync::Arc;

use config::Config;
use discovery::{Address, Node};
use newtypes::LogLevel;
use resp::{Args, Parsed, Parser, RequestLimits};

use crate::topology::Health;
use crate::{Peer, Process, Settings, Shared, Topology, Verdict, Worker, link};

struct Silent;

impl Process for Silent {
    fn wake_workers(&self) {}
    fn wake_monitor(&self) {}
    fn log(&self, _: LogLevel, _: &str) {}
    fn id(&self) -> u32 {
        1
    }
}

pub fn shared(directives: &[(&str, &str)]) -> Arc<Shared> {
    let mut config = Config::default();
    for (name, value) in [("upstream", "host:1")].iter().chain(directives) {
        let words: Vec<Vec<u8>> = value.split(' ').map(|word| word.into()).collect();
        config::directives::find(name.as_bytes()).unwrap().set(&mut config, &words).unwrap();
    }
    Arc::new(Shared::new(Settings::new(&config).unwrap(), 1, Box::new(Silent), 0))
}

/// `CLUSTER NODES` with these servers as the primaries of the three thirds, and with this epoch. Server 4
/// starts without slots, and a server that it replaces becomes its replica.
pub fn nodes(primaries: [u16; 3], epoch: u64) -> String {
    let line = |port: u16| {
        let thirds = primaries.iter().zip(["0-5460", "5461-10922", "10923-16383"]).filter(|(owner, _)| **owner == port);
        let slots: String = thirds.map(|(_, slots)| format!(" {slots}")).collect();
        let role = if slots.is_empty() && port != 4 { "slave id4" } else { "master -" };
        format!("id{port} host:{port}@0,name{port} {role} 0 0 {epoch} connected{slots}\n")
    };
    (1..=4).map(line).collect()
}

/// The commands in `bytes`, each as its words.
pub fn commands(mut bytes: Vec<u8>) -> Vec<String> {
    let (mut found, mut at, mut ranges) = (Vec::new(), 0, Vec::new());
    while let Parsed::Complete { consumed, .. } =
        Parser::new().next(&mut bytes[at..], &RequestLimits::default(), &mut ranges)
    {
        let words: Vec<_> = Args::new(&bytes[at..], &ranges, false).iter().map(String::from_utf8_lossy).collect();
        found.push(words.join(" "));
        at += consumed;
        ranges.clear();
    }
    found
}

#[derive(Default)]
struct Socket {
    /// `None` for a client.
    server: Option<u16>,
    /// What a client has received.
    output: Vec<u8>,
    /// What a server has received and the test has not looked at.
    requests: Vec<String>,
    is_full: bool,
}

pub struct Rig {
    pub shared: Arc<Shared>,
    pub worker: Worker,
    sockets: BTreeMap<usize, Socket>,
    last_token: usize,
    now: u64,
    /// Servers that refuse connections.
    pub down: Vec<u16>,
    /// Servers that leave their greetings to the test.
    pub slow: Vec<u16>,
    /// What the clients that the proxy has disconnected had received.
    last_output: BTreeMap<usize, Vec<u8>>,
}

impl Rig {
    pub fn cluster(directives: &[(&str, &str)]) -> Rig {
        let shared = shared(directives);
        let mut rig = Rig {
            worker: Worker::new(shared.clone(), 0),
            shared,
            sockets: BTreeMap::new(),
            last_token: 0,
            now: 0,
            down: Vec::new(),
            slow: Vec::new(),
            last_output: BTreeMap::new(),
        };
        rig.set_primaries([1, 2, 3]);
        rig
    }

    pub fn set_primaries(&mut self, primaries: [u16; 3]) {
        let nodes: Vec<Node> = nodes(primaries, 1).lines().filter_map(Node::parse).collect();
        self.change_topology(|topology| *topology = Topology::of_cluster(&nodes, "host"));
    }

    /// The cluster reports the server as failed, and it does not answer the monitor.
    pub fn fail(&mut self, server: u16) {
        self.change_topology(|topology| {
            let node = topology.find(&Address::tcp("host", server)).unwrap();
            (topology.nodes[node].is_failed, topology.nodes[node].health) = (true, Health::Silent);
        });
    }

    pub fn change_topology(&mut self, change: impl FnOnce(&mut Topology)) {
        let mut topology = (*self.shared.topology()).clone();
        change(&mut topology);
        self.shared.publish(topology);
        self.worker.woken();
        self.turn();
    }

    pub fn connect(&mut self) -> usize {
        self.accept(Peer { is_local: true, ..Peer::default() })
    }

    pub fn accept(&mut self, peer: Peer) -> usize {
        self.last_token += 1;
        let token = self.last_token;
        self.sockets.insert(token, Socket::default());
        self.worker.accepted(token, peer);
        token
    }

    /// A client that has been admitted, and whose window is still small.
    pub fn client(&mut self) -> usize {
        let token = self.connect();
        self.send(token, &["PING"]);
        assert_eq!(self.replies(token), "+PONG");
        token
    }

    pub fn send(&mut self, client: usize, lines: &[&str]) {
        let bytes: Vec<u8> =
            lines.iter().flat_map(|line| link::request(&line.split(' ').collect::<Vec<_>>())).collect();
        self.feed(client, &bytes);
        self.turn();
    }

    /// Sends requests together with the end of the client's input, as `nc -N` does.
    pub fn pipe(&mut self, client: usize, lines: &[&str]) {
        self.feed(client, (lines.join("\r\n") + "\r\n").as_bytes());
        self.worker.input_ended(client);
        self.turn();
    }

    pub fn feed(&mut self, token: usize, bytes: &[u8]) {
        self.worker.input(token).extend_from_slice(bytes);
        self.worker.received(token);
    }

    /// What the client has received once held replies have left, with `|` for each line end but the last.
    pub fn replies(&mut self, client: usize) -> String {
        self.pass(2);
        let output = self.sockets.get_mut(&client).map(|socket| std::mem::take(&mut socket.output));
        let output = output.or_else(|| self.last_output.remove(&client)).expect("it was connected");
        String::from_utf8(output).unwrap().trim_end().replace("\r\n", "|")
    }

    /// Takes the requests that a server has received on all its connections.
    pub fn requests(&mut self, server: u16) -> Vec<String> {
        self.sockets
            .values_mut()
            .filter(|socket| socket.server == Some(server))
            .flat_map(|socket| std::mem::take(&mut socket.requests))
            .collect()
    }

    /// Asserts what a server has received since the last look, and returns the connection that it came on.
    #[track_caller]
    pub fn expect(&mut self, server: u16, requests: &[&str]) -> usize {
        let link = self.sockets.iter().find(|(_, socket)| socket.server == Some(server) && !socket.requests.is_empty());
        let link = link.map_or(0, |(token, _)| *token);
        assert_eq!(self.requests(server), requests);
        link
    }

    /// Sends a server's replies, with `|` for each line end but the last.
    pub fn answer(&mut self, link: usize, replies: &str) {
        self.feed(link, (replies.replace('|', "\r\n") + "\r\n").as_bytes());
        self.turn();
    }

    #[track_caller]
    pub fn serve(&mut self, server: u16, requests: &[&str], replies: &str) {
        let link = self.expect(server, requests);
        self.answer(link, replies);
    }

    pub fn close(&mut self, token: usize) {
        self.sockets.remove(&token);
        self.worker.closed(token);
        self.turn();
    }

    pub fn is_open(&self, token: usize) -> bool {
        self.sockets.contains_key(&token)
    }

    /// A full socket takes no output.
    pub fn set_full(&mut self, token: usize, is_full: bool) {
        self.sockets.get_mut(&token).unwrap().is_full = is_full;
        self.write(token);
        self.turn();
    }

    pub fn pass(&mut self, ms: u64) {
        let until = self.now + ms;
        while self.now < until {
            self.now = self.worker.deadline().clamp(self.now + 1, until);
            self.worker.set_time(self.now);
            self.turn();
        }
    }

    fn turn(&mut self) {
        loop {
            self.worker.end_of_turn(&mut |address, _| {
                let Address::Tcp { port, .. } = address else { unreachable!() };
                if self.down.contains(port) {
                    return Err("Connection refused".to_owned());
                }
                self.last_token += 1;
                self.sockets.insert(self.last_token, Socket { server: Some(*port), ..Socket::default() });
                Ok(self.last_token)
            });
            let mut touched = Vec::new();
            self.worker.take_touched(&mut touched);
            if touched.is_empty() {
                return;
            }
            touched.into_iter().for_each(|token| self.write(token));
        }
    }

    fn write(&mut self, token: usize) {
        let Some(socket) = self.sockets.get_mut(&token) else { return };
        let bytes = self.worker.output(token).filter(|_| !socket.is_full).map_or_default(|output| output.copy_from(0));
        self.worker.sent(token, bytes.len());
        if !matches!(self.worker.verdict(token), Verdict::Keep | Verdict::EndOutput) {
            self.last_output.insert(token, [&socket.output[..], &bytes].concat());
            self.sockets.remove(&token);
            return self.worker.closed(token);
        }
        let Some(server) = socket.server else { return socket.output.extend(bytes) };
        // Greetings and the proxy's probe are answered here.
        let mut replies = String::new();
        for command in commands(bytes) {
            match &command[..] {
                _ if self.slow.contains(&server) => socket.requests.push(command),
                "CLUSTER MYID" => replies += &format!("$3\r\nid{server}\r\n"),
                "READONLY" | "AUTH app one" => replies += "+OK\r\n",
                "PING" | "RESET" => replies += "+PONG\r\n",
                "HELLO" | "HELLO 3" => replies += "%0\r\n",
                "CLIENT ID" => replies += &format!(":{token}\r\n"),
                _ => socket.requests.push(command),
            }
        }
        if !replies.is_empty() {
            self.feed(token, replies.as_bytes());
        }
    }
}
