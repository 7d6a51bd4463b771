//! What `durability replicated` adds to an upgrade: only a member of the in-sync set can take over.

use inspect::picture::Server;

/// Whether a server is a primary whose replicas form an in-sync set.
pub fn is_on(primary: &Server) -> bool {
    !primary.is_replica() && primary.info.get("durability_state").is_some_and(|state| state != "off")
}

/// Whether the settings of a replica let it be a member.
pub fn can_join(replica: &Server, primary: &Server) -> bool {
    let config = &replica.config;
    let evicts = config.is("replica-ignore-maxmemory", "no") && !config.is("maxmemory", "0");
    is_on(primary)
        && replica.info.is("durability_mode", "replicated")
        && !config.is("replica-read-only", "no")
        && !evicts
}

/// Whether a replica is going to be a member, and it or its primary does not count it as one yet.
pub fn is_joining(replica: &Server, primary: &Server) -> bool {
    let copy = replica.info.text("durability_copy");
    let mut listed = primary.info.numbered("durability_replica");
    let is_listed = listed.any(|(_, listed)| listed.is("copy", copy) && listed.is("member", "1"));
    can_join(replica, primary) && !(is_listed && replica.info.is("durability_member", "1"))
}

/// Why a primary could not drop or promote a replica now.
pub fn trouble(server: &Server) -> Option<String> {
    let info = &server.info;
    if !is_on(server) || info.is("durability_version", "0") {
        return None;
    }
    if !info.is("durability_state", "leading") {
        return Some(format!("is {}: {}", info.text("durability_state"), info.text("durability_reason")));
    }
    let (seats, up) = (info.int("durability_witnesses")?, info.int("durability_witnesses_up")?);
    (seats > 0 && up <= seats / 2).then(|| format!("reaches only {up} of its {seats} witnesses"))
}
