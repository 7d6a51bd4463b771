//! Finds keys that the full sync would fail at. The command statistics do not show them after a restart or a reset.

use config::directives::snapshot::RedisVersion;
use inspect::access::Access;
use inspect::picture::Server;
use operate::finding::Finding;
use operate::link::Link;
use rdb::Feature;

/// A blocker, if the server has path hashes or blessed keys.
pub fn keys(server: &Server, access: &Access) -> Option<Finding> {
    let feature = match server.info.number("blessed_keys") {
        0 => has_path_hashes(server, access).then_some(Feature::PathHashes)?,
        _ => Feature::BlessedKeys,
    };
    Some(Finding::blocker(
        format!("{} has {}", server.address, feature.name()),
        "Rubellite does not support them, so the full sync would fail",
        format!("in each database, {}", feature.removal()),
    ))
}

/// Valkey does not count them, so this scans all its keys.
fn has_path_hashes(server: &Server, access: &Access) -> bool {
    let (program, version) = server.program();
    program == "Valkey"
        && RedisVersion::parse(version.as_bytes()) >= Some(RedisVersion(9, 2))
        && Link::open(access, &server.address)
            .is_ok_and(|mut link| server.info.numbered("db").any(|(db, _)| find_path_hash(&mut link, db).is_some()))
}

/// `None` also if the server refuses a command. The full sync then fails before anything has changed.
fn find_path_hash(link: &mut Link, db: &str) -> Option<()> {
    link.ask(&["SELECT", db]).ok()?;
    let mut cursor = "0".to_owned();
    loop {
        let reply = link.ask(&["SCAN", &cursor, "TYPE", "pathhash", "COUNT", "2000"]).ok()?;
        let [next, keys] = reply.as_array()? else { return None };
        if !keys.as_array()?.is_empty() {
            return Some(());
        }
        cursor = str::from_utf8(next.as_bytes()?).ok().filter(|next| *next != "0")?.to_owned();
    }
}
