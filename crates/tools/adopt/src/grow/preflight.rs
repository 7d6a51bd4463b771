//! What may have changed since the switchover. `back` and `finish` check it before they change anything.

use inspect::picture::order;
use operate::Error as Common;
use operate::wait::Seen;

use super::nodes;
use super::spread::wait_until_ready;
use super::switch::{DISCARD, NODE_LEADS};
use crate::error::{Error, Result};
use crate::place::doors::{self, Who};
use crate::place::seat;
use crate::step::Step;
use crate::work::Work;

/// Fails unless the old server can get every write. With `force` it becomes the primary with the data that it has.
pub fn before_back(work: &mut Work, force: bool) -> Result<()> {
    let Some(pair) = work.record.pairs.first().cloned() else { return Ok(()) };
    let Some(doors) = doors::noted(&work.record, &pair) else { return Ok(()) };
    if force {
        work.screen.tell("with --force, users and settings that were changed since the switchover are not copied back");
        return work.record.set_note(NODE_LEADS, DISCARD);
    } else if work.record.note(NODE_LEADS) != Some("yes") {
        return Ok(());
    }
    let mut old = seat::find(work, &pair, &doors, Who::Old)?.ok_or_else(|| Error::Unreachable(pair.old.clone()))?;
    work.connect(&pair.ours()).map_err(|error| Error::NoWayBack(format!("{error}. Start that node")))?;
    nodes::wait_until_loaded(work, &pair.ours())?;
    if old.leads() {
        let (info, (host, port)) = (old.link.info()?, order(&pair.ours()));
        if old.is_public && (info.number("rdb_changes_since_last_save") > 0 || info.number("rdb_saves") > 0) {
            return Err(Error::NoWayBack(format!(
                "{} was restarted as a primary, and may have accepted writes that Rubellite lacks. To drop those, run REPLICAOF \
                 {host} {port} on it",
                pair.old
            )));
        }
    } else {
        let synced = work.wait("waiting for the old server to sync", |_| {
            let info = old.link.info()?;
            let state =
                format!("{} bytes received{}", info.number("master_sync_read_bytes"), info.text("loading_loaded_perc"));
            Ok(if info.is_linked() { Seen::Is(()) } else { Seen::NotYet(state) })
        });
        synced.map_err(|error| match error {
            Error::Common(Common::TimedOut { .. }) => Error::NoWayBack(format!(
                "the old server cannot sync from {}; their logs say why. If it lacks a data type, delete those \
                 keys, and run SAVE on that node",
                pair.ours()
            )),
            other => other,
        })?;
    }
    Ok(())
}

/// The first step of `finish`. The other nodes get their settings from the first.
pub struct Refresh;

impl Step for Refresh {
    fn name(&self) -> String {
        "refresh".to_owned()
    }

    fn plan(&self) -> String {
        "save the users and settings of the first node".to_owned()
    }

    fn repeats(&self) -> bool {
        true
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        let first = work.record.pairs[0].ours();
        wait_until_ready(work, std::slice::from_ref(&first))?;
        let mut link = work.connect(&first)?;
        // Replicas and slot migrations log in with these, which a change of passwords may have outdated.
        let user = link.setting("masteruser")?.filter(|user| !user.is_empty());
        let password = link.setting("masterauth")?.unwrap_or_default();
        let reply = work.connect(&first)?.try_ask(&["AUTH", user.as_deref().unwrap_or("default"), &password])?;
        let server = &work.access.server;
        if let Some(password) = server.password.as_deref().filter(|_| reply.as_error().is_some()) {
            let user = server.user.as_deref().unwrap_or_default();
            link.ask(&[&b"CONFIG"[..], b"SET", b"masteruser", user, b"masterauth", password])?;
        }
        link.try_ask(&["ACL", "SAVE"])?;
        Ok(link.try_ask(&["CONFIG", "REWRITE"]).map(drop)?)
    }

    fn undo(&self, _: &mut Work) -> Result<()> {
        Ok(())
    }
}
