//! Ours and the old server change places, in either direction.
//!
//! ```text
//!   who sits at the public port, and who leads? ─► change places: a primary and its replica while writes wait (`promote.rs`)
//!        ─► both are told what they are now, and write their files ─► the one that has left follows
//! ```
//!
//! Each part looks whether it is needed. So the same function goes on after a stop anywhere, goes back, and does nothing when all is
//! as it should be. What counts is who has the public port: there clients write.

use client::Address;
use discovery::{Fields, HostPort};
use inspect::access::Failure;
use operate::Error as Common;
use operate::link::Link;
use operate::wait::Seen;

use super::copy::{ANNOUNCED, link_door};
use super::doors::{self, Door, Who};
use super::promote::{Succession, replication};
use super::seated::{PROMOTE, SEND_AWAY, Seated};
use crate::error::{Error, Result};
use crate::ours;
use crate::pair::Pair;
use crate::step::Step;
use crate::work::Work;
use crate::{link_tls, mirror};

/// As whom a replica comes in.
const LOGIN: [&str; 2] = ["masteruser", "masterauth"];

/// The old one has everything, so that Sentinels may promote it; but after all others, whose addresses clients know.
const LAST: &str = "1000";

const MOST_FAILED_SYNCS: usize = 4;

pub struct Exchange(pub Pair);

impl Step for Exchange {
    fn name(&self) -> String {
        format!("exchange-{}", self.0.number)
    }

    fn plan(&self) -> String {
        let Pair { old, .. } = &self.0;
        format!(
            "switch over: {} takes the address {old}, and the old server becomes a replica on another port",
            self.0.name()
        )
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        let doors = doors::give(work, &self.0)?;
        // The old server may have been restarted.
        if link_tls::was_set(&work.record)
            && let Some(mut old) = find(work, &self.0, &doors, Who::Old)?
        {
            link_tls::set(work, &mut old.link)?;
        }
        seat(work, &self.0, &doors, Who::Ours)
    }

    fn is_switchover(&self) -> bool {
        true
    }

    fn undo(&self, work: &mut Work) -> Result<()> {
        match doors::noted(&work.record, &self.0) {
            Some(doors) => seat(work, &self.0, &doors, Who::Old),
            None => Ok(()),
        }
    }
}

/// Looks for a server at the ports where it may be. It is known by its configuration file: another adoption may have been quicker.
pub fn find(work: &Work, pair: &Pair, doors: &[Door], who: Who) -> Result<Option<Seated>> {
    let files = ours::server(&work.record, pair).files;
    let door = doors.iter().find(|door| door.public == pair.old_port());
    let private = door.ok_or_else(|| Error::NoPorts(pair.old.clone()))?.private(who);
    for port in [private, pair.old_port()] {
        let mut link = match work.connect(&Address::tcp(pair.host(), port)) {
            Ok(link) => link,
            Err(Common::Connect { address, reason: Failure::Login(_) }) if who == Who::Old && port == private => {
                return Err(Error::OldPassword(address));
            }
            Err(_) => continue,
        };
        let info = link.info()?;
        let config = info.text("config_file");
        let is_it = match who {
            Who::Ours => config == files.config.to_string_lossy(),
            Who::Old => work.record.note(&format!("old-{}", pair.number)) == Some(config),
        };
        if is_it && !info.is_empty() {
            let is_public = port == pair.old_port();
            let upstream = (pair.host().to_owned(), link_door(&mut link, doors)?.public);
            return Ok(Some(Seated { who, link, info, is_public, doors: doors.to_vec(), upstream }));
        }
    }
    Ok(None)
}

/// Gives one of the two the public ports.
fn seat(work: &mut Work, pair: &Pair, doors: &[Door], heir: Who) -> Result<()> {
    let found = find(work, pair, doors, heir)?;
    let other = find(work, pair, doors, heir.other())?;
    match (found, other) {
        (Some(heir), Some(other)) => exchange(work, pair, heir, other),
        (Some(old), None) if old.who == Who::Old => {
            // Rubellite may be serving, and only refuse this login. The old server must then remain its replica.
            match (!old.is_public).then(|| work.connect(&pair.old)) {
                None | Some(Err(Common::Connect { reason: Failure::NotListening, .. })) => {}
                Some(Ok(_)) => return Err(Error::PortInUse(pair.old_port())),
                Some(Err(error)) => return Err(error.into()),
            }
            let is_public = |door: &Door| old.info.int("master_port") == Some(i64::from(door.public));
            let follows_ours = old.info.is("master_host", pair.host()) && doors.iter().any(is_public);
            alone(work, pair, old, follows_ours)
        }
        (None, _) if heir == Who::Ours => Err(Error::Unreachable(pair.ours())),
        _ => Err(Error::Unreachable(pair.old.clone())),
    }
}

/// Makes one of the two what the other was: `heir` has the public ports, and leads if this pair does.
fn exchange(work: &mut Work, pair: &Pair, mut heir: Seated, mut other: Seated) -> Result<()> {
    // A pause that was left behind would keep what its primary sends from a replica.
    heir.link.ask(&["CLIENT", "UNPAUSE"])?;

    if heir.leads() && other.leads() {
        // Cut off before anybody could reach the one that has no public port.
        if other.is_public { heir.follow(&other.upstream) } else { other.follow(&heir.upstream) }?;
    }
    if heir.is_public && other.leads() {
        return Err(Error::SentinelsPromoted(other.link.address));
    }
    if other.leads() && !other.is_public {
        // Cut off between the two: what was begun is finished first.
        other.open()?;
    }
    let leads = heir.leads() || other.leads();
    if !heir.is_public {
        if other.is_public {
            check_free(&other.doors, other.who)?;
            let (current, next) = (other.address(pair), heir.address(pair));
            match heir.who {
                Who::Ours => mirror::to_rubellite(work, pair, &current, &next)?,
                Who::Old => mirror::to_old(work, pair, &current, &next)?,
            }
        }
        if other.leads() {
            mirror::check_room(work, pair, &other.address(pair), &heir.address(pair))?;
            know_password(work, pair, &mut heir.link, &mut other.link)?;
            let busy =
                if heir.who == Who::Ours { work.busy.remove(&pair.number).unwrap_or_default() } else { Vec::new() };
            let waited = Succession { leader: &mut other, heir: &mut heir, busy }.carry_out(work)?;
            let waited = format!("{:.1} ms", waited.as_secs_f64() * 1000.0);
            work.screen.tell(&format!("writes to {} were paused for {waited}", pair.old));
            work.record.set_note("pause", &waited)?;
        } else {
            if !leads {
                follows(work, &mut heir)?;
            }
            if let Err(why) = other.close().and_then(|()| heir.open()) {
                let _ = heir.close();
                let _ = other.open();
                return Err(why);
            }
        }
    }
    if leads {
        other.follow(&heir.upstream)?;
    }
    // Clients and replicas come back to the same address, where the heir is now.
    for kind in SEND_AWAY {
        other.link.ask(&["CLIENT", "KILL", "TYPE", kind])?;
    }
    other.link.ask(&["CLIENT", "UNPAUSE"])?;
    let left: Vec<u16> = heir.doors.iter().map(|door| door.private(heir.who)).collect();
    end_connections(&mut heir.link, &left)?;
    settle(work, pair, &mut heir, &mut other, leads)?;
    if !leads {
        follows(work, &mut heir)?;
    }
    // Ours is stopped when the old one has its place again.
    if heir.who == Who::Ours { follows(work, &mut other) } else { Ok(()) }
}

/// Ends the connections that came by ports at which a server does not listen any more. A Sentinel that kept one would take the server for
/// two, and order the one of the private port, which is a primary against all expectation, to follow itself.
pub fn end_connections(link: &mut Link, ports: &[u16]) -> Result<()> {
    let own = link.ask(&["CLIENT", "ID"])?.as_int();
    let list = link.ask(&["CLIENT", "LIST"])?;
    for client in list.as_str().unwrap_or_default().lines().map(|line| Fields::of_words(line, ' ')) {
        let local = HostPort::parse(client.text("laddr"));
        if local.is_some_and(|local| ports.contains(&local.port)) && client.int("id") != own {
            // It may have left by itself.
            link.try_ask(&["CLIENT", "KILL", "ID", client.text("id")])?;
        }
    }
    Ok(())
}

/// The old server takes its place again though ours is gone.
fn alone(work: &mut Work, pair: &Pair, mut old: Seated, follows_ours: bool) -> Result<()> {
    if !old.leads() && follows_ours {
        old.link.ask(&PROMOTE)?;
        work.screen.tell(
            "Rubellite is not running; the old server has all writes up to the moment it lost its replication link",
        );
    }
    old.open()?;
    announce(work, pair, &mut old, true)?;
    rewrite(work, &mut old);
    Ok(())
}

/// Promotes `heir` without waiting for the old server. If that runs, it becomes a replica, and [`Exchange`] has the
/// rest to do.
pub fn take_over(work: &mut Work, pair: &Pair, mut heir: Seated, old: Option<Seated>) -> Result<()> {
    heir.link.ask(&PROMOTE)?;
    let Some(mut old) = old else {
        heir.open()?;
        announce(work, pair, &mut heir, true)?;
        rewrite(work, &mut heir);
        return Ok(());
    };
    check_free(&old.doors, Who::Old)?;
    know_password(work, pair, &mut heir.link, &mut old.link)?;
    old.close()?;
    old.follow(&heir.upstream)
}

/// Where the one who leaves goes, nobody may be.
fn check_free(doors: &[Door], leaves: Who) -> Result<()> {
    match doors.iter().map(|door| door.private(leaves)).find(|port| !doors::is_free(*port)) {
        Some(port) => Err(Error::PortInUse(port)),
        None => Ok(()),
    }
}

/// The leader will have to log in at its heir. Passwords are the same on both, so it is the heir's own.
fn know_password(work: &mut Work, pair: &Pair, heir: &mut Link, leader: &mut Link) -> Result<()> {
    for name in LOGIN {
        let (needed, known) = (heir.setting(name)?.unwrap_or_default(), leader.setting(name)?.unwrap_or_default());
        if !needed.is_empty() && known.is_empty() {
            work.record.set_note(&format!("given-{name}-{}", pair.number), "yes")?;
            leader.ask(&["CONFIG", "SET", name, &needed])?;
        }
    }
    Ok(())
}

/// What has to be so in the end, whether all this was done now or before.
fn settle(work: &mut Work, pair: &Pair, heir: &mut Seated, other: &mut Seated, leads: bool) -> Result<()> {
    announce(work, pair, heir, true)?;
    announce(work, pair, other, false)?;
    if !leads {
        // Their primary learns of the new ports when they come back to it.
        heir.link.ask(&["CLIENT", "KILL", "TYPE", "master"])?;
        other.link.ask(&["CLIENT", "KILL", "TYPE", "master"])?;
    }
    if heir.who == Who::Old {
        for name in
            LOGIN.into_iter().filter(|name| work.record.note(&format!("given-{name}-{}", pair.number)).is_some())
        {
            heir.link.ask(&["CONFIG", "SET", name, ""])?;
        }
    }
    rewrite(work, heir);
    rewrite(work, other);
    Ok(())
}

/// Whoever sits at the public port is told to clients by Sentinels, and the other is not.
fn announce(work: &Work, pair: &Pair, server: &mut Seated, is_public: bool) -> Result<()> {
    for (name, hidden) in ANNOUNCED {
        let Some(noted) = work.record.note(&format!("{name}-{}", pair.number)) else { continue };
        let is_last = name == "replica-priority" && server.who == Who::Old && noted != "0";
        let value = match is_public {
            true => noted,
            false if is_last => LAST,
            false => hidden,
        };
        server.link.ask(&["CONFIG", "SET", name, value])?;
    }
    Ok(())
}

/// The file of a server says what it is now, so that it is the same after a restart.
pub fn rewrite(work: &mut Work, server: &mut Seated) {
    if let Err(why) = server.link.ask(&["CONFIG", "REWRITE"]) {
        work.screen.tell(&format!("{why}. Do not restart this server: it would come back in its previous role"));
    }
}

/// Until the one that has left has everything that is written from now on.
fn follows(work: &mut Work, other: &mut Seated) -> Result<()> {
    let address = other.link.address.clone();
    let (mut was_syncing, mut failures) = (false, 0);
    work.wait("waiting for the replica to sync", |_| {
        let info = replication(&mut other.link)?;
        let is_syncing = info.is("master_sync_in_progress", "1");
        if info.is_linked() && !is_syncing {
            return Ok(Seen::Is(()));
        }
        // Each new attempt would count as progress.
        failures += usize::from(std::mem::replace(&mut was_syncing, is_syncing) && !is_syncing);
        if failures == MOST_FAILED_SYNCS {
            return Err(Error::CannotFollow(address.clone()));
        }
        Ok(Seen::NotYet(match info.get("master_sync_read_bytes") {
            Some(read) => format!("{address} is in a full sync, {read} bytes so far"),
            None => format!("{address} is reconnecting as a replica"),
        }))
    })
}
