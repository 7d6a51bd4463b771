//! `rotate-password`: `member-password OLD` becomes `NEW OLD` on every server, and then `NEW`.
//!
//! At each moment, one of the two passwords is accepted by all servers and is in all their files. So any of them may
//! restart, and a rerun can log in.

use std::path::Path;

use inspect::access::Failure;
use inspect::picture::Server;
use inspect::survey::Gap;

use super::files::{self, PASSWORD};
use super::layout::{Layout, survey};
use super::options::Request;
use super::plan::{carry_out, ensure, joined};
use crate::error::{Error, Result};
use crate::upgrade::fleet::Fleet;
use crate::upgrade::operation::Operation;

const CLOSE: &str = "close the connections that have logged in as _member";
const PROXIES: &str = "Afterwards, give the cluster's proxies the new password, and restart them.\n";

pub fn run(mut request: Request, file: &Path) -> Result<()> {
    let text = std::fs::read_to_string(file).map_err(Error::file(file))?;
    let new = text.trim_start_matches('\u{feff}').trim_ascii();
    let is_valid = !new.is_empty() && new.bytes().all(|byte| byte.is_ascii_graphic());
    ensure!(is_valid, "{} must hold one password of printable ASCII characters, without spaces", file.display());
    // The members drop the old password before the standbys do.
    let is_refusal = |failure: &Failure| matches!(failure, Failure::Login(reply) if reply.starts_with("WRONGPASS"));
    let is_dropped = match survey(&request) {
        Ok(picture) => {
            let (members, is_cluster) = (picture.listed(), picture.cluster().is_some());
            let servers = picture.servers.iter().filter(|it| is_cluster || members.contains(&it.address));
            servers.filter_map(Server::failure).any(|it| is_refusal(&it))
        }
        Err(error) => matches!(error, Error::Survey(Gap::Unreachable { failure, .. }) if is_refusal(&failure)),
    };
    if is_dropped {
        request.access.server.password = Some(new.into());
    }
    let (request, layout) = (&request, Layout::read(&request)?);
    let mut servers = layout.require(request, &layout.all())?;
    servers.retain(|server| layout.is_cluster || server.is_member() || server.has_member_password());
    for server @ Server { address, .. } in &servers {
        ensure!(server.has_member_password(), "{address} has no {PASSWORD}");
        files::check(request, server, PASSWORD)?;
    }
    files::update_copy(request, &layout, PASSWORD, None)?;

    let addresses = Vec::from_iter(servers.into_iter().map(|server| server.address));
    let names = joined(&addresses, ", ");
    let add = format!("add the new password on {names}, and to their files");
    let remove = "remove the old password from the servers and their files";
    let old = String::from_utf8_lossy(request.access.server.password.as_deref().unwrap_or_default());
    let (wait, proxies) = (layout.wait_title(), if layout.is_cluster { PROXIES } else { "" });
    carry_out(request, &addresses, &[add.as_str(), remove, CLOSE, wait], proxies, |operation| {
        let all = || 0..addresses.len();
        operation.step(&add, |it| {
            if request.shell.is_none() {
                // A file that cannot be written shows before any password changes.
                all().try_for_each(|at| it.send(at, &["CONFIG", "REWRITE"]))?;
            }
            all().try_for_each(|at| {
                let both = if old == new { files::running(it, at, PASSWORD)? } else { format!("{new} {old}") };
                set(request, it, at, &both)
            })
        })?;
        let mut access = request.access.clone();
        access.server.password = Some(new.into());
        operation.fleet = Fleet::of(&access, &addresses, None);
        operation.step(remove, |it| {
            all().try_for_each(|at| set(request, it, at, new))?;
            files::update_copy(request, &layout, PASSWORD, Some(new))
        })?;
        let kill = ["CLIENT", "KILL", "USER", "_member"];
        operation.step(CLOSE, |it| all().try_for_each(|at| it.send(at, &kill)))?;
        operation.step(wait, |it| {
            for at in all() {
                ensure!(files::running(it, at, PASSWORD)? == new, "{} has restarted meanwhile", addresses[at]);
            }
            it.fleet = Fleet::of(&access, &layout.running(), None);
            it.settle()
        })?;
        layout.warn_of_left_out()?;
        operation.conclude()?;
        Ok(format!("Only the new password is valid on {names}, also after a restart. {proxies}").trim_end().to_owned())
    })
}

fn set(request: &Request, operation: &mut Operation, at: usize, passwords: &str) -> Result<()> {
    operation.send(at, &["CONFIG", "SET", PASSWORD, passwords])?;
    files::save(request, operation, at, PASSWORD, passwords)
}
