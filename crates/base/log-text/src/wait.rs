//! Why a primary without a roster holds or refuses its writes. `INFO` shows these texts too, so they have no colon or comma of their own.

pub const RESTARTED: &str = "This primary has restarted and waits for its Sentinels to confirm its role";
pub const STALLED: &str = "This primary was unresponsive and waits for its Sentinels to confirm its role";
pub const REPLACED: &str = "A Sentinel names another server as the primary and will reconfigure this one";
pub const ISOLATED: &str = "This primary is cut off from its Sentinels and replicas and may have been replaced";
pub const PAUSED: &str = "A Sentinel has paused this restarted primary because a replica may have more data";
pub const REFUSED: &str = "Replicas refuse to sync from this restarted primary and min-replicas-to-write is not met";
pub const COMPARING: &str = "This primary has restarted and a replica may have more data";

/// `replica` is the claimant's IP address and port.
pub fn claimed(replica: Option<(&str, u16)>) -> String {
    let replica = replica.map_or("A replica".to_owned(), |(ip, port)| format!("The replica at {ip} port {port}"));
    format!("{replica} has data that this restarted primary lacks and is to replace it")
}

/// Adds the command that ends the wait.
pub fn with_command(cause: &str, is_in_cluster: bool) -> String {
    let command = if is_in_cluster { "CLUSTER BUMPEPOCH" } else { "REPLICAOF NO ONE" };
    format!("{cause}. To accept writes now at the risk of losing data run {command} here")
}
