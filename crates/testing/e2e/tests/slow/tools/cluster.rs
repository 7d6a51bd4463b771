//! `rubellite cluster` on real nodes. Each three nodes of a list are one line of the layout.

use std::fs;

use e2e::load::{Client, Endpoint, Job, Load, keys};
use e2e::{Builder, Server};

use crate::support::archive::{Archive, flush, instant, start_restored};
use crate::support::doctor::run;

fn named(builder: Builder) -> Builder {
    builder.config("cluster shop").shared("secret")
}

#[track_caller]
fn tool(words: &[&str], code: i32) -> String {
    let (actual, text) =
        run(&[&["cluster", "--user", "_member", "-a", "secret", "--within", "60"], words].concat()).unwrap();
    assert_eq!(actual, code, "{text}");
    text
}

#[track_caller]
fn with_text(layout: &str, flags: &[&str], code: i32) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, layout).unwrap();
    tool(&[&[file.path().to_str().unwrap()], flags].concat(), code)
}

#[track_caller]
fn with_nodes(nodes: &[Server], flags: &[&str], code: i32) -> String {
    let line = |line: &[Server]| String::from_iter(line.iter().map(|it| format!("{} ", it.address()))) + "\n";
    with_text(&String::from_iter(nodes.chunks(3).map(line)), flags, code)
}

#[track_caller]
fn apply(nodes: &[Server], flags: &[&str]) -> String {
    let text = with_nodes(nodes, &[&["--apply"], flags].concat(), 0);
    assert!(nodes.iter().all(|node| known(node) == nodes.len()), "{text}");
    nodes.iter().for_each(|node| node.wait_for_info("durability_copies", "3"));
    text
}

fn known(node: &Server) -> usize {
    node.run("CLUSTER NODES").text().lines().count()
}

fn primaries(nodes: &[Server]) -> Vec<usize> {
    (0..nodes.len()).filter(|at| nodes[*at].info("role") == "master").collect()
}

fn wipe(node: &mut Server) {
    node.kill();
    fs::remove_dir_all(node.folder()).and_then(|()| fs::create_dir(node.folder())).unwrap();
}

#[test]
fn a_cluster_forms_grows_and_shrinks_under_writes() {
    e2e::rubellite_only!("rubellite cluster");
    let nodes = named(Builder::ours()).nodes(12);
    assert!(with_text("db1:6379\ndb2\n", &[], 2).contains("line 2"));
    assert!(with_nodes(&nodes[..9], &["--apply", "-a", "wrong"], 1).contains("WRONGPASS"));
    let plan = with_nodes(&nodes[..9], &[], 0);
    assert!(plan.contains("assign 16,384 slots") && plan.contains("would not survive"), "{plan}");
    assert!(nodes.iter().all(|node| known(node) == 1));
    apply(&nodes[..9], &[]);
    for at in primaries(&nodes[..9]) {
        let line = r##"FUNCTION LOAD "#!lua name=shop\nredis.register_function('f', function() return 'ran' end)""##;
        assert_eq!(nodes[at].run(line).text(), "shop");
    }
    let mut load = Load::start(Endpoint::servers(&nodes[3..9]), [Job::append(keys("key", 50))]);
    load.wait_for_every_key();
    apply(&nodes, &[]);
    assert_eq!(nodes[primaries(&nodes)[3]].run("FCALL f 0").text(), "ran");
    assert!(with_nodes(&nodes[3..], &["--apply"], 1).contains("--remove"));
    apply(&nodes[3..], &["--remove"]);
    assert!(nodes[..3].iter().all(|node| known(node) == 1));
    load.finish();
    let printed = tool(&["--print", &nodes[4].address().to_string()], 0);
    assert!(with_text(&printed, &["--apply"], 0).contains("3 shards on 9 nodes"));
}

#[test]
fn two_lost_primaries_and_a_running_one_are_replaced() {
    e2e::rubellite_only!("rubellite cluster");
    let builder = named(Builder::ours());
    let mut nodes = builder.nodes(9);
    apply(&nodes, &[]);
    let mut load = Load::start(Endpoint::servers(&nodes), [Job::append(keys("key", 50))]);
    load.wait_for_every_key();
    load.stop();
    let [hung, wiped, retired] = primaries(&nodes)[..] else { panic!("three primaries") };
    let hung = std::mem::replace(&mut nodes[hung], builder.node());
    hung.signal("STOP");
    wipe(&mut nodes[wiped]);
    nodes[wiped].boot();
    apply(&nodes, &[]);
    let retired = std::mem::replace(&mut nodes[retired], builder.node());
    apply(&nodes, &["--remove"]);
    assert_eq!(known(&retired), 1);
    load.verify_at(&Endpoint::servers(&nodes));
}

#[test]
fn a_restore_gets_its_replicas_and_leaves_the_archive_alone() {
    e2e::rubellite_only!("rubellite cluster");
    let archive = Archive::in_directory();
    let mut nodes = named(archive.builder()).nodes(9);
    apply(&nodes, &[]);
    let (writers, keys) = (primaries(&nodes), keys("key", 20));
    let [time, _] = ["old", "new"].map(|value| {
        let mut client = Client::new(Endpoint::servers(&nodes));
        keys.iter().for_each(|key| client.set(key, value));
        writers.iter().for_each(|at| flush(&nodes[*at]));
        instant()
    });
    nodes.iter_mut().for_each(wipe);
    start_restored(&archive, &["--to-time", &time], &mut nodes);
    (0..9).filter(|at| !writers.contains(at)).for_each(|at| nodes[at].boot());
    apply(&nodes, &[]);
    let mut client = Client::new(Endpoint::servers(&nodes));
    keys.iter().for_each(|key| client.expect(key, "old"));
    nodes[writers[0]].wait_for_info("archive_state", "fenced");
    assert!(with_nodes(&nodes, &[], 0).contains("ARCHIVE TAKEOVER"));
}
