//! `rubellite proxy` with servers behind it, for running specs through it.

use e2e::{Cluster, Connection, Program, Server, wait};

/// The proxy, and the processes behind it apart from the runner's own server.
pub struct Proxied {
    pub proxy: Server,
    /// Other primaries, or Sentinels.
    _others: Vec<Server>,
    /// A direct connection to each primary.
    pub primaries: Vec<Connection>,
    control: Connection,
}

impl Proxied {
    /// Three primaries. The first is returned too.
    pub fn cluster(program: &Program) -> (Server, Proxied) {
        let words = ["--cluster-enabled", "yes", "--cluster-databases", "16"];
        let mut nodes = Cluster::create((0..3).map(|_| Server::start_program(program, &words)).collect(), 0).nodes;
        let proxy = Server::proxy(&[nodes[0].address()], &["--cross-slot", "split"]);
        let primaries = nodes.iter().map(Server::connect).collect();
        (nodes.remove(0), Proxied { control: proxy.connect(), proxy, _others: nodes, primaries })
    }

    /// The group in which this Sentinel monitors this primary.
    pub fn group(primary: &Server, sentinel: Server) -> Proxied {
        let proxy = Server::proxy(&[sentinel.address()], &[]);
        Proxied { control: proxy.connect(), proxy, _others: vec![sentinel], primaries: vec![primary.connect()] }
    }

    /// How many of the primaries' clients have one of these flags.
    pub fn clients_with(&mut self, flags: &[char]) -> usize {
        let lists: String = self.primaries.iter_mut().map(|primary| primary.run("CLIENT LIST").text()).collect();
        let sentinel_s = |line: &&str| line.contains(" name=sentinel-");
        let words = lists.lines().filter(|line| !sentinel_s(line)).flat_map(str::split_whitespace);
        words.filter(|word| word.strip_prefix("flags=").is_some_and(|set| set.contains(flags))).count()
    }

    /// Ends all clients, and undoes what a chain that was cut short may have left behind.
    pub fn clean_up(&mut self) {
        for primary in &mut self.primaries {
            primary.run("ACL SETUSER default reset on nopass ~* &* +@all");
            for user in primary.run("ACL USERS").items().iter().filter(|user| user.text() != "default") {
                primary.run(&format!("ACL DELUSER {}", user.text()));
            }
        }
        wait::until("the proxy's clients to be gone", || {
            let is_served = !self.control.run("CLIENT KILL SKIPME yes").is_error();
            if !is_served {
                self.control = self.proxy.connect();
            }
            is_served && self.clients_with(&['b', 'P', 't']) == 0
        });
        self.control.run("FUNCTION FLUSH");
        self.control.run("FLUSHALL");
    }
}
