//! Admission of the connections and commands of the group port.

use command::row::Row;
use command::traits::Traits;
use resp::error;
use session::ClientInfo;

use super::{Admission, login, reserve};
use crate::control::Control;
use crate::server::{Leadership, Server};

/// Whether `maxclients` and the descriptors allow one more connection that is relayed or waits.
pub fn has_room(server: &Server) -> bool {
    !reserve::is_full(server, &server.control.load())
}

/// How many of the descriptors for a member's clients are unused. Its Sentinel may have those.
pub fn spare_descriptors(server: &Server) -> usize {
    let clients = &server.clients;
    clients.descriptors().saturating_sub(clients.connected.len() + 2 * clients.group_port.unserved())
}

/// Whether protected mode refuses clients on other hosts.
pub fn is_protected(server: &Server) -> bool {
    login::is_protected(&server.control.load())
}

/// Closes a client that was registered too late to be closed with the others.
pub(super) fn close_if_late(server: &Server, info: &ClientInfo) {
    if !server.clients.group_port.is_open() || server.leadership(&server.control.load()) == Leadership::Lost {
        server.kill(info);
    }
}

/// `None` leaves the command to the usual checks.
#[inline(never)]
pub(super) fn judge(server: &Server, control: &Control, info: &ClientInfo, row: &Row) -> Option<Admission> {
    if row.is(Traits::NEEDS_OWN_PORT) {
        return Some(Admission::Refuse(error::client::NEEDS_OWN_PORT));
    }
    let leadership = server.leadership(control);
    if leadership == Leadership::Lost {
        // A lease ends without a new control value.
        server.kill(info);
    }
    (leadership != Leadership::Held).then_some(Admission::Pause)
}
