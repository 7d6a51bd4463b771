//! `create` and `add-node` with availability zones, and after an interruption.

use e2e::{Program, wait};

use super::scene::{Ended, Scene};

/// A server for each letter, which is its zone; `-` has none.
fn in_zones(zones: &str) -> Scene {
    let scene = Scene::set(&Program::ours(), zones.len());
    for (server, zone) in scene.servers.iter().zip(zones.chars()).filter(|(_, zone)| *zone != '-') {
        server.connect().expect(&format!("CONFIG SET availability-zone {zone}"), "OK");
    }
    scene
}

fn create(scene: &Scene, count: usize, flags: &str) -> Ended {
    let places = Vec::from_fn(count, |n| scene.place(n));
    scene.manage(&format!("create {} {flags}", places.join(" ")).split(' ').collect::<Vec<_>>(), "")
}

/// For each replica, its primary's zone and its own.
fn shards(scene: &Scene) -> Vec<String> {
    let zone =
        |port: &str| scene.servers.iter().find(|it| it.port().to_string() == port).unwrap().info("availability_zone");
    let replicas = scene.servers.iter().filter(|server| server.info("role") == "slave");
    let mut shards: Vec<_> = replicas.map(|it| zone(&it.info("master_port")) + &it.info("availability_zone")).collect();
    shards.sort();
    shards
}

fn assert_spread(scene: &Scene) {
    let shards = shards(scene);
    assert!(shards == ["ab", "bc", "ca"] || shards == ["ac", "ba", "cb"], "{shards:?}");
}

#[test]
fn create_spreads_shards_over_zones() {
    let scene = in_zones("aabbcc");
    let ended = create(&scene, 6, "--cluster-replicas 1 --cluster-yes");
    assert!(ended.code == Some(0) && ended.out.contains("survives the loss of any one zone"), "{ended:?}");
    assert_spread(&scene);
}

#[test]
fn add_node_gives_a_replica_to_a_primary_in_another_zone() {
    let scene = in_zones("abcabc");
    assert_eq!(create(&scene, 3, "--cluster-yes").code, Some(0));
    let add = |n: usize| scene.must(&["add-node", &scene.place(n), &scene.place(0), "--cluster-replica"]);
    assert!(add(3).contains(&format!("zone a: no replica outside it can replace {}.", scene.place(0))));
    add(4);
    assert!(add(5).contains("survives the loss of any one zone"));
    assert_spread(&scene);
}

#[test]
fn a_layout_that_cannot_survive_is_reported_before_anything_changes() {
    let scene = in_zones("aaabb-");
    let ended = create(&scene, 6, "--cluster-replicas 1");
    assert!(ended.out.contains(&format!("availability-zone is not set on {},", scene.place(5))), "{ended:?}");
    assert!(!ended.out.contains("[OK] This layout"), "{ended:?}");
    scene.servers[5].connect().expect("CONFIG SET availability-zone b", "OK");
    let ended = create(&scene, 6, "--cluster-replicas 1");
    assert!(ended.out.contains("would not survive the loss of zone a: 1 of 3 "), "{ended:?}");
    assert!((0..6).all(|n| scene.slots(n) == 0));
}

#[test]
fn interrupted_commands_finish_when_they_are_run_again() {
    // After the slots of one primary; after some nodes have met; before the last replica.
    for done in [1, 11, 16] {
        let scene = in_zones("aabbcca");
        create(&scene, 6, "--cluster-replicas 1 --cluster-plan whole --dry-run");
        let plan = std::fs::read_to_string(scene.home.path().join("whole")).unwrap();
        for step in plan.lines().skip(7).take(done) {
            let server = |id: &str| &scene.servers[(0..6).find(|n| scene.id(*n) == id).unwrap()];
            let (at, command) = match step.split(' ').collect::<Vec<_>>()[..] {
                ["take", _, first, _, last, _, at] => (at, format!("CLUSTER ADDSLOTSRANGE {first} {last}")),
                ["epoch", _, at, _, epoch] => (at, format!("CLUSTER SET-CONFIG-EPOCH {epoch}")),
                ["meet", _, at, ..] => (at, meet(&scene)),
                ["replicate", _, at, _, primary] => (at, format!("CLUSTER REPLICATE {primary}")),
                _ => panic!("{step}"),
            };
            wait::until(step, || server(at).run(&command).to_string() == "OK");
        }
        let ended = create(&scene, 6, "--cluster-replicas 1 --cluster-yes");
        assert!(ended.code == Some(0) && ended.out.contains(">>> Resuming"), "{ended:?}");
        assert_spread(&scene);
        assert!(create(&scene, 6, "--cluster-replicas 1 --cluster-yes").out.contains("is not empty"));

        scene.servers[6].connect().expect(&meet(&scene), "OK");
        let add = ["add-node", &scene.place(6), &scene.place(0), "--cluster-replica"];
        scene.must(&add);
        assert!(shards(&scene).iter().filter(|shard| shard.ends_with('a')).eq(["ba", "ca"]), "{:?}", shards(&scene));
        assert!(scene.manage(&add, "").out.contains("is not empty"));
    }
}

fn meet(scene: &Scene) -> String {
    let first = &scene.servers[0];
    format!("CLUSTER MEET 127.0.0.1 {} {}", first.port(), first.run("CONFIG GET cluster-port").items()[1].text())
}
