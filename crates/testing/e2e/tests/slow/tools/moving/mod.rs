//! `rubellite move` from Valkey and Redis, into groups and clusters, and under faults.

mod faults;
mod from_group;
mod relay;
mod sources;
mod targets;

use e2e::load::{Endpoint, Job, Load, keys};
use e2e::{Builder, Members, Program, Server};

const COMPLETE: &str = "nothing was missed";

fn valkey() -> Builder {
    Builder::of(&Program::valkey())
}

fn group() -> Members {
    Builder::ours().shared("between").members(3)
}

fn primary(group: &Members) -> &Server {
    &group.servers[group.settle()]
}

fn start_load(endpoint: Endpoint, name: &str) -> Load {
    // A former source answers reads with the data of the cut-over.
    Load::start(endpoint, [Job { checks_reads: false, ..Job::append(keys(name, 50)) }])
}

/// Stops the clients, and asserts that the target has their acknowledged writes and none that was refused.
#[track_caller]
fn verify(load: &mut Load, target: &Server) {
    load.stop();
    load.verify_at(&Endpoint::fixed(target));
}
