//! Refusals that keep an operator's mistake from stopping writes or from reviving users.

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
