//! A client of one active-active site that creates sessions with a short TTL, and extends those of any site.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use super::script::Hand;
use super::site_client::Tally;
use crate::random::Random;
use crate::world::{Micros, Pid};

const TIMEOUT: Micros = 500_000;

/// Commands on a session. `K` is its key, and `T` a short TTL.
struct Form {
    create: &'static str,
    /// Answers 1 while the session has what it was created with.
    probe: &'static str,
    extend: &'static str,
    /// Writes to the key, and removes nothing of the session.
    disturb: &'static str,
}

#[rustfmt::skip]
const FORMS: &[Form] = &[
    Form { create: "SET K v PX T", probe: "EXISTS K", extend: "EXPIRE K 3600", disturb: "DELIFEQ K w" },
    Form { create: "HSET K f v; PEXPIRE K T", probe: "HEXISTS K f", extend: "EXPIRE K 3600", disturb: "HSET K g v" },
    Form { create: "SADD K a; PEXPIRE K T", probe: "SISMEMBER K a", extend: "PERSIST K", disturb: "SADD K b; SREM K b" },
    Form { create: "RPUSH K a; PEXPIRE K T", probe: "LLEN K", extend: "EXPIRE K 3600", disturb: "RPUSH K b; LREM K 0 b" },
    Form { create: "HSETEX K PX T FIELDS 1 f v", probe: "HEXISTS K f",
           extend: "HEXPIRE K 3600 FIELDS 1 f", disturb: "HSET K g v" },
];

/// What the clients of all sites have done to sessions.
#[derive(Default)]
pub struct Sessions {
    created: u64,
    /// The probe of each session that a site has extended.
    pub extended: BTreeSet<Vec<String>>,
}

/// Works at a single server until the clients are told to stop.
pub async fn work(hand: Hand, node: Pid, mut random: Random, tally: Rc<RefCell<Tally>>) {
    loop {
        hand.sleep(random.between(1, 200_000)).await;
        if tally.borrow().is_quiet {
            return;
        }
        let (choice, created) = (random.below(3), tally.borrow().sessions.created);
        tally.borrow_mut().sessions.created += u64::from(choice == 0);
        let number = if choice == 0 { created } else { created.saturating_sub(random.between(1, 40)) };
        let form = &FORMS[number as usize % FORMS.len()];
        let steps =
            [form.create, &format!("{}; {}", form.probe, form.extend), form.disturb][choice as usize].to_owned();
        let ttl = random.between(300, 4000);
        let word = |word: &str| match word {
            "K" => format!("session{number}"),
            "T" => ttl.to_string(),
            _ => word.to_owned(),
        };
        let lines = ["MULTI"].into_iter().chain(steps.split("; ")).chain(["EXEC"]);
        let commands: Vec<Vec<String>> = lines.map(|line| line.split(' ').map(word).collect()).collect();
        let Ok((replies, _)) = hand.calls(node, &commands, TIMEOUT).await else { continue };
        let first = replies.last().and_then(|exec| exec.as_array()?.first()?.as_int());
        hand.note(format!("{steps} for session{number} at {}: {first:?}", node.0));
        if choice == 1 && first == Some(1) {
            tally.borrow_mut().sessions.extended.insert(commands[1].clone());
        }
    }
}
