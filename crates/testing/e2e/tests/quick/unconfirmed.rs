//! A restarted primary keeps its offset until it may write, because its replicas compare theirs with it.

use e2e::{Builder, Server, wait};

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn restarts_journal_no_expiry_until_the_primary_may_write() {
    e2e::rubellite_only!("holding writes after a restart");
    for (arguments, release) in [
        (&[][..], "REPLICAOF NO ONE"),
        (&["--sentinel-guard-ms", "600000"], "REPLICAOF NO ONE"),
        (&["--durability", "replicated"], "DURABILITY FORCE"),
    ] {
        let mut primary = Server::start(&["--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0"]);
        drop(Builder::ours().online_replica_of(&primary));
        if arguments.is_empty() {
            let _sentinel = Builder::ours().sentinel_of(&primary, 1);
            let file = primary.file(&format!("sentinels-{}.conf", primary.port()));
            wait::until("the Sentinel to be recorded", || file.metadata().is_ok_and(|it| it.len() > 0));
        }
        for line in ["DEBUG SET-ACTIVE-EXPIRE 0", "SET session 1 PX 1", "SET kept 1", "DEBUG SLEEP 0.002"] {
            primary.connect().expect(line, "OK");
        }
        primary.add_arguments(arguments);
        for _ in 0..2 {
            assert!(primary.shut_down("SAVE").success());
            primary.boot();
            if release == "REPLICAOF NO ONE" {
                primary.connect().expect("PUBLISH __sentinel__:hello text", "(integer) 0");
                primary.connect().expect("GET session", "(nil)");
            }
            let [end, fork] = ["master", "second"].map(|it| primary.info(&format!("{it}_repl_offset")));
            assert_eq!(end.parse::<i64>().map(|end| end + 1), fork.parse(), "{arguments:?}");
        }
        primary.connect().expect(release, "OK");
        primary.wait_for_info("expired_keys", "1");
        // By this equality a replica recognises an offset that only expiry has raised.
        primary.wait_for_info("rdb_changes_since_last_save", "1");
    }
}
