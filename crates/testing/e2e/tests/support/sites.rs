//! Active-active sites of one server each, whose links can be cut.

use std::net::TcpListener;

use e2e::{Program, Server, dataset, wait};

pub struct Sites {
    pub servers: Vec<Server>,
    /// Answers nobody. A link is cut by pointing it here.
    nowhere: TcpListener,
}

impl Sites {
    /// Sites named `s0`, `s1` and so on, with their links up. `None` if the server under test is not Rubellite.
    pub fn start(count: usize, arguments: &[&str]) -> Option<Sites> {
        let mut sites = Sites::prepare(count, arguments)?;
        sites.servers.iter_mut().for_each(Server::boot);
        sites.sync();
        Some(sites)
    }

    /// The same without the processes.
    pub fn prepare(count: usize, arguments: &[&str]) -> Option<Sites> {
        e2e::rubellite_only!("active-active replication");
        let servers = (0..count).map(|_| Server::prepare(&Program::ours(), arguments)).collect();
        let mut sites = Sites { servers, nowhere: TcpListener::bind("127.0.0.1:0").unwrap() };
        for at in 0..count {
            let peers = sites.peers(at, |_| false);
            sites.servers[at].add_arguments(&["--site-name", &format!("s{at}"), "--site-peers", &peers]);
        }
        Some(sites)
    }

    fn peers(&self, of: usize, is_cut: impl Fn(usize) -> bool) -> String {
        let port =
            |at: usize| if is_cut(at) { self.nowhere.local_addr().unwrap().port() } else { self.servers[at].port() };
        let peers = (0..self.servers.len()).filter(|at| *at != of).map(|at| format!("s{at}=127.0.0.1:{}", port(at)));
        peers.collect::<Vec<_>>().join(" ")
    }

    /// Cuts the links from one site to those for which `is_cut` holds, and heals the others.
    pub fn route(&self, from: usize, is_cut: impl Fn(usize) -> bool) {
        let server = &self.servers[from];
        server.connect().expect(&format!("CONFIG SET site-peers \"{}\"", self.peers(from, &is_cut)), "OK");
        for to in (0..self.servers.len()).filter(|to| *to != from && is_cut(*to)) {
            wait::until("a cut link", || server.info(&format!("site_peer_s{to}")).starts_with("link=down"));
        }
    }

    pub fn cut(&self) {
        (0..self.servers.len()).for_each(|from| self.route(from, |_| true));
    }

    pub fn heal(&self) {
        (0..self.servers.len()).for_each(|from| self.route(from, |_| false));
        self.sync();
    }

    /// Waits until every site has everything, and checks that they are equal.
    pub fn sync(&self) {
        // The second round delivers what the merges of the first have cancelled.
        for server in self.servers.iter().chain(&self.servers) {
            assert_eq!(server.run("SITE WAIT 0").integer(), self.servers.len() as i64 - 1);
        }
        self.servers[1..].iter().for_each(|other| dataset::assert_equal(&self.servers[0], other));
    }

    /// Waits until nothing is left in the change lists.
    pub fn settle(&self) {
        wait::until("settled sites", || self.servers.iter().all(|server| server.info("site_unsettled") == "0"));
    }
}

pub const INCREMENTS: [&str; 3] = ["INCR visits", "HINCRBYFLOAT totals sum 0.5", "ZINCRBY ranks 2 a"];

/// Increments a counter of each type. A site that has restarted answers `LOADING` until it has caught up.
pub fn increment(server: &Server) {
    for line in INCREMENTS {
        wait::until("a site that serves", || !server.run(line).is_error());
    }
}

/// The text of a reply; the items of an array are joined by spaces.
pub fn words(server: &Server, line: &str) -> String {
    match server.run(line) {
        e2e::Reply::Array(items) => items.iter().map(|item| item.text()).collect::<Vec<_>>().join(" "),
        e2e::Reply::Integer(number) => number.to_string(),
        reply => reply.text(),
    }
}

/// Runs `set_ttls`, which sets TTLs of 50 ms at `server`, and waits until a write at another site counts as later.
///
/// A command that takes longer than its TTL gets a stamp after its own deadline. Sites take that for clock skew, and
/// allow a second for it.
pub fn pass_deadlines(server: &Server, set_ttls: impl FnOnce()) {
    let now_ms = || {
        let time = server.run("TIME");
        let [seconds, micros] = [0, 1].map(|at| time.items()[at].text().parse::<i64>().unwrap());
        seconds * 1000 + micros / 1000
    };
    let start = now_ms();
    set_ttls();
    let end = now_ms();
    let passed = end + if end - start < 50 { 50 } else { 1000 };
    wait::until("the deadlines", || now_ms() > passed);
}

/// The number of splices in a server's AOF.
pub fn splices(server: &Server) -> usize {
    let files = std::fs::read_dir(server.file("appendonlydir")).unwrap();
    let bytes = Vec::from_iter(files.flat_map(|file| std::fs::read(file.unwrap().path()).unwrap_or_default()));
    memchr::memmem::find_iter(&bytes, b"site-splice").count()
}
