//! `rubellite adopt` of a running cluster of Valkey: there, back, there again and finished, while a client checks its writes.
//!
//! With `RUBELLITE_SCALE` above 1 each shard has a replica, which makes six old nodes and six of ours.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use e2e::{Output, Program, Server, absent, ports, wait};

use crate::cluster::checker::Checker;
use crate::cluster::scene::{address, create, id, node, wait_for_agreement};

/// Our binary under its own name; `None` when there is none.
fn rubellite() -> Option<PathBuf> {
    if !Program::ours().is_rubellite() {
        absent("only rubellite has `adopt`");
        return None;
    }
    Some(std::fs::canonicalize(Program::ours().folder().join("redis-server")).expect("the binary"))
}

/// An adoption in a folder of its own, whose servers end with it.
struct Adoption {
    program: PathBuf,
    folder: tempfile::TempDir,
    base_port: u16,
}

impl Adoption {
    fn new(program: PathBuf, nodes: u16) -> Adoption {
        let folder = tempfile::Builder::new().prefix("rubellite-adopt-").tempdir().expect("a folder for a test");
        Adoption { program, folder, base_port: ports::claim_row(nodes) }
    }

    fn run(&self, words: &[&str]) -> Output {
        let mut command = Command::new(&self.program);
        command.arg("adopt").args(words).arg("--dir").arg(self.folder.path().join("ours")).stdin(Stdio::null());
        Output::of(command)
    }

    /// What it prints when it succeeds.
    fn must(&self, words: &[&str]) -> String {
        let output = self.run(words);
        assert!(output.status.success(), "{words:?}: {}{}", output.stdout, output.stderr);
        output.stdout
    }

    fn begin(&self, place: &str) -> String {
        self.must(&[place, "--apply", "--base-port", &self.base_port.to_string()])
    }

    fn ports(&self) -> impl Iterator<Item = u16> {
        let folders = std::fs::read_dir(self.folder.path().join("ours")).into_iter().flatten().flatten();
        let ports = folders.filter_map(|entry| port(&entry.path())).collect::<Vec<u16>>();
        ports.into_iter()
    }
}

/// The port in the configuration file of a folder, the last one that it names.
fn port(folder: &Path) -> Option<u16> {
    let text = std::fs::read_to_string(folder.join("redis.conf")).ok()?;
    text.lines().filter_map(|line| line.strip_prefix("port ")?.parse().ok()).next_back()
}

impl Drop for Adoption {
    fn drop(&mut self) {
        for port in self.ports() {
            if let Ok(mut server) = e2e::Connection::open(port) {
                // It answers by its end.
                let _ = server.call(&["SHUTDOWN", "NOSAVE", "NOW", "FORCE"]);
            }
        }
    }
}

#[test]
fn a_cluster_is_adopted_goes_back_and_is_adopted_for_good() {
    let Some(program) = rubellite() else { return };
    let valkey = Program::valkey();
    let is_large = std::env::var("RUBELLITE_SCALE").is_ok_and(|scale| scale != "1");
    let (count, replicas) = if is_large { (6, "1") } else { (3, "0") };
    let old: Vec<Server> = (0..count).map(|_| node(&valkey)).collect();
    create(&old, replicas);
    let place = address(&old[0]);
    let adoption = Adoption::new(program, count);
    let checker = Checker::start(old[0].port(), false);

    // Nothing is begun while a slot is on its way, and looking changes nothing.
    let primaries: Vec<&Server> = old.iter().filter(|node| node.info("role") == "master").collect();
    let opens = |(giver, taker): (&&Server, &&Server)| {
        let opened = giver.run(&format!("CLUSTER SETSLOT 1 MIGRATING {}", id(taker)));
        opened.to_string() == "OK"
    };
    let giver = primaries.iter().zip(primaries.iter().cycle().skip(1)).position(opens).expect("the owner of slot 1");
    let refused = adoption.run(&[&place]);
    assert!(refused.status.code() == Some(1) && refused.stdout.contains("a reshard is under way"), "{refused:?}");
    primaries[giver].connect().expect("CLUSTER SETSLOT 1 STABLE", "OK");
    let told = adoption.run(&[&place]);
    assert!(told.status.success() && adoption.ports().next().is_none(), "{told:?}");

    let said = adoption.begin(&place);
    eprintln!("{said}");
    let leads = |servers: &[Server]| servers.iter().filter(|node| node.info("role") == "master").count();
    assert_eq!(leads(&old), 0, "ours lead");
    adoption.must(&["back"]);
    assert_eq!(leads(&old), 3);
    wait_for_agreement(&old.iter().collect::<Vec<_>>());
    adoption.begin(&place);
    adoption.must(&["finish"]);
    for node in &old {
        let timeout: u64 = node.run("CONFIG GET cluster-node-timeout").items()[1].text().parse().expect("a number");
        assert!(timeout > 365 * 86_400_000, "after its node timeout Valkey sends MEET, and rejoins");
    }
    drop(old);

    let first = format!("127.0.0.1:{}", adoption.ports().next().expect("a node of ours"));
    wait::until("a cluster of ours alone", || {
        let nodes = e2e::cluster::manage(&["check", &first]);
        nodes.status.success() && nodes.stdout.contains("[OK] All 16384 slots covered")
    });
    let checked = checker.stop();
    eprintln!("{} writes, the longest command took {:?}", checked.writes, checked.longest);
    assert_eq!(checked.lost, 0);
}
