//! Vector sets exchanged with real Redis and Valkey servers.

use e2e::{Program, Reply, Server, wait};

use crate::support::vectors::{KEYS, fill, follow};

/// What both products tell of the sets, whatever their graphs are.
#[derive(Debug)]
struct Picture(Vec<(String, Vec<f32>)>);

impl Picture {
    fn of(server: &Server) -> Picture {
        let mut client = server.connect();
        let mut all = Vec::new();
        for key in KEYS {
            let mut names: Vec<String> = match client.run(&format!("VRANDMEMBER {key} 1000")) {
                Reply::Array(names) => names.iter().map(Reply::text).collect(),
                other => panic!("{key}: {other}"),
            };
            names.sort_unstable();
            all.push((format!("{key} {}", client.run(&format!("VDIM {key}"))), Vec::new()));
            for name in names {
                let known = client.run(&format!("VGETATTR {key} {name}"));
                let Reply::Array(parts) = client.run(&format!("VEMB {key} {name}")) else { panic!("{key} has {name}") };
                all.push((
                    format!("{key} {name} {known}"),
                    parts.iter().map(|part| part.text().parse().unwrap()).collect(),
                ));
            }
        }
        Picture(all)
    }

    /// Whether the other has the same elements, with the same vectors but for a rounding.
    fn is_that_of(&self, other: &Server) -> bool {
        let Picture(others) = Picture::of(other);
        let alike = |a: &[f32], b: &[f32]| {
            let longest = a.iter().fold(0.1, |most: f32, part| most.max(part.abs()));
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| (a - b).abs() <= longest / 100.0)
        };
        self.0.len() == others.len() && self.0.iter().zip(&others).all(|(a, b)| a.0 == b.0 && alike(&a.1, &b.1))
    }
}

/// Searches find what a look at all finds.
fn check_searches(server: &Server) {
    for key in KEYS {
        for wanted in ["1 2 3", "-5 0 1"] {
            let count = |how: &str| {
                server.run(&format!("VSIM {key} VALUES 3 {wanted} COUNT 1000 {how}")).to_string().lines().count()
            };
            assert_eq!(count(""), count("TRUTH"), "{key}");
        }
    }
}

/// The other program, started from the snapshot of the first.
fn started_from(source: &Server, other: &Program) -> Server {
    assert_eq!(source.run("SAVE").to_string(), "OK");
    let mut target = Server::prepare(other, &[]);
    std::fs::copy(source.file("dump.rdb"), target.file("dump.rdb")).unwrap();
    target.boot();
    target
}

#[test]
fn files_go_to_redis_and_back() {
    let redis = Program::redis();
    let first = Server::start_program(&redis, &[]);
    fill(&first, 0, 60);
    let second = started_from(&first, &Program::ours());
    assert!(Picture::of(&first).is_that_of(&second), "{:?}", Picture::of(&second));
    check_searches(&second);
    fill(&second, 60, 90);
    let third = started_from(&second, &redis);
    assert!(Picture::of(&second).is_that_of(&third), "{:?}", Picture::of(&third));
    check_searches(&third);
    fill(&third, 90, 100);
}

#[test]
fn redis_follows_us_and_we_follow_redis() {
    let redis = Program::redis();
    for (one, other) in [(Program::ours(), redis.clone()), (redis, Program::ours())] {
        println!("{} feeds {}", one.name, other.name);
        let (primary, replica) = (Server::start_program(&one, &[]), Server::start_program(&other, &[]));
        fill(&primary, 0, 30);
        follow(&replica, &primary);
        fill(&primary, 30, 60);
        let wanted = Picture::of(&primary);
        // A picture takes many commands, between which a replica that is catching up may remove an element.
        wait::until("the end of the stream", || {
            primary.info("master_repl_offset") == replica.info("master_repl_offset")
        });
        wait::until("the replica to have all", || wanted.is_that_of(&replica));
        check_searches(&replica);
    }
}

/// Another server would end when it meets a vector set, so it gets no copy, and is not ended.
#[test]
fn who_does_not_know_vector_sets_gets_no_copy_of_them() {
    let valkey = Program::valkey();
    let (primary, replica) = (Server::start(&[]), Server::start_program(&valkey, &[]));
    primary.run("SET k v");
    primary.run("VADD s VALUES 2 1 0 a");
    replica.run(&format!("REPLICAOF 127.0.0.1 {}", primary.port()));
    primary.wait_for_log("does not announce support for vector sets");
    assert_eq!(replica.run("PING").to_string(), "PONG");
    primary.run("DEL s");
    primary.run("FLUSHALL");
    primary.run("SET k w");
    wait::until("the copy without vector sets", || replica.run("GET k").to_string() == "\"w\"");
}
