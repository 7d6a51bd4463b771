//! Finds the primaries and replicas of a deployment from one address: a server, a cluster node, a Sentinel or a proxy.
//!
//! It uses only what managed services allow, and fails with [`Error::Changing`] while the nodes disagree.

use std::collections::BTreeSet;

use client::{Address, Value};
use cluster_admin::Slot;
use discovery::sentinel::instances;
use discovery::{Fields, Kind, Node, SlotMap};
use inspect::access::{Access, Failure};
use inspect::group;
use inspect::text::{listed, shown};

use crate::error::{Error, Result};
use crate::link::Link;

/// The longest chain from a seed to a primary: a proxy, a Sentinel, replicas of replicas.
const MAX_HOPS: usize = 8;

pub struct Primary {
    pub address: Address,
    /// `INFO all`.
    pub info: Fields,
}

pub struct Topology {
    /// In a cluster, in the order of the shards of `slots`. Never empty.
    pub primaries: Vec<Primary>,
    pub replicas: Vec<Address>,
    slots: Option<SlotMap>,
    /// Why no copy can begin now.
    unsettled: Option<String>,
}

impl Topology {
    /// That of the first primary.
    pub fn info(&self) -> &Fields {
        &self.primaries[0].info
    }

    pub fn address(&self) -> &Address {
        &self.primaries[0].address
    }

    /// The name of a group or a named cluster, or else an address.
    pub fn name(&self) -> String {
        let name = self.info().get("group_name").or(self.info().get("cluster_name"));
        shown(&name.map_or_else(|| self.address().to_string(), str::to_owned))
    }

    pub fn is_cluster(&self) -> bool {
        self.slots.is_some()
    }

    pub fn is_rubellite(&self) -> bool {
        self.info().get("rubellite_version").is_some()
    }

    pub fn is_group(&self) -> bool {
        group::is_member(self.info())
    }

    /// Whether an address is that of one of its servers.
    pub fn has(&self, address: &Address) -> bool {
        self.primaries.iter().map(|it| &it.address).chain(&self.replicas).any(|it| it == address)
    }

    pub fn keys(&self) -> u64 {
        self.primaries.iter().map(|it| it.info.keys()).sum()
    }

    /// The index of the primary that has a key.
    pub fn owner(&self, key: &[u8]) -> usize {
        self.slots.as_ref().and_then(|slots| slots.owner(Slot::of(key))).unwrap_or(0)
    }

    /// Fails while slots are migrating.
    pub fn check_settled(&self) -> Result<()> {
        self.unsettled.clone().map_or(Ok(()), |why| Err(Error::Changing(why)))
    }

    /// Whether the same processes serve the same slots, and none is migrating.
    pub fn is_same(&self, other: &Topology) -> bool {
        let owners = |it: &Topology| {
            let slots = |at: usize| it.slots.as_ref().map(|map| map.shards()[at].slots.ranges());
            let ids = it.primaries.iter().map(|primary| primary.info.text("run_id").to_owned());
            BTreeSet::from_iter(ids.enumerate().map(|(at, id)| (id, slots(at))))
        };
        owners(self) == owners(other) && self.unsettled.is_none() && other.unsettled.is_none()
    }
}

pub struct Locator {
    pub access: Access,
    /// The primary's name at a Sentinel.
    name: Option<String>,
    /// Every node that was seen. They stand in for the address of `access` while that is down.
    known: BTreeSet<Address>,
    /// The [`ids`] that were seen. A failover keeps one, unlike a restart that may have lost data, or another server.
    lineage: BTreeSet<String>,
}

impl Locator {
    pub fn new(access: Access, name: Option<String>) -> Locator {
        Locator { access, name, known: BTreeSet::new(), lineage: BTreeSet::new() }
    }

    /// The address that the user has named, with the name of the primary if that was needed.
    pub fn label(&self) -> String {
        let address = self.access.server.address();
        shown(&self.name.as_ref().map_or_else(|| address.to_string(), |name| format!("{address}/{name}")))
    }

    /// Whether a [`Locator::label`] of an earlier run names this deployment.
    pub fn has_label(&self, label: &str) -> bool {
        label == self.label() || Address::parse(label).is_some_and(|address| self.known.contains(&address))
    }

    /// The present topology, over new connections.
    pub fn find(&mut self) -> Result<Topology> {
        let named = self.access.server.address();
        let is_down = |it: &Result<_>| matches!(it, Err(Error::Connect { reason, .. }) if reason.is_down());
        let mut seed = self.connect(&named);
        if self.known.is_empty() {
            // A mistyped address is not waited for.
            seed = seed.map_err(|error| Error::Check(error.to_string()));
        } else if is_down(&seed) {
            let others = self.known.iter().filter(|it| **it != named);
            seed = others.map(|it| self.connect(it)).find(Result::is_ok).unwrap_or(seed);
        }
        let topology = self.follow(seed?)?;
        if !self.lineage.is_empty() && !topology.primaries.iter().any(|it| self.is_related(&it.info)) {
            return Err(Error::Check(format!(
                "{} has restarted, or is another server now. If it has the right data, rerun the command",
                topology.address()
            )));
        }
        self.check_former_nodes(&topology)?;
        self.lineage.extend(topology.primaries.iter().flat_map(|it| ids(&it.info)).map(str::to_owned));
        self.known.extend(topology.primaries.iter().map(|it| &it.address).chain(&topology.replicas).cloned());
        Ok(topology)
    }

    fn is_related(&self, info: &Fields) -> bool {
        ids(info).any(|id| self.lineage.contains(id))
    }

    /// A promoted replica takes writes, which its former primary never reports.
    fn check_former_nodes(&self, topology: &Topology) -> Result<()> {
        let Primary { address, info } = &topology.primaries[0];
        if !topology.is_cluster() && !topology.is_group() {
            let connected = Vec::from_iter(info.replicas().map(|it| it.address));
            for other in self.known.iter().filter(|it| *it != address && !connected.contains(it)) {
                let Ok((_, own)) = self.connect(other) else { continue };
                let is_rival = own.kind() == Some(Kind::Primary) && own.text("run_id") != info.text("run_id");
                if is_rival && self.is_related(&own) {
                    return Err(Error::Changing(format!("both {address} and {other} are primaries")));
                }
            }
        }
        Ok(())
    }

    fn connect(&self, address: &Address) -> Result<(Link, Fields)> {
        let read = |access: &Access| {
            let mut link = Link::open(access, address)?;
            link.info().map(|info| (link, info))
        };
        match read(&self.access) {
            // Most Sentinels have no users.
            Err(error @ Error::Connect { reason: Failure::Login(_), .. }) => {
                read(&self.access.anonymous()).ok().filter(|(_, info)| info.is_sentinel()).ok_or(error)
            }
            result => result,
        }
    }

    fn follow(&self, (mut link, mut info): (Link, Fields)) -> Result<Topology> {
        let mut replicas = BTreeSet::new();
        for _ in 0..MAX_HOPS {
            let next = match info.kind() {
                Some(Kind::Proxy) => {
                    let upstream = info.upstreams().map(|it| self.connect(&it)).find(Result::is_ok);
                    (link, info) = upstream.ok_or_else(|| changing(&link, "has no server that answers"))??;
                    continue;
                }
                Some(Kind::Sentinel) => Some(self.ask_sentinel(&mut link, &mut replicas)?),
                _ if info.is_cluster() => return self.cluster(&mut link),
                // A group port leads to the primary too, but not for every command.
                _ if group::is_member(&info) && group::primary(&info).as_ref() != Some(&link.address) => {
                    group::primary(&info)
                }
                Some(Kind::Replica) => info.primary(),
                _ => {
                    replicas.extend(info.replicas().map(|it| it.address).chain(group::list(&info)));
                    replicas.retain(|it| *it != link.address && !matches!(it, Address::Tcp { port: 0, .. }));
                    let primaries = vec![Primary { address: link.address, info }];
                    return Ok(Topology {
                        primaries,
                        replicas: replicas.into_iter().collect(),
                        slots: None,
                        unsettled: None,
                    });
                }
            };
            (link, info) = self.connect(&next.ok_or_else(|| changing(&link, "knows no primary"))?)?;
        }
        Err(changing(&link, "does not lead to a primary"))
    }

    fn ask_sentinel(&self, link: &mut Link, replicas: &mut BTreeSet<Address>) -> Result<Address> {
        let all = Vec::from_iter(instances(&link.ask(&["SENTINEL", "MASTERS"])?));
        let chosen = Vec::from_iter(all.iter().filter(|it| self.name.iter().all(|name| it.fields.is("name", name))));
        let [primary] = chosen[..] else {
            let names = listed(&Vec::from_iter(all.iter().map(|it| shown(it.fields.text("name")))));
            let advice = "choose one with --from-name, or --to-name";
            return Err(Error::Check(format!("the Sentinel {} monitors [{names}]: {advice}", link.address)));
        };
        if primary.has_flag("failover_in_progress") {
            return Err(changing(link, "is failing over"));
        }
        let listed = link.ask(&["SENTINEL", "REPLICAS", primary.fields.text("name")])?;
        replicas.extend(instances(&listed).map(|it| it.address));
        Ok(primary.address.clone())
    }

    fn cluster(&self, seed: &mut Link) -> Result<Topology> {
        let host = seed.address.host().unwrap_or("127.0.0.1").to_owned();
        let slots = SlotMap::from_slots(&seed.ask(&["CLUSTER", "SLOTS"])?, &host);
        let slots = slots.map_err(|_| seed.bad_reply("CLUSTER SLOTS"))?;
        if let Some(slot) = Slot::all().find(|slot| slots.owner(*slot).is_none()) {
            return Err(changing(seed, &format!("knows no owner of slot {slot}")));
        }
        let (mut primaries, mut replicas, mut unsettled) = (Vec::new(), Vec::new(), None);
        for shard in slots.shards() {
            let (mut link, info) = self.connect(&shard.primary.address)?;
            let nodes = Node::parse_valid(&link.try_ask(&["CLUSTER", "NODES"]).unwrap_or(Value::Null));
            let is_moving = |it: &Node| it.slots != shard.slots || !it.migrating.is_empty() || !it.importing.is_empty();
            if info.kind() != Some(Kind::Primary) {
                return Err(changing(&link, "is no longer a primary"));
            } else if let Some(own) = nodes.iter().find(|it| it.has_flag("myself") && is_moving(it)) {
                unsettled = Some(format!("{} is migrating slots, and has {}", link.address, own.slots.len()));
            }
            // `CLUSTER SLOTS` omits the replicas that are down.
            let is_down = |it: &&Node| {
                it.primary.as_ref() == Some(&shard.primary.id) && shard.replicas.iter().all(|up| up.id != it.id)
            };
            replicas.extend(
                nodes.iter().filter(is_down).filter(|it| it.port != 0).map(|it| Address::tcp(&it.host, it.port)),
            );
            replicas.extend(shard.replicas.iter().map(|it| it.address.clone()));
            primaries.push(Primary { address: link.address, info });
        }
        Ok(Topology { primaries, replicas, slots: Some(slots), unsettled })
    }
}

/// Whether a server has `shared-config`.
pub fn shares(info: &Fields) -> bool {
    info.get("shared_config_version").is_some()
}

/// What a primary has in common with its successor, and with itself after it has made a new replication ID.
fn ids(info: &Fields) -> impl Iterator<Item = &str> {
    let history = info.text("master_repl_history").split(',').filter_map(|it| it.get(..40));
    let own = ["run_id", "master_replid", "master_replid2"].into_iter().filter_map(|field| info.get(field));
    own.chain(history).filter(|id| id.bytes().any(|digit| digit != b'0'))
}

fn changing(link: &Link, what: &str) -> Error {
    Error::Changing(format!("{} {what}", link.address))
}
