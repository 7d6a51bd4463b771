//! Restarts servers in turn, and stops at the first one that is worse than before.
//!
//! "Before" is the primary of its shard when the run begins. So a roll can repair what all servers lack, and a rerun with the
//! same wrong files stops at the same server.

use std::time::{Duration, Instant};

use cluster_admin::defect::{Area, Defect};
use cluster_admin::order::{Members, Step};
use inspect::picture::Server;
use inspect::text::shown;

use super::effects;
use super::members::defects;
use super::operation::{Operation, line};
use crate::error::{Error, Result};
use crate::wait::Seen;

/// How long a defect that may pass is awaited. A server repeats a failed request to its archive within this time.
const GRACE: Duration = Duration::from_secs(12);

impl Operation {
    /// Restarts the outdated servers. `announce` is called with each one before its restart.
    pub fn roll(
        &mut self,
        homes: &[usize],
        planned: &[Step],
        mut announce: impl FnMut(usize) -> Result<()>,
    ) -> Result<()> {
        let (mut members, picture, outdated) = (self.settle()?, self.fleet.read_all(), self.outdated.clone());
        let former = Vec::from_iter(members.0.iter().enumerate().map(|(at, member)| {
            // No failover passes on the defects of a standby.
            let servers = [members.leader(at)].into_iter().chain((!member.may_lead).then_some(at));
            Vec::from_iter(servers.flat_map(|at| defects(&picture, &picture.servers[at])))
        }));
        let is_worse = |at: usize, server: &Server, defect: &Defect| {
            !(server.is_replica() && outdated.includes(server)) && defect.is_new(&former[at])
        };
        while let Some(step) = members.next(homes) {
            if let Some(danger) = members.dangers(&[step]).pop() {
                return Err(Error::DataLoss(danger));
            }
            if matches!(step, Step::Pause(_)) && !planned.contains(&step) {
                return Err(Error::Unplanned(line(&members, step, homes)));
            }
            members = self.step(&line(&members, step, homes), |it| match step {
                Step::Restart(at) | Step::Pause(at) => {
                    let before = it.read(at)?;
                    announce(at)?;
                    let settled = it.restart(at).and_then(|()| it.settle());
                    let checked = settled.and_then(|members| it.await_health(is_worse).map(|()| members));
                    checked.map_err(|cause| it.name_changes(at, &before, cause))
                }
                Step::HandOver { from, to } => {
                    it.hand_over(&members, from, to, homes.contains(&to))?;
                    let members = it.settle()?;
                    it.await_health(is_worse).map_err(|cause| it.fail_back(&members, from, cause)).map(|()| members)
                }
            })?;
        }
        Ok(())
    }

    /// Waits until no server has a defect that `counts`. It fails without waiting if only a correction can end one.
    pub fn await_health(&mut self, counts: impl Fn(usize, &Server, &Defect) -> bool) -> Result<()> {
        let mut since = None;
        self.wait("waiting for writes and backups", |fleet| {
            let picture = fleet.read_all();
            let servers = picture.servers.iter().enumerate();
            let all =
                servers.flat_map(|(at, it)| defects(&picture, it).into_iter().map(move |defect| (at, it, defect)));
            let worst = all.filter(|(at, it, defect)| counts(*at, it, defect)).min_by_key(|(.., defect)| defect.area);
            let Some((at, server, defect)) = worst else { return Ok(Seen::Is(())) };
            let text = shown(&format!("{} {defect}", fleet.names[at]));
            if defect.area >= Area::FirstBackup {
                since = None;
                fleet.progress.note(at, "upload", server.info.real("archive_uploaded_bytes"));
            } else if !defect.area.may_pass() || since.get_or_insert_with(Instant::now).elapsed() > GRACE {
                return Err(Error::Check(text));
            }
            Ok(Seen::NotYet(text))
        })
    }

    /// The end of a task that has taken all its steps. It succeeds only if the servers are healthy.
    pub fn conclude(&mut self) -> Result<()> {
        self.await_health(|_, _, _| true).map_err(|cause| Error::Finished(Box::new(cause)))
    }

    /// Some defects show only on a primary, such as an archive that can be read but not written. The former primary has not
    /// restarted yet, so it still has the settings that work.
    fn fail_back(&mut self, members: &Members, former: usize, cause: Error) -> Error {
        if matches!(cause, Error::Interrupted) || !members.0[former].is_old {
            return cause;
        }
        let name = &members.0[former].name;
        Error::Check(match self.hand_over(members, members.leader(former), former, true).and_then(|()| self.settle()) {
            Ok(_) => format!("{cause}\n{name} has not restarted, and is the primary again."),
            Err(error) => format!("{cause}\nThe failover back to {name} has failed: {error}"),
        })
    }

    /// Adds to an error what the restart has changed. For a server that does not answer, only the profile shows that.
    fn name_changes(&mut self, at: usize, before: &Server, cause: Error) -> Error {
        let after = self.fleet.read(at);
        let changes = match after.failure() {
            Some(_) => effects::unlike_profile(&self.fleet, before, |_| true),
            None => effects::changes(before, &after),
        };
        let has_restarted = after.info.get("run_id") != before.info.get("run_id");
        if matches!(cause, Error::Interrupted) || !has_restarted || changes.is_empty() {
            return cause;
        }
        let (name, changes) = (&self.fleet.names[at], changes.join(", "));
        Error::Check(format!("{cause}\nThe restart of {name} has changed {changes}. Correct its files."))
    }
}
