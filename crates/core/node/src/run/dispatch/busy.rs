//! Requests that arrive while an operation runs for long (`execution/busy.rs`). Most of them get `BUSY`.

use command::binding::Class;
use command::row::Flags;
use resp::args::Args;
use resp::error;
use session::{Client, Flag};

use crate::handlers::Bound;
use crate::run::Executor;
use crate::run::admission::{Admission, Circumstances, judge, reserve};
use crate::run::effects::denials;
use crate::run::execution::busy::NoOtherClients;
use crate::run::execution::call::Call;

/// Answers a request while an operation runs for long. `executor` is a spare one.
pub(crate) fn answer_busy(executor: &mut Executor<'_>, client: &mut Client, args: Args<'_>) {
    let server = executor.server;
    let id = match executor.find(&args) {
        Ok(id) => id,
        Err(e) => {
            executor.refuse(client, None, e);
            return;
        }
    };
    let row = server.registry.row(id);
    if !row.accepts(args.len()) {
        executor.refuse(client, Some(id), error::common::wrong_arity(row.fullname));
        return;
    }
    if client.info.is(Flag::Surplus)
        && let Err(e) = reserve::check(executor, client, id, args)
    {
        executor.refuse(client, Some(id), e);
        return;
    }
    let control = executor.control();
    let how = Circumstances::default();
    let refused = match judge(server, &control, client, id, row, args, &how) {
        Admission::Refuse(e) | Admission::Redirect(e) => Some(e),
        Admission::Deny(denied) => Some(denials::note(executor, client, row, &args, denied)),
        Admission::Run | Admission::ReadCommitted(_) | Admission::Pause => None,
    };
    if let Some(e) = refused {
        executor.refuse(client, Some(id), e);
        return;
    }
    match server.handlers.bound[id.index()] {
        Bound::Control(id, Class::Free) if row.has(Flags::ALLOW_BUSY) => {
            let handler = executor.controls[id.0].handler;
            let mark = client.out.mark();
            if let Err(e) = handler.run(Call { executor, client, args, row, meanwhile: &mut NoOtherClients }) {
                executor.note_error(e.code());
                client.out.truncate(mark);
                client.out.error(&e);
            }
        }
        _ => {
            executor.refuse(client, Some(id), server.busy.refusal());
        }
    }
}
