//! Who gets one of ours, and what is in the way of that.

use client::Address;
use inspect::picture::{Server, order};
use inspect::text::shown;
use operate::finding::Finding;

use crate::deployment::{Deployment, Kind};
use crate::error::{Error, Result};
use crate::record::Record;

/// The servers on this machine that are not ours yet, the primary first.
pub fn members(deployment: &Deployment) -> Result<Vec<Address>> {
    let mut here: Vec<&Server> = deployment.replaced().filter(|server| server.is_here()).collect();
    if here.is_empty() {
        let all_are_ours = deployment.replaced().next().is_none();
        return Err(match all_are_ours {
            true => Error::AlreadyRubellite,
            false => Error::NoLocalServer,
        });
    }
    here.sort_by_key(|server| server.is_replica());
    Ok(here.into_iter().map(|server| address(deployment, server)).collect())
}

/// The address by which the others know a server: ours will follow, and be followed, there.
fn address(deployment: &Deployment, server: &Server) -> Address {
    let picture = &deployment.picture;
    let monitors = picture.monitors(server).filter(|(sentinel, _)| !sentinel.is_unverified);
    let watched = monitors.filter_map(|(_, it)| Some(Address::tcp(it.get("ip")?, it.get("port")?.parse().ok()?)));
    let followed = picture.replicas_of(server).filter_map(|replica| replica.info.primary());
    let mut known =
        watched.chain(followed).filter(|it| !server.is_replica() && order(it).1 == order(&server.address).1);
    known.next().unwrap_or_else(|| server.address.clone())
}

/// The configuration files of the old servers on this host, and those of the Sentinels.
pub fn rewrites(deployment: &Deployment) -> Vec<String> {
    let line = |server: &Server, why: &str| {
        let file = server.info.get("config_file").filter(|file| !file.is_empty())?;
        Some(format!("{file} of {}: {why}", server.address))
    };
    let why = "CONFIG REWRITE stores its new port, replicaof and any other setting changed at run time";
    let servers = deployment.replaced().filter(|server| server.is_here()).filter_map(|server| line(server, why));
    let why = "the Sentinel records the replicas that come and go";
    servers.chain(deployment.picture.sentinels().filter_map(|server| line(server, why))).collect()
}

/// What a reboot does after the switchover. Only a configuration file keeps the old server's new port and role.
pub fn reboot(deployment: &Deployment) -> &'static str {
    match deployment.picture.data().any(|server| server.is_here() && server.info.text("config_file").is_empty()) {
        true => {
            "Rubellite does not start at boot until you add it to your service manager. An old server without a configuration \
                 file would come back on its original port and in its original role, with stale data: disable its service."
        }
        false => {
            "Rubellite does not start at boot until you add it to your service manager. After the switchover the old server would \
             come back as a replica on another port, and nothing would listen on the original port until you start Rubellite or run \
             `rubellite adopt back`."
        }
    }
}

pub fn findings(deployment: &Deployment) -> Vec<Finding> {
    let mut findings = Vec::new();
    for server in deployment.replaced() {
        let at = server.address.to_string();
        if !server.is_here() {
            findings.push(elsewhere(server, &at));
            continue;
        }
        findings.extend(of_server(server));
    }
    let watched = deployment.picture.sentinels().flat_map(|sentinel| &sentinel.watched);
    for primary in watched.filter(|primary| !primary.is("usable", "yes")).take(1) {
        findings.push(Finding::blocker(
            format!("the Sentinels of {}", primary.text("name")),
            shown(primary.text("usable")),
            "start the missing Sentinels: without them there is no automatic failover",
        ));
    }
    findings
}

/// With `--tls`. Rubellite would join the deployment's replication, whose ports the replicas and Sentinels have chosen.
pub fn plain_links(deployment: &Deployment) -> impl Iterator<Item = Finding> {
    let joined = deployment.replaced().filter(|server| deployment.kind != Kind::One && server.is_here());
    joined.filter(|server| server.config.is("tls-replication", "no")).map(|server| {
        Finding::blocker(
            format!("{} replicates without TLS", server.address),
            "Rubellite would send it the replication password, and receive the data, in plain text",
            "switch the deployment to tls-replication yes, or accept plain text by naming the plain port without --tls",
        )
    })
}

/// What a switchover needs of an old server.
fn of_server(server: &Server) -> Vec<Finding> {
    let (mut findings, at) = (Vec::new(), &server.address);
    if !is_at_least(server.info.text("redis_version"), (6, 2)) {
        findings.push(Finding::blocker(
            format!("{at} is {} {}", server.program().0, server.program().1),
            "before version 6.2 a server cannot change its port, nor pause only writes",
            "replicate from it with Rubellite and move the clients by hand: docs/guide/moving.md",
        ));
    }
    if server.info.text("config_file").is_empty() {
        findings.push(Finding::warning(
            format!("{at} runs without a configuration file"),
            "after the switchover a restart would bring it back in its old role, with stale data",
            "disable its service after the switchover",
        ));
    }
    findings
}

/// Who watches, and the names of what they watch.
pub fn note_sentinels(record: &mut Record, deployment: &Deployment) -> Result<()> {
    let sentinels: Vec<_> = deployment.picture.sentinels().collect();
    let addresses: Vec<String> = sentinels.iter().map(|sentinel| sentinel.address.to_string()).collect();
    let ports: Vec<i64> = record.pairs.iter().map(|pair| i64::from(pair.old_port())).collect();
    let watched = sentinels.iter().flat_map(|sentinel| &sentinel.watched);
    let watched = watched.filter(|primary| primary.int("port").is_some_and(|port| ports.contains(&port)));
    let mut names: Vec<&str> = watched.map(|primary| primary.text("name")).collect();
    names.sort_unstable();
    names.dedup();
    if sentinels.iter().any(|sentinel| sentinel.is_unverified) {
        record.set_note("sentinels-login", "no")?;
    }
    if !addresses.is_empty() {
        record.set_note("sentinels", &addresses.join(" "))?;
        record.set_note("watched", &names.join(" "))?;
    }
    Ok(())
}

fn elsewhere(server: &Server, at: &str) -> Finding {
    let remedy = format!("then run `rubellite adopt {at} --apply` there");
    match server.is_replica() {
        true => Finding::warning(
            format!("the replica {at} runs on another host"),
            "it is not replaced, and replicates from Rubellite at the same address",
            remedy,
        ),
        false => Finding::warning(
            format!("{at} runs on another host, or in a container"),
            "only a server on that host can take its address; this run replaces its replicas",
            remedy,
        ),
    }
}

fn is_at_least(version: &str, (major, minor): (u32, u32)) -> bool {
    let mut numbers = version.split('.').map(|number| number.parse::<u32>().unwrap_or(0));
    (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0)) >= (major, minor)
}

#[cfg(test)]
mod tests {
    use super::*;
    use discovery::Fields;
    use inspect::picture::Picture;

    fn server(host: &str, port: u16, info: &str, is_here: bool) -> Server {
        let mut server = Server::new(Address::tcp(host, port), String::new());
        server.info = Fields::of_lines(&format!("redis_version:7.0.15\nconfig_file:/c\nmaster_replid:1\n{info}"));
        if is_here {
            server.process.set("here", "yes");
        }
        server
    }

    #[test]
    fn the_primary_comes_first_under_the_name_that_others_use() {
        let follows = "role:slave\nmaster_host:10.0.0.1\nmaster_port:6379\nmaster_link_status:up";
        let servers = vec![
            server("10.0.0.1", 6380, follows, true),
            server("localhost", 6379, "role:master", true),
            server("10.0.0.2", 6379, follows, false),
        ];
        let deployment = Deployment { picture: Picture { servers, ..Picture::default() }, kind: Kind::Replicas };
        assert_eq!(members(&deployment).unwrap(), [Address::tcp("10.0.0.1", 6379), Address::tcp("10.0.0.1", 6380)]);
        let findings = findings(&deployment);
        assert_eq!(findings.len(), 1, "{findings:?}");
        assert!(findings[0].what.contains("10.0.0.2:6379 runs on another host"));
    }

    #[test]
    fn plain_replication_blocks_an_adoption_over_tls_unless_the_server_is_alone() {
        for (kind, tls, count) in [(Kind::One, "no", 0), (Kind::Sentinels, "no", 1), (Kind::Replicas, "yes", 0)] {
            let mut server = server("h", 1, "role:master", true);
            server.config.set("tls-replication", tls);
            let picture = Picture { servers: vec![server], ..Picture::default() };
            assert_eq!(plain_links(&Deployment { picture, kind }).count(), count);
        }
    }

    #[test]
    fn only_a_configuration_file_makes_the_old_server_a_replica_after_a_reboot() {
        for (file, expect) in [("/c", "as a replica"), ("", "in its original role")] {
            let mut server = server("h", 1, "", true);
            server.info = Fields::of_lines(&format!("role:master\nconfig_file:{file}"));
            let picture = Picture { servers: vec![server], ..Picture::default() };
            assert!(reboot(&Deployment { picture, kind: Kind::One }).contains(expect));
        }
    }

    #[test]
    fn versions_are_numbers() {
        let enough = ["6.2.0", "7.0.15", "10.1", "6.0.16", "", "5"].map(|version| is_at_least(version, (6, 2)));
        assert_eq!(enough, [true, true, true, false, false, false]);
    }
}
