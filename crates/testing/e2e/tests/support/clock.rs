//! Servers whose wall clock is wrong.

use e2e::{Output, Server, require};
use tempfile::TempDir;

const SOURCE: &str = "
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) time->tv_sec += SECONDS;
    return result;
}
";

/// Shifts the wall clock of a server from its next start on. The directory holds the library that does so.
pub fn shift(server: &mut Server, seconds: i32) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let library = directory.path().join("clock.so");
    std::fs::write(directory.path().join("clock.c"), SOURCE).unwrap();
    let mut compiler = require::tool("cc");
    compiler.args(["-shared", "-fPIC", &format!("-DSECONDS={seconds}"), "clock.c", "-o"]).arg(&library);
    compiler.current_dir(directory.path());
    assert!(Output::of(compiler).status.success());
    server.set_variable("LD_PRELOAD", library.to_str().unwrap());
    directory
}
