//! A client that finds the end of an outage at once. Each server has one, and no partition separates the two.
//!
//! The other clients think, and look for the primary at random, so their silence does not prove an outage.

use std::cell::RefCell;
use std::rc::Rc;

use super::appender::{Record, list_key};
use super::script::Hand;
use crate::world::{Micros, Pid};

/// It appends to a list that has had no write for so long.
const IDLE: Micros = 400_000;
const INTERVAL: Micros = 100_000;
/// Longer than a write takes on a slow network.
const TIMEOUT: Micros = 3_000_000;

/// Its script.
pub async fn probe(hand: Hand, server: Pid, tags: Vec<String>, record: Rc<RefCell<Record>>) {
    for (serial, (list, tag)) in tags.iter().enumerate().cycle().enumerate() {
        if list == 0 {
            hand.sleep(INTERVAL).await;
        }
        if record.borrow().quiet {
            return;
        } else if hand.now() < record.borrow().history.last_write(list) + IDLE {
            continue;
        }
        let value = format!("probe.{}.{serial}", server.0);
        let call = record.borrow_mut().history.begin_append(list, &value, hand.now());
        let Ok(reply) = hand.call(server, &["RPUSH", &list_key(tag), &value], TIMEOUT).await else { continue };
        let history = &mut record.borrow_mut().history;
        match reply.as_int() {
            Some(length) => history.appended(call, &value, length as usize, hand.now()),
            None => history.refused(&value),
        }
    }
}
