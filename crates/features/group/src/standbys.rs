//! The standbys that a member remembers: replicas that have the group's list, and are not in it.
//!
//! A standby announces itself to every member, with or without a link. So a group that was founded again learns of one
//! that still has the former data. A member keeps the address until it is listed, or an operator removes it.

use config::{Endpoint, GroupList};

const MAX_STANDBYS: usize = 32;

/// Their addresses, oldest first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Standbys(Vec<Endpoint>);

impl Standbys {
    /// Ignores a listed address, and those beyond the limit.
    pub fn add(&mut self, address: Endpoint, list: &GroupList) {
        if self.0.len() < MAX_STANDBYS && !list.has(&address) && !self.0.iter().any(|it| it.is(&address)) {
            self.0.push(address);
        }
    }

    pub fn remove(&mut self, address: &Endpoint) {
        self.0.retain(|it| !it.is(address));
    }

    pub fn addresses(&self) -> &[Endpoint] {
        &self.0
    }
}
