//! How a pod with an empty volume finds the primary of its Sentinel group.

use std::collections::BTreeSet;

use discovery::Fields;
use discovery::sentinel::{Instance, instances};
use resp::Value;

use super::error::Error;
use super::settings::Settings;

/// Sends a command to a host. `None` if it does not answer, or answers with an error.
pub type Ask<'a> = &'a dyn Fn(&str, &[&str]) -> Option<Value>;

/// The Sentinels that answer, each with its primary, the newest configuration last.
fn opinions<'a>(settings: &'a Settings, ask: Ask<'_>) -> Vec<(&'a str, Fields)> {
    let opinion = |host| Instance::parse(&ask(host, &["SENTINEL", "MASTER", &settings.group])?);
    let mut all: Vec<_> =
        settings.sentinels.iter().filter_map(|host| Some((host.as_str(), opinion(host)?.fields))).collect();
    all.sort_by_key(|(_, primary)| primary.number("config-epoch"));
    all
}

/// An empty server that is still named as the primary stays down, so that a replica is promoted. When that `is_overdue`, it starts
/// beside reachable replicas, which refuse to sync from a primary with less data.
pub fn for_server(settings: &Settings, own: &str, is_overdue: bool, ask: Ask<'_>) -> Result<String, Error> {
    let opinions = opinions(settings, ask);
    let newest = opinions.last().filter(|_| opinions.len() > settings.sentinels.len() / 2);
    let (sentinel, primary) = newest.ok_or(Error::NoSentinelMajority)?;
    if primary.is("ip", own) {
        let replicas = ask(sentinel, &["SENTINEL", "REPLICAS", &settings.group]).ok_or(Error::NoSentinelMajority)?;
        let known: Vec<String> = instances(&replicas).map(|replica| replica.fields.text("ip").to_owned()).collect();
        let may_have_data = |host: &&String| match ask(host, &["INFO"]).map(|reply| Fields::of_info(&reply)) {
            Some(info) => info.is("loading", "1") || info.keys() > 0 && !(is_overdue && known.contains(host)),
            None => settings.has_volumes_in_use,
        };
        if let Some(host) = settings.shards.iter().flatten().filter(|host| *host != own).find(may_have_data) {
            return Err(Error::ReplicaMayHaveData(host.clone()));
        }
    }
    Ok(primary.text("ip").to_owned())
}

/// The other Sentinels decide, then the servers. The first pod is the primary only of a group that has no data.
pub fn for_sentinel(settings: &Settings, ask: Ask<'_>) -> Result<String, Error> {
    if let Some((_, primary)) = opinions(settings, ask).last() {
        return Ok(primary.text("ip").to_owned());
    }
    let primary_of = |host: &String| {
        let info = Fields::of_info(&ask(host, &["INFO"])?);
        Some(info.get("master_host").unwrap_or(host).to_owned())
    };
    let mut servers = settings.shards.iter().flatten();
    let mut named: BTreeSet<String> = servers.clone().filter_map(primary_of).collect();
    let primary = match named.len() {
        0 if !settings.has_volumes_in_use => servers.next().cloned(),
        1 => named.pop_first(),
        _ => None,
    };
    primary.ok_or(Error::NoPrimary)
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
            ..Settings::default()
        }
    }

    /// The pods that answer: a Sentinel with its primary and epoch, or a server with its `INFO`.
    fn pods(up: &[(&str, &str)]) -> impl Fn(&str, &[&str]) -> Option<Value> {
        move |host, command| {
            let bulk = |text: &str| Value::Bulk(text.as_bytes().into());
            let instance = |(ip, epoch)| Value::Array(["ip", ip, "port", "1", "config-epoch", epoch].map(bulk).into());
            let (_, text) = up.iter().find(|(name, _)| *name == host)?;
            Some(match command {
                [_, "MASTER", _] => instance(text.split_once(' ')?),
                [_, "REPLICAS", _] => Value::Array(vec![instance(("b", "0"))]),
                _ => bulk(text),
            })
        }
    }

    #[test]
    fn a_server_follows_the_newest_primary_of_a_majority() {
        assert!(for_server(&group(true), "b", false, &pods(&[("s0", "a 0")])).is_err());
        assert_eq!(for_server(&group(true), "a", false, &pods(&[("s0", "b 2"), ("s1", "a 1")])).unwrap(), "b");
    }

    #[test]
    fn an_empty_primary_waits_while_a_replica_may_have_data() {
        let starts = |in_use, is_overdue, replica| {
            for_server(&group(in_use), "a", is_overdue, &pods(&[("s0", "a 0"), ("s1", "a 0"), replica])).is_ok()
        };
        assert!(starts(false, false, ("", "")));
        assert!(!starts(true, true, ("", "")));
        assert!(!starts(false, false, ("b", "db0:keys=1")));
        assert!(starts(true, true, ("b", "db0:keys=1")));
        assert!(starts(true, false, ("b", "role:slave")));
    }

    #[test]
    fn a_sentinel_assumes_the_first_pod_only_in_a_new_group() {
        assert_eq!(for_sentinel(&group(false), &pods(&[])).unwrap(), "a");
        assert_eq!(for_sentinel(&group(false), &pods(&[("a", "master_host:b")])).unwrap(), "b");
        assert!(for_sentinel(&group(true), &pods(&[])).is_err());
        assert!(for_sentinel(&group(true), &pods(&[("a", "role:master"), ("b", "role:master")])).is_err());
    }
}
