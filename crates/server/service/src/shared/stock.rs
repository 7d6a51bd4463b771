//! Which [lines of a stock `redis.conf`](config::STOCK_LINES) a member of a group or a node of a named cluster ignores.
//!
//! Invariants
//! 1. Only a node that joins with all four lines ignores any. An upgrade therefore changes no node's settings.
//! 2. The baseline records that before the node's other files show that it has joined.
//! 3. A line stays ignored until `CONFIG REWRITE` writes its value, even if it leaves the file and returns. So a template
//!    with one line edited does not turn off the AOF. All four are ignored whenever they return together.

use std::path::Path;
use std::sync::Arc;

use config::{Config, STOCK_LINES};
use node::server::{LogLevel, Server};
use persistence::load::peek;
use platform::{Disk, Host, Platform};
use statefile::{DURABILITY, GROUP};

use super::baseline::Baseline;
use super::files;
use super::state::SharedConfig;

/// Takes the ignored lines out of the configuration of a starting server. The error is for the log.
pub(crate) fn at_start(config: &mut Arc<Config>, platform: &Platform) -> Result<(), String> {
    let (disk, is_named) = (&*platform.disk, config.cluster.name.is_some());
    let state = if is_named { DURABILITY.of_port(config.main_port()) } else { GROUP.name.to_owned() };
    let has_state = disk.len(Path::new(&state)).is_some();
    if !is_named && !has_state && config.group.list.is_none() {
        return Ok(());
    }
    let (mut lines, baseline) = (config.stock_lines(), files::peek_baseline(disk));
    let (has_all, record) = (lines.len() == STOCK_LINES.len(), baseline.as_ref().and_then(|it| it.stock_lines.clone()));
    match &record {
        Some(record) => lines = ignored_with(record, config),
        None if has_all && (!has_state || baseline.is_none() && may_ignore_unrecorded(config, disk)) => {}
        None => return Ok(()),
    }
    if !lines.is_empty() {
        Arc::make_mut(config).ignore_stock_lines(&lines);
        log(&*platform.host, config, &lines);
    }
    if has_all && record.as_ref() != Some(&lines) {
        // The second read reports a damaged file.
        let mut baseline = baseline.or_else(|| files::read_baseline(platform)).unwrap_or_default();
        baseline.ignore_stock_lines(lines, config);
        match files::write_baseline(disk, &baseline) {
            Err(why) if !has_state => return Err(format!("{}: {why}", topic(config))),
            Err(why) => platform.warning(format!("{}: {why}", topic(config))),
            Ok(()) => {}
        }
    }
    Ok(())
}

/// The stock lines of these files that a node with this record ignores.
pub(super) fn ignored_with(record: &[&str], files: &Config) -> Vec<&'static str> {
    let mut lines = files.stock_lines();
    let has_all = lines.len() == STOCK_LINES.len();
    lines.retain(|name| has_all || record.contains(name));
    lines
}

/// Decides for a node that has run before, but has no baseline.
fn may_ignore_unrecorded(config: &Config, disk: &dyn Disk) -> bool {
    let mut with_aof = config.clone();
    with_aof.aof.appendonly = true;
    // Every release with the directive `cluster` writes a baseline, so this node is only now getting a name.
    let is_joining = config.cluster.name.is_some() && config.security.shared_config;
    // An AOF that its lines forbid shows that it has ignored them.
    let has_lost_record = !config.aof.appendonly && peek::has_aof(disk, &with_aof);
    let has_stale_aof = !config.aof.appendonly
        && (peek::hides_later_snapshot(disk, &with_aof) || has_lost_record && !peek::loads_aof(disk, &with_aof));
    (is_joining || has_lost_record) && !has_stale_aof
}

/// A running server enters a group. Takes the lines out of what its `own` files say, and returns their directives.
pub(crate) fn at_entry(server: &Server, own: &mut Config) -> Vec<&'static str> {
    let lines = own.stock_lines();
    let Some(shared) = server.features.get::<SharedConfig>().filter(|_| lines.len() == STOCK_LINES.len()) else {
        return Vec::new();
    };
    own.ignore_stock_lines(&lines);
    shared.edits.lock().ignore_stock_lines(lines.clone(), own);
    log(&*server.host, own, &lines);
    lines
}

/// Writes the record of such a server, if it has one. It waits for the disk.
pub(crate) fn save_entry(server: &Server) -> Result<(), String> {
    let shared = SharedConfig::of(server).filter(|it| it.edits.lock().baseline.stock_lines.is_some());
    shared.map_or(Ok(()), |it| it.save_baseline(&*server.disk))
}

/// `CONFIG REWRITE` has written this configuration, so its lines are meant. It waits for the disk.
pub(crate) fn note_rewritten(server: &Server, config: &Config) {
    let Some(shared) = server.features.get::<SharedConfig>() else { return };
    let mut edits = shared.edits.lock();
    let Some(mut names) = edits.baseline.stock_lines.take() else { return };
    let meant = config.with_stock_values();
    names.retain(|name| !meant.contains(name));
    let stock_lines = (meant.len() < STOCK_LINES.len()).then_some(names);
    edits.baseline.stock_lines.clone_from(&stock_lines);
    drop(edits);
    // A node that shares its configuration saves its whole baseline next.
    if !config.security.shared_config
        && let Err(why) = files::write_baseline(&*server.disk, &Baseline { stock_lines, ..Baseline::default() })
    {
        server.host.log(LogLevel::Warning, &format!("{}: {why}", topic(config)));
    }
}

/// The directives whose stock lines this server ignores.
pub(crate) fn ignored(server: &Server) -> Vec<&'static str> {
    let shared = server.features.get::<SharedConfig>();
    let mut names = shared.and_then(|it| it.edits.lock().baseline.stock_lines.clone()).unwrap_or_default();
    let config = server.control.load().config.clone();
    names.retain(|name| config.ignores_stock_line(name));
    names
}

fn topic(config: &Config) -> &'static str {
    if config.cluster.name.is_some() { "Cluster" } else { "Group" }
}

fn log(host: &dyn Host, config: &Config, names: &[&str]) {
    let lines = STOCK_LINES.iter().filter(|(name, _)| names.contains(name));
    let lines = Vec::from_iter(lines.map(|(name, value)| format!("'{name} {value}'"))).join(", ");
    let advice = "To apply one of them, use CONFIG SET or repeat its line";
    let text = format!("{}: these lines of a stock redis.conf are ignored: {lines}. {advice}", topic(config));
    host.log(LogLevel::Notice, &text);
}
