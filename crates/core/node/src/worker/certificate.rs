//! Who shows a certificate may be somebody already: `tls-auth-clients-user`.
//!
//! The certificate was believed before the connection came here. Names are compared byte for byte, so one that has a zero byte in
//! it is nobody's.

use config::directives::tls::AuthClientsUser;
use resp::error;
use session::Client;

use crate::run::Executor;
use crate::run::admission::{limits, login};
use crate::run::effects::denials;

/// Lets a new client in as the first user that its certificate names and that is on. If there is none, it is told by `ACL LOG`,
/// and the client begins as everybody does.
pub(super) fn recognize(executor: &mut Executor<'_>, client: &mut Client, common: Option<&[u8]>, uris: &[Vec<u8>]) {
    let control = executor.control();
    let names: Vec<&[u8]> = match control.config.tls.auth_clients_user {
        AuthClientsUser::Off => return,
        // It was refused already.
        _ if client.close_after_reply => return,
        AuthClientsUser::CommonName => common.into_iter().collect(),
        AuthClientsUser::Uri => uris.iter().map(Vec::as_slice).filter(|uri| !uri.contains(&0)).collect(),
    };
    client.pending_names = Some(Box::new(names.into_iter().map(<[u8]>::to_vec).collect()));
    log_in(executor, client);
}

/// Logs the client in by its pending names. While only `_member` is admitted they stay pending, and the client stays
/// connected, because it may be a peer that logs in as that user.
#[cold]
pub(super) fn log_in(executor: &mut Executor<'_>, client: &mut Client) {
    let control = executor.control();
    if login::check(executor.server, &control, client).is_err() {
        return;
    }
    let pending = client.pending_names.take().unwrap_or_default();
    let names: Vec<&[u8]> = pending.iter().map(Vec::as_slice).collect();
    let user = names.iter().find(|name| control.users.named(name).is_some_and(|user| user.on));
    match user.and_then(|name| Some((control.users.id(name)?, *name))) {
        Some((_, name)) if !limits::has_room(executor, &client.info, name) => {
            client.out.error(&error::client::MAX_CLIENTS_OF_USER);
            client.close_after_reply = true;
        }
        Some((id, name)) => {
            client.auth.set(true);
            executor.server.clients.become_user(client, id, name);
        }
        None => {
            if let Some(last) = names.last() {
                denials::note_unknown_certificate(executor, client, last);
            }
        }
    }
}
