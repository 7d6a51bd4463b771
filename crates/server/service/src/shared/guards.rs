//! Refusals that keep an operator's mistake from stopping writes or from reviving users.

use acl::{Declared, Users};
use node::server::Server;
use resp::Error;
use resp::error::config::shared as error;

use super::state::SharedConfig;

/// Fails if a first change would drop an in-sync copy from the roster, because that copy does not share.
pub(super) fn check_first_change(server: &Server) -> Result<(), Error> {
    if SharedConfig::has_value(server) {
        return Ok(());
    }
    let is_member = |id| server.durability.with(|state, _| state.member_copy(id)).flatten().is_some();
    let mut replicas = server.replication.replicas().into_iter();
    let other = replicas.find(|it| !it.announced().shares_config && is_member(it.id()));
    other.map_or(Ok(()), |replica| Err(error::copy_not_sharing(&replica.name())))
}

/// Fails if an `ACL LOAD` would undo a change to a `shared` user that this node's file has missed. That is so if the
/// `loaded` file says the same of the user as when the node last read or wrote it (`stored`), and `shared` does not.
pub(super) fn check_load(stored: &Users, loaded: &Users, shared: &Users) -> Result<(), Error> {
    let is_stale = |name: &[u8]| {
        let [stored, loaded, shared] = [stored, loaded, shared].map(|users| users.named(name).map(Declared::of));
        loaded == stored && loaded != shared
    };
    let stale = loaded.iter().chain(shared.iter()).find(|user| is_stale(&user.name));
    stale.map_or(Ok(()), |user| Err(error::stale_acl_file(&user.name)))
}
