//! Applications keep running while `rubellite adopt --shards` turns their server into a cluster.

use std::process::Command;

use e2e::{Program, Server, ports, python};

use crate::support::adopt::{Folder, succeeds};
use crate::support::queues::{Application, node};
use crate::support::tls;

#[test]
fn django_and_bullmq_keep_running_from_redis_8_8_with_a_password_and_tls() {
    let [certificate, key, authority] = ["server.crt", "server.key", "authority.crt"].map(tls::text);
    let config = format!(
        "port 0\ntls-port PORT\ntls-cert-file {certificate}\ntls-key-file {key}\ntls-ca-cert-file {authority}\ntls-auth-clients no\n\
         bind 127.0.0.1\nrequirepass secret\nsave \"\"\nrepl-diskless-sync-delay 0\n"
    );
    let mut old = Server::prepare_file(&Program::redis_8_8(), "redis.conf", &config);
    old.spawn();
    old.wait_for_log("Ready to accept connections");
    let mut django = Command::new(python());
    django.arg("../../slow/proxy/django_sessions.py").env("PYTHONDONTWRITEBYTECODE", "1");
    let mut applications = [django, node("bullmq")].map(|mut command| {
        command.env("HASH_TAG", "{jobs}").env("REDIS_PASSWORD", "secret").env("REDIS_CA_FILE", &authority);
        Application::start(command, &old)
    });

    let (folder, base) = (Folder::new(), ports::claim_row(8));
    let apply = format!("{} --shards 3 --replicas 1 --cross-slot split --apply --base-port {base}", old.address());
    for line in [&apply, "back", &apply, "finish --stop-old"] {
        let words: Vec<&str> = line.split(' ').chain(["--tls", "--cacert", &authority, "-a", "secret"]).collect();
        let said = succeeds(&folder.path(), &words);
        assert!(line != apply || said.contains("not atomically: MULTI/EXEC"), "{said}");
        applications.iter_mut().for_each(|application| application.works_after(line));
    }
    assert!(old.wait_for_end().success());
    let log = std::fs::read_to_string(folder.path().join("proxy/server.log")).unwrap();
    assert!(!log.contains("CROSSSLOT"), "{log}");
}
