//! Search indexes in a running server. The query language is tested in crate `search`.

mod cluster;
mod definitions;
mod guarantees;
mod model;
mod suggestions;
mod text;
mod ttl;

use std::thread;

use e2e::{Connection, Reply, Server};

const OPTIONS: &[&str] =
    &["--repl-diskless-sync-delay", "0", "--threads", "2", "--search-timeout", "0", "--search-build-wait", "60000"];
const CREATE: &str =
    "FT.CREATE i PREFIX 1 d: SCHEMA text TEXT tag TAG n NUMERIC v VECTOR HNSW 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2";

/// `None` if the server under test is not Rubellite.
fn start(arguments: &[&str]) -> Option<Server> {
    e2e::rubellite_only!("search");
    Some(Server::start(&[OPTIONS, arguments].concat()))
}

#[track_caller]
fn ok(server: &Server, line: &str) {
    server.connect().expect(line, "OK");
}

#[track_caller]
fn fails(client: &mut Connection, line: &str, text: &str) {
    let reply = client.run(line);
    assert!(reply.is_error() && reply.to_string().contains(text), "{line}: {reply}");
}

/// Writes the documents `d:0` and so on.
fn fill(server: &Server, count: usize) {
    let line = |n| format!("HSET d:{n} text word{n} tag t{} n {n}", n % 3);
    let commands: Vec<Vec<String>> = Vec::from_fn(count, |n| line(n).split(' ').map(String::from).collect());
    assert!(!server.connect().pipeline(&commands).unwrap().iter().any(Reply::is_error));
}

#[track_caller]
fn count(server: &Server, index: &str, query: &str) -> i64 {
    server.run(&format!("FT.SEARCH {index} '{query}' LIMIT 0 0")).items()[0].integer()
}

/// A value in a flat list of names and values.
fn field<'r>(pairs: &'r Reply, name: &str) -> Option<&'r Reply> {
    pairs.items().chunks(2).find(|pair| pair[0].text() == name).map(|pair| &pair[1])
}

/// Repeats `load` for as long as `work` runs.
fn during(work: impl FnOnce() + Send, mut load: impl FnMut()) {
    thread::scope(|scope| {
        let worker = scope.spawn(work);
        while !worker.is_finished() {
            load();
        }
    });
}
