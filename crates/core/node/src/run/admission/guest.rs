//! Protected mode at a separate Sentinel. Applications and other Sentinels reach it from other hosts, often without a
//! password, so it admits them as *guests*: they may discover the servers, and send what Sentinels send each other.

use command::row::{Flags, Row};
use resp::args::OwnedArgs;
use resp::error::{self, Error};
use session::{Client, Flag};

use crate::control::Control;
use crate::server::Server;

/// The subcommands of `SENTINEL` that applications need. They change nothing, and show no secret.
pub const DISCOVERY: &[&str] = &[
    "sentinel|ckquorum",
    "sentinel|get-master-addr-by-name",
    "sentinel|get-primary-addr-by-name",
    "sentinel|help",
    "sentinel|master",
    "sentinel|masters",
    "sentinel|myid",
    "sentinel|primaries",
    "sentinel|primary",
    "sentinel|replicas",
    "sentinel|sentinels",
    "sentinel|slaves",
];

const VOTING: [&str; 2] = ["sentinel|is-master-down-by-addr", "sentinel|is-primary-down-by-addr"];

/// Whether this client is a guest. It stays one until it logs in as another user, or with a password that the default user has got since.
#[inline]
pub fn is_guest(control: &Control, client: &Client) -> bool {
    client.info.is(Flag::Guest) && client.user == acl::UserId::DEFAULT && control.config.network.protected_mode
}

/// Whether a guest may run this command.
pub(super) fn may_run(row: &Row) -> bool {
    !row.has(Flags::ADMIN) || DISCOVERY.contains(&row.fullname) || VOTING.contains(&row.fullname)
}

/// Fails unless the client's user has the right that makes it a Sentinel's: at a server to change the role, at a Sentinel to
/// request a vote. A hello from any other user could send the Sentinels, with their passwords, to another address.
pub fn check_hello(server: &Server, control: &Control, client: &Client) -> Result<(), Error> {
    let may = |name: &str| {
        server.registry.by_fullname(name.as_bytes()).is_some_and(|id| {
            let args = OwnedArgs::from_slices(&Vec::from_iter(name.split('|').chain(["no", "one"])));
            let asked = super::asked(control, client, id, server.registry.row(id), args.as_args());
            control.users.check(client.user, &asked).is_ok()
        })
    };
    let names = if server.is_sentinel() { VOTING } else { ["slaveof", "replicaof"] };
    names.into_iter().any(may).ok_or(error::sentinel::NOT_A_SENTINEL)
}
