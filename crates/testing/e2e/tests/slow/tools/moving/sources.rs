//! Sources that forbid commands, need TLS, or change during the move.

use e2e::load::Endpoint;
use e2e::{Builder, Program, Server, dataset, tls};

use super::{COMPLETE, group, primary, start_load, valkey, verify};
use crate::support::moving::{MEMBER, Move, apply, assert_closed, assert_fenced};

/// As at a managed service.
const MANAGED: &str = "rename-command PSYNC ''; rename-command SYNC ''; rename-command CONFIG ''";
const NO_PAUSE: &str = "ACL SETUSER default -client|pause -client|unpause";

#[test]
fn a_service_without_psync_and_config_moves_into_a_group() {
    e2e::rubellite_only!("rubellite move");
    for program in Program::peers() {
        let (mut source, target) = (Builder::of(&program).config(MANAGED).server(), group());
        dataset::fill(&source);
        let mut load = start_load(Endpoint::fixed(&source), "key");
        let tool = Move::between(&source, &target.servers[2]).with(&MEMBER);
        tool.with(&["--apply"]).expect(0, "stays closed");
        assert_closed(primary(&target));
        load.wait_for_every_key();
        tool.cut_over().expect(0, "nothing was missed. The source stays paused");
        dataset::assert_equal(&source, primary(&target));
        tool.cut_over().expect(0, "nothing was copied");
        // The pause would hold the client's last write for good.
        source.kill();
        verify(&mut load, primary(&target));
    }
}

#[test]
fn a_source_without_client_pause_or_without_tracking_is_fenced() {
    e2e::rubellite_only!("rubellite move");
    for (rule, finding) in [
        (NO_PAUSE, "refuse writes, with NOREPLICAS"),
        ("ACL SETUSER default -client|tracking", "refuses CLIENT TRACKING"),
    ] {
        let (source, target) = (valkey().server(), Server::start(&[]));
        apply(&source, &format!("SET gone 1; {rule}"));
        let mut load = start_load(Endpoint::fixed(&source), "key");
        let run = Move::between(&source, &target).stop_in_hook();
        apply(&source, "DEL gone");
        assert!(run.expect(0, COMPLETE).contains(finding), "{rule}");
        assert_fenced(&source);
        verify(&mut load, &target);
        dataset::assert_equal(&source, &target);
    }
}

#[test]
fn a_source_that_allows_no_fence_must_be_quiet() {
    e2e::rubellite_only!("rubellite move");
    let (source, target) = (Builder::of(&Program::redis()).config(MANAGED).server(), Server::start(&[]));
    apply(&source, NO_PAUSE);
    let (mut load, tool) = (start_load(Endpoint::fixed(&source), "key"), Move::between(&source, &target));
    tool.cut_over().expect(1, "needs --stop-writers");
    tool.stop_in_hook().expect(1, "a client still writes to the source");
    assert_closed(&target);
    let run = tool.stop_in_hook();
    load.wait_for_every_key();
    load.stop();
    run.expect(0, "nothing was missed. The source still accepts writes");
    verify(&mut load, &target);
}

#[test]
fn a_login_that_cannot_read_everything_gets_an_error() {
    e2e::rubellite_only!("rubellite move");
    for rules in ["~* +scan +get", "~* +@all -dump", "~* +@all -scan", "~shown +@all"] {
        let (source, target) = (valkey().server(), Server::start(&[]));
        apply(&source, &format!("MSET shown 1 hidden 1; ACL SETUSER app on >secret {rules}"));
        let uri = format!("redis://app:secret@{}", source.address());
        Move::new(target.address(), "--from", &uri).cut_over().expect(1, "");
        source.connect().expect("SET late 1", "OK");
        assert_eq!(target.info("move_record"), "", "{rules}");
    }
}

#[test]
fn a_source_with_tls_needs_its_own_authority() {
    e2e::rubellite_only!("rubellite move");
    let (source, target) = (valkey().tls().password("secret").server(), Server::start(&[]));
    let mut load = start_load(Endpoint::fixed(&source), "key");
    let [certificate, key, authority] = ["client.crt", "client.key", "authority.crt"].map(tls::file);
    let tool = Move::new(target.address(), "--from", &format!("rediss://default:secret@{}", source.address()));
    let tool = tool.with(&["--from-cert", certificate.as_str(), "--from-key", key.as_str()]).cut_over();
    tool.expect(1, "certificate");
    tool.with(&["--from-cacert", authority.as_str()]).expect(0, COMPLETE);
    verify(&mut load, &target);
}

#[test]
fn a_sentinel_deployment_fails_over_during_the_move() {
    e2e::rubellite_only!("rubellite move");
    let (source, target) = (valkey().group(2, 3), group());
    dataset::fill(&source.servers[0]);
    source.servers[1..].iter().for_each(|replica| dataset::wait_until_equal(&source.servers[0], replica));
    let uri = format!("redis://{}", source.sentinels[0].address());
    let run = Move::new(target.servers[0].address(), "--from", &uri).with(&MEMBER).stop_in_hook();
    let successor = &source.servers[source.fail_over()];
    // Only now, because such a failover may itself lose writes.
    let mut load = start_load(Endpoint::sentinels(&source), "key");
    assert!(run.expect(0, COMPLETE).contains("starting again"));
    verify(&mut load, primary(&target));
    dataset::assert_equal(successor, primary(&target));
    for server in &source.servers {
        assert_eq!(server.read("CONFIG GET min-replicas-to-write").field("min-replicas-to-write"), "9000000");
    }
}

#[test]
fn a_round_trip_to_valkey_loses_no_write() {
    e2e::rubellite_only!("rubellite move");
    let (old, new) = (valkey().server(), group());
    apply(&old, "SET gone 1");
    let mut before = start_load(Endpoint::fixed(&old), "before");
    Move::between(&old, &new.servers[0]).with(&MEMBER).cut_over().expect(0, COMPLETE);
    verify(&mut before, primary(&new));

    apply(primary(&new), "DEL gone");
    let mut after = start_load(Endpoint::servers(&new.servers), "after");
    let back = Move::new(new.servers[0].address(), "--to", &format!("redis://{}", old.address()));
    let back = back.with(&MEMBER).with(&["--replace"]);
    back.with(&["--apply"]).expect(0, "Copied");
    assert_fenced(&old);
    after.wait_for_every_key();
    back.cut_over().expect(0, "nothing was missed. The source group is dissolved");
    verify(&mut before, &old);
    verify(&mut after, &old);
    old.connect().expect("SET gone newer GET", "(nil)");
    back.cut_over().expect(0, "nothing was copied");
    old.connect().expect("GET gone", "\"newer\"");
}
