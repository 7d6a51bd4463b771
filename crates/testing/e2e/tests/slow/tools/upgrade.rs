//! `rubellite upgrade`: groups get this program node by node, while a client checks its writes.
//!
//! The older program is a copy of ours with another number of its build, or the one that `RUBELLITE_OLDER` names.

use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::load::{Discovery, Endpoint, Job, Load, keys};
use e2e::{Connection, Output, Program, Server, absent, ports, wait};

use crate::support::topology::Topology;

/// Our binary, one that is older, and the directory of a deployment.
pub struct Programs {
    pub ours: PathBuf,
    pub older: PathBuf,
    pub topology: Topology,
}

impl Programs {
    pub fn find() -> Option<Programs> {
        let topology = Topology::new()?;
        let ours = std::fs::canonicalize(Program::ours().folder().join("redis-server")).expect("the binary");
        if let Some(older) = std::env::var_os("RUBELLITE_OLDER") {
            return Some(Programs { ours, older: older.into(), topology });
        }
        let build = Server::start(&[]).info("redis_build_id");
        let digits = (0..build.len() / 2).filter_map(|at| u8::from_str_radix(&build[2 * at..2 * at + 2], 16).ok());
        let number: Vec<u8> = digits.collect();
        if number.len() < 8 {
            absent("the linker has given our program no number");
            return None;
        }
        let mut program = std::fs::read(&ours).expect("the binary");
        let at = program.windows(number.len()).position(|bytes| bytes == number).expect("its own number");
        program[at] ^= 0xff;
        let (written, older) = (topology.folder.path().join("written"), topology.folder.path().join("rubellite"));
        std::fs::copy(&ours, &written).expect("room for a copy");
        std::fs::write(&written, program).expect("room for a copy");
        // What this process has open for writing may be open still in a child that another test starts, and cannot be run meanwhile.
        let copied = Command::new("cp").arg(&written).arg(&older).status();
        assert!(copied.is_ok_and(|status| status.success()), "room for a copy");
        Some(Programs { ours, older, topology })
    }

    /// Has the older program start a deployment; the port of its first node.
    fn up(&mut self, nodes: u16, words: &str) -> u16 {
        self.topology.start(&Program::named_by(&self.older), nodes, words);
        self.topology.base_port
    }

    /// Upgrades the group under load, and checks that every node runs our program. Returns what the tool printed, and the stopped load.
    fn upgrade(&self, endpoint: Endpoint) -> (String, Load) {
        let mut load = Load::start(endpoint, [Job::append(keys("key", 100))]);
        let [plan, done, after] =
            [&["upgrade"][..], &["upgrade", "--apply"], &["upgrade"]].map(|words| self.topology.run(words).success());
        eprintln!("{done}");
        assert!(plan.contains("Nothing was changed"), "{plan}");
        assert!(after.contains("All servers already run this version"), "{after}");
        load.finish();
        (done, load)
    }
}

#[test]
fn a_primary_and_its_replica_change_places_and_back() {
    let Some(mut programs) = Programs::find() else { return };
    let port = programs.up(2, "primary-replica --replicas 1");
    let (said, _) = programs.upgrade(Endpoint::ports(Discovery::Servers, [port]));
    assert!(said.contains("clients that know only server-1 cannot write"), "{said}");
    let mut first = Connection::open(port).expect("it runs");
    assert!(first.run("INFO replication").text().contains("role:master"), "the place is the same");
}

#[test]
fn each_member_of_a_group_is_restarted_once_and_the_primary_last() {
    let Some(mut programs) = Programs::find() else { return };
    let port = programs.up(3, "group");
    for line in ["CONFIG SET maxmemory 1gb", "ACL SETUSER app on >secret +get"] {
        programs.topology.connect(1).expect(line, "OK");
    }
    let (said, _) = programs.upgrade(Endpoint::ports(Discovery::Servers, port + 10_000..port + 10_003));
    let plan = "1. restart server-2\n  2. restart server-3\n  3. fail over from server-1 to";
    assert!(said.contains(plan) && said.contains("4. restart server-1\n\n"), "{said}");
    assert!(!said.contains("Warning") && !said.contains("rewritten"), "{said}");
}

#[test]
fn sentinels_and_their_servers_are_upgraded_under_load() {
    upgrade_sentinel_group("sentinel --replicas 1");
}

#[test]
fn a_durable_sentinel_group_is_upgraded_under_load() {
    upgrade_sentinel_group("sentinel --replicas 1 --durable");
}

fn upgrade_sentinel_group(words: &str) {
    let Some(mut programs) = Programs::find() else { return };
    let port = programs.up(5, words);
    programs.upgrade(Endpoint::ports(Discovery::Sentinels, port + 2..port + 5));
    let named = Connection::open(port + 2).unwrap().run("SENTINEL MASTER myprimary").field("port");
    assert_eq!(named, (port + 1).to_string(), "the replica has taken over");
}

#[test]
fn the_upgrade_stops_without_loss_if_the_sentinels_may_not_run_failover() {
    let Some(mut programs) = Programs::find() else { return };
    let port = programs.up(5, "sentinel --replicas 1");
    let mut primary = programs.topology.connect(0);
    primary.expect("ACL SETUSER default -failover", "OK");
    let mut load =
        Load::start(Endpoint::ports(Discovery::Sentinels, port + 2..port + 5), [Job::append(keys("key", 100))]);
    let stopped = programs.topology.run(&["upgrade", "--apply"]);
    assert!(stopped.status.code() == Some(1) && stopped.stderr.contains("needs +failover"), "{stopped:?}");
    assert!(primary.run("INFO replication").text().contains("role:master"));
    load.finish();

    primary.expect("ACL SETUSER default +failover", "OK");
    programs.topology.run(&["upgrade", "--apply", "--same-primaries"]).success();
    assert!(programs.topology.connect(0).run("INFO replication").text().contains("role:master"));
}

#[test]
fn a_cluster_is_upgraded_under_load() {
    let Some(mut programs) = Programs::find() else { return };
    let port = programs.up(6, "cluster");
    programs.upgrade(Endpoint::ports(Discovery::Servers, [port]));
}

#[test]
fn a_durable_cluster_is_upgraded_under_load() {
    let Some(mut programs) = Programs::find() else { return };
    let port = programs.up(6, "cluster --durable");
    programs.upgrade(Endpoint::ports(Discovery::Servers, [port]));
}

#[test]
fn two_durable_sites_are_upgraded_under_load() {
    const NODES: u16 = 12;
    let Some(mut programs) = Programs::find() else { return };
    let port = programs.up(NODES, "active-active --sites 2 --primaries 3 --replicas 1");
    let node = |n: u16| Connection::open(port + n).expect("it runs");
    for line in ["CONFIG SET durability replicated", "CONFIG REWRITE"] {
        (0..NODES).for_each(|n| node(n).expect(line, "OK"));
    }
    let is_member = |n| node(n).run("INFO durability").text().contains("durability_member:1");
    wait::until("all nodes to be in sync", || (0..NODES).all(is_member));
    let (_, load) = programs.upgrade(Endpoint::ports(Discovery::Servers, [port]));

    assert!((0..NODES).all(|n| node(n).run("CONFIG GET durability").to_string().contains("replicated")));
    let (record, other_site) =
        (load.records().next().unwrap(), Endpoint::ports(Discovery::Servers, [port + NODES / 2]));
    let verify = || record.verify(&other_site, false);
    wait::until(|| format!("the other site to have the writes: {:?}", verify()), || verify().is_ok());
}

#[test]
fn a_command_restarts_what_was_started_otherwise() {
    let Some(programs) = Programs::find() else { return };
    let port = ports::claim();
    let folder = programs.topology.folder.path();
    let config = folder.join("redis.conf");
    let text = format!(
        "port {port}\nbind 127.0.0.1\ndir \"{}\"\ndaemonize yes\npidfile \"{0}/pid\"\nlogfile \"{0}/log\"\nsave \"\"\n",
        folder.display()
    );
    std::fs::write(&config, text).expect("a file of ours");
    let start = |program: &Path| {
        let mut command = Command::new(program);
        command.arg("server").arg(&config);
        Output::of(command).success();
    };
    start(&programs.older);
    let _ends = Ends(port);
    let mut server = wait::until_some("a server that takes writes", || {
        let mut server = Connection::open(port).ok()?;
        let reply = server.call(&["SET", "k", "v"]).ok()?;
        (reply.to_string() == "OK").then_some(server)
    });
    let place = format!("127.0.0.1:{port}");
    let upgrade = |command: &str| {
        let mut upgrade = Command::new(&programs.ours);
        upgrade.args(["upgrade", &place, "--apply", "--within", "20", "--restart", command]);
        Output::of(upgrade)
    };
    // Its data would be lost.
    let refused = upgrade("false");
    assert!(refused.status.code() == Some(1) && refused.stderr.contains("would lose its 1 keys"), "{refused:?}");
    server.expect("CONFIG SET appendonly yes", "OK");
    server.expect("CONFIG REWRITE", "OK");
    wait::until("the file", || server.run("INFO persistence").text().contains("aof_rewrite_in_progress:0"));

    let failed = upgrade("exit 3");
    assert!(failed.stderr.contains("exit status: 3") && failed.stderr.contains("Current state"), "{failed:?}");
    let again = |program: &Path| {
        format!(
            "[ \"$RUBELLITE_HOST\" = 127.0.0.1 ] && '{}' cli -p $RUBELLITE_PORT SHUTDOWN; exec '{}' server '{}'",
            programs.ours.display(),
            program.display(),
            config.display()
        )
    };
    let same = upgrade(&again(&programs.older));
    assert!(same.stderr.contains("restarted with"), "{same:?}");
    // That is told of a server that still loads, too, and no upgrade begins with one that does.
    wait::until("the data to be loaded", || {
        Connection::open(port).expect("it runs").run("INFO persistence").text().contains("\nloading:0")
    });
    let done = upgrade(&again(&programs.ours));
    assert!(done.status.success() && done.stdout.contains("All servers run"), "{done:?}");
    Connection::open(port).expect("it runs").expect("GET k", "\"v\"");
}

/// Ends a server in the background, in a test that fails as well.
struct Ends(u16);

impl Drop for Ends {
    fn drop(&mut self) {
        if let Ok(mut server) = Connection::open(self.0) {
            let _ = server.call(&["SHUTDOWN", "NOSAVE", "NOW", "FORCE"]);
        }
    }
}
