//! Stops the writes of a deployment, for a moment or for good, and lets them go on.
//!
//! A *pause* holds writes until its timeout. A *fence* lasts: it is `min-replicas-to-write` where `CONFIG` is allowed, and
//! otherwise a pause of ten years. Replicas are fenced too, because a failover would make one of them take writes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use client::Address;
use discovery::Fields;
use inspect::access::Access;

use super::topology::{Topology, shares};
use crate::error::Result;
use crate::fence::{Fence, MAX_LAG, MIN_REPLICAS, WriteLimit};
use crate::link::Link;

const TEN_YEARS: Duration = Duration::from_hours(10 * 365 * 24);
/// A command that gets no reply for this long, while others do, is held by a pause.
const PROBE: Duration = Duration::from_millis(500);

/// In the order of their strength.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    LongPause,
    Setting,
}

struct Node {
    link: Link,
    is_primary: bool,
    /// It gets its settings from another node.
    is_following: bool,
    obeys_setting: bool,
    fence: Option<Kind>,
}

/// Connections to all nodes of a deployment.
pub struct Nodes {
    nodes: Vec<Node>,
    is_shared: bool,
    /// The replicas that do not answer, or that refuse a fence.
    pub unfenced: Vec<Address>,
}

impl Nodes {
    pub fn open(access: &Access, topology: &Topology) -> Result<Nodes> {
        let is_shared = shares(topology.info());
        let node = |link, info: &Fields, is_primary: bool| {
            let is_following = !is_primary && is_shared && shares(info);
            Node { link, is_primary, is_following, obeys_setting: obeys_setting(info), fence: None }
        };
        let primaries = topology.primaries.iter().map(|it| Ok(node(Link::open(access, &it.address)?, &it.info, true)));
        let mut all = Nodes { nodes: primaries.collect::<Result<_>>()?, is_shared, unfenced: Vec::new() };
        let connect = |address: &Address| {
            let mut link = Link::open(access, address)?;
            link.info().map(|info| (link, info))
        };
        let (mut next, mut known) = (topology.replicas.clone(), BTreeSet::from_iter(topology.replicas.clone()));
        while !next.is_empty() {
            // The replicas of a managed service may have addresses that never answer.
            let results = std::thread::scope(|scope| {
                let threads = Vec::from_iter(next.iter().map(|it| scope.spawn(|| connect(it))));
                Vec::from_iter(threads.into_iter().map(|it| it.join().expect("connecting does not panic")))
            });
            for (address, result) in std::mem::take(&mut next).into_iter().zip(results) {
                match result {
                    Ok((link, info)) => {
                        next.extend(info.replicas().map(|it| it.address).filter(|it| known.insert(it.clone())));
                        all.nodes.push(node(link, &info, false));
                    }
                    // It takes the fence from its primary before it can replace that.
                    Err(_) if topology.info().is_leading() && is_shared => {}
                    Err(_) => all.unfenced.push(address),
                }
            }
        }
        Ok(all)
    }

    pub fn first(&mut self) -> &mut Link {
        &mut self.nodes[0].link
    }

    /// Holds the writes of all primaries. False if that is refused, could not be undone, or would hold the fence too.
    pub fn pause(&mut self, time: Duration) -> Result<bool> {
        let mut primaries = self.nodes.iter_mut().filter(|it| it.is_primary);
        primaries.try_fold(!self.is_shared, |so_far, it| {
            Ok(so_far && it.link.is_allowed(&["CLIENT", "UNPAUSE"])? && pause(&mut it.link, time)?)
        })
    }

    /// Returns the weakest fence of a primary, or `None` if one of them allows none. `may_pause` allows a long pause.
    pub fn fence(&mut self, may_pause: bool) -> Result<Option<Kind>> {
        for Node { link, is_primary, obeys_setting, fence: kind, .. } in
            self.nodes.iter_mut().filter(|it| !it.is_following)
        {
            let result = fence(link, *obeys_setting, may_pause && !self.is_shared);
            *kind = if *is_primary { result? } else { result.unwrap_or(None) };
            match kind {
                None if *is_primary => return Ok(None),
                None if !self.unfenced.contains(&link.address) => self.unfenced.push(link.address.clone()),
                _ => {}
            }
        }
        for Node { link, .. } in self.nodes.iter_mut().filter(|it| it.is_primary && !may_pause) {
            // Rubellite queues the invalidations of all its threads when a pause begins.
            pause(link, Duration::from_millis(1))?;
        }
        Ok(self.nodes.iter().filter(|it| it.is_primary).filter_map(|it| it.fence).min())
    }

    /// Whether no primary takes writes.
    pub fn is_fenced(&mut self, access: &Access) -> Result<bool> {
        self.nodes.iter_mut().filter(|it| it.is_primary).try_fold(true, |so_far, it| {
            let has_setting =
                it.obeys_setting && limit(&mut it.link)?.is_some_and(|it| it.fence() == Some(Fence::CutOver));
            Ok(so_far && (has_setting || is_paused(access, &mut it.link)?))
        })
    }

    /// Ends any pause and fence on every node that it can, and returns the first error. True if it has changed a setting.
    pub fn release(&mut self) -> Result<bool> {
        let results =
            Vec::from_iter(self.nodes.iter_mut().filter(|it| !it.is_following).map(|it| release(&mut it.link)));
        results.into_iter().try_fold(false, |so_far, result| Ok(result? | so_far))
    }

    /// Makes the clients reconnect, which is when they look for the new address. A write that a pause holds is dropped.
    pub fn disconnect_clients(&mut self) {
        for Node { link, fence, .. } in &mut self.nodes {
            let mut commands = ["normal", "pubsub"].map(|kind| vec!["CLIENT", "KILL", "TYPE", kind]).to_vec();
            commands.extend((*fence == Some(Kind::Setting)).then(|| vec!["CLIENT", "UNPAUSE"]));
            // The fence holds without this.
            let _ = link.pipeline(&commands);
        }
    }

    /// Saves the settings in the configuration files. Returns whether they will outlast a restart on every node.
    pub fn save(&mut self) -> bool {
        let rewrite = |it: &mut Node| it.link.is_allowed(&["CONFIG", "REWRITE"]).unwrap_or(false);
        self.is_shared || self.nodes.iter_mut().map(rewrite).filter(|is_saved| !is_saved).count() == 0
    }
}

/// Before Redis 7, scripts ignore `min-replicas-to-write`.
pub fn obeys_setting(info: &Fields) -> bool {
    info.text("redis_version")
        .split('.')
        .next()
        .and_then(|major| major.parse::<u32>().ok())
        .is_none_or(|major| major >= 7)
}

/// Whether a pause holds the writes of a server. It also holds these two commands, which change nothing.
pub fn is_paused(access: &Access, link: &mut Link) -> Result<bool> {
    let mut probe = Link::pinned(access, &link.address)?;
    for words in [&["PFCOUNT", "rubellite-move"][..], &["EVAL", "return", "0"]] {
        probe.send(words)?;
        let mut is_held = || probe.next_before(Instant::now() + PROBE).map(|reply| reply.is_none());
        // A server that is only slow answers the probe no later than the `PING`.
        if is_held()? && link.try_ask(&["PING"]).and_then(|_| is_held())? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// `None` if the server refuses `CONFIG GET`.
pub fn limit(link: &mut Link) -> Result<Option<WriteLimit>> {
    let found = link.ask_if_allowed(&["CONFIG", "GET", "min-replicas-*"])?.as_ref().map_or_default(Fields::of_reply);
    Ok(found.get(MIN_REPLICAS).map(|_| WriteLimit::of(&found)))
}

pub fn pause(link: &mut Link, time: Duration) -> Result<bool> {
    link.is_allowed(&["CLIENT", "PAUSE", &time.as_millis().to_string(), "WRITE"])
}

fn fence(link: &mut Link, obeys_setting: bool, may_pause: bool) -> Result<Option<Kind>> {
    if let Some(present) = limit(link)? {
        // Some services accept `CONFIG SET`, and ignore it.
        if set(link, present, present.with(Fence::CutOver))?
            && limit(link)?.is_some_and(|it| it.fence().is_some())
            && obeys_setting
        {
            return Ok(Some(Kind::Setting));
        }
    }
    Ok((may_pause && pause(link, TEN_YEARS)?).then_some(Kind::LongPause))
}

fn release(link: &mut Link) -> Result<bool> {
    let fenced = limit(link)?.filter(|it| it.fence() == Some(Fence::CutOver));
    // Before the end of the pause, so that the writes that it holds succeed.
    let lifted =
        fenced.map(|it| link.ask(&["CONFIG", "SET", MIN_REPLICAS, &it.before_cut_over().needed().to_string()]));
    link.is_allowed(&["CLIENT", "UNPAUSE"])?;
    Ok(lifted.transpose()?.is_some())
}

/// Redis 6 sets only one directive in a command.
fn set(link: &mut Link, present: WriteLimit, wanted: WriteLimit) -> Result<bool> {
    let changes = [(MAX_LAG, present.lag, wanted.lag), (MIN_REPLICAS, present.replicas, wanted.replicas)];
    let mut changes = changes.into_iter().filter(|(_, present, wanted)| present != wanted);
    changes.try_fold(true, |so_far, (name, _, value)| {
        Ok(so_far && link.is_allowed(&["CONFIG", "SET", name, &value.to_string()])?)
    })
}
