//! The texts in which the two families differ. Everything else is in the file of the subcommand that says it.

use crate::vocabulary::{REDIS, Vocabulary};

/// What the manager calls things.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Words {
    /// Redis' texts, as of 7.0, instead of Valkey's.
    pub is_redis: bool,
    pub server: &'static str,
    pub tool: &'static str,
    pub primary: &'static str,
    pub primaries: &'static str,
    pub replica: &'static str,
    pub replicas: &'static str,
}

impl Words {
    pub fn of(vocabulary: &Vocabulary) -> Words {
        let (Vocabulary { server, tool, primary, .. }, is_redis) = (*vocabulary, *vocabulary == REDIS);
        let [primaries, replica, replicas] =
            if is_redis { ["masters", "slave", "slaves"] } else { ["primaries", "replica", "replicas"] };
        Words { is_redis, server, tool, primary, primaries, replica, replicas }
    }

    /// The name of the role with a capital letter.
    pub fn primary_title(&self) -> &'static str {
        if self.is_redis { "Master" } else { "Primary" }
    }
}
