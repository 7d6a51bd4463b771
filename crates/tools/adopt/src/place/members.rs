//! Who gets one of ours, and what is in the way of that.

use client::Address;
use inspect::picture::Server;
use inspect::text::shown;

use crate::deployment::{Deployment, is_here};
use crate::finding::Finding;

/// The servers on this machine that are not ours yet, the primary first. The error is a line for people.
pub fn members(deployment: &Deployment) -> Result<Vec<Address>, String> {
    let mut here: Vec<&Server> = old(deployment).filter(|server| is_here(server)).collect();
    if here.is_empty() {
        let all_are_ours = old(deployment).next().is_none();
        return Err(match all_are_ours {
            true => "there is nothing to adopt: these servers are Rubellite already".to_owned(),
            false => "none of these servers runs on this host".to_owned(),
        });
    }
    here.sort_by_key(|server| server.is_replica());
    Ok(here.into_iter().map(|server| address(deployment, server)).collect())
}

fn old(deployment: &Deployment) -> impl Iterator<Item = &Server> {
    deployment.picture.data().filter(|server| server.program().0 != "Rubellite")
}

/// The address by which the others know a server: ours will follow, and be followed, there.
fn address(deployment: &Deployment, server: &Server) -> Address {
    let Address::Tcp { port, .. } = server.address else { return server.address.clone() };
    let port = i64::from(port);
    let sentinels = deployment.picture.sentinels().filter(|sentinel| !sentinel.is_unverified);
    let watched = sentinels.flat_map(|sentinel| &sentinel.watched);
    let watched = watched.filter_map(|primary| Some((primary.get("ip")?, primary.int("port")?)));
    let followed = deployment.picture.data().filter(|other| other.is_replica());
    let followed = followed.filter_map(|other| Some((other.info.get("master_host")?, other.info.int("master_port")?)));
    let mut known = watched.chain(followed).filter(|(_, at)| !server.is_replica() && *at == port);
    known.next().map_or_else(|| server.address.clone(), |(host, port)| Address::tcp(host, port as u16))
}

/// The configuration files of the old servers on this host, and those of the Sentinels.
pub fn rewrites(deployment: &Deployment) -> Vec<String> {
    let line = |server: &Server, why: &str| {
        let file = server.info.get("config_file").filter(|file| !file.is_empty())?;
        Some(format!("{file} of {}: {why}", server.address))
    };
    let why = "CONFIG REWRITE stores its new port, replicaof and any other setting changed at run time";
    let servers = old(deployment).filter(|server| is_here(server)).filter_map(|server| line(server, why));
    let why = "the Sentinel records the replicas that come and go";
    servers.chain(deployment.picture.sentinels().filter_map(|server| line(server, why))).collect()
}

pub fn findings(deployment: &Deployment) -> Vec<Finding> {
    let mut findings = Vec::new();
    for server in old(deployment) {
        let at = server.address.to_string();
        if !is_here(server) {
            findings.push(elsewhere(server, &at));
            continue;
        }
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
    use crate::deployment::Kind;
    use discovery::Fields;
    use inspect::picture::Picture;

    fn server(host: &str, port: u16, info: &str, is_here: bool) -> Server {
        let mut server = Server::new(Address::tcp(host, port), String::new());
        server.info = Fields::of_lines(&format!("redis_version:7.0.15\nconfig_file:/c\n{info}"));
        if is_here {
            server.process.set("here", "yes");
        }
        server
    }

    #[test]
    fn the_primary_comes_first_under_the_name_that_others_use() {
        let follows = "role:slave\nmaster_host:10.0.0.1\nmaster_port:6379";
        let servers = vec![
            server("10.0.0.1", 6380, follows, true),
            server("localhost", 6379, "role:master", true),
            server("10.0.0.2", 6379, follows, false),
        ];
        let deployment = Deployment { picture: Picture { servers, ..Picture::default() }, kind: Kind::Replicas };
        assert_eq!(members(&deployment), Ok(vec![Address::tcp("10.0.0.1", 6379), Address::tcp("10.0.0.1", 6380)]));
        let findings = findings(&deployment);
        assert_eq!(findings.len(), 1, "{findings:?}");
        assert!(findings[0].what.contains("10.0.0.2:6379 runs on another host"));
    }

    #[test]
    fn versions_are_numbers() {
        let enough = ["6.2.0", "7.0.15", "10.1", "6.0.16", "", "5"].map(|version| is_at_least(version, (6, 2)));
        assert_eq!(enough, [true, true, true, false, false, false]);
    }
}
