//! `SUBSCRIBE`, `UNSUBSCRIBE` and their pattern and shard forms.
//!
//! The proxy keeps each client's subscriptions and writes the confirmations itself, because their counts span several
//! links. Each name is subscribed to with a command of its own, so that every command has exactly one reply.

use command::{Group, Row};
use resp::Args;

use super::fan_out;
use super::session::update_info;
use super::task::{Flow, Task, finish, start, words};
use crate::class::{Class, Topic};
use crate::client::Client;
use crate::frame;
use crate::link::Purpose;
use crate::part::{Part, Target, Via};
use crate::router::Router;
use crate::subscribing::Senders;

/// The task that keeps a write from overtaking other clients' earlier requests, if one is needed.
#[inline]
pub fn before_write(router: &Router, client: &Client, row: &Row, class: Class) -> Option<Task> {
    if let Some(await_other_threads) = &router.await_other_threads {
        await_other_threads();
    }
    if router.shared.subscribing.is_empty() || client.has_awaited_subscriptions {
        return None;
    }
    let publishes =
        row.group == Group::Pubsub || matches!(class, Class::Eval | Class::EvalSha | Class::Fcall | Class::Exec);
    await_subscriptions(router, if publishes { Senders::Publishers } else { Senders::Writers }, u64::MAX)
}

/// Another thread may receive the confirmations, so the task checks every millisecond.
fn await_subscriptions(router: &Router, sender: Senders, up_to: u64) -> Option<Task> {
    let latest = router.shared.subscribing.awaited(sender, up_to, router.now)?;
    let check = Task::new(move |router, client, _| {
        let again = await_subscriptions(router, sender, latest);
        client.has_awaited_subscriptions = again.is_none();
        again
    });
    Some(Task { not_before: router.now + 1, ..check })
}

pub fn subscribe(router: &Router, topic: Topic, args: Args<'_>) -> Flow {
    let names = words(args, 1);
    let is_notified = names.iter().any(|name| topic.may_match_notifications(name));
    let senders = if is_notified { Senders::Writers } else { Senders::Publishers };
    let pending = router.shared.subscribing.begin(senders, router.now);
    start(move |router, client| {
        let epoch = router.epoch;
        client.is_subscribing = true;
        let first = router.topology.home().map(|shard| shard.primary);
        let stayed = client.home.filter(|_| router.home_of(client).is_some_and(|node| Some(node) != first));
        for name in &names {
            for target in topic.targets(name, &router.topology) {
                if topic != Topic::ShardChannel && target != Target::Home && !fan_out::is_live(router, target) {
                    // The shard's notifications are subscribed to when it is back.
                    client.needs_restore = true;
                    continue;
                }
                let target = stayed.filter(|_| target == Target::Home).map_or(target, Target::Link);
                router.submit(client, Part::ask(&[topic.subscribe(), name], target).via(Via::Subscriber));
            }
        }
        Some(Task::new(move |router, client, parts| {
            drop(pending);
            client.is_subscribing = false;
            client.needs_restore |= router.epoch != epoch;
            if let Some(refused) = parts.iter().find(|part| frame::error(part.reply()).is_some()) {
                // As in a server, one forbidden name refuses them all.
                client.needs_restore = true;
                return finish(client, refused.reply());
            }
            if router.home_of(client).is_none() {
                client.home = parts.iter().find(|part| part.target == Target::Home).and_then(|part| part.link);
            }
            for name in names {
                client.subscriptions.of_mut(topic).insert(name.clone());
                confirm(client, topic, topic.subscribe(), Some(&name));
            }
            changed(router, client)
        }))
    })
}

pub fn unsubscribe(topic: Topic, args: Args<'_>) -> Flow {
    let mut names = words(args, 1);
    start(move |router, client| {
        if names.is_empty() {
            names.extend(client.subscriptions.of(topic).iter().cloned());
        }
        for key in client.links.clone() {
            for name in &names {
                if router.links.get(key).is_some_and(|link| link.subscriptions.of(topic).contains(name)) {
                    router.submit(client, Part::ask(&[topic.unsubscribe(), name], Target::Link(key)));
                }
            }
        }
        Some(Task::new(move |router, client, _| {
            if names.is_empty() {
                confirm(client, topic, topic.unsubscribe(), None);
            }
            for name in names {
                client.subscriptions.of_mut(topic).remove(&name);
                confirm(client, topic, topic.unsubscribe(), Some(&name));
            }
            if client.subscriptions.is_empty() {
                router.release(client, |link| link.purpose == Purpose::Subscriber);
            }
            changed(router, client)
        }))
    })
}

/// Confirmations are pushes, so `CLIENT REPLY OFF` does not suppress them.
fn confirm(client: &mut Client, topic: Topic, word: &[u8], name: Option<&[u8]>) {
    let out = &mut client.out;
    out.push(3);
    out.bulk(word);
    match name {
        Some(name) => out.bulk(name),
        None => out.null(),
    }
    out.length(client.subscriptions.count(topic));
}

fn changed(router: &Router, client: &Client) -> Option<Task> {
    update_info(router, client, |info| info.subscriptions = client.subscriptions.counts());
    None
}
