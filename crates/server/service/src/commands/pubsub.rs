//! SUBSCRIBE and its kin, PUBLISH, PUBSUB.

use node::run::admission::{guest, login};
use node::run::effects::publication::{Publication, send_queued};
use node::run::effects::subscriptions::{confirm, hear_last, note};
use resp::error;
use session::pubsub::Kind;

use super::{Call, ControlBinding, Done, free};

pub(super) const TABLE: &[ControlBinding] = &[
    free("subscribe", |c| subscribe(c, Kind::Channel)),
    free("psubscribe", |c| subscribe(c, Kind::Pattern)),
    free("ssubscribe", |c| subscribe(c, Kind::Shard)),
    free("unsubscribe", |c| unsubscribe(c, Kind::Channel)),
    free("punsubscribe", |c| unsubscribe(c, Kind::Pattern)),
    free("sunsubscribe", |c| unsubscribe(c, Kind::Shard)),
    free("publish", publish),
    free("spublish", spublish),
    free("pubsub|channels", |c| channels(c, Kind::Channel)),
    free("pubsub|shardchannels", |c| channels(c, Kind::Shard)),
    free("pubsub|numsub", |c| numsub(c, Kind::Channel)),
    free("pubsub|shardnumsub", |c| numsub(c, Kind::Shard)),
    free("pubsub|numpat", numpat),
    free("pubsub|help", super::help::help),
];

fn subscribe(call: &mut Call<'_, '_>, kind: Kind) -> Done {
    let (executor, client) = (&mut *call.executor, &mut *call.client);
    if executor.in_exec() && client.out.proto == resp::reply::Proto::Resp2 && executor.control().env_no_block.cluster {
        return Err(error::common::SYNTAX);
    }
    send_queued(executor);
    let who = client.info.listener();
    for name in call.args.from(1).iter() {
        if client.subscriptions.insert(kind, name) {
            client.info.register(session::pubsub::subscription_bytes(name));
            executor.server.pubsub.subscribe(kind, name, &who);
        }
        confirm(client, kind.subscribe_word(), Some(name), kind);
    }
    note(client, kind);
    Ok(())
}

fn unsubscribe(call: &mut Call<'_, '_>, kind: Kind) -> Done {
    let (executor, client) = (&mut *call.executor, &mut *call.client);
    send_queued(executor);
    let names: Vec<Box<[u8]>> = if call.args.len() > 1 {
        call.args.from(1).iter().map(Into::into).collect()
    } else {
        client.subscriptions.names(kind).map(Into::into).collect()
    };
    if names.is_empty() {
        confirm(client, kind.unsubscribe_word(), None, kind);
    }
    for name in &names {
        if client.subscriptions.contains(kind, name) {
            executor.server.pubsub.unsubscribe(kind, name, client.id());
        }
    }
    if !executor.in_exec() {
        hear_last(executor, client);
    }
    for name in names {
        if client.subscriptions.remove(kind, &name) {
            client.info.deregister(session::pubsub::subscription_bytes(&name));
        }
        confirm(client, kind.unsubscribe_word(), Some(&name), kind);
    }
    note(client, kind);
    Ok(())
}

fn publish(call: &mut Call<'_, '_>) -> Done {
    let (channel, message) = (call.args.at(1), call.args.at(2));
    // Sentinels log in at the addresses in a hello message.
    if channel == sentinel::HELLO_CHANNEL && !call.executor.obeys() {
        let (server, control) = (call.executor.server, call.executor.control());
        login::protect_member(server, &control, call.client)?;
        guest::check_hello(server, &control, call.client)?;
    }
    if let Some(watch) = call.executor.server.features.get::<sentinel::driver::SentinelHost>() {
        let sender = super::sentinel::sender(call);
        return watch.publish(&call.executor.server.handle(), sender, channel, message, &mut call.client.out);
    }
    send(call, b"PUBLISH", Publication { channel, message, is_sharded: false });
    Ok(())
}

fn send(call: &mut Call<'_, '_>, verb: &[u8], publication: Publication<'_>) {
    let executor = &mut *call.executor;
    // A message would raise an offset that is yet to be compared. Sentinels publish their hellos on the replicas too.
    let (control, is_hello) = (executor.control(), publication.channel == sentinel::HELLO_CHANNEL);
    let is_withheld = !control.authority.allows_own_writes() && (is_hello || executor.server.has_unused_id());
    // In a group, each hello in the stream would cost every member an fsync.
    let is_withheld =
        is_withheld || is_hello && control.authority.awaits_commits() && control.config.membership.is_some();
    if executor.server.cluster.is_none() && !is_withheld {
        executor.log(call.client.db, &[verb, publication.channel, publication.message], true);
    }
    let reached = publication.send(executor, call.client);
    call.client.out.integer(reached as i64);
}

fn spublish(call: &mut Call<'_, '_>) -> Done {
    let (channel, message) = (call.args.at(1), call.args.at(2));
    send(call, b"SPUBLISH", Publication { channel, message, is_sharded: true });
    Ok(())
}

fn channels(call: &mut Call<'_, '_>, kind: Kind) -> Done {
    if call.args.len() > 3 {
        return Err(error::common::subcommand_syntax(b"PUBSUB", call.args.at(1)));
    }
    let names = call.executor.server.pubsub.active(kind, call.args.get(2));
    call.client.out.array(names.len());
    names.iter().for_each(|name| call.client.out.bulk(name));
    Ok(())
}

fn numsub(call: &mut Call<'_, '_>, kind: Kind) -> Done {
    let names = call.args.from(2);
    call.client.out.array(names.len() * 2);
    for name in names.iter() {
        call.client.out.bulk(name);
        call.client.out.integer(call.executor.server.pubsub.listeners(kind, name) as i64);
    }
    Ok(())
}

fn numpat(call: &mut Call<'_, '_>) -> Done {
    call.client.out.integer(call.executor.server.pubsub.count(Kind::Pattern) as i64);
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::testing::Node;

    #[test]
    fn no_message_comes_after_the_end_of_its_subscription() {
        let mut node = Node::start("");
        let (listener, other) = (node.connect(), node.connect());
        node.say(listener, "SUBSCRIBE news");
        node.feed(other, b"PUBLISH news 1\r\n");
        node.send(listener, b"UNSUBSCRIBE news\r\nPING\r\n");
        let message = "*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$1\r\n1\r\n";
        let end = "*3\r\n$11\r\nunsubscribe\r\n$4\r\nnews\r\n:0\r\n";
        assert_eq!(node.heard(listener), format!("{message}{end}+PONG\r\n"));

        node.say(listener, "SUBSCRIBE news");
        node.feed(other, b"PUBLISH news 1\r\n");
        node.send(listener, b"RESET\r\nPING\r\n");
        assert_eq!(node.heard(listener), format!("{message}+RESET\r\n+PONG\r\n"));
    }

    #[test]
    fn own_messages_come_before_the_end_of_the_subscription_or_behind_the_transaction() {
        let mut node = Node::start("");
        let client = node.connect();
        let message = ">3\r\n$7\r\nmessage\r\n$1\r\nn\r\n$1\r\n1\r\n";
        let end = ">3\r\n$11\r\nunsubscribe\r\n$1\r\nn\r\n:0\r\n";
        node.say(client, "HELLO 3");
        node.say(client, "SUBSCRIBE n");
        node.send(client, b"PUBLISH n 1\r\nUNSUBSCRIBE n\r\nPING\r\n");
        assert_eq!(node.heard(client), format!(":1\r\n{message}{end}+PONG\r\n"));
        node.say(client, "SUBSCRIBE n");
        node.send(client, b"MULTI\r\nPUBLISH n 1\r\nUNSUBSCRIBE n\r\nEXEC\r\n");
        assert_eq!(node.heard(client), format!("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n{end}{message}"));
    }
}
