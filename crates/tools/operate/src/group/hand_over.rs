//! Moves the writes of a group to a server that replicates it, so that at most one side accepts writes.
//!
//! ```text
//!   check users ─► is it receiving? ─► fence ─► catch up ─► promote ─► close the fenced group ─► open the new side
//!                                      └─ a failure lifts the fence ─┘
//! ```
//!
//! Invariants
//! 1. A run lifts only a fence that it has set, and only until it has sent the promotion. An earlier run may have sent one.
//! 2. A killed run leaves the fence, because an expiry could give two primaries.

use std::time::Duration;

use client::Address;
use inspect::access::Access;
use inspect::compare::{Difference, differences};
use inspect::picture::Server;

use super::layout::leads;
use super::plan::ensure;
use crate::error::{Error, Result};
use crate::fence::{Fence, LastWrite, MAX_STALL, MIN_REPLICAS, VERSION, WriteLimit};
use crate::screen::say;
use crate::upgrade::fleet::Fleet;
use crate::upgrade::members::Outdated;
use crate::upgrade::operation::{Operation, attempt};
use crate::wait::Seen;

/// Its operation has the new side first, and then the members.
pub struct HandOver<'a> {
    access: &'a Access,
    target: &'a Address,
    members: &'a [Address],
    /// From before this run has fenced the group.
    former: Option<WriteLimit>,
    has_seen_fence: bool,
    may_be_promoted: bool,
}

/// Fails if clients of the group could not log in at the new side, or would lack rights there.
pub fn check(primary: &Server, target: &Server) -> Result<()> {
    let (found, address) = (differences(primary, target), &target.address);
    let users = Vec::from_iter(found.iter().filter(|it| it.fails_clients()).filter_map(|it| match it {
        Difference::User { name, .. } => Some(name.as_str()),
        _ => None,
    }));
    ensure!(
        users.is_empty(),
        "these users of the group are missing or differ on {address}: {}. Restart it with `shared-config yes`, or \
         copy the users",
        users.join(", ")
    );
    if primary.info.get("archive_state").is_some() && target.info.get("archive_state").is_none() {
        say(&format!("Warning: {address} has no archive-url, so backups end when it takes over."))?;
    }
    Ok(())
}

/// Fails if the writes may be going to a cluster.
pub fn check_no_cut_over(server: &Server) -> Result<()> {
    ensure!(
        WriteLimit::of(&server.config).fence() != Some(Fence::CutOver),
        "`rubellite cluster --from` has fenced {}, so a cluster may take the group's writes; see `rubellite doctor`",
        server.address
    );
    Ok(())
}

impl<'a> HandOver<'a> {
    pub fn new(access: &'a Access, target: &'a Address, members: &'a [Address]) -> HandOver<'a> {
        HandOver { access, target, members, former: None, has_seen_fence: false, may_be_promoted: false }
    }

    /// Runs the steps up to the promotion with a short timeout, and lifts the fence if they fail.
    pub fn guard(
        &mut self,
        operation: &mut Operation,
        steps: impl FnOnce(&mut Self, &mut Operation) -> Result<()>,
    ) -> Result<()> {
        let within = operation.within;
        operation.within = within.min(MAX_STALL);
        let result = steps(self, operation);
        operation.within = within;
        let Err(cause) = result else { return Ok(()) };
        let outcome = match self.former {
            _ if self.may_be_promoted => format!("{} may be promoted, so the group stays as it is.", self.target),
            None if self.has_seen_fence => {
                "The group still refuses writes, as an earlier run left it. See `rubellite doctor`.".to_owned()
            }
            None => "The group was not fenced.".to_owned(),
            Some(former) => self
                .lift(former, within)
                .unwrap_or_else(|error| format!("The group may still refuse writes: {error}. See `rubellite doctor`.")),
        };
        Err(Error::Check(format!("{cause}\n{outcome}")))
    }

    /// Waits until the new side has what the group has written so far, while the group serves.
    pub fn check_stream(&mut self, operation: &mut Operation) -> Result<()> {
        self.follow(operation, false).map(drop)
    }

    pub fn fence(&mut self, operation: &mut Operation) -> Result<()> {
        let (at, leader) = wait_for_leader(operation)?;
        check_no_cut_over(&leader)?;
        let limit = WriteLimit::of(&leader.config);
        self.former = (!is_fenced(&leader)).then_some(limit);
        set(operation, at, limit.with(Fence::Switch))
    }

    /// Waits until the new side has the last write. Returns the version of the shared configuration with the fence.
    pub fn catch_up(&mut self, operation: &mut Operation) -> Result<u64> {
        self.follow(operation, true)
    }

    pub fn promote(&mut self, operation: &mut Operation, command: &[&str]) -> Result<()> {
        operation.wait("sending the promotion", |fleet| {
            let earlier = std::mem::replace(&mut self.may_be_promoted, true);
            // Only an error reply shows that the command had no effect.
            attempt(fleet, 0, command).inspect_err(|_| self.may_be_promoted = earlier)
        })
    }

    /// Makes the group refuse reads too, if it has refused writes ever since [`Self::catch_up`] returned this version. Returns
    /// whether it has.
    pub fn close(version: u64, operation: &mut Operation) -> Result<bool> {
        let (at, leader) = wait_for_leader(operation)?;
        // An earlier run may have made this one change.
        let is_closed = WriteLimit::of(&leader.config) == WriteLimit::SWITCHED;
        let has_stayed_fenced = is_fenced(&leader) && leader.info.number(VERSION) == version + u64::from(is_closed);
        if has_stayed_fenced && !is_closed {
            set(operation, at, WriteLimit::SWITCHED)?;
        }
        Ok(has_stayed_fenced)
    }

    fn follow(&mut self, operation: &mut Operation, needs_fence: bool) -> Result<u64> {
        let mut last_write = LastWrite::default();
        operation.wait("waiting for the standby", |fleet| {
            let (servers, address) = (fleet.read_all().servers, self.target);
            let target = &servers[0];
            self.has_seen_fence = servers[1..].iter().any(is_fenced);
            self.may_be_promoted |= is_promoted(target);
            ensure!(!self.may_be_promoted, "{address} is no longer a replica");
            let Some(leader) = servers[1..].iter().find(|it| leads(it) && (!needs_fence || is_fenced(it))) else {
                return Ok(Seen::NotYet(format!(
                    "no member leads{}",
                    if needs_fence { " with the fence" } else { "" }
                )));
            };
            last_write.update(&leader.info);
            if target.info.is_linked() && last_write.is_on(&target.info) {
                return Ok(Seen::Is(leader.info.number(VERSION)));
            }
            // The heartbeats after the last write are no progress.
            fleet.progress.note(0, "offset", target.info.offset().min(last_write.offset) as f64);
            Ok(Seen::NotYet(match target.failure() {
                Some(_) => format!("{address} is unreachable: {}", target.silence()),
                None => format!("{address} does not receive the writes of {}", leader.address),
            }))
        })
    }

    /// Returns what has become of the group.
    fn lift(&self, former: WriteLimit, within: Duration) -> Result<String> {
        // A new operation outlasts the first Ctrl-C. Without the new side, it does not wait for that to answer.
        let mut group = Operation::new(Fleet::of(self.access, self.members, None), Outdated::NONE, within)?;
        let mut set_on_leader = |values| wait_for_leader(&mut group).and_then(|(at, _)| set(&mut group, at, values));
        set_on_leader(former)?;
        if !is_promoted(&Fleet::of(self.access, std::slice::from_ref(self.target), None).read(0)) {
            return Ok("The group accepts writes again.".to_owned());
        }
        let diverged = format!("{} was promoted meanwhile, so writes may have diverged.", self.target);
        Ok(match set_on_leader(former.with(Fence::Switch)) {
            Ok(()) => format!("{diverged} The group refuses writes again."),
            Err(error) => format!("{diverged} Stop the group, which may still accept writes: {error}"),
        })
    }
}

fn is_fenced(server: &Server) -> bool {
    WriteLimit::of(&server.config).fence() == Some(Fence::Switch)
}

fn is_promoted(target: &Server) -> bool {
    !target.info.is_empty() && !target.is_replica()
}

fn set(operation: &mut Operation, at: usize, limit: WriteLimit) -> Result<()> {
    operation.send(at, &limit.command().each_ref().map(String::as_str))
}

fn wait_for_leader(operation: &mut Operation) -> Result<(usize, Server)> {
    operation.wait("waiting for the group", |fleet| {
        let is_leader = |it: &Server| it.is_member() && leads(it) && it.config.get(MIN_REPLICAS).is_some();
        let leader = fleet.read_all().servers.into_iter().enumerate().find(|(_, it)| is_leader(it));
        Ok(leader.map_or_else(|| Seen::NotYet("no member leads".to_owned()), Seen::Is))
    })
}
