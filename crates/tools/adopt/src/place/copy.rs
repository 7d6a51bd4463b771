//! Ours starts as a replica beside the old server, copies, and is compared.

use std::time::{Duration, Instant};

use discovery::Fields;
use inspect::text;
use operate::config_file::quoted;
use operate::link::Link;
use operate::settings::Settings;
use operate::wait::Seen;

use super::doors::{self, Door};
use crate::deployment::Kind;
use crate::error::{Error, Result};
use crate::inherit;
use crate::pair::Pair;
use crate::step::Step;
use crate::work::Work;
use crate::{guard, link_tls, ours};

/// How long the same refusal may come back before it counts.
const REFUSED: Duration = Duration::from_secs(8);

/// Differences that are named.
const NAMED: usize = 5;

/// What the old server tells Sentinels and clients of itself, and what somebody says who shall not be found. Ours does the one
/// from the hand-over on.
pub const ANNOUNCED: [(&str, &str); 4] = [
    ("replica-announced", "no"),
    ("replica-priority", "0"),
    ("replica-announce-ip", ""),
    ("replica-announce-port", "0"),
];

pub struct Start(pub Pair);
pub struct Compare(pub Pair);

impl Step for Start {
    fn name(&self) -> String {
        format!("start-{}", self.0.number)
    }

    fn plan(&self) -> String {
        let Pair { old, port, .. } = &self.0;
        format!("start Rubellite ({}) on port {port} as a replica, with the settings of {old}", self.0.name())
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        let pair = &self.0;
        let doors = doors::give(work, pair)?;
        let ours = pair.ours();
        ours::start(work, pair, &ours, |work| configuration(work, pair, &doors))?;
        Ok(())
    }

    fn undo(&self, work: &mut Work) -> Result<()> {
        ours::server(&work.record, &self.0).stop()?;
        // The next adoption may find other settings. What was copied stays.
        let files = ours::server(&work.record, &self.0).files;
        let _ = std::fs::remove_file(&files.config);
        link_tls::restore(work, &self.0.old).unwrap_or_else(|error| work.screen.tell(&error.to_string()));
        Ok(())
    }
}

/// The old server's settings, at our ports, and nobody learns of it.
fn configuration(work: &mut Work, pair: &Pair, doors: &[Door]) -> Result<Settings> {
    let mut link = work.connect(&pair.old)?;
    // With replicas or Sentinels, the plan requires that the deployment replicates over TLS already.
    if work.record.kind == Kind::One && work.access.server.is_secure() {
        link_tls::set(work, &mut link)?;
    }
    let mut settings = inherit::settings(work, &pair.old)?;
    for (name, _) in ANNOUNCED {
        // Without a value it is at its default, and so is ours.
        if let Some(value) = link.setting(name)?.filter(|value| !value.is_empty()) {
            work.record.set_note(&format!("{name}-{}", pair.number), &value)?;
        }
    }
    let info = link.info()?;
    work.record.set_note(&format!("old-{}", pair.number), info.text("config_file"))?;
    guard::note_source(&mut work.record, pair, &info)?;
    let text = &mut settings.text;
    text.push_str(&format!("{} yes\n", guard::DIRECTIVE));
    for name in ["port", "tls-port"] {
        let port = doors.iter().find(|door| door.name == name).map_or(0, |door| door.ours);
        text.push_str(&format!("{name} {port}\n"));
    }
    let (host, port) = match (info.get("master_host"), info.int("master_port")) {
        (Some(host), Some(port)) if info.is("role", "slave") => (host.to_owned(), port as u16),
        _ => (pair.host().to_owned(), link_door(&mut link, doors)?.public),
    };
    text.push_str(&format!("replicaof {} {port}\n", quoted(host.as_bytes())));
    let hidden = ANNOUNCED.iter().filter(|(_, hidden)| !hidden.is_empty());
    text.extend(hidden.map(|(name, hidden)| format!("{name} {hidden}\n")));
    Ok(settings)
}

/// The door at which other servers come in.
pub fn link_door<'a>(link: &mut Link, doors: &'a [Door]) -> Result<&'a Door> {
    let is_secure = link.setting("tls-replication")?.is_some_and(|value| value == "yes");
    let name = if is_secure { "tls-port" } else { "port" };
    doors.iter().find(|door| door.name == name).or(doors.first()).ok_or_else(|| Error::NoPorts(link.address.clone()))
}

impl Step for Compare {
    fn name(&self) -> String {
        format!("compare-{}", self.0.number)
    }

    fn plan(&self) -> String {
        format!("wait for the full sync of {}, and compare the data", self.0.name())
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        let pair = &self.0;
        wait_for_copy(work, pair)?;
        let compared = work.compare(&pair.old, &pair.ours())?;
        work.screen.tell(&compared.line());
        if !compared.different.is_empty() {
            let named = compared.different.iter().take(NAMED).cloned().collect::<Vec<_>>().join(", ");
            return Err(Error::KeysDiffer { old: pair.old.clone(), keys: named });
        }
        work.busy.insert(pair.number, compared.busy);
        Ok(())
    }

    fn undo(&self, _: &mut Work) -> Result<()> {
        Ok(())
    }
}

/// Until ours has a whole copy, and its link stands.
fn wait_for_copy(work: &mut Work, pair: &Pair) -> Result<()> {
    let (old, ours) = (pair.old.clone(), pair.ours());
    let mut refused: Option<(String, Instant)> = None;
    let own = work.wait("waiting for the full sync", |work| {
        let info = work.info(&ours)?;
        if info.is_linked() && !info.is("master_sync_in_progress", "1") {
            return Ok(Seen::Is(info));
        }
        if guard::is_refusing(&info) {
            guard::overrule(work, pair)?;
        }
        // The reason is that of the last attempt, and stays during the next sync.
        match (info.get("master_link_down_reason").filter(|_| !info.is("master_sync_in_progress", "1")), &refused) {
            (Some(why), Some((before, since))) if why == before && since.elapsed() > REFUSED => {
                return Err(Error::SyncFailed { from: old.clone(), reason: why.to_owned() });
            }
            (Some(why), Some((before, _))) if why == before => {}
            (why, _) => refused = why.map(|why| (why.to_owned(), Instant::now())),
        }
        // What the old one does meanwhile is a sign of life, too.
        let theirs = work.info(&old).unwrap_or_default();
        Ok(Seen::NotYet(progress(&info, &theirs)))
    })?;
    // A server that an earlier release has started does not know the directive.
    work.connect(&ours)?.try_ask(&["CONFIG", "SET", guard::DIRECTIVE, "yes"])?;
    let theirs = work.info(&old)?;
    match own.is("master_replid", theirs.text("master_replid")) {
        true => guard::note_source(&mut work.record, pair, &theirs),
        false => Ok(()),
    }
}

fn progress(ours: &Fields, old: &Fields) -> String {
    match (
        ours.int("master_sync_read_bytes"),
        ours.int("master_sync_total_bytes"),
        old.int("current_save_keys_processed"),
    ) {
        _ if ours.is("loading", "1") => {
            format!("Rubellite is loading the snapshot, {} %", ours.text("loading_loaded_perc"))
        }
        (Some(read), Some(total), _) if read > 0 && total > 0 => {
            format!("{} of {} received", text::bytes(read), text::bytes(total))
        }
        (Some(read), ..) if read > 0 => format!("{} received", text::bytes(read)),
        (.., Some(keys)) if keys > 0 => format!("the old server is writing a snapshot, {}", text::several(keys, "key")),
        _ => "Rubellite has requested a full sync".to_owned(),
    }
}
