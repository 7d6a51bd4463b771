//! Job queues with producers at both sites, and workers at one of them.

use std::process::Command;

use e2e::{Server, wait};

use crate::support::queues::{Application, node, python};
use crate::support::sites::Sites;

/// The producers submit at the same time, so that their writes conflict.
fn work_after(producers: &mut [Application], event: &str) {
    for _ in 0..5 {
        producers.iter_mut().for_each(Application::submit);
        producers.iter_mut().for_each(|producer| producer.has_results_after(event));
    }
}

fn keys(server: &Server) -> i64 {
    server.run("DBSIZE").integer()
}

fn workers_move(program: fn() -> Command) {
    let mut sites = Sites::start(2, &[]).unwrap();
    let worker_at = |server: &Server| Application::spawn(program(), server, "worker");
    let mut producers: Vec<_> = sites.servers.iter().map(|at| Application::spawn(program(), at, "producer")).collect();
    let worker = worker_at(&sites.servers[0]);
    work_after(&mut producers, "the start");

    // Both sites queue jobs while there is neither a worker nor a link.
    drop(worker);
    sites.sync();
    sites.cut();
    for (producer, server) in producers.iter_mut().zip(&sites.servers) {
        let before = keys(server);
        producer.submit();
        wait::until("a queued job", || keys(server) > before);
    }
    for (from, server) in sites.servers.iter().enumerate() {
        sites.route(from, |_| false);
        server.connect().expect("SITE WAIT 0", "(integer) 1");
    }
    let worker = worker_at(&sites.servers[1]);
    producers.iter_mut().for_each(|producer| producer.has_results_after("a partition"));
    work_after(&mut producers, "the move");

    drop(worker);
    producers.truncate(1);
    sites.sync();
    sites.servers[1].kill();
    let worker = worker_at(&sites.servers[0]);
    work_after(&mut producers, "the loss of a site");

    drop((worker, producers));
    sites.servers[1].boot();
    sites.sync();
}

#[test]
fn bullmq_continues_when_its_workers_move() {
    workers_move(|| node("bullmq_sites"));
}

#[test]
fn celery_continues_when_its_workers_move() {
    workers_move(|| python("celery"));
}

#[test]
fn rq_continues_when_its_workers_move() {
    workers_move(|| python("rq"));
}
