//! Django's cache at two sites that evict.

use std::process::Command;

use e2e::{Output, python};

use crate::support::sites::Sites;

#[test]
fn django_s_cache_evicts_and_clears_at_both_sites() {
    let sites = Sites::start(2, &["--maxmemory", "32mb", "--maxmemory-policy", "allkeys-lru"]).unwrap();
    let mut command = Command::new(python());
    command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/slow/active_active/django_cache.py"));
    command.args(sites.servers.iter().map(|server| format!("redis://{}/0", server.address())));
    let output = Output::of(command);
    assert!(output.status.success() && output.stdout.ends_with("passed\n"), "{}{}", output.stdout, output.stderr);
    sites.sync();
}
