//! The servers of a group or of a named cluster's shard, whether or not the roster has them.

use std::collections::BTreeMap;

use crate::stored::Stored;
use crate::weaken::{Rule, is_weak};

/// One address in a group's list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listed {
    /// As its server announces it.
    pub address: String,
    /// The ID of the Sentinel that was last known to run there.
    pub sentinel: Option<String>,
}

/// Whom a seat belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Owner<'a> {
    Listed(&'a Listed),
    /// An address that the list no longer has.
    Removed,
    /// A separate Sentinel, or that of a member which this process has never met.
    Unknown,
}

/// What the driver knows of them.
#[derive(Default, Debug)]
pub(crate) struct Servers {
    pub listed: Vec<Listed>,
    /// `durability-min-copies` is not set, so it grows with the seats.
    pub scales_copies: bool,
    /// The number of nodes in a shard.
    pub shard_size: usize,
    /// By Sentinel ID, the address at which it is or was listed.
    addresses: BTreeMap<String, String>,
}

/// The name of a witness begins with the ID of its Sentinel.
pub(crate) fn sentinel_of(name: &str) -> &str {
    name.split_once('-').map_or(name, |(id, _)| id)
}

impl Servers {
    /// A former Sentinel is remembered for as long as it `is_in_use`.
    pub fn set_list(&mut self, listed: Vec<Listed>, is_in_use: impl Fn(&str) -> bool) {
        self.addresses.retain(|id, _| is_in_use(id));
        self.addresses.extend(listed.iter().filter_map(|it| Some((it.sentinel.clone()?, it.address.clone()))));
        self.listed = listed;
    }

    fn find(&self, address: &str) -> Option<&Listed> {
        self.listed.iter().find(|it| it.address.eq_ignore_ascii_case(address))
    }

    /// Of the witness with this name.
    pub fn owner(&self, name: &str) -> Owner<'_> {
        let address = self.addresses.get(sentinel_of(name));
        address.map_or(Owner::Unknown, |address| self.find(address).map_or(Owner::Removed, Owner::Listed))
    }

    /// Whether the replica at this address is one of them. A shard has no other replicas with its data.
    pub fn has(&self, address: &str) -> bool {
        self.shard_size > 0 || self.find(address).is_some()
    }

    /// Whether so many of them are a majority.
    pub fn is_majority(&self, count: usize) -> bool {
        let all = self.listed.len().max(self.shard_size);
        all > 0 && count > all / 2
    }

    /// How many of so many seats can belong to listed members. The others are leaving, or have no copy beside them.
    pub fn voters(&self, seats: usize) -> usize {
        seats.min(self.listed.len())
    }

    /// `durability-min-copies`. Its default of 0 means 2 where there have been three copies, unless a shard has fewer nodes now.
    pub fn least_copies(&self, stored: &Stored, directive: usize) -> usize {
        let has_had_three = stored.marks.had_three || stored.roster.as_ref().is_some_and(|it| it.members.len() >= 3);
        match directive {
            0 if has_had_three && !(1..3).contains(&self.shard_size) => 2,
            copies => copies.max(1),
        }
    }

    /// How many copies a commit needs in a roster with so many seats: enough to meet every majority (rule 2).
    pub fn copies_needed(&self, seats: usize, directive: usize) -> usize {
        if self.scales_copies && !is_weak(Rule::Half) {
            directive.max(self.voters(seats).div_ceil(2))
        } else {
            directive
        }
    }
}
