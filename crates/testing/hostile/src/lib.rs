//! Fuzz targets: each parser of untrusted input as a function that takes any bytes and panics if an invariant breaks.
//!
//! ```text
//!   fuzz/src/main.rs ───────────► one of TARGETS ◄─ tests/main.rs: the seeds, and some thousand changed copies of them
//!   fuzz/seeds/<name>/ ──────────────────────────────┘
//! ```
//!
//! The fuzzer and the tests call the same functions, and an input that found a bug becomes a seed. A new parser needs a
//! line in [`TARGETS`] and at least one seed.
#![forbid(unsafe_code)]

mod archives;
mod data;
mod files;
mod manager;
mod scripts;
mod sentinels;
mod server;
mod site_link;
mod site_page;
mod texts;
mod wire;

/// A reader under trial.
pub struct Target {
    /// Its directory in `fuzz/seeds`, and the value of `FUZZ_TARGET`.
    pub name: &'static str,
    /// Takes any bytes.
    pub run: fn(&[u8]),
}

/// All of them.
pub const TARGETS: &[Target] = &[
    Target { name: "acl_file", run: texts::acl_file },
    Target { name: "aof_frames", run: files::aof_frames },
    Target { name: "aof_manifest", run: files::aof_manifest },
    Target { name: "aof_scan", run: files::aof_scan },
    Target { name: "archive", run: archives::archive },
    Target { name: "bus", run: wire::bus },
    Target { name: "certificate", run: tls::hostile::certificate },
    Target { name: "check_aof", run: files::check_aof },
    Target { name: "check_rdb", run: files::check_rdb },
    Target { name: "ciphers", run: tls::hostile::ciphers },
    Target { name: "client_hello", run: wire::client_hello },
    Target { name: "cluster_layout", run: manager::layout },
    Target { name: "cluster_nodes", run: manager::cluster_nodes },
    Target { name: "commands", run: data::commands },
    Target { name: "compressed_stream", run: wire::compressed_stream },
    Target { name: "config_file", run: texts::config_file },
    Target { name: "console", run: console::hostile::read },
    Target { name: "console_value", run: console::hostile::value },
    Target { name: "debugger", run: server::debugger },
    Target { name: "eval", run: scripts::eval },
    Target { name: "fanout", run: cluster_driver::fanout::hostile::messages },
    Target { name: "filter_chunks", run: data::filter_chunks },
    Target { name: "glob", run: data::glob },
    Target { name: "group_report", run: texts::group_report },
    Target { name: "group_state", run: texts::group_state },
    Target { name: "http", run: console::hostile::request },
    Target { name: "hyperloglog", run: data::hyperloglog },
    Target { name: "json_path", run: json::hostile::path },
    Target { name: "json_stored", run: json::hostile::stored },
    Target { name: "json_text", run: json::hostile::text },
    Target { name: "library", run: scripts::library },
    Target { name: "lua", run: scripts::lua },
    Target { name: "lua_json", run: scripts::lua_json },
    Target { name: "lua_msgpack", run: scripts::lua_msgpack },
    Target { name: "lua_pattern", run: scripts::lua_pattern },
    Target { name: "lua_struct", run: scripts::lua_struct },
    Target { name: "nodes_conf", run: texts::nodes_conf },
    Target { name: "plaintext", run: texts::plaintext },
    Target { name: "plan", run: manager::plan },
    Target { name: "primary", run: wire::primary },
    Target { name: "private_key", run: tls::hostile::key },
    Target { name: "rdb", run: files::rdb },
    Target { name: "recovery_log", run: files::recovery_log },
    Target { name: "regex", run: data::regex },
    Target { name: "relay_header", run: texts::relay_header },
    Target { name: "reply", run: wire::reply },
    Target { name: "reply_frames", run: wire::reply_frames },
    Target { name: "screen", run: wire::screen },
    Target { name: "script_text", run: wire::script_text },
    Target { name: "request", run: wire::request },
    Target { name: "restore", run: files::restore },
    Target { name: "restored", run: data::restored },
    Target { name: "roster", run: texts::roster },
    Target { name: "search_definition", run: search::engine::hostile::definition },
    Target { name: "search_expression", run: search::engine::hostile::expression },
    Target { name: "search_part", run: search::engine::hostile::part },
    Target { name: "search_query", run: search::engine::hostile::query },
    Target { name: "search_spelling", run: search::engine::vocabulary::hostile::spelling },
    Target { name: "search_stemmer", run: search::engine::hostile::stemmer },
    Target { name: "sentinel", run: sentinels::sentinel },
    Target { name: "sentinel_conf", run: sentinels::sentinel_conf },
    Target { name: "series_payload", run: data::series_payload },
    Target { name: "series_query", run: data::series_query },
    Target { name: "server", run: server::clients },
    Target { name: "shared_baseline", run: texts::shared_baseline },
    Target { name: "shared_config", run: texts::shared_config },
    Target { name: "site_merge", run: server::site_merge },
    Target { name: "site_page", run: site_page::site_page },
    Target { name: "site_round", run: server::site_round },
    Target { name: "site_reply", run: site_link::replies },
    Target { name: "vector_filter", run: data::vector_filter },
];

/// Runs the target of this name.
pub fn run(name: &str, bytes: &[u8]) {
    families::install();
    let target = TARGETS.iter().find(|target| target.name == name);
    (target.unwrap_or_else(|| panic!("no target is called {name}")).run)(bytes);
}

/// The first line without its end, and what follows it.
fn first_line(bytes: &[u8]) -> (&[u8], &[u8]) {
    bytes.iter().position(|byte| *byte == b'\n').map_or((bytes, &[]), |end| (&bytes[..end], &bytes[end + 1..]))
}

/// The words of each line whose quotes are closed.
fn lines_of_words(text: &[u8]) -> impl Iterator<Item = Vec<Vec<u8>>> {
    text.split(|byte| *byte == b'\n').filter_map(|line| resp::inline::split_owned(line).ok())
}

/// What a client reads of an answer, which must be one reply, no more and no less.
fn one_reply(reply: resp::Reply) -> resp::Value {
    let bytes = reply.bytes.into_vec();
    match resp::Decoder::new(resp::value::Limits { depth: 2000, ..Default::default() }).decode(&bytes) {
        Ok((used, Some(value))) if used == bytes.len() => value,
        other => panic!("{other:?} of {}", bytes.escape_ascii()),
    }
}
