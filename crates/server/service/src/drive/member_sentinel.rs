//! Assembles the Sentinel of a group's member: a second server in the process, with its own threads and locks.
//!
//! The program starts one whenever [`crate::group::wants_sentinel`] and none is running, and runs it like any Sentinel.
//! It stops by itself when it is no longer wanted.

use std::sync::Arc;

use acl::Users;
use command::registry::Registry;
use group::driver::{Embedded, Group};
use node::control::Control;
use node::server::Server;
use platform::Platform;
use platform::disk_monitor::DiskMonitor;
use sentinel::driver::Driver;

/// The Sentinel of `member`, with one I/O thread. `registry` has a Sentinel's commands, and `platform` the member's
/// disk. The error is for the log.
pub fn assemble(
    member: &Server,
    registry: Registry,
    mut platform: Platform,
    driver: Box<dyn Driver>,
) -> Result<Server, String> {
    const NO_GROUP: &str = "this server is no member of a group";
    let monitor = DiskMonitor::install(&mut platform);
    let embedded = Embedded::new(member.features.shared::<Group>().ok_or(NO_GROUP)?, &platform, driver)?;
    let (config, users) = embedded.logins(&Users::default(), &registry).ok_or(NO_GROUP)?;
    let control = Control::new(Arc::new(config), Arc::new(users));
    let mut server = super::assemble::build(control, registry, (1, 1), &platform, monitor)?;
    embedded.exchange(&server.handle());
    server.features.attach(embedded.host.clone());
    server.features.attach(Arc::new(embedded));
    server.features.attach(member.features.shared::<crate::group::kills::Kills>().ok_or(NO_GROUP)?);
    Ok(server)
}
