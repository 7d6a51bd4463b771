//! A client of one active-active site that overwrites and deletes tokens. No other client writes them, so their history
//! must be that of a single server: a token whose delete was acknowledged never returns.

use std::cell::RefCell;
use std::rc::Rc;

use super::script::Hand;
use super::site_client::Tally;
use crate::random::Random;
use crate::world::{Micros, Pid};

const TIMEOUT: Micros = 300_000;

/// The client of one site.
pub struct TokenClient {
    /// The servers of its site.
    pub nodes: Vec<Pid>,
    /// Its source of randomness.
    pub random: Random,
    /// Shared by all clients.
    pub tally: Rc<RefCell<Tally>>,
}

impl TokenClient {
    /// Works until the clients are told to stop.
    pub async fn work(mut self, hand: Hand) {
        for number in 0.. {
            let token = format!("token{}-{number}", self.nodes[0].0);
            if self.tally.borrow().is_quiet {
                return;
            }
            if !self.call(&hand, &["SET", &token, "old"]).await {
                continue;
            }
            // It is overwritten until the outcome of a write is unknown. With `XX`, a delayed request cannot create it.
            while self.call(&hand, &["SET", &token, "new", "XX"]).await {}
            if self.delete_elsewhere(&hand, &token).await {
                self.tally.borrow_mut().deleted_tokens.push(token);
            }
        }
    }

    /// Deletes a token at a server that has just acknowledged another write. At the one that could not commit, the
    /// delete would follow the unknown write wherever that has gone.
    async fn delete_elsewhere(&mut self, hand: &Hand, token: &str) -> bool {
        while !self.tally.borrow().is_quiet {
            if self.call(hand, &["SET", "token-probe", "v"]).await {
                return self.call(hand, &["DEL", token]).await;
            }
        }
        false
    }

    /// Sends a command to the first node. Returns whether that has acknowledged it; if not, the next goes to another.
    async fn call(&mut self, hand: &Hand, words: &[&str]) -> bool {
        hand.sleep(self.random.between(1, 100_000)).await;
        if self.tally.borrow().is_quiet {
            return false;
        }
        let reply = hand.call(self.nodes[0], words, TIMEOUT).await.ok().filter(|reply| reply.as_error().is_none());
        hand.note(format!("{} at {}: {reply:?}", words.join(" "), self.nodes[0].0));
        self.nodes.rotate_left(reply.is_none().into());
        reply.is_some()
    }
}
