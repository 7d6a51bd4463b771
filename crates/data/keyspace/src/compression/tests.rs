//! Tests of compression in a shard.
