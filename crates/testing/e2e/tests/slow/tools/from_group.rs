//! `rubellite cluster --from`, under writes.

use e2e::load::{Endpoint, Job, Load, keys};
use e2e::members::Members;
use e2e::{Builder, Server, wait};

use crate::support::doctor::run;

/// The fence of a group with `min-replicas-to-write 1`.
const FENCE: &str = "CONFIG SET min-replicas-to-write 9000001";

struct Scene {
    group: Members,
    nodes: Vec<Server>,
}

impl Scene {
    fn new() -> Scene {
        let builder = Builder::ours().shared("between");
        let group = builder.members(3);
        let mut primary = group.servers[group.settle()].connect();
        primary.expect("ACL SETUSER app on >secret ~* +@all", "OK");
        primary.expect(&format!("CONFIG SET group '{}'", group.list()), "OK");
        primary.expect("CONFIG SET min-replicas-to-write 1", "OK");
        let nodes = builder.config("cluster shop; appendonly yes").nodes(9);
        let line = |it: &[Server]| format!("{} {} {}\n", it[0].address(), it[1].address(), it[2].address());
        std::fs::write(nodes[0].file("layout"), String::from_iter(nodes.chunks(3).map(line))).unwrap();
        Scene { group, nodes }
    }

    fn load(&self) -> Load {
        // A former member answers reads with the data of the cut-over.
        let job = Job { checks_reads: false, ..Job::append(keys("key", 16)) };
        Load::start(Endpoint::servers(self.group.servers.iter().chain(&self.nodes)), [job])
    }

    #[track_caller]
    fn expect(&self, member: usize, flags: &[&str], code: i32, text: &str) {
        let (layout, from) = (self.nodes[0].file("layout"), self.group.servers[member].address().to_string());
        let words = ["cluster", layout.to_str().unwrap(), "--from", &from, "--apply", "--sample-seconds", "0"];
        let (found, said) = run(&[&words, &["--user", "_member", "-a", "between"][..], flags].concat()).unwrap();
        assert!(found == code && said.contains(text), "{found}: {said}");
    }

    fn verify(&self, mut load: Load) {
        load.wait_for_every_key();
        load.stop();
        load.verify_at(&Endpoint::servers(&self.nodes));
        for node in &self.nodes {
            node.connect().expect("AUTH app secret", "OK");
            assert_eq!(node.run("CONFIG GET min-replicas-to-write").items()[1].text(), "1");
            assert!(!node.info("shared_config_items").contains("group"));
        }
        for member in &self.group.servers {
            assert_eq!(member.read("CONFIG GET min-replicas-to-write").items()[1].text(), "9000001");
            assert!(member.run("GET key").to_string().contains("data are outdated"));
        }
        assert!(self.nodes[0].run("CLUSTER REPLICATE STANDALONE 127.0.0.1 1").to_string().contains("not allowed"));
    }
}

#[test]
fn a_group_becomes_a_cluster_although_its_primary_and_the_first_node_crash() {
    e2e::rubellite_only!("rubellite cluster");
    let mut scene = Scene::new();
    let (load, former) = (scene.load(), scene.group.primary());
    let mut other_database = scene.group.servers[former].connect();
    ["SELECT 3", "SET key 1"].iter().for_each(|line| other_database.expect(line, "OK"));
    scene.expect(0, &[], 1, "cluster-databases 4");
    other_database.expect("FLUSHDB", "OK");
    scene.expect(0, &[], 0, "takes no writes");
    other_database.expect("SELECT 0", "OK");
    for [source, destination] in [["a", "b"], ["{c}", "{c}:sum"]] {
        [source, destination].iter().for_each(|key| other_database.expect(&format!("TS.CREATE {key}"), "OK"));
        other_database.expect(&format!("TS.CREATERULE {source} {destination} AGGREGATION sum 10"), "OK");
    }
    scene.expect(0, &["--cut-over"], 1, "1 compaction rule between slots, such as from a to b");
    other_database.expect("TS.DELETERULE a b", "OK");
    scene.nodes[0].kill_and_restart();
    scene.nodes[0].wait_for_sync();
    assert!(scene.group.servers[former].read("INFO replication").text().contains(",port=0,"), "it is no standby");
    assert_eq!(scene.nodes[0].run("CONFIG GET group").items()[1].text(), "");

    scene.group.servers[former].connect().expect(FENCE, "OK");
    scene.group.servers[former].kill();
    let successor = scene.group.wait_for_successor(former);
    scene.expect(successor, &["--cut-over"], 1, "needs every member");
    load.wait_for_every_key();

    scene.group.servers[former].boot();
    scene.group.settle();
    scene.expect(former, &["--cut-over"], 0, "writes were paused");
    scene.expect(former, &["--cut-over"], 0, "already taken the place");
    scene.verify(load);
}

#[test]
fn a_cut_over_resumes_after_the_dissolution() {
    e2e::rubellite_only!("rubellite cluster");
    let mut scene = Scene::new();
    let load = scene.load();
    scene.expect(0, &[], 0, "takes no writes");
    let primary = scene.group.settle();
    scene.group.servers[primary].connect().expect(&format!("{FENCE} group ''"), "OK");
    let has_left = |it: &Server| !it.read("INFO group").text().contains("group_state");
    wait::until("the dissolution", || scene.group.servers.iter().all(has_left));
    scene.group.servers[primary].kill_and_restart();
    scene.nodes[0].kill_and_restart();
    scene.expect(0, &[], 1, "Rerun with --cut-over");
    scene.expect(0, &["--cut-over"], 0, "matches the layout");
    scene.verify(load);
}
