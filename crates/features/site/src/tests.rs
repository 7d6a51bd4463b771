//! Tests of whole keys: real commands, shadows, change lists and merges at three nodes, without links or a server.

mod costs;
mod delivery;
mod extensions;
mod histories;
mod node;
mod patches;
mod plain;
