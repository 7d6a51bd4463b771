//! Each reason for which a request waits, crossed with each way in which that can end.

use engine::lease::Taken;
use keyspace::UnixMillis;
use node::busy::About;
use node::control::Role;
use node::migrate::Sent;
use node::replication::role::change_role;
use node::replication::wait::until;
use node::run::{Executor, OwnTask};
use resp::error;
use session::{Flag, Obstacle, Wait};

use super::hot::{hold_hot_lock, hot_client};
use crate::testing::{Node, args};

#[derive(Clone, Copy, PartialEq, Debug)]
enum Reason {
    Lock,
    Pause,
    Migration,
    Preparation,
    Memory,
    Throttle,
    Step,
    Output,
    HotLock,
    Turn,
    Replicated,
    Keys,
    Replicas,
    Durable,
    Condition,
    Action,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Ending {
    Success,
    Refusal,
    Busy,
    RoleChange,
    Disconnect,
}

/// How the reply starts after each of the first four endings.
const REPLIES: &[(Reason, [&str; 4])] = {
    const NOT_RUN: [&str; 4] = ["+OK", "-LOADING", "-BUSY", "-READONLY"];
    &[
        (Reason::Lock, NOT_RUN),
        (Reason::Pause, NOT_RUN),
        (Reason::Migration, NOT_RUN),
        (Reason::Preparation, NOT_RUN),
        (Reason::Memory, NOT_RUN),
        (Reason::Throttle, NOT_RUN),
        (Reason::Step, NOT_RUN),
        (Reason::Output, NOT_RUN),
        (Reason::HotLock, NOT_RUN),
        (Reason::Turn, NOT_RUN),
        (Reason::Replicated, ["+OK", "-LOADING", "+OK", "-READONLY"]),
        (Reason::Keys, ["*2", "-CLUSTERDOWN", "*2", "-UNBLOCKED"]),
        (Reason::Replicas, [":0", "-CLUSTERDOWN", ":0", "-UNBLOCKED"]),
        (Reason::Durable, ["*2", "-CLUSTERDOWN", "*2", "-UNBLOCKED"]),
        (Reason::Condition, ["*-1", "-CLUSTERDOWN", "*-1", "-UNBLOCKED"]),
        (Reason::Action, ["+OK", "+OK", "+OK", "-UNBLOCKED"]),
    ]
};

fn lock_all(executor: &mut Executor<'_>) {
    assert_eq!(executor.lease.take_global_lock(&mut executor.new_attempt(OwnTask::Load)), Taken::Yes);
}

fn run_timers(node: &mut Node<'_>) {
    node.settle();
    node.run_timers(50);
    node.run_timers(0);
    node.settle();
}

fn check(reason: Reason, ending: Ending, expected: &str) {
    const SET: &str = "SET k w";
    const MIGRATE: &str = "MIGRATE host 7000 k 0 100";
    let (case, mut node) = (format!("{reason:?}, {ending:?}"), Node::with_threads("", 2, 128));
    let (server, admin) = (node.server, node.connect());
    let mut other = Executor::new(server, crate::commands::table(), 2);
    let client = if reason == Reason::HotLock { hot_client(&mut node) } else { node.connect() };
    node.say(admin, "SET k v");
    let info = node.client(client).expect("it is connected").info.clone();
    let hot_lock = (reason == Reason::HotLock).then(|| hold_hot_lock(&node));
    let soon = UnixMillis(server.engine.now().0 + 10);
    let parked = |obstacle| (Some(Wait::Parked(obstacle, args(SET))), "");
    // Waits that need a replica, a site or a feature are set up directly.
    let (wait, request) = match reason {
        Reason::Lock | Reason::Pause | Reason::Migration | Reason::HotLock => (None, SET),
        Reason::Preparation => parked(Obstacle::Preparation),
        Reason::Memory => parked(Obstacle::Memory(soon)),
        Reason::Throttle => parked(Obstacle::Throttle(soon)),
        Reason::Step => parked(Obstacle::Step(soon)),
        Reason::Output => (Some(Wait::Output(soon)), SET),
        Reason::Replicated => {
            (Some(Wait::Replicated { args: args(SET).into(), wanted: 0, offset: u64::MAX, deadline: None }), "")
        }
        Reason::Turn => (None, ""),
        Reason::Keys => (None, "BLPOP list 0"),
        Reason::Replicas => (None, "WAIT 1 0"),
        Reason::Durable => (None, "WAITAOF 0 1 0"),
        Reason::Condition => (Some(until(None, |_, _, _| Ok(false))), ""),
        Reason::Action => (None, MIGRATE),
    };
    match reason {
        Reason::Lock => lock_all(&mut other),
        Reason::Pause => assert_eq!(node.say(admin, "CLIENT PAUSE 100000 WRITE"), "+OK\r\n"),
        Reason::Migration => assert_eq!(node.say(admin, MIGRATE), ""),
        Reason::Turn => {
            node.looks_take(1);
            let slow = format!("CLIENT REPLY OFF\r\n{}CLIENT REPLY ON\r\n{SET}\r\n", "PING\r\n".repeat(62));
            node.send(client, slow.as_bytes());
            node.looks_take(0);
            node.client(client).expect("it is connected").out.bytes.clear();
        }
        _ => {}
    }
    if let (Some(wait), Some(client)) = (wait, node.client(client)) {
        client.suspend(wait);
    }
    assert_eq!(node.say(client, request), "", "{case}");
    let suspended = node.client(client).expect("it is connected");
    assert!(suspended.wait().is_some(), "{case}");
    if suspended.is_parked() {
        suspended.request.progress_mut().is_replicated = true;
    }

    lock_all(&mut other);
    match ending {
        Ending::Success => {}
        Ending::Refusal => {
            other.publish_control(|control| control.loading = true);
            if reason != Reason::Replicated {
                server.unblock(&info, Some(error::cluster::DOWN));
            }
        }
        Ending::Busy => {
            let operation = server.busy.add(About::default(), 0, 0, false);
            server.recheck();
            run_timers(&mut node);
            server.busy.remove(&operation);
        }
        Ending::RoleChange => {
            change_role(&mut other, Role::Replica { host: "127.0.0.1".to_owned(), port: 7000, online: false });
        }
        Ending::Disconnect => node.close(client),
    }
    other.lease.release();
    drop(hot_lock);
    node.settle();
    let migration = node.notes.migrations.lock().pop();
    if let Some((_, done)) = migration {
        done(Sent::new(vec![true], Ok(())));
    }
    match reason {
        Reason::Pause => drop(node.say(admin, "CLIENT UNPAUSE")),
        Reason::Keys => drop(node.say(admin, "RPUSH list a")),
        Reason::Preparation => server.recheck(),
        Reason::Replicated | Reason::Replicas | Reason::Durable | Reason::Condition => _ = server.unblock(&info, None),
        _ => {}
    }
    run_timers(&mut node);

    // No place in the queue of a lock is left.
    lock_all(&mut other);
    other.publish_control(|control| control.loading = false);
    other.lease.release();
    assert!(!info.is(Flag::Blocked) && !info.is(Flag::Paused) && info.wait.lock().is_none(), "{case}");
    if ending == Ending::Disconnect {
        let next = node.connect();
        assert_ne!(node.say(next, "GET k"), "$1\r\nw\r\n", "{case}");
        return assert_eq!(node.say(next, "LLEN list"), format!(":{}\r\n", u8::from(reason == Reason::Keys)), "{case}");
    }
    let reply = node.heard(client);
    assert!(reply.starts_with(expected), "{case}: {reply}");
    let resumed = node.client(client).expect("it is connected");
    assert!(resumed.request.progress().is_none() && !resumed.request.attempt.is_waiting(), "{case}");
    let next = if expected == "-UNBLOCKED" && reason != Reason::Action { "" } else { "$4\r\nnext\r\n" };
    assert_eq!((node.say(client, "ECHO next").as_str(), node.is_closing(client)), (next, next.is_empty()), "{case}");
}

#[test]
fn no_wait_leaves_anything_for_the_next_command() {
    for (reason, replies) in REPLIES {
        let endings = [Ending::Success, Ending::Refusal, Ending::Busy, Ending::RoleChange];
        endings.into_iter().zip(replies).for_each(|(ending, expected)| check(*reason, ending, expected));
        check(*reason, Ending::Disconnect, "");
    }
}
