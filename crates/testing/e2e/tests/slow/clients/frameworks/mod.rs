//! Frameworks that need search, with their default settings. Each program asserts its own results.

use e2e::{Output, Server, require};

fn does_its_main_jobs(framework: &str) {
    let mut command = require::virtual_environment("frameworks");
    let server = Server::start(&[]);
    command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/slow/clients/frameworks"));
    let url = format!("redis://{}", server.address());
    command.arg(format!("{framework}_app.py")).env("REDIS_URL", &url).env("REDIS_OM_URL", &url);
    let output = Output::of(command);
    assert!(output.status.success(), "{}{}", output.stdout, output.stderr);
}

#[test]
fn langchain() {
    does_its_main_jobs("langchain");
}

#[test]
fn langgraph() {
    does_its_main_jobs("langgraph");
}

#[test]
fn redis_om() {
    does_its_main_jobs("redis_om");
}

#[test]
fn redisvl() {
    does_its_main_jobs("redisvl");
}
