//! The servers of the group or the named cluster that the named server belongs to.

use client::Address;
use cluster_admin::defect::{Area, defects};
use inspect::access::Failure;
use inspect::group;
use inspect::picture::{Picture, Server, order};
use inspect::survey::Surveyor;
use inspect::text::shown;

use super::options::Request;
use super::plan::{WAIT, ensure};
use crate::error::{Error, Result};
use crate::screen::say;
use crate::upgrade::fleet::{DEPTH, address_of};
use crate::upgrade::members::{lost_node, silence};
use crate::upgrade::release::check_supported;

pub struct Layout {
    /// The named server comes first.
    pub picture: Picture,
    pub name: String,
    pub is_cluster: bool,
    /// In a cluster, all its nodes.
    pub members: Vec<Address>,
    /// The other replicas, except those that run Redis or Valkey.
    pub standbys: Vec<Address>,
    /// The standbys that the members remember, and that do not replicate.
    pub stale: Vec<Address>,
}

pub fn survey(request: &Request) -> Result<Picture> {
    Ok(Surveyor::new(&request.access, DEPTH).survey(&[request.access.server.address()]).allow_unreachable()?)
}

pub fn check_login(request: &Request, picture: &Picture) -> Result<()> {
    let is_member_user = request.access.server.user.as_deref() == Some(b"_member");
    let is_open = !picture.data().any(Server::has_member_password);
    ensure!(is_member_user || is_open, "this task needs --user _member, with the member-password");
    Ok(())
}

impl Layout {
    /// For a task that changes the group.
    pub fn read(request: &Request) -> Result<Layout> {
        let layout = Layout::of(survey(request)?)?;
        layout.check_kind(request)?;
        check_supported(layout.picture.servers.iter().map(|it| (&it.address, &it.info)))?;
        let is_complete = request.listed.len() <= layout.members.len() && lost_node(&layout.picture).is_none();
        ensure!(
            is_complete || !layout.is_cluster,
            "a node is blank, or not in the cluster. Run `rubellite cluster` first"
        );
        check_login(request, &layout.picture).map(|()| layout)
    }

    pub fn of(picture: Picture) -> Result<Layout> {
        let node = picture.data().find(|it| it.info.get("cluster_name").is_some() && !it.nodes.is_empty());
        if let Some(Server { info, nodes, .. }) = node {
            let nodes = nodes.iter().filter(|it| !it.has_flag("handshake") && !it.has_flag("noaddr"));
            let (name, mut members) = (info.text("cluster_name").to_owned(), Vec::from_iter(nodes.map(address_of)));
            ensure!(members.len() > 1, "{} has not joined a cluster. Name another node", picture.servers[0].address);
            members.sort_by_key(order);
            return Ok(Layout { picture, name, is_cluster: true, members, standbys: Vec::new(), stale: Vec::new() });
        }
        let members = picture.listed();
        ensure!(
            !members.is_empty(),
            "{} is no member of a group or a named cluster, and leads to none",
            picture.servers[0].address
        );
        let name = picture.data().find_map(|server| server.info.get("group_name")).unwrap_or_default().to_owned();
        let stale = Vec::from_iter(inspect::standbys::stale(&picture));
        let links = Vec::from_iter(picture.data().flat_map(|it| it.info.replicas()).map(|link| link.address));
        let is_standby = |it: &&Server| match it.info.is_empty() {
            _ if it.addresses().any(|own| stale.contains(own) || members.contains(own)) => false,
            true => links.contains(&it.address) && !picture.has_vanished(it) && !picture.is_foreign(it),
            false => picture.is_standby(it) && it.program().0 == "Rubellite",
        };
        let standbys = picture.servers.iter().filter(is_standby).map(|it| it.address.clone()).collect();
        Ok(Layout { picture, name, is_cluster: false, members, standbys, stale })
    }

    pub fn check_kind(&self, request: &Request) -> Result<()> {
        let named = &self.picture.servers[0].address;
        ensure!(
            request.accepts_cluster || !self.is_cluster,
            "{named} is no member of a group. Use `rubellite cluster`"
        );
        Ok(())
    }

    /// The title of the step that ends most tasks.
    pub fn wait_title(&self) -> &'static str {
        if self.is_cluster { "wait until the cluster is whole" } else { WAIT }
    }

    pub fn has(&self, address: &Address) -> bool {
        self.members.contains(address) || self.picture.find(address).is_some()
    }

    /// The members, and then the standbys that replicate.
    pub fn running(&self) -> Vec<Address> {
        [&self.members[..], &self.standbys].concat()
    }

    /// The same, followed by the stale standbys.
    pub fn all(&self) -> Vec<Address> {
        [&self.running()[..], &self.stale].concat()
    }

    /// Reads servers that a task cannot do without.
    pub fn require(&self, request: &Request, addresses: &[Address]) -> Result<Vec<Server>> {
        const FORGET: &str = "If it is no longer a standby, run `rubellite group forget`";
        let servers = request.fleet(addresses).read_all().servers;
        for server @ Server { address, .. } in &servers {
            let is_standby = self.stale.contains(address) || self.standbys.contains(address);
            let remedy = if is_standby { FORGET } else { "This task needs it" };
            ensure!(server.failure().is_none(), "{address} {}. {remedy}", silence(server));
            let follows = server.is_replica()
                && !server.is_member()
                && (self.standbys.contains(address) || group::list(&server.info).any(|it| self.members.contains(&it)));
            ensure!(!is_standby || follows, "{address} is no replica of this group. {remedy}");
        }
        Ok(servers)
    }

    /// Names the replicas that no task manages.
    pub fn warn_of_left_out(&self) -> Result<()> {
        for it in self.picture.servers.iter().filter(|it| self.picture.is_foreign(it)) {
            say(&format!("Warning: the replica {} is not known to run Rubellite, and is left out.", it.address))?;
        }
        let warn = |it: &Address| {
            say(&format!("Warning: the standby {it} does not follow the group; see `rubellite doctor`."))
        };
        self.stale.iter().try_for_each(warn)
    }

    pub fn warn_of_weak_settings(&self) -> Result<()> {
        let field = if self.is_cluster { "cluster_weakened" } else { "group_weakened" };
        for member in self.picture.data().filter(|it| self.is_cluster || it.is_member()) {
            let names = shown(member.info.text(field));
            if !names.is_empty() {
                let remedy = "These settings protect less than a group's defaults; see `rubellite doctor`";
                say(&format!("Warning: {} has {field}:{names}. {remedy}.", member.address))?;
            }
        }
        Ok(())
    }
}

pub fn leads(server: &Server) -> bool {
    server.info.is_leading()
}

pub fn is_stopped(server: &Server) -> bool {
    server.away == Some(Failure::NotListening)
}

/// Fails if a primary refuses all writes. One that is out of memory passes, since it still serves deletes.
pub fn check_writes(Server { address, info, config, .. }: &Server) -> Result<()> {
    let refusal = defects(info, config, None).into_iter().find(|it| matches!(it.area, Area::Fence | Area::Writes));
    refusal.map_or(Ok(()), |it| Err(Error::Check(shown(&format!("{address} {it}; see `rubellite doctor`")))))
}
