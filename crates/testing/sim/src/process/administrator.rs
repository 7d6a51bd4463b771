//! Clients of `shared-config`: administrators who add and remove users on any server, and a removed user who retries.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use resp::Value;

use super::script::Hand;
use crate::random::Random;
use crate::world::{Micros, Pid};

/// The password of every user.
pub const PASSWORD: &str = "secret";
/// How long a client waits for a reply, at least and at most.
const TIMEOUT: (Micros, Micros) = (300_000, 2_000_000);
/// The longest pause between two commands.
const PAUSE: Micros = 150_000;

/// What the clients and the universe share.
#[derive(Default)]
pub struct Roll {
    /// The users whose creation was acknowledged, and whose removal has not begun.
    pub present: BTreeSet<String>,
    /// The users whose removal was acknowledged, in that order.
    pub removed: Vec<String>,
    /// The faults are over. Each administrator removes one more user, and ends.
    pub is_healed: bool,
    /// How many have ended.
    pub ended: usize,
    /// A primary has admitted a removed user.
    pub violation: Option<String>,
}

/// One client.
pub struct Administrator {
    /// The servers.
    pub servers: Vec<Pid>,
    /// Its random numbers.
    pub random: Random,
    /// Where its results go.
    pub roll: Rc<RefCell<Roll>>,
}

impl Administrator {
    /// Sends commands to some server.
    async fn call(&mut self, hand: &Hand, commands: &[Vec<&str>]) -> Option<(Pid, Vec<Value>)> {
        let (to, timeout) = (*self.random.pick(&self.servers), self.random.between(TIMEOUT.0, TIMEOUT.1));
        Some((to, hand.calls(to, commands, timeout).await.ok()?.0))
    }

    async fn succeeds(&mut self, hand: &Hand, command: Vec<&str>) -> bool {
        hand.sleep(self.random.between(1, PAUSE)).await;
        self.call(hand, &[command]).await.is_some_and(|(_, replies)| replies[0].as_error().is_none())
    }

    /// Adds users, and removes each after the next. A creation without a reply may still happen, so it is not repeated.
    pub async fn change_users(mut self, hand: Hand, number: usize) {
        let (mut previous, password) = (None, format!(">{PASSWORD}"));
        for name in (0u64..).map(|serial| format!("user-{number}-{serial}")) {
            let is_last = self.roll.borrow().is_healed;
            if !self.succeeds(&hand, vec!["ACL", "SETUSER", &name, "on", &password, "+@all"]).await {
                continue;
            }
            self.roll.borrow_mut().present.insert(name.clone());
            let Some(name) = previous.replace(name) else { continue };
            self.roll.borrow_mut().present.remove(&name);
            while !self.succeeds(&hand, vec!["ACL", "DELUSER", &name]).await {}
            self.roll.borrow_mut().removed.push(name);
            if is_last {
                return self.roll.borrow_mut().ended += 1;
            }
        }
    }

    /// Logs in as users that were removed lately. A replica or a cluster node without slots may be behind.
    pub async fn try_removed_users(mut self, hand: Hand) {
        while !self.roll.borrow().is_healed {
            hand.sleep(self.random.between(1, PAUSE)).await;
            let name = self.roll.borrow().removed.iter().rev().nth(self.random.below(3) as usize).cloned();
            let Some(name) = name else { continue };
            let commands = [vec!["AUTH", &name, PASSWORD], vec!["ROLE"], vec!["CLUSTER", "NODES"]];
            let Some((server, replies)) = self.call(&hand, &commands).await else { continue };
            let is_primary = replies[1].as_array().is_some_and(|role| role[0].as_str() == Some("master"));
            let own = replies[2].as_str().and_then(|nodes| nodes.lines().find(|line| line.contains("myself")));
            if replies[0].is_ok() && is_primary && own.is_none_or(|line| line.split(' ').count() > 8) {
                self.roll.borrow_mut().violation =
                    Some(format!("a primary admits a removed user: {}, {name}", server.0));
            }
        }
    }
}
