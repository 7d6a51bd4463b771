//! The proxy takes the old server's address, or gives it back.

use client::Address;
use inspect::picture::order;
use operate::Error as Common;
use operate::config_file::quoted;
use operate::settings::Settings;

use super::{CROSS_SLOT, PROXY, nodes};
use crate::error::{Error, Result};
use crate::inherit;
use crate::place::doors::{self, Door, Who};
use crate::place::seat::{self, Seated};
use crate::recipe::Pair;
use crate::record::{FINISHED, Record, State};
use crate::step::Step;
use crate::work::Work;
use crate::{link_tls, mirror, ours};

/// The proxy gets the old server's values of the directives that begin so.
const OF_THE_PROXY: [&str; 9] =
    ["bind", "protected-mode", "tls-", "tcp-", "timeout", "maxclients", "client-", "proto-max", "rename-command"];

pub const SWITCH: &str = "switch";
/// In the record: whether the first node has accepted writes that the old server gets only as its replica.
pub const NODE_LEADS: &str = "node-leads";
/// Its value after `back --force`: those writes are given up.
pub const DISCARD: &str = "discard";

/// The first node, and the address of the proxy.
pub struct Switch(pub Pair, pub Address);

/// A replica of the old server follows it to its other port.
pub struct Repoint(pub Address);

/// Where clients connect after the switchover.
pub fn proxy_address(record: &Record) -> Address {
    record.addresses(PROXY).pop().unwrap_or_else(|| record.pairs[0].old.clone())
}

/// Restarts the nodes that ran before, and the proxy if it had the address.
pub fn revive(work: &mut Work) -> Result<()> {
    ours::revive(work)?;
    match work.record.state(SWITCH) {
        Some(State::Done) => ours::proxy(&work.record).start().and_then(|()| restore_settings(work)),
        _ => Ok(()),
    }
}

/// A node of `--nodes` without writable files restarts with its own users and settings. The old server has those of the
/// switchover, until `finish` changes them to detach it.
fn restore_settings(work: &mut Work) -> Result<()> {
    let pair = work.record.pairs[0].clone();
    let is_lost = work.info(&pair.ours()).is_ok_and(|info| mirror::has_lost_settings(&work.record, &info));
    if !is_lost || work.record.state(FINISHED).is_some() {
        return Ok(());
    }
    let doors = doors::noted(&work.record, &pair).unwrap_or_default();
    let node = pair.ours();
    work.screen.tell(&format!("{node} has restarted without the users and settings that it was given"));
    let Some(old) = seat::find(work, &pair, &doors, Who::Old)? else { return Ok(()) };
    nodes::wait_until_loaded(work, &node)?;
    mirror::to_rubellite(work, &pair, &old.link.address, &node)?;
    work.screen.tell("it has those of the old server again");
    Ok(())
}

/// Writes the proxy's configuration from the old server's current settings, and returns those.
pub fn prepare_proxy(work: &Work, pair: &Pair, doors: &[Door]) -> Result<String> {
    let taken = inherit::settings(work, &pair.old, !doors.is_empty())?.text;
    configure(work, pair, &taken, doors, |door| door.public).map(|_| taken)
}

/// The node is about to take over without the old server. An interrupted rehearsal may have left the proxy on other
/// ports.
pub fn before_takeover(work: &Work, pair: &Pair, doors: &[Door]) -> Result<()> {
    let proxy = ours::proxy(&work.record);
    proxy.stop()?;
    let taken = std::fs::read_to_string(&proxy.files.config).map_err(Error::file(&proxy.files.config))?;
    configure(work, pair, &taken, doors, |door| door.public).map(drop)
}

/// Writes the proxy's configuration from the lines `taken`, with `port` choosing the port of each door.
fn configure(work: &Work, pair: &Pair, taken: &str, doors: &[Door], port: fn(&Door) -> u16) -> Result<Address> {
    let (server, (host, own_port)) = (&work.access.server, order(&proxy_address(&work.record)));
    let is_carried = |line: &&str| OF_THE_PROXY.iter().any(|name| line.starts_with(name));
    let taken = taken.lines().filter(is_carried).filter(|line| !line.starts_with("tls-port "));
    let mut lines: Vec<String> = taken.chain(["port 0"]).map(str::to_owned).collect();
    lines.extend(doors.iter().map(|door| format!("{} {}", door.name, port(door))));
    if doors.is_empty() {
        lines.push(format!("bind {host}\n{} {own_port}", if server.is_secure() { "tls-port" } else { "port" }));
    }
    // Nodes that have not joined yet are not seeds: each is a cluster of its own.
    lines.push(format!("upstream {}", pair.ours()));
    lines.push(format!("upstream-tls {}", if server.is_secure() { "yes" } else { "no" }));
    lines.extend(server.user.as_ref().map(|user| format!("upstream-user {}", quoted(user))));
    lines.extend(server.password.as_ref().map(|password| format!("upstream-password {}", quoted(password))));
    lines.push(format!("cross-slot {}\n", work.record.note(CROSS_SLOT).unwrap_or("refuse")));
    let settings = Settings { text: lines.join("\n"), ..Settings::default() };
    ours::write_config(&ours::proxy(&work.record).files, &settings)?;
    Ok(Address::tcp(host, doors.iter().find(|door| door.public == own_port).map_or(own_port, port)))
}

/// Shows on other ports that the proxy starts and reaches the node, and leaves it configured for the real ones.
fn rehearse(work: &mut Work, pair: &Pair, doors: &[Door]) -> Result<()> {
    let proxy = ours::proxy(&work.record);
    proxy.stop()?;
    let taken = prepare_proxy(work, pair, doors)?;
    let address = configure(work, pair, &taken, doors, |door| door.aside)?;
    proxy.start()?;
    let reply = work.connect(&address).and_then(|mut link| link.ask(&["TYPE", "key"]));
    proxy.stop()?;
    reply?;
    configure(work, pair, &taken, doors, |door| door.public).map(drop)
}

/// The first node, once it has loaded its data.
pub fn first_node(work: &mut Work, pair: &Pair) -> Result<Seated> {
    nodes::wait_until_loaded(work, &pair.ours())?;
    Seated::behind(ours::proxy(&work.record), work.connect(&pair.ours())?)
}

impl Step for Switch {
    fn name(&self) -> String {
        SWITCH.to_owned()
    }

    fn plan(&self) -> String {
        format!(
            "switch over: pause writes, start the proxy at {}, and make the old server a replica of {}",
            self.1,
            self.0.ours()
        )
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        let pair = &self.0;
        let doors = doors::give(work, pair)?;
        let mut old = seat::find(work, pair, &doors, Who::Old)?.ok_or_else(|| Error::Unreachable(pair.old.clone()))?;
        if old.is_public && old.leads() && work.record.note(NODE_LEADS) != Some("yes") {
            nodes::sync(work, pair)?;
            rehearse(work, pair, &doors)?;
        }
        // The node has one port, with or without TLS.
        link_tls::set(work, &mut old.link)?;
        let node = first_node(work, pair)?;
        seat::exchange(work, pair, node, old)?;
        work.record.set_note(NODE_LEADS, "yes")
    }

    fn is_switchover(&self) -> bool {
        true
    }

    fn undo(&self, work: &mut Work) -> Result<()> {
        let pair = &self.0;
        let Some(doors) = doors::noted(&work.record, pair) else { return Ok(()) };
        let mut old = seat::find(work, pair, &doors, Who::Old)?.ok_or_else(|| Error::Unreachable(pair.old.clone()))?;
        let (proxy, (host, port)) = (ours::proxy(&work.record), order(&pair.ours()));
        if work.record.note(NODE_LEADS) == Some("yes") && old.leads() {
            // It was restarted without its new role, so its data are stale.
            old.follow(&(host, port))?;
            old.close()?;
        }
        let discards = work.record.note(NODE_LEADS) == Some(DISCARD);
        if !discards {
            work.record.set_note(NODE_LEADS, "no")?;
        }
        if old.is_public {
            // A rehearsal may have been interrupted.
            proxy.stop()?;
        }
        match (!discards).then(|| first_node(work, pair)) {
            Some(Ok(node)) => seat::exchange(work, pair, old, node)?,
            None | Some(Err(Error::Common(Common::Connect { .. }))) => {
                proxy.stop().and_then(|()| seat::alone(work, pair, old, true))?
            }
            Some(Err(error)) => return Err(error),
        }
        link_tls::restore(work, &pair.old)
    }
}

impl Repoint {
    /// The cluster does not depend on this replica, so a failure is only reported.
    fn point(&self, work: &mut Work, from: fn(&Door) -> u16, to: fn(&Door) -> u16) -> Result<()> {
        let doors = doors::noted(&work.record, &work.record.pairs[0]).unwrap_or_default();
        let pointed = work.connect(&self.0).and_then(|mut link| {
            let Some((host, port)) = link.info()?.primary().as_ref().map(order) else { return Ok(()) };
            let Some(door) = doors.iter().find(|door| from(door) == port) else { return Ok(()) };
            link.ask(&["REPLICAOF", &host, &to(door).to_string()])?;
            link.ask(&["CONFIG", "REWRITE"]).map(drop)
        });
        pointed.inspect_err(|error| work.screen.tell(&error.to_string())).or(Ok(()))
    }
}

impl Step for Repoint {
    fn name(&self) -> String {
        format!("repoint-{}", self.0)
    }

    fn plan(&self) -> String {
        format!("keep {} a replica of the old server", self.0)
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        self.point(work, |door| door.public, |door| door.aside)
    }

    fn undo(&self, work: &mut Work) -> Result<()> {
        self.point(work, |door| door.aside, |door| door.public)
    }
}
