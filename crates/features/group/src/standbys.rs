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
    /// Ignores a listed address. Returns false if there is no room for a new one.
    pub fn add(&mut self, address: Endpoint, list: &GroupList) -> bool {
        let is_known = list.has(&address) || self.0.iter().any(|it| it.is(&address));
        let has_room = self.0.len() < MAX_STANDBYS;
        self.0.extend((!is_known && has_room).then_some(address));
        is_known || has_room
    }

    pub fn remove(&mut self, address: &Endpoint) {
        self.0.retain(|it| !it.is(address));
    }

    pub fn addresses(&self) -> &[Endpoint] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_address_is_refused_when_the_list_is_full() {
        let (mut standbys, list) = (Standbys::default(), GroupList::parse("shop a:1 b:1 c:1").unwrap());
        let mut add = |address: &str| standbys.add(Endpoint::parse(address).unwrap(), &list);
        assert!((1..=MAX_STANDBYS).all(|port| add(&format!("d:{port}"))));
        assert_eq!(["e:1", "d:1", "a:1"].map(add), [false, true, true]);
    }
}
