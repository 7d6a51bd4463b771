//! `SENTINEL` and its subcommands.

use crate::row::arg::{block, integer, oneof, pattern, string, word};
use crate::row::{Arg, ArgKind, Flags as F, Group, Row};

pub static ROWS: &[Row] = &[
    Row::new("sentinel", Group::Sentinel, "2.8.4", -2)
        .summary("Sentinel commands")
        .complexity("Depends on the subcommand.")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL]),
    Row::new("sentinel|ckquorum", Group::Sentinel, "2.8.4", 3)
        .summary("Check whether enough Sentinels are reachable for a failover")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("primary-name")]),
    Row::new("sentinel|config", Group::Sentinel, "6.2.0", -4)
        .summary("Read and change settings of this Sentinel")
        .complexity("O(N), N = configuration parameters provided.")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[oneof(
            "action",
            &[
                block("set", &[string("parameter"), string("value")]).token("SET").multiple(),
                string("parameter").token("GET").multiple(),
            ],
        )])
        .history(&[("7.2.0", "Reads and changes several settings at once.")]),
    Row::new("sentinel|debug", Group::Sentinel, "7.0.0", -2)
        .summary("Read and change timings of this Sentinel")
        .complexity("O(N), N = configurable parameters.")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[block("data", &[string("parameter"), string("value")]).optional().multiple()]),
    Row::new("sentinel|failover", Group::Sentinel, "2.8.4", -3)
        .summary("Start a manual failover")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[
            string("primary-name"),
            oneof("mode", &[word("coordinated", "COORDINATED").since("9.0.0"), word("force", "FORCE")]).optional(),
            block("target", &[word("to", "TO"), string("host"), integer("port")]).optional(),
        ])
        .history(&[("9.0.0", "New: `COORDINATED` option.")]),
    Row::new("sentinel|flushconfig", Group::Sentinel, "2.8.4", 2)
        .summary("Write the configuration file now")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL]),
    Row::new("sentinel|get-master-addr-by-name", Group::Sentinel, "2.8.4", 3)
        .summary("Return the address of a primary (legacy name)")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("primary-name")])
        .deprecated("8.0.0", "`SENTINEL GET-PRIMARY-ADDR-BY-NAME`"),
    Row::new("sentinel|get-primary-addr-by-name", Group::Sentinel, "8.0.0", 3)
        .summary("Return the address of a primary")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("primary-name")]),
    Row::new("sentinel|help", Group::Sentinel, "6.2.0", 2)
        .summary("List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE, F::SENTINEL, F::ONLY_SENTINEL]),
    Row::new("sentinel|info-cache", Group::Sentinel, "3.2.0", -3)
        .summary("Show the last INFO of monitored servers")
        .complexity("O(N), N = instances.")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("nodename").multiple()]),
    Row::new("sentinel|is-master-down-by-addr", Group::Sentinel, "2.8.4", 6)
        .summary("Ask whether a primary is down, and request a vote (legacy name)")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("ip"), integer("port"), integer("current-epoch"), string("runid")])
        .deprecated("8.0.0", "`SENTINEL IS-PRIMARY-DOWN-BY-ADDR`"),
    Row::new("sentinel|is-primary-down-by-addr", Group::Sentinel, "8.0.0", 6)
        .summary("Ask whether a primary is down, and request a vote")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("ip"), integer("port"), integer("current-epoch"), string("runid")]),
    Row::new("sentinel|master", Group::Sentinel, "2.8.4", 3)
        .summary("Describe a primary (legacy name)")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("primary-name")])
        .deprecated("8.0.0", "`SENTINEL PRIMARY`"),
    Row::new("sentinel|masters", Group::Sentinel, "2.8.4", 2)
        .summary("Describe all primaries (legacy name)")
        .complexity("O(N), N = primaries.")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .deprecated("8.0.0", "`SENTINEL PRIMARIES`"),
    Row::new("sentinel|monitor", Group::Sentinel, "2.8.4", 6)
        .summary("Start monitoring a primary")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("name"), string("ip"), integer("port"), integer("quorum")]),
    Row::new("sentinel|myid", Group::Sentinel, "6.2.0", 2)
        .summary("Return this Sentinel's ID")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL]),
    Row::new("sentinel|pending-scripts", Group::Sentinel, "2.8.4", 2)
        .summary("List running and queued notification scripts")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL]),
    Row::new("sentinel|primaries", Group::Sentinel, "8.0.0", 2)
        .summary("Describe all primaries")
        .complexity("O(N), N = primaries.")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL]),
    Row::new("sentinel|primary", Group::Sentinel, "8.0.0", 3)
        .summary("Describe a primary")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("primary-name")]),
    Row::new("sentinel|remove", Group::Sentinel, "2.8.4", 3)
        .summary("Stop monitoring a primary")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("primary-name")]),
    Row::new("sentinel|replicas", Group::Sentinel, "5.0.0", 3)
        .summary("Describe the replicas of a primary")
        .complexity("O(N), N = replicas.")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("primary-name")]),
    Row::new("sentinel|reset", Group::Sentinel, "2.8.4", 3)
        .summary("Reset the state of the primaries that match a pattern")
        .complexity("O(N), N = monitored primaries.")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[pattern("pattern")]),
    Row::new("sentinel|sentinels", Group::Sentinel, "2.8.4", 3)
        .summary("Describe the other Sentinels of a primary")
        .complexity("O(N), N = Sentinels.")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("primary-name")]),
    Row::new("sentinel|set", Group::Sentinel, "2.8.4", -5)
        .summary("Change the settings of a monitored primary")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("primary-name"), block("data", &[string("option"), string("value")]).multiple()]),
    Row::new("sentinel|simulate-failure", Group::Sentinel, "3.2.0", -3)
        .summary("Crash at a chosen moment of a failover")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[oneof(
            "mode",
            &[
                Arg::new("crash-after-election", ArgKind::PureToken),
                Arg::new("crash-after-promotion", ArgKind::PureToken),
                Arg::new("help", ArgKind::PureToken),
            ],
        )
        .optional()
        .multiple()]),
    Row::new("sentinel|slaves", Group::Sentinel, "2.8.0", 3)
        .summary("Describe the replicas of a primary (legacy name)")
        .complexity("O(N), N = replicas.")
        .flags(&[F::ADMIN, F::SENTINEL, F::ONLY_SENTINEL])
        .args(&[string("primary-name")])
        .deprecated("5.0.0", "`SENTINEL REPLICAS`"),
];
