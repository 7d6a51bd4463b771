//! Servers that do not know the records of a comparison.

use e2e::{Builder, Program, Server, dataset};

use crate::support::doctor;

#[test]
fn replicas_that_cannot_compare_stay_in_sync_and_are_called_unchecked() {
    let primary = Builder::ours().server();
    let _ours = Builder::ours().online_replica_of(&primary);
    let programs = [Program::valkey(), Program::redis()];
    let replicas = programs.map(|program| Builder::of(&program).online_replica_of(&primary));
    let syncs = || ["sync_full", "sync_partial_ok"].map(|field| primary.info(field));
    let before = syncs();
    primary.run("SET before 1");
    let (code, output) = doctor::run(&["compare", &primary.address().to_string()]).unwrap();
    assert!(code == 1 && output.contains("0 different, 2 not checked, 1 equal"), "{output}");
    primary.run("SET after 1");
    replicas.iter().for_each(|replica| dataset::wait_until_equal(&primary, replica));
    assert_eq!(syncs(), before);
}

#[test]
fn other_servers_load_an_aof_with_the_records() {
    for program in [Program::valkey(), Program::redis(), Program::released()] {
        let mut server = Server::start(&["--appendonly", "yes"]);
        server.run("SET before 1");
        server.wait_for_info("compare_last_id", &server.run("DURABILITY COMPARE").text());
        server.run("SET after 1");
        let digest = dataset::digest(&server);
        server.shut_down("NOSAVE");
        let log = std::fs::read(server.file("appendonlydir/appendonly.aof.1.incr.aof")).unwrap();
        assert!(String::from_utf8_lossy(&log).contains("rubellite:optional:compared:1 "));
        server.set_program(&program);
        server.boot();
        assert_eq!(dataset::digest(&server), digest, "{}", program.name);
    }
}
