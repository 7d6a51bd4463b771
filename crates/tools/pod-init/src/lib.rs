//! `rubellite pod-init`: the init container of the operator's servers and Sentinels.
//!
//! ```text
//!   the operator's server.conf or sentinel.conf ─┐
//!   this pod's host name ────────────────────────┼─► rubellite.conf on the volume
//!   the learned lines of the previous file ──────┘
//!   or, on an empty volume, the primary that the other pods name, or a backup
//! ```
//!
//! The file is written last. A volume without it has never run a server, so an interrupted restore can start again.

#![forbid(unsafe_code)]

mod copied;
mod error;
mod primary;
mod restore;
mod settings;

use std::fs;
use std::io::ErrorKind;
use std::net::ToSocketAddrs;
use std::path::Path;
use std::time::{Duration, Instant};

use arguments::{Arguments, Failure, Grammar};
use backup::Offline;
use client::{Address, Caller, Client, Options, Security};
use runtime::files;

use self::error::Error;
use self::primary::Silence;
use self::settings::Settings;

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
Usage: rubellite pod-init <host> <settings> <directory>

Writes rubellite.conf into a pod's data directory, from the settings directory that the Kubernetes operator provides. It keeps the
role that the pod has learned. With an empty data directory it asks the other pods for the primary, or restores a backup. A copy of
another deployment's directory gets a new identity.
",
    operands: (3, "a host, a settings directory and a data directory"),
    ..Grammar::EMPTY
};

const CONFIG: &str = "rubellite.conf";
const RESTORED: &str = "# Restored from ";
/// The directives with which a Sentinel, a cluster node and any other server announce their host name.
const ANNOUNCE: [&str; 3] = ["sentinel announce-ip", "cluster-announce-hostname", "replica-announce-ip"];

/// How the lines begin that record what a server or Sentinel has learned.
const LEARNED: &[&str] = &[
    RESTORED,
    "replicaof ",
    "slaveof ",
    "sentinel myid ",
    "sentinel monitor ",
    "sentinel known-",
    "sentinel config-epoch ",
    "sentinel leader-epoch ",
    "sentinel current-epoch ",
];

/// After this time a wait fails, so that its cause appears in the pod's status. The kubelet then starts it again.
const TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 0 } else { 60 });

/// Runs `rubellite pod-init`.
pub fn main(mut arguments: Arguments, offline: Offline) -> Result<(), Failure> {
    let (host, settings, directory) = (arguments.operand()?, arguments.operand()?, arguments.operand()?);
    run(&host.to_string_lossy(), Path::new(&settings), Path::new(&directory), offline).map_err(Failure::of)
}

fn run(host: &str, mount: &Path, directory: &Path, offline: Offline) -> Result<(), Error> {
    let settings = retry(|| read_settings(host, mount))?;
    let is_sentinel = settings.sentinels.iter().any(|sentinel| sentinel == host);
    let path = directory.join(CONFIG);
    let previous = read_previous(&path)?;
    let mut lines = match &previous {
        Some(text) => learned(text, host, &settings, mount, directory)?,
        None if is_sentinel => retry(|| with_peers(host, mount, primary::for_sentinel))?,
        None => first_start(host, mount, directory, offline)?,
    };
    if restored_shard(&settings, host).is_some_and(|(_, note)| previous.is_some() && !lines.contains(&note)) {
        return Err(Error::VolumeInUse);
    }
    let (template, announce) = match (is_sentinel, settings.cluster) {
        (true, _) => ("sentinel.conf", ANNOUNCE[0]),
        (false, true) => ("server.conf", ANNOUNCE[1]),
        (false, false) => ("server.conf", ANNOUNCE[2]),
    };
    let template = read(&mount.join(template))?;
    // The cutover removes `replicaof`, and the settings may be older than that.
    if let Some(follow) = settings.follows(host)
        && (previous.is_none() || lines.iter().any(|line| line.starts_with("replicaof ")))
    {
        // The operator leaves the guard out of its files.
        lines = follow.lines().chain(["repl-sync-guard yes"]).map(str::to_owned).collect();
    }
    lines.extend(previous.iter().flat_map(|previous| kept_databases(previous, &template)));
    lines.push(format!("{announce} {host}\n"));
    let text = template + &lines.join("\n");
    files::replace(&path, text.as_bytes()).map_err(Error::of(&path))?;
    restore::finish(directory)
}

fn read(path: &Path) -> Result<String, Error> {
    fs::read_to_string(path).map_err(Error::of(path))
}

fn read_optional(path: &Path) -> Result<Option<Vec<u8>>, Error> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        bytes => bytes.map(Some).map_err(Error::of(path)),
    }
}

/// A backup tool may have copied the settings too. They name the original's pods until the operator has rewritten them.
fn read_settings(host: &str, mount: &Path) -> Result<Settings, Error> {
    let settings: Settings =
        serde_json::from_str(&read(&mount.join("pod.json"))?).map_err(|error| Error::Settings(error.to_string()))?;
    let domain = |host: &str| host.split_once('.').map(|(_, domain)| domain.to_owned());
    let foreign = settings.servers().find(|server| domain(server) != domain(host)).cloned();
    foreign.map_or(Ok(settings), |server| Err(Error::CopiedSettings(server)))
}

/// A Sentinel's file that a crash has truncated is read from its copy.
fn read_previous(path: &Path) -> Result<Option<String>, Error> {
    let Some(text) = read_optional(path)? else { return Ok(None) };
    let copy = fs::read(statefile::SENTINEL_SAVED.beside(path)).ok().filter(|copy| sentinel::is_cut(&text, copy));
    Ok(Some(String::from_utf8_lossy_owned(copy.unwrap_or(text))))
}

/// The lines to keep of the previous configuration, which may be that of another deployment.
fn learned(text: &str, host: &str, settings: &Settings, mount: &Path, directory: &Path) -> Result<Vec<String>, Error> {
    let announced = text.lines().rev().find_map(|line| ANNOUNCE.iter().find_map(|start| line.strip_prefix(start)));
    let former = announced.map(|name| name.trim().trim_matches('"')).filter(|name| *name != host);
    if let Some(former) = former {
        copied::take_over(directory, former, host, settings.cluster)?;
    }
    let has_id = |line: &str| line.starts_with("sentinel myid ") || line.starts_with("sentinel known-sentinel ");
    let is_kept = |line: &&str| LEARNED.iter().any(|it| line.starts_with(it)) && !(former.is_some() && has_id(line));
    let lines: Vec<_> =
        text.lines().filter(is_kept).map(|line| copied::local_line(line, host, &settings.group)).collect();
    let followed = lines.iter().find_map(|line| line.strip_prefix("replicaof ")?.split(' ').next());
    if let Some(followed) = followed.filter(|_| former.is_some() && !settings.sentinels.is_empty()) {
        retry(|| with_peers(host, mount, |settings, ask| primary::for_copied_replica(settings, host, followed, ask)))?;
    }
    Ok(lines)
}

/// A volume never gets fewer databases, because its AOF would replay the writes of a missing one into another.
fn kept_databases(previous: &str, template: &str) -> Vec<String> {
    let kept = |(name, default): (&str, u64)| {
        let value = |line: &str| line.strip_prefix(name)?.trim().parse::<u64>().ok();
        let [before, now] = [previous, template].map(|text| text.lines().rev().find_map(value).unwrap_or(default));
        (before > now).then(|| format!("{name} {before}"))
    };
    [("databases", 16), ("cluster-databases", 1)].into_iter().filter_map(kept).collect()
}

/// The shard that this pod restores for a new deployment, and the line that records it.
fn restored_shard(settings: &Settings, host: &str) -> Option<(usize, String)> {
    let source = settings.restore.as_ref()?;
    let shard = restore::first_pods(settings, source).position(|first| first == host)?;
    Some((shard, format!("{RESTORED}{:?} at {:?}", source.url, source.time.as_deref().unwrap_or("latest"))))
}

/// Prepares a volume that has never run a server, and returns the lines for its configuration.
fn first_start(host: &str, mount: &Path, directory: &Path, offline: Offline) -> Result<Vec<String>, Error> {
    // A person may have put data files there, or have left the restore to the server.
    let restores_itself = read(&mount.join("server.conf"))?.lines().any(|line| line == "archive-restore-on-start yes");
    let needs_data = |settings: &Settings| {
        !(settings.cluster || restore::has_data(directory) || restores_itself && settings.archive.is_some())
    };
    let decide = |settings: &Settings, ask: primary::Ask<'_>| {
        if settings.follows(host).is_some() {
            return Ok(None);
        }
        let primary = primary::for_server(settings, host, ask)?;
        if primary == host && needs_data(settings) && settings.had_data && settings.archive.is_none() {
            return Err(Error::DataLost);
        }
        Ok(Some((primary, settings.clone())))
    };
    let Some((primary, settings)) = retry(|| with_peers(host, mount, decide))? else { return Ok(Vec::new()) };
    let mut is_restored = false;
    // The deployment's own archive is newer than the backup from which it once started.
    if let Some(url) = settings.archive.as_ref().filter(|_| primary == host && needs_data(&settings)) {
        let is_unused = |error: &Error| {
            !settings.had_data && matches!(error, Error::Restore(archive::Error::NoArchive | archive::Error::Empty))
        };
        match restore::from_own_archive(url, directory, offline) {
            Ok(()) => is_restored = true,
            Err(error) if !is_unused(&error) && !settings.may_start_empty => return Err(error),
            Err(error) => eprintln!("Starting without data from the archive: {error}"),
        }
    }
    let mut lines = Vec::from_iter((primary != host).then(|| format!("replicaof {primary} {}", settings.port)));
    if let Some((source, (shard, note))) = settings.restore.as_ref().zip(restored_shard(&settings, host)) {
        if !is_restored {
            restore::from_backup(&settings, source, shard, directory, offline)?;
        }
        lines.push(note);
    }
    Ok(lines)
}

/// Decides with the answers of the other pods. The settings are read again, because they may change during a wait.
fn with_peers<T>(
    host: &str,
    mount: &Path,
    decide: impl FnOnce(&Settings, primary::Ask<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    let settings = read_settings(host, mount)?;
    if settings.sentinels.is_empty() {
        return decide(&settings, &|_, _| Err(Silence::NotRunning));
    }
    let password = read(&mount.join("password"))?;
    let [ca_file, cert_file, key_file] = ["ca.crt", "tls.crt", "tls.key"].map(|name| Some(mount.join(name)));
    let flags = tls::Flags { ca_file, cert_file, key_file, ..tls::Flags::default() };
    let security =
        if settings.tls { Security::Tls(Caller::new(&flags).map_err(Error::Settings)?) } else { Security::Plain };
    let timeout = Some(Duration::from_secs(2));
    let options =
        Options { connect_timeout: timeout, read_timeout: timeout, write_timeout: timeout, ..Options::new(security) };
    let ask = |host: &str, command: &[&str]| {
        let silence = |error| match error {
            client::Error::Connect(error) if error.kind() == ErrorKind::ConnectionRefused => Silence::NotRunning,
            client::Error::Connect(_) => {
                (host, settings.port).to_socket_addrs().err().map_or(Silence::Unknown, Silence::of_lookup)
            }
            _ => Silence::Unknown,
        };
        let mut client = Client::connect(&Address::tcp(host, settings.port), &options).map_err(silence)?;
        let mut call = |words: &[&str]| client.call(words).ok().filter(|reply| reply.as_error().is_none());
        call(&["AUTH", &settings.user, &password]).and_then(|_| call(command)).ok_or(Silence::Unknown)
    };
    decide(&settings, &ask)
}

fn retry<T>(attempt: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
    let (start, mut logged) = (Instant::now(), String::new());
    loop {
        let cause = match attempt() {
            Err(error) if error.may_pass() && start.elapsed() < TIMEOUT => error.to_string(),
            result => return result,
        };
        if cause != logged {
            eprintln!("Waiting: {cause}");
            logged = cause;
        }
        std::thread::sleep(Duration::from_millis(500));
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    /// Runs with one file on the volume, and returns the new configuration.
    fn start(host: &str, settings: &str, (name, text): (&str, &str)) -> Result<String, Error> {
        let directory = tempfile::tempdir().unwrap();
        let common = r#""group":"g","port":1,"user":"u","tls":false,"cluster":false,"has_volumes_in_use":true"#;
        let domain = host.find('.').map_or("", |at| &host[at..]);
        let common = format!(r#"{common},"shards":[["a{domain}","b{domain}"]]"#);
        let had_data = if settings.contains("had_data") { "" } else { r#","had_data":true"# };
        let json = format!("{{{common}{had_data},{settings}}}");
        for (name, text) in [("pod.json", &*json), ("server.conf", "hz 2\n"), ("sentinel.conf", "hz 3\n"), (name, text)]
        {
            fs::write(directory.path().join(name), text).unwrap();
        }
        run(host, directory.path(), directory.path(), |_, _, _, _| unreachable!("no archive here has a base"))?;
        read(&directory.path().join(CONFIG))
    }

    #[test]
    fn only_learned_lines_survive_a_start() {
        let after = |host, text| start(host, r#""sentinels":["s"]"#, (CONFIG, text)).unwrap();
        assert_eq!(after("a", "primaryauth old\nreplicaof b 1\n"), "hz 2\nreplicaof b 1\nreplica-announce-ip a\n");
        assert_eq!(
            after("s", "sentinel auth-pass g old\nsentinel monitor g b 1 2\nsentinel leader-epoch g 4\n"),
            "hz 3\nsentinel monitor g b 1 2\nsentinel leader-epoch g 4\nsentinel announce-ip s\n"
        );
    }

    #[test]
    fn a_copied_sentinel_knows_only_the_servers_of_its_copy() {
        let (own, settings) = ("g-s.g-pods.staging", r#""sentinels":["g-s.g-pods.staging"]"#);
        let text = "sentinel myid 1\nsentinel monitor g g-b.g-pods.live 1 2\n\
                    sentinel known-sentinel g g-t.g-pods.live 1 2\nsentinel announce-ip \"g-s.g-pods.live\"\n";
        assert_eq!(
            start(own, settings, (CONFIG, text)).unwrap(),
            format!("hz 3\nsentinel monitor g g-b.g-pods.staging 1 2\nsentinel announce-ip {own}\n")
        );
    }

    #[test]
    fn copied_settings_are_not_used() {
        let json = r#"{"group":"g","port":1,"user":"u","tls":false,"cluster":false,"sentinels":[],"shards":[["a.live"]],"has_volumes_in_use":false,"had_data":false}"#;
        assert_matches!(start("a.staging", "", ("pod.json", json)), Err(Error::CopiedSettings(_)));
    }

    #[test]
    fn a_server_that_has_lost_its_volume_does_not_start_empty() {
        let starts = |settings: &str, file| start("a", &format!(r#""sentinels":[]{settings}"#), (file, ""));
        assert_matches!(starts("", "other"), Err(Error::DataLost));
        assert_matches!(starts(r#","archive":"file:///dev/null/a""#, "other"), Err(Error::Restore(_)));
        assert!(starts("", "dump.rdb").is_ok());
    }

    #[test]
    fn only_an_unused_archive_is_skipped_without_consent() {
        let archive = tempfile::tempdir().unwrap();
        let starts = |more: &str| {
            let settings = format!(r#""sentinels":[],"archive":"file://{}"{more}"#, archive.path().display());
            start("a", &settings, ("other", "")).is_ok()
        };
        assert!(starts(r#","had_data":false"#) && !starts(""));
        let format = archive.path().join("format.json");
        fs::write(&format, r#"{"version":1,"deployment":"d","cluster":false,"founder":"f"}"#).unwrap();
        assert!(starts(r#","had_data":false"#) && !starts(""));
        fs::write(&format, "damaged").unwrap();
        assert!(!starts(r#","had_data":false"#) && starts(r#","had_data":false,"may_start_empty":true"#));
    }

    #[test]
    fn the_source_of_a_migration_is_followed_only_until_the_cutover() {
        let follows = |host, file| {
            let text = start(host, r#""sentinels":[],"follow":"replicaof source 1\n""#, file).unwrap();
            assert_eq!(text.contains("repl-sync-guard yes\n"), text.contains("replicaof source 1\n"));
            text.contains("replicaof source 1\n")
        };
        assert!(follows("a", ("other", "")) && follows("a", (CONFIG, "replicaof typo 1\n")));
        assert!(!follows("a", (CONFIG, "")) && !follows("b", (CONFIG, "replicaof a 1\n")));
    }

    #[test]
    fn a_volume_keeps_its_databases() {
        assert!(start("a", r#""sentinels":[]"#, (CONFIG, "databases 32\n")).unwrap().contains("databases 32\n"));
        assert_eq!(kept_databases("", "databases 2\ncluster-databases 4\n"), ["databases 16"]);
    }

    #[test]
    fn a_restore_runs_once_and_overwrites_nothing() {
        let settings = r#""sentinels":[],"had_data":false,"restore":{"url":"file:///a","time":"1","shards":1}"#;
        assert_matches!(start("a", settings, (CONFIG, "")), Err(Error::VolumeInUse));
        assert_matches!(start("a", settings, ("dump.rdb", "")), Err(Error::VolumeInUse));
        assert!(start("a", settings, (CONFIG, "# Restored from \"file:///a\" at \"1\"\n")).is_ok());
    }
}
