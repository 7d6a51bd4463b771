//! `adopt --shards`: one server becomes a cluster behind a proxy at its address.
//!
//! ```text
//!   syncing                      switched over                       finished
//!   old    :6379 primary         proxy  :6379 ─► node 1              proxy :6379 ─► nodes 1 to N, and their replicas
//!   node 1 :7000 its replica     node 1 :7000 primary, all slots     old   :7003 detached
//!                                old    :7003 replica of node 1
//! ```
//!
//! Until `finish` the first node has all slots, so the replication stream applies in both directions. It keeps an
//! append-only file, and comes back from a crash as a primary. If the old server is a primary too and still has the
//! address, the node syncs from it again.
//!
//! The record has one pair per node: first the primaries, then their replicas in turn.
//!
//! `finish` starts, joins and checks the other nodes while `back` can still undo that, and again on each rerun.

mod compare;
mod join;
mod nodes;
mod plan;
mod preflight;
mod spread;
mod switch;
mod timeout;

use crate::place::{self, farewell};
use crate::recipe::Recipe;
use crate::record::Record;
use crate::step::Step;

pub use nodes::{is_blank, new_node};
pub use preflight::before_back;
pub use switch::{NODE_LEADS, SWITCH, before_takeover, first_node, proxy_address};

/// Notes in the record.
const SHARDS: &str = "shards";
const CROSS_SLOT: &str = "cross-slot";
/// Set if the nodes are those of `--nodes`.
const EXTERNAL: &str = "external-nodes";
/// The names of the checks of `doctor` that the old server failed.
const INHERITED: &str = "inherited";
const OLD_REPLICAS: &str = "old-replicas";
/// If the old server is on another host: the address of the proxy.
const PROXY: &str = "proxy";

pub const RECIPE: Recipe = Recipe {
    plan: plan::plan,
    rewrites: place::RECIPE.rewrites,
    reboot: place::RECIPE.reboot,
    revive: switch::revive,
    steps,
    prepare: |record| {
        let starts = record.pairs.iter().skip(1).map(|pair| Box::new(nodes::Start(pair.clone())) as Box<dyn Step>);
        let checks: [Box<dyn Step>; 2] = [Box::new(join::Join), Box::new(spread::Room)];
        [Box::new(preflight::Refresh) as Box<dyn Step>].into_iter().chain(starts).chain(checks).collect()
    },
    farewell: finish,
    stop_old: |work| farewell::stop(work, &work.record.pairs[0].clone()),
};

fn steps(record: &Record) -> Vec<Box<dyn Step>> {
    let Some(first) = record.pairs.first() else { return Vec::new() };
    let mut steps: Vec<Box<dyn Step>> = vec![
        Box::new(nodes::Start(first.clone())),
        Box::new(compare::Compare(first.clone())),
        Box::new(switch::Switch(first.clone(), proxy_address(record))),
    ];
    steps.extend(record.addresses(OLD_REPLICAS).into_iter().map(|at| Box::new(switch::Repoint(at)) as Box<dyn Step>));
    steps
}

fn finish(record: &Record) -> Vec<Box<dyn Step>> {
    let Some(first) = record.pairs.first() else { return Vec::new() };
    vec![Box::new(farewell::Release(first.clone())), Box::new(spread::Spread(shards(record))), Box::new(spread::Check)]
}

fn shards(record: &Record) -> usize {
    record.note(SHARDS).and_then(|count| count.parse().ok()).unwrap_or(1).max(1)
}
