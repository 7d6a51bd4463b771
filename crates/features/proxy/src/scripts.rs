//! The scripts that clients have sent, kept to load them on a node before they are called there.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use sha1::{Digest, Sha1};

/// The oldest scripts are dropped above either limit.
pub const MOST_SCRIPTS: usize = 10_000;
const MOST_BYTES: usize = 16 << 20;

pub type Sha = [u8; 20];

#[derive(Default)]
pub struct Scripts {
    bodies: BTreeMap<Sha, Arc<[u8]>>,
    order: VecDeque<Sha>,
    bytes: usize,
}

pub fn sha(body: &[u8]) -> Sha {
    Sha1::digest(body).into()
}

impl Scripts {
    pub fn insert(&mut self, sha: Sha, body: &[u8]) {
        if body.len() > MOST_BYTES / 16 || self.bodies.contains_key(&sha) {
            return;
        }
        self.bodies.insert(sha, body.into());
        self.order.push_back(sha);
        self.bytes += body.len();
        while (self.bytes > MOST_BYTES || self.order.len() > MOST_SCRIPTS)
            && let Some(oldest) = self.order.pop_front()
        {
            self.bytes -= self.bodies.remove(&oldest).map_or(0, |body| body.len());
        }
    }

    pub fn get(&self, sha: &Sha) -> Option<Arc<[u8]>> {
        self.bodies.get(sha).cloned()
    }
}

/// Reads a digest in hexadecimal.
pub fn parse_sha(hex: &[u8]) -> Option<Sha> {
    base16ct::mixed::decode(hex, &mut Sha::default()).ok()?.try_into().ok()
}
