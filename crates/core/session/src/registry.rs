//! All connected clients, and how many of them have each kind of place, come from one address or are one user.

use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use structures::trim::Trim;

use crate::{ClientInfo, Flag};

/// Which limit a client counts against. The rules are in `node::run::reserve`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Place {
    /// Within `maxclients`.
    Regular,
    /// Beyond it, and not identified yet.
    Pending,
    /// Beyond it, and local.
    Admin,
    /// Beyond it, and a replica, a Sentinel or `_member`.
    Peer,
    /// About to be refused, because a newer connection has taken its place.
    Displaced,
    /// Its peer has closed. It no longer counts for its address and its user.
    Disconnected,
}

/// An IP address, and whether the client uses the group port. Clients of that port must not use up the connections
/// that a member at the same address needs for its replication link and its Sentinel.
type Source = (IpAddr, bool);

/// The info of all connected clients.
#[derive(Default)]
pub struct ClientRegistry {
    connected: Mutex<Connected>,
}

#[derive(Default)]
struct Connected {
    infos: HashMap<u64, Arc<ClientInfo>>,
    addresses: HashMap<Source, usize>,
    users: HashMap<Vec<u8>, usize>,
    /// The ids of the clients in each place but the regular one.
    places: HashMap<Place, BTreeSet<u64>>,
}

impl Connected {
    fn place(&self, id: u64) -> Option<Place> {
        let other = self.places.iter().find_map(|(place, ids)| ids.contains(&id).then_some(*place));
        other.or_else(|| self.infos.contains_key(&id).then_some(Place::Regular))
    }

    fn count(&self, place: Place) -> usize {
        match place {
            Place::Regular => self.infos.len() - self.places.values().map(BTreeSet::len).sum::<usize>(),
            _ => self.places.get(&place).map_or(0, BTreeSet::len),
        }
    }

    fn insert(&mut self, info: Arc<ClientInfo>, place: Place) {
        if place != Place::Regular {
            self.places.entry(place).or_default().insert(info.id);
        }
        if place != Place::Disconnected {
            if let Some(source) = source(&info) {
                *self.addresses.entry(source).or_default() += 1;
            }
            *self.users.entry(info.texts.lock().user.clone()).or_default() += 1;
        }
        self.infos.insert(info.id, info);
    }

    fn remove(&mut self, id: u64) -> Option<Arc<ClientInfo>> {
        let (place, info) = (self.place(id)?, self.infos.remove(&id)?);
        self.infos.trim();
        if let Some(ids) = self.places.get_mut(&place) {
            ids.remove(&id);
        }
        if place != Place::Disconnected {
            if let Some(source) = source(&info) {
                one_less(&mut self.addresses, &source);
            }
            one_less(&mut self.users, &info.texts.lock().user);
        }
        Some(info)
    }
}

impl ClientRegistry {
    /// Adds a client in a regular place, whatever the limit.
    pub fn add(&self, info: Arc<ClientInfo>) {
        self.connected.lock().insert(info, Place::Regular);
    }

    /// Adds a client if fewer than `most` have that place.
    pub fn add_within(&self, info: &Arc<ClientInfo>, place: Place, most: usize) -> bool {
        let mut connected = self.connected.lock();
        let fits = connected.count(place) < most;
        if fits {
            connected.insert(info.clone(), place);
        }
        fits
    }

    /// Moves a client if it still has the place `from`, and fewer than `most` have the place `to`.
    pub fn move_within(&self, id: u64, from: Place, to: Place, most: usize) -> bool {
        let mut connected = self.connected.lock();
        let fits = connected.place(id) == Some(from) && connected.count(to) < most;
        if fits && let Some(info) = connected.remove(id) {
            connected.insert(info, to);
        }
        fits
    }

    /// Removes a client.
    pub fn remove(&self, id: u64) {
        self.connected.lock().remove(id);
    }

    /// A client, which may have been removed already, is another user from now on.
    pub fn become_user(&self, info: &ClientInfo, user: &[u8]) {
        let mut connected = self.connected.lock();
        let former = std::mem::replace(&mut info.texts.lock().user, user.to_vec());
        if former != user && connected.place(info.id).is_some_and(|place| place != Place::Disconnected) {
            one_less(&mut connected.users, &former);
            *connected.users.entry(user.to_vec()).or_default() += 1;
        }
    }

    /// The place of a client, unless it has been removed.
    pub fn place(&self, id: u64) -> Option<Place> {
        self.connected.lock().place(id)
    }

    /// How many clients have a place.
    pub fn count(&self, place: Place) -> usize {
        self.connected.lock().count(place)
    }

    /// The clients that have a place other than the regular one, oldest first.
    pub fn holders(&self, place: Place) -> Vec<Arc<ClientInfo>> {
        let connected = self.connected.lock();
        connected.places.get(&place).into_iter().flatten().filter_map(|id| connected.infos.get(id).cloned()).collect()
    }

    /// How many clients come from the address of this one. Those of the group port are counted separately.
    pub fn with_address_of(&self, info: &ClientInfo) -> usize {
        source(info).and_then(|source| self.connected.lock().addresses.get(&source).copied()).unwrap_or(0)
    }

    /// How many clients are a user.
    pub fn of_user(&self, user: &[u8]) -> usize {
        self.connected.lock().users.get(user).copied().unwrap_or(0)
    }

    /// One client.
    pub fn get(&self, id: u64) -> Option<Arc<ClientInfo>> {
        self.connected.lock().infos.get(&id).cloned()
    }

    /// All clients, in the order of their ids.
    pub fn all(&self) -> Vec<Arc<ClientInfo>> {
        let mut all: Vec<_> = self.connected.lock().infos.values().cloned().collect();
        all.sort_unstable_by_key(|c| c.id);
        all
    }

    /// Shows all clients to `f`, which must not lock anything. Far cheaper than [`ClientRegistry::all`].
    pub fn visit(&self, f: impl FnMut(&Arc<ClientInfo>)) {
        self.connected.lock().infos.values().for_each(f);
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.connected.lock().infos.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

fn source(info: &ClientInfo) -> Option<Source> {
    info.addr.map(|address| (address.ip().to_canonical(), info.is(Flag::GroupPort)))
}

/// Whom nobody is any more takes no room.
fn one_less<K: Hash + Eq>(counts: &mut HashMap<K, usize>, key: &K) {
    if let Some(count) = counts.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(key);
            counts.trim();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_counted_where_they_come_from_and_as_who_they_are() {
        let infos = ClientRegistry::default();
        let add = |id, address: &str| {
            let mut info = ClientInfo::new(id, 0, -1, 0);
            info.addr = Some(address.parse().expect("an address"));
            let info = Arc::new(info);
            infos.add(info.clone());
            info
        };
        let (one, two) = (add(1, "10.0.0.1:1"), add(2, "[::ffff:10.0.0.1]:2"));
        let counts = || (infos.with_address_of(&one), infos.of_user(b"default"), infos.of_user(b"app"));
        assert_eq!(counts(), (2, 2, 0));
        infos.become_user(&one, b"app");
        infos.become_user(&one, b"app");
        assert_eq!(counts(), (2, 1, 1));
        // One that was killed may still end its command.
        infos.remove(2);
        infos.become_user(&two, b"app");
        infos.remove(2);
        assert_eq!(counts(), (1, 0, 1));
        infos.remove(1);
        assert_eq!(counts(), (0, 0, 0));
        let connected = infos.connected.lock();
        assert!(connected.addresses.is_empty() && connected.users.is_empty());
    }
}
