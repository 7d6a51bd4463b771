//! Job queues with their single-server settings, and with the hash tags of `docs/guide/job-queues.md`.
//!
//! Each program starts one worker. For each line of input it submits a batch of jobs, checks their results and prints `working`.
//! Between lines it keeps the worker busy and ignores errors, because a failure can lose a job that is in flight.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

use e2e::{Program, Server, require, wait};

use super::deployment::{self, Group};

const TAG: &str = "{jobs}";

struct Application {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Application {
    fn start(mut command: Command, proxy: &Server) -> Application {
        command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/slow/proxy/queues"));
        command.env("REDIS_URL", format!("redis://{}/0", proxy.address()));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut application = Application { output: BufReader::new(child.stdout.take().unwrap()), child };
        application.works_after("the start");
        application
    }

    fn works_after(&mut self, event: &str) {
        writeln!(self.child.stdin.as_mut().unwrap()).unwrap();
        let mut line = String::new();
        self.output.read_line(&mut line).unwrap();
        assert_eq!(line, "working\n", "after {event}");
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        // Waiting closes the program's input, at which it stops its worker.
        let _ = self.child.wait();
    }
}

/// Each library has its own virtual environment, because they need different versions of redis-py.
fn python(library: &str) -> Command {
    let mut command = require::virtual_environment(library);
    command.arg(format!("{library}_jobs.py"));
    command
}

fn node(library: &str) -> Command {
    let mut command = require::ioredis();
    command.arg(format!("{library}_jobs.cjs"));
    command
}

fn survives_failovers(command: Command) {
    let mut group = Group::start(&Program::ours(), "");
    let proxy = group.proxy(&["--unknown-outcome", "close"]);
    let mut application = Application::start(command, &proxy);

    group.fail_over();
    application.works_after("a planned failover");

    group.kill_primary();
    application.works_after("a kill");

    let hung = group.primary();
    group.servers[hung].signal("STOP");
    wait::until("a new primary", || group.primary() != hung);
    application.works_after("a hang");
    group.servers[hung].signal("CONT");
    group.settle();
    application.works_after("the return of the hung primary");
}

fn runs_on_a_cluster(mut command: Command) {
    let cluster = deployment::cluster(&Program::ours(), 1, &[]);
    let proxy = deployment::proxy_of(&cluster, &["--unknown-outcome", "close"]);
    command.env("HASH_TAG", TAG);
    let mut application = Application::start(command, &proxy);

    deployment::migrate_atomically(&cluster, TAG);
    application.works_after("a slot migration");
    deployment::fail_over(&cluster, TAG);
    application.works_after("a planned failover");
    assert!(!proxy.log().contains("CROSSSLOT"), "{}", proxy.log());
}

#[test]
fn bullmq_survives_a_failover_a_kill_and_a_hang() {
    survives_failovers(node("bullmq"));
}

#[test]
fn celery_survives_a_failover_a_kill_and_a_hang() {
    survives_failovers(python("celery"));
}

#[test]
fn rq_survives_a_failover_a_kill_and_a_hang() {
    survives_failovers(python("rq"));
}

#[test]
fn bullmq_runs_on_a_cluster_with_a_hash_tag() {
    runs_on_a_cluster(node("bullmq"));
}

#[test]
fn bull_runs_on_a_cluster_with_a_hash_tag() {
    runs_on_a_cluster(node("bull"));
}

#[test]
fn celery_runs_on_a_cluster_with_a_hash_tag() {
    runs_on_a_cluster(python("celery"));
}

#[test]
fn rq_runs_on_a_cluster_with_a_hash_tag() {
    runs_on_a_cluster(python("rq"));
}

#[test]
fn dramatiq_runs_on_a_cluster_with_a_hash_tag() {
    runs_on_a_cluster(python("dramatiq"));
}

#[test]
fn arq_runs_on_a_sentinel_group() {
    let group = Group::start(&Program::ours(), "");
    let proxy = group.proxy(&[]);
    let mut application = Application::start(python("arq"), &proxy);
    group.fail_over();
    application.works_after("a planned failover");
}
