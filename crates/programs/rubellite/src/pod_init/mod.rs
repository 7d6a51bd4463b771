//! `rubellite pod-init`: the init container of the operator's servers and Sentinels.
//!
//! ```text
//!   the operator's server.conf or sentinel.conf ─┐
//!   this pod's host name ────────────────────────┼─► rubellite.conf on the volume
//!   the learned lines of the previous file ──────┘
//!   or, on an empty volume, the primary that the other pods name
//! ```
//!
//! The file is written last. A volume without it has never run a server, so an interrupted restore can start again.

mod error;
mod primary;
mod settings;

use std::ffi::OsString;
use std::fs;
use std::io::ErrorKind;
use std::net::ToSocketAddrs;
use std::path::Path;
use std::time::{Duration, Instant};

use client::{Address, Caller, Client, Options, Value};
use runtime::files;

use self::error::Error;
use self::settings::{Restore, Settings};

const HELP: &str = "\
Usage: rubellite pod-init <host> <settings> <directory>

Writes rubellite.conf into a pod's data directory, from the settings directory that the Kubernetes operator provides. It keeps the
role that the pod has learned. With an empty data directory it asks the other pods for the primary, or restores a backup.

  --help                    Show this help.
";

const CONFIG: &str = "rubellite.conf";
const STAGING: &str = ".restore";
const RESTORED: &str = "# Restored from ";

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
const PATIENCE: Duration = Duration::from_secs(60);

/// Returns the exit code.
pub fn main(args: &[OsString]) -> i32 {
    match args {
        [_, flag] if flag == "--help" || flag == "-h" => {
            print!("{HELP}");
            0
        }
        [_, host, settings, directory] => {
            let result = run(&host.to_string_lossy(), Path::new(settings), Path::new(directory));
            i32::from(result.inspect_err(|error| eprintln!("rubellite pod-init: {error}")).is_err())
        }
        _ => {
            eprint!("{HELP}");
            1
        }
    }
}

fn run(host: &str, mount: &Path, directory: &Path) -> Result<(), Error> {
    let settings = read_settings(mount)?;
    let is_sentinel = settings.sentinels.iter().any(|sentinel| sentinel == host);
    let path = directory.join(CONFIG);
    let previous = read_previous(&path)?;
    let mut lines = match &previous {
        Some(text) => learned(text),
        None if settings.sentinels.is_empty() => Vec::new(),
        None => retry(|is_overdue| first_role(host, is_sentinel, is_overdue, mount))?.into_iter().collect(),
    };
    if let Some(source) = &settings.restore
        && let Some(shard) = first_pods(&settings, source).position(|first| first == host)
    {
        let note = format!("{RESTORED}{:?} at {:?}", source.url, source.time);
        if previous.is_none() {
            restore(&settings, source, shard, directory)?;
            lines.push(note);
        } else if !lines.contains(&note) {
            return Err(Error::VolumeInUse);
        }
    }
    let (template, announce) = match (is_sentinel, settings.cluster) {
        (true, _) => ("sentinel.conf", "sentinel announce-ip"),
        (false, true) => ("server.conf", "cluster-announce-hostname"),
        (false, false) => ("server.conf", "replica-announce-ip"),
    };
    let template = read(&mount.join(template))?;
    lines.extend(previous.iter().flat_map(|previous| kept_databases(previous, &template)));
    lines.push(format!("{announce} {host}\n"));
    let text = template + &lines.join("\n");
    files::replace(&path, text.as_bytes()).map_err(Error::of(&path))?;
    remove_directory(&directory.join(STAGING))
}

fn read(path: &Path) -> Result<String, Error> {
    fs::read_to_string(path).map_err(Error::of(path))
}

fn read_settings(mount: &Path) -> Result<Settings, Error> {
    serde_json::from_str(&read(&mount.join("pod.json"))?).map_err(|error| Error::Settings(error.to_string()))
}

/// A Sentinel's file that a crash has truncated is read from its copy.
fn read_previous(path: &Path) -> Result<Option<String>, Error> {
    let text = match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        text => text.map_err(Error::of(path))?,
    };
    let copy = fs::read(statefile::SENTINEL_SAVED.beside(path)).ok().filter(|copy| sentinel::is_cut(&text, copy));
    Ok(Some(String::from_utf8_lossy(&copy.unwrap_or(text)).into_owned()))
}

fn learned(text: &str) -> Vec<String> {
    text.lines().filter(|line| LEARNED.iter().any(|start| line.starts_with(start))).map(str::to_owned).collect()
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

/// The line that names the primary; `None` for the primary itself. The settings are read again, because they may change during a wait.
fn first_role(host: &str, is_sentinel: bool, is_overdue: bool, mount: &Path) -> Result<Option<String>, Error> {
    let (settings, password) = (read_settings(mount)?, read(&mount.join("password"))?);
    let [ca_file, cert_file, key_file] = ["ca.crt", "tls.crt", "tls.key"].map(|name| Some(mount.join(name)));
    let flags = tls::Flags { ca_file, cert_file, key_file, ..tls::Flags::default() };
    let secure = settings.tls.then(|| Caller::new(&flags)).transpose().map_err(Error::Settings)?;
    let timeout = Some(Duration::from_secs(2));
    let options = Options {
        connect_timeout: timeout,
        read_timeout: timeout,
        write_timeout: timeout,
        secure,
        ..Options::default()
    };
    let Settings { group, port, user, .. } = &settings;
    let ask = |host: &str, command: &[&str]| {
        let mut client = Client::connect(&Address::tcp(host, *port), &options).ok()?;
        client.call(&["AUTH", user, &password]).ok().filter(Value::is_ok)?;
        client.call(command).ok().filter(|reply| reply.as_error().is_none())
    };
    if is_sentinel {
        let (primary, quorum) = (primary::for_sentinel(&settings, &ask)?, settings.sentinels.len() / 2 + 1);
        return Ok(Some(format!("sentinel monitor {group} {primary} {port} {quorum}")));
    }
    let primary = primary::for_server(&settings, host, is_overdue, &ask)?;
    Ok((primary != host).then(|| format!("replicaof {primary} {port}")))
}

/// The argument of `attempt` says whether half of the time has passed.
fn retry<T>(attempt: impl Fn(bool) -> Result<T, Error>) -> Result<T, Error> {
    let (start, mut logged) = (Instant::now(), String::new());
    loop {
        let cause = match attempt(start.elapsed() > PATIENCE / 2) {
            Err(error) if start.elapsed() < PATIENCE => error.to_string(),
            result => return result,
        };
        if cause != logged {
            eprintln!("Waiting: {cause}");
            logged = cause;
        }
        std::thread::sleep(Duration::from_millis(500));
    }
}

fn first_pods<'a>(settings: &'a Settings, source: &Restore) -> impl Iterator<Item = &'a String> {
    settings.shards.iter().take(source.shards).filter_map(|pods| pods.first())
}

fn restore(settings: &Settings, source: &Restore, shard: usize, directory: &Path) -> Result<(), Error> {
    let staging = directory.join(STAGING);
    if !staging.exists() && ["dump.rdb", "appendonlydir"].iter().any(|name| directory.join(name).exists()) {
        return Err(Error::VolumeInUse);
    }
    let peers = first_pods(settings, source).filter(|_| settings.cluster);
    let addresses: Vec<String> = peers.map(|host| format!("{host}:{}", settings.port)).collect();
    for address in &addresses {
        retry(|_| address.to_socket_addrs().map(drop).map_err(|_| Error::Unresolved(address.clone())))?;
    }
    let restored = staging.join("files");
    remove_directory(&restored)?;
    fs::create_dir_all(&restored).map_err(Error::of(&restored))?;
    crate::backup::restore_shard(&source.url, &source.time, shard, &addresses, &restored).map_err(Error::Restore)?;
    // The archive's identity stays behind: the new deployment must not continue that archive.
    for name in settings.cluster.then_some("nodes.conf").into_iter().chain(["dump.rdb"]) {
        fs::rename(restored.join(name), directory.join(name)).map_err(Error::of(directory))?;
    }
    files::sync_directory(directory).map_err(Error::of(directory))
}

fn remove_directory(path: &Path) -> Result<(), Error> {
    if path.exists() { fs::remove_dir_all(path).map_err(Error::of(path)) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs with one file on the volume, and returns the new configuration.
    fn start(host: &str, settings: &str, (name, text): (&str, &str)) -> Result<String, Error> {
        let directory = tempfile::tempdir().unwrap();
        let common = r#""group":"g","port":1,"user":"u","tls":false,"cluster":false,"shards":[["a","b"]],"has_volumes_in_use":true"#;
        let json = format!("{{{common},{settings}}}");
        for (name, text) in [("pod.json", &*json), ("server.conf", "hz 2\n"), ("sentinel.conf", "hz 3\n"), (name, text)]
        {
            fs::write(directory.path().join(name), text).unwrap();
        }
        run(host, directory.path(), directory.path())?;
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
    fn a_volume_keeps_its_databases() {
        assert!(start("a", r#""sentinels":[]"#, (CONFIG, "databases 32\n")).unwrap().contains("databases 32\n"));
        assert_eq!(kept_databases("", "databases 2\ncluster-databases 4\n"), ["databases 16"]);
    }

    #[test]
    fn a_restore_runs_once_and_overwrites_nothing() {
        let settings = r#""sentinels":[],"restore":{"url":"file:///a","time":"1","shards":1}"#;
        assert!(matches!(start("a", settings, (CONFIG, "")), Err(Error::VolumeInUse)));
        assert!(matches!(start("a", settings, ("dump.rdb", "")), Err(Error::VolumeInUse)));
        assert!(start("a", settings, (CONFIG, "# Restored from \"file:///a\" at \"1\"\n")).is_ok());
    }
}
