//! The servers of a group or of a named cluster's shard, whether or not the roster has them.

/// What the driver knows of them.
#[derive(Default, Debug)]
pub(crate) struct Servers {
    /// The addresses in a group's list, as their servers announce them.
    pub listed: Vec<String>,
    /// The number of nodes in a shard.
    pub shard_size: usize,
}

impl Servers {
    /// Whether the replica at this address is one of them. A shard has no other replicas with its data.
    pub fn has(&self, address: &str) -> bool {
        self.shard_size > 0 || self.listed.iter().any(|it| it.eq_ignore_ascii_case(address))
    }

    /// Whether so many of them are a majority.
    pub fn is_majority(&self, count: usize) -> bool {
        let all = self.listed.len().max(self.shard_size);
        all > 0 && count > all / 2
    }
}
