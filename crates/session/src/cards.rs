//! All connected clients, and how many of them come from one address or are one user.

use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use structures::trim::Trim;

use crate::ClientCard;

/// The cards of all connected clients.
#[derive(Default)]
pub struct Cards {
    connected: Mutex<Connected>,
}

#[derive(Default)]
struct Connected {
    cards: HashMap<u64, Arc<ClientCard>>,
    addresses: HashMap<IpAddr, usize>,
    users: HashMap<Vec<u8>, usize>,
}

impl Cards {
    /// Adds a client.
    pub fn add(&self, card: Arc<ClientCard>) {
        let mut connected = self.connected.lock();
        if let Some(address) = address(&card) {
            *connected.addresses.entry(address).or_default() += 1;
        }
        *connected.users.entry(card.texts.lock().user.clone()).or_default() += 1;
        connected.cards.insert(card.id, card);
    }

    /// Removes a client.
    pub fn remove(&self, id: u64) {
        let mut connected = self.connected.lock();
        let Some(card) = connected.cards.remove(&id) else { return };
        connected.cards.trim();
        if let Some(address) = address(&card) {
            one_less(&mut connected.addresses, &address);
        }
        one_less(&mut connected.users, &card.texts.lock().user);
    }

    /// A client, which may have been removed already, is another user from now on.
    pub fn become_user(&self, card: &ClientCard, user: &[u8]) {
        let mut connected = self.connected.lock();
        let former = std::mem::replace(&mut card.texts.lock().user, user.to_vec());
        if former != user && connected.cards.contains_key(&card.id) {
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
    pub fn get(&self, id: u64) -> Option<Arc<ClientCard>> {
        self.connected.lock().cards.get(&id).cloned()
    }

    /// All clients, in the order of their ids.
    pub fn all(&self) -> Vec<Arc<ClientCard>> {
        let mut all: Vec<_> = self.connected.lock().cards.values().cloned().collect();
        all.sort_unstable_by_key(|c| c.id);
        all
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.connected.lock().cards.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

fn address(card: &ClientCard) -> Option<IpAddr> {
    card.addr.map(|address| address.ip().to_canonical())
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
        let cards = Cards::default();
        let add = |id, address: &str| {
            let mut card = ClientCard::new(id, 0, -1, 0);
            card.addr = Some(address.parse().expect("an address"));
            let card = Arc::new(card);
            cards.add(card.clone());
            card
        };
        let (one, two) = (add(1, "10.0.0.1:1"), add(2, "[::ffff:10.0.0.1]:2"));
        let home = "10.0.0.1".parse().expect("an address");
        let counts = || (cards.from_address(home), cards.of_user(b"default"), cards.of_user(b"app"));
        assert_eq!(counts(), (2, 2, 0));
        cards.become_user(&one, b"app");
        cards.become_user(&one, b"app");
        assert_eq!(counts(), (2, 1, 1));
        // One that was killed may still end its command.
        cards.remove(2);
        cards.become_user(&two, b"app");
        cards.remove(2);
        assert_eq!(counts(), (1, 0, 1));
        cards.remove(1);
        assert_eq!(counts(), (0, 0, 0));
        let connected = cards.connected.lock();
        assert!(connected.addresses.is_empty() && connected.users.is_empty());
    }
}
