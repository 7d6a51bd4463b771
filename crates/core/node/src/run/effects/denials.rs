//! What becomes of a command that its user may not run: it is counted, and told to who asks by `ACL LOG`.

use acl::{Denied, Entry, Place, Reason};
use command::row::Row;
use resp::args::Args;
use resp::error::Error;
use session::{Client, Flag};

use crate::run::{Executor, Purpose};
use stats::{Counter, Counters, add};

/// Takes note that a command was denied; the error is that of a command which is not executed.
pub fn note(executor: &mut Executor<'_>, client: &Client, row: &Row, args: &Args<'_>, denied: Denied) -> Error {
    let control = executor.control();
    let name = control.users.get(client.user).map_or(Vec::new(), |user| user.name.clone());
    let error = denied.error(&name, row);
    enter(executor, client, denied.reason.name(), counter(denied.reason), denied.object(row, args), name);
    error
}

/// Takes note that somebody did not come in. `verb` is how it was tried.
pub fn note_failed_login(executor: &mut Executor<'_>, client: &Client, user: &[u8], verb: &[u8]) {
    enter(executor, client, "auth", |counters| &counters.acl_denied_auth, verb.to_vec(), user.to_vec());
}

/// Takes note that a certificate names nobody who is known here.
pub(crate) fn note_unknown_certificate(executor: &mut Executor<'_>, client: &Client, name: &[u8]) {
    enter(executor, client, "tls-cert", |counters| &counters.acl_denied_certificate, Vec::new(), name.to_vec());
}

fn counter(reason: Reason) -> fn(&Counters) -> &Counter {
    match reason {
        Reason::Command => |counters| &counters.acl_denied_cmd,
        Reason::Key => |counters| &counters.acl_denied_key,
        Reason::Channel => |counters| &counters.acl_denied_channel,
        Reason::Database => |counters| &counters.acl_denied_db,
    }
}

fn enter(
    executor: &mut Executor<'_>,
    client: &Client,
    reason: &'static str,
    counter: fn(&Counters) -> &Counter,
    object: Vec<u8>,
    user: Vec<u8>,
) {
    let max = executor.control().config.security.acllog_max_len as usize;
    let now = executor.server.engine.now().0;
    let place = match executor.op.purpose {
        Purpose::Script { .. } => Place::Lua,
        Purpose::Exec => Place::Multi,
        _ if client.info.is(Flag::Multi) => Place::Multi,
        _ => Place::TopLevel,
    };
    let entry = Entry {
        count: 0,
        reason,
        place,
        object,
        user,
        client: executor.server.client_line(&client.info, false).into_bytes(),
        id: 0,
        created: now,
        updated: now,
    };
    executor.report(entry.object.len() + entry.client.len(), move |executor| {
        add(counter(executor.counters), 1);
        executor.server.clients.with_acl_log(|log| log.note(entry, max));
    });
}
