//! Prerequisites of the slow tier. Each function panics if its prerequisite is missing, so that no test passes without having run.
//!
//! Real servers come from [`Program::valkey`](crate::Program::valkey) and [`Program::redis`](crate::Program::redis), network
//! namespaces from [`Hosts::new`](crate::Hosts::new).

use std::path::PathBuf;
use std::process::Command;

/// Fails the test because `what` is missing.
pub fn missing(what: &str) -> ! {
    panic!("missing prerequisite: {what} (`.ci/verify` installs what the slow tier needs)")
}

/// A program on `PATH`, such as `openssl` or `chromium`.
pub fn tool(name: &str) -> Command {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).map(|directory| directory.join(name)).find(|file| file.is_file());
    Command::new(found.unwrap_or_else(|| missing(&format!("{name} on PATH"))))
}

/// The test runs as root.
pub fn root() {
    if !rustix::process::geteuid().is_root() {
        missing("root privileges");
    }
}

/// A Python interpreter that has redis-py: the system's, or the first one on `PATH`.
pub fn python() -> &'static str {
    let has_client = |python: &&str| succeeds(Command::new(python).args(["-c", "import redis.cluster"]));
    ["/usr/bin/python3", "python3"].into_iter().find(has_client).unwrap_or_else(|| missing("python3 with redis-py"))
}

/// The Python of a virtual environment in `$RUBELLITE_VENVS`.
pub fn virtual_environment(name: &str) -> Command {
    let python = std::env::var_os("RUBELLITE_VENVS").map(|all| PathBuf::from(all).join(name).join("bin/python"));
    let python = python.filter(|python| python.exists());
    let mut command = Command::new(python.unwrap_or_else(|| missing(&format!("$RUBELLITE_VENVS/{name}"))));
    command.env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

/// Node, with ioredis on `NODE_PATH`.
pub fn ioredis() -> Command {
    if !succeeds(tool("node").args(["-e", "require('ioredis')"])) {
        missing("ioredis on NODE_PATH");
    }
    tool("node")
}

/// Node, with playwright-core and ioredis on `NODE_PATH`.
pub fn playwright() -> Command {
    if !succeeds(tool("node").args(["-e", "require.resolve('playwright-core')"])) {
        missing("playwright-core on NODE_PATH");
    }
    ioredis()
}

/// A file or directory of Valkey's source tree, which is expected in `$RUBELLITE_PEERS/suite`.
pub fn valkey_source(path: &str) -> PathBuf {
    let file = std::env::var_os("RUBELLITE_PEERS").map(|peers| PathBuf::from(peers).join("suite").join(path));
    file.filter(|file| file.exists()).unwrap_or_else(|| missing(&format!("$RUBELLITE_PEERS/suite/{path}")))
}

fn succeeds(command: &mut Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}
