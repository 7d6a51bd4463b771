//! Pipelines single-key commands to a server or a cluster, or sends one command to all primaries. It learns the slots
//! from redirections, and waits for a restart or a cluster failover. A command whose reply was lost is sent again.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::{Duration, Instant};

use arguments::{Login, Server};
use client::{Address, Client, Value};
use cluster_admin::capacity::{BRIM, Memory};
use discovery::{Fields, Node, NodeId, Refusal, Shard, SlotMap};
use newtypes::Slot;

use super::output::count_keys;

/// The longest wait for a reply, or for an unavailable deployment.
const TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(100);
/// A command may need `MOVED` and then `ASK`. Later rounds start with a pause.
const PROMPT_ROUNDS: u32 = 3;

pub struct Command {
    pub db: u16,
    pub words: Vec<Vec<u8>>,
    /// The bytes that it adds to the server.
    pub memory: u64,
}

impl Command {
    pub fn without_key(words: Vec<Vec<u8>>) -> Command {
        Command { db: 0, words, memory: 0 }
    }

    pub fn key(&self) -> &[u8] {
        &self.words[1]
    }
}

pub enum Failure {
    /// It may pass.
    Unavailable(Address, String),
    Refused(Address, String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Failure::Unavailable(address, cause) | Failure::Refused(address, cause)) = self;
        write!(f, "cannot write to {address}: {cause}")
    }
}

/// A command, and the target of its `ASK` redirection.
type Pending<'c> = (&'c Command, Option<Address>);

pub struct Router<'a> {
    server: &'a Server,
    /// The first is asked for slots whose owner is unknown.
    nodes: VecDeque<Address>,
    owners: BTreeMap<u16, Address>,
    /// Each with its selected database.
    connections: BTreeMap<Address, (Client, u16)>,
    /// For each server that can evict keys, its `evicted_keys` before the first write.
    evictions: BTreeMap<Address, u64>,
}

impl<'a> Router<'a> {
    pub fn connect(server: &'a Server) -> Result<Self, Failure> {
        // The connection is not kept, because it may time out during the download.
        connect(server, &server.address())?;
        Ok(Router {
            server,
            nodes: [server.address()].into(),
            owners: BTreeMap::new(),
            connections: BTreeMap::new(),
            evictions: BTreeMap::new(),
        })
    }

    /// Calls `answered` with the final reply to each command, in any order.
    pub fn send(&mut self, commands: &[Command], mut answered: impl FnMut(&Command, &Value)) -> Result<(), Failure> {
        let mut pending: Vec<Pending<'_>> = commands.iter().map(|command| (command, None)).collect();
        let (mut rounds, mut waiting_since) = (0, None);
        while let Some(failure) = self.round(&mut pending, &mut answered)? {
            rounds += 1;
            if rounds >= PROMPT_ROUNDS {
                if waiting_since.get_or_insert_with(Instant::now).elapsed() > TIMEOUT {
                    return Err(failure);
                }
                std::thread::sleep(PAUSE);
            }
        }
        Ok(())
    }

    /// Returns the reply of each primary of a cluster, or why they cannot be listed or reached.
    pub fn send_to_primaries(&mut self, command: &Command) -> Result<BTreeMap<Address, Value>, Failure> {
        let (mut replies, start) = (BTreeMap::new(), Instant::now());
        loop {
            let round = self.primaries().and_then(|primaries| {
                for address in primaries {
                    if let Entry::Vacant(entry) = replies.entry(address) {
                        let reply = self.call(entry.key(), command)?;
                        entry.insert(reply);
                    }
                }
                Ok(())
            });
            match round {
                Err(Failure::Unavailable(address, _)) if start.elapsed() < TIMEOUT => self.avoid(&address),
                result => return result.map(|()| replies),
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// A primary without slots counts, because it may get some, unless it has failed: a replaced one looks like that.
    fn primaries(&mut self) -> Result<Vec<Address>, Failure> {
        let asked = self.nodes[0].clone();
        let mut ask = |what: &str| self.call(&asked, &Command::without_key(vec!["CLUSTER".into(), what.into()]));
        let (nodes, slots) = (ask("NODES")?, ask("SLOTS")?);
        let nodes = Node::parse_all(&nodes).map_err(|error| Failure::Refused(asked.clone(), error.to_string()))?;
        // Only `CLUSTER SLOTS` has the endpoints that redirections name, and that certificates are issued for.
        let preferred = SlotMap::from_slots(&slots, host(&asked)).ok();
        let address = |shard: &Shard| {
            let same = preferred.iter().flat_map(SlotMap::shards).find(|it| it.primary.id == shard.primary.id);
            same.unwrap_or(shard).primary.address.clone()
        };
        let map = SlotMap::from_nodes(&nodes, host(&asked));
        let needed = map.shards().iter().filter(|shard| shard.primary.online || !shard.slots.is_empty());
        let primaries: Vec<Address> = needed.map(address).collect();
        primaries.iter().for_each(|address| self.add_node(address));
        Ok(primaries)
    }

    /// Sends a command without a key to one node.
    fn call(&mut self, address: &Address, command: &Command) -> Result<Value, Failure> {
        let reply = self.pipeline(address, command.db, false, &[command])?.remove(0);
        match reply.as_error().and_then(Refusal::parse) {
            Some(_) => Err(Failure::Unavailable(address.clone(), error_text(&reply))),
            None => Ok(reply),
        }
    }

    /// Fails if a server has evicted keys since the first write to it. Each batch had room, but other clients may have
    /// taken that, and a proxy reports only the sum of its shards.
    pub fn check_evictions(&mut self) -> Result<(), Failure> {
        for (address, before) in &self.evictions {
            let Some((client, _)) = self.connections.get_mut(address) else { continue };
            let evicted = evicted_keys(client).unwrap_or(0).saturating_sub(*before);
            if evicted > 0 {
                let cause = format!(
                    "it is full, and has evicted {}; raise its maxmemory and run this again",
                    count_keys(evicted)
                );
                return Err(Failure::Refused(address.clone(), cause));
            }
        }
        Ok(())
    }

    /// Sends each command once. If some remain pending, returns the reason for one of them.
    fn round(
        &mut self,
        pending: &mut Vec<Pending<'_>>,
        answered: &mut impl FnMut(&Command, &Value),
    ) -> Result<Option<Failure>, Failure> {
        let (mut groups, mut reason) = (BTreeMap::<_, Vec<_>>::new(), None);
        for (command, asked) in pending.drain(..) {
            let owner = self.owners.get(&Slot::of(command.key()).number()).unwrap_or(&self.nodes[0]);
            groups
                .entry((asked.is_some(), asked.unwrap_or_else(|| owner.clone()), command.db))
                .or_default()
                .push(command);
        }
        for ((is_asking, address, db), commands) in groups {
            let replies = match self.pipeline(&address, db, is_asking, &commands) {
                Err(failure @ Failure::Unavailable(..)) => {
                    self.avoid(&address);
                    pending.extend(commands.into_iter().map(|command| (command, None)));
                    reason = Some(failure);
                    continue;
                }
                replies => replies?,
            };
            let host = host(&address);
            for (command, reply) in commands.into_iter().zip(replies) {
                let asked = match reply.as_error().and_then(Refusal::parse) {
                    None => {
                        answered(command, &reply);
                        continue;
                    }
                    Some(Refusal::ReadOnly) => return Err(Failure::Refused(address, error_text(&reply))),
                    Some(Refusal::Ask(redirect)) => Some(redirect.address(host)),
                    Some(Refusal::Moved(redirect)) => {
                        self.learn(redirect.slot, redirect.address(host));
                        None
                    }
                    Some(_) => None,
                };
                pending.push((command, asked));
                reason = Some(Failure::Unavailable(address.clone(), error_text(&reply)));
            }
        }
        Ok(reason)
    }

    fn learn(&mut self, slot: Slot, owner: Address) {
        self.add_node(&owner);
        self.owners.insert(slot.number(), owner);
    }

    fn add_node(&mut self, address: &Address) {
        if !self.nodes.contains(address) {
            self.nodes.push_back(address.clone());
        }
    }

    /// Makes the next round ask another node than this unavailable one.
    fn avoid(&mut self, address: &Address) {
        self.connections.remove(address);
        self.owners.retain(|_, owner| owner != address);
        self.nodes.rotate_left(usize::from(self.nodes[0] == *address));
    }

    fn pipeline(
        &mut self,
        address: &Address,
        db: u16,
        is_asking: bool,
        commands: &[&Command],
    ) -> Result<Vec<Value>, Failure> {
        let (client, selected) = match self.connections.entry(address.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let mut client = connect(self.server, address)?;
                if let Some(count) = evicted_keys(&mut client) {
                    self.evictions.entry(address.clone()).or_insert(count);
                }
                entry.insert((client, 0))
            }
        };
        if self.evictions.contains_key(address) {
            check_room(client, address, commands)?;
        }
        // Not pipelined: after a refused `SELECT` the keys would go to another database.
        if *selected != db {
            let reply = client.call(&["SELECT", &db.to_string()]).map_err(unavailable(address))?;
            if reply.as_error().is_some() {
                return Ok(vec![reply; commands.len()]);
            }
            *selected = db;
        }
        for command in commands {
            if is_asking {
                client.queue(&["ASKING"]);
            }
            client.queue(&command.words);
        }
        let reply = |_| if is_asking { client.reply().and_then(|_| client.reply()) } else { client.reply() };
        commands.iter().map(reply).collect::<Result<_, _>>().map_err(unavailable(address))
    }
}

/// The host that a node means when it names none.
fn host(address: &Address) -> &str {
    if let Address::Tcp { host, .. } = address { host } else { "127.0.0.1" }
}

fn connect(server: &Server, address: &Address) -> Result<Client, Failure> {
    let options = client::Options {
        connect_timeout: Some(CONNECT_TIMEOUT),
        read_timeout: Some(TIMEOUT),
        write_timeout: Some(TIMEOUT),
        ..client::Options::new(server.security.clone())
    };
    let mut client = Client::connect(address, &options).map_err(unavailable(address))?;
    if let Login::Refused(cause) = server.log_in(&mut client).map_err(unavailable(address))? {
        return Err(Failure::Refused(address.clone(), cause));
    }
    match error_text(&client.call(&["PING"]).map_err(unavailable(address))?) {
        cause if cause.starts_with("NOAUTH") || cause.starts_with("DENIED") => {
            Err(Failure::Refused(address.clone(), cause))
        }
        _ => Ok(client),
    }
}

/// Fails if a server with an eviction policy would have to evict keys for these commands.
fn check_room(client: &mut Client, address: &Address, commands: &[&Command]) -> Result<(), Failure> {
    let memory = Memory::of(&Fields::of_info(&client.call(&["INFO", "memory"]).map_err(unavailable(address))?));
    // Redis and Valkey can need twice as much for a key.
    let bytes = commands.iter().map(|command| command.memory * 2).sum();
    memory.admit(&NodeId::new(""), bytes, BRIM).map_err(|_| {
        let cause = "it would have to evict keys to make room; raise its maxmemory and run this again";
        Failure::Refused(address.clone(), cause.to_owned())
    })
}

/// `None` for a server that cannot evict keys, or does not say.
fn evicted_keys(client: &mut Client) -> Option<u64> {
    let info = Fields::of_info(&client.call(&["INFO"]).ok()?);
    (info.number("maxmemory") > 0 && !info.is("maxmemory_policy", "noeviction")).then(|| info.number("evicted_keys"))
}

fn unavailable(address: &Address) -> impl Fn(client::Error) -> Failure {
    move |error| Failure::Unavailable(address.clone(), error.to_string())
}

fn error_text(reply: &Value) -> String {
    String::from_utf8_lossy(reply.as_error().unwrap_or_default()).into_owned()
}
