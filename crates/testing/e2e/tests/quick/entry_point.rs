//! The entry point of the container image, with programs that print their arguments.

use std::os::unix::fs::symlink;
use std::process::Command;

use e2e::Output;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../utils/container/docker-entrypoint.sh");

#[test]
fn a_server_gets_the_variables_of_other_images() {
    let directory = tempfile::tempdir().unwrap();
    for name in ["redis-server", "valkey-server", "redis-sentinel", "redis-cli", "rubellite"] {
        symlink("/bin/echo", directory.path().join(name)).unwrap();
    }
    let run = |variables: &[(&str, &str)], line: &str| {
        let mut command = Command::new("/bin/sh");
        command.arg(SCRIPT).args(line.split_whitespace()).current_dir(directory.path());
        command.env_clear().env("PATH", directory.path()).envs(variables.iter().copied());
        Output::of(command).success().trim_end().to_owned()
    };
    let password = [("REDIS_PASSWORD", "a  $b *")];
    for (line, arguments) in [
        ("", "--requirepass a  $b *"),
        ("redis-server", "--requirepass a  $b *"),
        ("./valkey-server file --port 1", "file --requirepass a  $b * --port 1"),
        ("x.conf", "x.conf --requirepass a  $b *"),
        ("--requirepass own", "--requirepass a  $b * --requirepass own"),
        ("rubellite server x.conf", "server x.conf --requirepass a  $b *"),
        ("redis-server x.conf --sentinel", "x.conf --sentinel"),
        ("redis-sentinel x.conf", "x.conf"),
        ("redis-cli ping", "ping"),
        ("rubellite doctor", "doctor"),
        ("-v", "-v"),
    ] {
        assert_eq!(run(&password, line), arguments, "{line}");
    }
    let flags = [("REDIS_ARGS", "--bind *"), ("REDIS_EXTRA_FLAGS", "--hz  5"), ("VALKEY_EXTRA_FLAGS", "--port 2")];
    assert_eq!(run(&flags, "--port 1"), "--port 1 --bind * --hz 5 --port 2");
    assert_eq!(run(&flags, "redis-cli ping"), "ping");
    assert_eq!(run(&[("REDIS_PASSWORD", "")], "--port 1"), "--port 1");
}
