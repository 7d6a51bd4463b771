//! INFO: one file for each section.
//!
//! A section writes `name:value` lines into a [`Page`]. Fields and their order are Valkey 9.1's, since tools look for them
//! by name: what we do not have is told as zero (`absent.rs`), and what only we have stands at the end of its section. Values come from
//! counters that are summed when read, from info of clients, and from what machines tell of themselves; no section takes
//! a lock of the keyspace or waits for another thread.
//!
//! | asked for | shown |
//! |---|---|
//! | nothing, `default` | what is marked default below |
//! | `all` | all but what is only shown by name |
//! | `everything` | the same, and what modules would add |
//! | names | those, in the order of the table |

pub mod absent;
mod archive;
mod arguments;
mod clients;
pub(crate) mod cluster;
mod commandstats;
mod cpu;
mod debug;
mod durability;
mod errorstats;
pub mod fields;
mod group;
mod keyspace;
mod latencystats;
mod memory;
pub mod metrics;
mod modules;
mod persistence;
mod replication;
pub mod report;
mod search;
mod sentinel;
mod server;
mod shown;
mod sites;
mod stats;
mod tls;

use std::fmt::Write;
use std::sync::Arc;

use node::control::Control;
use node::run::Executor;
use node::server::Server;
use resp::args::Args;

pub use self::arguments::Arguments;
use self::shown::Shown as Value;

/// When a section is shown.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shown {
    Default,
    All,
    ByName,
}

/// What a Sentinel shows, whatever it is asked for.
const OF_A_SENTINEL: [&str; 5] = ["server", "clients", "stats", "cpu", "sentinel"];

struct Section {
    name: &'static str,
    title: &'static str,
    shown: Shown,
    write: fn(&mut Page<'_>),
}

const SECTIONS: &[Section] = &[
    Section { name: "server", title: "Server", shown: Shown::Default, write: server::write },
    Section { name: "tls", title: "TLS", shown: Shown::All, write: tls::write },
    Section { name: "clients", title: "Clients", shown: Shown::Default, write: clients::write },
    Section { name: "memory", title: "Memory", shown: Shown::Default, write: memory::write },
    Section { name: "persistence", title: "Persistence", shown: Shown::Default, write: persistence::write },
    Section { name: "stats", title: "Stats", shown: Shown::Default, write: stats::write },
    Section { name: "replication", title: "Replication", shown: Shown::Default, write: replication::write },
    Section { name: "cpu", title: "CPU", shown: Shown::Default, write: cpu::write },
    Section { name: "modules", title: "Modules", shown: Shown::Default, write: modules::write },
    Section { name: "commandstats", title: "Commandstats", shown: Shown::All, write: commandstats::write },
    Section { name: "errorstats", title: "Errorstats", shown: Shown::Default, write: errorstats::write },
    Section { name: "latencystats", title: "Latencystats", shown: Shown::All, write: latencystats::write },
    Section { name: "cluster", title: "Cluster", shown: Shown::Default, write: cluster::write },
    Section { name: "aside", title: "Aside", shown: Shown::Default, write: cluster::write_aside },
    Section { name: "durability", title: "Durability", shown: Shown::Default, write: durability::write },
    Section { name: "group", title: "Group", shown: Shown::Default, write: group::write },
    Section { name: "archive", title: "Archive", shown: Shown::Default, write: archive::write },
    Section { name: "sites", title: "Sites", shown: Shown::Default, write: sites::write },
    Section { name: "search", title: "Search", shown: Shown::Default, write: search::write },
    Section { name: "keyspace", title: "Keyspace", shown: Shown::Default, write: keyspace::write },
    Section { name: "sentinel", title: "Sentinel", shown: Shown::Default, write: sentinel::write },
    Section { name: "debug", title: "Debug", shown: Shown::ByName, write: debug::write },
];

/// The text under way, and where its facts come from.
pub struct Page<'a> {
    /// The server.
    pub server: &'a Server,
    /// The control value of this moment.
    pub control: Arc<Control>,
    /// A Sentinel asks.
    is_for_sentinel: bool,
    text: String,
}

impl Page<'_> {
    /// Adds a line.
    pub fn field(&mut self, name: &str, value: impl Value) {
        self.text.push_str(name);
        self.text.push(':');
        value.add_to(&mut self.text);
        self.text.push_str("\r\n");
    }

    /// Adds a number of bytes, as a number and for people.
    pub fn bytes(&mut self, name: &str, bytes: u64) {
        self.field(name, bytes);
        self.text.push_str(name);
        self.field("_human", structures::number::human_bytes(bytes));
    }

    /// Adds one or zero.
    pub fn flag(&mut self, name: &str, on: bool) {
        self.field(name, u8::from(on));
    }
}

/// The page for the sections that `names` (the arguments behind INFO) ask for.
pub fn page(executor: &mut Executor<'_>, client: &session::ClientInfo, names: Args<'_>) -> String {
    executor.lease.publish_counts();
    let (server, last) = (executor.server, names.iter().next_back().unwrap_or_default());
    server.watched.note_info(client, last);
    server.features.get::<::group::driver::Group>().inspect(|group| group.note_info(&*server.host, last));
    let asked = |section: &Section| {
        names.is_empty() && section.shown == Shown::Default
            || names.iter().any(|name| match name.to_ascii_lowercase().as_slice() {
                b"default" => section.shown == Shown::Default,
                b"all" | b"everything" => section.shown != Shown::ByName,
                name => name == section.name.as_bytes(),
            })
    };
    // Small at first: what the page takes is part of the memory that it tells.
    let is_for_sentinel = node::watched::is_sentinel(client) || client.is(session::Flag::SentHello);
    let mut page = Page { server, control: executor.control(), is_for_sentinel, text: String::new() };
    for section in SECTIONS.iter().filter(|section| asked(section) && is_there(page.server, section)) {
        if !page.text.is_empty() {
            page.text.push_str("\r\n");
        }
        page.text.push_str("# ");
        page.text.push_str(section.title);
        page.text.push_str("\r\n");
        (section.write)(&mut page);
    }
    page.text
}

fn is_there(server: &Server, section: &Section) -> bool {
    match section.name {
        "group" => group::is_there(server),
        name if server.is_sentinel() => OF_A_SENTINEL.contains(&name),
        "sentinel" => false,
        "archive" => server.features.get::<::archive::driver::Archive>().is_some(),
        "aside" => server.cluster.is_some(),
        "sites" => site::driver::site(&server.features).is_some(),
        _ => true,
    }
}

/// The whole page, for a crash report.
pub fn everything(server: &Server) -> String {
    let control = Arc::new(Control::clone(&server.control.load()));
    let mut page = Page { server, control, is_for_sentinel: false, text: String::new() };
    for section in SECTIONS.iter().filter(|section| is_there(server, section)) {
        let _ = write!(page.text, "# {}\r\n", section.title);
        (section.write)(&mut page);
    }
    page.text
}

#[cfg(test)]
mod tests {
    use crate::testing::{Node, START_MS};

    fn value(text: &str, name: &str) -> String {
        let prefix = format!("{name}:");
        let line = text.split("\r\n").find(|line| line.starts_with(&prefix));
        line.unwrap_or_else(|| panic!("{name} in {text}"))[prefix.len()..].to_owned()
    }

    #[test]
    fn sections_are_shown_as_asked_for() {
        let mut node = Node::start("");
        let a = node.connect();
        let titles =
            |text: String| text.split("\r\n").filter_map(|line| line.strip_prefix("# ")).collect::<Vec<_>>().join(" ");
        assert_eq!(
            titles(node.say(a, "INFO")),
            "Server Clients Memory Persistence Stats Replication CPU Modules Errorstats Cluster Durability Search Keyspace"
        );
        assert_eq!(titles(node.say(a, "INFO default")), titles(node.say(a, "INFO")));
        assert_eq!(titles(node.say(a, "INFO cpu CLIENTS")), "Clients CPU");
        assert_eq!(titles(node.say(a, "INFO nope")), "");
        assert!(titles(node.say(a, "INFO everything")).contains("Commandstats"));
        assert!(!titles(node.say(a, "INFO all")).contains("Debug"));
        assert!(node.say(a, "INFO server").contains(&format!(
            "\r\nredis_version:{}\r\nserver_name:rubellite\r\n",
            platform::product::COMPATIBLE_VERSION
        )));
    }

    #[test]
    fn commands_and_errors_are_counted() {
        let mut node = Node::with_threads("", 2, 2);
        let a = node.connect();
        let b = node.connect_to(1, "127.0.0.1:7000");
        for who in [a, b] {
            node.say(who, "GET k");
            node.say(who, "GET");
            node.say(who, "LPUSH");
        }
        node.say(a, "nope");
        let text = node.say(a, "INFO commandstats errorstats stats");
        assert_eq!(value(&text, "cmdstat_get"), "calls=2,usec=0,usec_per_call=0.00,rejected_calls=2,failed_calls=0");
        assert_eq!(value(&text, "errorstat_ERR"), "count=5");
        assert_eq!(value(&text, "total_error_replies"), "5");
        assert_eq!(value(&text, "keyspace_misses"), "2");
        node.say(a, "CONFIG RESETSTAT");
        let text = node.say(a, "INFO commandstats errorstats stats");
        assert!(!text.contains("cmdstat_get") && !text.contains("errorstat_"));
    }

    #[test]
    fn clients_are_counted_by_what_they_do() {
        let mut node = Node::start("");
        let (a, b, c) = (node.connect(), node.connect(), node.connect());
        node.say(b, "WATCH x y");
        node.say(c, "BLPOP l m l 5");
        let text = node.say(a, "INFO clients");
        for (name, expect) in [
            ("connected_clients", "3"),
            ("blocked_clients", "1"),
            ("watching_clients", "1"),
            ("total_watched_keys", "2"),
            ("total_blocking_keys", "2"),
            ("clients_in_timeout_table", "1"),
            ("paused_reason", "none"),
        ] {
            assert_eq!(value(&text, name), expect, "{name}");
        }
        node.say(a, "CLIENT PAUSE 500 WRITE");
        let text = node.say(a, "INFO clients");
        assert_eq!(value(&text, "paused_reason"), "client_pause");
        assert_eq!(value(&text, "paused_actions"), "write");
        assert_eq!(value(&text, "paused_timeout_milliseconds"), "500");
    }

    #[test]
    fn keys_are_counted_without_their_locks() {
        let mut node = Node::with_threads("", 2, 8);
        let a = node.connect();
        assert_eq!(node.say(a, "INFO keyspace"), "$12\r\n# Keyspace\r\n\r\n");
        for n in 0..20 {
            node.say(a, &format!("SET k{n} v"));
        }
        assert_eq!(node.say(a, "DBSIZE"), ":20\r\n");
        node.say(a, "DEL k7");
        assert_eq!(node.say(a, "DBSIZE"), ":19\r\n");
        assert!(node.say(a, "INFO keyspace").contains("db0:keys=19,expires=0,avg_ttl=0"));
        assert_eq!(node.say(a, "MULTI"), "+OK\r\n");
        node.send(a, b"SET x 1\r\nDBSIZE\r\nEXEC\r\n");
        assert_eq!(node.heard(a), "+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:20\r\n");
        assert_eq!(node.say(a, "TIME"), format!("*2\r\n$10\r\n{}\r\n$1\r\n0\r\n", START_MS / 1000));
    }
}
