//! Two clients of a group: one that checks that no member serves empty, and the operator's `CONFIG SET group`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::script::Hand;
use crate::random::Random;
use crate::world::{Micros, Pid};

/// The longest pause between two commands.
const PAUSE: Micros = 200_000;
/// How long a read may take.
const READ_TIMEOUT: Micros = 300_000;
/// A change reports an unknown outcome after ten seconds.
const CHANGE_TIMEOUT: Micros = 11_000_000;

/// What these clients and the universe share.
#[derive(Default)]
pub struct Requests {
    /// For each server: the length that the list must have if it answers at all, from this life on.
    pub floors: BTreeMap<Pid, (u32, usize)>,
    /// The value of `group` that is to be set, and the members to ask. It is taken when one has acknowledged it.
    pub change: Option<(String, Vec<Pid>)>,
    /// The same for a running server that is to become a member. It comes first.
    pub entry: Option<(String, Vec<Pid>)>,
    /// A member has served less than its floor.
    pub violation: Option<String>,
}

/// Reads the list `key` on any member, as a client that accepts a replica's answer.
pub async fn read_anywhere(hand: Hand, mut random: Random, key: String, requests: Rc<RefCell<Requests>>) {
    loop {
        hand.sleep(random.between(1, PAUSE)).await;
        let floors: Vec<_> = requests.borrow().floors.iter().map(|(pid, floor)| (*pid, *floor)).collect();
        if floors.is_empty() {
            continue;
        }
        let floor = *random.pick(&floors);
        let (pid, (first_life, least)) = floor;
        let Ok((replies, life)) = hand.calls(pid, &[vec!["LLEN", &key]], READ_TIMEOUT).await else { continue };
        let requests = &mut *requests.borrow_mut();
        let still_applies = life >= first_life && requests.floors.get(&pid) == Some(&floor.1);
        if let Some(length) = replies[0].as_int().filter(|length| still_applies && *length < least as i64) {
            requests.violation =
                Some(format!("a member serves without the group's data: {}, {length} of {least}", pid.0));
        }
    }
}

/// Repeats each change of the list until it is acknowledged.
pub async fn change_members(hand: Hand, mut random: Random, requests: Rc<RefCell<Requests>>) {
    loop {
        hand.sleep(random.between(1, 5 * PAUSE)).await;
        let entry = requests.borrow().entry.clone();
        let Some((list, members)) = entry.clone().or(requests.borrow().change.clone()) else { continue };
        let to = *random.pick(&members);
        let reply = hand.call(to, &["CONFIG", "SET", "group", &list], CHANGE_TIMEOUT).await;
        let text = reply.as_ref().map(|reply| reply.as_error().map(String::from_utf8_lossy));
        hand.note(format!("CONFIG SET group {list} on server {}: {text:?}", to.0));
        if reply.is_ok_and(|reply| reply.is_ok()) {
            let requests = &mut *requests.borrow_mut();
            *(if entry.is_some() { &mut requests.entry } else { &mut requests.change }) = None;
        }
    }
}
