//! What may be run from the page.
//!
//! Unless the console was started with `--write`, only what reads: that is decided here by the table of commands, whatever the page
//! shows. What the table does not know (a module's command, a newer server's) may do anything, so it needs `--write` as well.
//!
//! Each command gets a connection of its own, so those that change a connection are refused always, with a word on what to use.

use command::row::Categories;
use command::{Flags, Lookup, Mode, Registry, Row};
use resp::OwnedArgs;

use crate::destructive::{self, Risk};
use crate::error::Error;

/// Flags of commands that do more than read.
const ACTS: Flags =
    Flags::of(&[Flags::WRITE, Flags::ADMIN, Flags::MAY_REPLICATE, Flags::PUBSUB, Flags::NOSCRIPT, Flags::BLOCKING]);

/// Commands that only tell something, though their flags are those of administration.
const TELL: &[&str] = &[
    "info",
    "lastsave",
    "role",
    "slowlog|get",
    "slowlog|len",
    "commandlog|get",
    "commandlog|len",
    "latency|doctor",
    "latency|graph",
    "latency|histogram",
    "latency|history",
    "latency|latest",
    "client|list",
    "client|info",
    "client|getname",
    "client|id",
    "acl|whoami",
    "acl|cat",
    "pubsub|channels",
    "pubsub|numpat",
    "pubsub|numsub",
    "pubsub|shardchannels",
    "pubsub|shardnumsub",
    "cluster|replicas",
    "cluster|slaves",
    "cluster|count-failure-reports",
    "cluster|getslotmigrations",
    "sentinel|masters",
    "sentinel|primaries",
    "sentinel|master",
    "sentinel|primary",
    "sentinel|replicas",
    "sentinel|slaves",
    "sentinel|sentinels",
    "sentinel|get-master-addr-by-name",
    "sentinel|get-primary-addr-by-name",
    "sentinel|ckquorum",
    "sentinel|myid",
    "sentinel|info-cache",
    "xread",
];

/// Commands that mean something only on a connection that lasts, and whose rows do not show it.
const LASTING: &[&str] = &[
    "monitor",
    "sync",
    "psync",
    "replconf",
    "select",
    "client|reply",
    "client|tracking",
    "client|caching",
    "client|setname",
    "client|setinfo",
    "client|no-evict",
    "client|no-touch",
    "client|capa",
    "client|import-source",
    "asking",
    "readonly",
    "readwrite",
];

pub struct Permit {
    servers: Registry,
    sentinels: Registry,
    may_write: bool,
    /// How the user gets write access.
    pub remedy: &'static str,
}

impl Permit {
    pub fn new(may_write: bool, remedy: &'static str) -> Permit {
        Permit { servers: Registry::new(Mode::Server), sentinels: Registry::new(Mode::Sentinel), may_write, remedy }
    }

    pub fn may_write(&self) -> bool {
        self.may_write
    }

    /// For what the page does without a command of the reader's.
    pub fn insist(&self) -> Result<(), Error> {
        self.may_write.ok_or(Error::ReadOnly(self.remedy))
    }

    /// The row of a command; `None` for one that the table does not have.
    pub fn row(&self, words: &[Vec<u8>]) -> Option<&'static Row> {
        let args = OwnedArgs::from_slices(words);
        let find = |registry: &Registry| match registry.lookup(&args.as_args()) {
            Lookup::Found(id) => Some(registry.row(id)),
            _ => None,
        };
        find(&self.servers).or_else(|| find(&self.sentinels))
    }

    /// Whether a command may run.
    pub fn judge(&self, words: &[Vec<u8>]) -> Result<(), Error> {
        let name = String::from_utf8_lossy(words.first().map_or(b"", Vec::as_slice)).to_uppercase();
        let Some(row) = self.row(words) else {
            return self.may_write.ok_or(Error::NeedsWrite(name, "is not a known read command", self.remedy));
        };
        if is_lasting(row) {
            return Err(if row.fullname == "select" { Error::Select } else { Error::NeedsConnection(name) });
        }
        if self.may_write || reads(row) {
            return Ok(());
        }
        let why = if row.has(Flags::WRITE) {
            "is a write command"
        } else if row.has(Flags::READONLY) {
            "can block the server"
        } else if row.has(Flags::ADMIN) {
            "is an administrative command"
        } else {
            "is not a plain read command"
        };
        let name = row.fullname.replace('|', " ").to_uppercase();
        Err(Error::NeedsWrite(name, why, self.remedy))
    }

    /// What a destructive command does; `None` for a command that needs no confirmation.
    pub fn risk<'a>(&self, words: &'a [Vec<u8>]) -> Option<Risk<'a>> {
        let row = self.row(words);
        if row.is_some_and(reads) { None } else { destructive::risk(row, words) }
    }

    /// Commands with what they do, for the page to propose: name, summary, and whether they may run.
    pub fn all(&self) -> impl Iterator<Item = (&'static Row, bool)> + '_ {
        let rows = self.servers.iter().filter(|(id, _)| !self.servers.is_container(*id));
        let rows = rows.map(|(_, row)| row).filter(|row| !is_lasting(row));
        rows.map(|row| (row, self.may_write || reads(row)))
    }
}

/// Transactions, logins, subscriptions, and the others that change their connection.
fn is_lasting(row: &Row) -> bool {
    let subscribes = row.has(Flags::PUBSUB) && row.has(Flags::NOSCRIPT);
    row.acl().contains(Categories::TRANSACTION)
        || row.has(Flags::NO_AUTH)
        || subscribes
        || LASTING.contains(&row.fullname)
}

/// Whether a command only reads, and is soon done.
fn reads(row: &Row) -> bool {
    TELL.contains(&row.fullname) || !(row.flags.intersects(ACTS) || row.acl().contains(Categories::DANGEROUS))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn judge(permit: &Permit, line: &str) -> Result<(), Error> {
        let words: Vec<Vec<u8>> = line.split(' ').map(|word| word.as_bytes().to_vec()).collect();
        permit.judge(&words)
    }

    #[test]
    fn without_the_word_nothing_is_changed() {
        let permit = Permit::new(false, "");
        for line in [
            "get k",
            "HGETALL h",
            "info",
            "Client List",
            "cluster nodes",
            "scan 0",
            "object encoding k",
            "slowlog get",
            "ping",
            "sentinel masters",
            "zrange z 0 -1",
            "memory usage k",
            "command docs get",
        ] {
            assert!(judge(&permit, line).is_ok(), "{line}");
        }
        for line in [
            "set k v",
            "FLUSHALL",
            "eval x 0",
            "evalsha_ro x 0",
            "config set a b",
            "config get *",
            "keys *",
            "debug sleep 1",
            "client kill x",
            "shutdown",
            "publish a b",
            "fcall f 0",
            "function load x",
            "sort k",
            "getex k",
            "blpop k 0",
            "script flush",
            "module load x",
            "graph.query x",
            "",
            "cluster failover",
            "replicaof no one",
            "acl setuser x",
            "sentinel failover x",
            "sentinel set x y z",
            "sentinel remove x",
            "save",
            "slowlog reset",
        ] {
            assert!(judge(&permit, line).is_err(), "{line}");
        }
    }

    #[test]
    fn no_row_that_writes_is_taken_for_one_that_reads() {
        for (row, may_run) in Permit::new(false, "").all() {
            let acts = row.flags.intersects(Flags::of(&[Flags::WRITE, Flags::MAY_REPLICATE]));
            assert!(!(acts && may_run), "{}", row.fullname);
        }
        let known: Vec<&str> = command::table::rows().map(|row| row.fullname).collect();
        for name in TELL.iter().chain(LASTING) {
            assert!(known.contains(name) || ["sync", "client|tracking", "client|caching"].contains(name), "{name}");
        }
    }

    #[test]
    fn destructive_commands_need_a_confirmation() {
        let permit = Permit::new(true, "");
        let warns = |line: &str| permit.risk(&line.split(' ').map(Vec::from).collect::<Vec<_>>()).is_some();
        for line in [
            "FlushAll async",
            "flushdb",
            "del k",
            "shutdown nosave",
            "config set a b",
            "cluster forget x",
            "acl deluser x",
            "debug reload",
            "function flush",
            "sentinel remove m",
            "ft.dropindex i",
            "getdel k",
            "hdel k f",
            "lpop k",
            "expire k 0",
            "sunionstore k a",
            "set k v get",
            "xadd k maxlen 0 * f v",
            "eval x 0",
            "script flush",
            "function restore x flush",
            "replicaof a 1",
        ] {
            assert!(warns(line), "{line}");
        }
        for line in [
            "get k",
            "keys *",
            "incr k",
            "hset k f v",
            "xadd k * f v",
            "eval_ro x 0",
            "publish a b",
            "info",
            "client list",
            "config get *",
            "slowlog get",
            "sentinel masters",
        ] {
            assert!(!warns(line), "{line}");
        }
    }

    #[test]
    fn with_the_word_all_but_lasting_connections() {
        let permit = Permit::new(true, "");
        assert!(judge(&permit, "set k v").is_ok() && judge(&permit, "graph.query x").is_ok());
        let lasting = "multi exec discard watch unwatch subscribe psubscribe ssubscribe unsubscribe punsubscribe \
            sunsubscribe auth hello quit reset";
        for name in lasting.split(' ') {
            assert_matches!(judge(&permit, name), Err(Error::NeedsConnection(_)), "{name}");
        }
        assert_matches!(judge(&permit, "select 3"), Err(Error::Select));
    }
}
