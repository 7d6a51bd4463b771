//! `rubellite cluster --from`, under writes.

use e2e::load::{Client, Endpoint, Job, Load, keys};
use e2e::members::Members;
use e2e::{Builder, Server, wait};

use crate::support::doctor::run;
use crate::support::moving::apply;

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

    /// Changes a shared setting of the cluster.
    fn configure(&self, pairs: &str) {
        let node = self.nodes.iter().find(|node| node.info("role") == "master").unwrap();
        node.connect().expect(&format!("CONFIG SET {pairs}"), "OK");
    }

    fn verify(&self, load: &Load) {
        load.verify_at(&Endpoint::servers(&self.nodes));
        for node in &self.nodes {
            assert_eq!(node.run("CONFIG GET min-replicas-to-write").items()[1].text(), "1");
            assert!(!node.info("shared_config_items").contains("group"));
        }
        for member in &self.group.servers {
            wait::until("reads to be refused", || member.read("GET key").to_string().contains("data are outdated"));
            assert_eq!(member.read("CONFIG GET min-replicas-to-write").items()[1].text(), "9000001");
        }
    }
}

#[test]
fn a_group_becomes_a_cluster_although_its_primary_and_the_first_node_crash() {
    e2e::rubellite_only!("rubellite cluster");
    let mut scene = Scene::new();
    let (mut load, former) = (scene.load(), scene.group.primary());
    apply(&scene.group.servers[former], "SELECT 3; SET key 1");
    scene.expect(0, &[], 1, "cluster-databases 4");
    apply(&scene.group.servers[former], "SELECT 3; FLUSHDB");
    scene.expect(0, &[], 0, "stays closed");
    for [source, destination] in [["a", "b"], ["{c}", "{c}:sum"]] {
        let rule = format!("TS.CREATERULE {source} {destination} AGGREGATION sum 10");
        apply(&scene.group.servers[former], &format!("TS.CREATE {source}; TS.CREATE {destination}; {rule}"));
    }
    scene.expect(0, &["--cut-over"], 1, "1 compaction rule between slots, such as from a to b");
    apply(&scene.group.servers[former], "TS.DELETERULE a b");

    // What a cut-over leaves behind if it is killed after the fence.
    scene.configure("move-record 'fencing 1'");
    scene.group.servers[former].connect().expect(FENCE, "OK");
    scene.nodes[0].kill_and_restart();
    scene.nodes[0].wait_for_info("move_record", "fencing 1");
    scene.group.servers[former].kill();
    let successor = scene.group.wait_for_successor(former);
    scene.expect(successor, &["--cut-over"], 1, "needs every member");
    load.wait_for_every_key();

    scene.group.servers[former].boot();
    scene.group.settle();
    scene.expect(former, &["--cut-over"], 0, "nothing was missed. The source group is dissolved");
    scene.expect(former, &["--cut-over"], 0, "nothing was copied");
    load.wait_for_every_key();
    load.stop();
    scene.verify(&load);
    scene.nodes.iter().for_each(|node| node.connect().expect("AUTH app secret", "OK"));
}

#[test]
fn a_cut_over_resumes_after_the_cluster_has_opened() {
    e2e::rubellite_only!("rubellite cluster");
    let mut scene = Scene::new();
    let mut load = scene.load();
    load.stop();
    scene.expect(0, &[], 0, "stays closed");
    scene.group.servers[scene.group.settle()].connect().expect(FENCE, "OK");
    scene.configure(&format!("moving-from '' move-record 'from {}'", scene.group.servers[0].address()));
    let mut client = Client::new(Endpoint::servers(&scene.nodes));
    client.set("newer", "1");
    scene.nodes[0].kill_and_restart();
    scene.nodes[0].wait_for_info("move_record", &format!("from {}", scene.group.servers[0].address()));
    scene.expect(0, &[], 0, "nothing was copied");
    scene.expect(0, &["--cut-over"], 0, "The source group is dissolved");
    client.expect("newer", "1");
    scene.verify(&load);
}
