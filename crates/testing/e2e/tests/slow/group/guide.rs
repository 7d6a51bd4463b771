//! Every command of the guide runs as it is printed, and does what the page says.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use e2e::{Output, Program, Server};

use super::deployment::{Deployment, Loss, file_under};
use crate::support::archive::instant;

/// `app HOST COMMAND...` sends a command to a host's group port. `verified` also checks the host's name, as libraries do.
const DEFINITIONS: &str = r#"
password=APP-PASSWORD
hosts="db1 db2 db3"
app() { REDISCLI_AUTH=$password rubellite cli -e --user app -p 16379 -h "$@"; }
eventually() { until "$@"; do sleep 0.5; done; }
everywhere() { for host in $hosts; do test "$(app $host GET $1)" = "$2"; done; }
verified() { openssl s_client -brief -connect $1:$2 -verify_hostname $1 -verify_return_error -CAfile tls/ca.crt; }
field() { rubellite cli -h $1 INFO everything | tr -d '\r' | sed -n "s/^$2://p"; }
primary() { field $1 group_primary | cut -d: -f1; }
"#;

/// Writes a copy of the binary that reports other source code, as an earlier release does. Returns the real ID.
pub fn write_earlier_release(path: &Path) -> String {
    let id = Server::start(&[]).info("rubellite_source_id");
    let mut bytes = fs::read(Program::ours().by_own_name().get_program()).unwrap();
    let places: Vec<usize> = memchr::memmem::find_iter(&bytes, &id).collect();
    places.into_iter().for_each(|at| bytes[at..at + id.len()].fill(b'0'));
    fs::write(path, bytes).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    id
}

#[test]
fn the_guide_runs_as_it_is_printed() {
    let directory = tempfile::tempdir().unwrap();
    let source_id = write_earlier_release(&directory.path().join("rubellite"));
    let mut deployment = Deployment::start(&directory.path().join("rubellite"));
    deployment.run(DEFINITIONS);

    let configuration = file_under("Write the configuration");
    assert!(configuration.lines().count() <= 15, "{configuration}");
    for host in ["db1", "db2", "db3"].map(|name| deployment.machine(name)) {
        assert_eq!(fs::read_to_string(host.file("/etc/rubellite/rubellite.conf")).unwrap(), configuration);
        assert_eq!(Output::of(host.command("pgrep -c rubellite")).success(), "1\n", "on {}", host.name);
        assert_eq!(host.run("ps -o user:20= -p $(systemctl show -p MainPID --value rubellite)"), "rubellite\n");
    }
    deployment.run("test $(stat -c %a .) = 700; test $(stat -c %a rubellite.conf) = 600");
    deployment.monitor(3);
    deployment.run("expect_metric 'sum(redis_durability_leading{group=\"shop\"})' 1");

    deployment.follow_and_compare("Connect");
    deployment.run("everywhere greeting hello; test \"$(app db1 FLUSHALL 2>&1 | cut -c-6)\" = NOPERM");
    deployment.run("for host in $hosts; do for port in 6379 16379 26379; do verified $host $port; done; done");
    deployment.run(&format!(
        "{} - <<'END'\nimport redis\n{}assert client.get('greeting') == b'hello'\nEND",
        e2e::require::virtual_environment("celery").get_program().display(),
        file_under("With a Sentinel client")
    ));

    // The standby goes through all the other tasks.
    deployment.follow_and_compare("Keep a standby in another region");
    deployment.follow_and_compare("Rotate a password");
    deployment.run(
        "for host in $hosts dr1; do
           app $host -p 6379 PING 2>&1 | grep WRONGPASS
           REDISCLI_AUTH=MEMBER-PASSWORD rubellite cli -h $host PING 2>&1 | grep WRONGPASS
         done
         password=NEW-APP-PASSWORD; everywhere greeting hello",
    );

    // The lowest address is the first primary. A failover shows that the Sentinels have the new password too.
    deployment.lose("db1", Loss::Silent);
    deployment.run("eventually app db2 SET failover survived; test $(rubellite cli ROLE | head -1) = master");
    deployment
        .run("status=0; rubellite status >shown || status=$?; test $status = 1; grep 'db1:6379.*unreachable' shown");
    deployment.run("expect_metric 'count(ALERTS{instance=\"db1:9121\"}) > bool 0' 1");
    deployment.bring_back("db1");

    deployment.lose("db3", Loss::Silent);
    deployment.run("eventually app db1 SET before-replacement yes");
    deployment.follow_and_compare("Replace a host");
    deployment.run("hosts='db1 db2 db4'; everywhere before-replacement yes; eventually verified db4 16379");
    deployment.run("expect_metric 'count(up{instance=~\"(db1|db2|db4|dr1):9121\"} == 1)' 4");

    deployment.upgrade_packages(&["db1", "db2", "db4", "dr1"]);
    deployment.run(&format!("for host in $hosts; do test $(field $host rubellite_source_id) != {source_id}; done"));
    deployment.follow_and_compare("Upgrade");
    deployment.run("for host in $hosts; do echo availability-zone zone-$host >$host.conf; done");
    deployment.follow_and_compare("Change a setting");
    deployment.run("for host in $hosts dr1; do test $(field $host maxclients) = 2000; done");
    deployment
        .run("rubellite status | tee /dev/stderr | grep -x 'The group survives the loss of any one zone or host.'");
    deployment.run(&format!("for host in $hosts; do test $(field $host rubellite_source_id) = {source_id}; done"));
    deployment.run("everywhere failover survived");

    deployment.run(&format!("when={}; app db1 SET greeting mistake", instant()));
    deployment.follow_and_compare("Restore");
    deployment.run(
        "everywhere greeting hello; everywhere before-replacement yes; test $(app dr1 -p 6379 GET greeting) = hello
         app db2 SET after-restore yes; rubellite cli -e ARCHIVE FLUSH
         rubellite restore s3://backups/shop latest; grep -a after-restore latest/dump.rdb",
    );

    deployment.run(
        "former=$(primary db1); ssh $former systemctl restart rubellite; rubellite group wait $former:6379
         follows() { test $(primary db1) != $former && test \"$(field dr1 master_host)\" = $(primary db1); }
         eventually follows; rubellite group wait dr1:6379; eventually app db1 SET last write",
    );
    deployment.follow_and_compare("Switch to the standby");
    deployment.run(
        "app db1 SET too late 2>&1 | grep NOREPLICAS; rubellite status 2>&1 | grep 'shop is not whole'
         test $(app dr1 -p 6379 GET last) = write; app dr1 -p 6379 SET first write
         ssh dr1 systemctl restart rubellite; eventually app dr1 -p 6379 SET second write
         test $(app dr1 -p 6379 GET first) = write",
    );
    assert_eq!(deployment.unread(), [""; 0]);
    assert_eq!(deployment.unprinted, [""; 0]);
}
