"""Scenarios about where the data are: copied and lost volumes, lost majorities and zones, and moving in. Each makes its own deployment."""

import contextlib
import datetime
import os
import secrets
import shutil
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import Any

import s3
from deployment import Deployment
from kube import CHART, IMAGE, NEXT_IMAGE, WORK, exclusive, get, install_operator, kubectl, one_at_a_time, restricted_namespace, run, until
from load import Connection, Refused, Writer
from operation import Issuer, helm_install

SMALL: dict[str, Any] = {"config": {"threads": 1}, "proxy": {"replicas": 1, "config": {"threads": 1}}}
STORED = {**SMALL, "storage": {"size": "1Gi"}}
DURABLE = {**STORED, "config": {"threads": 1, "durability": "replicated"}}
KEYS = [f"key:{number}" for number in range(100)]
SOURCE = "10.200.0.1"
uses_source = one_at_a_time(threading.Lock())


@contextlib.contextmanager
def namespace(name: str) -> Iterator[Deployment]:
    db = Deployment(f"{name}-{secrets.token_hex(2)}", threading.Barrier(1))
    restricted_namespace(db.topology)
    try:
        yield db
    except BaseException:
        db.say(db.kubectl("get", "rubellites,pods", "-owide"))
        for pod in db.pods(""):
            subprocess.run(["kubectl", "-n", db.topology, "logs", pod, "--all-containers", "--prefix", "--ignore-errors", "--tail=12"])
        raise
    finally:
        db.kubectl("delete", "rubellites,statefulsets,deployments", "--all", "--wait=false")
        db.kubectl("delete", "pods", "--all", "--grace-period=1", "--wait=false")
        kubectl("delete", "namespace", db.topology, "--wait=false")


def fill(db: Deployment, **spec: object) -> None:
    db.create(**spec)
    db.settle()
    client = db.connect()
    for key in KEYS:
        client("SET", key, key)
    for primary in db.resource()["status"]["primaries"]:
        connection = db.connect(primary, "system", db.password("system"))
        connection("PUBLISH", "sync", "")
        connection("WAIT", len(db.pods(primary[3:-1])) - 1, 20000)


def serves_keys(db: Deployment) -> None:
    """It may refuse for a while, but must never answer without them."""

    def answers() -> bool:
        with contextlib.suppress(OSError, Refused):
            db.check_keys(KEYS)
            return True
        return False

    until("the keys", answers, 150)


def lose(db: Deployment, *pods: str) -> None:
    """The pods end without a handover, and their volumes are deleted."""
    claims = [f"pvc/data-{pod}" for pod in pods if f"data-{pod}" in db.objects("persistentvolumeclaims")]
    before = {db.objects("pods")[pod]["metadata"]["uid"] for pod in pods}
    for pod in filter(db.pods().__contains__, pods):
        db.ask(pod, "CONFIG", "SET", "shutdown-on-sigterm", "default")
    db.kubectl("delete", *claims, *(f"pod/{pod}" for pod in pods), "--grace-period=1", "--wait=false")
    until("the pods to end", lambda: not before & {pod["metadata"]["uid"] for pod in db.objects("pods").values()})


def copy_objects(source: Deployment, target: Deployment, kinds: str) -> None:
    """As a backup tool with a namespace mapping."""
    for kind in kinds.split():
        group = "apis/apps/v1" if kind in ("statefulsets", "deployments") else "api/v1"
        found = get(f"/{group}/namespaces/{source.topology}/{kind}?labelSelector=rubellite.io/instance=db")
        for item in found["items"]:
            annotations = {key: value for key, value in item["metadata"].get("annotations", {}).items() if key.startswith("rubellite.io")}
            item["metadata"] = {"name": item["metadata"]["name"], "labels": item["metadata"]["labels"], "annotations": annotations}
            item.get("spec", {}).pop("volumeName", None)
            item.pop("status", None)
            item.update(apiVersion=found["apiVersion"], kind=found["kind"].removesuffix("List"))
        target.kubectl("create", "-f-", stdin={"apiVersion": "v1", "kind": "List", "items": found["items"]})


def copied_namespace(topology: str) -> None:
    with namespace("live") as live, namespace("staging") as staging:
        fill(live, topology=topology, **DURABLE)
        copy_objects(live, staging, "secrets persistentvolumeclaims")
        for name, claim in live.objects("persistentvolumeclaims").items():
            uids = claim["metadata"]["uid"], staging.objects("persistentvolumeclaims")[name]["metadata"]["uid"]
            original, copy = (WORK.parent / "volumes" / f"{name}-{uid}" for uid in uids)
            until("the volume", copy.exists)
            run("cp", "-aT", original, copy)
            if name == f"data-{live.primary()}":
                config = copy / "rubellite.conf"
        if topology == "sentinel":
            # The primary's init container fails on this link, so that it starts last.
            held = config.rename(config.with_name("held"))
            config.symlink_to(".")
        with live.writing("starting a copy"):
            copy_objects(live, staging, "statefulsets deployments")
            until("the copied pods", lambda: [pod for pod in staging.pods().values() if "podIP" in pod["status"]])
            staging.create(topology=topology, **DURABLE)
            if topology == "sentinel":
                (replica,) = set(live.pods()) - {live.primary()}
                logs = ["kubectl", "-n", staging.topology, "logs", replica, "-c", "init"]
                until("the replica to wait", lambda: b"has not loaded its own" in subprocess.run(logs, capture_output=True).stdout, 180)
                held.replace(config)
            serves_keys(staging)
            staging.connect()("SET", "who", "staging")
            assert live.connect()("GET", "who") is None
            staging.settle()
        for db, other in (live, staging), (staging, live):
            for pod in db.pods("sentinel") or db.pods():
                lists = [("CLUSTER", "NODES")] if topology == "cluster" else [("SENTINEL", it, "db") for it in ("REPLICAS", "SENTINELS")]
                assert all(other.topology not in str(db.ask(pod, *words)) for words in lists)


def copied_group() -> None:
    copied_namespace("sentinel")


def copied_cluster() -> None:
    copied_namespace("cluster")


def lost_sentinels() -> None:
    """The primary is lost with two Sentinels, and the next one with all three."""
    with namespace("group") as db:
        fill(db, topology="sentinel", **SMALL)
        for count in 2, 3:
            lose(db, db.primary(), *list(db.pods("sentinel"))[:count])
            serves_keys(db)
            db.settle()


def lost_witnesses() -> None:
    """No server can prove that it has every acknowledged write, so a person decides."""
    with namespace("durable") as db:
        fill(db, topology="sentinel", **DURABLE)
        (replica,) = set(db.pods()) - {db.primary()}
        lose(db, db.primary(), "db-sentinel-0", "db-sentinel-1")
        db.reports("RecoveryNeeded", f"DURABILITY FORCE to {replica}")
        db.ask(replica, "DURABILITY", "FORCE")
        serves_keys(db)
        db.settle()


@exclusive
def unsynced_replica() -> None:
    """The primary stays away while its only replica waits for the first sync. It returns with its volume, or from its archive."""
    s3.start()
    archive = {"url": f"s3://backups/{secrets.token_hex(4)}", "credentialsSecret": "s3"}
    primary, replica = "db-shard-0-0", "db-shard-0-1"

    def logs(db: Deployment) -> str:
        return "".join(db.kubectl("logs", pod) for pod in db.pods("sentinel"))

    def has_waited(db: Deployment) -> bool:
        assert db.ask(replica, "ROLE")[0] == "slave"
        # In a cache, the second attempt promotes the replica.
        return logs(db).count("No reachable replica has this deployment's data") >= 3

    with namespace("stored") as stored, namespace("archived") as archived:
        archived.put_secret("s3", s3.ENVIRONMENT)
        for db, spec in (stored, STORED), (archived, {**SMALL, "archive": archive}):
            fill(db, topology="sentinel", **spec)
            db.patch(config={"repl-diskless-sync-delay": 3600})
            db.settle()
            assert db.primary() == primary
            lose(db, replica)
        assert archived.ask(primary, "ARCHIVE", "FLUSH") == "OK"
        for db in stored, archived:
            until("the new replica", lambda db=db: "wait_bgsave" in db.ask(primary, "INFO", "replication"))
        kubectl("cordon", "-l", "kubernetes.io/hostname")
        try:
            for db in stored, archived:
                db.kubectl("delete", "pod", primary, "--grace-period=1")
            for db in stored, archived:
                db.patch(config={"repl-diskless-sync-delay": None})
            for db in stored, archived:
                until("three attempts at a failover", lambda db=db: has_waited(db))
                assert db.condition("Ready")["reason"] == "Unavailable"
                assert db.condition("Degraded")["reason"] not in ("RecoveryNeeded", "ShardLost")
        finally:
            kubectl("uncordon", "-l", "kubernetes.io/hostname")
        for db in stored, archived:
            serves_keys(db)
            db.settle()


def lost_primaries() -> None:
    with namespace("cluster") as db:
        fill(db, topology="cluster", **SMALL)
        lose(db, *db.resource()["status"]["primaries"][:2])
        serves_keys(db)
        db.settle()


def lost_volume() -> None:
    with namespace("single") as db:
        fill(db, topology="standalone", **STORED)
        lose(db, "db-shard-0-0")
        db.observe()
        until("a verdict", lambda: db.condition("Degraded")["reason"] not in ("ReducedRedundancy", "PodFailing"))
        assert (db.condition("Degraded")["reason"], db.condition("Ready")["reason"]) == ("ShardLost", "Unavailable")
        db.kubectl("annotate", "pvc/data-db-shard-0-0", "rubellite.io/start-empty=true")
        db.settle()
        assert db.connect()("DBSIZE") == "0"


def own_claim() -> None:
    """A claim that a person has created, as to restore a VolumeSnapshot, counts like the StatefulSet's own."""
    with namespace("claim") as db:
        name, request = "data-db-shard-0-0", {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        db.kubectl("create", "-f-", stdin={"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": request})
        fill(db, topology="standalone", **STORED)
        assert name in db.objects("persistentvolumeclaims")
        before = db.processes()
        db.patch(image=NEXT_IMAGE)
        db.settle()
        assert not before & db.processes()
        serves_keys(db)
        lose(db, "db-shard-0-0")
        db.reports("ShardLost", "no volume has the data")


@exclusive
def wrong_domain() -> None:
    """A corrected `clusterDomain` reaches the deployments that never worked, and a wrong one leaves them working."""

    def set_domain(domain: str) -> None:
        install_operator(IMAGE, CHART, f"--set=clusterDomain={domain}")

    with namespace("group") as group, namespace("cluster") as cluster:
        try:
            set_domain("wrong.test")
            group.create(topology="sentinel", **STORED)
            cluster.create(topology="cluster", replicas=0, **STORED)
            for db in group, cluster:
                db.reports("DnsFailing", "clusterDomain")
            until("the slots", lambda: cluster.condition("Ready")["message"] == "no proxy is ready")
            set_domain("cluster.local")
            for db in group, cluster:
                db.settle()
                client = db.connect()
                for key in KEYS:
                    client("SET", key, key)
            set_domain("wrong.test")
            cluster.observe()
            before = group.processes()
            cluster.kubectl("delete", "pod", cluster.primary())
            for db in group, cluster:
                db.settle()
                serves_keys(db)
                db.check_members()
            assert group.processes() == before
        finally:
            set_domain("cluster.local")


def own_archive() -> None:
    """After the loss of its volume, and of the whole resource, a server has the latest data of its archive."""
    s3.start()
    url = f"s3://backups/{secrets.token_hex(4)}"
    with namespace("archive") as db:
        db.put_secret("s3", s3.ENVIRONMENT)
        spec = {"topology": "standalone", **STORED, "archive": {"url": url, "credentialsSecret": "s3"}}
        fill(db, **spec)
        assert db.ask("db-shard-0-0", "ARCHIVE", "FLUSH") == "OK"
        lose(db, "db-shard-0-0")
        serves_keys(db)
        db.settle()
        db.connect()("SET", "later", "later")
        assert db.ask("db-shard-0-0", "ARCHIVE", "FLUSH") == "OK"
        db.delete()
        db.create(**spec, restoreFrom={"url": f"{url}-old", "time": datetime.datetime.now(datetime.UTC).isoformat()})
        db.settle()
        db.check_keys([*KEYS, "later"])


@exclusive
def lost_zone() -> None:
    """The last two of four nodes share a zone."""
    zones = {node["metadata"]["name"]: node["metadata"]["labels"]["topology.kubernetes.io/zone"] for node in get("/api/v1/nodes")["items"]}
    victims = [node for node, zone in zones.items() if zone == "zone-3"]
    assert len(victims) == 2, "this needs `kube-up run --nodes 4`"
    with namespace("zones") as db:

        def is_spread() -> bool:
            primaries = db.resource()["status"]["primaries"]
            return all(primaries) and len({zones[db.node(pod)] for pod in primaries}) == 3

        fill(db, topology="cluster", **{**DURABLE, "proxy": {"config": {"threads": 1}}})
        db.patch(paused=True)
        until("the pause", lambda: db.condition("Progressing")["reason"] == "Paused")
        for pod in [next(pod for pod in db.pods() if db.node(pod) == node) for node in victims]:
            with contextlib.suppress(Refused):
                db.ask(pod, "CLUSTER", "FAILOVER")
            until(f"the promotion of {pod}", lambda pod=pod: "role:master" in db.ask(pod, "INFO", "replication"))
        db.patch(paused=False)
        db.settle()
        assert is_spread(), db.resource()["status"]
        assert all(len({zones[db.node(pod)] for pod in db.pods(f"shard-{shard}")}) == 2 for shard in range(3))
        assert all(db.ask(pod, "CONFIG", "GET", "availability-zone")[1] == zones[db.node(pod)] for pod in db.pods())
        proxy = next(pod for pod in db.pods("proxy") if db.node(pod) not in victims)
        writer = Writer(lambda: db.connect(proxy))
        writer.start()
        try:
            until("steady writes", lambda: len(writer.acknowledged) > 10)
            writer.longest_pause = 0
            for node in victims:
                run("kube-up", "off", node)
            goal = len(writer.acknowledged) + 100
            until("writes without the zone", lambda: len(writer.acknowledged) > goal, 120)
            db.say(f"writes through a surviving proxy stopped for {writer.longest_pause:.1f} s after the loss of a zone")
        finally:
            writer.stopped.set()
            for node in victims:
                run("kube-up", "on", node)
        start = time.monotonic()
        db.settle()
        db.say(f"the primaries were spread again {time.monotonic() - start:.0f} s after the zone was powered on")
        assert is_spread()
        until("the Service", lambda: all(it["status"]["containerStatuses"][0]["ready"] for it in db.pods("proxy").values()))
        db.check_keys(KEYS + writer.acknowledged)


def valkey() -> str:
    program = shutil.which("valkey-server", path=f"{os.environ.get('RUBELLITE_PEERS')}/bin:{os.environ['PATH']}")
    assert program, "this needs Valkey"
    return program


@contextlib.contextmanager
def running_source(*arguments: str, tls: ssl.SSLContext | None = None) -> Iterator[Connection]:
    """A Valkey without persistence at `SOURCE`, with the password `old`. It is killed afterwards."""
    command = [valkey(), "--bind", SOURCE, "--requirepass", "old", "--save", "", "--repl-diskless-sync-delay", "0", *arguments]

    def answers() -> bool:
        with contextlib.suppress(OSError):
            return bool(Connection(SOURCE, "default", "old", tls))
        return False

    with subprocess.Popen(command, cwd=WORK, stdout=subprocess.DEVNULL) as source:
        try:
            until("the source", answers)
            yield Connection(SOURCE, "default", "old", tls)
        finally:
            source.kill()


@uses_source
def lost_source() -> None:
    """The source dies, and returns empty. The follower keeps the only copy, and takes over when a person says so."""
    for spec, returns in ({"topology": "standalone", **SMALL}, True), ({"topology": "sentinel", **STORED}, False):
        with namespace("orphan") as db, contextlib.ExitStack() as stack:
            with running_source() as old:
                for key in KEYS:
                    old("SET", key, key)
                db.put_secret("old", {"password": "old"})
                db.create(**spec, migrateFrom={"host": SOURCE, "credentialsSecret": "old"})
                until("the sync", lambda db=db: "cutOver" in db.condition("Progressing")["message"])
            db.patch(migrateFrom={"cutOver": True})
            db.reports("MigrationFailing", "migrateFrom.force")
            if returns:
                stack.enter_context(running_source())("SET", "newer", 1)
                db.reports("DataWouldBeLost", f"the {len(KEYS)} keys")
            assert db.condition("Ready")["reason"] == "Creating"
            db.patch(migrateFrom={"force": True})
            until("the Service", lambda db=db: db.condition("Ready")["reason"] == "Serving")
            db.patch(migrateFrom=None)
            db.settle()
            db.check_keys(KEYS)
            assert db.ask(db.primary(), "CONFIG", "GET", "repl-sync-guard")[1] == "no"


@uses_source
def move_in_with_tls() -> None:
    """The source's password is never sent in plain text, and a source with TLS is followed."""
    issuer = Issuer()
    with namespace("secure") as db:
        db.tls = ssl.create_default_context(cadata=issuer.certificate)
        db.put_secret("tls", issuer.issue(1))
        db.put_secret("old", {"password": "old"})
        with socket.create_server((SOURCE, 6379)) as listener:
            listener.settimeout(120)
            migration = {"host": SOURCE, "credentialsSecret": "old", "tls": True}
            db.create(topology="standalone", tls={"secretName": "tls"}, migrateFrom=migration, **SMALL)
            with listener.accept()[0] as connection:
                assert connection.recv(1) == b"\x16", "this is no TLS handshake"
        files = {"--tls-cert-file": "tls.crt", "--tls-key-file": "tls.key", "--tls-ca-cert-file": "ca.crt"}
        arguments = [word for flag, name in files.items() for word in (flag, str(issuer.home / name))]
        with running_source("--port", "0", "--tls-port", "6379", "--tls-auth-clients", "no", *arguments, tls=db.tls) as old:
            for key in KEYS:
                old("SET", key, key)
            db.patch(migrateFrom={"cutOver": True})
            db.settle()
        db.check_keys(KEYS)


@uses_source
def move_in_with_helm() -> None:
    """Helm waits until a follower is in sync, and then for the cutover."""
    with namespace("chart") as db, running_source() as old:
        for key in KEYS:
            old("SET", key, key)
        db.put_secret("old", {"password": "old"})
        migration = {"host": SOURCE, "credentialsSecret": "old"}
        assert helm_install(db, 300, migrateFrom=migration)
        assert "in sync" in db.condition("Progressing")["message"]
        assert helm_install(db, 300, migrateFrom={**migration, "cutOver": True})
        assert db.condition("Ready")["reason"] == "Serving"
        serves_keys(db)


@uses_source
def move_in() -> None:
    """Every write that the source has acknowledged arrives, and it acknowledges none after the cutover."""
    host, password, program = SOURCE, 'old "password"', valkey()

    def old(*words):
        return Connection(host, "default", password, None)(*words)

    for spec in {"topology": "standalone", **SMALL}, {"topology": "sentinel", **DURABLE}:
        command = [program, "--bind", host, "--requirepass", password, "--save", "", "--repl-diskless-sync-delay", "0"]
        with contextlib.ExitStack() as stack:
            source = stack.enter_context(subprocess.Popen(command, cwd=WORK, stdout=subprocess.DEVNULL))
            stack.callback(source.kill)
            db, writer = stack.enter_context(namespace("moving")), Writer(lambda: Connection(host, "default", password, None))
            stack.callback(writer.stopped.set)
            writer.start()
            db.put_secret("old", {"password": "wrong"})
            db.create(**spec, migrateFrom={"host": host, "credentialsSecret": "old"})
            db.reports("MigrationFailing", "WRONGPASS")
            if spec["topology"] == "sentinel":
                (WORK / "old.conf").write_text(f"bind {host}\nsentinel monitor db {host} 6379 2\nsentinel auth-pass db '{password}'\n")
                with subprocess.Popen([program, WORK / "old.conf", "--sentinel"], stdout=subprocess.DEVNULL) as sentinel:
                    try:
                        until("a hello", lambda: old("PUBSUB", "NUMSUB", "__sentinel__:hello")[1])
                        db.put_secret("old", {"password": password})
                        db.reports("MigrationRefused", "another name")
                    finally:
                        sentinel.kill()
            db.put_secret("old", {"password": password})
            until("the sync", lambda db=db: "cutOver" in db.condition("Progressing")["message"])
            old("CONFIG", "SET", "min-replicas-to-write", 1_000_001)
            db.reports("MigrationRefused", "an earlier cutover")
            old("CONFIG", "SET", "min-replicas-to-write", 0)
            until("the source", lambda db=db: "cutOver" in db.condition("Progressing")["message"])
            assert db.condition("Ready")["reason"] != "Serving"
            writer.errors.clear()
            db.patch(migrateFrom={"cutOver": True})
            until("the fence", lambda writer=writer: writer.errors)
            start = time.monotonic()
            until("the Service", lambda db=db: db.condition("Ready")["reason"] == "Serving")
            db.say(f"ready {time.monotonic() - start:.0f} s after the source's last write")
            db.settle()
            writer.stopped.set()
            writer.join()
            assert all("NOREPLICAS" in error for error in writer.errors), writer.errors
            db.check_keys(writer.acknowledged)
            old("CONFIG", "SET", "min-replicas-to-write", 0)
            db.reports("MigrationFailing", "accepts writes")
            db.patch(migrateFrom=None)
            db.settle()
            if spec["topology"] == "sentinel":
                db.keys = writer.acknowledged
                with db.writing("a failover after the move"):
                    db.kubectl("delete", "pod", db.primary())


# Those that use the source are far apart, so that none waits for another.
ALL = [
    move_in,
    copied_group,
    copied_cluster,
    lost_sentinels,
    lost_source,
    lost_witnesses,
    lost_primaries,
    lost_volume,
    move_in_with_tls,
    own_claim,
    own_archive,
    move_in_with_helm,
    unsynced_replica,
    wrong_domain,
    lost_zone,
]
