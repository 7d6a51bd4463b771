//! The kinds in which ours takes over the old address: one server, a primary with replicas, the same with Sentinels.
//!
//! ```text
//!   before                        copying                                  handed over
//!   old  :6379 primary            old  :6379 primary                       ours :6379 primary
//!                                 ours :7000 replica, not announced        old  :7003 replica of :6379
//! ```
//!
//! Every address stays what it was to everybody else: replicas that follow `host:6379`, here or on other machines, clients, and
//! Sentinels find ours there, and nobody has to be told. A Sentinel sees a server that has begun anew. For that ours has to run
//! on the same machine as the server whose place it takes; a replica on another machine stays, follows ours, and is adopted there.
//!
//! | file | question |
//! |---|---|
//! | `members.rs` | who gets one of ours, and what is in the way of that |
//! | `doors.rs` | which ports a server has before, meanwhile and after |
//! | `copy.rs` | ours starts, copies, and is compared |
//! | `seated.rs` | where one of the two listens now, and its role |
//! | `seat.rs` | ours and the old one change places, in either direction |
//! | `promote.rs` | the moment in which writes wait |
//! | `farewell.rs` | the old ones are let go |

pub mod copy;
pub mod doors;
mod farewell;
mod members;
mod promote;
pub mod seat;
pub mod seated;

use crate::pair;
use crate::recipe::Recipe;
use crate::record::Record;
use crate::step::Step;

pub const RECIPE: Recipe = Recipe {
    plan: |deployment, request, findings| {
        findings.extend(members::findings(deployment));
        if request.access.server.is_secure() {
            findings.extend(members::plain_links(deployment));
        }
        let mut record =
            Record::plan(deployment.kind, &pair::assign(members::members(deployment)?, request.base_port)?);
        members::note_sentinels(&mut record, deployment).map(|()| record)
    },
    rewrites: members::rewrites,
    reboot: members::reboot,
    steps,
    farewell: farewell::steps,
    stop_old: |work| work.record.pairs.clone().iter().try_for_each(|pair| farewell::stop(work, pair)),
};

fn steps(record: &Record) -> Vec<Box<dyn Step>> {
    let mut steps: Vec<Box<dyn Step>> = Vec::new();
    steps.extend(record.sentinels().into_iter().map(|at| Box::new(farewell::Watcher(at)) as Box<dyn Step>));
    // All copies are under way before the first is waited for, so that a primary writes one snapshot for all of them.
    steps.extend(record.pairs.iter().map(|pair| Box::new(copy::Start(pair.clone())) as Box<dyn Step>));
    steps.extend(record.pairs.iter().map(|pair| Box::new(copy::Compare(pair.clone())) as Box<dyn Step>));
    steps.extend(record.pairs.iter().map(|pair| Box::new(seat::Exchange(pair.clone())) as Box<dyn Step>));
    steps
}
