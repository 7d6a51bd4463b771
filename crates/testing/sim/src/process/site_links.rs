//! The links of an active-active site: `site::driver` over the simulated network.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use node::server::Server;
use site::driver::{Network, SiteLinks};
use site::{Address, LinkId};

use super::server::pid_of;
use crate::disk::SimDisk;
use crate::net::{CALLER, ConnId};
use crate::world::{Micros, Pid, Universe};

pub(super) struct SiteSide<'s> {
    pid: Pid,
    site: SiteLinks<'s>,
    disk: SimDisk,
    conns: BTreeMap<LinkId, ConnId>,
    is_woken: Arc<AtomicBool>,
}

struct Wire<'w> {
    pid: Pid,
    u: &'w mut Universe,
    conns: &'w mut BTreeMap<LinkId, ConnId>,
}

impl Network for Wire<'_> {
    fn connect(&mut self, link: LinkId, address: Address) {
        let to = address.host.parse().ok().and_then(pid_of).expect("sites know only addresses that exist");
        self.conns.insert(link, self.u.connect(self.pid, to, address.port));
    }

    fn send(&mut self, link: LinkId, bytes: Vec<u8>) {
        if let Some(conn) = self.conns.get(&link) {
            self.u.send(*conn, CALLER, bytes);
        }
    }

    fn close(&mut self, link: LinkId) {
        if let Some(conn) = self.conns.remove(&link) {
            self.u.close(conn, CALLER);
        }
    }
}

impl<'s> SiteSide<'s> {
    /// `None` unless the server is a site.
    pub fn of(pid: Pid, server: &'s Server, executor: usize, disk: SimDisk) -> Option<Self> {
        let is_woken = Arc::new(AtomicBool::new(true));
        let flag = is_woken.clone();
        let site =
            SiteLinks::new(server.handle(), &server.features, executor, move || flag.store(true, Ordering::Relaxed))?;
        Some(SiteSide { pid, site, disk, conns: BTreeMap::new(), is_woken })
    }

    /// The link of a connection on which something has happened.
    fn link(&self, conn: ConnId) -> Option<LinkId> {
        let (link, _) = self.conns.iter().find(|(_, other)| **other == conn)?;
        self.is_woken.store(true, Ordering::Relaxed);
        Some(*link)
    }

    pub fn connected(&mut self, conn: ConnId) {
        if let Some(link) = self.link(conn) {
            self.site.links.connected(link);
        }
    }

    /// False if the connection is none of these.
    pub fn received(&mut self, conn: ConnId, bytes: &[u8]) -> bool {
        self.link(conn).map(|link| self.site.links.received(link, bytes)).is_some()
    }

    pub fn closed(&mut self, conn: ConnId) {
        if let Some(link) = self.link(conn) {
            self.conns.remove(&link);
            self.site.links.closed(link, "Connection closed");
        }
    }

    /// A wake needs no timer: every event ends with a turn.
    pub fn deadline(&self) -> Micros {
        self.site.links.due_ms() * 1000
    }

    /// Takes a turn if one is due. No lock is held.
    pub fn turn(&mut self, u: &mut Universe) {
        if !self.disk.is_dark() && (self.is_woken.swap(false, Ordering::Relaxed) || self.deadline() <= u.now) {
            self.site.turn(&mut Wire { pid: self.pid, u, conns: &mut self.conns });
        }
    }
}
