//! Two cluster nodes that hand slots to each other atomically, and writers that check every reply meanwhile.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use e2e::{Connection, Program, Reply, Server, wait};

/// The slots that move. The two nodes keep one other slot each.
pub const MOVING: &str = "1 16382";
const WRITERS: usize = 3;
const TAGS: usize = 20;

pub fn node(program: &Program, arguments: &[&str]) -> Server {
    Server::start_program(
        program,
        &[&["--cluster-enabled", "yes", "--repl-diskless-sync-delay", "0"], arguments].concat(),
    )
}

pub fn id(server: &Server) -> String {
    server.run("CLUSTER MYID").text()
}

/// Forms a cluster in which `source` has the moving slots.
pub fn join(source: &Server, target: &Server) {
    source.connect().expect("CLUSTER ADDSLOTSRANGE 0 16382", "OK");
    target.connect().expect("CLUSTER ADDSLOTS 16383", "OK");
    source.run("CLUSTER SET-CONFIG-EPOCH 1");
    target.run("CLUSTER SET-CONFIG-EPOCH 2");
    source.run(&format!("CLUSTER MEET 127.0.0.1 {}", target.port()));
    for node in [source, target] {
        wait::until("the cluster is up", || node.run("CLUSTER INFO").text().contains("cluster_state:ok"));
    }
}

/// A field of the newest job.
pub fn job_field(server: &Server, name: &str) -> String {
    let jobs = server.run("CLUSTER GETSLOTMIGRATIONS").in_resp2();
    let fields = jobs.items().first().map_or(&[][..], Reply::items);
    fields.chunks(2).find(|pair| pair[0].text() == name).map(|pair| pair[1].text()).unwrap_or_default()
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
    let sets: Vec<_> =
        (0..keys).map(|n| vec!["SET".to_owned(), format!("{{{}}}{n}", n % 500), "v".repeat(50)]).collect();
    sets.chunks(1000).for_each(|sets| assert!(!nodes[0].connect().pipeline(sets).unwrap().iter().any(Reply::is_error)));
    let (is_over, batches) = (AtomicBool::new(false), AtomicUsize::new(0));
    let connect = || nodes.map(Server::connect);
    thread::scope(|scope| {
        let (is_over, batches) = (&is_over, &batches);
        let writers: Vec<_> = (0..WRITERS)
            .map(|writer| (writer, connect()))
            .map(|(writer, lines)| scope.spawn(move || write(lines, writer, is_over, batches)))
            .collect();
        // Also if a migration fails: the scope would otherwise wait for the writers forever.
        let _stop = Stop(is_over);
        let let_them_write = || {
            let before = batches.load(Ordering::Relaxed);
            let has_written = || batches.load(Ordering::Relaxed) > before + 2 * WRITERS;
            wait::until("more writes", || has_written() || writers.iter().any(|writer| writer.is_finished()));
        };
        for n in 0..moves {
            let (source, target) = (nodes[n % 2], nodes[1 - n % 2]);
            let_them_write();
            begin(source, target);
            assert_eq!(outcome(source), Ok(()));
            assert_eq!(outcome(target), Ok(()));
        }
        let_them_write();
    });
    assert_eq!(nodes[moves % 2].run("DBSIZE").integer() as usize, keys + WRITERS * TAGS * 3);
    assert_eq!(nodes[1 - moves % 2].run("DBSIZE").integer(), 0);
}

struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Counts in a string, in a list and with a two-key command. Each reply shows whether all earlier writes are there.
fn write(mut lines: [Connection; 2], writer: usize, is_over: &AtomicBool, batches: &AtomicUsize) {
    let (mut counts, mut at) = ([0; TAGS * 3], 0);
    let command = |kind: usize| {
        let key = |name: &str| format!("{{{}}}{name}{writer}", kind / 3);
        match kind % 3 {
            0 => vec!["INCR".to_owned(), key("count")],
            1 => vec!["RPUSH".to_owned(), key("list"), "item".to_owned()],
            _ => vec!["MSET".to_owned(), key("pair"), "v".to_owned(), format!("{{{0}}}{0}", kind / 3), "v".to_owned()],
        }
    };
    let batch: Vec<Vec<String>> = (0..counts.len() * 3).map(|n| command(n % counts.len())).collect();
    while !is_over.load(Ordering::Relaxed) {
        let replies = lines[at].pipeline(&batch).unwrap();
        for (n, reply) in replies.iter().enumerate() {
            let kind = n % counts.len();
            match reply {
                Reply::Error(text) => assert!(text.starts_with(b"MOVED"), "{}", text.escape_ascii()),
                Reply::Integer(count) => {
                    counts[kind] += 1;
                    assert_eq!(*count, counts[kind], "{:?}", batch[n]);
                }
                _ => {}
            }
        }
        if replies.iter().any(Reply::is_error) {
            at = 1 - at;
        } else {
            batches.fetch_add(1, Ordering::Relaxed);
        }
    }
}
