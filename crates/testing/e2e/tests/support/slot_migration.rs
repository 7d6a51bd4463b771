//! Two cluster nodes that hand slots to each other atomically, also under load.

use std::time::Duration;

use e2e::load::{self, Endpoint, Failure, Job, Load, Trace};
use e2e::{Builder, Program, Reply, Server, cluster, wait};

/// The slots that move. The two nodes keep one other slot each.
pub const MOVING: &str = "1 16382";
const TAGS: usize = 20;

pub fn node(program: &Program, arguments: &[&str]) -> Server {
    Builder::of(program).arguments(arguments).node()
}

pub fn id(server: &Server) -> String {
    server.cluster_id()
}

/// Forms a cluster in which `source` has the moving slots.
pub fn join(source: &Server, target: &Server) {
    source.connect().expect("CLUSTER ADDSLOTSRANGE 0 16382", "OK");
    target.connect().expect("CLUSTER ADDSLOTS 16383", "OK");
    source.run("CLUSTER SET-CONFIG-EPOCH 1");
    target.run("CLUSTER SET-CONFIG-EPOCH 2");
    source.run(&format!("CLUSTER MEET 127.0.0.1 {}", target.port()));
    [source, target].into_iter().for_each(cluster::wait_until_up);
}

/// A field of the newest job.
pub fn job_field(server: &Server, name: &str) -> String {
    let jobs = server.run("CLUSTER GETSLOTMIGRATIONS").in_resp2();
    jobs.items().first().map_or_else(String::new, |job| job.field(name))
}

pub fn begin(source: &Server, target: &Server) {
    source.connect().expect(&format!("CLUSTER MIGRATESLOTS SLOTSRANGE {MOVING} NODE {}", id(target)), "OK");
}

/// Waits for the newest job to end. The error is its message.
pub fn outcome(server: &Server) -> Result<(), String> {
    wait::until_some("the job ends", || match &*job_field(server, "state") {
        "success" => Some(Ok(())),
        "failed" | "cancelled" => Some(Err(job_field(server, "message"))),
        _ => None,
    })
}

/// Moves a slot key by key as the cluster manager does, and calls `between` after each step.
pub fn migrate(source: &Server, target: &Server, slot: u16, mut between: impl FnMut()) {
    let mut run = |node: &Server, line: String| {
        node.connect().expect(&line, "OK");
        between();
    };
    run(target, format!("CLUSTER SETSLOT {slot} IMPORTING {}", id(source)));
    run(source, format!("CLUSTER SETSLOT {slot} MIGRATING {}", id(target)));
    while let [key] = source.run(&format!("CLUSTER GETKEYSINSLOT {slot} 1")).items() {
        run(source, format!("MIGRATE 127.0.0.1 {} {} 0 60000", target.port(), key.text()));
    }
    [target, source].into_iter().for_each(|node| run(node, format!("CLUSTER SETSLOT {slot} NODE {}", id(target))));
}

/// Moves the slots back and forth under pipelined writes. Every write is applied exactly once, and the only error is `MOVED`.
pub fn move_under_load(nodes: [&Server; 2], keys: usize, moves: usize) {
    let sets = Vec::from_fn(keys, |n| vec!["SET".to_owned(), format!("{{{}}}{n}", n % 500), "v".repeat(50)]);
    sets.chunks(1000).for_each(|sets| assert!(!nodes[0].connect().pipeline(sets).unwrap().iter().any(Reply::is_error)));
    let pairs = Job::new(load::keys("pair", TAGS), Trace::None, "MSET $KEY $ID $KEY:twin $ID");
    let jobs = [Job::append(load::keys("list", TAGS)), Job::transaction(load::keys("counted", TAGS)), pairs];
    let pipelined = |job| Job { pipeline: 3 * TAGS, pause: Duration::ZERO, ..job };
    let mut load = Load::start(Endpoint::servers(nodes), jobs.map(pipelined));
    for n in 0..moves {
        let (source, target) = (nodes[n % 2], nodes[1 - n % 2]);
        load.wait_for(6 * TAGS);
        begin(source, target);
        assert_eq!([outcome(source), outcome(target)], [Ok(()), Ok(())]);
    }
    let is_moved = |failure: &Failure| matches!(failure, Failure::Refused(error) if error.starts_with("MOVED"));
    assert_eq!(load.finish().iter().find(|failure| !is_moved(failure)), None);
    assert_eq!(nodes[moves % 2].run("DBSIZE").integer() as usize, keys + 5 * TAGS);
    assert_eq!(nodes[1 - moves % 2].run("DBSIZE").integer(), 0);
}
