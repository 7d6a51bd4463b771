//! Connection state that clients must have in common to share a link.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use resp::Proto;

use crate::slab::Key;

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Login {
    #[default]
    Anonymous,
    /// The arguments of a successful `AUTH`.
    Auth(Vec<Vec<u8>>),
    /// Its links carry only the `AUTH` commands that verify clients' credentials.
    Verifier,
    /// Its links only test whether the default user needs a password.
    Probe,
}

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Profile {
    pub login: Login,
    pub is_resp3: bool,
    pub db: u32,
}

impl Profile {
    pub fn proto(&self) -> Proto {
        if self.is_resp3 { Proto::Resp3 } else { Proto::Resp2 }
    }

    pub fn user(&self) -> &[u8] {
        match &self.login {
            Login::Auth(words) if words.len() == 2 => &words[0],
            _ => b"default",
        }
    }
}

/// The shared links of one profile.
pub struct Pool {
    pub profile: Profile,
    /// By node of the current topology.
    links: RefCell<Vec<Option<Key>>>,
    /// The links that wait for a list, by its key.
    pub list_waiters: RefCell<BTreeMap<Vec<u8>, Key>>,
}

impl Pool {
    #[inline]
    pub fn link(&self, node: usize) -> Option<Key> {
        *self.links.borrow().get(node)?
    }

    pub fn has_links(&self) -> bool {
        self.links.borrow().iter().any(Option::is_some)
    }

    pub fn set_link(&self, node: usize, link: Option<Key>) {
        let mut links = self.links.borrow_mut();
        if links.len() <= node {
            links.resize(node + 1, None);
        }
        links[node] = link;
    }
}

/// The pools of one worker.
#[derive(Default)]
pub struct Pools(BTreeMap<Profile, Rc<Pool>>);

impl Pools {
    pub fn get(&mut self, profile: Profile) -> Rc<Pool> {
        let new = |profile: &Profile| {
            Rc::new(Pool { profile: profile.clone(), links: RefCell::default(), list_waiters: RefCell::default() })
        };
        self.0.entry(profile).or_insert_with_key(new).clone()
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    pub fn forget_links(&mut self) {
        self.0.values().for_each(|pool| pool.links.borrow_mut().clear());
    }

    /// Drops the pools that no client and no link uses.
    pub fn sweep(&mut self) {
        self.0.retain(|_, pool| Rc::strong_count(pool) > 1);
    }
}
