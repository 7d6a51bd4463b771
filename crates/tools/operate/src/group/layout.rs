//! The members and standbys of the group that the named server belongs to.

use client::Address;
use inspect::access::Failure;
use inspect::group;
use inspect::picture::{Picture, Server};
use inspect::survey::Surveyor;

use super::options::Request;
use super::plan::ensure;
use crate::error::Result;
use crate::screen::say;
use crate::upgrade::fleet::DEPTH;

pub struct Layout {
    /// The named server comes first.
    pub picture: Picture,
    pub name: String,
    pub members: Vec<Address>,
    /// The other replicas, except those that run Redis or Valkey.
    pub standbys: Vec<Address>,
    /// The standbys that the members remember, and that do not replicate.
    pub stale: Vec<Address>,
}

pub fn survey(request: &Request) -> Result<Picture> {
    Ok(Surveyor::new(&request.access, DEPTH).survey(&[request.access.server.address()]).allow_unreachable()?)
}

impl Layout {
    /// For a task that changes the group.
    pub fn read(request: &Request) -> Result<Layout> {
        let layout = Layout::of(survey(request)?)?;
        let is_member_user = request.access.server.user.as_deref() == Some(b"_member");
        let is_open = !layout.picture.data().any(Server::has_member_password);
        ensure!(is_member_user || is_open, "this task needs --user _member, with the member-password");
        Ok(layout)
    }

    pub fn of(picture: Picture) -> Result<Layout> {
        let members = picture.listed();
        ensure!(!members.is_empty(), "{} is no member of a group, and leads to none", picture.servers[0].address);
        let name = picture.data().find_map(|server| server.info.get("group_name")).unwrap_or_default().to_owned();
        let stale = Vec::from_iter(inspect::standbys::stale(&picture));
        let links = Vec::from_iter(picture.data().flat_map(|it| it.info.replicas()).map(|link| link.address));
        let is_standby = |it: &&Server| match it.info.is_empty() {
            _ if it.addresses().any(|own| stale.contains(own) || members.contains(own)) => false,
            true => links.contains(&it.address) && !picture.has_vanished(it),
            false => picture.is_standby(it) && it.program().0 == "Rubellite",
        };
        let standbys = picture.servers.iter().filter(is_standby).map(|it| it.address.clone()).collect();
        Ok(Layout { picture, name, members, standbys, stale })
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
            ensure!(server.failure().is_none(), "{address} is unreachable: {}. {remedy}", server.silence());
            let follows = server.is_replica()
                && !server.is_member()
                && (self.standbys.contains(address) || group::list(&server.info).any(|it| self.members.contains(&it)));
            ensure!(!is_standby || follows, "{address} is no replica of this group. {remedy}");
        }
        Ok(servers)
    }

    pub fn warn_of_stale(&self) -> Result<()> {
        let warn = |it: &Address| {
            say(&format!("Warning: the standby {it} does not follow the group; see `rubellite doctor`."))
        };
        self.stale.iter().try_for_each(warn)
    }
}

pub fn leads(server: &Server) -> bool {
    server.info.is("durability_state", "leading")
}

pub fn is_stopped(server: &Server) -> bool {
    server.away == Some(Failure::NotListening)
}

/// 0.6.0 does not report its command line, and ignores a part of the state that a restore prepares.
pub fn check_release(server: &Server) -> Result<()> {
    ensure!(
        server.info.get("config_arguments").is_some(),
        "{} runs an earlier release. Upgrade it first",
        server.address
    );
    Ok(())
}

/// Fails if a primary refuses writes. One that is out of memory still serves deletes.
pub fn check_writes(primary: &Server) -> Result<()> {
    let (Server { address, info, .. }, needed) = (primary, primary.config.number("min-replicas-to-write"));
    let is_fenced = info.get("min_slaves_good_slaves").is_some() && needed > info.number("connected_slaves");
    ensure!(!is_fenced, "{address} refuses writes, as after a switch: min-replicas-to-write is {needed}");
    let error = info.text("serving_write_error");
    ensure!(["", "none", "OOM"].contains(&error), "{address} refuses writes with {error}; see `rubellite doctor`");
    Ok(())
}
