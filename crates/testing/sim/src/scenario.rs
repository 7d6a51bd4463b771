//! Scenarios: what is run, in some ten lines.
//!
//! ```text
//!   replicas   1..5          a number, or a range from which every seed draws
//!   members    3             the servers are a `group` of so many; with `calm-ms 0` faults hit its founding
//!   spares     2             so many more hosts can be added to it
//!   shards     3..4          the servers are a cluster of so many primaries, each with its replicas
//!   layouts    3             `rubellite cluster` forms it and applies so many further layouts, which use the spares
//!   zones      3             the processes share the hosts of so many zones, two in each
//!   groups     8             the Sentinels monitor so many groups
//!   tags       12            clients of a cluster have their keys in so many slots
//!   chore      reshard 6     what the operator of a cluster does, and how often in proportion: reshard, migrate, failover, force
//!   rest-ms    600           how long it rests in between
//!   site       cluster 2 1   one line for each active-active site: single, sentinel, or a cluster's shards and replicas
//!   archive    yes           the servers share an archive, and the run draws its own faults
//!   clients    1..3
//!   proxy-clients 2          so many more clients use a proxy in front of the cluster or the Sentinels
//!   administrators 2         so many more clients add and remove users; it needs `shared-config yes`
//!   second-deployment yes    another primary, replica and Sentinels with the same group name take over reused addresses
//!   choices    lose-nothing  failovers are planned: whatever was answered is there behind each
//!   deletes    final         of single sites: what one has deleted, or has seen expire, never returns there
//!   sessions   yes           single sites also get keys and fields with a TTL; one that a site extends must stay
//!   documents  only          the random commands of the sites are on JSON documents
//!   max-backlog 3000         bytes of unsettled changes that an idle site keeps during a last outage
//!   history    linearizable  for `durability replicated`: clients append and read, and nothing excuses a lost write
//!   owners     one           in such a cluster: after every event at most one node serves a slot, and it has every acknowledged write
//!   history    complete      the faults give no cause to lose a write, so the final primaries must have every acknowledged one
//!   operator   patient       without Sentinels: waits for a primary that is gone, and nothing may be lost
//!   compressed often         two seeds of three have `repl-compression`
//!   calm-ms    300           how long nothing happens at first
//!   run-ms     6000          when faults are over
//!   heal-ms    20000         how long the survivors may take to agree
//!   load-ms    20..30000    each run draws how long a load, a snapshot and a full sync take
//!   resume-ms  40000         under Sentinel: a primary accepts writes within so long after the faults; `heal-ms` by default
//!   outage-ms  10000         with a linearizable history: a healthy majority with the data acknowledges a write within so long
//!   crash-outage-ms 2000     the same if the only fault is one crash
//!   faults     one-at-a-time   a fault is skipped unless the deployment has recovered from the last
//!   faults     often-few     odd seeds keep a quarter of the faults and each sickness, so that a majority is mostly healthy
//!   max-outages full-sync 10%  of the runs may exceed `outage-ms` with this excuse; none by default
//!   min-writes 100           acknowledged writes per run, on average; 1 by default
//!   max-excused 10%          of those writes may be lost with an excuse; none by default
//!   max-stopped 5%           of the runs may stop before the final checks; none by default, and at most 20%
//!   server     repl-timeout 6      a value or range for most runs; the others have the default, or a value in between
//!   sentinel   failover-timeout 3000
//!   subject    server appendonly yes   what the scenario is about, so every run has it
//!   fault      crash 0..4    so many of this kind, at moments that the seed draws
//! ```

use std::fmt;

use crate::availability::excuse::Excuse;
use crate::directive::{Override, Owner};
use crate::fault::Name;
use crate::process::operator::Chores;
use crate::progress::Limits;
use crate::random::Span;

/// The topology of one active-active site.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SiteShape {
    /// One server.
    Single,
    /// A primary, a replica and three Sentinels.
    Sentinel,
    /// So many shards, each with so many replicas.
    Cluster(usize, usize),
}

impl SiteShape {
    fn parse(text: &str) -> Option<Self> {
        Some(match text.split_whitespace().collect::<Vec<_>>()[..] {
            ["single"] => SiteShape::Single,
            ["sentinel"] => SiteShape::Sentinel,
            ["cluster", shards, replicas] => SiteShape::Cluster(shards.parse().ok()?, replicas.parse().ok()?),
            _ => return None,
        })
    }

    /// How many servers it has.
    pub fn servers(self) -> usize {
        match self {
            SiteShape::Single => 1,
            SiteShape::Sentinel => 2,
            SiteShape::Cluster(shards, replicas) => shards * (1 + replicas),
        }
    }
}

/// See the head of this file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Scenario {
    /// How it is called: the file's name.
    pub name: String,
    /// Primaries of a cluster; none: the servers are no cluster.
    pub shards: Span,
    /// Members of a `group`; none: the servers are no group.
    pub members: Span,
    /// Hosts that can be added to it.
    pub spares: usize,
    /// How often the layout of a cluster changes.
    pub layouts: usize,
    /// Availability zones, for the faults `host` and `zone`.
    pub zones: usize,
    /// Groups that the Sentinels monitor. Clients use the first.
    pub groups: usize,
    /// Active-active sites. With any, they are the whole deployment.
    pub sites: Vec<SiteShape>,
    /// Whether the run is about an archive.
    pub archive: bool,
    /// What the operator of a cluster does.
    pub chores: Chores,
    /// How long the operator rests between two chores, on average, in ms.
    pub rest_ms: u64,
    /// In how many slots of a cluster clients have their keys.
    pub tags: u64,
    /// Replicas of the one primary, or of each.
    pub replicas: Span,
    /// Sentinels that watch it; without them an operator who sees everything chooses primaries.
    pub sentinels: Span,
    /// The operator waits for a primary that is gone instead of choosing another, and nothing may be lost at all.
    pub patient: bool,
    /// No choice of a primary may lose anything that was answered, whether replicas were waited for or not.
    pub nothing_lost: bool,
    /// No deleted or expired data may return at a site.
    pub deletes_are_final: bool,
    /// Whether the sites have clients that create and extend sessions.
    pub has_sessions: bool,
    /// Whether they have clients that overwrite and delete tokens.
    pub has_tokens: bool,
    /// Whether their random commands are all on JSON documents.
    pub has_only_documents: bool,
    /// The most bytes in the backlog of an idle site whose peer is away.
    pub max_backlog: Option<usize>,
    /// The history of the clients must be linearizable.
    pub linearizable: bool,
    /// Whether the nodes that serve each slot are checked after every event.
    pub has_one_owner: bool,
    /// No acknowledged write may be missing at the end.
    pub keeps_all_writes: bool,
    /// A rule of the durability protocol that the servers run without.
    pub weakened: Option<roster::weaken::Rule>,
    /// Whether a second deployment under Sentinel runs in the same network.
    pub second_deployment: bool,
    /// Clients that write.
    pub clients: Span,
    /// Clients that use the proxy. Without them there is no proxy.
    pub proxy_clients: usize,
    /// Clients that change the shared users.
    pub administrators: usize,
    /// How long a client thinks between two writes, on average, in ms.
    pub think_ms: Span,
    /// Of a thousand reads from its primary, a durable replica applies so many late.
    pub slow_apply: u64,
    /// Whether most runs have `repl-compression`.
    pub has_compressed_runs: bool,
    /// How long nothing happens at first.
    pub calm_ms: u64,
    /// When faults are over.
    pub run_ms: u64,
    /// How long the survivors may take to agree.
    pub heal_ms: u64,
    /// Under Sentinel: how long after the faults a primary must accept writes.
    pub resume_ms: Option<u64>,
    /// How long the data take to load.
    pub load_ms: Span,
    /// The bound of the availability check, if the scenario has that.
    pub outage_ms: Option<u64>,
    /// The bound if the only fault is one crash.
    pub crash_outage_ms: Option<u64>,
    /// Whether a fault begins only once the deployment has recovered from the last.
    pub has_single_faults: bool,
    /// Whether odd seeds have fewer faults.
    pub has_sparse_runs: bool,
    /// The progress that its runs must make.
    pub limits: Limits,
    /// The lines of the servers' configuration that every run has.
    pub server: String,
    /// The same for the Sentinels.
    pub sentinel: Vec<String>,
    /// The directives whose values each run draws.
    pub overrides: Vec<Override>,
    /// Kinds of faults, and how many.
    pub faults: Vec<(Name, Span)>,
}

/// A line that cannot be understood.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BadLine {
    /// Its number, from 1.
    pub line: usize,
    /// Its text.
    pub text: String,
}

impl fmt::Display for BadLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {} of the scenario cannot be understood: {}", self.line, self.text)
    }
}

impl Scenario {
    /// Reads the text of a scenario.
    pub fn parse(name: &str, text: &str) -> Result<Scenario, BadLine> {
        let one = |n| Span { low: n, high: n };
        let mut scenario = Scenario {
            name: name.to_owned(),
            shards: one(0),
            members: one(0),
            spares: 0,
            layouts: 0,
            zones: 1,
            groups: 1,
            sites: Vec::new(),
            archive: false,
            chores: Chores::default(),
            rest_ms: 600,
            tags: 12,
            replicas: one(2),
            sentinels: one(0),
            patient: false,
            nothing_lost: false,
            deletes_are_final: false,
            has_sessions: false,
            has_tokens: false,
            has_only_documents: false,
            max_backlog: None,
            linearizable: false,
            has_one_owner: false,
            keeps_all_writes: false,
            weakened: None,
            second_deployment: false,
            clients: one(2),
            proxy_clients: 0,
            administrators: 0,
            think_ms: one(20),
            slow_apply: 20,
            has_compressed_runs: false,
            calm_ms: 300,
            run_ms: 6000,
            heal_ms: 30_000,
            resume_ms: None,
            load_ms: one(0),
            outage_ms: None,
            crash_outage_ms: None,
            has_single_faults: false,
            has_sparse_runs: false,
            limits: Limits::default(),
            server: String::new(),
            sentinel: Vec::new(),
            overrides: Vec::new(),
            faults: Vec::new(),
        };
        for (index, line) in text.lines().enumerate() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            scenario.line(line).ok_or_else(|| BadLine { line: index + 1, text: line.to_owned() })?;
        }
        Ok(scenario)
    }

    /// Whether Sentinels replace its primaries.
    pub fn has_sentinels(&self) -> bool {
        self.sentinels.high > 0 || self.sites.contains(&SiteShape::Sentinel)
    }

    fn line(&mut self, line: &str) -> Option<()> {
        let (key, value) = line.split_once(char::is_whitespace)?;
        let value = value.trim();
        match key {
            "shards" => self.shards = Span::parse(value)?,
            "members" => self.members = Span::parse(value).filter(|it| it.low >= 3)?,
            "spares" => self.spares = value.parse().ok()?,
            // The checks must expect atomic migrations.
            "layouts" => (self.layouts, self.chores.migrate) = (value.parse().ok()?, 1),
            "zones" => self.zones = value.parse().ok().filter(|n| *n > 0)?,
            "groups" => self.groups = value.parse().ok().filter(|n| *n > 0)?,
            "site" => self.sites.push(SiteShape::parse(value)?),
            "archive" if value == "yes" => self.archive = true,
            "chore" => {
                let (name, weight) = value.split_once(char::is_whitespace)?;
                let weight = weight.trim().parse().ok()?;
                match name {
                    "reshard" => self.chores.reshard = weight,
                    "migrate" => self.chores.migrate = weight,
                    "failover" => self.chores.failover = weight,
                    "force" => self.chores.force = weight,
                    _ => return None,
                }
            }
            "rest-ms" => self.rest_ms = value.parse().ok()?,
            "tags" => self.tags = value.parse().ok().filter(|n| *n > 0)?,
            "replicas" => self.replicas = Span::parse(value)?,
            "sentinels" => self.sentinels = Span::parse(value)?,
            "operator" if value == "patient" => self.patient = true,
            "choices" if value == "lose-nothing" => self.nothing_lost = true,
            "deletes" if value == "final" => self.deletes_are_final = true,
            "sessions" if value == "yes" => self.has_sessions = true,
            "tokens" if value == "yes" => self.has_tokens = true,
            "documents" if value == "only" => self.has_only_documents = true,
            "max-backlog" => self.max_backlog = Some(value.parse().ok()?),
            "history" if value == "linearizable" => self.linearizable = true,
            "owners" if value == "one" && self.linearizable => self.has_one_owner = true,
            "history" if value == "complete" => self.keeps_all_writes = true,
            "second-deployment" if value == "yes" => self.second_deployment = true,
            "clients" => self.clients = Span::parse(value)?,
            "proxy-clients" => self.proxy_clients = value.parse().ok()?,
            "administrators" => self.administrators = value.parse().ok()?,
            "compressed" if value == "often" => self.has_compressed_runs = true,
            "slow-apply" => self.slow_apply = value.parse().ok()?,
            "think-ms" => self.think_ms = Span::parse(value)?,
            "calm-ms" => self.calm_ms = value.parse().ok()?,
            "run-ms" => self.run_ms = value.parse().ok()?,
            "resume-ms" => self.resume_ms = Some(value.parse().ok()?),
            "heal-ms" => self.heal_ms = value.parse().ok()?,
            "load-ms" => self.load_ms = Span::parse(value)?,
            "outage-ms" if self.linearizable => self.outage_ms = Some(value.parse().ok()?),
            "crash-outage-ms" if self.outage_ms.is_some() => self.crash_outage_ms = Some(value.parse().ok()?),
            "faults" if value == "one-at-a-time" && self.outage_ms.is_some() => self.has_single_faults = true,
            "faults" if value == "often-few" => self.has_sparse_runs = true,
            "max-outages" => {
                let (name, share) = value.split_once(char::is_whitespace)?;
                let excuse = Excuse::ALL.into_iter().find(|it| it.name() == name)?;
                self.limits.max_outages_percent[excuse as usize] = share.trim().strip_suffix('%')?.parse().ok()?;
            }
            "min-writes" => self.limits.min_writes = value.parse().ok()?,
            "max-excused" => self.limits.max_excused_percent = value.strip_suffix('%')?.parse().ok()?,
            "max-stopped" => {
                self.limits.max_stopped_percent = value.strip_suffix('%')?.parse().ok().filter(|n| *n <= 20)?
            }
            "server" => self.overrides.push(Override::parse(Owner::Server, value)?),
            "sentinel" => self.overrides.push(Override::parse(Owner::Sentinel, value)?),
            "subject" => match value.split_once(char::is_whitespace)? {
                ("server", line) => self.server.push_str(&format!("{}\n", line.trim())),
                ("sentinel", line) => self.sentinel.push(line.trim().to_owned()),
                _ => return None,
            },
            "fault" => {
                let (name, count) = value.split_once(char::is_whitespace)?;
                self.faults.push((Name::parse(name)?, Span::parse(count.trim())?));
            }
            _ => return None,
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_cannot_be_understood_is_named_with_its_line() {
        let good =
            Scenario::parse("x", "# about\nreplicas 1..5\n\nfault crash 2\nsubject server port 6379\n").expect("good");
        assert_eq!(good.replicas, Span { low: 1, high: 5 });
        assert_eq!(good.faults, [(Name::Crash, Span { low: 2, high: 2 })]);
        assert_eq!(good.server, "port 6379\n");
        for bad in ["replicas", "replicas 5..1", "fault flood 1", "fault crash", "weather bad", "server weather bad"] {
            let text = format!("clients 1\n{bad}\n");
            assert_eq!(Scenario::parse("x", &text), Err(BadLine { line: 2, text: bad.to_owned() }));
        }
    }

    #[test]
    fn every_scenario_of_this_crate_can_be_understood() {
        let mut some = false;
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
        for entry in std::fs::read_dir(folder).expect("the folder is there") {
            let path = entry.expect("it can be listed").path();
            let text = std::fs::read_to_string(&path).expect("it can be read");
            Scenario::parse("x", &text).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
            some = true;
        }
        assert!(some);
    }
}
