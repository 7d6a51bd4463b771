//! Servers whose wall clock is wrong.

use std::fs::{self, File};
use std::io::Write;

use e2e::{Output, Server, require};
use tempfile::TempDir;

const SOURCE: &str = "
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
static volatile int *seconds;
__attribute__((constructor)) static void map(void) {
    seconds = mmap(0, sizeof(int), PROT_READ, MAP_SHARED, open(SECONDS, O_RDONLY), 0);
}
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (seconds && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) time->tv_sec += *seconds;
    return result;
}
";

/// Holds the library that shifts a clock, and the file from which that reads the amount.
pub struct Shift(TempDir);

impl Shift {
    /// Steps the clock, also while the server runs.
    pub fn set(&self, seconds: i32) {
        let file = File::options().write(true).create(true).truncate(false).open(self.0.path().join("seconds"));
        file.unwrap().write_all(&seconds.to_ne_bytes()).unwrap();
    }
}

/// Shifts the wall clock of a server from its next start on.
pub fn shift(server: &mut Server, seconds: i32) -> Shift {
    let shift = Shift(tempfile::tempdir().unwrap());
    shift.set(seconds);
    let [source, library, amount] = ["clock.c", "clock.so", "seconds"].map(|name| shift.0.path().join(name));
    fs::write(&source, SOURCE).unwrap();
    let mut compiler = require::tool("cc");
    compiler.args(["-shared", "-fPIC", &format!("-DSECONDS={amount:?}"), "-o"]).args([&library, &source]);
    assert!(Output::of(compiler).status.success());
    server.set_variable("LD_PRELOAD", library.to_str().unwrap());
    shift
}
