//! `repl-compression` between real servers.

use e2e::{Server, wait};

fn start(codec: &str, arguments: &[&str]) -> Server {
    let common = ["--repl-compression", codec, "--repl-diskless-sync-delay", "0", "--enable-debug-command", "yes"];
    Server::start(&[&common[..], arguments].concat())
}

/// Makes a write that is compressed in place and one that is not, and waits until the replica has the same data.
fn replicate(primary: &Server, replica: &Server) {
    primary.run("INCR counter");
    primary.run(&format!("APPEND long {}", "ab".repeat(20_000)));
    let digest = |server: &Server| server.run("DEBUG DIGEST").to_string();
    wait::until("the same data", || digest(primary) == digest(replica));
    let offset = |server: &Server| server.info("master_repl_offset");
    wait::until("an acknowledgement", || primary.info("slave0").contains(&format!(",offset={},", offset(primary))));
}

fn field(primary: &Server, name: &str) -> Option<String> {
    primary.info("slave0").split(',').find_map(|field| Some(field.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
}

#[test]
fn a_full_sync_the_stream_and_a_partial_resync_are_compressed() {
    e2e::rubellite_only!("Valkey has it only from 9.2 on");
    for (codec, arguments) in [
        ("lz4", &[][..]),
        ("zstd", &["--repl-diskless-sync", "no"]),
        ("zstd", &["--dual-channel-replication-enabled", "yes", "--repl-diskless-load", "swapdb"]),
    ] {
        let (primary, replica) = (start(codec, arguments), start(codec, arguments));
        primary.run("DEBUG POPULATE 20000");
        replica.follow(primary.port());
        replica.wait_for_sync();
        let received = || replica.info("total_net_repl_input_bytes").parse::<u64>().unwrap();
        assert!(received() < 20_000 * "key:10000value:10000".len() as u64 * 3 / 4, "{codec}: {}", received());
        replicate(&primary, &replica);
        primary.run("CLIENT KILL TYPE replica");
        replicate(&primary, &replica);
        assert_eq!(primary.info("sync_full"), "1");
        assert_eq!(field(&primary, "repl_compression").as_deref(), Some(codec));
        let bytes = |name| field(&primary, name).unwrap().parse::<u64>().unwrap();
        assert!(bytes("repl_compressed_bytes") * 10 < bytes("repl_uncompressed_bytes"));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_change_at_either_end_takes_effect_without_a_full_sync() {
    e2e::rubellite_only!("Valkey has it only from 9.2 on");
    let (primary, replica) = (start("zstd", &[]), start("no", &[]));
    replica.follow(primary.port());
    replica.wait_for_sync();
    assert_eq!(field(&primary, "repl_compression"), None);
    for (server, setting, codec) in
        [(&replica, "zstd", Some("zstd")), (&primary, "yes", Some("lz4")), (&primary, "no", None)]
    {
        server.run(&format!("CONFIG SET repl-compression {setting}"));
        wait::until(setting, || {
            primary.info("connected_slaves") == "1" && field(&primary, "repl_compression").as_deref() == codec
        });
        replicate(&primary, &replica);
    }
    assert_eq!(primary.info("sync_full"), "1");
}

#[test]
fn durable_writes_and_wait_are_acknowledged_over_a_compressed_link() {
    e2e::rubellite_only!("Valkey has no replicated durability");
    let arguments = ["--durability", "replicated", "--durability-timeout", "60000"];
    let (primary, replica) = (start("zstd", &arguments), start("zstd", &arguments));
    primary.connect().expect("DURABILITY FORCE", "OK");
    primary.wait_for_info("durability_state", "leading");
    replica.follow(primary.port());
    replica.wait_for_info("durability_member", "1");
    let mut client = primary.connect();
    // The replica decompresses this in several pieces.
    client.expect(&format!("SET long {}", "ab".repeat(1_500_000)), "OK");
    assert_eq!(replica.run("STRLEN long").integer(), 3_000_000);
    assert_eq!(client.run("WAIT 1 0").integer(), 1);
    assert_eq!(field(&primary, "repl_compression").as_deref(), Some("zstd"));
}
