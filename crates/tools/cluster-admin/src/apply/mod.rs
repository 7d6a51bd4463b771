//! One pass of `rubellite cluster`, over the caller's connections or the simulator's network.
//!
//! ```text
//!   Layout ─► read ─► Survey ─► input rules ─► planner ─► Step ─► Pacer ─► send
//!              ▲                                                            │
//!              └────────────────────────────────────────────────────────────┘
//! ```
//!
//! The input rules run in every pass, so a layout that becomes outdated during a run removes nothing either.

mod input;
mod network;
mod pacer;
mod read;
mod survey;
#[cfg(test)]
mod tests;

use std::net::IpAddr;

use discovery::HostPort;

pub use self::network::{Network, send};
pub use self::pacer::Pacer;
pub use self::read::read;
pub use self::survey::{Survey, endpoint};
use crate::planner::{self, Kind, Member, Next, step};

impl Survey {
    /// The input rules alone: a blocker, or a wait for the peers' verdict on an unlisted node.
    pub fn refusal(&self, may_remove: bool) -> Option<Next> {
        input::refusal(self, may_remove)
    }

    pub fn next(&self, may_remove: bool) -> Next {
        let next = input::unrelated_data(self)
            .or_else(|| self.refusal(may_remove))
            .or_else(|| self.set_host_names())
            .or_else(|| planner::cancel_overflow(&self.cluster))
            .unwrap_or_else(|| planner::next(&self.cluster));
        match (&next, &self.unread) {
            (Next::Step(step), Some(reason)) if matches!(step.kind, Kind::AssigningSlots | Kind::MovingSlots) => {
                Next::Wait(reason.clone())
            }
            _ => next,
        }
    }

    /// Makes each node that is listed by name announce that name, so that redirections match its certificate.
    pub fn set_host_names(&self) -> Option<Next> {
        let set = |member: &Member| {
            let host = HostPort::parse(&member.name)?.host;
            let is_new = host.parse::<IpAddr>().is_err() && !member.node()?.hostname.eq_ignore_ascii_case(host);
            // Servers refuse a name with an underscore, which no certificate can have.
            (is_new && !host.contains('_')).then(|| member.send(&["CONFIG", "SET", "cluster-announce-hostname", host]))
        };
        step(Kind::Naming, "setting host names", self.listed().filter_map(set))
    }
}
