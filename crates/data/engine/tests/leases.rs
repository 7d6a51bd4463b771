//! Leases under thousands of schedules: what a worker does between the gate and the shards.
//!
//! As in `schedules.rs` the files under test are compiled a second time with shuttle's locks and atomics; here `lease.rs`
//! is among them, over shards of the real keyspace, whose `last_offset` counts the operations. The workers are those of a server
//! in its smallest form: they run operations of their clients, put parked ones aside, end their turn, and sleep until a wake.
//!
//! The tests can fail. Each of these weakenings of `lease.rs` was made, and was seen to fail the test named:
//!
//! | weakening | fails |
//! |---|---|
//! | `enter` keeps what it has although the global lock is wanted | `a_kept_lease_gives_way` |
//! | `enter` of an entered lease does not use up the pass | `a_operation_that_wants_the_world_is_alone` |
//! | `enter` forgets that the operation wants the global lock | all |
//! | `take` keeps a contended shard | `a_kept_lease_gives_way` |
//! | `take` forgets in which queue the operation stands | all |
//! | `take_global_lock_after_all` goes on without another look | `who_has_gone_stands_in_nobodys_way` |
//! | `take_global_lock` keeps the turn at a shard | `every_client_is_served` |
//! | `take_global_lock` asks again at each try | all |
//! | `take_global_lock` does not let go first | `a_kept_lease_gives_way` |
//! | `lock_ahead` overtakes waiters | `groups_do_not_starve_a_waiter` |
//! | `take` unlocks what is locked ahead if it is contended | `a_group_keeps_its_shards_until_it_ends` |
//! | `end_operation` keeps the global lock | `a_operation_that_wants_the_world_is_alone` |
//! | `release` does not leave the gate | all |
//! | `release` leaves the gate before it gives the shards back | `the_world_finds_every_shard_free` |
//! | a dropped `Attempt` keeps the turn, the place at the gate, or the wish for the global lock | `who_has_gone_stands_in_nobodys_way` |
//!
//! And of `background.rs`:
//!
//! | weakening | fails |
//! |---|---|
//! | coming back for a shard stays entered when it is in vain, or parks before it gives up | `who_gives_up_stands_in_nobodys_way` |
//!
//! Three were made that no test can see, because the turn of a worker ends with a release: `take` that parks without letting
//! go, or that keeps the former shards while it tries others, and that keeps its turn when it finds the shard kept (a shard
//! with a queue is contended, and so is not kept).
#![forbid(unsafe_code)]

#[allow(dead_code)]
#[path = "../src/attempt.rs"]
mod attempt;
#[allow(dead_code)]
#[path = "../src/background.rs"]
mod background;
#[allow(dead_code)]
#[path = "../src/gate.rs"]
mod gate;
#[allow(dead_code)]
#[path = "../src/hot.rs"]
mod hot;
#[allow(dead_code)]
#[path = "../src/id.rs"]
mod id;
#[allow(dead_code)]
#[path = "../src/lag.rs"]
mod lag;
#[allow(dead_code)]
#[path = "../src/lease.rs"]
mod lease;
#[allow(dead_code)]
#[path = "../src/shard.rs"]
mod shard;
#[path = "schedules/sync.rs"]
mod sync;
#[allow(dead_code)]
#[path = "../src/ticket.rs"]
mod ticket;
#[allow(dead_code)]
#[path = "../src/wait_queue.rs"]
mod wait_queue;

use background::{Background, Sleeper};
use gate::Gate;
use id::{ExecutorId, ShardId};
use keyspace::{AccessClock, DbIndex, Shard, ShardMap, UnixMillis};
use lease::{Attempt, Lease, Scope, Taken};
use shard::Shards;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use sync::{AtomicBool, AtomicU32, BARGE_LIMIT, Mutex, Ordering};
use ticket::Wake;

/// Random schedules per test, and as many again of PCT.
const SCHEDULES: usize = if cfg!(long_tests) { 1500 } else { 30 };

/// What a lease is a hold on.
pub struct Engine {
    gate: Arc<Gate>,
    lag: Arc<lag::ApplyLag>,
    shards: Arc<Shards<Shard>>,
    map: ShardMap,
    /// Operations that have begun.
    started: AtomicU32,
    /// Operations that run.
    running: AtomicU32,
    /// An operation runs that is alone.
    alone: AtomicBool,
    /// Operations that were alone: each may have forbidden what was allowed before.
    changes: AtomicU32,
}

impl Engine {
    fn new(executors: usize, shards: usize) -> Arc<Self> {
        let gate = Arc::new(Gate::new(executors));
        Arc::new(Engine {
            lag: Arc::new(lag::ApplyLag::new(gate.clone())),
            gate,
            shards: Arc::new(Shards::new(shards, |_| Shard::new(1, ShardMap::new(1)))),
            map: ShardMap::new(shards),
            started: AtomicU32::new(0),
            running: AtomicU32::new(0),
            alone: AtomicBool::new(false),
            changes: AtomicU32::new(0),
        })
    }

    /// The engine is its own clock.
    pub fn clock(&self) -> &Self {
        self
    }

    /// The monotonic time stands still too.
    pub fn nanos(&self) -> u64 {
        0
    }

    /// Time stands still.
    pub fn now(&self) -> UnixMillis {
        UnixMillis(0)
    }

    /// The same.
    pub fn latest(&self) -> UnixMillis {
        UnixMillis(0)
    }

    /// Accesses are not counted.
    pub fn access_clock(&self, now: UnixMillis) -> AccessClock {
        AccessClock::at(now, false, 10, 1)
    }

    /// Nobody keeps copies.
    pub fn tells_all(&self) -> bool {
        false
    }

    /// How many operations have run in a shard, when all is over.
    fn operations(&self, shard: u16) -> u64 {
        let held = self.shards.try_acquire(&[ShardId(shard)], None);
        held.ok().and_then(|held| held.get(ShardId(shard)).map(|s| s.last_offset)).expect("every thread has ended")
    }
}

/// What a client wants done, once.
#[derive(Clone, Copy)]
enum Work {
    /// An operation over these shards.
    Shards(&'static [u16]),
    /// An operation that is alone.
    Global,
    /// An operation over these shards that is told to wait the first time it is looked at, as by a pause.
    Paused(&'static [u16]),
    /// An operation that is given up when it has been parked: its client has gone.
    Dies(&'static [u16]),
    /// The same of an operation that wants to be alone.
    DiesAlone,
    /// An operation over these shards that needs the global lock once it has been parked, or the reverse.
    Changes(&'static [u16], bool),
}

struct Client {
    work: Work,
    attempt: Attempt,
    ticket: u64,
}

enum After {
    Done,
    Parked,
    Paused,
}

/// Where a worker's wakes arrive.
struct Inbox {
    woken: Mutex<VecDeque<u64>>,
    sleeper: Arc<Sleeper>,
}

impl Wake for Inbox {
    fn wake(&self, ticket: u64) {
        self.woken.lock().push_back(ticket);
        self.sleeper.wake(ticket);
    }
}

/// Runs the operation of a client, or parks it.
fn operation(engine: &Engine, lease: &mut Lease<'_>, client: &mut Client) -> After {
    let (ids, global): (Vec<ShardId>, bool) = match client.work {
        Work::Shards(ids) | Work::Paused(ids) | Work::Dies(ids) => (ids.iter().map(|id| ShardId(*id)).collect(), false),
        Work::Global | Work::DiesAlone => (Vec::new(), true),
        Work::Changes(ids, global) => {
            client.work = Work::Changes(ids, !global);
            (ids.iter().map(|id| ShardId(*id)).collect(), global)
        }
    };
    let judged = loop {
        let taken = if global { lease.take_global_lock(&mut client.attempt) } else { lease.enter(&mut client.attempt) };
        match taken {
            Taken::Yes => {}
            Taken::Again => continue,
            Taken::Parked => return After::Parked,
        }
        let judged = engine.changes.load(Ordering::SeqCst);
        if let Work::Paused(ids) = client.work {
            client.work = Work::Shards(ids);
            client.attempt.reset();
            lease.end_operation();
            return After::Paused;
        }
        match lease.take(&ids, &mut client.attempt) {
            Taken::Yes => break judged,
            Taken::Again => continue,
            Taken::Parked => return After::Parked,
        }
    };
    assert_eq!(judged, engine.changes.load(Ordering::SeqCst), "a unit that was judged under older rules");
    let alone = lease.global().is_some();
    engine.started.fetch_add(1, Ordering::SeqCst);
    let others = engine.running.fetch_add(1, Ordering::SeqCst);
    assert!(!engine.alone.load(Ordering::SeqCst), "a unit beside one that is alone");
    if alone {
        assert_eq!(others, 0, "it is not alone");
        engine.alone.store(true, Ordering::SeqCst);
        engine.changes.fetch_add(1, Ordering::SeqCst);
    }
    for id in &ids {
        let shard = lease.shard_mut(*id).expect("the shard was taken");
        let before = shard.last_offset;
        shuttle::thread::yield_now();
        shard.last_offset = before + 1;
    }
    assert!(!global || engine.lag.applied().is_none(), "the journal is ahead of the data");
    engine.alone.store(false, Ordering::SeqCst);
    engine.running.fetch_sub(1, Ordering::SeqCst);
    lease.end_operation();
    assert!(lease.global().is_none() || lease.has_open_batch(), "only a batch keeps the global lock");
    client.attempt.reset();
    After::Done
}

/// One I/O thread (those with even numbers take the turn for one pipeline) with one client for each piece of work. It ends when all is done; or, if it is told so, at its second
/// sleep, with clients parked.
fn worker(engine: &Engine, me: u16, work: &[Work], ends_early: bool) {
    let inbox = Arc::new(Inbox { woken: Mutex::new(VecDeque::new()), sleeper: Sleeper::new() });
    let mut lease = Lease::new(engine, ExecutorId(me), inbox.clone());
    let mut ready: VecDeque<Client> = VecDeque::new();
    for (number, work) in work.iter().enumerate() {
        let ticket = u64::from(me) * 100 + number as u64 + 1;
        ready.push_back(Client { work: *work, attempt: Attempt::new(ticket), ticket });
    }
    let mut parked: BTreeMap<u64, Client> = BTreeMap::new();
    let mut sleeps = 0;
    loop {
        let mut paused = Vec::new();
        if me.is_multiple_of(2) {
            lease.begin_run();
        }
        while let Some(mut client) = ready.pop_front() {
            match operation(engine, &mut lease, &mut client) {
                After::Done => {}
                After::Paused => paused.push(client),
                After::Parked if matches!(client.work, Work::Dies(_) | Work::DiesAlone) => drop(client),
                After::Parked => drop(parked.insert(client.ticket, client)),
            }
        }
        lease.end_run();
        assert!(lease.global().is_none(), "a batch ends with its pipeline");
        lease.release();
        ready.extend(paused);
        if ready.is_empty() {
            if parked.is_empty() {
                return;
            }
            sleeps += 1;
            if ends_early && sleeps == 2 {
                return;
            }
            inbox.sleeper.sleep();
        }
        // A wake may be for a client that has gone.
        ready.extend(std::mem::take(&mut *inbox.woken.lock()).into_iter().filter_map(|id| parked.remove(&id)));
    }
}

/// Runs workers, one for each list, under many schedules; then `check`.
fn explore(shards: usize, workers: &'static [&'static [Work]], check: fn(&Engine)) {
    explore_with(shards, workers, |_| (), check);
}

/// The same with a further thread, the last executor, that does `beside`.
fn explore_with(shards: usize, workers: &'static [&'static [Work]], beside: fn(&Engine), check: fn(&Engine)) {
    let scenario = move || {
        let engine = Engine::new(workers.len() + 1, shards);
        let mut threads = Vec::from_fn(workers.len(), |me| {
            let engine = engine.clone();
            shuttle::thread::spawn(move || worker(&engine, me as u16, workers[me], false))
        });
        let last = engine.clone();
        threads.push(shuttle::thread::spawn(move || beside(&last)));
        threads.into_iter().for_each(|thread| thread.join().expect("a thread that panics ends the schedule"));
        check(&engine);
    };
    shuttle::check_random(scenario, SCHEDULES);
    shuttle::check_pct(scenario, SCHEDULES, 4);
}

use Work::{Changes, Dies, DiesAlone, Global, Paused};

const ONE: Work = Work::Shards(&[0]);
const OTHER: Work = Work::Shards(&[1]);
const BOTH: Work = Work::Shards(&[0, 1]);

/// With one shard a lease keeps it for a whole turn, and gives way when somebody waits.
#[test]
fn one_shard_is_shared_by_leases_that_keep_it() {
    explore(1, &[&[ONE, ONE, ONE], &[ONE, ONE], &[ONE]], |engine| assert_eq!(engine.operations(0), 6));
    // An operation that was parked finds the shard kept by one that came after it, and its own place still in the queue.
    const WORK: &[&[Work]] =
        &[&[ONE, Paused(&[0]), Paused(&[0]), ONE], &[ONE, Paused(&[0]), ONE], &[ONE; 12], &[ONE; 3]];
    explore(1, WORK, |engine| assert_eq!(engine.operations(0), 22));
}

#[test]
fn the_global_lock_waits_for_a_lag_and_keeps_another_from_beginning() {
    let store_and_apply = |engine: &Engine| {
        let sleeper = Sleeper::new();
        let (mut lease, mut attempt) = (Lease::new(engine, ExecutorId(2), sleeper.clone()), Attempt::new(1000));
        for end in 0..3 {
            engine.lag.extend(end, || end + 1);
            while lease.enter(&mut attempt) != Taken::Yes {
                sleeper.sleep();
            }
            if engine.lag.applied().is_some() {
                engine.lag.advance(1);
            }
            lease.release();
        }
    };
    explore_with(1, &[&[Global, Global, ONE], &[DiesAlone, Global]], store_and_apply, |engine| {
        assert!(engine.operations(0) == 1 && !engine.gate.has_postponed());
    });
}

/// However long a turn is: a waiter is let in between two operations.
#[test]
fn a_kept_lease_gives_way() {
    let scenario = |global: bool, shards: usize| {
        let engine = Engine::new(2, shards);
        let (long, other) = (engine.clone(), engine.clone());
        let turn = shuttle::thread::spawn(move || worker(&long, 0, &[ONE; 64], false));
        let sleeper = Sleeper::new();
        let mut lease = Lease::new(&other, ExecutorId(1), sleeper.clone());
        let (mut attempt, mut since) = (Attempt::new(1000), None);
        loop {
            let taken = match global {
                true => lease.take_global_lock(&mut attempt),
                false => match lease.enter(&mut attempt) {
                    Taken::Yes => lease.take(&[ShardId(0)], &mut attempt),
                    not => not,
                },
            };
            match taken {
                Taken::Yes => break,
                Taken::Again => continue,
                Taken::Parked => {
                    since.get_or_insert(other.started.load(Ordering::SeqCst));
                    sleeper.sleep();
                }
            }
        }
        if let Some(since) = since {
            let passed = other.started.load(Ordering::SeqCst) - since;
            // The operation that runs, one that has looked already, and those that may overtake a head of a queue.
            let most = if global { 2 } else { 2 + (BARGE_LIMIT + 1) };
            assert!(passed <= most, "{passed} units have begun since");
        }
        lease.release();
        turn.join().expect("a thread that panics ends the schedule");
    };
    for (global, shards) in [(false, 1), (true, 1), (false, 2), (true, 2)] {
        shuttle::check_random(move || scenario(global, shards), SCHEDULES);
        shuttle::check_pct(move || scenario(global, shards), SCHEDULES, 4);
    }
}

/// Runs a pipeline of one operation for each shard, in groups that end at the first shard that cannot be locked ahead. A group marks
/// its shards until it has "appended", which no other operation may see.
fn run_groups(engine: &Engine, me: u16, mut pipeline: &[u16]) {
    let sleeper = Sleeper::new();
    let (mut lease, mut attempt) = (Lease::new(engine, ExecutorId(me), sleeper.clone()), Attempt::new(me.into()));
    lease.begin_run();
    while let [leader, rest @ ..] = pipeline {
        let entered = lease.enter(&mut attempt);
        match if entered == Taken::Yes { lease.take(&[ShardId(*leader)], &mut attempt) } else { entered } {
            Taken::Yes => attempt.reset(),
            Taken::Again => continue,
            Taken::Parked => {
                sleeper.sleep();
                continue;
            }
        }
        let ahead =
            rest.iter().take(2).take_while(|id| lease.lock_ahead(ShardId(**id), &mut attempt).is_some()).count();
        let group;
        (group, pipeline) = pipeline.split_at(1 + ahead);
        for (nth, id) in group.iter().map(|id| ShardId(*id)).enumerate() {
            assert!(nth == 0 || lease.take(&[id], &mut attempt) == Taken::Yes, "the shard is locked already");
            engine.started.fetch_add(1, Ordering::SeqCst);
            let shard = lease.shard_mut(id).expect("it is the operation's own");
            assert!([0, i64::from(me) + 1].contains(&shard.last_time), "another group has not appended");
            (shard.last_time, shard.last_offset) = (i64::from(me) + 1, shard.last_offset + 1);
            shuttle::thread::yield_now();
        }
        let mut space = lease.space_for(DbIndex(0), Scope::Group);
        group.iter().for_each(|id| space.shard_mut(ShardId(*id)).expect("it is still locked").last_time = 0);
        drop(space);
        lease.end_operation();
        lease.end_group();
    }
    lease.end_run();
}

/// Groups lock the same shards in opposite orders, beside operations on several shards and under the global lock.
#[test]
fn a_group_keeps_its_shards_until_it_ends() {
    let scenario = || {
        let engine = Engine::new(3, 4);
        let threads = [0, 1, 2].map(|me| {
            let engine = engine.clone();
            shuttle::thread::spawn(move || match me {
                0 => run_groups(&engine, me, &[0, 1, 2, 1, 0]),
                1 => run_groups(&engine, me, &[2, 1, 0, 2]),
                _ => worker(&engine, me, &[BOTH, Global, OTHER], false),
            })
        });
        threads.into_iter().for_each(|thread| thread.join().expect("a thread that panics ends the schedule"));
        assert_eq!([0, 1, 2].map(|id| engine.operations(id)), [4, 5, 3]);
    };
    shuttle::check_random(scenario, SCHEDULES);
    shuttle::check_pct(scenario, SCHEDULES, 4);
}

/// A shard with a waiter is not locked ahead, so only leaders overtake that, and only so often.
#[test]
fn groups_do_not_starve_a_waiter() {
    let scenario = || {
        let engine = Engine::new(1, 2);
        _ = engine.shards.park(ShardId(1), ticket::Ticket { id: 9, wake: Sleeper::new() });
        let (mut lease, mut attempt) = (Lease::new(&engine, ExecutorId(0), Sleeper::new()), Attempt::new(1));
        assert_eq!((lease.enter(&mut attempt), lease.take(&[ShardId(0)], &mut attempt)), (Taken::Yes, Taken::Yes));
        assert!(lease.lock_ahead(ShardId(1), &mut attempt).is_none());
    };
    shuttle::check_random(scenario, 1);
}

#[test]
fn widening_overtakes_no_waiter_and_leaves_the_own_shards_in_order() {
    let scenario = || {
        let engine = Engine::new(1, 8);
        _ = engine.shards.park(ShardId(7), ticket::Ticket { id: 9, wake: Sleeper::new() });
        let (mut lease, mut attempt) = (Lease::new(&engine, ExecutorId(0), Sleeper::new()), Attempt::new(1));
        assert_eq!((lease.enter(&mut attempt), lease.take(&[ShardId(3)], &mut attempt)), (Taken::Yes, Taken::Yes));
        assert!(!lease.try_widen(&[3, 4, 7].map(ShardId), &mut attempt));
        assert!(lease.try_widen(&[1, 3, 5].map(ShardId), &mut attempt));
        assert!(lease.shards().eq([1, 3, 5].map(ShardId)));
        for id in [2, 6, 0, 4].map(ShardId) {
            assert!(lease.extend(id));
            lease.shard_mut(id).expect("it was added").last_offset = id.0.into();
        }
        assert!(lease.shards().eq((0..7).map(ShardId)));
        let offsets: Vec<_> = lease.all_shards().map(|shard| shard.last_offset).collect();
        assert_eq!(offsets, [0, 0, 2, 0, 4, 0, 6]);
        assert!(lease.covers(&[0, 1, 2, 3, 4, 5, 6].map(ShardId)));
    };
    shuttle::check_random(scenario, 1);
}

/// Whoever is alone finds every shard free: a lease gives its shards back before it leaves the gate.
#[test]
fn the_global_lock_finds_every_shard_free() {
    let beside = |engine: &Engine| {
        let sleeper = Sleeper::new();
        let mut parking = engine.gate.want_global_lock(ticket::Ticket { id: 1000, wake: sleeper.clone() });
        loop {
            if parking == ticket::Parking::Parked {
                sleeper.sleep();
            }
            if let Some(_global) = engine.gate.try_global_lock(1000) {
                break assert!(engine.shards.try_acquire(&[ShardId(0), ShardId(1)], None).is_ok());
            }
            parking = ticket::Parking::Parked;
        }
    };
    explore_with(2, &[&[BOTH, BOTH]], beside, |engine| assert_eq!(engine.operations(0), 2));
}

/// Nobody is forgotten between two shards, and nobody runs in a shard beside another.
#[test]
fn every_client_is_served() {
    explore(2, &[&[ONE, BOTH, OTHER], &[BOTH, ONE], &[OTHER, BOTH]], |engine| {
        assert_eq!((engine.operations(0), engine.operations(1)), (5, 5));
    });
}

/// Two threads keep one shard each busy until an operation on both has run. Time stands still, so only its parks count.
#[test]
fn a_wide_operation_does_not_starve() {
    let scenario = || {
        let (engine, is_done) = (Engine::new(3, 2), Arc::new(AtomicBool::new(false)));
        let threads = [(0, ONE), (1, OTHER)].map(|(me, work)| {
            let (engine, is_done) = (engine.clone(), is_done.clone());
            shuttle::thread::spawn(move || {
                while !is_done.load(Ordering::SeqCst) {
                    worker(&engine, me, &[work; 2], false);
                }
            })
        });
        let sleeper = Sleeper::new();
        let mut lease = Lease::new(&engine, ExecutorId(2), sleeper.clone());
        let mut client = Client { work: BOTH, attempt: Attempt::new(1000), ticket: 1000 };
        while matches!(operation(&engine, &mut lease, &mut client), After::Parked) {
            assert!(client.attempt.parked <= lease::MOST_PARKS);
            sleeper.sleep();
        }
        is_done.store(true, Ordering::SeqCst);
        threads.into_iter().for_each(|thread| thread.join().expect("a thread that panics ends the schedule"));
    };
    shuttle::check_random(scenario, SCHEDULES / 3);
    shuttle::check_pct(scenario, SCHEDULES / 3, 4);
}

/// Operations that are alone come from several threads, between others, on leases that are kept and on such that are not.
#[test]
fn an_operation_that_wants_the_global_lock_is_alone() {
    explore(1, &[&[ONE, Global, ONE], &[ONE, Global], &[ONE]], |engine| assert_eq!(engine.operations(0), 4));
    explore(2, &[&[ONE, Global, BOTH], &[Global, OTHER], &[BOTH]], |engine| {
        assert_eq!((engine.operations(0), engine.operations(1)), (3, 3));
    });
}

/// Who is told to wait behind the gate gives up what it has, its places included.
#[test]
fn a_paused_operation_stands_in_nobodys_way() {
    explore(2, &[&[Paused(&[0]), Global, BOTH], &[Paused(&[0, 1]), ONE], &[Global, OTHER]], |engine| {
        assert_eq!((engine.operations(0), engine.operations(1)), (4, 3));
    });
}

/// Clients go while they wait for a shard, for the gate, or for the global lock; their turns are handed on.
#[test]
fn who_has_gone_stands_in_nobodys_way() {
    const WORK: &[&[Work]] = &[&[Dies(&[0]), ONE, DiesAlone], &[Dies(&[0, 1]), BOTH, Global], &[DiesAlone, ONE]];
    explore(2, WORK, |engine| assert!(engine.operations(0) >= 3 && engine.operations(1) >= 1));
}

/// An operation that needs other locks each time it is retried does not wait for its own earlier place.
#[test]
fn a_parked_operation_may_change_its_lock_class() {
    const WORK: &[&[Work]] =
        &[&[Changes(&[0], false), Global], &[Global, Changes(&[0, 1], false)], &[Changes(&[1], true), BOTH]];
    explore(2, WORK, |engine| assert_eq!((engine.operations(0), engine.operations(1)), (3, 3)));
}

/// A long script that has let go of a shard gets it back although the shard is reserved for an operation that cannot run before the
/// script has ended.
#[test]
fn a_long_operation_passes_a_reservation() {
    let scenario = || {
        let engine = Engine::new(2, 2);
        let shard = [ShardId(0)];
        let mut long = Lease::new(&engine, ExecutorId(0), Sleeper::new());
        let mut attempt = Attempt::new(1);
        assert_eq!((long.enter(&mut attempt), long.take(&shard, &mut attempt)), (Taken::Yes, Taken::Yes));
        let head = ticket::Ticket { id: 2, wake: Sleeper::new() };
        assert_eq!(engine.shards.park(shard[0], head), ticket::Parking::Parked);
        long.drop_shards();
        (0..BARGE_LIMIT).for_each(|_| drop(engine.shards.try_acquire(&shard, None)));
        assert!(engine.shards.try_acquire(&shard, None).is_err(), "the shard is reserved");
        assert!(long.exchange(&shard));
    };
    shuttle::check_random(scenario, 1);
}

/// Pipelines of long scripts on two threads, which overlap without end, do not keep the global lock waiting.
#[test]
fn overlapping_long_operations_let_the_global_lock_in() {
    let scenario = || {
        let engine = Engine::new(3, 2);
        let [mut a, mut b, mut alone] = [0, 1, 2].map(|me| Lease::new(&engine, ExecutorId(me), Sleeper::new()));
        for (lease, ticket) in [(&mut a, 1), (&mut b, 2)] {
            assert_eq!(lease.enter(&mut Attempt::new(ticket)), Taken::Yes);
            lease.run_long();
        }
        let mut wish = Attempt::new(3);
        assert_eq!(alone.take_global_lock(&mut wish), Taken::Parked);
        a.end_long();
        assert!(a.stays(), "the other script is older than the request, so the gate is open");
        a.run_long();
        b.end_long();
        assert!(!b.stays(), "no script that is older than the request runs any more");
    };
    shuttle::check_random(scenario, 1);
}

/// A thread that sleeps where it waits (expiry, a snapshot) gets its shard among leases, and among operations that are alone.
#[test]
fn background_threads_get_through() {
    let beside = |engine: &Engine| {
        let mut background = Background::new(&engine.gate, &engine.shards, ExecutorId(2), 1000);
        for _ in 0..3 {
            let mut shard = background.lock(ShardId(0));
            assert!(!engine.alone.load(Ordering::SeqCst));
            shard.last_offset += 1;
        }
    };
    explore_with(1, &[&[ONE, Global, ONE], &[ONE, ONE]], beside, |engine| assert_eq!(engine.operations(0), 7));
}

/// A thread that has other things to do (the control thread) comes back a few times and gives up: it leaves no place behind
/// that others would wait for, at the shard or at the gate.
#[test]
fn who_gives_up_stands_in_nobodys_way() {
    let beside = |engine: &Engine| {
        let mut background = Background::new(&engine.gate, &engine.shards, ExecutorId(2), 1000);
        let mut naps = 2;
        for _ in 0..4 {
            if let Some(shard) = background.try_lock(ShardId(0), &mut naps) {
                assert!(!engine.alone.load(Ordering::SeqCst));
                drop(shard);
            }
        }
    };
    explore_with(1, &[&[ONE, Global, ONE], &[Global, ONE]], beside, |engine| assert_eq!(engine.operations(0), 3));
}

/// A worker ends while its clients are parked, as all do at the end of the server: those who go on are not held up.
#[test]
fn the_end_of_a_worker_frees_its_places() {
    let scenario = || {
        let engine = Engine::new(3, 2);
        let (first, second, third) = (engine.clone(), engine.clone(), engine.clone());
        let threads = [
            shuttle::thread::spawn(move || worker(&first, 0, &[Global, BOTH, ONE, Global], true)),
            shuttle::thread::spawn(move || worker(&second, 1, &[BOTH, Global, BOTH], false)),
            shuttle::thread::spawn(move || {
                let mut background = Background::new(&third.gate, &third.shards, ExecutorId(2), 1000);
                (0..2).for_each(|_| background.lock(ShardId(1)).last_offset += 1);
            }),
        ];
        threads.into_iter().for_each(|thread| thread.join().expect("a thread that panics ends the schedule"));
        assert!(engine.operations(1) >= 4);
    };
    shuttle::check_random(scenario, SCHEDULES);
    shuttle::check_pct(scenario, SCHEDULES, 4);
}

/// Threads run their pipelines under the hot lock, among a thread that gives its place up and operations that need no such lock.
/// No thread has a timer, so a lost turn is a deadlock.
#[test]
fn every_thread_gets_the_hot_lock_alone() {
    let scenario = || {
        let (engine, lock, holders) =
            (Engine::new(4, 2), Arc::new(hot::HotLock::default()), Arc::new(AtomicU32::new(0)));
        let threads = [0, 1, 2, 3].map(|me: u16| {
            let (engine, lock, holders) = (engine.clone(), lock.clone(), holders.clone());
            shuttle::thread::spawn(move || {
                let sleeper = Sleeper::new();
                let mut place = hot::HotPlace::new(&lock, ticket::Ticket { id: me.into(), wake: sleeper.clone() });
                match me {
                    0 => _ = place.try_lock(),
                    1 => worker(&engine, me, &[ONE, Global], false),
                    _ => (0..2).for_each(|_| {
                        while !place.try_lock() {
                            sleeper.sleep();
                        }
                        assert_eq!(holders.fetch_add(1, Ordering::SeqCst), 0);
                        worker(&engine, me, &[BOTH], false);
                        holders.fetch_sub(1, Ordering::SeqCst);
                        place.release();
                    }),
                }
            })
        });
        threads.into_iter().for_each(|thread| thread.join().expect("a thread that panics ends the schedule"));
        assert_eq!((engine.operations(0), engine.operations(1)), (5, 4));
    };
    shuttle::check_random(scenario, SCHEDULES);
    shuttle::check_pct(scenario, SCHEDULES, 4);
}
