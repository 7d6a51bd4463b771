//! What may not fit in any kind of deployment: programs, commands, modules, rights, memory, disk, the user that it runs as.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use command::row::Row;
use config::directives::snapshot::RedisVersion;
use discovery::Fields;
use inspect::access::Access;
use inspect::picture::Server;
use inspect::text::{bytes, several, shell_word};
use operate::finding::Finding;
use operate::link::Link;
use operate::settings;

use crate::deployment::Deployment;
use crate::options::Request;
use crate::record::Record;
use crate::unsupported;

/// Commands that are named.
const NAMED: usize = 8;

/// Commands that only operators run: Redis' way of moving slots, and the removal of blessings before an adoption.
const EXEMPT: [&str; 3] = ["cluster|migration", "bless|scan", "bless|clear"];

/// Commands without which nobody can be adopted.
const NEEDED: [&str; 3] = ["CONFIG GET *", "INFO all", "CLIENT LIST"];

/// Looks at the old servers, and at the folder where ours will be.
pub fn findings(deployment: &Deployment, request: &Request) -> Vec<Finding> {
    let folder = request.folder.as_path();
    let old: Vec<&Server> = deployment.replaced().collect();
    let mut findings = Vec::new();
    for server in &old {
        let (program, version) = server.program();
        let keys = several(server.keys(), "key");
        let size = bytes(server.info.int("used_memory").unwrap_or(0));
        findings.push(Finding::ok(format!(
            "{program} {version} at {}: {}, {keys}, {size}",
            server.address,
            server.role()
        )));
    }
    for server in &old {
        findings.extend(rights(server));
        findings.extend(commands(server, command::table::rows()));
        findings.extend(scripts(server));
        let primary = deployment.picture.primary_of(server);
        if primary.is_none_or(|primary| old.iter().all(|other| other.address != primary.address)) {
            findings.extend(unsupported::keys(server, &request.access));
        }
        if server.is_here() {
            findings.extend(configuration(server, &request.access));
            findings.extend(unix_socket(server, request.drops_socket));
            let link = Link::open(&request.access, &server.address);
            let modules = link.map_or_default(|mut link| modules(&mut link));
            findings.push(way_back(server, &modules));
        }
        findings.extend(owner(server));
    }
    let silent = deployment.picture.servers.iter().filter(|server| server.info.is_empty());
    findings.extend(silent.map(|server| silent_one(deployment, server)));
    findings.extend(deployment.picture.data().filter_map(|server| adopted(server, folder)));
    let local = old.iter().filter(|server| server.is_here());
    let needed = local.map(|server| server.info.number("used_memory")).sum::<u64>() as i64;
    findings.extend(memory(deployment, needed));
    findings.extend(disk(needed, folder));
    findings.extend(permanence(folder));
    // What holds for several servers is told once.
    let mut told = BTreeSet::new();
    findings.retain(|finding| told.insert((finding.what.clone(), finding.why.clone())));
    findings
}

/// Somebody whom the others have named. A replica that is down is nothing new to them; a primary is.
fn silent_one(deployment: &Deployment, server: &Server) -> Finding {
    let what = format!("{} belongs to the deployment but is unreachable", server.address);
    match deployment.picture.replicas_of(server).next().is_some() {
        true => Finding::blocker(what, server.silence(), "start it: it is the primary of other servers"),
        false => Finding::warning(what, server.silence(), "it is skipped; start it to adopt it as well"),
    }
}

fn rights(server: &Server) -> Vec<Finding> {
    let refused = server.unseen.iter().filter(|(words, _)| NEEDED.contains(&words.as_str()));
    let finding = |(words, why): &(String, String)| {
        Finding::blocker(
            format!("{} refuses {words}", server.address),
            format!(
                "{why}. Rubellite cannot replace the server without this command, which may be renamed, or disabled by a managed service"
            ),
            "connect as a user with all permissions (--user), or replicate from it and move the clients by hand: docs/guide/moving.md",
        )
    };
    refused.map(finding).collect()
}

/// Commands that somebody has used since the server started, and that do not exist here.
fn commands(server: &Server, ours: impl Iterator<Item = &'static Row>) -> Vec<Finding> {
    let known: BTreeSet<&str> = ours.filter(|row| !search::is_refused(row)).map(|row| row.fullname).collect();
    let used = server.info.family("cmdstat_").filter(|(_, figures)| {
        let failed = figures.int("rejected_calls").unwrap_or(0) + figures.int("failed_calls").unwrap_or(0);
        figures.int("calls").unwrap_or(0) > failed
    });
    // Redis 8 has a module whose commands are in capitals there.
    let used = used.map(|(name, _)| name.to_ascii_lowercase());
    let is_exempt = |name: &str| EXEMPT.contains(&name);
    let missing: Vec<String> = used.filter(|name| !known.contains(name.as_str()) && !is_exempt(name)).collect();
    if missing.is_empty() {
        return Vec::new();
    }
    let (modules, others): (Vec<String>, Vec<String>) = missing.into_iter().partition(|name| name.contains('.'));
    let named = |names: &[String]| names.iter().take(NAMED).cloned().collect::<Vec<_>>().join(", ");
    let mut findings = Vec::new();
    if !modules.is_empty() {
        findings.push(Finding::blocker(
            format!("{} has run module commands: {}", server.address, named(&modules)),
            "Rubellite does not have these commands, and cannot load modules",
            "if the data are no longer needed, delete them, then CONFIG RESETSTAT",
        ));
    }
    if !others.is_empty() {
        findings.push(Finding::blocker(
            format!("{} has run commands that Rubellite does not have: {}", server.address, named(&others)),
            "clients that use them would get errors",
            "if no client needs them, run CONFIG RESETSTAT and check again later",
        ));
    }
    findings
}

/// Replication does not carry the script cache, and no command lists it.
fn scripts(server: &Server) -> Option<Finding> {
    let count = server.info.int("number_of_cached_scripts").filter(|count| *count > 0)?;
    Some(Finding::warning(
        format!("{} has {}, which cannot be copied", server.address, several(count, "cached script")),
        "EVALSHA gets NOSCRIPT after the switchover. Most libraries then send the script again",
        "if a client loads its scripts only at startup, run SCRIPT LOAD again or restart it after the switchover",
    ))
}

/// Settings and users that are not carried over as they are. A server that does not show them is a finding of [`rights`].
fn configuration(server: &Server, access: &Access) -> Vec<Finding> {
    match Link::open(access, &server.address).and_then(|mut link| settings::ask(&mut link, server.is_here())) {
        Ok(told) => settings::translate(&told).findings,
        Err(_) if !rights(server).is_empty() => Vec::new(),
        Err(why) => {
            vec![Finding::blocker(format!("the settings of {} cannot be read", server.address), why.to_string(), "")]
        }
    }
}

/// A Unix socket stays with the old server: no running server can give one up, and the old one removes it when it exits.
fn unix_socket(server: &Server, is_accepted: bool) -> Option<Finding> {
    let (address, path) = (&server.address, server.config.get("unixsocket").filter(|path| !path.is_empty())?);
    let what = format!("{address} also listens on the Unix socket {path}");
    let why = "the socket stays with the old server, which refuses writes after the switchover";
    let clients = server.clients.iter().filter(|client| client.text("flags").contains('U')).count();
    Some(match (clients, is_accepted) {
        (0, true) => Finding::warning(
            what,
            why,
            "to use it again, stop the old server and add unixsocket to Rubellite's configuration",
        ),
        (0, false) => Finding::blocker(
            what,
            why,
            format!("point its clients at {address}, then rerun with --without-unix-socket"),
        ),
        _ => Finding::blocker(
            format!("{what}, with {} connected", several(clients as i64, "client")),
            why,
            format!("point them at {address}, then rerun with --without-unix-socket"),
        ),
    })
}

/// The names of a server's modules; none if it does not say.
pub fn modules(link: &mut Link) -> Vec<String> {
    let Ok(list) = link.ask(&["MODULE", "LIST"]) else { return Vec::new() };
    list.as_array().unwrap_or_default().iter().map(|module| Fields::of_reply(module).text("name").to_owned()).collect()
}

/// Whether the old server can read Rubellite's files and replication stream.
fn way_back(server: &Server, modules: &[String]) -> Finding {
    let (program, version) = server.program();
    let redis = RedisVersion::parse(version.as_bytes()).filter(|_| program == "Redis");
    if redis.is_some_and(|redis| redis < RedisVersion(7, 0)) {
        return Finding::warning(
            format!("Redis {version} cannot read Rubellite's RDB files"),
            "`rubellite adopt back` works only as long as the old server needs no full sync",
            "keep a backup from before the switchover",
        );
    }
    let types = [
        ("hash field TTLs", RedisVersion(7, 4)),
        ("vector sets", RedisVersion(8, 0)),
        ("arrays", RedisVersion(8, 8)),
        ("set member TTLs", RedisVersion(8, 12)),
    ];
    let lacks = |(at, (_, since)): &(usize, &(&str, RedisVersion))| match redis {
        Some(redis) => redis < *since,
        None => *at > 0 || RedisVersion::parse(version.as_bytes()) < Some(RedisVersion(9, 0)),
    };
    let mut lacking: Vec<&str> = types.iter().enumerate().filter(lacks).map(|(_, (name, _))| *name).collect();
    let absent =
        command::family::all().filter(|family| redis.is_none() || !modules.iter().any(|it| it == family.module));
    lacking.extend(absent.flat_map(|family| family.types).map(|of| of.plural));
    match lacking.is_empty() {
        true => Finding::ok(format!("Rubellite's files stay readable by {program} {version}")),
        false => Finding::warning(
            format!("{program} {version} does not support {}", lacking.join(", ")),
            format!("Rubellite's files stay readable by {program} {version} as long as you store none of these"),
            "",
        ),
    }
}

/// The live data stay in the adoption's directory.
fn permanence(folder: &Path) -> Option<Finding> {
    let is_temporary = folder.is_relative() || folder.starts_with("/tmp") || folder.starts_with("/var/tmp");
    is_temporary.then(|| {
        Finding::warning(
            format!("Rubellite's data will be in {}", std::path::absolute(folder).unwrap_or_default().display()),
            "this is where the live data and the configuration stay after the adoption",
            "for production choose a permanent directory, such as --dir /var/lib/rubellite",
        )
    })
}

/// Ours runs as who calls us. That should be the user of the old server, who can read its certificates, say.
fn owner(server: &Server) -> Option<Finding> {
    let process = Path::new("/proc").join(server.info.int("process_id")?.to_string());
    let theirs = fs::metadata(process).ok().filter(|_| server.is_here())?.uid();
    let mine = fs::metadata("/proc/self").ok()?.uid();
    let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let name = |id: u32| {
        let user = users.lines().find(|line| line.split(':').nth(2) == Some(&id.to_string()));
        user.and_then(|line| line.split(':').next()).map_or_else(|| id.to_string(), str::to_owned)
    };
    (theirs != mine).then(|| {
        Finding::warning(
            format!("{} runs as {}, and Rubellite would run as {}", server.address, name(theirs), name(mine)),
            "its files would belong to another user",
            format!("sudo -u {} rubellite adopt … --dir <a directory of that user>", shell_word(&name(theirs))),
        )
    })
}

/// One of ours that was started by another adoption.
fn adopted(server: &Server, folder: &Path) -> Option<Finding> {
    let theirs = Path::new(server.info.get("config_file")?).parent()?.parent()?;
    let is_another = fs::canonicalize(folder).map_or(true, |folder| folder != theirs);
    (server.is_here() && is_another && Record::is_unfinished(theirs)).then(|| {
        Finding::blocker(
            format!("{} belongs to an adoption that is not finished", server.address),
            "two adoptions would compete for the same address",
            format!("resume that one: --dir {}", shell_word(&theirs.to_string_lossy())),
        )
    })
}

/// Beside each server on this machine there will be one of ours with the same data.
fn memory(deployment: &Deployment, needed: i64) -> Option<Finding> {
    let available = deployment.picture.machine.as_ref()?.int("available")?;
    let (has, needs) = (bytes(available), bytes(needed));
    Some(match needed {
        needed if needed > available => Finding::blocker(
            format!("Rubellite needs {needs} of memory, and {has} are free"),
            "the kernel would kill one of the servers",
            "add memory, or adopt the replicas on another host first",
        ),
        needed if needed > available / 2 => Finding::warning(
            format!("Rubellite needs {needs} of memory, and {has} are free"),
            "the old server also needs extra memory during the full sync",
            "adopt when the write load is low",
        ),
        _ => Finding::ok(format!("memory: Rubellite needs {needs}, and {has} are free")),
    })
}

/// A snapshot is smaller than the data in memory, an append-only file may be larger.
fn disk(needed: i64, folder: &Path) -> Option<Finding> {
    let folder = std::path::absolute(folder).ok()?;
    let there = folder.ancestors().find(|folder| folder.exists())?;
    let disk = rustix::fs::statvfs(there).ok()?;
    let free = i64::try_from(disk.f_bavail.saturating_mul(disk.f_frsize)).unwrap_or(i64::MAX);
    let text = format!("disk: {} free in {}, for up to {} of data", bytes(free), there.display(), bytes(needed));
    Some(match needed > free {
        true => {
            Finding::blocker(text, "the full sync would fail on a full disk", "choose another directory with --dir")
        }
        false => Finding::ok(text),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::Address;
    use discovery::Fields;

    #[test]
    fn commands_that_are_not_here_are_named() {
        let mut server = Server::new(Address::tcp("h", 1), String::new());
        server.info = Fields::of_lines(
            "cmdstat_get:calls=5,usec=1\ncmdstat_VADD:calls=1\ncmdstat_config|get:calls=1\ncmdstat_cluster|migration:calls=1\ncmdstat_ft.search:calls=1\ncmdstat_ft.hybrid:calls=2\ncmdstat_nosuch:calls=1,failed_calls=1\n\
             cmdstat_later:calls=3,rejected_calls=0,failed_calls=1",
        );
        let ours = command::table::rows().chain(search::FAMILY.rows());
        let found: Vec<String> = commands(&server, ours).into_iter().map(|finding| finding.what).collect();
        assert_eq!(
            found,
            ["h:1 has run module commands: ft.hybrid", "h:1 has run commands that Rubellite does not have: later"]
        );
    }

    #[test]
    fn who_refuses_to_tell_cannot_be_adopted() {
        let mut server = Server::new(Address::tcp("h", 1), String::new());
        server.unseen.push(("CONFIG GET *".to_owned(), "ERR unknown command 'CONFIG'".to_owned()));
        server.unseen.push(("LATENCY LATEST".to_owned(), "NOPERM".to_owned()));
        assert_eq!(rights(&server).len(), 1);
    }
}
