//! Logins under `shared-config`, and who may handle `member-password`.

use authority::Verdict;
use resp::args::OwnedArgs;
use resp::error::config::shared;
use resp::error::{self, Error};
use session::{Client, Flag};

use crate::control::Control;
use crate::server::Server;

/// The error for a command of a client that has not logged in.
#[cold]
pub fn required(control: &Control, client: &Client) -> Error {
    match &control.users {
        _ if is_member_only(control, client) => shared::MEMBER_ONLY,
        users if users.is_gated() && users.default_user().nopass => shared::GATED,
        _ => error::common::NOAUTH,
    }
}

/// Whether protected mode applies to clients on other hosts.
pub(crate) fn is_protected(control: &Control) -> bool {
    control.config.network.protected_mode && control.users.default_user().nopass
}

/// Whether protected mode leaves this client no other user than `_member`.
pub fn is_member_only(control: &Control, client: &Client) -> bool {
    client.info.is(Flag::MemberOnly) && is_protected(control)
}

/// Whether this client may be the default user without a login.
pub fn is_open_to(control: &Control, client: &Client) -> bool {
    control.users.open() && !is_member_only(control, client)
}

/// Whether this is a primary under `durability replicated` that another node could have replaced.
pub fn needs_roster(control: &Control) -> bool {
    let has_slots = |view: &::cluster::View| ::cluster::Slot::all().any(|slot| view.is_mine(slot));
    control.authority.awaits_commits() && control.cluster.as_deref().is_none_or(has_slots)
}

/// Judges a login as another user than `_member`. Returns whether its reply must wait like that of a read, because a
/// successor of this primary may have removed the user.
pub fn check(server: &Server, control: &Control, client: &Client) -> Result<bool, Error> {
    let security = &control.config.security;
    if is_member_only(control, client) {
        return Err(shared::MEMBER_ONLY);
    }
    if control.users.is_gated() || control.lacks_users {
        return Err(shared::GATED);
    }
    if !security.shared_config || security.member_password.is_none() || !needs_roster(control) {
        return Ok(false);
    }
    let has_lease = !server.durability.read_lease().has_expired(server.monotonic_ms());
    match control.authority.on_data() {
        Verdict::Refuse(reason) if reason.allows_committed_reads() && has_lease => Ok(false),
        Verdict::Refuse(_) => Err(shared::GATED),
        Verdict::Open | Verdict::Hold(_) => Ok(true),
    }
}

/// Fails unless the client may run `ACL SETUSER`, with which it could give itself any right.
pub fn check_admin(server: &Server, control: &Control, client: &Client) -> Result<(), Error> {
    let id = server.registry.by_fullname(b"acl|setuser").expect("a built-in command");
    let args = OwnedArgs::from_slices(&["acl", "setuser", "user"]);
    let asked = super::asked(control, client, id, server.registry.row(id), args.as_args());
    control.users.check(client.user, &asked).map_err(|_| shared::NOT_ADMIN)
}

/// The same if there is a `member-password`, for a command that could reveal it: by showing it, by sending it to an
/// address of the client's choice, or by setting the password of the default user.
pub fn protect_member(server: &Server, control: &Control, client: &Client) -> Result<(), Error> {
    if control.config.security.member_password.is_some() { check_admin(server, control, client) } else { Ok(()) }
}
