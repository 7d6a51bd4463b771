//! How a pod with an empty or copied volume finds the primary of its Sentinel group.

use std::collections::BTreeSet;

use discovery::Fields;
use discovery::sentinel::Instance;
use resp::Value;
use roster::CopyInfo;

use super::error::Error;
use super::settings::Settings;

/// Why a pod has not answered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Silence {
    /// It has no process, and so no data in memory.
    NotRunning,
    Unknown,
}

impl Silence {
    /// A pod's name resolves from the time that it has an address, but a resolver that fails proves nothing.
    pub fn of_lookup(error: std::io::Error) -> Silence {
        if client::is_unknown_host(&error) { Silence::NotRunning } else { Silence::Unknown }
    }
}

/// Sends a command to a host.
pub type Ask<'a> = &'a dyn Fn(&str, &[&str]) -> Result<Value, Silence>;

/// The primary of each Sentinel that answers, the newest configuration last.
fn opinions(settings: &Settings, ask: Ask<'_>) -> Vec<Fields> {
    let opinion = |host: &String| Instance::parse(&ask(host, &["SENTINEL", "MASTER", &settings.group]).ok()?);
    let mut all: Vec<Fields> = settings.sentinels.iter().filter_map(opinion).map(|it| it.fields).collect();
    all.sort_by_key(|primary| primary.number("config-epoch"));
    all
}

fn info(host: &str, ask: Ask<'_>) -> Result<Fields, Silence> {
    ask(host, &["INFO"]).map(|reply| Fields::of_info(&reply))
}

/// The primary of an empty server, which may be itself. It must not serve while another pod may have the data: as the primary it
/// stays down until a replica is promoted. As a replica it waits until it can sync, because Sentinels promote an empty replica in a
/// cache that starts from a backup.
pub fn for_server(settings: &Settings, own: &str, ask: Ask<'_>) -> Result<String, Error> {
    if settings.sentinels.is_empty() {
        return Ok(own.to_owned());
    }
    let opinions = opinions(settings, ask);
    let newest = opinions.last().filter(|_| opinions.len() > settings.sentinels.len() / 2);
    let primary = newest.ok_or(Error::NoSentinelMajority)?.text("ip").to_owned();
    let may_have_data = |host: &&String| match info(host, ask) {
        Ok(info) => {
            let copy = CopyInfo::from_info(|name| info.get(name), info.keys());
            info.is("loading", "1") || copy.outranks(&CopyInfo::default())
        }
        Err(silence) => silence == Silence::Unknown || settings.has_volumes_in_use,
    };
    let can_sync = |info: Fields| info.is("role", "master") && !info.is("loading", "1");
    if primary == own {
        if let Some(host) = settings.servers().filter(|host| *host != own).find(may_have_data) {
            return Err(Error::ReplicaMayHaveData(host.clone()));
        }
    } else if (settings.had_data || settings.restore.is_some()) && !info(&primary, ask).is_ok_and(can_sync) {
        return Err(Error::PrimaryIsDown(primary));
    }
    Ok(primary)
}

/// A copied replica of `followed` starts after a primary that has a volume. Their copies share no replication history, so after a
/// failover the Sentinels would take that primary for a server of another group.
pub fn for_copied_replica(settings: &Settings, own: &str, followed: &str, ask: Ask<'_>) -> Result<(), Error> {
    let opinions = opinions(settings, ask);
    let primary = opinions.last().map_or(followed, |newest| newest.text("ip")).to_owned();
    let is_awaited = primary != own && settings.volumes_in_use.contains(&primary);
    match is_awaited && !info(&primary, ask).is_ok_and(|info| info.is("loading", "0")) {
        true => Err(Error::CopiedPrimaryIsDown(primary)),
        false => Ok(()),
    }
}

/// The first lines of a Sentinel. They list the replicas, because a primary that is down cannot introduce them, and the Sentinels
/// find each other only through the servers.
pub fn for_sentinel(settings: &Settings, ask: Ask<'_>) -> Result<Vec<String>, Error> {
    let (Settings { group, port, .. }, primary) = (settings, monitored(settings, ask)?);
    let monitor = format!("sentinel monitor {group} {primary} {port} {}", settings.sentinels.len() / 2 + 1);
    let replicas = settings.servers().filter(|host| **host != primary);
    Ok([monitor].into_iter().chain(replicas.map(|it| format!("sentinel known-replica {group} {it} {port}"))).collect())
}

/// The other Sentinels decide, then the servers. The first pod is the primary only of a group that has no data.
fn monitored(settings: &Settings, ask: Ask<'_>) -> Result<String, Error> {
    if let Some(primary) = opinions(settings, ask).last() {
        return Ok(primary.text("ip").to_owned());
    }
    // The source of a migration is no member.
    let primary_of = |host| {
        let info = info(String::as_str(host), ask).ok()?;
        Some(settings.servers().find(|member| info.is("master_host", member)).unwrap_or(host))
    };
    let mut named: BTreeSet<&String> = settings.servers().filter_map(primary_of).collect();
    let primary = match named.len() {
        0 if !settings.has_volumes_in_use => settings.servers().next(),
        1 => named.pop_first(),
        _ => None,
    };
    primary.cloned().ok_or(Error::NoPrimary)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(has_volumes_in_use: bool) -> Settings {
        let (sentinels, servers) = (["s0", "s1", "s2"].map(String::from), ["a", "b"].map(String::from));
        Settings {
            sentinels: sentinels.into(),
            shards: vec![servers.into()],
            has_volumes_in_use,
            had_data: has_volumes_in_use,
            ..Settings::default()
        }
    }

    /// The pods that run: a Sentinel with its primary and epoch, or a server with its `INFO`. One without a text does not answer.
    fn pods(up: &[(&str, &str)]) -> impl Fn(&str, &[&str]) -> Result<Value, Silence> {
        move |host, command| {
            let bulk = |text: &str| Value::Bulk(text.as_bytes().into());
            let instance = |(ip, epoch)| Value::Array(["ip", ip, "port", "1", "config-epoch", epoch].map(bulk).into());
            match (up.iter().find(|(name, _)| *name == host).ok_or(Silence::NotRunning)?.1, command) {
                ("", _) => Err(Silence::Unknown),
                (text, [_, "MASTER", _]) => Ok(instance(text.split_once(' ').unwrap())),
                (text, _) => Ok(bulk(text)),
            }
        }
    }

    #[test]
    fn a_server_follows_the_newest_primary_of_a_majority() {
        assert!(for_server(&group(false), "b", &pods(&[("s0", "a 0")])).is_err());
        assert_eq!(for_server(&group(false), "a", &pods(&[("s0", "b 2"), ("s1", "a 1")])).unwrap(), "b");
    }

    #[test]
    fn an_empty_server_waits_while_another_may_have_data() {
        let starts =
            |own, in_use, other| for_server(&group(in_use), own, &pods(&[("s0", "a 0"), ("s1", "a 0"), other])).is_ok();
        assert!(starts("a", false, ("", "")) && starts("a", true, ("b", "role:slave")));
        assert!(!starts("a", true, ("", "")) && !starts("a", false, ("b", "")));
        assert!(!starts("a", false, ("b", "db0:keys=1")));
        assert!(starts("b", true, ("a", "role:master")) && !starts("b", true, ("", "")));
    }

    #[test]
    fn an_empty_replica_waits_for_a_primary_that_restores_a_backup() {
        let starts = |fields: &str, primary| {
            let json = format!(
                r#"{{"group":"g","port":1,"user":"u","tls":false,"cluster":false,"sentinels":["s"],"shards":[["a","b"]],
                    "has_volumes_in_use":false,"had_data":false{fields}}}"#
            );
            for_server(&serde_json::from_str(&json).unwrap(), "b", &pods(&[("s", "a 0"), primary])).is_ok()
        };
        let down = ("", "");
        let restore = r#","may_start_empty":true,"restore":{"url":"s3://b","shards":1}"#;
        assert!(!starts(restore, down) && !starts(restore, ("a", "role:master\r\nloading:1")));
        assert!(starts(restore, ("a", "role:master")));
        assert!(starts("", down), "a cache continues empty");
    }

    #[test]
    fn a_copied_replica_waits_only_for_a_primary_that_has_a_volume() {
        let starts = |volumes: &str, pod| {
            let settings = Settings { volumes_in_use: volumes.split(' ').map(String::from).collect(), ..group(true) };
            for_copied_replica(&settings, "b", "a", &pods(&[pod])).is_ok()
        };
        assert!(!starts("a b", ("", "")) && !starts("a b", ("a", "loading:1")));
        assert!(starts("a b", ("a", "loading:0")) && starts("b", ("", "")));
        assert!(starts("a b", ("s0", "b 1")), "the volumes were copied during a failover");
    }

    #[test]
    fn a_failing_resolver_does_not_prove_that_a_pod_is_down() {
        let starts = |cause: &str| {
            let silence =
                Silence::of_lookup(std::io::Error::other(format!("failed to lookup address information: {cause}")));
            let sentinels = pods(&[("s0", "a 0"), ("s1", "a 0")]);
            for_server(&group(false), "a", &|host, command| sentinels(host, command).map_err(|_| silence)).is_ok()
        };
        assert!(starts("Name or service not known") && !starts("Temporary failure in name resolution"));
    }

    #[test]
    fn a_sentinel_knows_the_replicas_of_a_primary_that_is_down() {
        let lines = for_sentinel(&group(true), &pods(&[("s2", "b 1")])).unwrap();
        assert_eq!(lines, ["sentinel monitor  b 0 2", "sentinel known-replica  a 0"]);
    }

    #[test]
    fn a_sentinel_assumes_the_first_pod_only_in_a_new_group() {
        assert_eq!(monitored(&group(false), &pods(&[])).unwrap(), "a");
        assert_eq!(monitored(&group(false), &pods(&[("a", "master_host:b")])).unwrap(), "b");
        assert_eq!(monitored(&group(false), &pods(&[("a", "master_host:source")])).unwrap(), "a");
        assert!(monitored(&group(true), &pods(&[])).is_err());
        assert!(monitored(&group(true), &pods(&[("a", "role:master"), ("b", "role:master")])).is_err());
    }
}
