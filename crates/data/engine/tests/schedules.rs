//! The engine's locks under thousands of schedules.
//!
//! The files under test are compiled a second time here, with `crate::sync` being shuttle's locks and atomics: every
//! operation on one of them is a point at which another thread may go on, chosen at random or by PCT (few, well placed
//! preemptions). A schedule in which everybody waits is reported as a deadlock, one that goes in circles runs into the
//! limit of steps; so "no lost wake-up" and "nobody starves" are checked by every test that merely ends.
//!
//! Shuttle's atomics are sequentially consistent: it explores orders of operations, not weaker memory. That the fences and
//! orderings suffice is argued where they stand, and exercised with real threads by `tests/threads.rs`.
//!
//! The tests can fail. Each of these weakenings of a line or two was made, and was seen to fail the test named (most fail
//! several):
//!
//! | file | weakening | fails |
//! |---|---|---|
//! | shard | `park` does not look again | `parked_operations_all_finish` |
//! | shard | `park` looks before it publishes `waiting` | `parked_operations_all_finish` |
//! | shard | the look takes the lock and wakes nobody | `a_refused_newcomer_wakes_the_head` |
//! | shard | the look wakes only the looker, if it is the head | `parked_operations_all_finish` |
//! | shard | a release of one shard wakes nobody | `parked_operations_all_finish` |
//! | shard | a release of several shards wakes nobody | `transfers_conserve_the_sum` |
//! | shard | parking again leaves the entry `woken` | `parked_operations_all_finish` |
//! | shard | acquiring leaves the ticket in the FIFO | `workers_with_leases_serve_every_client` |
//! | shard | `cancel` wakes nobody | `cancelled_tickets_hand_on_their_turn` |
//! | shard | failing at another shard keeps the turn | `transfers_conserve_the_sum` |
//! | shard | nothing is reserved | `barging_is_bounded` |
//! | shard | a head that finds the shard taken does not reserve it | `a_head_that_has_returned_is_not_overtaken` |
//! | shard | the limit is looked at only before the lock is taken | `a_refused_newcomer_wakes_the_head` |
//! | shard | a refused newcomer wakes nobody | `a_refused_newcomer_wakes_the_head` |
//! | gate | `enter` reads the flag before it sets its word | `the_world_excludes_everybody` |
//! | gate | `leave` does not look; or reads the flag before it clears its word | `workers_let_the_world_in` |
//! | gate | an `enter` that fails does not look | `workers_let_the_world_in` |
//! | gate | `want_global_lock` does not look; or looks before it raises the flag | `workers_let_the_world_in` |
//! | gate | the global lock ignores running words; or another world | `the_world_excludes_everybody` |
//! | gate | the global lock ignores passes; none are given; or only when the gate opens | `parked_operations_run_between_world_operations` |
//! | gate | a pass is not used up at an open gate | `cancelled_tickets_open_the_gate` |
//! | gate | `try_global_lock` leaves the wish `woken` | `workers_let_the_world_in` |
//! | gate | `park` reads the flag before it has the mutex | `background_threads_sleep_outside_the_gate` |
//! | gate | the gate opens although a global operation is queued | `the_world_excludes_everybody` |
//! | gate | it closes for who has come after a long operation; or stays open behind its end | `a_long_operation_keeps_only_the_world_out` |
//! | gate | `cancel` keeps the pass; or advances nothing | `cancelled_tickets_open_the_gate` |
//! | control | the epoch does not move; or moves before the value | `no_operation_outlives_its_control` |
//! | control | a reader takes the value before the epoch | `no_operation_outlives_its_control` |
//! | control | a copy and what it is a copy of are loaded one after the other | `a_new_worker_sees_the_newest_control` |
//! | shard | a release wakes only the waiters of the own shards | `shards_locked_ahead_wake_their_waiters` |
//! | background | it sleeps while it is entered | `background_threads_sleep_outside_the_gate` |
//! | background | it leaves before it releases | `the_world_finds_every_shard_free` |
//! | driver | the check is made before entering | `no_operation_outlives_its_control` |
#![forbid(unsafe_code)]

#[allow(dead_code)]
#[path = "../src/background.rs"]
mod background;
#[allow(dead_code)]
#[path = "../src/control.rs"]
mod control;
#[allow(dead_code)]
#[path = "../src/gate.rs"]
mod gate;
#[allow(dead_code)]
#[path = "../src/id.rs"]
mod id;
#[allow(dead_code)]
#[path = "../src/shard.rs"]
mod shard;
#[path = "schedules/sync.rs"]
mod sync;
#[allow(dead_code)]
#[path = "../src/ticket.rs"]
mod ticket;

#[path = "schedules/driver.rs"]
mod driver;

use background::Background;
use control::{Copied, Published};
use driver::{Node, explore, explore_times};
use id::ShardId;
use shard::Turn;
use std::sync::Arc;
use sync::{AtomicBool, AtomicU32, BARGE_LIMIT, Mutex, Ordering};
use ticket::{Parking, Wake};

/// Operations that move money between two shards, and operations that look at all of it: the sum is the same at every look.
#[test]
fn transfers_conserve_the_sum() {
    explore(|| {
        let node = Node::new(3, 4, 100);
        let moves: [&[u16]; 3] = [&[0, 1], &[1, 2], &[0, 2]];
        node.threads(3, move |node, me| {
            for round in 0..2 {
                let set = moves[(usize::from(me.0) + round) % 3];
                node.operation(me, set, |held| {
                    let mut values: Vec<&mut i64> = held.iter_mut().map(|(_, value)| value).collect();
                    *values[0] -= 10;
                    shuttle::thread::yield_now();
                    *values[1] += 10;
                });
            }
            node.operation(me, &[0, 1, 2, 3], |held| {
                assert_eq!(held.iter_mut().map(|(_, value)| *value).sum::<i64>(), 400)
            });
        });
    });
}

/// Everybody wants the same shard, each several times: everybody gets it, and nothing is lost.
#[test]
fn parked_operations_all_finish() {
    explore(|| {
        let node = Node::new(4, 1, 0);
        let done = node.threads(4, |node, me| {
            for _ in 0..3 {
                node.patient_operation(me, &[0], |held| {
                    let value = held.get_mut(ShardId(0)).unwrap();
                    let before = *value;
                    shuttle::thread::yield_now();
                    *value = before + 1;
                });
            }
        });
        assert_eq!(done.value(0), 12);
    });
}

/// Shards that are locked ahead, in any order, show no operation half done, and their release wakes the waiters of all.
#[test]
fn shards_locked_ahead_wake_their_waiters() {
    explore(|| {
        let node = Node::new(3, 2, 0);
        let done = node.threads(3, |node, me| match me.0 {
            0 => {
                let mut held = shard::Held::new(&node.shards);
                for id in [1, 0, 1].map(ShardId) {
                    let was_held = held.get_any(id).is_some();
                    let shown = held.lock_ahead(id).copied();
                    assert!(shown.map_or(!was_held, |value| value % 2 == 0), "an operation is under way");
                    assert!(held.get(id).is_none(), "it is not the operation's own");
                    shuttle::thread::yield_now();
                }
            }
            other => node.patient_operation(me, &[other - 1], |held| {
                for _ in 0..2 {
                    *held.get_mut(ShardId(other - 1)).unwrap() += 1;
                    shuttle::thread::yield_now();
                }
            }),
        });
        assert_eq!((done.value(0), done.value(1)), (2, 2));
    });
}

/// A worker serves several clients: it parks an operation that fails, goes on, and comes back when it is woken. It keeps its
/// shards from one operation to the next while nobody else waits for them.
#[test]
fn workers_with_leases_serve_every_client() {
    explore(|| {
        let node = Node::new(2, 2, 0);
        let done = node.threads(2, |node, me| node.worker(me, &[&[0], &[0, 1], &[1], &[0]]));
        assert_eq!((done.value(0), done.value(1)), (6, 4));
    });
}

/// The same, with global operations in between.
#[test]
fn workers_let_the_global_lock_in() {
    explore(|| {
        let node = Node::new(3, 2, 0);
        let done = node.threads(3, |node, me| match me.0 {
            0 => {
                for _ in 0..2 {
                    node.global_operation(me, |node, global| {
                        let mut held = driver::all(&node.shards, global);
                        assert!(held.covers(&[ShardId(0), ShardId(1)]));
                        *held.get_mut(ShardId(1)).unwrap() += 100;
                    });
                }
            }
            _ => node.worker(me, &[&[0], &[0, 1]]),
        });
        assert_eq!((done.value(0), done.value(1)), (4, 202));
    });
}

/// While one operation has the global lock nobody else runs, be it operations, other global operations, or background threads.
#[test]
fn the_global_lock_excludes_everybody() {
    explore(|| {
        let node = Node::new(4, 2, 0);
        let inside = Arc::new(AtomicU32::new(0));
        node.threads(4, move |node, me| match me.0 {
            0 | 1 => {
                for _ in 0..2 {
                    node.global_operation(me, |_, _| {
                        assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0, "the world is mine alone");
                        shuttle::thread::yield_now();
                        assert_eq!(inside.fetch_sub(1, Ordering::SeqCst), 1, "nobody came in");
                    });
                }
            }
            2 => {
                for shard in [0, 1] {
                    node.operation(me, &[shard], |_| {
                        inside.fetch_add(1, Ordering::SeqCst);
                        shuttle::thread::yield_now();
                        inside.fetch_sub(1, Ordering::SeqCst);
                    });
                }
            }
            _ => {
                let mut background = Background::new(&node.gate, &node.shards, me, node.ticket_id());
                let locked = background.lock(ShardId(1));
                inside.fetch_add(1, Ordering::SeqCst);
                shuttle::thread::yield_now();
                inside.fetch_sub(1, Ordering::SeqCst);
                drop(locked);
            }
        });
    });
}

/// One operation ends only when others have run that came after it, while somebody waits for the global lock, who gets it in the end.
#[test]
fn a_long_operation_keeps_only_the_global_lock_out() {
    explore(|| {
        let node = Node::new(4, 2, 0);
        let ran = Arc::new(AtomicU32::new(0));
        let done = node.threads(4, move |node, me| match me.0 {
            0 => {
                let since = node.gate.wishes();
                if !node.gate.enter(me, None) {
                    // It has come too late to be waited for.
                    return node.operation(me, &[1], |held| *held.get_mut(ShardId(1)).unwrap() += 1);
                }
                node.gate.run_long(me, since);
                while ran.load(Ordering::SeqCst) < 2 {
                    shuttle::thread::yield_now();
                }
                *node.shards.try_acquire(&[ShardId(1)], None).ok().unwrap().get_mut(ShardId(1)).unwrap() += 1;
                node.gate.end_long(me);
                node.gate.leave(me);
            }
            1 => node.global_operation(me, |node, global| {
                let mut held = driver::all(&node.shards, global);
                assert!([0, 1].contains(held.get(ShardId(1)).unwrap()));
                *held.get_mut(ShardId(1)).unwrap() += 10;
            }),
            _ => {
                node.patient_operation(me, &[0], |held| *held.get_mut(ShardId(0)).unwrap() += 1);
                ran.fetch_add(1, Ordering::SeqCst);
            }
        });
        assert_eq!((done.value(0), done.value(1)), (2, 11));
    });
}

/// A background thread waits for a shard behind a parked operation, which waits at the gate, which a global operation has closed.
#[test]
fn background_threads_sleep_outside_the_gate() {
    explore(|| {
        let node = Node::new(4, 1, 0);
        let done = node.threads(4, |node, me| match me.0 {
            0 => node.global_operation(me, |_, _| ()),
            1 => {
                let mut background = Background::new(&node.gate, &node.shards, me, node.ticket_id());
                for _ in 0..2 {
                    *background.lock(ShardId(0)) += 1;
                }
            }
            _ => (0..2).for_each(|_| node.patient_operation(me, &[0], |held| *held.get_mut(ShardId(0)).unwrap() += 1)),
        });
        assert_eq!(done.value(0), 6);
    });
}

/// After a ticket has become the head, no more than the limit of other acquisitions go before it.
#[test]
fn barging_is_bounded() {
    explore(|| {
        let node = Node::new(3, 1, 0);
        let passed = Arc::new(AtomicU32::new(0));
        let parked = Arc::new(AtomicBool::new(false));
        node.threads(3, move |node, me| {
            if me.0 != 0 {
                // Newcomers without end, as it were: they never queue up, they just try again.
                for _ in 0..3 * BARGE_LIMIT {
                    if let Ok(_held) = node.shards.try_acquire(&[ShardId(0)], None)
                        && parked.load(Ordering::SeqCst)
                    {
                        passed.fetch_add(1, Ordering::SeqCst);
                    }
                }
                return;
            }
            let (sleeper, id) = (background::Sleeper::new(), node.ticket_id());
            let mut turn = None;
            let held = loop {
                let shard = match node.shards.try_acquire(&[ShardId(0)], turn) {
                    Ok(held) => break held,
                    Err(shard) => shard,
                };
                turn = Some(Turn { shard, ticket: id });
                let parking = node.shards.park(shard, ticket::Ticket { id, wake: sleeper.clone() });
                parked.store(true, Ordering::SeqCst);
                if parking == Parking::Parked {
                    sleeper.sleep();
                }
            };
            // Each of the two threads may have been past its check when it parked.
            let passed = passed.load(Ordering::SeqCst);
            assert!(passed <= BARGE_LIMIT + 2, "{passed} went before the head");
            parked.store(false, Ordering::SeqCst);
            drop(held);
        });
    });
}

/// A head that has come for its turn and found the shard taken is the next to get it. The spinners that it keeps out
/// queue behind it, and all are woken.
#[test]
fn a_head_that_has_returned_is_not_overtaken() {
    explore(|| {
        let node = Node::new(3, 1, 0);
        let (shard, sleeper, id) = (ShardId(0), background::Sleeper::new(), node.ticket_id());
        let (ticket, turn) = (ticket::Ticket { id, wake: sleeper.clone() }, Some(Turn { shard, ticket: id }));
        assert_eq!(node.shards.park(shard, ticket.clone()), Parking::Retry);
        let overtaker = node.shards.try_acquire(&[shard], None);
        assert!(overtaker.is_ok() && node.shards.try_acquire(&[shard], turn).is_err());
        drop(overtaker);
        let done = node.threads(3, move |node, me| {
            if me.0 != 0 {
                return (0..2)
                    .for_each(|_| node.patient_operation(me, &[0], |held| *held.get_mut(shard).unwrap() += 1));
            }
            loop {
                if node.shards.park(shard, ticket.clone()) == Parking::Parked {
                    sleeper.sleep();
                }
                if let Ok(held) = node.shards.try_acquire(&[shard], turn) {
                    break assert_eq!(held.get(shard), Some(&0));
                }
            }
        });
        assert_eq!(done.value(0), 4);
    });
}

/// Two newcomers race for the last place before the head. The one that comes too late held the lock for a moment, in which
/// the head may have tried and gone back to sleep: so it has to wake it.
///
/// The winner and the head are one thread here, which makes the critical schedules less rare.
#[test]
fn a_refused_newcomer_wakes_the_head() {
    explore_times(4, || {
        let node = Node::new(2, 1, 0);
        let (sleeper, id) = (background::Sleeper::new(), node.ticket_id());
        let ticket = ticket::Ticket { id, wake: sleeper.clone() };
        let holder = node.shards.try_acquire(&[ShardId(0)], None);
        assert_eq!(node.shards.park(ShardId(0), ticket.clone()), Parking::Parked);
        drop(holder);
        sleeper.sleep();
        for _ in 1..BARGE_LIMIT {
            assert!(node.shards.try_acquire(&[ShardId(0)], None).is_ok());
        }
        let (passed, served) = (Arc::new(AtomicU32::new(0)), Arc::new(AtomicBool::new(false)));
        node.threads(2, move |node, me| {
            if let Ok(_held) = node.shards.try_acquire(&[ShardId(0)], None)
                && !served.load(Ordering::SeqCst)
            {
                assert_eq!(passed.fetch_add(1, Ordering::SeqCst), 0, "there was one place left");
            }
            if me.0 != 0 {
                return;
            }
            let mut turn = Some(Turn { shard: ShardId(0), ticket: id });
            let held = loop {
                let shard = match node.shards.try_acquire(&[ShardId(0)], turn) {
                    Ok(held) => break held,
                    Err(shard) => shard,
                };
                turn = Some(Turn { shard, ticket: id });
                if node.shards.park(shard, ticket.clone()) == Parking::Parked {
                    sleeper.sleep();
                }
            };
            served.store(true, Ordering::SeqCst);
            drop(held);
        });
    });
}

/// A client dies while its ticket is queued, is woken, or tries: whoever stands behind it still gets its turn.
#[test]
fn cancelled_tickets_hand_on_their_turn() {
    explore(|| {
        let node = Node::new(4, 1, 0);
        let victim = Arc::new(Mutex::new(None));
        let done = node.threads(4, move |node, me| match me.0 {
            0 => {
                // Parks if it can, and never comes back.
                let id = node.ticket_id();
                if node.shards.try_acquire(&[ShardId(0)], None).is_err() {
                    let ticket = ticket::Ticket { id, wake: Arc::new(Deaf) };
                    let _ = node.shards.park(ShardId(0), ticket);
                }
                *victim.lock() = Some(Turn { shard: ShardId(0), ticket: id });
            }
            1 => loop {
                let turn = victim.lock().take();
                match turn {
                    Some(turn) => break node.shards.cancel(turn),
                    None => shuttle::thread::yield_now(),
                }
            },
            _ => (0..2).for_each(|_| node.patient_operation(me, &[0], |held| *held.get_mut(ShardId(0)).unwrap() += 1)),
        });
        assert_eq!(done.value(0), 4);
    });
}

/// The same at the gate: a dead global operation, a dead parked operation, and a dead operation that had a pass.
#[test]
fn cancelled_tickets_open_the_gate() {
    explore(|| {
        let node = Node::new(5, 1, 0);
        let dying = Arc::new(Mutex::new(Vec::new()));
        let done = node.threads(5, move |node, me| match me.0 {
            0 => {
                let id = node.ticket_id();
                let _ = node.gate.want_global_lock(ticket::Ticket { id, wake: Arc::new(Deaf) });
                dying.lock().push(id);
            }
            1 => {
                let id = node.ticket_id();
                let entered = node.gate.enter(me, None);
                if entered {
                    node.gate.leave(me);
                } else {
                    let _ = node.gate.park(ticket::Ticket { id, wake: Arc::new(Deaf) });
                }
                dying.lock().push(id);
            }
            2 => {
                let mut buried = 0;
                while buried < 2 {
                    let id = dying.lock().pop();
                    match id {
                        Some(id) => {
                            node.gate.cancel(id);
                            buried += 1;
                        }
                        None => shuttle::thread::yield_now(),
                    }
                }
            }
            3 => node.global_operation(me, |_, _| ()),
            _ => (0..2).for_each(|_| node.operation(me, &[0], |held| *held.get_mut(ShardId(0)).unwrap() += 1)),
        });
        assert_eq!(done.value(0), 2);
    });
}

/// Global operations come without end from two threads: an operation that parks at the gate waits for one batch, so for one of each thread.
#[test]
fn parked_operations_run_between_global_operations() {
    explore(|| {
        let node = Node::new(3, 1, 0);
        let globals = Arc::new(AtomicU32::new(0));
        node.threads(3, move |node, me| {
            if me.0 != 0 {
                (0..4).for_each(|_| {
                    node.global_operation(me, |_, _| {
                        globals.fetch_add(1, Ordering::SeqCst);
                    })
                });
                return;
            }
            let (sleeper, id) = (background::Sleeper::new(), node.ticket_id());
            let mut pass = None;
            let mut seen = None;
            while !node.gate.enter(me, pass) {
                pass = Some(id);
                if node.gate.park(ticket::Ticket { id, wake: sleeper.clone() }) == Parking::Parked {
                    seen.get_or_insert_with(|| globals.load(Ordering::SeqCst));
                    sleeper.sleep();
                }
            }
            if let Some(seen) = seen {
                assert!(globals.load(Ordering::SeqCst) - seen <= 2, "a parked unit waits for one batch at most");
            }
            node.gate.leave(me);
        });
    });
}

/// Operations come without end: once the global lock is wanted, each executor starts one more at most.
#[test]
fn the_global_lock_waits_for_running_operations_only() {
    explore(|| {
        let node = Node::new(3, 2, 0);
        let started = Arc::new(AtomicU32::new(0));
        node.threads(3, move |node, me| {
            if me.0 != 0 {
                (0..6).for_each(|_| {
                    node.operation(me, &[me.0 - 1], |_| {
                        started.fetch_add(1, Ordering::SeqCst);
                    })
                });
                return;
            }
            let (sleeper, id) = (background::Sleeper::new(), node.ticket_id());
            let mut parking = node.gate.want_global_lock(ticket::Ticket { id, wake: sleeper.clone() });
            let before = started.load(Ordering::SeqCst);
            loop {
                if parking == Parking::Parked {
                    sleeper.sleep();
                }
                if let Some(_global) = node.gate.try_global_lock(id) {
                    break assert!(started.load(Ordering::SeqCst) - before <= 2, "no new unit passes the world");
                }
                parking = Parking::Parked;
            }
        });
    });
}

/// A background thread lets go of its shard before it leaves, so a global operation finds everything free.
#[test]
fn the_global_lock_finds_every_shard_free() {
    explore(|| {
        let node = Node::new(2, 2, 0);
        node.threads(2, |node, me| match me.0 {
            0 => node.global_operation(me, |node, _| {
                assert!(node.shards.try_acquire(&[ShardId(0), ShardId(1)], None).is_ok());
            }),
            _ => {
                let mut background = Background::new(&node.gate, &node.shards, me, node.ticket_id());
                (0..3).for_each(|_| *background.lock(ShardId(1)) += 1);
            }
        });
    });
}

/// When the publication of a new control value has returned, no operation that was decided under the old one still runs.
#[test]
fn no_operation_outlives_its_control() {
    explore(|| {
        let node = Node::new(3, 2, 0);
        let writable = Arc::new(Published::new(true));
        let answered = Arc::new(AtomicBool::new(false));
        node.threads(3, move |node, me| {
            if me.0 == 0 {
                node.global_operation(me, |_, global| writable.publish(global, Arc::new(false)));
                answered.store(true, Ordering::SeqCst);
                return;
            }
            let mut reader = writable.reader();
            for _ in 0..3 {
                node.checked_operation(
                    me,
                    &[me.0 - 1, 1][usize::from(me.0 == 2)..],
                    || **reader.get(&writable),
                    |held| {
                        assert!(!answered.load(Ordering::SeqCst), "a write after the answer that forbade it");
                        shuttle::thread::yield_now();
                        held.iter_mut().for_each(|(_, value)| *value += 1);
                        assert!(!answered.load(Ordering::SeqCst), "a write after the answer that forbade it");
                    },
                );
            }
        });
    });
}

/// A worker that starts while a new control value is published does not take the former one for it.
#[test]
fn a_new_worker_sees_the_newest_control() {
    explore(|| {
        let node = Node::new(2, 1, 0);
        let writable = Arc::new(Published::new(true));
        let answered = Arc::new(AtomicBool::new(false));
        node.threads(2, move |node, me| {
            if me.0 == 0 {
                node.global_operation(me, |_, global| writable.publish(global, Arc::new(false)));
                answered.store(true, Ordering::SeqCst);
                return;
            }
            let mut copied = Copied::new(&writable);
            for _ in 0..2 {
                node.checked_operation(
                    me,
                    &[0],
                    || **copied.get(&writable),
                    |_| assert!(!answered.load(Ordering::SeqCst), "a write after the answer that forbade it"),
                );
            }
        });
    });
}

/// The wake of a client that has gone.
struct Deaf;

impl Wake for Deaf {
    fn wake(&self, _: u64) {}
}
