//! The groups of a deployment that fail over independently, and where their members run.

use std::collections::{BTreeMap, BTreeSet};

use client::Address;
use discovery::sentinel::Instance;
use discovery::{Kind, Node};
use placement::{Domain, Place};

use super::logins::{self, Refusal};
use super::takeover::{self, Obstacle};
use crate::compare::{self, Difference};
use crate::hosts::Hosts;
use crate::login::Link;
use crate::picture::{Picture, Server};
use crate::text::{listed, shown};
use crate::{durability, hello};

/// A cluster, or a primary with its replicas and Sentinels.
pub struct Group<'p> {
    pub failover: Failover<'p>,
    /// Exactly one outside a cluster.
    pub shards: Vec<Shard<'p>>,
    /// What could not be found out, for the report.
    pub unknowns: Vec<String>,
    /// Nothing is unknown, except perhaps zones.
    pub are_hosts_checked: bool,
}

/// What authorizes a failover.
pub enum Failover<'p> {
    Cluster,
    /// `fewest_known` is the size of the group for the Sentinel that knows the fewest others.
    Sentinels {
        name: &'p str,
        sentinels: Vec<Sentinel<'p>>,
        fewest_known: usize,
    },
    /// Sentinels are connected to the primary, but none could be read.
    Unknown,
    Manual,
}

pub struct Sentinel<'p> {
    pub member: Member<'p>,
    pub quorum: usize,
    /// It can neither ask another Sentinel for a vote nor be asked.
    pub is_locked_out: bool,
}

pub struct Shard<'p> {
    pub primary: Member<'p>,
    pub replicas: Vec<Replica<'p>>,
    /// Those of `durability replicated`, if they are known.
    pub witnesses: Vec<Member<'p>>,
}

pub struct Replica<'p> {
    pub member: Member<'p>,
    pub obstacle: Option<Obstacle>,
    /// Empty if it is configured never to be promoted.
    pub differences: Vec<Difference>,
}

#[derive(Clone)]
pub struct Member<'p> {
    pub address: Address,
    /// Of a cluster node or a Sentinel; empty if it is unknown.
    pub id: &'p str,
    /// `None` if it could not be read.
    pub server: Option<&'p Server>,
    /// As the other members see it: this tool may be unable to reach a server that works.
    pub is_down: bool,
    pub host: String,
    /// Empty if it is unknown, or if the group has only one.
    pub zone: String,
}

impl Member<'_> {
    pub fn place(&self) -> Place<'_> {
        Place { host: &self.host, zone: &self.zone }
    }

    pub fn is_in(&self, domain: Domain<'_>) -> bool {
        domain.contains(self.place())
    }

    pub fn survives(&self, domain: Domain<'_>) -> bool {
        !self.is_down && !self.is_in(domain)
    }

    /// The copies, including its own, without which it refuses writes as a primary.
    pub fn min_copies(&self) -> usize {
        let Some(Server { info, config, .. }) = self.server else { return 0 };
        let durable = info.number("durability_min_copies").max(config.number("durability-min-copies"));
        let durable = if durability::is_on(info) { durable } else { 0 };
        let replicas = if config.is("min-replicas-max-lag", "0") { 0 } else { config.number("min-replicas-to-write") };
        durable.max(replicas.saturating_add(1)) as usize
    }

    pub fn name(&self) -> String {
        shown(&self.address.to_string())
    }
}

impl<'p> Shard<'p> {
    /// The primary, and the replicas that receive its writes.
    pub fn copies(&self) -> impl Iterator<Item = &Member<'p>> {
        let replicas = self.replicas.iter().filter(|replica| !replica.member.is_down);
        let replicas = replicas.filter(|replica| replica.obstacle != Some(Obstacle::NotInSync));
        [&self.primary].into_iter().chain(replicas.map(|replica| &replica.member))
    }
}

impl<'p> Group<'p> {
    pub fn all(picture: &'p Picture) -> Vec<Group<'p>> {
        let finder = Finder::new(picture);
        let is_primary = |server: &&Server| match server.kind() {
            Some(_) if server.is_member() => server.leads_group(),
            Some(_) if crate::group::is_removed(&server.info) => false,
            Some(kind) => kind == Kind::Primary && !server.is_in_cluster(),
            None => picture.monitors(server).next().is_some(),
        };
        let groups = picture.servers.iter().filter(is_primary).map(|primary| match primary.is_member() {
            true => finder.listed_group(primary),
            false => finder.replication_group(primary),
        });
        finder.cluster().into_iter().chain(groups).collect()
    }

    /// Whether its servers are the members of a `group` line, which are their own Sentinels.
    pub fn has_members(&self) -> bool {
        self.shards.iter().any(|shard| shard.primary.server.is_some_and(Server::is_member))
    }

    pub fn members(&self) -> impl Iterator<Item = &Member<'p>> {
        let sentinels = if let Failover::Sentinels { sentinels, .. } = &self.failover { &sentinels[..] } else { &[] };
        let replicas = self.shards.iter().flat_map(|shard| &shard.replicas).map(|replica| &replica.member);
        self.shards.iter().map(|shard| &shard.primary).chain(replicas).chain(sentinels.iter().map(|it| &it.member))
    }

    fn new(failover: Failover<'p>, shards: Vec<Shard<'p>>, has_zones: bool) -> Group<'p> {
        let mut group = Group { failover, shards, unknowns: Vec::new(), are_hosts_checked: false };
        let primaries = |condition: fn(&Shard<'_>) -> bool| {
            group.shards.iter().filter(|shard| condition(shard)).map(|shard| shard.primary.name()).collect()
        };
        let is_comparable = |member: &Member<'_>| member.server.is_some_and(takeover::is_comparable);
        let uncompared = group.shards.iter().flat_map(|shard| {
            let candidates = shard.replicas.iter().filter(|it| it.obstacle.is_none() && !shard.primary.is_down);
            candidates.filter(|it| !is_comparable(&shard.primary) || !is_comparable(&it.member))
        });
        let zoneless = group.members().filter(|member| has_zones && member.zone.is_empty() && !member.is_down);
        let unknowns: [(&str, Vec<String>); 5] = [
            (
                "where the Sentinels of these primaries run, because none could be read",
                if let Failover::Unknown = group.failover { primaries(|_| true) } else { Vec::new() },
            ),
            ("the loss of a host or zone, while these primaries are down", primaries(|shard| shard.primary.is_down)),
            (
                "whether these replicas have the users and settings of their primary",
                uncompared.map(|replica| replica.member.name()).collect(),
            ),
            (
                "where the witnesses of these primaries run",
                primaries(|shard| {
                    let seats = shard.primary.server.map_or(0, |it| it.info.number("durability_witnesses"));
                    seats > 0 && shard.witnesses.is_empty()
                }),
            ),
            ("the loss of a zone, because these have no known availability-zone", zoneless.map(Member::name).collect()),
        ];
        let [of_hosts @ .., _zones] = &unknowns;
        group.are_hosts_checked = of_hosts.iter().all(|(_, names)| names.is_empty());
        let unknowns = unknowns.into_iter().filter(|(_, names)| !names.is_empty());
        group.unknowns = unknowns.map(|(what, names)| format!("{what}: {}", listed(&names))).collect();
        group
    }
}

struct Finder<'p> {
    picture: &'p Picture,
    hosts: Hosts,
    refusals: Vec<Refusal<'p>>,
    /// Empty unless there are several, or some servers have one and others do not.
    zones: BTreeSet<&'p str>,
}

impl<'p> Finder<'p> {
    fn new(picture: &'p Picture) -> Finder<'p> {
        let of_sentinels = picture.sentinels().map(|server| server.info.zone()).filter(|zone| !zone.is_empty());
        let zones: BTreeSet<&str> = picture.data().map(|server| server.info.zone()).chain(of_sentinels).collect();
        let zones = if zones.len() > 1 { zones } else { BTreeSet::new() };
        Finder { picture, hosts: Hosts::new(&picture.servers), refusals: logins::refusals(picture), zones }
    }

    fn is_refused(&self, source: &Address, link: Link, target: &Address) -> bool {
        let is_between = |it: &&Refusal<'_>| it.source.address == *source && it.target.address == *target;
        self.refusals.iter().filter(is_between).any(|it| it.login.link == link)
    }

    fn member(&self, address: &Address, id: &'p str, is_down: bool) -> Member<'p> {
        let found = self.picture.find(address);
        let address = found.map_or(address, |server| &server.address).clone();
        let (server, host) = (found.filter(|server| !server.info.is_empty()), self.hosts.of(&address).to_owned());
        // A process without a zone is in that of its host.
        let zone = server.map(|server| server.info.zone()).filter(|zone| !zone.is_empty()).or_else(|| {
            let neighbours = self.picture.servers.iter().filter(|other| self.hosts.of(&other.address) == host);
            let zones: BTreeSet<&str> = neighbours.map(|it| it.info.zone()).filter(|zone| !zone.is_empty()).collect();
            zones.first().copied().filter(|_| zones.len() == 1)
        });
        let zone = zone.filter(|_| !self.zones.is_empty()).unwrap_or_default().to_owned();
        Member { address, id, server, is_down, host, zone }
    }

    fn cluster(&self) -> Option<Group<'p>> {
        let nodes = &self.picture.data().find(|server| !server.nodes.is_empty())?.nodes;
        let suspected = BTreeSet::from_iter(self.picture.suspected_nodes().into_iter().map(|node| &node.id));
        let by_id: BTreeMap<_, _> =
            self.picture.data().filter_map(|it| Some((&it.myself()?.id, &it.address))).collect();
        let member = |node: &'p Node| {
            let announced = Address::tcp(&node.host, node.port);
            let tried = || self.picture.find(&announced).map_or(&announced, |it| &it.address);
            let address = by_id.get(&node.id).copied().unwrap_or_else(tried);
            let is_down = suspected.contains(&node.id) || !node.connected && self.is_silent(address);
            self.member(address, node.id.as_str(), is_down)
        };
        let members: Vec<Member<'p>> = nodes.iter().map(member).collect();
        let all = || nodes.iter().zip(&members);
        let shard = |(primary, member): (&Node, &Member<'p>)| {
            let replicas = all().filter(|(node, _)| node.primary.as_ref() == Some(&primary.id));
            let replicas = replicas
                .map(|(node, member)| (member.clone(), node.has_flag("nofailover").then_some(Obstacle::NoFailover)));
            shard(member.clone(), replicas, &members)
        };
        let mut shards: Vec<_> =
            all().filter(|(node, _)| !node.is_replica() && !node.slots.is_empty()).map(shard).collect();
        // The order of `CLUSTER NODES` differs between nodes, and the suggested failovers should not.
        shards.sort_by_key(|shard| shard.primary.id);
        Some(Group::new(Failover::Cluster, shards, !self.zones.is_empty()))
    }

    /// Each listed member is a copy, a voter and a witness.
    fn listed_group(&self, primary: &'p Server) -> Group<'p> {
        let member = |address: Address| {
            let is_connected = primary.info.replicas().any(|link| link.address == address);
            self.member(&address, "", self.is_silent(&address) && !is_connected)
        };
        let own = primary.listed_address();
        let others = crate::group::list(&primary.info).filter(|address| Some(address) != own.as_ref());
        let members: Vec<Member<'p>> = [primary.address.clone()].into_iter().chain(others).map(member).collect();
        let quorum = members.len() / 2 + 1;
        let sentinels =
            members.iter().map(|it| Sentinel { member: it.clone(), quorum, is_locked_out: false }).collect();
        let failover =
            Failover::Sentinels { name: primary.info.text("group_name"), sentinels, fewest_known: members.len() };
        let exclusion =
            |it: &Member<'_>| it.server.is_some_and(Server::has_priority_zero).then_some(Obstacle::PriorityZero);
        let replicas = members[1..].iter().map(|member| (member.clone(), exclusion(member)));
        let shard = Shard { witnesses: members.clone(), ..shard(members[0].clone(), replicas, &[]) };
        Group::new(failover, vec![shard], !self.zones.is_empty())
    }

    fn replication_group(&self, primary: &'p Server) -> Group<'p> {
        let monitors: Vec<_> = self.picture.monitors(primary).collect();
        let known = |entry: &discovery::Fields| entry.number("num-other-sentinels").saturating_add(1) as usize;
        let best = monitors.iter().max_by_key(|(_, entry)| known(entry));
        let seen_by = |sentinel: &'p Server, name: &'p str, flag: &'static str| {
            sentinel.instances.iter().filter(move |(group, it)| group == name && it.has_flag(flag)).map(|(_, it)| it)
        };
        let is_down =
            |it: &Instance| it.has_flag("s_down") || it.has_flag("disconnected") && self.is_silent(&it.address);

        let listed = best.into_iter().flat_map(|(sentinel, entry)| seen_by(sentinel, entry.text("name"), "slave"));
        let mut replicas: Vec<Member<'p>> = listed.map(|it| self.member(&it.address, "", is_down(it))).collect();
        let connected = primary.info.replicas().map(|link| link.address).filter(|it| self.picture.find(it).is_some());
        for address in self.picture.replicas_of(primary).map(|replica| replica.address.clone()).chain(connected) {
            let member = self.member(&address, "", false);
            if replicas.iter().all(|known| known.address != member.address) {
                replicas.push(member);
            }
        }

        let mut voters = Vec::new();
        let failover = best.map_or(
            if hello::expected(primary) > 0 { Failover::Unknown } else { Failover::Manual },
            |&(first, entry)| {
                let name = entry.text("name");
                // A Sentinel's ID is in the lists of the others.
                let mut others =
                    monitors.iter().flat_map(|(sentinel, entry)| seen_by(sentinel, entry.text("name"), "sentinel"));
                let own = others.find(|other| first.addresses().any(|address| *address == other.address));
                voters.push(self.member(&first.address, own.map_or("", |it| it.fields.text("runid")), false));
                let others = seen_by(first, name, "sentinel");
                voters.extend(others.map(|it| self.member(&it.address, it.fields.text("runid"), is_down(it))));
                let sentinel = |member: &Member<'p>| {
                    let own = monitors.iter().find(|(sentinel, _)| sentinel.address == member.address);
                    let is_cut_off = |other: &Member<'p>| {
                        let (one, other) = (&member.address, &other.address);
                        self.is_refused(one, Link::Sentinels, other) && self.is_refused(other, Link::Sentinels, one)
                    };
                    let mut others = voters.iter().filter(|other| other.address != member.address).peekable();
                    Sentinel {
                        is_locked_out: others.peek().is_some() && others.all(is_cut_off),
                        member: member.clone(),
                        quorum: own.map_or(entry, |(_, own)| own).number("quorum") as usize,
                    }
                };
                let fewest_known = monitors.iter().map(|(_, entry)| known(entry)).min().unwrap_or(0);
                Failover::Sentinels { name, sentinels: voters.iter().map(sentinel).collect(), fewest_known }
            },
        );

        let needs_all = best.is_some() && monitors.iter().all(|(it, _)| it.info.get("rubellite_version").is_none());
        let exclusion = |member: &Member<'_>| {
            let server = member.server?;
            let is_excluded = !matches!(failover, Failover::Manual) && server.has_priority_zero();
            let refuses = |(it, _): &(&Server, _)| self.is_refused(&it.address, Link::Servers, &server.address);
            let refuses_all = best.is_some() && monitors.iter().all(refuses);
            let obstacle =
                is_excluded.then_some(Obstacle::PriorityZero).or_else(|| takeover::by_acl(server, needs_all));
            obstacle.or(refuses_all.then_some(Obstacle::RefusesSentinels))
        };
        let replicas = replicas.iter().map(|member| (member.clone(), exclusion(member)));
        let is_suspected = |(_, entry): &(_, &discovery::Fields)| entry.text("flags").contains("s_down");
        let is_down = self.is_silent(&primary.address) || monitors.iter().any(is_suspected);
        let shard = shard(self.member(&primary.address, "", is_down), replicas, &voters);
        Group::new(failover, vec![shard], !self.zones.is_empty())
    }

    fn is_silent(&self, address: &Address) -> bool {
        let failure = self.picture.find(address).filter(|server| server.info.is_empty()).and_then(Server::failure);
        failure.is_some_and(|failure| failure.is_down())
    }
}

/// Each replica comes with the setting that excludes it from failovers, if any.
fn shard<'p>(
    primary: Member<'p>,
    replicas: impl Iterator<Item = (Member<'p>, Option<Obstacle>)>,
    possible_witnesses: &[Member<'p>],
) -> Shard<'p> {
    let replica = |(member, exclusion): (Member<'p>, Option<Obstacle>)| {
        let pair = primary.server.zip(member.server);
        let is_never_promoted = matches!(exclusion, Some(Obstacle::PriorityZero | Obstacle::NoFailover));
        let differences = pair.filter(|_| !is_never_promoted).map(|(primary, it)| compare::differences(primary, it));
        let obstacle = member.is_down.then_some(Obstacle::Down).or(exclusion);
        let obstacle = obstacle.or_else(|| pair.and_then(|(primary, replica)| takeover::obstacle(primary, replica)));
        Replica { member, obstacle, differences: differences.unwrap_or_default() }
    };
    let mut replicas: Vec<Replica<'p>> = replicas.map(replica).collect();
    replicas.sort_by(|one, other| one.member.address.cmp(&other.member.address));
    // A Sentinel's name as a witness begins with its ID.
    let witness = |(name, is_up): &(String, bool)| {
        let known = possible_witnesses.iter().find(|member| !member.id.is_empty() && name.starts_with(member.id));
        let member = known.or((!is_up).then_some(&primary))?;
        Some(Member { is_down: !is_up, ..member.clone() })
    };
    let witnesses = primary.server.and_then(|server| server.witnesses.iter().map(witness).collect());
    Shard { witnesses: witnesses.unwrap_or_default(), primary, replicas }
}
