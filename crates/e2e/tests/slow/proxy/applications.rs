//! Applications with their ordinary single-server settings.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use e2e::{Output, Program, Server, python, require};

use super::deployment::{Group, cluster, proxy_of};

fn application(mut command: Command, file: &str, proxy: &Server) -> Command {
    command.arg(format!("{}/tests/slow/proxy/{file}", env!("CARGO_MANIFEST_DIR")));
    command.env("REDIS_URL", format!("redis://127.0.0.1:{}/0", proxy.port())).env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

fn runs_on_three_primaries(command: Command, file: &str) {
    let cluster = cluster(&Program::ours(), 0, &[]);
    let proxy = proxy_of(&cluster, &["--cross-slot", "split"]);
    let output = Output::of(application(command, file, &proxy));
    assert!(output.status.success() && output.stdout.ends_with("passed\n"), "{}{}", output.stdout, output.stderr);
    for node in &cluster.nodes {
        assert_ne!(node.info("rdb_changes_since_last_save"), "0", "a primary was not used");
    }
}

/// The application prints `fail over` when it wants that, and continues to submit jobs until it reads a line.
fn runs_through_failovers(file: &str) {
    let mut group = Group::start(&Program::ours(), "");
    let proxy = group.proxy(&[]);
    let mut child =
        application(Command::new(python()), file, &proxy).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    for request in ["fail over", "kill"] {
        assert_eq!(lines.next().as_deref(), Some(request));
        if request == "kill" {
            group.servers[group.primary()].wait_for_info("blocked_clients", "1");
            group.kill_primary();
        } else {
            group.fail_over();
        }
        writeln!(child.stdin.as_mut().unwrap()).unwrap();
    }
    assert_eq!(lines.next().as_deref(), Some("passed"));
    assert!(child.wait().unwrap().success());
}

#[test]
fn django_s_cache_works_on_three_primaries() {
    runs_on_three_primaries(Command::new(python()), "django_cache.py");
}

#[test]
fn sidekiq_works_on_three_primaries() {
    runs_on_three_primaries(require::tool("ruby"), "sidekiq_jobs.rb");
}

#[test]
fn rq_works_through_sentinel_failovers() {
    runs_through_failovers("rq_jobs.py");
}

#[test]
fn celery_works_through_sentinel_failovers() {
    runs_through_failovers("celery_jobs.py");
}
