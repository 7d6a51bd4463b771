//! Claims of the compatibility page, checked against real Redis and Valkey servers.

use std::collections::BTreeSet;

use e2e::{Program, Server, wait};

/// Work of many kinds, so that what counts it moves.
fn work(server: &Server) {
    let mut client = server.connect();
    let value = "v".repeat(2000);
    let lines = (0..2000).flat_map(|n| {
        [format!("SET k{n} {value} PX 1"), format!("GET k{n}"), format!("HSET h f{n} v"), "MGET k1 nokey".to_owned()]
    });
    let commands: Vec<Vec<String>> = lines.map(|line| line.split(' ').map(str::to_owned).collect()).collect();
    client.pipeline(&commands).unwrap();
    let library = "#!lua name=work\nredis.register_function('work', function() return 1 end)";
    let scripts =
        [vec!["EVAL", "return 1", "0"], vec!["FUNCTION", "LOAD", "REPLACE", library], vec!["FCALL", "work", "0"]];
    client.pipeline(&scripts).unwrap();
    client.run("NOSUCH");
    client.run("BGREWRITEAOF");
    client.run("BGSAVE");
}

/// Fields of INFO that tell something.
fn alive(server: &Server) -> BTreeSet<String> {
    let page = server.run("INFO everything").text();
    let fields = page.lines().filter_map(|line| line.split_once(':'));
    let tells = |value: &str| !matches!(value, "" | "0" | "0.00" | "0B" | "0.000000" | "0.00%");
    fields.filter(|(_, value)| tells(value)).map(|(name, _)| name.to_owned()).collect()
}

#[test]
fn what_lives_in_the_pages_of_the_peers_lives_in_ours() {
    let (valkey, redis) = (Program::valkey(), Program::redis());
    let start = |program: &Program| Server::start_program(program, &["--appendonly", "yes"]);
    let [theirs, others] = [valkey, redis].map(|program| {
        let server = start(&program);
        work(&server);
        alive(&server)
    });
    let page = include_str!("../../../../../../docs/reference/info.md");
    let list = page.split("<!-- fields that never change -->").nth(1).expect("the list's marks");
    let excused = |name: &String| {
        let here = list.contains(&format!("| `{name}` |"));
        // Another allocator, and what only loadable modules have.
        here || matches!(name.as_str(), "module" | "mem_allocator")
    };
    let expected: Vec<String> = theirs.intersection(&others).filter(|name| !excused(name)).cloned().collect();
    let server = start(&Program::ours());
    let mut seen = BTreeSet::new();
    let dead = std::cell::RefCell::new(Vec::new());
    wait::until(
        || format!("life in {:?}", dead.borrow()),
        || {
            work(&server);
            seen.append(&mut alive(&server));
            *dead.borrow_mut() = expected.iter().filter(|name| !seen.contains(*name)).cloned().collect();
            dead.borrow().is_empty()
        },
    );
}
