//! Whether a command may run in a script: the questions, in the order of the peers.

use ::cluster::{Hold, Slot};
use command::registry::RowId;
use command::row::{Flags, Row};
use resp::args::Args;
use resp::error::{self, Error, script as text};

use super::Calls;
use crate::cluster::route;
use crate::control::{Control, Role};
use crate::run::admission::asked;
use crate::run::admission::read_check;
use crate::run::admission::write_check::check_write;
use crate::run::effects::denials;

impl Calls<'_, '_> {
    /// Why a command may not run.
    pub(super) fn refusal(&mut self, control: &Control, id: RowId, row: &'static Row, args: Args<'_>) -> Option<Error> {
        if !row.accepts(args.len()) {
            return Some(text::CALL_ARITY);
        }
        if row.has(Flags::NOSCRIPT) && !self.executor.server.life.switches.scripts_run_all.is_on() {
            return Some(text::CALL_NOT_ALLOWED);
        }
        let obeys = self.outer.obeys();
        let writes = row.has(Flags::WRITE);
        let lacks_memory = self.executor.op.lacks_memory && !self.rules.ignores_memory && !self.has_written && !obeys;
        if lacks_memory && row.has(Flags::DENYOOM) {
            return Some(error::common::OOM);
        }
        if !control.users.is_free(self.client.user)
            && let Err(denied) = control.users.check(self.client.user, &asked(control, &self.client, id, row, args))
        {
            let e = denials::note(self.executor, &self.client, row, &args, denied);
            let message = e.text();
            return Some(text::call_noperm(message.trim_prefix(b"NOPERM ")));
        }
        if !obeys
            && control.cluster.is_some()
            && let Some(e) = self.is_elsewhere(control, row, args)
        {
            return Some(e);
        }
        if self.rules.reads_only && (writes || row.has(Flags::MAY_REPLICATE)) {
            return Some(text::CALL_WRITE);
        }
        if writes
            && !self.has_written
            && !obeys
            && let Err(refusal) = check_write(self.executor.server, control)
        {
            return Some(refusal.for_command());
        }
        if writes
            && !obeys
            && let Some(e) = self.executor.server.refusal_for_older_copy(row, &args)
        {
            return Some(e);
        }
        let is_stale = matches!(control.role, Role::Replica { online: false, .. });
        if is_stale && !control.config.replication.replica_serve_stale_data && !row.has(Flags::STALE) {
            return Some(text::CALL_STALE);
        }
        read_check::read_error(self.executor.server, control).filter(|_| read_check::reads_keys(row))
    }

    /// In a cluster: whether the keys are another node's, or not of the slot that the script keeps to.
    #[inline(never)]
    fn is_elsewhere(&mut self, control: &Control, row: &'static Row, args: Args<'_>) -> Option<Error> {
        let view = control.cluster.as_ref()?;
        if !route::concerns(row) {
            return None;
        }
        let executor = &mut *self.executor;
        // A script that has written must run to its end.
        let lease_has_expired = !self.has_written && executor.server.lease_has_expired(control);
        let here = route::route(control, view, &self.client, row, row.flags, args, lease_has_expired).and_then(|()| {
            route::open_slot(
                &mut executor.lease,
                control,
                &self.client,
                &[(row, args)],
                &mut executor.pending.rests_on_nodes,
            )
            .inspect_err(|_| executor.hold(executor.server.journal.end().0))
        });
        match here {
            Ok(()) => {}
            // The lease has ended since admission. The script has not written, so clients may retry it as on any CLUSTERDOWN.
            Err(e) if e == error::cluster::DOWN && view.is_ok() => return Some(e),
            Err(e) if e == error::cluster::DOWN_READONLY => return Some(text::call_write_down_readonly(row.fullname)),
            Err(e) if e == error::cluster::DOWN => return Some(text::call_down(row.fullname)),
            Err(_) => return Some(text::CALL_NON_LOCAL),
        }
        let slot = route::slot_of(row, &args).ok()??;
        // Declared keys have waited at admission. A script that has started cannot, so another key counts as gone already.
        let is_leaving = Slot::new(slot).and_then(|slot| view.hold(slot)).is_some_and(|hold| match hold {
            Hold::Throttled => false,
            Hold::Granted if control.authority.awaits_commits() => true,
            Hold::Writes | Hold::Granted => row.has(Flags::WRITE),
            Hold::All | Hold::Refused => true,
        });
        if is_leaving {
            return Some(text::CALL_NON_LOCAL);
        }
        let crosses = !self.rules.crosses_slots && *self.slot.get_or_insert(slot) != slot;
        crosses.then_some(text::CALL_CROSS_SLOT)
    }
}
