//! Job queues move from Valkey into a group with TLS, and back, with `rubellite move`. This area installs their libraries.
//!
//! The producer numbers its jobs with the counter `submitted`, and each job adds its number to the set `done`.

use std::process::Command;

use e2e::{Builder, Program, Server, require, tls, wait};

use crate::support::moving::{MEMBER, Move, apply};
use crate::support::queues::Application;

fn done(server: &Server) -> i64 {
    server.read("SCARD done").integer()
}

/// The application runs at `source`, and is stopped by `--stop-writers`, with jobs in its queue.
fn leave(program: fn() -> Command, source: &Server, url: &str, tool: &Move) {
    let before = done(source);
    let [worker, mut producer] = ["worker", "producer"].map(|role| Application::spawn_at(program(), url, role));
    producer.works_after("the start");
    wait::until("the worker to run a job", || done(source) > before);
    producer.submit();
    let run = tool.stop_in_hook();
    producer.has_results_after("the copy");
    drop(worker);
    producer.works_after("the end of the worker");
    drop(producer);
    run.expect(0, "nothing was missed");
}

fn loses_no_job(program: fn() -> Command) {
    e2e::rubellite_only!("rubellite move");
    let old = Builder::of(&Program::valkey()).config("rename-command PSYNC ''; rename-command SYNC ''").server();
    apply(&old, "ACL SETUSER app on >secret ~* &* +@all");
    let group = Builder::ours().shared("between").tls().members(3);
    let new = &group.servers[group.settle()];
    let plain = format!("redis://app:secret@{}/0", old.address());
    // Python rejects the test authority, which has no key usage.
    let [certificate, key] = ["client.crt", "client.key"].map(tls::file);
    let options = format!("ssl_cert_reqs=none&ssl_certfile={certificate}&ssl_keyfile={key}");
    let secure = format!("rediss://app:secret@{}/0?{options}", e2e::members::front(new));
    let tool = |way: &str| {
        Move::new(new.address(), way, &format!("redis://{}", old.address())).with(&MEMBER).with(&tls::client_flags())
    };

    leave(program, &old, &plain, &tool("--from"));
    leave(program, new, &secure, &tool("--to").with(&["--replace"]));

    // Three batches of 50 on each side, of which the last is still waiting.
    old.connect().expect("GET submitted", "\"300\"");
    assert!(done(&old) <= 250);
    let _worker = Application::spawn_at(program(), &plain, "worker");
    wait::until(|| format!("all jobs to run; {} have", done(&old)), || done(&old) == 300);
}

#[test]
fn bullmq_moves_into_a_group_and_back() {
    loses_no_job(|| {
        let mut command = require::ioredis();
        command.arg("bullmq_numbered.cjs");
        command
    });
}

#[test]
fn celery_moves_into_a_group_and_back() {
    loses_no_job(|| {
        let mut command = require::virtual_environment("celery");
        command.arg("celery_numbered.py");
        command
    });
}
