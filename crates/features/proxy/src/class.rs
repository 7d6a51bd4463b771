//! How each command is handled, derived from its row in the command table.
//!
//! Keys, flags and the `request_policy` and `response_policy` tips decide. A command is named here only if the proxy
//! implements it, or if it is an exception to the rule that administrative commands are refused.

use command::traits::Traits;
use command::{Flags, Group, Row};

/// How the replies of several nodes become one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Merge {
    /// All must succeed, and the first reply stands for them.
    First,
    /// One success is enough.
    Any,
    Sum,
    Max,
    /// Arrays of 0 and 1, combined element by element.
    And,
    /// The elements of all arrays: in the order of the keys for a split command.
    Concat,
    /// The distinct elements of all arrays.
    Union,
    /// Arrays of names and counts, whose counts are added.
    SumPairs,
    /// One of the replies that are not null.
    Random,
}

/// The three kinds of subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    Channel,
    Pattern,
    ShardChannel,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Sent unchanged to the node of its keys.
    Forward,
    /// Split by slot.
    Split(Merge),
    /// Sent to every primary.
    Primaries(Merge),
    /// Sent to every node, including replicas.
    Nodes(Merge),
    /// `PUBSUB`. In a cluster, subscribers stay on a primary that has become a replica.
    Subscribers(Merge),
    /// A change of the users, for all nodes.
    Users(Merge),
    /// `CONFIG SET`, which is allowed for keyspace notifications only.
    ConfigSet,
    /// Describes one node, so it has no meaning in front of a cluster.
    PerNode,
    Refused,
    Blocking,
    Eval,
    EvalSha,
    Fcall,
    ScriptLoad,
    ScriptFlush,
    /// `SCRIPT KILL` and `FUNCTION KILL`, which must not queue behind the script.
    Kill,
    /// `HIMPORT` keeps state in the connection.
    Stateful,
    Scan,
    /// `HSCAN` and the like.
    ScanKey,
    Wait,
    Multi,
    Exec,
    Discard,
    Watch,
    Unwatch,
    Subscribe(Topic),
    Unsubscribe(Topic),
    Auth,
    Hello,
    Select,
    Reset,
    Quit,
    Ping,
    Echo,
    Role,
    Info,
    Client,
}

impl Class {
    /// Whether the proxy composes this command itself, instead of passing on the client's words.
    pub fn needs_own_name(self) -> bool {
        use Class::*;
        matches!(
            self,
            Auth | Hello | Select | Reset | Ping | Role | Multi | Exec | Scan | Subscribe(_) | Unsubscribe(_)
        )
    }

    /// Whether one node of a cluster would give an incomplete result.
    pub fn needs_all_shards(self) -> bool {
        use Class::*;
        matches!(self, Primaries(_) | Nodes(_) | Subscribers(_) | Users(_) | Scan)
    }
}

/// The class of a row, and whether the command may change something.
#[derive(Clone, Copy, Debug)]
pub struct Handling {
    pub class: Class,
    pub writes: bool,
}

impl Handling {
    pub fn of(row: &Row) -> Handling {
        let class = class(row);
        let is_script = matches!(class, Class::Eval | Class::EvalSha | Class::Fcall);
        let writes = row.flags.intersects(Flags::WRITE.union(Flags::MAY_REPLICATE))
            || (is_script && !row.has(Flags::READONLY))
            || matches!(class, Class::Nodes(Merge::First) | Class::Users(_));
        Handling { class, writes }
    }
}

fn class(row: &Row) -> Class {
    match row.fullname {
        "eval" | "eval_ro" => Class::Eval,
        "evalsha" | "evalsha_ro" => Class::EvalSha,
        "fcall" | "fcall_ro" => Class::Fcall,
        "script|load" => Class::ScriptLoad,
        "script|flush" => Class::ScriptFlush,
        "script|kill" | "function|kill" => Class::Kill,
        "scan" => Class::Scan,
        "wait" | "waitaof" => Class::Wait,
        "multi" => Class::Multi,
        "exec" => Class::Exec,
        "discard" => Class::Discard,
        "watch" => Class::Watch,
        "unwatch" => Class::Unwatch,
        "subscribe" => Class::Subscribe(Topic::Channel),
        "psubscribe" => Class::Subscribe(Topic::Pattern),
        "ssubscribe" => Class::Subscribe(Topic::ShardChannel),
        "unsubscribe" => Class::Unsubscribe(Topic::Channel),
        "punsubscribe" => Class::Unsubscribe(Topic::Pattern),
        "sunsubscribe" => Class::Unsubscribe(Topic::ShardChannel),
        "pubsub|channels" | "pubsub|shardchannels" => Class::Subscribers(Merge::Union),
        "pubsub|numsub" | "pubsub|shardnumsub" => Class::Subscribers(Merge::SumPairs),
        "pubsub|numpat" => Class::Subscribers(Merge::Max),
        "randomkey" => Class::Primaries(Merge::Random),
        "himport|prepare" | "himport|discard" | "himport|discardall" => Class::Stateful,
        "auth" => Class::Auth,
        "hello" => Class::Hello,
        "select" => Class::Select,
        "reset" => Class::Reset,
        "quit" => Class::Quit,
        "ping" => Class::Ping,
        "echo" => Class::Echo,
        "role" => Class::Role,
        "info" => Class::Info,
        "config|get" | "module|list" | "acl|list" | "acl|users" | "acl|getuser" | "acl|dryrun" => Class::Forward,
        "config|info" | "config|unshare" | "acl|roles" | "acl|getrole" | "acl|digest" => Class::Forward,
        "acl|setuser" | "acl|setrole" => Class::Users(Merge::First),
        // With `shared-config`, only the node that is the first to run it still finds the users.
        "acl|deluser" | "acl|delrole" => Class::Users(Merge::Max),
        "acl|log" => Class::PerNode,
        "config|set" => Class::ConfigSet,
        "script|debug" | "config|rewrite" | "config|resetstat" | "config|setlocal" => Class::Refused,
        _ if row.name() == "help" && row.group != Group::Cluster => Class::Forward,
        _ if row.parent() == Some("client") => Class::Client,
        _ if row.group == Group::Cluster => Class::Refused,
        _ if row.has(Flags::BLOCKING) => Class::Blocking,
        _ if row.args.get(1).is_some_and(|arg| arg.name == "cursor") => Class::ScanKey,
        _ if row.is(Traits::SPLITS_BY_SLOT) => Class::Split(Merge::Concat),
        _ => by_tips(row),
    }
}

fn by_tips(row: &Row) -> Class {
    let tip = |prefix: &str| row.tips.iter().find_map(|tip| tip.strip_prefix(prefix));
    let merge = match tip("response_policy:") {
        None => Merge::Concat,
        Some("all_succeeded") => Merge::First,
        Some("one_succeeded") => Merge::Any,
        Some("agg_sum") => Merge::Sum,
        Some("agg_logical_and") => Merge::And,
        Some(_) => return Class::PerNode,
    };
    match tip("request_policy:") {
        Some("multi_shard") => Class::Split(merge),
        Some("all_shards") => Class::Primaries(merge),
        Some("all_nodes") => Class::Nodes(merge),
        Some(_) => Class::PerNode,
        None if row.has(Flags::ADMIN) => Class::Refused,
        None => Class::Forward,
    }
}
