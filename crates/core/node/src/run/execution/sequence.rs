//! Runs the commands of a queued transaction or of an import, inside one atomic operation that has its locks.
//!
//! They take the same loop as a pipeline: consecutive data commands are planned together, and follow each other in one
//! view of the keyspace. Nothing is committed here.

use command::registry::RowId;
use resp::args::Args;
use session::Client;

use super::busy::OtherClients;
use super::group::observes_each_command;
use crate::control::Control;
use crate::handlers::Role;
use crate::run::admission::{Admission, Circumstances, judge};
use crate::run::effects::denials;
use crate::run::locking::plan::{PLANNED, Plan, Planned};
use crate::run::{Executor, Outcome};

/// A view of this many shards costs about as much as a follower saves.
const SHARDS_PER_FOLLOWER: usize = 64;

/// Called after each leader and its followers, with their number and the start of the last reply. Only the last of them
/// can have failed.
pub(crate) type After<'a, 's> = dyn FnMut(&mut Executor<'s>, &mut Client, usize, usize) + 'a;

impl<'s> Executor<'s> {
    /// Runs all `commands`, unless a script among them asks for a restart.
    pub(crate) fn perform_all(
        &mut self,
        client: &mut Client,
        commands: &mut dyn Iterator<Item = (RowId, Args<'_>)>,
        meanwhile: &mut dyn OtherClients,
        after: &mut After<'_, 's>,
    ) {
        loop {
            let mut plan = Plan::default();
            for (id, args) in (&mut *commands).take(PLANNED) {
                plan.add_command(self.server, Some(id), args);
            }
            let mut cursor = plan.cursor();
            let planned = cursor.requests.len();
            while let [leader @ Planned { id: Some(id), .. }, rest @ ..] = cursor.requests {
                // A command may have published another value.
                let control = self.control();
                if !self.refuse_part(client, &control, leader) {
                    cursor.followers = self.followers_of_part(client, &control, leader, rest);
                    let ready = self.ready(*id, leader.args);
                    let from = self.perform_for(self.op.purpose, client, &control, &ready, &mut cursor, meanwhile);
                    if self.op.interruption == Some(Outcome::Restart) {
                        return;
                    }
                    after(self, client, rest.len() + 2 - cursor.requests.len(), from);
                }
                cursor.advance();
            }
            if planned < PLANNED {
                return;
            }
        }
    }

    /// The user's rights may have changed since a command was queued.
    fn judge_part(&self, client: &Client, control: &Control, part: &Planned<'_>) -> Admission {
        let Some(id) = part.id.filter(|_| !self.obeys()) else { return Admission::Run };
        let how = Circumstances { in_exec: true, ..Circumstances::default() };
        judge(self.server, control, client, id, self.server.registry.row(id), part.args, &how)
    }

    /// Answers a command that may not run. Returns whether it has.
    fn refuse_part(&mut self, client: &mut Client, control: &Control, part: &Planned<'_>) -> bool {
        let error = match (self.judge_part(client, control, part), part.id) {
            (Admission::Refuse(error) | Admission::Redirect(error), _) => error,
            (Admission::Deny(denied), Some(id)) => {
                denials::note(self, client, self.server.registry.row(id), &part.args, denied);
                denied.error_in_exec()
            }
            _ => return false,
        };
        self.report_error(error.code());
        client.out.error(&error);
        true
    }

    fn followers_of_part(
        &self,
        client: &Client,
        control: &Control,
        leader: &Planned<'_>,
        rest: &[Planned<'_>],
    ) -> usize {
        let is_data = |part: &Planned<'_>| matches!(part.role, Role::Data(..));
        if !is_data(leader)
            || !self.commits_later()
            || self.scripts.withheld.is_on
            || client.tracks.is_some()
            || observes_each_command(self.server, control)
        {
            return 0;
        }
        let is_free = control.users.is_free(client.user);
        let may_run = |part: &Planned<'_>| is_free || matches!(self.judge_part(client, control, part), Admission::Run);
        let followers = rest.iter().take_while(|part| is_data(part) && may_run(part)).count();
        if followers * SHARDS_PER_FOLLOWER >= self.lease.shards().count() { followers } else { 0 }
    }
}
