//! RANDOMKEY: a key, every one with the same probability, or null when there is none.
//!
//! A [`Draw`] finds one with a single shard at a time. Only where that fails (there are no keys, or nearly all have expired) is
//! the whole keyspace needed, which the handler has.

use command::context::{Context, Done, Random};
use keyspace::{OnExpired, ShardId, Space};
use resp::reply::Reply;

use super::scan::Walk;

pub(super) fn randomkey(ctx: &mut Context<'_, '_>) -> Done {
    let random = &mut *ctx.random;
    match ctx.space.random_key(&mut || random.draw()) {
        Some(key) => ctx.reply.bulk(&key),
        None => ctx.reply.null(),
    }
    Ok(())
}

/// How often a draw may come upon a key that has expired.
const ATTEMPTS: u8 = 4;

/// One RANDOMKEY that stops nobody.
pub struct Draw<'a> {
    choose: &'a dyn Fn(&mut Random) -> Option<ShardId>,
    random: Random,
    shard: Option<ShardId>,
    attempts: u8,
    found: Option<Box<[u8]>>,
    expired: Vec<Box<[u8]>>,
}

impl<'a> Draw<'a> {
    /// `choose` names a shard, each as likely as it has keys.
    pub fn begin(mut random: Random, choose: &'a dyn Fn(&mut Random) -> Option<ShardId>) -> Self {
        Draw { shard: choose(&mut random), choose, random, attempts: 0, found: None, expired: Vec::new() }
    }
}

impl Walk for Draw<'_> {
    fn shard(&self) -> Option<ShardId> {
        self.shard
    }

    fn step(&mut self, space: &Space<'_>) {
        let Some(shard) = self.shard.take().and_then(|id| space.shard_ref(id)) else { return };
        match shard.db(space.db).random(&mut || self.random.draw()) {
            Some(view) if space.on_expired != OnExpired::Obey && view.is_expired(space.now) => {
                self.expired.push(view.key().into());
            }
            view => self.found = view.map(|view| view.key().into()),
        }
        self.attempts += 1;
        if self.found.is_none() && self.attempts < ATTEMPTS {
            self.shard = (self.choose)(&mut self.random);
        }
    }

    fn expired(&mut self) -> Vec<Box<[u8]>> {
        std::mem::take(&mut self.expired)
    }

    fn has_answer(&self) -> bool {
        self.found.is_some()
    }

    fn answer(&self, reply: &mut Reply) {
        reply.bulk(self.found.as_deref().unwrap_or_default());
    }
}
