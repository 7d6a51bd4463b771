//! A resolver whose every lookup takes longer than a connection attempt may.

use e2e::{Builder, Output, require, wait};
use tempfile::TempDir;

/// The name `slow.test` resolves to the loopback address after five seconds. No name server is asked.
const SOURCE: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    if (name && !strcmp(name, "slow.test")) sleep(5), name = "127.0.0.1";
    return ((typeof(&getaddrinfo))dlsym(RTLD_NEXT, "getaddrinfo"))(name, service, hints, found);
}
"#;

/// The directory holds the library.
fn with_slow_resolver() -> (Builder, TempDir) {
    let directory = TempDir::new().unwrap();
    std::fs::write(directory.path().join("slow.c"), SOURCE).unwrap();
    let mut compiler = require::tool("cc");
    compiler.args(["-shared", "-fPIC", "slow.c", "-o", "slow.so"]).current_dir(directory.path());
    assert!(Output::of(compiler).status.success());
    (Builder::ours().variable("LD_PRELOAD", directory.path().join("slow.so").to_str().unwrap()), directory)
}

#[test]
fn sites_link_up() {
    let ((first, _library), (second, _other)) = (with_slow_resolver(), with_slow_resolver());
    let (a, b) = (first.config("site-name a").server(), second.config("site-name b").server());
    a.connect().expect(&format!("CONFIG SET site-peers b=slow.test:{}", b.port()), "OK");
    b.connect().expect(&format!("CONFIG SET site-peers a=slow.test:{}", a.port()), "OK");
    wait::until("a write arrives", || {
        a.run("SET key value");
        b.run("GET key").to_string().contains("value")
    });
}

#[test]
fn a_request_that_is_repeated_connects() {
    let (builder, _library) = with_slow_resolver();
    let (source, target) = (builder.server(), builder.server());
    source.connect().expect("SET key value", "OK");
    let migrate = format!("MIGRATE slow.test {} key 0 2000 COPY REPLACE", target.port());
    wait::until("MIGRATE succeeds", || source.run(&migrate).to_string() == "OK");
}
