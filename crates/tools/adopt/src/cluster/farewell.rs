//! The old nodes are forgotten, and a cluster of ours is left.
//!
//! They are not reset, since that would empty them. Nobody of ours knows them from then on; they themselves go on to follow ours and
//! to send clients there, until somebody stops them.

use operate::wait::Seen;

use super::hand_over::lead;
use super::join::forget;
use super::members::{self, Member, Side};
use crate::error::{Error, Result};
use crate::record::Record;
use crate::step::Step;
use crate::work::{Work, local_set};

/// A `cluster-node-timeout` that never runs out: ten years. Valkey sends `MEET` to a node that has not connected to it for that long,
/// and would be a member again as soon as its ban has ended.
const NEVER_MS: &str = "315360000000";

struct Forget;

pub fn steps(_: &Record) -> Vec<Box<dyn Step>> {
    vec![Box::new(Forget)]
}

pub fn stop_old(work: &mut Work) -> Result<()> {
    for member in members::all(work).into_iter().filter(|member| member.side == Side::Old) {
        // Another node may have got the address since.
        if work.record.note(&format!("node-{}", member.pair)) == Some(member.node.id.as_str()) {
            let link = work.connect(&member.address)?;
            work.shut_down(link)?;
        }
    }
    Ok(())
}

impl Step for Forget {
    fn name(&self) -> String {
        "forget".to_owned()
    }

    fn plan(&self) -> String {
        "remove the old nodes from the cluster (CLUSTER FORGET)".to_owned()
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        // One of the old nodes may have been elected since.
        lead(work, Side::Ours)?;
        let members = members::all(work);
        let (ours, old): (Vec<&Member>, Vec<&Member>) = members.iter().partition(|member| member.side == Side::Ours);
        if let Some(pair) = work.record.pairs.iter().find(|pair| ours.iter().all(|member| member.pair != pair.number)) {
            return Err(Error::Unreachable(pair.ours()));
        }
        for member in &old {
            // Nobody would vote for it; it need not try. A server that does not let us say so is as good.
            let mut link = work.connect(&member.address)?;
            link.try_ask(&["CONFIG", "SET", "cluster-replica-no-failover", "yes"])?;
            let verb = local_set(&mut link)?;
            if link.try_ask(&["CONFIG", verb, "cluster-node-timeout", NEVER_MS])?.as_error().is_some() {
                work.screen
                    .tell(&format!("{} refuses CONFIG SET: stop it within a minute, or it may rejoin", member.address));
            }
        }
        let count = work.record.pairs.len();
        work.wait("waiting until the old nodes are forgotten", |work| {
            let mut known = 0;
            for member in &ours {
                for node in members::nodes(&mut work.connect(&member.address)?)? {
                    let is_ours = ours.iter().any(|own| own.node.id == node.id);
                    if !is_ours {
                        known += 1;
                        forget(work, member, &node.id)?;
                    }
                }
            }
            Ok(if known == 0 { Seen::Is(()) } else { Seen::NotYet(format!("{known} old nodes are still known")) })
        })?;
        work.screen.tell(&format!("the cluster now consists of {count} Rubellite nodes"));
        work.screen.tell("the old nodes remain replicas, and redirect clients to it, until you stop them");
        work.screen.tell("do not restart an old node: it may rejoin the cluster");
        Ok(())
    }
}
