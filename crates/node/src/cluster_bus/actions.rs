//! Carrying out what the machine asks for.

use std::sync::Arc;

use ::cluster::{Action, Cluster, Event, Loaded, View};
use command::registry::Lookup;
use command::row::Flags;
use journal::History;
use keyspace::UnixMillis;
use session::{Flag, Letter};

use crate::cluster::{ClusterNode, route};
use crate::control::{Pause, PauseReason, Role};
use crate::replication::role::change_role;
use crate::run::Executor;
use crate::run::subscriptions::deliver_shard;
use crate::server::{LogLevel, Server};
use platform::replication_id;

/// What stands between an action and its being carried out.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Needs {
    Nothing,
    World,
    /// Whoever owns the sockets.
    Wire,
}

fn needs(action: &Action) -> Needs {
    match action {
        Action::SaveConfig { .. }
        | Action::ConfigChanged { .. }
        | Action::RefreshConfig
        | Action::DeliverPublish { .. }
        | Action::Log { .. } => Needs::Nothing,
        Action::Connect { .. } | Action::ConnectName { .. } | Action::Close { .. } | Action::Send { .. } => Needs::Wire,
        Action::ViewChanged(_)
        | Action::Follow { .. }
        | Action::Lead
        | Action::PauseWrites { .. }
        | Action::Unpause
        | Action::DropSlotKeys { .. }
        | Action::SetAside { .. }
        | Action::FlushAll
        | Action::DropShardChannels { .. } => Needs::World,
    }
}

impl Executor<'_> {
    /// Carries out what the cluster's machine has asked for, up to the first action for which the lease would need the
    /// world and has not got it. True when nothing is left; else the control thread is to be woken, which gets it.
    pub fn carry_out(&mut self) -> bool {
        let server = self.server;
        let Some(node) = &server.cluster else { return true };
        let hand = node.hand.lock();
        let mut told = false;
        let done = loop {
            let next = {
                let mut state = node.state.lock();
                match state.pending.front() {
                    None => break true,
                    Some(action) if needs(action) == Needs::World && self.lease.world().is_none() => break false,
                    Some(_) => state.pending.pop_front(),
                }
            };
            let Some(action) = next else { break true };
            if needs(&action) == Needs::Wire {
                node.wire.lock().push_back(action);
                told = true;
            } else if !self.carry(node, action) {
                break false;
            }
        };
        drop(hand);
        if told {
            server.host.wake_control();
        }
        done
    }

    /// False when nothing may be done after it.
    fn carry(&mut self, node: &ClusterNode, action: Action) -> bool {
        let server = self.server;
        let now = server.engine.now();
        match action {
            Action::SaveConfig { bytes } => return node.save_surely(server, &bytes),
            Action::ConfigChanged { by } => node.debt.add(now, by),
            Action::RefreshConfig => {
                if let Err(why) = node.save(&node.ask(Cluster::saved_config), false) {
                    server.host.log(LogLevel::Verbose, &why);
                }
            }
            Action::Log { level, text } => {
                server.host.log(level, &text);
            }
            Action::DeliverPublish { channel, message, sharded } => {
                match sharded {
                    true => deliver_shard(server, self.counters, &channel, &message, 0),
                    false => crate::run::hooks::publish(server, self.counters, &channel, &message, 0),
                };
            }
            Action::ViewChanged(view) => self.take_view(node, view),
            Action::Follow { ip, port, resync } => {
                if resync {
                    // Nobody knows this name: the primary cannot but send everything.
                    server.journal.set_history(History::new(replication_id(&*server.host)));
                    server.replication.with(|state| state.set_hollow(true));
                }
                let host = String::from_utf8_lossy(&ip).into_owned();
                change_role(self, Role::Replica { host, port, online: false });
            }
            Action::Lead => {
                if self.control().is_replica() {
                    change_role(self, Role::Primary);
                }
                server.replication.with(|state| state.set_hollow(false));
                let view = node.view();
                self.bring_back(|slot| view.is_mine(slot));
                let held = self.held_slots();
                node.with(|machine, out| machine.adopt(now, &held, out));
            }
            Action::PauseWrites { until } => {
                self.publish_control(|control| control.begin_pause(PauseReason::Failover, Pause::Writes, until));
                let offset = server.journal.end().0;
                node.tell(now, Event::WritesPaused { offset });
            }
            Action::Unpause => self.publish_control(|control| control.end_pause(PauseReason::Failover)),
            Action::DropSlotKeys { slots } => slots.iter().for_each(|slot| {
                self.drop_slot(slot, true);
            }),
            Action::SetAside { slots, owner } => {
                for slot in slots.iter() {
                    let keys = self.set_aside(slot, owner, true);
                    if keys > 0 {
                        server.host.log(LogLevel::Warning, &log_text::cluster_node::set_aside(slot.number(), keys));
                    }
                }
            }
            Action::FlushAll => {
                crate::import::flush(self);
                node.aside.drop_slots(server, |_| true);
                server.journal.set_history(History::new(replication_id(&*server.host)));
                server.disconnect_replicas();
            }
            Action::DropShardChannels { slots } => {
                let lost = server.pubsub.take_shard_channels(|name| slots.contains(::cluster::Slot::of(name)));
                for (channel, who) in lost {
                    let channel = channel.clone();
                    server.clients.mailboxes[who.thread].post(Letter::ShardLost { client: who.client, channel });
                }
            }
            Action::Connect { .. } | Action::ConnectName { .. } | Action::Close { .. } | Action::Send { .. } => {}
        }
        true
    }

    fn take_view(&mut self, node: &ClusterNode, view: Arc<View>) {
        let server = self.server;
        self.publish_control(|control| control.cluster = Some(view.clone()));
        node.publish_lease(&node.state.lock());
        // What a replica writes into its journal, its primary has not written: keys come back when it leads.
        if node.aside.slots() > 0 && !self.control().is_replica() {
            self.bring_back(|slot| view.is_mine(slot));
        }
        node.stats.keep(|slot| view.is_my_shards(slot));
        for card in server.clients.cards.all() {
            if !card.is(Flag::Blocked) {
                continue;
            }
            let Some(entry) = card.wait.lock().clone() else { continue };
            let Some(key) = entry.keys.first() else { continue };
            let writes = match server.registry.lookup(&entry.args.as_args()) {
                Lookup::Found(id) => server.registry.row(id).has(Flags::WRITE),
                _ => true,
            };
            let waits =
                route::Blocked { key, read_only: card.is(Flag::ReadOnly), writes, asker: crate::cluster::asker(&card) };
            if let Some(error) = route::blocked(&view, &waits) {
                server.unblock(&card, Some(error));
            }
        }
    }

    /// The data are loaded: tells the machine in which slots there are keys. The lease has the world.
    pub fn data_loaded(&mut self) {
        let Some(node) = &self.server.cluster else { return };
        crate::cluster::aside::load(self);
        let server = self.server;
        let is_primary = !self.control().is_replica();
        // After the offset of its snapshot, a primary has only the deletions of keys that expired meanwhile.
        let offset = match server.journal.history().second {
            Some((_, saved)) if is_primary && !self.control().config.aof.appendonly => saved.0,
            _ => server.journal.end().0,
        };
        if is_primary && node.aside.slots() > 0 {
            let view = node.view();
            self.bring_back(|slot| view.is_mine(slot));
        }
        let held = self.held_slots();
        let saved_at = UnixMillis(server.persistence.loading.figures().saved_at.saturating_mul(1000));
        let saved_at = (!self.control().config.aof.appendonly).then_some(saved_at);
        let now = server.engine.now();
        node.with(|machine, out| {
            machine.handle(now, Event::Replication(standing(server)), out);
            machine.loaded(now, Loaded { offset, slots: &held, saved_at }, out);
            if is_primary {
                machine.adopt(now, &held, out);
            }
        });
        self.carry_out();
    }
}

/// How replication stands, as the machine wants to know it.
pub fn standing(server: &Server) -> ::cluster::Replication {
    use ::cluster::{PrimaryLink, Replication};
    let (link, hollow) = server.replication.with(|state| (state.link(), state.is_hollow()));
    let syncs = link.stage == replication::LinkStage::Sync;
    let link = match link.stage {
        replication::LinkStage::Connected => PrimaryLink::Up { heard: UnixMillis(link.last_io) },
        // Silence counts from its beginning, not from the moment in which the link was given up for it.
        _ if link.fresh_until > 0 => PrimaryLink::Down { since: UnixMillis(link.fresh_until) },
        _ => PrimaryLink::Down { since: UnixMillis(link.down_since) },
    };
    // Whoever has no version of the data has no offset, whatever the journal was at.
    let end = if hollow { 0 } else { server.journal.end().0 };
    let data_offset = end.saturating_sub(server.replication.keepalive_bytes());
    Replication { offset: if syncs { 0 } else { end }, data_offset, link, hollow }
}

#[cfg(test)]
mod tests {
    use ::cluster::PrimaryLink;

    use super::standing;
    use crate::testing::Node;
    use replication::LinkStage;

    /// A link that nobody has closed is given up after `repl-timeout`; the data were not fresh until then.
    #[test]
    fn data_are_as_old_as_the_last_word_of_the_primary() {
        let node = Node::start("");
        node.server.replication.with(|state| {
            state.link_reached(LinkStage::Connected);
            state.link_received(1_000);
            state.link_closed(61_000);
        });
        assert_eq!(standing(node.server).link, PrimaryLink::Down { since: keyspace::UnixMillis(1_000) });
    }
}
