"""The scenarios. Each gets a settled, durable deployment, and leaves it so."""

import contextlib
import datetime
import functools
import json
import re
import secrets
import ssl
import time
from typing import Any

import s3
from deployment import Deployment
from kube import IMAGE, NEXT_IMAGE, OPERATOR, WORK, Failed, install_operator, kill_operator, kubectl, run, scale_operator, until
from load import Connection, Refused

CACHE: dict[str, Any] = {"config": {"durability": "replicated", "threads": 1}, "proxy": {"config": {"threads": 1}}}
DURABLE = {**CACHE, "storage": {"size": "1Gi"}}
# The tests reach Services through node-1.
VICTIM = "node-2"


def create(db: Deployment) -> None:
    """Five lines become ready, and the cache that they describe keeps its keys through a rollout."""
    cache, start = db.sibling("cache"), time.monotonic()
    cache.create()
    cache.settle()
    cache.say(f"ready after {time.monotonic() - start:.0f} s")
    before = cache.processes()
    with cache.writing("turning durability on"):
        cache.patch(config={"durability": "replicated"})
    assert cache.processes() == before and "durability_state:leading" in cache.ask(cache.primary(), "INFO", "durability")
    with cache.writing("rollout without volumes"):
        cache.patch(image=NEXT_IMAGE, **CACHE)
    assert not cache.processes() & before
    cache.check_members()
    cache.delete()


def bad_input(db: Deployment) -> None:
    before, volumes = db.processes(), set(db.objects("persistentvolumeclaims"))
    refused: list[dict[str, Any]] = [{"topology": "standalone"}, {"shards": 0}, {"replicas": -1}, {"storage": None}, {"tls": {"secretName": "x"}}]
    for spec in refused:
        try:
            db.patch(**spec)
            raise AssertionError(f"{spec} was accepted")
        except Failed as error:
            assert "is invalid" in str(error)
    user = {"name": "app", "passwordSecret": "absent", "rules": "+@all"}
    reported = [
        ("config", {"maxmemory-policy": "often"}, "InvalidSpec", "maxmemory-policy"),
        ("config", {"proc-title-template": "x\nrequirepass hunter2"}, "InvalidSpec", "control character"),
        ("config", {"requirepass": "hunter2"}, "InvalidSpec", "managed by the operator"),
        ("config", {"databases": 2}, "InvalidSpec", "below 16"),
        ("users", [user], "InvalidSecret", '"absent" does not exist'),
        ("users", [{**user, "rules": ">hunter2"}], "InvalidSpec", "passwordSecret"),
        ("storage", {"size": "1Mi"}, "InvalidSpec", "at least 1Gi"),
        ("podTemplate", {"spec": {"dnsPolicy": "Sometimes"}}, "ApiError", "Sometimes"),
        ("podTemplate", {"spec": {"securityContext": {"runAsNonRoot": False}}}, "PodFailing", "PodSecurity"),
        ("image", "localhost/absent:1", "PodFailing", "localhost/absent:1"),
        ("image", "localhost/broken:1", "PodFailing", "executable file not found"),
    ]
    revert = json.dumps([{"op": "replace", "path": "/spec", "value": db.resource()["spec"]}])
    with db.writing("bad input"):
        for field, value, reason, text in reported:
            db.patch(**{field: value})
            db.reports(reason, text)
            assert db.condition("Ready")["reason"] == "Serving"
            db.kubectl("patch", "rubellite", db.name, "--type=json", "-p", revert)
    assert (db.processes(), set(db.objects("persistentvolumeclaims"))) == (before, volumes)
    logs = db.kubectl("logs", "-l", "rubellite.io/instance=db", "--all-containers", "--tail=-1")
    public = logs + db.kubectl("get", "events,pods", "-ojson") + kubectl(*OPERATOR, "logs", "deployment/rubellite-operator")
    assert not any(password in public for password in ("hunter2", db.password(), db.password("system")))


def full_server(db: Deployment) -> None:
    """The operator can raise maxclients on a server that has reached it."""
    db.patch(config={"maxclients": 100})
    db.settle()
    host, password, clients = db.pods()[db.primary()]["status"]["podIP"], db.password(), []
    with contextlib.suppress(Refused, ConnectionError):
        for _ in range(100):
            clients.append(Connection(host, "default", password, None))
            clients[-1]("PING")
    assert 50 < len(clients) < 100
    db.patch(config={"maxclients": None})
    db.settle()
    assert db.ask(db.primary(), "PING") == "PONG"


def broken_rollout(db: Deployment) -> None:
    """A change that passes the proxies and breaks the servers stops at one replica."""
    before = {name: pod["metadata"]["uid"] for name, pod in db.pods().items()}
    with db.writing("broken servers"):
        db.patch(podTemplate={"spec": {"containers": [{"name": "server", "image": "localhost/broken:1"}]}})
        db.reports("PodFailing", "db-shard-")
        for _ in range(3):
            db.observe()
        assert sum(pod["metadata"]["uid"] != before[name] for name, pod in db.pods().items()) == 1
        db.patch(podTemplate=None)


def single_server(db: Deployment) -> None:
    """Settings that cannot start do not stop a server without replicas: a standalone one, or a cluster's."""
    db = db.sibling("single")
    shape: dict[str, Any] = {"replicas": 0} if db.topology == "cluster" else {"topology": "standalone"}
    db.create(**shape, storage={"size": "1Gi"}, config={"threads": 1}, proxy={"replicas": 1, "config": {"threads": 1}})
    db.settle()
    before, huge = db.processes(), {"requests": {"cpu": 1000}}
    with db.writing("settings that cannot start"):
        db.patch(config={"unixsocket": "/absent/socket"})
        db.reports("TrialFailed", "/absent/socket")
        db.patch(resources=huge, config={"unixsocket": None})
        db.reports("TrialFailed", "Insufficient cpu")
        db.patch(resources=None)
    assert db.processes() == before
    with db.writing("an eviction during a trial", may_fail=True):
        db.patch(resources=huge, config={"unixsocket": "/absent/socket"})
        db.reports("TrialFailed", "Insufficient cpu")
        db.kubectl("delete", "pod", db.primary())
        db.observe()
        until("the pod with its old settings", lambda: db.condition("Ready")["reason"] == "Serving")
        db.patch(resources=None, config={"unixsocket": None})
    with db.writing("new resources", may_fail=True):
        db.patch(resources={"requests": {"cpu": "10m"}})
    assert all(pod["spec"]["containers"][0]["resources"]["requests"] == {"cpu": "10m"} for pod in db.pods().values())
    until("the trial pod to end", lambda: not db.pods("trial"))
    db.delete()


def promote(db: Deployment, pod: str) -> None:
    """The operator is paused, because it would spread a cluster's primaries again."""
    db.patch(paused=True)
    others = [name for name in db.pods("shard-0") if name != pod]
    if db.primary() != pod and db.topology == "cluster":
        db.ask(pod, "CLUSTER", "FAILOVER")
    elif db.primary() != pod:
        for other in others:
            db.ask(other, "CONFIG", "SET", "replica-priority", 177)

        def priorities() -> list[str]:
            return [it[it.index("slave-priority") + 1] for it in db.ask("db-sentinel-0", "SENTINEL", "REPLICAS", "db")]

        until("the priorities", lambda: priorities().count("177") == len(others) - 1)
        db.ask("db-sentinel-0", "SENTINEL", "FAILOVER", "db", "COORDINATED")
    until(f"the promotion of {pod}", lambda: db.primary() == pod)
    for other in others:
        db.ask(other, "CONFIG", "SET", "replica-priority", 100)


def arrange(db: Deployment) -> str:
    """Spreads the pods so that any node may fail, with a primary on VICTIM, and returns that primary. A drain undoes the spread."""
    wanted = {name: f"node-{(sum(map(int, re.findall('[0-9]+', name))) + 1) % 3 + 1}" for name in {**db.pods(), **db.pods("sentinel")}}
    for node in "node-1", "node-2", "node-3":
        db.together(functools.partial(kubectl, "cordon", "-l", f"kubernetes.io/hostname!={node}"))
        for pod in [name for name in wanted if wanted[name] == node != db.node(name)]:
            db.kubectl("delete", "pod", pod)
            db.settle()
        db.together(functools.partial(kubectl, "uncordon", "-l", "kubernetes.io/hostname"))
    if db.topology == "sentinel":
        promote(db, "db-shard-0-0")
        db.patch(paused=False)
    db.settle()
    return next(str(pod) for pod in db.resource()["status"]["primaries"] if db.node(pod) == VICTIM)


def node_failure(db: Deployment) -> None:
    for fault, repair in ("off", "on"), ("cut", "join"):
        old = arrange(db)
        (heir,) = (name for name in db.pods() if name != old and name[:-1] == old[:-1])

        def has_role(pod: str, role: str) -> bool:
            try:
                return role in db.ask(pod, "INFO", "replication")
            except (OSError, KeyError, Refused):
                return False

        with db.writing(f"node {fault}", may_fail=True) as flows:
            db.together(lambda: scale_operator(0))
            db.together(functools.partial(run, "kube-up", fault, VICTIM))
            until("a failover", functools.partial(has_role, heir, "role:master"))
            flows()
            db.together(functools.partial(run, "kube-up", repair, VICTIM))
            until("the old primary to follow", functools.partial(has_role, old, "master_link_status:up"))
            db.together(lambda: scale_operator(1))


def maintenance(db: Deployment) -> None:
    arrange(db)
    with db.writing("drain"):
        db.together(lambda: kubectl("drain", VICTIM, "--force"))
        db.together(lambda: kubectl("uncordon", VICTIM))
    with db.writing("deleting the primary"):
        db.kubectl("delete", "pod", db.primary())
    image, before = None if "image" in db.resource()["spec"] else NEXT_IMAGE, db.processes()
    with db.writing("rollout"):
        db.patch(image=image)
    assert not db.processes() & before
    assert {pod["spec"]["containers"][0]["image"] for pod in db.pods().values()} == {image or IMAGE}


def lost_pods(db: Deployment) -> None:
    before = {name: pod["status"]["podIP"] for name, pod in db.pods().items()}
    with db.writing("deleting all pods", may_fail=True):
        db.kubectl("delete", "pods", "-l", "rubellite.io/instance=db")
    assert all(pod["status"]["podIP"] != before[name] for name, pod in db.pods().items())
    for pod in [db.primary(), *list(db.pods("sentinel"))[:1]]:
        with db.writing(f"losing the volume of {pod}", may_fail=True):
            db.kubectl("delete", f"pvc/data-{pod}", f"pod/{pod}")
        db.check_members()


def scale(db: Deployment) -> None:
    def change(servers: int, reason: str, **spec: object) -> None:
        with db.writing(f"scaling to {spec}"):
            before = db.events(reason)
            db.patch(paused=False, **spec)
            until(reason, lambda: db.events(reason) != before)
            kill_operator()
        assert len(db.pods()) == servers
        until("the volumes", lambda: sum("shard" in name for name in db.objects("persistentvolumeclaims")) == servers)
        db.check_members()

    shards = len(db.resource()["status"]["primaries"])
    change(3 * shards, "Applied", replicas=2)
    promote(db, "db-shard-0-2")
    change(2 * shards, "FailingOver", replicas=1)
    if db.topology != "cluster":
        return
    change(8, "MovingSlots", shards=4)
    client, ballast = db.connect(), [f"ballast:{number}" for number in range(800)]
    for key in ballast:
        client("SET", key, "x" * 100_000)
    primaries = db.resource()["status"]["primaries"]
    used = max(int(re.findall(r"mem_counted_for_evict:(\d+)", db.ask(pod, "INFO", "memory"))[0]) for pod in db.pods())
    sizes = [int(db.ask(pod, "DBSIZE")) for pod in primaries]
    assert min(sizes) > sum(sizes) / 6
    db.patch(shards=3, config={"maxmemory": used * 11 // 10})
    db.reports("DataWouldNotFit", "with 3 shards")
    assert [int(db.ask(pod, "DBSIZE")) for pod in primaries] == sizes
    db.patch(paused=True)
    assert client("DEL", *ballast) == "800"
    change(6, "MovingSlots", shards=3, config={"maxmemory": None})


def rotation(db: Deployment) -> None:
    db, directory = db.sibling("secure"), WORK / secrets.token_hex(4)
    directory.mkdir()
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90"
    run(*f"{request} -subj /CN=ca -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign".split(), cwd=directory)

    def issue(serial: int) -> None:
        extensions = "-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:db"
        run(*f"{request} -subj /CN=db -CA ca.crt -CAkey ca.key -keyout tls.key -out tls.crt -set_serial {serial} {extensions}".split(), cwd=directory)
        db.put_secret("tls", {name: (directory / name).read_text() for name in ("ca.crt", "tls.crt", "tls.key")})

    def serial(pod: str) -> object:
        connection = db.connect(pod, "system", db.password("system"))
        assert isinstance(connection.socket, ssl.SSLSocket)
        return (connection.socket.getpeercert() or {})["serialNumber"]

    def accepts(pod: str, password: str) -> bool:
        try:
            return bool(db.connect(pod, "app", password))
        except Refused as error:
            assert "WRONGPASS" in str(error)
            return False

    def everywhere(password: str) -> set[bool]:
        return {accepts(pod, password) for pod in ["", *db.pods()]}

    issue(1)
    db.tls, new = ssl.create_default_context(cafile=directory / "ca.crt"), 'new "pass"\nword'
    db.put_secret("app", {"password": "old"})
    db.create(**DURABLE, tls={"secretName": "tls"}, users=[{"name": "app", "passwordSecret": "app", "rules": "~* +@read"}])
    db.settle()
    with db.writing("rotation"):
        db.kubectl("delete", "pod", db.primary())
        db.settle()
        before = db.processes()
        db.put_secret("tls", {"ca.crt": "x", "tls.crt": "x", "tls.key": "x"})
        db.reports("InvalidSecret", "ca.crt")
        issue(2)
        db.put_secret("app", {"password": new, "previousPassword": "old"})
        until("the new password", lambda: everywhere(new) == {True})
        assert everywhere("old") == {True}
        db.put_secret("app", {"password": new})
        until("the old password to end", lambda: everywhere("old") == {False})
        until("the new certificate", lambda: {serial(pod) for pod in db.pods("")} == {"02"})
        assert db.processes() == before
        db.kubectl("delete", "pod", db.primary())
    assert (everywhere("old"), everywhere(new)) == ({False}, {True})
    db.delete()


def init_result(db: Deployment, pod: str) -> Any:
    """How the pod's init container has last ended, if it has."""
    statuses = db.pods()[pod]["status"].get("initContainerStatuses", [])
    return next((it[state]["terminated"] for it in statuses for state in ("state", "lastState") if "terminated" in it[state]), None)


def restore(db: Deployment) -> None:
    db.together(s3.start)
    db.put_secret("s3", s3.ENVIRONMENT)
    old, new, url = db.sibling("old"), db.sibling("new"), f"s3://backups/{secrets.token_hex(4)}"

    def flush(it: Deployment) -> None:
        for pod in it.resource()["status"]["primaries"]:
            assert it.ask(pod, "ARCHIVE", "FLUSH") == "OK"

    old.create(**DURABLE, archive={"url": url, "credentialsSecret": "s3"})
    old.settle()
    with old.writing("archiving across a failover"):
        flush(old)
        old.kubectl("delete", "pod", old.primary())
    moment = datetime.datetime.now(datetime.UTC).isoformat(timespec="milliseconds")
    old.connect()("FLUSHALL")
    flush(old)
    old.delete()
    new.create(**DURABLE, archive={"url": f"{url}-new", "credentialsSecret": "s3"}, restoreFrom={"url": url, "time": "2020-01-01T00:00:00Z"})
    new.reports("PodFailing", "cannot restore")
    if new.topology == "sentinel":
        # In a cache, the Sentinels would promote an empty replica that runs.
        init = until("the replica's init container to end", lambda: init_result(new, "new-shard-0-1"))
        assert "does not answer" in init.get("message", ""), init
    assert new.condition("Ready")["reason"] == "Creating"
    new.patch(restoreFrom={"time": moment})
    new.settle()
    new.keys = old.keys
    with new.writing("losing the volume that was restored", may_fail=True):
        new.kubectl("delete", "pvc/data-new-shard-0-0", "pod/new-shard-0-0")
    flush(new)
    new.delete()


def lifecycle(db: Deployment) -> None:
    def versions() -> str:
        kinds = "statefulsets,deployments,services,secrets,networkpolicies,pvc"
        return db.kubectl("get", kinds, "-l", "rubellite.io/instance=db", "-o", "jsonpath={.items[*].metadata.resourceVersion}")

    with db.writing("upgrading the operator"):
        db.together(install_operator)
        before = versions(), db.processes()
        for _ in range(3):
            db.observe()
        status = kubectl(*OPERATOR, "exec", "deployment/rubellite-operator", "--", "grep", "-E", "VmRSS|RssAnon", "/proc/1/status")
        db.say("the operator: " + " ".join(status.split()))
        db.together(lambda: install_operator(NEXT_IMAGE))
        db.settle()
        assert (versions(), db.processes()) == before
        db.together(install_operator)
    with db.writing("recreating the resource", may_fail=True):
        db.delete(volumes=False)
        db.create(**DURABLE)


ALL = [create, bad_input, full_server, node_failure, maintenance, lost_pods, scale, broken_rollout, single_server, rotation, restore, lifecycle]
