//! The old servers are detached: they stop replicating, keep their data, refuse writes, and Sentinels forget them. When everything goes back,
//! Sentinels forget ours in the same way.

use client::Address;
use discovery::sentinel::Instance;
use operate::Error as Common;
use operate::wait::Seen;

use super::doors::{self, Who};
use super::seat;
use super::seated::PROMOTE;
use crate::deployment::Kind;
use crate::error::{Error, Result};
use crate::pair::Pair;
use crate::record::Record;
use crate::step::Step;
use crate::work::Work;
use crate::{guard, link_tls};

pub struct Release(pub Pair);

/// One Sentinel forgets whom it knew, and finds those that are still there.
struct Forget(Address);

/// It needs nothing when ours comes, and has to forget it when ours goes.
pub struct Watcher(pub Address);

pub fn steps(record: &Record) -> Vec<Box<dyn Step>> {
    let mut steps: Vec<Box<dyn Step>> = Vec::new();
    steps.extend(record.pairs.iter().map(|pair| Box::new(Release(pair.clone())) as Box<dyn Step>));
    steps.extend(record.sentinels().into_iter().map(|at| Box::new(Forget(at)) as Box<dyn Step>));
    steps
}

/// More replicas than any server has: with this `min-replicas-to-write` a primary refuses every write.
const UNREACHABLE: &str = "1000000";
const FENCE: [(&str, &str); 2] = [("min-replicas-max-lag", "10"), ("min-replicas-to-write", UNREACHABLE)];

/// In the record: the port at which a detached server is left.
fn released(pair: &Pair) -> String {
    format!("released-{}", pair.number)
}

/// Stops a detached server.
pub fn stop(work: &mut Work, pair: &Pair) -> Result<()> {
    let doors = doors::noted(&work.record, pair).unwrap_or_default();
    let moved = work.record.note(&released(pair)).and_then(|port| port.parse().ok());
    let aside = doors.iter().find(|door| door.public == pair.old_port()).map_or(pair.old_port(), |door| door.aside);
    let config = work.record.note(&format!("old-{}", pair.number));
    // Another server may have got the port since.
    let old = moved.into_iter().chain([aside]).find_map(|port| {
        let mut link = work.connect(&Address::tcp(pair.host(), port)).ok()?;
        let info = link.info().ok()?;
        let may_be_old = info.get("rubellite_version").is_none();
        (config == Some(info.text("config_file")) && may_be_old).then_some(link)
    });
    match old {
        Some(link) => work.shut_down(link)?,
        None => work.screen.tell(&format!("the old server of {} is not running", pair.old)),
    }
    Ok(())
}

impl Step for Release {
    fn name(&self) -> String {
        format!("release-{}", self.0.number)
    }

    fn plan(&self) -> String {
        format!("detach the old server of {}", self.0.old)
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        self.detach(work)?;
        let ours = &self.0.old;
        guard::lift(work, ours);
        if work.record.kind == Kind::One { link_tls::restore(work, ours) } else { Ok(()) }
    }
}

impl Release {
    fn detach(&self, work: &mut Work) -> Result<()> {
        let doors = doors::noted(&work.record, &self.0).ok_or_else(|| Error::NoPorts(self.0.old.clone()))?;
        let Some(mut old) = seat::find(work, &self.0, &doors, Who::Old)? else {
            work.screen.tell("it is not running, or was detached before");
            return Ok(());
        };
        if old.is_public {
            return Err(Error::NotSwitchedOver(self.0.old.clone()));
        }
        // Before it becomes a primary, so that it never accepts a write to its stale data.
        for (name, value) in FENCE {
            old.link.ask(&["CONFIG", "SET", name, value])?;
        }
        old.link.ask(&PROMOTE)?;
        let mut at = old.link.address.clone();
        if !work.record.sentinels().is_empty() {
            // A Sentinel makes a primary that it does not expect a replica again, as long as it finds it where it was.
            for door in &doors {
                let port = doors::free(work)?;
                old.link.ask(&["CONFIG", "SET", &door.name, &port.to_string()])?;
                if door.public == self.0.old_port() {
                    at = Address::tcp(self.0.host(), port);
                    work.record.set_note(&released(&self.0), &port.to_string())?;
                }
            }
            let left: Vec<u16> = doors.iter().map(|door| door.aside).collect();
            seat::end_connections(&mut old.link, &left)?;
        }
        seat::rewrite(work, &mut old);
        work.screen.tell(&format!(
            "it keeps its current data at {at}, and refuses writes (min-replicas-to-write {UNREACHABLE})"
        ));
        Ok(())
    }
}

impl Step for Forget {
    fn name(&self) -> String {
        format!("forget-{}", self.0)
    }

    fn plan(&self) -> String {
        format!("reset the Sentinel {} so that it forgets the old servers", self.0)
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        forget(work, &self.0)
    }
}

impl Step for Watcher {
    fn name(&self) -> String {
        format!("watcher-{}", self.0)
    }

    fn plan(&self) -> String {
        format!("keep the Sentinel {} running", self.0)
    }

    fn run(&self, _: &mut Work) -> Result<()> {
        Ok(())
    }

    fn undo(&self, work: &mut Work) -> Result<()> {
        forget(work, &self.0)
    }
}

fn forget(work: &mut Work, sentinel: &Address) -> Result<()> {
    let names: Vec<String> = work.record.note("watched").unwrap_or_default().split(' ').map(str::to_owned).collect();
    for name in names.iter().filter(|name| !name.is_empty()) {
        let primary = monitored(work, sentinel, name)?;
        let others = primary.fields.int("num-other-sentinels").unwrap_or(0);
        let info = work.info(&primary.address)?;
        let replicas = info.int("connected_slaves").unwrap_or(0).min(1);
        work.connect(sentinel)?.ask(&["SENTINEL", "RESET", name])?;
        // A failover needs a majority that knows whom to promote: the next one forgets when this one has found everybody.
        work.wait("waiting for the Sentinels to rediscover each other", |work| {
            let primary = monitored(work, sentinel, name)?.fields;
            let [found, followers] = ["num-other-sentinels", "num-slaves"].map(|name| primary.int(name).unwrap_or(0));
            if found >= others && followers >= replicas {
                return Ok(Seen::Is(()));
            }
            Ok(Seen::NotYet(format!("it has found {found} of {others} other Sentinels and {followers} replicas")))
        })?;
    }
    Ok(())
}

/// The primary that a Sentinel monitors under this name.
fn monitored(work: &Work, sentinel: &Address, name: &str) -> Result<Instance> {
    let reply = work.connect(sentinel)?.ask(&["SENTINEL", "MASTER", name])?;
    Instance::parse(&reply)
        .ok_or_else(|| Common::BadReply { address: sentinel.clone(), command: "SENTINEL MASTER" }.into())
}
