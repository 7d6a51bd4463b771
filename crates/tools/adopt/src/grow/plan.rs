//! The checks before growing, and the choice of nodes.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, TcpListener};

use client::Address;
use cluster_admin::NodeId;
use cluster_admin::capacity::{FULL, Memory};
use cluster_admin::create::Layout;
use config::Config;
use discovery::Fields;
use inspect::access::Access;
use inspect::compare::{Difference, Drift, differences};
use inspect::picture::{Server, order};
use inspect::text::{bytes, shown_bytes};
use operate::Error as Common;
use operate::cluster::admin::Admin;
use operate::cluster::sizes;
use operate::cluster::traffic::Sample;
use operate::config_file;
use operate::finding::{Finding, Weight};
use operate::link::Link;
use operate::renames;
use operate::settings::{self, Settings};
use proxy::dry_run::DryRun;

use super::{CROSS_SLOT, EXTERNAL, INHERITED, OLD_REPLICAS, PROXY, SHARDS, nodes, spread};
use crate::cluster::members::digits;
use crate::deployment::{Deployment, Kind};
use crate::error::{Error, Result};
use crate::options::{Growth, Request};
use crate::pair::{self, Pair};
use crate::place::members;
use crate::record::Record;
use crate::{guard, mirror};

/// Settings of one server that cannot be copied to the nodes of a cluster, each with the remedy.
const NOT_CARRIED: [(&str, &str); 5] = [
    ("durability", "set it to async, and turn it on in the cluster afterwards"),
    (
        "min-replicas-to-write",
        "a new shard has no replica at first: set it to 0, and set it on the nodes after `finish`",
    ),
    ("site-name", "a site is not sharded"),
    ("archive-url", "clear it, and set up the cluster's archive afterwards"),
    (
        "tls-auth-clients-user",
        "a certificate selects no user through the proxy: let the clients send AUTH, and set it to off",
    ),
];

pub fn plan(deployment: &Deployment, request: &Request, findings: &mut Vec<Finding>) -> Result<Record> {
    let (growth, access, server) = (&request.growth, &request.access, &deployment.picture.servers[0]);
    if deployment.kind == Kind::Cluster || !server.holds_data() && !server.is_sentinel() {
        return Err(Error::AlreadySharded);
    } else if deployment.kind == Kind::Sentinels {
        return Err(Error::UnderSentinel);
    } else if server.is_replica() {
        return Err(Error::NotThePrimary(server.address.clone()));
    }
    let (old, mut link) = (server.address.clone(), Link::open(access, &server.address)?);
    findings.extend(members::of_server(server));
    findings.extend(source(server, &mut link)?);
    // A server in another network namespace may be a visible process, but its address cannot be taken.
    let is_elsewhere = !server.is_here() || TcpListener::bind((order(&old).0, 0)).is_err();
    let settings = settings::translate(&settings::ask(&mut link, !is_elsewhere)?);
    let dry_run = DryRun::new(settings.registry()).map_err(Common::ProxyRefuses)?;
    let sample = Sample::take(link, dry_run, server, &growth.traffic, findings)?;
    let mut link = Link::open(access, &old)?;
    let mut databases = sample.databases;
    databases.extend(server.info.numbered("db").filter_map(|(number, _)| number.parse::<u32>().ok()));
    let others: Vec<String> = databases.range(1..).map(u32::to_string).collect();
    if !others.is_empty() {
        findings.push(Finding::ok(format!("handled by the proxy: databases other than 0 ({})", others.join(", "))));
    }
    let sizes = sizes::estimate(&mut link, server, growth.shards, findings)?;

    // The address of this host, as the old server sees it.
    let own = Fields::of_words(link.ask(&["CLIENT", "INFO"])?.as_str().unwrap_or_default(), ' ');
    let own = own.text("addr").parse::<SocketAddr>().map_err(|_| link.bad_reply("CLIENT INFO"))?.ip().to_canonical();
    let count = growth.shards * (growth.replicas + 1);
    let mut pairs =
        pair::assign(vec![old.clone(); if growth.nodes.is_empty() { count + 1 } else { 1 }], request.base_port)?;
    let spare_port = pairs.pop().map_or(request.base_port, |pair| pair.port);
    if !growth.nodes.is_empty() {
        let needs = Needs { sizes, databases: databases.last().map_or(1, |last| last + 1), server, settings };
        let pair = |(number, (host, port))| Pair { number, old: old.clone(), host: Some(host), port };
        pairs = (1..).zip(external(access, growth, &needs, findings)?.iter().map(order)).map(pair).collect();
    } else if is_elsewhere {
        pairs.iter_mut().for_each(|pair| pair.host = Some(own.to_string()));
    }
    if growth.nodes.is_empty() {
        findings.extend(open_ports(server, own, is_elsewhere));
    }

    let mut record = Record::plan(Kind::Grow, &pairs);
    record.set_note(SHARDS, &growth.shards.to_string())?;
    record.set_note(CROSS_SLOT, if growth.traffic.splits { "split" } else { "refuse" })?;
    record.set_note("last-port", &(spare_port - 1).to_string())?;
    record.set_note("old-1", server.info.text("config_file"))?;
    let inherited: Vec<&str> = spread::examine(access, &old).findings.iter().map(|it| it.check.name).collect();
    record.set_note(INHERITED, &inherited.join(" "))?;
    if !growth.nodes.is_empty() {
        record.set_note(EXTERNAL, "yes")?;
    }
    if is_elsewhere {
        let proxy = Address::tcp(own.to_string(), spare_port);
        findings.push(elsewhere(server, own, &proxy, access));
        record.set_note(PROXY, &proxy.to_string())?;
        record.set_note("doors-1", "")?;
    }
    let replicas = deployment.picture.replicas_of(server).map(|replica| replica.address.to_string());
    let replicas = replicas.collect::<Vec<_>>().join(" ");
    if !replicas.is_empty() {
        findings.push(Finding::warning(
            format!("the replicas of {old} do not join the cluster: {replicas}"),
            "they follow the old server, so their data stop changing at `finish`",
            "point their readers at the proxy before then; --replicas gives the shards replicas of their own",
        ));
        record.set_note(OLD_REPLICAS, &replicas)?;
    }
    Ok(record)
}

/// What keeps the old server from being replicated into a cluster.
fn source(server: &Server, link: &mut Link) -> Result<Vec<Finding>> {
    let mut findings = Vec::new();
    // A server that cannot be asked, such as Redis 6.2, fails in the sync instead, which does not change it either.
    let user = link.try_ask(&["ACL", "WHOAMI"])?;
    let user = server.config.get("masteruser").filter(|it| !it.is_empty()).or(user.as_str()).unwrap_or("default");
    let reply = link.try_ask(&["ACL", "DRYRUN", user, "PSYNC", "?", "-1"])?;
    if let Some(reason) = reply.as_str().filter(|reason| reply.as_error().is_none() && *reason != "OK") {
        findings.push(Finding::blocker(
            format!("{} refuses PSYNC", server.address),
            reason,
            "connect as a user with all permissions (--user), or stop the writers and use `rubellite cli --cluster import`",
        ));
    }
    for (name, remedy) in NOT_CARRIED {
        if server.config.get(name).is_some_and(|value| !["", "0", "off", "async"].contains(&value)) {
            findings.push(Finding::blocker(format!("{name} is set"), "it cannot be carried over to a cluster", remedy));
        }
    }
    if !server.config.is("appendonly", "yes") {
        findings.push(Finding::warning(
            "the nodes get appendonly yes, which the old server does not have",
            "without it, a node that crashes would lose writes",
            "to run without it, turn it off on each node after `finish`",
        ));
    }
    Ok(findings)
}

/// The proxy runs on this host, so it cannot take the address of a server on another.
fn elsewhere(server: &Server, own: IpAddr, proxy: &Address, access: &Access) -> Finding {
    let (old, what) = (&server.address, format!("{} runs on another host, or in a container", server.address));
    let remedy = "run adopt on the old server's host";
    if TcpListener::bind((own, 0)).is_err() {
        return Finding::blocker(
            what,
            format!("it sees this host as {own}, which is not an address of this host"),
            remedy,
        );
    }
    let certificate = std::path::Path::new(server.config.text("dir")).join(server.config.text("tls-cert-file"));
    if access.server.is_secure() && !certificate.is_file() {
        let remedy = format!("put certificates for this host at the same paths, or {remedy}");
        return Finding::blocker(
            what,
            format!("its TLS files, such as {}, are not here", certificate.display()),
            remedy,
        );
    }
    Finding::warning(
        format!("{what}: from the switchover on, clients must connect to {proxy}"),
        format!("{old} becomes a read-only replica"),
        format!("to keep the address, {remedy}"),
    )
}

/// The nodes on this host listen where the old server does.
fn open_ports(server: &Server, own: IpAddr, is_elsewhere: bool) -> Option<Finding> {
    let bind = if is_elsewhere { own.to_string() } else { server.config.text("bind").to_owned() };
    let is_local = |word: &str| word.trim_start_matches('-').parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    let redirects =
        format!("a client of a node is redirected to {own}; name the server by another address to change that");
    (!bind.split(' ').all(is_local)).then(|| {
        Finding::warning(
            format!("each node opens a client port, and a cluster bus port 10000 higher, on these addresses: {bind}"),
            "the bus has no password, so a host that reaches it can join the cluster; block both kinds in the firewall",
            if own.is_loopback() { redirects } else { String::new() },
        )
    })
}

/// How a node of `--nodes` differs from the old server, other than by lacking what it will get.
fn conflicts(link: &mut Link, node: &Server, needs: &Needs<'_>) -> Result<Vec<Finding>> {
    let (found, address, default) = (differences(needs.server, node), &node.address, Config::default());
    let effect = |difference: &Difference| match difference {
        Difference::User { name, drift: Drift::Revoked, .. } => Some(format!("loses its user {name}")),
        Difference::Setting { directive, actual, .. } => {
            let is_own = actual.as_bytes() != directive.show(&default) && !mirror::is_of_new_node(directive);
            let wanted = needs.settings.value(directive).filter(|_| is_own)?;
            let show = |value: &[u8]| {
                if directive.flags.sensitive { "(hidden)".to_owned() } else { config_file::quoted(value) }
            };
            let (name, theirs, own) = (directive.name, show(wanted), show(actual.as_bytes()));
            Some(match directive.flags.immutable {
                false => format!("gets {name} {theirs} in place of its own {own}"),
                true => format!("keeps {name} {own} in place of {theirs}, because only a restart can change it"),
            })
        }
        _ => None,
    };
    let why = "the application must find the old server's users, settings and commands on every node";
    let warning = |effect| Finding::warning(format!("{address} {effect}"), why, "");
    let mut findings: Vec<Finding> = found.iter().filter_map(effect).map(warning).collect();

    let mut renamed: BTreeSet<String> = renames::renamed_differently(&found).into_iter().collect();
    for (original, name) in needs.settings.registry().renames() {
        if !renames::missing(link, &[&String::from_utf8_lossy(&name)])?.is_empty() {
            renamed.insert(shown_bytes(&original).to_uppercase());
        }
    }
    findings.extend(renamed.into_iter().map(|name| {
        let remedy = "restart it with the old server's rename-command lines";
        Finding::blocker(format!("{address} does not rename or disable {name} as the old server does"), why, remedy)
    }));
    Ok(findings)
}

/// What the nodes must be able to hold.
struct Needs<'a> {
    /// The bytes of each shard.
    sizes: Vec<u64>,
    databases: u32,
    server: &'a Server,
    settings: Settings,
}

/// Checks the nodes of `--nodes`, and orders them as the record does, by the layout of `--cluster create`.
fn external(access: &Access, growth: &Growth, needs: &Needs<'_>, findings: &mut Vec<Finding>) -> Result<Vec<Address>> {
    let picture = Admin::connect(access, &growth.nodes)?.picture;
    if picture.nodes.iter().map(|node| &node.id).collect::<BTreeSet<&NodeId>>().len() < growth.nodes.len() {
        return Err(Common::Usage("--nodes names a node twice".to_owned()).into());
    }
    let layout = Layout::of(&picture, growth.replicas);
    let primaries: Vec<usize> = layout.primaries.iter().map(|primary| primary.0).collect();
    let replica = |primary: usize, nth: usize| {
        layout.replicas.iter().filter(|(_, of)| **of == primary).nth(nth).map(|(at, _)| *at)
    };
    let replicas = (0..growth.replicas).flat_map(|nth| primaries.iter().filter_map(move |of| replica(*of, nth)));
    let ordered: Vec<Address> = primaries.iter().copied().chain(replicas).map(|at| growth.nodes[at].clone()).collect();

    let is_loopback = |address: &Address| digits(&order(address).0).map(|ip| ip.is_loopback());
    for (at, address) in ordered.iter().enumerate() {
        let mut link = Link::open(access, address)?;
        if let Err(error) = nodes::check_empty(&mut link) {
            findings.push(Finding::blocker(error.to_string(), "", ""));
            continue;
        }
        if link.info()?.text("config_file").is_empty() && link.setting("appendonly")?.as_deref() != Some("yes") {
            // A server without persistence is no safer.
            let config = &needs.server.config;
            let persists = config.is("appendonly", "yes") || !config.text("save").is_empty();
            findings.push(Finding {
                weight: if persists { Weight::Blocker } else { Weight::Warning },
                what: format!("{address} has neither a configuration file nor appendonly yes"),
                why: "after a crash it would start without its data, and empty its replicas, such as the old server"
                    .to_owned(),
                remedy: "restart it with a configuration file, or with --appendonly yes".to_owned(),
            });
        }
        findings.extend(conflicts(&mut link, &settings::read(access, address)?, needs)?);
        if link.setting("durability")?.as_deref() == Some("replicated") {
            findings.push(Finding::blocker(
                format!("{address} has durability replicated"),
                "until `finish` the first node is alone, and would refuse reads and writes",
                "set it to async, and turn it on in the cluster after `finish`",
            ));
        }
        let mut block =
            |what: String, remedy: &str| findings.push(Finding::blocker(format!("{address} {what}"), "", remedy));
        // This changes nothing on a primary.
        if link.ask(&nodes::replicate("NO", "ONE")).is_err() || link.setting(guard::DIRECTIVE)?.is_none() {
            block("cannot safely replicate a standalone server".to_owned(), "run this version of Rubellite on it");
        }
        if link.setting("cluster-databases")?.and_then(|count| count.parse::<u32>().ok()).unwrap_or(1) < needs.databases
        {
            block(
                "has too few databases".to_owned(),
                &format!("restart it with cluster-databases {}", needs.databases),
            );
        }
        if is_loopback(&needs.server.address)? && !is_loopback(address)? {
            block(
                format!("cannot reach {}", needs.server.address),
                "name the old server by an address that the nodes can reach",
            );
        }
        // The first shard holds everything until `finish`.
        let size = if at % growth.shards == 0 { needs.sizes.iter().sum() } else { needs.sizes[at % growth.shards] };
        let (source, mut target) = (Memory::of(&needs.server.info), Memory::of(&link.info()?));
        // The node will get the old server's settings.
        target.compresses = source.compresses && link.setting("value-compression")?.is_some();
        if let Err(full) = target.admit(&NodeId::new(""), source.size_on(target, size), FULL) {
            let (needed, limit) = (bytes(full.needed as i64), bytes(full.limit as i64));
            block(format!("would hold {needed}, more than {FULL}% of its maxmemory of {limit}"), "raise its maxmemory");
        }
    }
    Ok(ordered)
}
