//! What a restore does only for a cluster: it takes the nodes from the layout, finds the lost shards, and runs the planner.

use std::fs;
use std::path::{Path, PathBuf};

use client::Address;
use cluster_admin::apply::{self, Survey};
use cluster_admin::execute::block_on;
use cluster_admin::layout::Layout;
use cluster_admin::planner::{Member, Next};
use cluster_admin::{Node, SlotSet};
use inspect::picture::{Server, order};

use super::archive::Backups;
use super::options::Request;
use super::plan::{ensure, joined};
use super::record::Record;
use crate::cluster::network::Connections;
use crate::error::{Error, Result};
use crate::upgrade::operation::Operation;
use crate::wait::{TIMEOUT, Waiter};

/// The slots of which no node has a copy.
pub struct Lost {
    pub slots: SlotSet,
    /// The IDs of the archived shards that had them.
    pub shards: Vec<String>,
    /// The highest configuration epoch in the cluster.
    epoch: u64,
}

fn load(request: &Request) -> Result<Layout> {
    let usage = || Error::Usage("the restore of a cluster needs its layout: give --layout; see --help".to_owned());
    crate::cluster::load(request.shards.as_ref().ok_or_else(usage)?)
}

/// The lines of a record's layout.
pub fn lines(record: &Record) -> Vec<Vec<Address>> {
    record.fields.text("layout").split(',').map(|line| line.split(' ').filter_map(Address::parse).collect()).collect()
}

/// Whether a new restore of lost shards could begin. An unfinished one has founders that are stopped, or have the slots.
pub fn are_lost(request: &Request) -> Result<bool> {
    let survey = block_on(apply::read(&mut Connections::new(&request.access, None), &load(request)?));
    Ok(survey.lost_shards_refusal().is_none() && !survey.lost_slots().is_empty())
}

/// Checks and records the layout. Returns its nodes, beginning with the founders.
pub fn describe(
    request: &Request,
    named: &Server,
    record: &mut Record,
    only_lost: bool,
    backups: Backups,
) -> Result<(Vec<Server>, Option<Lost>)> {
    let (layout, mut network) = (load(request)?, Connections::new(&request.access, None));
    let refusal = |it: &Survey| if only_lost { it.lost_shards_refusal() } else { it.restore_refusal() };
    let within = request.within.min(TIMEOUT);
    let survey = block_on(apply::converge(&mut network, &layout, within, |it| refusal(it).unwrap_or(Next::Done)))?;
    let is_listed = |node: &Node| survey.listed().any(|it| it.id() == Some(&node.id));
    ensure!(named.myself().is_some_and(is_listed), "{} is not in the layout", named.address);
    // A blank node may have another archive-url, and users of its own.
    let donor = survey.listed().min_by_key(|it| it.slots() == 0).expect("a layout is not empty");
    let url = donor.report.info.text("archive_url");
    for Member { name, report, .. } in survey.listed() {
        ensure!(!url.is_empty(), "{} has no archive-url", donor.name);
        ensure!(report.info.is("archive_url", url), "{name} has another archive-url than {}", donor.name);
        // The archive may be that of another cluster with the same slots.
        let is_failing =
            only_lost && report.nodes.len() > 1 && matches!(report.info.text("archive_state"), "failing" | "fenced");
        ensure!(!is_failing, "{name} cannot write {url}, so that may not be this cluster's backup. See ARCHIVE STATUS");
    }

    let mut lines = Vec::from_iter(layout.lines.into_iter().map(|line| line.addresses));
    let mut founders = Vec::from_iter(lines.iter().map(|line| line[0].clone()));
    let lost = only_lost.then(|| Lost::find(&survey, url, backups)).transpose()?;
    if let Some(Lost { shards, .. }) = &lost {
        let (blank, count) = (survey.blank_lines(), shards.len());
        let found = blank.len();
        ensure!(
            found >= count,
            "each lost shard needs a line of blank nodes: {count} in all, and the layout has {found}"
        );
        founders = blank[..count].iter().map(|at| lines[*at][0].clone()).collect();
        blank[count..].iter().rev().for_each(|at| drop(lines.remove(*at)));
    }
    let others = lines.iter().flatten().filter(|it| !founders.contains(it));
    let addresses = Vec::from_iter(founders.iter().chain(others).cloned());
    let servers = request.fleet(&addresses).read_all().servers;
    for server in &servers {
        ensure!(server.myself().is_some(), "{} is unreachable: {}", server.address, server.silence());
    }
    let ids = servers.iter().filter_map(Server::myself).map(|node| node.id.as_str());
    record.fields.set("archive", url);
    record.fields.set("history", Vec::from_iter(ids).join(" "));
    record.fields.set("layout", Vec::from_iter(lines.iter().map(|line| joined(line, " "))).join(","));
    record.fields.set("founders", founders.len());
    record.fields.set("donor", addresses.iter().position(|it| it.to_string() == donor.name).unwrap_or(0));
    Ok((servers, lost))
}

/// Where the other nodes reach a node, as `host:port@bus-port`. A blank one does not know its host.
pub fn bus_address(server: &Server) -> Option<String> {
    let (own, (host, _)) = (server.myself()?, order(&server.address));
    Some(format!("{}@{}", Address::tcp(if own.host.is_empty() { &host } else { &own.host }, own.port), own.bus_port))
}

/// The directory of each shard that was restored into this one.
pub fn restored(local: &Path) -> Vec<PathBuf> {
    (0..).map(|at| directory(local, at)).take_while(|it| it.is_dir()).collect()
}

fn directory(local: &Path, at: usize) -> PathBuf {
    local.join(format!("shard-{}", at + 1))
}

impl Lost {
    fn find(survey: &Survey, url: &str, backups: Backups) -> Result<Lost> {
        let slots = survey.lost_slots();
        let shards =
            if slots.is_empty() { Vec::new() } else { (backups.last_owners)(url, &slots).map_err(Error::Check)? };
        ensure!(slots.is_empty() || !shards.is_empty(), "the archive has none of the lost slots {slots}");
        let epochs = survey.members().map(|it| it.report.info.number("cluster_current_epoch"));
        Ok(Lost { slots, shards, epoch: epochs.max().unwrap_or(0) })
    }

    /// Restores each shard for the founder with that [`bus_address`]. Returns the earliest of their times.
    pub fn restore(&self, url: &str, founders: &[String], local: &Path, backups: Backups) -> Result<String, String> {
        let (mut archived, mut times) = (SlotSet::new(), Vec::new());
        for (at, (id, address)) in self.shards.iter().zip(founders).enumerate() {
            let directory = directory(local, at);
            times.push((backups.restore_lost)(url, id, &directory)?);
            let path = directory.join("nodes.conf");
            let failed = |error| Error::file(&path)(error).to_string();
            let text = fs::read_to_string(&path).map_err(failed)?;
            let own = text.lines().filter_map(Node::parse).find(|node| node.has_flag("myself"));
            let slots = own.map_or_default(|node| node.slots);
            fs::write(&path, lone_node(id, address, &slots, self.epoch + 1 + at as u64)).map_err(failed)?;
            archived.unite(&slots);
        }
        match times.into_iter().min() {
            Some(time) if archived == self.slots => Ok(time),
            _ => Err(format!(
                "the lost slots are {}, but their shards had {archived} when they were last archived. Send CLUSTER FORGET \
                 as `rubellite cluster` advises, and bring the keys back with `rubellite restore URL --shard {} --into`",
                self.slots,
                self.shards.join(" --shard ")
            )),
        }
    }
}

/// The `nodes.conf` of a new node that has a shard's slots, and knows no peer. With the shard's ID it continues its archive.
fn lone_node(shard: &str, address: &str, slots: &SlotSet, epoch: u64) -> String {
    let (id, address) = (runtime::entropy::hex_id(), address.rsplit(':').next().unwrap_or_default());
    let ranges = String::from_iter(slots.ranges().iter().map(|(first, last)| format!(" {first}-{last}")));
    format!(
        "{} :{address},,shard-id={shard} myself,master - 0 0 {epoch} connected{ranges}\nvars currentEpoch {epoch} lastVoteEpoch 0\n",
        id.escape_ascii()
    )
}

/// Joins the founders and their replicas, and returns when these lines are in sync and serve. It moves no slot.
pub fn attach(request: &Request, operation: &mut Operation, lines: Vec<Vec<Address>>) -> Result<()> {
    let (layout, within) = (Layout { is_balance_manual: true, ..Layout::of(lines) }, operation.within);
    let decide = |survey: &Survey| {
        let next = if operation.interrupt().came() { Next::Done } else { survey.next_after_restore() };
        match &next {
            Next::Step(step) => operation.screen.switch(&step.message),
            Next::Wait(state) => operation.screen.progress(state),
            Next::Blocked(..) | Next::Done => (),
        }
        next
    };
    block_on(apply::converge(&mut Connections::new(&request.access, None), &layout, within, decide))?;
    operation.interrupt().check()
}
