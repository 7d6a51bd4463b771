//! DEBUG OBJECT, LISTPACK, QUICKLIST, HTSTATS, HTSTATS-KEY, COMPRESS-VALUES: how a value and a table are laid out.

use keyspace::{DbIndex, Lookup, OnExpired, View};
use rdb::Version;
use rdb::encode::Form;
use resp::error;
use structures::entry::Payload;
use structures::number;
use structures::quicklist::NodeView;
use value::Value;
use value::list::ListStorage;

use super::{Sub, sub};
use crate::commands::{Call, Done};

pub(super) const SUBS: &[Sub] = &[
    sub("object", "<key> [FAST]", "Show low-level information about a key's value.", (3, 4), true, object),
    sub("listpack", "<key>", "Write the listpack of a value to the log.", (3, 3), true, listpack),
    sub("quicklist", "<key> [<0|1>]", "Write the nodes of a list to the log.", (3, 4), true, quicklist),
    sub("htstats", "<db> [FULL]", "Show hash table statistics of a database.", (3, 4), true, htstats),
    sub("htstats-key", "<key> [FULL]", "Show hash table statistics of a value.", (3, 4), true, htstats_key),
    sub(
        "compress-values",
        "",
        "Compress all strings now, even those that gain nothing.",
        (2, 2),
        false,
        compress_values,
    ),
];

/// A type byte before and a seal behind stand around a value that is dumped alone.
const DUMP_OVERHEAD: usize = 11;

/// Looks at a key, also at one whose time has come.
fn with_key<R>(call: &mut Call<'_, '_>, f: impl FnOnce(View<'_>) -> R) -> Result<R, error::Error> {
    let key = call.executor.server.engine.map.key(call.args.at(2));
    let mut space = call.executor.lease.space(call.client.db);
    space.on_expired = OnExpired::Obey;
    space.lookup = Lookup::Peek;
    space.peek(&key).map(f).ok_or(error::common::NO_SUCH_KEY)
}

fn compress_values(call: &mut Call<'_, '_>) -> Done {
    let count = call.executor.lease.all_shards().map(|shard| shard.compress_all()).sum();
    call.client.out.length(count);
    Ok(())
}

fn object(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    let fast = call.args.get(3).is_some_and(|word| word.eq_ignore_ascii_case(b"fast"));
    let now = call.executor.lease.now();
    let clock = call.executor.server.engine.access_clock(now);
    let limits = control.env.limits;
    let compress = control.config.snapshot.rdbcompression.is_on();
    let text = with_key(call, |view| {
        let mut text = format!("Value at:{:p} refcount:1 encoding:{}", view.address(), view.encoding());
        if !fast {
            let mut dumped = Vec::new();
            let form = Form { version: Version::NEWEST, compress };
            // The newest version can hold every value.
            let written = rdb::dump::write(form, &mut dumped, view.payload());
            let length = if written.is_ok() { dumped.len() - DUMP_OVERHEAD } else { 0 };
            text += &format!(" serializedlength:{length}");
        }
        let access = view.access();
        if clock.lfu {
            text += &format!(" lfu_freq:{} lfu_access_time_minutes:{}", clock.frequency(access), access >> 8);
        } else {
            text += &format!(" lru:{access} lru_seconds_idle:{}", clock.idle_seconds(access));
        }
        if let Payload::Value(Value::List(list)) = view.payload()
            && let ListStorage::Quicklist(quicklist) = list.storage()
        {
            let nodes = quicklist.node_count();
            text += &format!(
                " ql_nodes:{nodes} ql_avg_node:{:.2} ql_listpack_max:{} ql_compressed:{}",
                quicklist.len() as f64 / nodes as f64,
                limits.list_listpack_size,
                u8::from(limits.list_compress_depth != 0),
            );
            if !fast {
                let size: usize = quicklist.nodes().map(uncompressed).sum();
                text += &format!(" ql_uncompressed_size:{size}");
            }
        }
        text
    })?;
    call.client.out.status(&text);
    Ok(())
}

/// The bytes of a node when it is not compressed.
fn uncompressed(node: NodeView<'_>) -> usize {
    match node {
        NodeView::Packed(pack) => pack.byte_len(),
        NodeView::Plain(bytes) => bytes.len(),
        NodeView::Lzf { len, .. } => len,
    }
}

/// Writes lines to the log.
fn print(call: &Call<'_, '_>, lines: &[String]) {
    lines.iter().for_each(|line| call.executor.server.host.log(node::server::LogLevel::Warning, line));
}

fn listpack(call: &mut Call<'_, '_>) -> Done {
    let lines = with_key(call, |view| {
        let pack = match view.payload() {
            Payload::Value(value) => value.listpack(),
            _ => None,
        };
        pack.map(|pack| {
            let head = format!("{{total bytes {}}} {{num entries {}}}", pack.byte_len(), pack.len());
            let elements = pack.iter().map(|item| item.text().escape_ascii().to_string());
            std::iter::once(head).chain(elements).collect::<Vec<_>>()
        })
    })?;
    let lines = lines.ok_or(error::debug::NOT_LISTPACK)?;
    print(call, &lines);
    call.client.out.status("Listpack structure written to the log");
    Ok(())
}

fn quicklist(call: &mut Call<'_, '_>) -> Done {
    let lines = with_key(call, |view| match view.payload() {
        Payload::Value(Value::List(list)) => match list.storage() {
            ListStorage::Quicklist(list) => {
                let nodes = list.nodes().map(|node| format!("{{node: {} bytes}}", uncompressed(node)));
                let head = format!("{{count: {}}} {{nodes: {}}}", list.len(), list.node_count());
                Some(std::iter::once(head).chain(nodes).collect::<Vec<_>>())
            }
            ListStorage::Listpack(_) => None,
        },
        _ => None,
    })?;
    let lines = lines.ok_or(error::debug::NOT_QUICKLIST)?;
    print(call, &lines);
    call.client.out.status("Quicklist structure written to the log");
    Ok(())
}

/// The numbers of all tables of a database together. There is one table for each shard, and none for expiries alone.
fn htstats(call: &mut Call<'_, '_>) -> Done {
    let db = number::parse_i64(call.args.at(2)).ok_or(error::common::NOT_INTEGER)?;
    if !(0..i64::from(call.executor.control().env.databases)).contains(&db) {
        return Err(error::debug::DATABASE);
    }
    let db = DbIndex(db as u16);
    let (mut keys, mut expires, mut bytes) = (0, 0, 0);
    for shard in call.executor.lease.all_shards() {
        keys += shard.db(db).len();
        expires += shard.db(db).expires();
        bytes += shard.db(db).overhead();
    }
    let text = format!(
        "[Dictionary HT]\nHash table 0 stats (main hash table):\n table size: {}\n number of elements: {keys}\n bytes: \
         {bytes}\n[Expires HT]\nHash table 0 stats (main hash table):\n number of elements: {expires}\n",
        // Slots of eight bytes, as the peers count them.
        bytes / size_of::<usize>(),
    );
    call.client.out.verbatim(b"txt", text.as_bytes());
    Ok(())
}

fn htstats_key(call: &mut Call<'_, '_>) -> Done {
    let text = with_key(call, |view| match view.payload() {
        Payload::Value(value) if matches!(value.encoding(), "hashtable" | "skiplist") => {
            let elements = value.len();
            let bytes = value.memory();
            Some(format!(
                "Hash table 0 stats (main hash table):\n number of elements: {elements}\n bytes: {bytes}\n rehashing \
                 index: -1\n"
            ))
        }
        _ => None,
    })?;
    let text = text.ok_or(error::debug::NOT_HASHTABLE)?;
    call.client.out.verbatim(b"txt", text.as_bytes());
    Ok(())
}
