"""The scenarios of the group's chart. Each installs its own release, and needs no operator."""

import base64
import json
import ssl
import subprocess
import time
from typing import Any

import s3
from kube import IMAGE, NEXT_IMAGE, WORK, Failed, exclusive, kubectl, run, until
from release import CHART, Release, image, refused, release


def chart_template() -> None:
    def render(**values: object) -> str:
        return run("helm", "template", "db", CHART, "-f-", stdin=json.dumps({"image": image(IMAGE), "auth": {"password": "hunter2"}, **values}))

    plain, encoded = render(), base64.b64encode(b"hunter2").decode()
    assert plain == render() and "hunter2" not in plain
    (secret,) = (part for part in plain.split("\n---") if "\nkind: Secret" in part)
    assert secret.split("\ndata:")[1].split() == ['"password":', f'"{encoded}"']
    values: dict[str, Any] = {
        "auth": {"existingSecret": "auth", "aclUsers": {name: {"permissions": "+get ~*"} for name in "abcdef"}},
        "tls": {"enabled": True, "existingSecret": "tls"},
        "archive": {"url": "s3://backups", "existingSecret": "s3"},
        "metrics": {"enabled": True, "podMonitor": {"enabled": True}},
        "podAntiAffinityPreset": "hard",
        "replicaCount": 5,
    }
    full = render(**values)
    assert full == render(**values)
    kinds = {line[6:] for line in full.splitlines() if line.startswith("kind: ")}
    assert kinds == {"ConfigMap", "PodDisruptionBudget", "PodMonitor", "Service", "StatefulSet"}
    assert '"r:20270102"' in render(image={"repository": "r", "tag": 20270102})
    bad: list[tuple[dict[str, Any], str]] = [
        ({"auth": {}}, "Set auth.password or auth.existingSecret"),
        ({"auth": {"pasword": "x"}}, "pasword"),
        ({"auth": {"password": "x", "existingSecret": "x"}}, "all passwords come from that Secret"),
        ({"auth": {"password": "x", "aclUsers": {"app": {"permissions": "+get"}}}}, "Set auth.aclUsers.app.password"),
        ({"auth": {"existingSecret": "x", "aclUsers": {"app": {"permissions": "+get nopass"}}}}, "must not set or remove passwords"),
        ({"auth": {"existingSecret": "x", "aclUsers": {"password": {"permissions": "+get"}}}}, "Two users"),
        ({"auth": {"existingSecret": "x", "aclUsers": {"_member": {"permissions": "+get"}}}}, "_member"),
        ({"image": {}}, "Set image.repository"),
        ({"replicas": 3}, "replicas"),
        ({"replicaCount": 2}, "replicaCount"),
        ({"maxmemoryPercent": 100}, "maxmemoryPercent"),
        ({"resources": {"limits": {"memory": "512m"}}}, "memory"),
        ({"persistence": {"size": "0Gi"}}, "size"),
        ({"fullnameOverride": "x" * 53}, "at most 52"),
        ({"tls": {"enabled": True}}, "tls.existingSecret"),
        ({"archive": {"url": "file:///data"}}, "url"),
        ({"commonConfiguration": "hz 20\n AppendOnly no"}, "must not set AppendOnly"),
        ({"commonConfiguration": "maxmemory 8gb"}, "maxmemory follows"),
        ({"commonConfiguration": "durability-min-copies 3"}, "below replicaCount"),
        ({"commonConfiguration": 'rename-command CONFIG ""'}, "instead of renaming"),
        ({"auth": {"existingSecret": "x", "aclUsers": {"app": {"permissions": "+get (+@all ~x)"}}}}, "A selector"),
        ({"auth": {"existingSecret": "x", "aclUsers": {"app": {"permissions": "+get", "passwordKey": "password.previous"}}}}, "reserved"),
        ({"archive": {"url": "s3://backups", "path": "../other"}}, "path"),
        ({"resources": {"limits": {"memory": "1M"}}}, "memory"),
        ({"preStopSeconds": 110}, "hand over"),
    ]
    for values, reason in bad:
        with refused(reason):
            render(**values)


def install_spread(db: Release) -> None:
    """Avoids node-1, through which the tests reach Services."""
    kubectl("label", "nodes", "-l", "kubernetes.io/hostname!=node-1", "may-fail=yes")
    db.apply(nodeSelector={"may-fail": "yes"})
    assert len({db.node(pod) for pod in db.pods()}) == 3


def chart_rollout() -> None:
    def check(name: str, megabytes: int) -> None:
        assert {pod["spec"]["containers"][0]["image"] for pod in db.pods().values()} == {name}
        assert db.connect()("CONFIG", "GET", "maxmemory")[1] == str(megabytes << 20)

    with release("rollout") as db:
        install_spread(db)
        with db.writing("upgrade"):
            db.apply(image=image(NEXT_IMAGE), resources={"limits": {"memory": "512Mi"}})
        check(NEXT_IMAGE, 384)
        with db.writing("rollback"):
            db.helm("rollback")
        check(IMAGE, 192)


def chart_second_restart() -> None:
    """A rollback during a rollout deletes the last pod while another is away. Here a quota keeps that one away."""
    with release("second-restart") as db:
        db.apply()
        with db.writing("deleting a pod of a bare majority") as flows:
            db.kubectl("create", "quota", "full", "--hard=pods=0")
            until("the quota", lambda: db.kubectl("get", "quota/full", "-ojsonpath={.status.hard}"))
            db.kubectl("delete", "pod/db-1")
            db.kubectl("delete", "pod/db-2", "--wait=false")
            until("the pod to wait", lambda: "needs this pod" in db.kubectl("logs", "db-2"), 60)
            flows()
            db.kubectl("delete", "quota/full")
            # Ends the controller's backoff.
            db.kubectl("annotate", "statefulset/db", "quota=deleted")


def chart_bad_input() -> None:
    def stops_at_first_pod(reason: str, **values: object) -> None:
        with db.writing(reason):
            db.submit(**values)
            logs = ["kubectl", "-n", db.namespace, "logs", "db-2"]
            until("a crash", lambda: any(it["restartCount"] for pod in db.pods().values() for it in pod["status"].get("containerStatuses", [])))
            until("its reason", lambda: reason in subprocess.run(logs, capture_output=True, text=True).stdout, 60)
            db.helm("rollback")
        assert len(db.processes() & before) == 2

    with release("bad-input") as db:
        db.apply()
        before = db.processes()
        with db.writing("refused changes"):
            for field, value in ("replicaCount", 5), ("fullnameOverride", "other"), ("clusterDomain", "other.local"):
                with refused("could lose its data"):
                    db.submit(**{field: value})
            with refused("tls.enabled cannot change"):
                db.submit(tls={"enabled": True, "existingSecret": "tls"})
            db.put_secret("auth", {"other": "x"})
            for secret, reason in ("auth", "no password under the key"), ("absent", "does not exist"), ("db", "Helm would delete"):
                with refused(reason):
                    db.submit(auth={"existingSecret": secret})
            with refused("NOPERM"):
                db.connect()("ACL", "SETUSER", "default", ">other")
            with refused("NOPERM"):
                db.connect()("CONFIG", "SET", "requirepass", "other")
            db.apply()
        assert db.processes() == before
        stops_at_first_pod("maxmemory-policy", commonConfiguration="maxmemory-policy often")
        db.connect()("SETRANGE", "ballast", 30 << 20, "x")
        stops_at_first_pod("more than the new maxmemory", maxmemoryPercent=10)


def chart_rendered() -> None:
    """As under Argo CD, the templates cannot see the cluster."""

    def sync(**values: object) -> None:
        manifests = run("helm", "-n", db.namespace, "template", db.name, CHART, "-f-", stdin=json.dumps(db.values | values))
        run("kubectl", "apply", "-f-", stdin=manifests)

    with release("rendered") as db:
        sync()
        db.settle()
        before = db.processes()
        with db.writing("refused changes"):
            with refused("Forbidden"):
                sync(replicaCount=5)
            with refused("immutable"):
                sync(fullnameOverride="other")
            logs = ["kubectl", "-n", db.namespace, "logs", "other-0"]
            until("the reason", lambda: "its data in the group db." in subprocess.run(logs, capture_output=True, text=True).stdout)
            db.kubectl("delete", "statefulset/other", "pdb/other", "--cascade=foreground")
            sync()
        assert db.processes() == before


def chart_passwords() -> None:
    with release("passwords") as db:
        db.login = first = "a \"first\" $password\\"
        db.put_secret("auth", {"password": first, "app": "app-1\n", "member-password": "member-1"})
        db.apply(auth={"existingSecret": "auth", "aclUsers": {"app": {"permissions": "~app:* +@read"}}})
        assert db.accepting("app", "app-1") == db.accepting("app", "app-1\n") == db.accepting("_member", "member-1") == 3
        with db.writing("new passwords in the Secret"):
            db.put_secret("auth", {"password": "second", "password.previous": first, "app": "app-2", "member-password": "member-2"})
            db.apply()
            until("the revocation", lambda: not db.accepting("_member", "member-1"))
        assert db.accepting("app", "app-2") == db.accepting("_member", "member-2") == 3 and not db.accepting("app", "app-1")
        db.login = "second"
        # The old pods never see this member password, because it comes from another Secret.
        with db.writing("passwords from the values"):
            db.apply(auth={"password": "second"})
            until("the revocation", lambda: not db.accepting("_member", "member-2"))
        assert not db.accepting("default", first) and not db.accepting("app", "app-2")
        with db.writing("rolling the passwords back"):
            db.helm("rollback")
        assert db.accepting("default", first) == db.accepting("app", "app-2") == db.accepting("_member", "member-2") == 3


@exclusive
def chart_drain() -> None:
    with release("drain") as db:
        install_spread(db)
        node = db.node(db.primary())
        try:
            with db.writing("drain"):
                kubectl("drain", node, "--force")
            assert node not in map(db.node, db.pods())
        finally:
            kubectl("uncordon", node)
        with db.writing("a member without a node"):
            kubectl("label", "nodes", "--all", "may-fail-")
            db.kubectl("delete", "pod", "db-0")
            with refused("would stop the group"):
                db.submit(image=image(NEXT_IMAGE))
            with refused("disruption budget"):
                eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "db-1"}}
                kubectl("create", "--raw", f"/api/v1/namespaces/{db.namespace}/pods/db-1/eviction", "-f-", stdin=eviction)
            kubectl("label", "node", node, "may-fail=yes")


@exclusive
def chart_dead_node() -> None:
    with release("dead-node") as db:
        install_spread(db)
        old = db.primary()
        node = db.node(old)
        with db.writing("node off", may_fail=True) as flows:
            run("kube-up", "off", node)
            try:
                until("a failover", lambda: db.primary() != old)
                flows()
            finally:
                run("kube-up", "on", node)


def chart_lost_volume() -> None:
    with release("lost-volume") as db:
        db.apply()
        pod = db.primary()
        volume = db.objects("persistentvolumeclaims")[f"data-{pod}"]["spec"]["volumeName"]
        with db.writing("deleting the primary's volume"):
            db.kubectl("delete", f"pvc/data-{pod}", f"pod/{pod}", "--wait=false")
        assert db.objects("persistentvolumeclaims")[f"data-{pod}"]["spec"]["volumeName"] != volume
        until("the new copy", lambda: db.connect(pod)("MGET", *db.keys) == db.keys)


def chart_reinstall() -> None:
    with release("reinstall") as db:
        db.apply()
        with db.writing("deleting all pods", may_fail=True):
            db.kubectl("delete", "pods", "--all", "--wait=false")
        with db.writing("uninstalling and installing", may_fail=True):
            db.uninstall()
            with refused("could lose its data"):
                db.submit(fullnameOverride="other")
            db.apply()


def chart_neighbours() -> None:
    """All have the same password, so only their names separate them."""
    with release("original") as db, release("copy") as copy:
        db.apply()
        second = Release(db.namespace, "second")
        with db.writing("beside other releases"):
            for other in second, copy:
                other.login = db.login
                other.apply(auth=db.values["auth"])
                assert other.connect()("DBSIZE") == "0"
            with copy.writing("uninstalling the second release"):
                second.uninstall()
        assert not any(db.connect()("MGET", *copy.keys))


def chart_tls() -> None:
    with release("tls") as db:
        directory = WORK / db.namespace
        directory.mkdir()
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90"
        run(*f"{request} -subj /CN=ca -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign".split(), cwd=directory)
        extensions = f"-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:db,DNS:*.db-headless.{db.namespace}.svc.cluster.local"
        run(*f"{request} -subj /CN=db -CA ca.crt -CAkey ca.key -keyout tls.key -out tls.crt {extensions}".split(), cwd=directory)
        db.put_secret("tls", {name: (directory / name).read_text() for name in ("ca.crt", "tls.crt", "tls.key")})
        db.tls = ssl.create_default_context(cafile=directory / "ca.crt")
        db.apply(tls={"enabled": True, "existingSecret": "tls"})
        derived = db.kubectl("exec", "db-0", "--", "cat", "/data/member-password").strip()
        assert db.accepting("_member", derived) == 3
        with db.writing("a new password, and so a new member password"):
            db.apply(auth={"password": "second", "previousPassword": db.login})
            until("the revocation", lambda: not db.accepting("_member", derived))
        assert db.accepting("default", "second") == 3
        assert "PONG" in db.cli("db-0", "PING")


def chart_restore() -> None:
    s3.start()
    with release("restore") as db:
        db.put_secret("s3", s3.ENVIRONMENT)
        db.apply(archive={"url": "s3://backups", "existingSecret": "s3"})

        def is_archived() -> bool:
            return {"archive_state:archiving", "archive_lag_seconds:0"} <= set(db.connect()("INFO", "archive").split())

        with db.writing("losing one volume, which needs no restore"):
            db.kubectl("delete", "pvc/data-db-2", "pod/db-2", "--wait=false")
        assert db.cli("db-2", "CONFIG", "GET", "archive-restore-on-start").split()[1] == "no"
        until("the archive", is_archived)
        db.uninstall()
        db.kubectl("delete", "pvc", "--all")
        db.apply()
        db.check_keys(db.keys)
        until("the archive to continue", is_archived)


def chart_slow_load() -> None:
    """The rollout waits at its first pod, which replays one command of its AOF a second."""

    def seconds_loading() -> int:
        try:
            info = dict(line.split(":", 1) for line in db.cli("db-2", "INFO").splitlines() if ":" in line)
        except Failed:
            return 0
        return int(info["uptime_in_seconds"]) if info.get("loading") == "1" else 0

    with release("slow-load") as db:
        db.apply()
        client = db.connect()
        for number in range(900):
            client("SET", number, number)
        with db.writing("a load of ten minutes"):
            db.submit(commonConfiguration="key-load-delay 1000000")
            until("the load", seconds_loading)
            until("three started pods", lambda: len(db.processes()) == 3)
            before, end = db.processes(), time.monotonic() + 602
            until("ten minutes", lambda: time.monotonic() > end or db.processes() != before, seconds=900)
            assert db.processes() == before and seconds_loading() >= 600
            db.helm("rollback")


ALL = [
    chart_template,
    chart_rollout,
    chart_second_restart,
    chart_bad_input,
    chart_rendered,
    chart_passwords,
    chart_drain,
    chart_dead_node,
    chart_lost_volume,
    chart_reinstall,
    chart_neighbours,
    chart_tls,
    chart_restore,
    chart_slow_load,
]
