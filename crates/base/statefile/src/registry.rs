//! The registry: one row for each state file.

use crate::{Envelope, Format, Identity, OnDamage, StateFile};

macro_rules! registry {
    ($($constant:ident { $($fields:tt)* })*) => {
        $(
            /// A row of [`ALL`].
            pub const $constant: StateFile = StateFile { $($fields)* };
        )*

        /// Every state file.
        pub const ALL: &[&StateFile] = &[$(&$constant),*];
    };
}

registry! {
    NODES {
        name: "<cluster-config-file>",
        feature: "Cluster",
        contents: "The node's ID, its epochs and votes, the other nodes and the slots",
        format: Format::Checksummed,
        on_damage: OnDamage::Restore(&NODES_PREVIOUS),
        if_lost: "The server starts as a new node, and claims the slots of its keys",
        identity: Identity::Node,
    }
    NODES_PREVIOUS {
        name: "<cluster-config-file>.previous",
        feature: "Cluster",
        contents: "The last version that was fsynced before the current one",
        format: Format::Checksummed,
        on_damage: OnDamage::Tolerate,
        if_lost: "A damaged current version stops the start",
        identity: Identity::Node,
    }
    NODES_LOCK {
        name: "<cluster-config-file>.lock",
        feature: "Cluster",
        contents: "Nothing. Its lock excludes a second process",
        format: Format::Plain,
        on_damage: OnDamage::Ignore,
        if_lost: "It is created again",
        identity: Identity::None,
    }
    SET_ASIDE {
        name: "<cluster-config-file>.aside",
        feature: "Cluster",
        contents: "The keys of slots that were lost through gossip, as an RDB file",
        format: Format::Checksummed,
        on_damage: OnDamage::Warn,
        if_lost: "Those keys cannot be put back",
        identity: Identity::None,
    }
    SENTINEL {
        name: "<sentinel.conf>",
        feature: "Sentinel",
        contents: "The configuration, the Sentinel's ID, its votes and the servers that it knows",
        format: Format::Plain,
        on_damage: OnDamage::Restore(&SENTINEL_SAVED),
        if_lost: "The Sentinel does not start",
        identity: Identity::Node,
    }
    SENTINEL_SAVED {
        name: "<sentinel.conf>.saved",
        feature: "Sentinel",
        contents: "A copy that is written first",
        format: Format::Plain,
        on_damage: OnDamage::Tolerate,
        if_lost: "A truncated configuration is not repaired",
        identity: Identity::Node,
    }
    SENTINELS {
        name: "sentinels-<port>.conf",
        feature: "Sentinel",
        contents: "The Sentinels that monitor this server",
        format: Format::Plain,
        on_damage: OnDamage::Tolerate,
        if_lost: "A restarted primary accepts writes before its Sentinels have confirmed its role",
        identity: Identity::Directory,
    }
    DURABILITY {
        name: "durability-<port>.state",
        feature: "Durability",
        contents: "The server's copy ID, the newest roster, and the proof that it survives a restart",
        format: Format::Sealed(Envelope { name: "rubellite-durability", version: 1 }),
        on_damage: OnDamage::Warn,
        if_lost: "This server does not count as in sync until it has synced",
        identity: Identity::Directory,
    }
    WITNESS {
        name: "<sentinel.conf, group.state or cluster-config-file>.witness",
        feature: "Durability",
        contents: "A witness's promises about the rosters of its shards",
        format: Format::Sealed(Envelope { name: "rubellite-witness", version: 1 }),
        on_damage: OnDamage::Warn,
        if_lost: "This witness has no vote until each primary has added it again",
        identity: Identity::Directory,
    }
    SHARED {
        name: "shared.state",
        feature: "Shared configuration",
        contents: "The deployment's users, with password hashes, and its shared directives. Its mode is 0600",
        format: Format::Sealed(Envelope { name: "rubellite-shared", version: 1 }),
        on_damage: OnDamage::Exit,
        if_lost: "The server does not start if `shared.receipt` names a version. The same holds for an older file. A member of a group [refills](group.md#damaged-files) instead, also after damage",
        identity: Identity::None,
    }
    SHARED_RECEIPT {
        name: "shared.receipt",
        feature: "Shared configuration",
        contents: "The version that was saved last, and on a replica the primary that it came from",
        format: Format::Sealed(Envelope { name: "rubellite-shared-receipt", version: 1 }),
        on_damage: OnDamage::Warn,
        if_lost: "The server starts with any `shared.state`, or none. A replica takes its primary's value",
        identity: Identity::Directory,
    }
    SHARED_BASELINE {
        name: "shared.baseline",
        feature: "Shared configuration",
        contents: "The users, with password hashes, and the shared directives that this node's own files and flags had last. Its mode is 0600",
        format: Format::Sealed(Envelope { name: "rubellite-shared-baseline", version: 1 }),
        on_damage: OnDamage::Warn,
        if_lost: "The node takes over what the others have recorded, and forgets its own retired member passwords",
        identity: Identity::Directory,
    }
    SHARED_REPLACED {
        name: "shared.state.replaced",
        feature: "Shared configuration",
        contents: "The last `shared.state` that an older or unrelated value has replaced. Its mode is 0600",
        format: Format::Sealed(Envelope { name: "rubellite-shared", version: 1 }),
        on_damage: OnDamage::Ignore,
        if_lost: "Nothing changes",
        identity: Identity::None,
    }
    GROUP {
        name: "group.state",
        feature: "Group",
        contents: "A member's address and role, and its Sentinel's ID, votes and view. Its mode is 0600",
        format: Format::Sealed(Envelope { name: "rubellite-group", version: 1 }),
        on_damage: OnDamage::Warn,
        if_lost: "The member rejoins with a new Sentinel",
        identity: Identity::Directory,
    }
    POSITION {
        name: "<appendfilename>.position",
        feature: "Replication",
        contents: "A checksum of the AOF, and its replication IDs and offset. It is in `appenddirname`",
        format: Format::Checksummed,
        on_damage: OnDamage::Tolerate,
        if_lost: "A restart checks no checksum of the AOF, and needs a full sync",
        identity: Identity::Directory,
    }
    SNAPSHOT_NAME {
        name: "<own snapshot>.name",
        feature: "Persistence",
        contents: "The name of the snapshot of a second server in the directory, such as `dump-6380.rdb`",
        format: Format::Plain,
        on_damage: OnDamage::Ignore,
        if_lost: "That server loads `dbfilename` if it starts while the first server is down",
        identity: Identity::None,
    }
    LINEAGE {
        name: "<appendfilename>.lineage",
        feature: "Recovery",
        contents: "Which snapshots are later than the AOF. It is in `appenddirname`",
        format: Format::Sealed(Envelope { name: "rubellite-lineage", version: 1 }),
        on_damage: OnDamage::Tolerate,
        if_lost: "The directive `appendonly` decides which of them is loaded",
        identity: Identity::None,
    }
    REVOKED {
        name: "<dbfilename, or the AOF's directory and name>.revoked",
        feature: "Users",
        contents: "The users that a command has deleted, disabled or deprived of a password, while their lines are unchanged. Its mode is 0600",
        format: Format::Sealed(Envelope { name: "rubellite-revoked", version: 1 }),
        on_damage: OnDamage::Warn,
        if_lost: "Those users and passwords are valid again",
        identity: Identity::None,
    }
    RESERVE {
        name: "disk.reserve",
        feature: "Durability",
        contents: "Nothing. It holds up to 16 MB, which the AOF and the state files use when the disk is full",
        format: Format::Plain,
        on_damage: OnDamage::Ignore,
        if_lost: "It is created again",
        identity: Identity::None,
    }
    ARCHIVE_ID {
        name: "archive.id",
        feature: "Archive",
        contents: "The deployment whose archive this server may write",
        format: Format::Plain,
        on_damage: OnDamage::Tolerate,
        if_lost: "The server joins only an archive that has its data's history",
        identity: Identity::Directory,
    }
    ARCHIVE_TICKET {
        name: "archive.ticket",
        feature: "Archive",
        contents: "The claims on the archive that were made from this directory",
        format: Format::Sealed(Envelope { name: "rubellite-ticket", version: 1 }),
        on_damage: OnDamage::Warn,
        if_lost: "This server may need ARCHIVE TAKEOVER to continue the archive",
        identity: Identity::Directory,
    }
    PARTIAL_RESTORE {
        name: "PARTIAL-RESTORE.txt",
        feature: "Archive",
        contents: "What a partial restore has left out",
        format: Format::Plain,
        on_damage: OnDamage::Ignore,
        if_lost: "Nothing changes",
        identity: Identity::None,
    }
    DAMAGED {
        name: "<file>.damaged",
        feature: "Recovery",
        contents: "A file as it was before it was restored from its copy, or the tail that a start has cut off the AOF",
        format: Format::Plain,
        on_damage: OnDamage::Ignore,
        if_lost: "Nothing changes",
        identity: Identity::None,
    }
    FORMER {
        name: "<file>.former",
        feature: "Recovery",
        contents: "A file as it was before `rubellite reset-identity`",
        format: Format::Plain,
        on_damage: OnDamage::Ignore,
        if_lost: "Nothing changes",
        identity: Identity::None,
    }
}
