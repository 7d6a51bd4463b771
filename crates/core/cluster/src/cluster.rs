//! The facade: events and commands come in here, are routed to the machines, and what they put off is done at the end.
//!
//! ```text
//!   new ─┐
//!   handle ──► links ► packets ► membership · detection · election · slots · manual · migration · publish
//!   commands ─┘                                   │ each notes in Todo what must follow
//!                                                 ▼
//!   finish: state ► failover ► nodes.conf ► picture ► [what was asked for, in order] ► broadcast
//! ```
//!
//! What is saved comes before what is sent: packets tell of epochs and votes that must not be forgotten in a crash.

use structures::random::Random;

use crate::action::{
    Action, Direction, Due, Event, FailoverMode, Fitness, Keys, Outbox, PrimaryLink, Replication, SetSlot,
};
use crate::codec::{Flags, Kind};
use crate::complaints::Complaints;
use crate::config::Config;
use crate::describe::{Asker, Link, Shard};
use crate::durability::Durability;
use crate::election::Election;
use crate::epoch::Epochs;
use crate::health::Health;
use crate::id::{Epoch, NodeId};
use crate::links::Links;
use crate::login::Level;
use crate::manual::Manual;
use crate::membership::Blacklist;
use crate::migration::Migrations;
use crate::node::{Node, Nodes};
use crate::ownership::Ownership;
use crate::ping::Audience;
use crate::recovery::{Loaded, Recovery};
use crate::role::Followed;
use crate::seek::Seek;
use crate::slots::Slots;
use crate::spread::Spread;
use crate::stats::Stats;
use crate::successor::Nomination;
use crate::tick::PERIOD_MS;
use crate::turn::{Now, ORIGIN_MS, Todo, Turn, WallClock};
use crate::upstream::Upstream;
use crate::view::View;
use crate::voters::Voters;
use newtypes::{Slot, SlotSet};
use resp::error::{Error, cluster as error};
use std::sync::Arc;

/// One node of a cluster.
pub struct Cluster {
    pub(crate) config: Config,
    pub(crate) random: Random,
    pub(crate) nodes: Nodes,
    pub(crate) slots: Slots,
    pub(crate) ownership: Ownership,
    pub(crate) links: Links,
    /// What a link must have proven before its packets count.
    pub(crate) required: Level,
    pub(crate) is_protected: bool,
    pub(crate) epochs: Epochs,
    pub(crate) election: Election,
    pub(crate) nomination: Option<Nomination>,
    pub(crate) manual: Manual,
    pub(crate) spread: Spread,
    /// Since when this replica has been the one to move to an orphaned primary.
    pub(crate) migrant_since: Option<i64>,
    pub(crate) migrations: Migrations,
    pub(crate) health: Health,
    pub(crate) voters: Voters,
    pub(crate) blacklist: Blacklist,
    pub(crate) complaints: Complaints,
    pub(crate) stats: Stats,
    pub(crate) replication: Replication,
    pub(crate) followed: Followed,
    pub(crate) upstream: Upstream,
    pub(crate) recovery: Recovery,
    pub(crate) durability: Durability,
    pub(crate) flush_all: bool,
    pub(crate) seek: Seek,
    pub(crate) debug: Debug,
    pub(crate) stalled: bool,
    /// The process is about to exit in order.
    pub(crate) is_stopping: bool,
    /// The offset that a replica needs in order to replace this primary early.
    pub(crate) reported_offset: Option<u64>,
    /// Somebody has reached this node, and so told it its address.
    pub(crate) knows_own_ip: bool,
    pub(crate) todo: Todo,
    pub(crate) ticks: u64,
    pub(crate) next_tick: i64,
    pub(crate) wall: WallClock,
    pub(crate) last_turn: i64,
    view: Arc<View>,
}

/// What `DEBUG` disturbs.
#[derive(Clone, Copy, Default, Debug)]
pub struct Debug {
    /// Packets of this type are dropped: its number, -1 none, -2 all.
    pub drop_packets: Option<i32>,
    pub close_link_on_drop: bool,
    pub no_reconnect: bool,
    pub no_random_ping: bool,
    /// Replaces the fixed part of the delay before an election, and removes the random part.
    pub failover_delay_ms: Option<u32>,
    /// Exports stay `waiting-to-pause`.
    pub prevent_slot_pause: bool,
    /// Imports stay `failover-granted`.
    pub prevent_slot_failover: bool,
}

impl Debug {
    pub(crate) fn drops(&self, kind: Option<Kind>) -> bool {
        match self.drop_packets {
            Some(-2) => true,
            Some(number) => kind.is_some_and(|kind| kind as i32 == number),
            None => false,
        }
    }
}

impl Cluster {
    /// A node that knows what was saved, or a new one with a name of its own.
    ///
    /// # Errors
    /// A text for the log, when a file is there but neither copy can be understood: the process should not start.
    pub fn new(config: Config, saved: Saved<'_>, seed: u64, now: Now, out: &mut Outbox) -> Result<Cluster, String> {
        let mut random = Random::new(seed);
        let (id, shard) = (NodeId::random(&mut random), NodeId::random(&mut random));
        let me = Node::new(id, shard, Flags::MYSELF | Flags::PRIMARY, now.timer());
        let mut cluster = Cluster {
            config,
            random,
            nodes: Nodes::new(me),
            slots: Slots::new(),
            ownership: Ownership::default(),
            links: Links::default(),
            required: Level::Nothing,
            is_protected: false,
            epochs: Epochs::default(),
            election: Election::default(),
            nomination: None,
            manual: Manual::default(),
            spread: Spread::default(),
            migrant_since: None,
            migrations: Migrations::default(),
            health: Health::new(),
            voters: Voters::default(),
            blacklist: Blacklist::default(),
            complaints: Complaints::default(),
            stats: Stats::default(),
            replication: Replication {
                offset: 0,
                data_offset: 0,
                link: PrimaryLink::Down,
                hollow: false,
                is_shutting_down: false,
                users: 0,
                fitness: Fitness::default(),
            },
            followed: Followed::default(),
            upstream: Upstream::default(),
            recovery: Recovery::Done,
            durability: Durability::default(),
            flush_all: false,
            seek: Seek::default(),
            debug: Debug::default(),
            stalled: false,
            is_stopping: false,
            reported_offset: None,
            knows_own_ip: false,
            todo: Todo::default(),
            ticks: 0,
            next_tick: now.timer() + PERIOD_MS,
            wall: WallClock::of(now),
            last_turn: now.timer(),
            view: Arc::new(View::empty()),
        };
        let mut failure = None;
        // What is put right in the file is written before anybody is served.
        cluster.command(now, out, |cluster, t| {
            failure = cluster.load(t, saved).err();
            cluster.introduce();
            cluster.update_required(t);
            cluster.todo.view = true;
        });
        match failure {
            None => Ok(cluster),
            Some(failure) => {
                // Nothing may be written over what could not be read.
                out.keep_log();
                Err(failure)
            }
        }
    }

    /// Runs `body` and then what it put off.
    pub(crate) fn turn<R>(
        &mut self,
        now: Now,
        out: &mut Outbox,
        body: impl FnOnce(&mut Cluster, &mut Turn<'_>) -> R,
    ) -> R {
        self.wall.follow(now);
        if now.timer() - self.last_turn > self.config.longest_pause_ms()
            || self.health.ok && now.timer() > self.health.lease_until
        {
            self.todo.state = true;
        }
        self.last_turn = now.timer();
        let verbosity = self.config.verbosity;
        let mut own = Outbox::new();
        let mut t = Turn { now: now.timer(), out: &mut own, verbosity };
        let result = body(self, &mut t);
        self.finish(&mut t, out);
        result
    }

    /// The same for a command, which is answered when its change is written.
    fn command<R>(&mut self, now: Now, out: &mut Outbox, body: impl FnOnce(&mut Cluster, &mut Turn<'_>) -> R) -> R {
        self.turn(now, out, |cluster, t| {
            cluster.todo.due = Due::Answer;
            body(cluster, t)
        })
    }

    /// Does what was put off, in the order that the protocol needs, and hands everything out.
    fn finish(&mut self, t: &mut Turn<'_>, out: &mut Outbox) {
        self.reroute(t);
        // Where replicas vote, any change to the nodes or their shards may change the voters.
        if self.todo.state || self.todo.save && self.config.all_vote {
            self.judge(t);
        }
        if std::mem::take(&mut self.todo.manual) {
            self.try_manual(t);
            self.todo.failover = true;
        }
        // Winning an election may change the state and more, but not ask for another look at the election.
        if std::mem::take(&mut self.todo.failover) && self.nodes.myself().is_replica() {
            self.try_failover(t);
        }
        self.advance_migrations(t);
        self.reroute(t);
        if self.todo.state {
            self.judge(t);
        }
        self.tell_replication(t);
        self.advance_ownership(t);
        let moved = self.slots.moved.take();
        let todo = std::mem::take(&mut self.todo);
        if todo.save {
            self.spread.unsettle(t.now);
            out.push(match todo.fsync {
                true => Action::SaveConfig { bytes: self.describe_file() },
                false => Action::ConfigChanged { by: todo.due },
            });
        }
        if todo.view {
            let view = self.picture();
            if view != *self.view {
                self.view = Arc::new(view);
                out.push(Action::ViewChanged(Arc::clone(&self.view)));
            }
        }
        if let Some(slots) = moved {
            out.push(Action::DropShardChannels { slots });
        }
        if todo.broadcast {
            self.broadcast_pong(t, Audience::All);
        }
        out.append(t.out.drain().collect());
    }

    /// Takes in what happened.
    pub fn handle(&mut self, now: Now, event: Event<'_>, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| match event {
            Event::Timer => cluster.timer(t),
            Event::Accepted { link, peer, local } => cluster.accepted(t, link, peer, local),
            Event::LinkUp { link, peer, local } => cluster.link_up(t, link, peer, local),
            Event::Refused { link } => cluster.refused(t, link),
            Event::Closed { link } => cluster.closed_by_peer(t, link),
            Event::LinkDown { link } => cluster.link_down(t, link),
            Event::Received { link, bytes } => cluster.received(t, link, bytes),
            Event::Sent { link, bytes } => cluster.sent(link, bytes),
            Event::Replication(replication) => cluster.hear_replication(t, replication),
            Event::WritesPaused { offset } => cluster.writes_paused(t, offset),
            Event::Stalled(stalled) => cluster.stalled = stalled,
        });
    }

    fn timer(&mut self, t: &mut Turn<'_>) {
        if t.now >= self.next_tick {
            self.next_tick = t.now + PERIOD_MS;
            if !self.stalled {
                self.tick(t);
            }
        } else if self.election.deadline().is_some_and(|due| t.now >= due) {
            self.todo.failover = true;
        }
    }

    fn hear_replication(&mut self, t: &mut Turn<'_>, replication: Replication) {
        self.todo.view |= (self.replication.offset == 0) != (replication.offset == 0);
        self.track_sync(t, replication);
        self.replication = replication;
        self.todo.manual |= self.manual.is_running() && self.nodes.myself().is_replica();
    }

    /// When [`Event::Timer`] is due next, on the monotonic clock.
    pub fn deadline(&self) -> i64 {
        // An attempt whose time has come waits for something else than time.
        let election =
            self.election.deadline().filter(|start| self.nodes.myself().is_replica() && *start > self.last_turn);
        election.map_or(self.next_tick, |start| self.next_tick.min(start)) - ORIGIN_MS
    }

    /// The picture that the data plane decides by; the one last told by [`Action::ViewChanged`].
    pub fn view(&self) -> &Arc<View> {
        &self.view
    }

    /// Until when this primary cannot have been replaced by an election, on the monotonic clock. It must acknowledge no write
    /// after that.
    pub fn lease_until(&self) -> i64 {
        self.health.lease_until - ORIGIN_MS
    }

    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Announces a clean shutdown, so that the other nodes do not take it for a crash.
    pub fn announce_shutdown(&mut self, now: Now, out: &mut Outbox) {
        self.is_stopping = true;
        self.turn(now, out, |cluster, _| cluster.todo.broadcast |= cluster.nodes.myself().owns_slots());
    }

    /// Takes over changed directives.
    pub fn configure(&mut self, now: Now, config: Config, out: &mut Outbox) {
        if config.spread_primaries && !self.config.spread_primaries {
            self.spread.enable();
        }
        let gains_password = config.has_password() && !self.config.has_password();
        // If this node failed before its next ping, some nodes would count other voters for as long as it is down.
        let changes_voters = config.all_vote != self.config.all_vote;
        self.config = config;
        self.turn(now, out, |cluster, t| {
            cluster.todo.broadcast |= changes_voters;
            if gains_password {
                cluster.renew_links(t);
            }
            cluster.update_required(t);
            cluster.introduce();
            cluster.ownership.is_due |= cluster.slot_log().is_some();
            cluster.todo.state = true;
            cluster.todo.view = true;
        });
    }

    /// Takes from the directives what this node tells of itself.
    fn introduce(&mut self) {
        let config = &self.config;
        let me = &self.nodes[self.nodes.me];
        let mut node = me.clone();
        if !config.announce_ip.is_empty() {
            node.address.ip.clone_from(&config.announce_ip);
        }
        node.address.port = config.announced_port();
        node.address.tls_port = config.announced_tls_port();
        node.address.bus_port = config.announced_bus_port();
        node.announced.clone_from(&config.announced);
        node.flags.set(Flags::EXTENSIONS | Flags::LIGHT_PUBLISH | Flags::LIGHT_MODULE);
        node.flags.put(Flags::NOFAILOVER, config.replica_no_failover);
        let changed = (node.flags, &node.address, &node.announced) != (me.flags, &me.address, &me.announced);
        if changed {
            let me = self.nodes.me;
            self.nodes[me] = node;
            self.todo.save_and_judge();
        }
    }

    /// What `DEBUG` may change.
    pub fn debug_mut(&mut self) -> &mut Debug {
        &mut self.debug
    }
}

/// The commands. An error changes nothing.
impl Cluster {
    /// `CLUSTER MEET`.
    pub fn meet(&mut self, now: Now, ip: &[u8], port: u16, bus_port: u16, out: &mut Outbox) -> Result<(), Error> {
        self.command(now, out, |cluster, t| cluster.meet_node(t, ip, port, bus_port))
    }

    /// `CLUSTER FORGET`. `name` is what the user typed.
    pub fn forget(&mut self, now: Now, name: &[u8], out: &mut Outbox) -> Result<(), Error> {
        self.command(now, out, |cluster, t| cluster.forget_node(t, name))
    }

    /// `CLUSTER ADDSLOTS` and `ADDSLOTSRANGE`, with the slots in the order in which they were named.
    pub fn add_slots(&mut self, now: Now, slots: &[Slot], out: &mut Outbox) -> Result<(), Error> {
        self.command(now, out, |cluster, _| cluster.add_my_slots(slots))
    }

    /// `CLUSTER DELSLOTS` and `DELSLOTSRANGE`.
    pub fn del_slots(&mut self, now: Now, slots: &[Slot], keys: &dyn Keys, out: &mut Outbox) -> Result<(), Error> {
        self.command(now, out, |cluster, t| cluster.delete_slots(t, slots, keys))
    }

    /// `CLUSTER FLUSHSLOTS`.
    pub fn flush_slots(&mut self, now: Now, keys: &dyn Keys, out: &mut Outbox) -> Result<(), Error> {
        self.command(now, out, |cluster, t| cluster.flush_my_slots(t, keys))
    }

    /// The node of this name; `None` when there is no such node.
    pub fn node_named(&self, name: &[u8]) -> Option<NodeId> {
        NodeId::parse(name).filter(|id| self.nodes.find(id).is_some())
    }

    /// Whether `CLUSTER SETSLOT` may be done: to be asked before it is sent to the replicas. `from_primary`: it came
    /// over the replication link.
    pub fn check_set_slot(&self, slot: Slot, what: SetSlot, keys: &dyn Keys, from_primary: bool) -> Result<(), Error> {
        self.may_set_slot(slot, what, keys, from_primary).map(|_| ())
    }

    /// `CLUSTER SETSLOT`, carried out; checked again first.
    pub fn set_slot(
        &mut self,
        now: Now,
        slot: Slot,
        what: SetSlot,
        keys: &dyn Keys,
        from_primary: bool,
        out: &mut Outbox,
    ) -> Result<(), Error> {
        self.turn(now, out, |cluster, t| cluster.do_set_slot(t, slot, what, keys, from_primary))
    }

    /// `CLUSTER REPLICATE`.
    pub fn replicate(&mut self, now: Now, name: &[u8], keys: &dyn Keys, out: &mut Outbox) -> Result<(), Error> {
        self.command(now, out, |cluster, t| cluster.replicate_node(t, name, keys))
    }

    /// `CLUSTER REPLICATE NO ONE`.
    pub fn replicate_no_one(&mut self, now: Now, out: &mut Outbox) -> Result<(), Error> {
        self.command(now, out, |cluster, t| cluster.replicate_nobody(t));
        Ok(())
    }

    /// `CLUSTER FAILOVER`. `replica` is the name after `REPLICAID`, which is heard only when the command came from this
    /// node's primary (`from_primary`).
    pub fn failover(
        &mut self,
        now: Now,
        mode: FailoverMode,
        replica: Option<&[u8]>,
        from_primary: bool,
        out: &mut Outbox,
    ) -> Result<(), Error> {
        self.command(now, out, |cluster, t| {
            cluster.begin_failover(t, mode, replica.filter(|_| from_primary))?;
            if !from_primary {
                cluster.spread.hold(t.now);
            }
            Ok(())
        })
    }

    /// `CLUSTER RESET`.
    pub fn reset(&mut self, now: Now, hard: bool, keys: &dyn Keys, out: &mut Outbox) -> Result<(), Error> {
        self.command(now, out, |cluster, t| cluster.reset_node(t, hard, keys))
    }

    /// `CLUSTER BUMPEPOCH`: the epoch, and whether it is new. A replica speaks under its primary's.
    pub fn bump_epoch(&mut self, now: Now, out: &mut Outbox) -> (Epoch, bool) {
        let new = self.command(now, out, |cluster, t| {
            cluster.nodes.myself().is_primary() && (cluster.keep_loaded_data(t) || cluster.bump(t))
        });
        (self.nodes.myself().config_epoch, new)
    }

    /// `CLUSTER SET-CONFIG-EPOCH`.
    pub fn set_config_epoch(&mut self, now: Now, epoch: i64, out: &mut Outbox) -> Result<(), Error> {
        let chosen = Epoch(u64::try_from(epoch).map_err(|_| error::invalid_epoch(epoch))?);
        if self.nodes.len() > 1 {
            return Err(error::EPOCH_KNOWS_NODES);
        }
        if self.nodes.myself().config_epoch != Epoch(0) {
            return Err(error::EPOCH_NOT_ZERO);
        }
        self.command(now, out, |cluster, t| {
            cluster.nodes.myself_mut().config_epoch = chosen;
            cluster.epochs.current = cluster.epochs.current.max(chosen);
            t.notice(|| format!("configEpoch set to {chosen} via CLUSTER SET-CONFIG-EPOCH"));
            cluster.todo.save_and_judge();
        });
        Ok(())
    }

    /// The bytes that `CLUSTER SAVECONFIG` (and a shutdown) writes.
    pub fn saved_config(&self) -> Vec<u8> {
        self.describe_file()
    }

    /// `CLUSTER COUNT-FAILURE-REPORTS`.
    pub fn count_failure_reports(&self, now: Now, name: &[u8]) -> Result<u64, Error> {
        let key = NodeId::parse(name).and_then(|id| self.nodes.find(&id)).ok_or_else(|| error::unknown_node(name))?;
        Ok(self.count_reports(key, now.timer()) as u64)
    }

    /// `DEBUG CLUSTERLINK KILL`.
    pub fn kill_links(&mut self, now: Now, direction: Direction, name: &[u8], out: &mut Outbox) -> Result<(), Error> {
        let key = NodeId::parse(name).and_then(|id| self.nodes.find(&id)).ok_or_else(|| error::unknown_node(name))?;
        if key == self.nodes.me {
            return Err(error::DEBUG_LINK_MYSELF);
        }
        self.command(now, out, |cluster, t| {
            if direction != Direction::From {
                cluster.close_outbound(t, key);
            }
            if direction != Direction::To {
                cluster.close_inbound(t, key);
            }
        });
        Ok(())
    }

    /// The data files are loaded. A node that started from `nodes.conf` is neither elected nor serves replicas before this.
    pub fn loaded(&mut self, now: Now, loaded: Loaded<'_>, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| cluster.finish_loading(t, loaded));
    }

    /// Whether replication may go on with a server that reports this node ID (`None`: it refused to say).
    ///
    /// # Errors
    /// The reason, for the log.
    pub fn verify_primary(&mut self, now: Now, reached: Option<&[u8]>, out: &mut Outbox) -> Result<(), String> {
        self.turn(now, out, |cluster, t| cluster.check_primary(t, reached))
    }

    /// Whether a full sync from the primary, which is at this offset, may replace the data. If not, an election starts.
    /// True if this replica has synced from that primary before.
    ///
    /// # Errors
    /// The reason, for the log.
    pub fn verify_full_sync(
        &mut self,
        now: Now,
        offset: u64,
        precedence: crate::Precedence,
        out: &mut Outbox,
    ) -> Result<bool, String> {
        self.turn(now, out, |cluster, t| cluster.check_full_sync(t, offset, precedence))
    }

    /// The slots in which keys were found after loading, or after becoming a primary ([`Action::Lead`]). Those that
    /// nobody owns become ours; those of other nodes are set aside.
    pub fn adopt(&mut self, now: Now, held: &SlotSet, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| cluster.adopt_slots(t, held));
    }

    /// A full sync has brought these open slots (`cluster-slot-states`): slot, migrating (or importing), node. It has keys in `held`.
    pub fn open_slots(&mut self, now: Now, slots: &[(Slot, bool, NodeId)], held: &SlotSet, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| cluster.take_open_slots(t, slots, held));
    }

    /// Sends a message to the subscribers of other nodes: of all, or (sharded) of this shard.
    pub fn publish(&mut self, now: Now, channel: &[u8], message: &[u8], sharded: bool, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| cluster.send_publish(t, channel, message, sharded));
    }
}

/// What it tells.
impl Cluster {
    pub fn my_id(&self) -> NodeId {
        self.nodes.myself().id
    }

    /// `CLUSTER NODES`.
    pub fn nodes_text(&self, asker: Asker) -> Vec<u8> {
        self.describe_nodes(asker)
    }

    /// `CLUSTER REPLICAS`: a line of `CLUSTER NODES` per replica.
    pub fn replicas_text(&self, name: &[u8], asker: Asker) -> Result<Vec<Vec<u8>>, Error> {
        self.describe_replicas(name, asker)
    }

    /// `CLUSTER INFO`, lines ended by CRLF, while keys are routed by `view`. That may be behind, and who is told that all is well
    /// sends a key next.
    pub fn info_text(&self, view: &View) -> Vec<u8> {
        self.describe_info(view.is_ok())
    }

    /// `CLUSTER SHARDS`.
    pub fn shards(&self, asker: Asker) -> Vec<Shard> {
        self.describe_shards(asker)
    }

    /// `CLUSTER LINKS`.
    pub fn links(&self) -> Vec<Link> {
        self.describe_links()
    }

    /// How much memory the links' buffers take (`mem_cluster_links` of INFO).
    pub fn link_memory(&self) -> u64 {
        self.memory_of_links()
    }

    /// Sets the counters of `CLUSTER INFO` to zero (`CONFIG RESETSTAT`).
    pub fn reset_stats(&mut self) {
        self.stats = Stats::default();
    }
}

/// The saved configuration as found on disk.
#[derive(Clone, Copy, Default, Debug)]
pub struct Saved<'a> {
    /// `nodes.conf`; `None` when there is none, or it is empty.
    pub newest: Option<&'a [u8]>,
    /// The copy before it; used when the newest is damaged.
    pub previous: Option<&'a [u8]>,
}
