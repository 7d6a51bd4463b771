//! All connected clients, and how many of them come from one address or are one user.

use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use structures::trim::Trim;

use crate::ClientInfo;

/// The info of all connected clients.
#[derive(Default)]
pub struct ClientRegistry {
    connected: Mutex<Connected>,
}

#[derive(Default)]
struct Connected {
    infos: HashMap<u64, Arc<ClientInfo>>,
    addresses: HashMap<IpAddr, usize>,
    users: HashMap<Vec<u8>, usize>,
}

impl ClientRegistry {
    /// Adds a client.
    pub fn add(&self, info: Arc<ClientInfo>) {
        let mut connected = self.connected.lock();
        if let Some(address) = address(&info) {
            *connected.addresses.entry(address).or_default() += 1;
        }
        *connected.users.entry(info.texts.lock().user.clone()).or_default() += 1;
        connected.infos.insert(info.id, info);
    }

    /// Removes a client.
    pub fn remove(&self, id: u64) {
        let mut connected = self.connected.lock();
        let Some(info) = connected.infos.remove(&id) else { return };
        connected.infos.trim();
        if let Some(address) = address(&info) {
            one_less(&mut connected.addresses, &address);
        }
        one_less(&mut connected.users, &info.texts.lock().user);
    }

    /// A client, which may have been removed already, is another user from now on.
    pub fn become_user(&self, info: &ClientInfo, user: &[u8]) {
        let mut connected = self.connected.lock();
        let former = std::mem::replace(&mut info.texts.lock().user, user.to_vec());
        if former != user && connected.infos.contains_key(&info.id) {
            one_less(&mut connected.users, &former);
            *connected.users.entry(user.to_vec()).or_default() += 1;
        }
    }

    /// How many clients come from an address.
    pub fn from_address(&self, address: IpAddr) -> usize {
        self.connected.lock().addresses.get(&address.to_canonical()).copied().unwrap_or(0)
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

    /// How many there are.
    pub fn len(&self) -> usize {
        self.connected.lock().infos.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

fn address(info: &ClientInfo) -> Option<IpAddr> {
    info.addr.map(|address| address.ip().to_canonical())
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
        let home = "10.0.0.1".parse().expect("an address");
        let counts = || (infos.from_address(home), infos.of_user(b"default"), infos.of_user(b"app"));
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
