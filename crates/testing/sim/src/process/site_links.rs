//! The links of an active-active site: `site::driver` over the simulated network.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use node::run::effects::output_gate::OutputGate;
use node::server::Server;
use site::LinkId;
use site::driver::SiteLinks;

use super::links::{Arrival, Links};
use crate::disk::SimDisk;
use crate::net::ConnId;
use crate::world::{Micros, Pid, Universe};

pub(super) struct SiteSide<'s> {
    site: SiteLinks<'s>,
    disk: SimDisk,
    links: Links<LinkId>,
    is_woken: Arc<AtomicBool>,
}

impl<'s> SiteSide<'s> {
    /// `None` unless the server is a site.
    pub fn of(pid: Pid, server: &'s Server, executor: usize, disk: SimDisk) -> Option<Self> {
        let is_woken = Arc::new(AtomicBool::new(true));
        let flag = is_woken.clone();
        let wake = move || flag.store(true, Ordering::Relaxed);
        let site = SiteLinks::new(server.handle(), OutputGate::new(server), &server.features, executor, wake)?;
        Some(SiteSide { site, disk, links: Links::new(pid), is_woken })
    }

    /// False if the connection is not one of the site's links.
    pub fn arrived(&mut self, conn: ConnId, arrival: Arrival<'_>, u: &Universe) -> bool {
        self.links.arrived(conn, arrival, u, |link, event| {
            self.is_woken.store(true, Ordering::Relaxed);
            self.site.handle(link, event);
        })
    }

    /// A wake needs no timer: every event ends with a turn.
    pub fn deadline(&self) -> Micros {
        self.site.links.due_ms() * 1000
    }

    /// Takes a turn if one is due. No lock is held.
    pub fn turn(&mut self, u: &mut Universe) {
        if !self.disk.is_dark() && (self.is_woken.swap(false, Ordering::Relaxed) || self.deadline() <= u.now) {
            self.site.turn(&mut self.links);
            self.links.flush(u, false, |link, event| self.site.handle(link, event));
        }
    }
}
