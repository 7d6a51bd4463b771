//! Disconnects clients whose credentials have been revoked.
//!
//! A server closes the connections of a deleted user, and keeps them after a password change. To see the same, each pool
//! of authenticated clients keeps a link open. When it has lost all and cannot log in again, its clients are disconnected.

use std::rc::Rc;

use super::Worker;
use crate::client::Outage;
use crate::link::Link;
use crate::part::Target;
use crate::pool::Login;

const CHECK_MS: u64 = 1000;

impl Worker {
    pub(super) fn check_logins(&mut self) {
        let router = &mut self.router;
        if router.now < self.check_logins_at {
            return;
        }
        self.check_logins_at = router.now + CHECK_MS;
        let Ok(node) = router.node_of(Target::Any, None) else { return };
        for client in self.connections.values().map(|connection| &connection.client) {
            let is_logged_in = matches!(client.pool.profile.login, Login::Auth(_)) && !client.is_closing;
            if is_logged_in && client.links.is_empty() && !client.pool.has_links() {
                router.open_shared(&client.pool, node);
            }
        }
    }

    /// A primary has refused the credentials of this link. Clients that can do without it are left alone.
    pub(super) fn revoke(&mut self, link: &Link) {
        let mut revoked = Vec::new();
        for client in self.connections.values_mut().map(|connection| &mut connection.client) {
            let has_links = link.pool.has_links() || client.links.iter().any(|&own| own != link.key);
            let is_logged_in =
                Rc::ptr_eq(&client.pool, &link.pool) && matches!(link.pool.profile.login, Login::Auth(_));
            if client.awaited.contains(&link.key) && client.in_flight == 0 {
                client.outage = Outage::Fatal;
            } else if is_logged_in && !has_links && client.trial.is_none() {
                client.is_closing = true;
            } else {
                continue;
            }
            revoked.push(client.key);
        }
        revoked.into_iter().for_each(|key| self.schedule(key));
    }
}
