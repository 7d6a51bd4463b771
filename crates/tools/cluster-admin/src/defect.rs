//! What a server that runs and is in sync may still fail to do: accept writes, keep its files, and back them up.
//!
//! A deployment is healthy if no server has a [fault](crate::health::fault) or a defect. The two differ in what they permit:
//!
//! | | A fault | A defect |
//! |---|---|---|
//! | `status`, `wait`, the end of a task, the operator's `Degraded` | counts | counts |
//! | A rolling restart | does not begin | begins, since it may be the repair, and stops at a [new](Defect::is_new) one |
//!
//! A replica has the defects that it would have as the primary, as far as they show. So a roll stops before the failover.

use std::fmt;

use discovery::{Fields, Kind};

use crate::capacity::Memory;
use crate::health::write_error;

/// The start of `archive_last_error` on a replica that finds no log of its primary, as after a change of `archive-url`.
const NO_WRITER: &str = "no server is archiving";

/// Those that need a correction come before those that [may pass](Area::may_pass).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Area {
    /// `min-replicas-to-write` cannot be met.
    Fence,
    /// `moving-from` is set.
    Closed,
    Memory,
    Disk,
    Certificate,
    /// A replica has no room for the clients of its primary.
    Clients,
    /// See [`mismatches`].
    Mismatch,
    /// Writes get another error.
    Writes,
    Backups,
    Pause,
    /// A new primary does not write the archive yet.
    FirstBackup,
    /// A replica finds no logs of its primary. It looks again only twice a minute.
    NoWriter,
}

impl Area {
    /// Whether such a defect can also be a moment in a failover, or one failed request to the archive.
    pub fn may_pass(self) -> bool {
        self >= Area::Writes
    }
}

/// It is printed after the server's name, and names the setting to correct.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Defect {
    pub area: Area,
    text: String,
}

impl Defect {
    /// Whether a server with this defect is worse than one with the `former` defects. Servers differ in the middle of any roll
    /// that changes a setting.
    pub fn is_new(&self, former: &[Defect]) -> bool {
        !matches!(self.area, Area::Mismatch | Area::NoWriter)
            && !former
                .iter()
                .any(|it| it.area == self.area || (it.area, self.area) == (Area::Backups, Area::FirstBackup))
    }
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// From a server's `INFO` and `CONFIG GET`, in the order of their areas. `primary` is the `INFO` of the server that a replica
/// must be able to replace.
pub fn defects(info: &Fields, config: &Fields, primary: Option<&Fields>) -> Vec<Defect> {
    let is_primary = info.kind() == Some(Kind::Primary);
    let (shard, refuses) = if is_primary { (Some(info), "refuses") } else { (primary, "would refuse") };
    let (needed, Memory { used, limit, .. }) = (config.number("min-replicas-to-write"), Memory::of(info));
    let is_fenced =
        shard.and_then(|it| it.int("connected_slaves")).is_some_and(|replicas| needed > replicas.unsigned_abs())
            && !config.is("min-replicas-max-lag", "0");
    let fence = || format!("{refuses} writes, as after a switch: min-replicas-to-write is {needed}");
    let is_full = (1..used).contains(&limit) && !can_evict(info);
    let full = || format!("has reached maxmemory, and {refuses} writes with OOM: it uses {used} of {limit} bytes");
    let reload = || format!("has refused its certificate files: {}", info.text("tls_last_reload_error"));
    let is_paused = is_primary && info.get("paused_actions").is_some_and(|it| it != "none");
    let is_starting = info.is("archive_state", "starting")
        || info.is("archive_state", "archiving") && info.is("archive_writer_epoch", "0");
    let (clients, places) = (primary.map_or(0, |it| it.number("connected_clients")), info.number("maxclients"));
    let is_small = (1..clients).contains(&places) && primary.is_some_and(|it| it.number("maxclients") > places);
    let small = || format!("could not admit the {clients} clients of its primary: maxclients is {places}");
    let backups = match archive_trouble(info, config) {
        Some(why) if why.starts_with(NO_WRITER) => (Area::NoWriter, primary.map(|_| format!("reports that {why}"))),
        Some(why) if !is_starting => {
            let [url, state] = ["archive_url", "archive_state"].map(|field| info.text(field));
            (Area::Backups, Some(format!("cannot back up to archive-url {url}, which is {state}: {why}")))
        }
        _ if is_primary && is_starting => {
            (Area::FirstBackup, Some("is beginning its backups at archive-url".to_owned()))
        }
        _ if has_archive(info) => (Area::Backups, None),
        _ => (
            Area::Backups,
            primary.filter(|it| has_archive(it)).map(|_| "has no archive-url, unlike its primary".to_owned()),
        ),
    };
    let mut all = [
        (Area::Fence, is_fenced.then(fence)),
        (Area::Closed, info.get("moving_from").map(|it| format!("is closed until the move from {it} cuts over"))),
        (Area::Memory, is_full.then(full)),
        (Area::Disk, disk(info)),
        (Area::Certificate, info.is("tls_last_reload_status", "err").then(reload)),
        (Area::Clients, is_small.then(small)),
        (Area::Writes, write_error(info).filter(|_| is_primary).map(|code| format!("refuses writes with {code}"))),
        backups,
        (Area::Pause, is_paused.then(|| "has paused its clients".to_owned())),
    ];
    all.sort_by_key(|(area, _)| *area);
    all.into_iter().filter_map(|(area, text)| Some(Defect { area, text: text? })).collect()
}

/// Where a server contradicts the `profile`, or its `peers`: the nodes of its group or named cluster, including itself.
pub fn mismatches(info: &Fields, peers: &[&Fields], profile: &Fields) -> Vec<Defect> {
    let lacks_zone = info.zone().is_empty() && peers.iter().any(|it| !it.zone().is_empty());
    let zone = "has no availability-zone, unlike other nodes, so the loss of a zone cannot be checked";
    let users = disabled_in_files(peers).into_iter().filter(|_| info.kind() == Some(Kind::Primary));
    let users = users
        .map(|it| format!("admits the user {it}, which the files of all nodes turn off. Run ACL SETUSER {it} off"));
    let texts = missing_archive(info, peers, profile).into_iter().chain(lacks_zone.then(|| zone.to_owned()));
    texts.chain(users).map(|text| Defect { area: Area::Mismatch, text }).collect()
}

/// The one of these mismatches that leaves a shard without backups. `doctor` reports the same.
pub fn missing_archive(info: &Fields, peers: &[&Fields], profile: &Fields) -> Option<String> {
    let is_wanted = peers.iter().any(|it| has_archive(it)) || profile.get("archive-url").is_some();
    let text = "has no archive-url, unlike other nodes or the profile. Add it to its file, and run `rubellite restart`";
    (info.kind() == Some(Kind::Primary) && is_wanted && !has_archive(info)).then(|| text.to_owned())
}

/// The users that can log in although the files of all these nodes turn them off, as when a group's founder has left.
pub fn disabled_in_files<'a>(nodes: &[&'a Fields]) -> Vec<&'a str> {
    let users = |info: &'a Fields| info.text("shared_config_enabled_users").split_whitespace();
    let first = nodes.first().into_iter().flat_map(|it| users(it));
    first.filter(|name| nodes.iter().all(|it| users(it).any(|other| other == *name))).collect()
}

/// Whether `maxmemory-policy` has keys to evict.
pub fn can_evict(info: &Fields) -> bool {
    let (policy, has_expiry) =
        (info.text("maxmemory_policy"), info.numbered("db").any(|it| it.1.number("expires") > 0));
    policy.starts_with("allkeys-") || policy.starts_with("volatile-") && has_expiry
}

fn disk(info: &Fields) -> Option<String> {
    // These nodes cannot vote without their state files. Another may never write a file.
    let dir = (info.group_state().is_some() || info.is_cluster()).then_some("dir_status");
    let fields =
        dir.into_iter().chain(["aof_last_write_status", "aof_last_bgrewrite_status", "rdb_last_bgsave_status"]);
    let (field, value) = fields.filter_map(|it| Some((it, info.get(it)?))).find(|(_, value)| *value != "ok")?;
    Some(format!("cannot write to its dir, and reports {field}:{value}"))
}

fn has_archive(info: &Fields) -> bool {
    info.get("archive_state").is_some()
}

/// Why writes are not reaching a server's archive. `doctor` reports the same.
pub fn archive_trouble(info: &Fields, config: &Fields) -> Option<String> {
    let interval = config.int("archive-interval").unwrap_or(1);
    let beyond = |field, margin: i64| info.int(field).filter(|seconds| *seconds > interval.saturating_add(margin));
    let error = matches!(info.text("archive_state"), "failing" | "fenced").then(|| info.text("archive_last_error"));
    let age = beyond("archive_restorable_age_seconds", 120)
        .map(|it| format!("the newest restorable time is {it} seconds old"));
    let lag = beyond("archive_lag_seconds", 60).map(|it| format!("the oldest unarchived write is {it} seconds old"));
    error.map(str::to_owned).or(age).or(lag)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIMARY: &str = "role:master connected_slaves:2 serving_write_error:none paused_actions:none dir_status:ok \
        group_state:member archive_state:archiving archive_writer_epoch:1 mem_counted_for_evict:9 maxmemory:0 \
        connected_clients:20 maxclients:100";
    const REPLICA: &str = "role:slave serving_write_error:READONLY archive_state:standby mem_counted_for_evict:9";

    const FAILING: &str = "archive_state:failing archive_last_error:denied";

    /// `changes` has the directives too.
    fn of(base: &str, changes: &str) -> Vec<Defect> {
        let fields = |text: &str| Fields::of_lines(&text.replace(' ', "\n").replace('+', " "));
        let own = fields(&format!("{base} {changes}"));
        defects(&own, &own, (base != PRIMARY).then_some(&fields(PRIMARY)))
    }

    #[test]
    fn a_defect_names_its_setting() {
        for (base, changes, expected) in [
            (PRIMARY, "", ""),
            (PRIMARY, "min-replicas-to-write:2", ""),
            (PRIMARY, "min-replicas-to-write:3 min-replicas-max-lag:0", ""),
            (PRIMARY, "min-replicas-to-write:3", "refuses writes, as after a switch: min-replicas-to-write is 3"),
            (PRIMARY, "moving_from:old:1", "is closed until the move from old:1"),
            (PRIMARY, "serving_write_error:MISCONF", "refuses writes with MISCONF"),
            (PRIMARY, "maxmemory:8", "has reached maxmemory, and refuses"),
            (PRIMARY, "maxmemory:8 maxmemory_policy:volatile-lru db0:expires=0", "has reached maxmemory"),
            (PRIMARY, "maxmemory:8 maxmemory_policy:volatile-lru db0:expires=1", ""),
            (PRIMARY, "maxmemory:8 maxmemory_policy:allkeys-lru", ""),
            (PRIMARY, "dir_status:deleted", "dir_status:deleted"),
            (PRIMARY, "archive_state:fenced archive_url:u archive_last_error:taken", "archive-url u, which is fenced"),
            (PRIMARY, "archive_state:starting", "is beginning its backups"),
            (PRIMARY, "archive_writer_epoch:0", "is beginning its backups"),
            (PRIMARY, "paused_actions:write", "has paused"),
            (REPLICA, "", ""),
            (REPLICA, "min-replicas-to-write:3", "would refuse writes"),
            (REPLICA, "maxmemory:8", "has reached maxmemory, and would refuse"),
            (REPLICA, "archive_state:failing archive_last_error:denied", "which is failing: denied"),
            (REPLICA, "archive_state:failing archive_last_error:no+server+is+archiving", "reports that no server"),
            (PRIMARY, "archive_lag_seconds:61 archive_restorable_age_seconds:121", ""),
            (PRIMARY, "archive_lag_seconds:62", "the oldest unarchived write is 62 seconds old"),
            (PRIMARY, "archive_restorable_age_seconds:122", "the newest restorable time is 122 seconds old"),
            (PRIMARY, "archive_state:starting archive_last_error:waiting", "is beginning its backups"),
            (REPLICA, "maxclients:20", ""),
            (REPLICA, "maxclients:19", "could not admit the 20 clients of its primary: maxclients is 19"),
            (REPLICA, "tls_last_reload_status:err tls_last_reload_error:a.crt", "its certificate files: a.crt"),
            ("role:slave", "", "has no archive-url"),
        ] {
            let text = String::from_iter(of(base, changes).iter().map(Defect::to_string));
            assert!(text.contains(expected) && text.is_empty() == expected.is_empty(), "{changes}: {text}");
        }
    }

    #[test]
    fn a_mismatch_is_a_defect_that_stops_no_roll() {
        let fields = |text: &str| Fields::of_lines(&text.replace(' ', "\n"));
        for (own, other, profile, expected) in [
            ("", "", "", ""),
            ("", "archive_state:standby", "", "has no archive-url"),
            ("", "", "archive-url:u", "has no archive-url"),
            ("archive_state:archiving", "archive_state:standby", "archive-url:u", ""),
            ("", "availability_zone:a", "", "has no availability-zone"),
            ("availability_zone:a", "", "", ""),
            ("shared_config_enabled_users:default", "", "", ""),
            ("shared_config_enabled_users:default", "shared_config_enabled_users:default", "", "SETUSER default off"),
        ] {
            let own = fields(&format!("role:master {own}"));
            let found = mismatches(&own, &[&own, &fields(other)], &fields(profile));
            let text = String::from_iter(found.iter().map(Defect::to_string));
            assert!(text.contains(expected) && text.is_empty() == expected.is_empty(), "{other}: {text}");
            assert!(!found.iter().any(|it| it.is_new(&[])));
        }
    }

    #[test]
    fn only_a_defect_in_another_area_is_new() {
        let (failing, starting) = (of(PRIMARY, FAILING), of(PRIMARY, "archive_state:starting"));
        assert!(!of(REPLICA, FAILING)[0].is_new(&failing) && !starting[0].is_new(&failing));
        assert!(of(REPLICA, "maxmemory:8")[0].is_new(&failing) && failing[0].is_new(&starting));
    }
}
