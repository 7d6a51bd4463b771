//! Gives each data file one owner, although several servers may share a directory.
//!
//! | File | If another server has it |
//! |---|---|
//! | The AOF | The start or `CONFIG SET` is refused. Redis and Valkey claim nothing, and are found by their open files |
//! | The snapshot | This server uses `dump-PORT.rdb`. It records that at once, because its next start may come before its first save |
//!
//! A server without save points does not claim the configured snapshot, so that a cache never displaces a server that persists.

use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use config::{Config, Reason};
use parking_lot::Mutex;
use platform::disk::path;
use runtime::files::{self, Claims};
use runtime::{entropy, errno, log};
use statefile::SNAPSHOT_NAME;

/// A start waits this long for a server that is exiting before it takes another snapshot.
const SNAPSHOT_WAIT: Duration = Duration::from_millis(500);
/// The same before it refuses. A process frees its memory before it closes its files.
const REFUSAL_WAIT: Duration = Duration::from_secs(5);
/// The same for a server with this address. After closing its port, it may upload to its archive for ten seconds.
const PREDECESSOR_WAIT: Duration = Duration::from_secs(12);

/// `dir`, and the claims in it.
static OWNED: Mutex<Option<(Vec<u8>, Claims)>> = Mutex::new(None);

enum Conflict {
    Aof(String),
    Snapshot(Vec<u8>),
    /// The other server has the same port, so no later start could tell the two apart.
    Address(Vec<u8>),
}

impl Conflict {
    fn text(self) -> String {
        let (name, which) = match self {
            Conflict::Aof(text) => return text,
            Conflict::Snapshot(name) => (name, ""),
            Conflict::Address(name) => (name, " with the same port"),
        };
        let name = path(&name).display();
        format!(
            "Another server{which} uses the snapshot {name}. Stop it, or give this server its own dir or dbfilename"
        )
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Choice {
    /// Only `dbfilename` as it is.
    Exact,
    /// The snapshot that the last start used.
    Recorded,
    /// That, or else a new name.
    Any,
}

/// Claims the files before anything reads them, and may change `dbfilename`. `listens` fails if a port is in use, which is the
/// better explanation of a second start by mistake.
pub fn begin(config: &mut Config, listens: impl Fn(&Config) -> Result<(), String>) -> Result<(), String> {
    let (began, mut has_waited) = (Instant::now(), false);
    loop {
        let choice = if began.elapsed() < SNAPSHOT_WAIT { Choice::Recorded } else { Choice::Any };
        let Err(conflict) = claim(config, choice, true) else { return Ok(()) };
        if !std::mem::replace(&mut has_waited, true) {
            listens(config)?;
        }
        if began.elapsed() > if matches!(conflict, Conflict::Address(_)) { PREDECESSOR_WAIT } else { REFUSAL_WAIT } {
            return Err(conflict.text());
        }
        // It is random, so that one of two simultaneous starts wins.
        std::thread::sleep(Duration::from_millis(10 + entropy::seed() % 40));
    }
}

/// Follows `CONFIG SET`. After an error the claims are unchanged.
pub fn change(old: &Config, new: &mut Config) -> Result<(), Reason> {
    let has_moved = old.general.dir != new.general.dir;
    let is_renamed = old.snapshot.dbfilename != new.snapshot.dbfilename;
    let begins_saving = old.snapshot.save.is_empty() && !new.snapshot.save.is_empty();
    let needs = |config: &Config| (aof_name(config), claims_snapshot(config), addresses(config));
    if !has_moved && !is_renamed && !begins_saving && needs(old) == needs(new) || OWNED.lock().is_none() {
        return Ok(());
    }
    let choice = if !is_renamed && (has_moved || begins_saving) { Choice::Any } else { Choice::Exact };
    if is_renamed && new.sources.own_snapshot.as_ref().is_some_and(|(_, own)| *own != new.snapshot.dbfilename) {
        new.sources.own_snapshot = None;
    }
    // A server that has no claim on its snapshot needs none for a change that leaves the snapshot alone.
    let is_wanted = is_renamed || choice == Choice::Any || claims_snapshot(new);
    let result = match is_wanted {
        true => claim(new, choice, has_moved),
        false => with_claims(new, |claims| hold(claims, new, Vec::new())),
    };
    result.map_err(|conflict| Reason::new(conflict.text()))
}

/// Sets `dbfilename` to the snapshot that a start would use again.
pub fn recall(config: &mut Config) {
    let configured = config.configured_dbfilename().to_vec();
    let own = addresses(config).iter().rev().find_map(|address| {
        let default = own_name(&configured, address);
        let text = runtime::source::read(&SNAPSHOT_NAME.beside(path(&default))).ok()?;
        let name = text.strip_suffix(b"\n").filter(|name| path(name).file_name() == Some(path(name).as_os_str()));
        Some(name.map_or(default, <[u8]>::to_vec))
    });
    config.use_snapshot(own.unwrap_or(configured));
}

/// Gives up all claims, for the next server.
pub fn release() {
    *OWNED.lock() = None;
}

/// Whether another server has claimed this file of the working directory.
pub fn is_foreign(file: &Path) -> bool {
    OWNED.lock().as_ref().is_some_and(|(_, claims)| claims.is_taken(file.as_os_str().as_encoded_bytes()))
}

/// Fails if another process uses the AOF `appenddirname/appendfilename` in `dir`.
pub fn check_aof(dir: &Path, name: &Path) -> Result<(), String> {
    let bytes = name.as_os_str().as_encoded_bytes();
    if OWNED.lock().as_ref().is_some_and(|(home, claims)| path(home) == dir && claims.holds(bytes)) {
        return Ok(());
    }
    let is_taken = Claims::open(dir).is_ok_and(|claims| claims.is_taken(bytes));
    if is_taken || has_writer(&dir.join(name), dir) { Err(aof_in_use(dir, name)) } else { Ok(()) }
}

fn aof_in_use(dir: &Path, name: &Path) -> String {
    let aof = dir.join(name);
    format!(
        "Another process is writing the AOF {}. Stop it, or give this server its own dir or appenddirname",
        aof.display()
    )
}

fn has_writer(aof: &Path, dir: &Path) -> bool {
    let stem = aof.file_name().unwrap_or_default();
    let is_part = |name: &[u8]| {
        let of_stem = |name| <[u8]>::strip_prefix(name, stem.as_encoded_bytes());
        // Redis writes `temp-STEM.incr` until its first base is complete.
        let Some(rest) = of_stem(name).or_else(|| of_stem(name.strip_prefix(b"temp-")?)) else { return false };
        let kind = String::from_utf8_lossy(rest).replace(|c: char| c.is_ascii_digit(), "");
        ["", ".manifest", ".position", ".incr", "..incr.aof"].contains(&&*kind) && (rest.is_empty() || rest[0] == b'.')
    };
    let entries = std::fs::read_dir(aof.parent().unwrap_or(dir)).into_iter().flatten().flatten();
    let parts = entries.filter(|entry| is_part(entry.file_name().as_encoded_bytes())).map(|entry| entry.path());
    // Before Redis 7, the AOF was one file in `dir`.
    parts.chain([dir.join(stem)]).any(|file| file.is_file() && files::has_other_writer(&file))
}

fn aof_name(config: &Config) -> Option<Vec<u8>> {
    config.aof.appendonly.then(|| [&config.aof.appenddirname[..], &config.aof.appendfilename].join(&b'/'))
}

fn claims_snapshot(config: &Config) -> bool {
    !config.snapshot.save.is_empty() || config.configured_dbfilename() != config.snapshot.dbfilename
}

/// What distinguishes this server in a file name: its port or Unix socket, and a longer form for servers that share that.
fn addresses(config: &Config) -> [String; 2] {
    let is_loopback = |bind: &&Vec<u8>| String::from_utf8_lossy(bind).parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let (short, place) = match (config.main_port(), &config.network.unixsocket) {
        (0, Some(socket)) => (path(socket).file_stem().unwrap_or_default().to_string_lossy().into(), &socket[..]),
        // Any other address may be that of a pod, whose successor has a new one and must not start empty beside it.
        (port, _) => (port.to_string(), config.network.bind.first().filter(is_loopback).map_or(&[][..], Vec::as_slice)),
    };
    let long = format!("{}-{short}", String::from_utf8_lossy(place));
    [short, long].map(|text| text.replace(|c: char| !c.is_ascii_alphanumeric(), "-"))
}

/// `dump-6380.rdb`
fn own_name(configured: &[u8], address: &str) -> Vec<u8> {
    let stem = path(configured).file_stem().map_or(0, |stem| stem.len());
    [&configured[..stem], b"-", address.as_bytes(), &configured[stem..]].concat()
}

/// A directory that cannot be opened has no claims, and that stops no server.
fn with_claims(config: &Config, work: impl FnOnce(&mut Claims) -> Result<(), Conflict>) -> Result<(), Conflict> {
    match &mut *OWNED.lock() {
        Some((dir, claims)) if *dir == config.general.dir => work(claims),
        owned => {
            let mut claims = Claims::open(Path::new(".")).ok();
            claims.as_mut().map_or(Ok(()), work)?;
            *owned = claims.map(|claims| (config.general.dir.clone(), claims));
            Ok(())
        }
    }
}

/// Holds these names and that of the AOF, and no others.
fn hold(claims: &mut Claims, config: &Config, mut names: Vec<Vec<u8>>) -> Result<(), Conflict> {
    let aof = aof_name(config);
    names.extend(aof.clone());
    match aof {
        _ if claims.hold(names) => Ok(()),
        Some(aof) if claims.is_taken(&aof) => Err(Conflict::Aof(aof_in_use(path(&config.general.dir), path(&aof)))),
        _ => Err(Conflict::Snapshot(config.snapshot.dbfilename.clone())),
    }
}

/// `is_new_dir`: the AOF has not been checked there.
fn claim(config: &mut Config, choice: Choice, is_new_dir: bool) -> Result<(), Conflict> {
    if let Some(name) = aof_name(config).filter(|_| is_new_dir) {
        check_aof(path(&config.general.dir), path(&name)).map_err(Conflict::Aof)?;
    }
    if choice != Choice::Exact {
        recall(config);
    }
    let (configured, addresses) = (config.configured_dbfilename().to_vec(), addresses(config));
    let (mut next, mut record) = (config.clone(), None);
    with_claims(config, |claims| {
        // Holding the record's name reserves the address, also for the server that has the configured snapshot.
        let records = addresses.each_ref().map(|address| SNAPSHOT_NAME.beside(path(&own_name(&configured, address))));
        let bytes = |record: &Path| record.as_os_str().as_encoded_bytes().to_vec();
        let free = Vec::from_iter((0..2).filter(|at| !claims.is_taken(&bytes(&records[*at]))));
        if claims.is_taken(&next.snapshot.dbfilename) {
            match free.first() {
                None => return Err(Conflict::Address(next.snapshot.dbfilename.clone())),
                Some(at) if choice == Choice::Any => next.use_snapshot(own_name(&configured, &addresses[*at])),
                Some(_) => return Err(Conflict::Snapshot(next.snapshot.dbfilename.clone())),
            }
        }
        // A record under the long form stays in use when the server with the same port is down.
        record = free.iter().rfind(|at| records[**at].exists()).or(free.first()).map(|at| records[*at].clone());
        let names = free.iter().map(|at| bytes(&records[*at])).chain([next.snapshot.dbfilename.clone()]);
        hold(claims, &next, names.filter(|_| claims_snapshot(&next)).collect())
    })?;
    *config = next;
    record.inspect(|record| update_record(record, config));
    Ok(())
}

fn update_record(record: &Path, config: &Config) {
    let (configured, name) = (config.configured_dbfilename(), &config.snapshot.dbfilename);
    if configured == name {
        return drop(files::remove(record));
    }
    let text = [name, &b"\n"[..]].concat();
    if !std::fs::read(record).is_ok_and(|old| old == text)
        && let Err(error) = files::replace(record, &text)
    {
        log::warning(format!("Cannot write {}: {}", record.display(), errno::text(&error)));
    }
    let [configured, name, record] = [path(configured), path(name), record].map(Path::display);
    log::warning(format!(
        "The snapshot of this server is {name}, because another server in this directory had {configured}. \
         To start from {configured} instead, stop both and delete {record}"
    ));
}
