"""The scenarios of the group's chart. Each installs its own release, and needs no operator."""

import json
import ssl
import subprocess
import time

import s3
from kube import IMAGE, NEXT_IMAGE, RELEASED_IMAGE, WORK, Failed, exclusive, kubectl, run, until
from release import CHART, MISSING_IMAGE, Release, image, refused, release


def install_spread(db: Release) -> None:
    """Avoids node-1, through which the tests reach Services."""
    kubectl("label", "nodes", "-l", "kubernetes.io/hostname!=node-1", "may-fail=yes")
    db.apply(nodeSelector={"may-fail": "yes"})
    assert len({db.node(pod) for pod in db.pods()}) == 3


def chart_rollout() -> None:
    def check(name: str, maxmemory: int) -> None:
        assert {pod["spec"]["containers"][0]["image"] for pod in db.pods().values()} == {name}
        assert db.maxmemory() == {maxmemory}

    with release("rollout") as db:
        install_spread(db)
        with db.writing("upgrade"):
            db.apply(image=image(NEXT_IMAGE), resources={"limits": {"memory": "1Gi"}})
        check(NEXT_IMAGE, 512 << 20)
        with db.writing("rollback"):
            db.helm("rollback")
        check(IMAGE, (256 << 20) // 5)


def chart_upgrade() -> None:
    """From the last release. Its volumes keep their size and class, although a new release with the new values would get others."""

    def check() -> None:
        assert db.maxmemory() == maxmemory and db.claim_template() == template
        assert db.connect()("ACL", "GETUSER", "app") == user and db.accepting("app", "app-1") == 3

    with release("upgrade") as db:
        db.chart = WORK / "released/utils/kubernetes/group-chart"
        db.values |= {"image": image(RELEASED_IMAGE), "resources": {"requests": {"memory": "64Mi"}, "limits": {"memory": "4Gi"}}}
        quoted = r"""~a\* '~b"\*' "~c\\*\"\x41" +@read "(+set ~d:*)" ~e"""
        db.values["auth"]["aclUsers"] = {"app": {"permissions": quoted, "password": "app-1"}}
        manifests = [run("helm", "template", "db", chart, "-f-", stdin=json.dumps(db.values)) for chart in (db.chart, CHART)]
        assert all("{storage: 8Gi}" in text for text in manifests)
        db.apply(persistence={"size": "8Gi"})
        template, maxmemory, user = db.claim_template(), db.maxmemory(), db.connect()("ACL", "GETUSER", "app")
        db.chart = CHART
        db.values |= {"persistence": {}, "global": {"storageClass": "other"}}
        db.helm("upgrade", str(CHART), "--reuse-values", "--dry-run=server")
        with db.writing("upgrading the chart alone"):
            notes = db.submit()
            assert "can fill up" in notes and "may share a node" in notes
        assert all(len(pod["spec"]["topologySpreadConstraints"]) == 1 for pod in db.pods().values())
        check()
        with db.writing("upgrading the image"):
            db.apply(image=image(IMAGE))
        with db.writing("losing a volume"):
            db.kubectl("delete", "pvc/data-db-1", "pod/db-1", "--wait=false")
        check()
        with db.writing("rolling back to the last release"):
            db.helm("rollback", "1")
        check()


def chart_corrected() -> None:
    with release("corrected") as db:
        assert "delete pods" not in db.submit(image=MISSING_IMAGE)
        db.wait_for_missing_image()
        db.repair_as_advised(db.submit())
        assert "delete pods" not in db.submit()


def chart_volumes() -> None:
    with release("volumes") as db:
        db.apply(resources={"requests": {"memory": "64Mi"}, "limits": {"memory": "16Gi"}})
        assert db.maxmemory() == {12 << 30} and db.claim_template()["resources"]["requests"] == {"storage": "48Gi"}
        before, secret = db.processes(), db.objects("secrets")["db"]["data"]
        for persistence, reason in ({"size": "64Gi"}, "--cascade=orphan"), ({"storageClass": "other"}, "storageClass cannot change"):
            with refused(reason):
                db.submit(persistence=persistence, auth={"password": "second"})
        assert db.objects("secrets")["db"]["data"] == secret
        with db.writing("growing the volumes"):
            for claim in db.objects("persistentvolumeclaims"):
                db.kubectl("patch", "pvc", claim, "-p", "spec: {resources: {requests: {storage: 64.5Gi}}}")
            db.kubectl("delete", "statefulset/db", "--cascade=orphan")
            db.apply()
            db.apply(persistence={"size": "64.5Gi"})
        assert db.processes() == before and db.claim_template()["resources"]["requests"] == {"storage": "66048Mi"}


def chart_second_restart() -> None:
    """A rollback during a rollout deletes the last pod while another is away."""
    with release("second-restart") as db:
        db.apply()
        with db.writing("deleting a pod of a bare majority") as flows, db.no_new_pods():
            db.kubectl("delete", "pod/db-1")
            db.kubectl("delete", "pod/db-2", "--wait=false")
            until("the pod to wait", lambda: "needs this pod" in db.kubectl("logs", "db-2"), 60)
            flows()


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
        first = ["kubectl", "-n", db.namespace, "logs", "db-0"]
        until("a refusal", lambda: "needs auth.memberPassword" in subprocess.run(first, capture_output=True, text=True).stdout)
        db.values["auth"]["memberPassword"] = "the-password-of-the-members"
        sync()
        db.kubectl("delete", "pods", "--all")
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


def chart_followed_secret() -> None:
    """No upgrade follows these changes, as under Argo CD or an operator for Secrets."""
    with release("followed") as db:
        db.put_secret("auth", {"password": db.login, "app": "app-1"})
        db.apply(auth={"existingSecret": "auth", "aclUsers": {"app": {"permissions": "~app:* +@read"}}})
        before = db.processes()
        with db.writing("changes of the Secret"):
            db.put_secret("auth", {"app": "app-2"})
            for pod in db.pods():
                until("a report", lambda pod=pod: "no password under the key password" in db.kubectl("logs", pod), 120)
            assert db.accepting("default", db.login) == db.accepting("app", "app-1") == 3
            db.put_secret("auth", {"password": db.login, "app": "app-2"})
            until("the new password", lambda: db.accepting("app", "app-2") == 3, 120)
            assert not db.accepting("app", "app-1")
            db.put_secret("auth", {"password": db.login})
            until("the user's removal", lambda: not db.accepting("app", "app-2"), 120)
            db.cli("db-0", "ACL", "SETUSER", "other", "off")
            db.put_secret("auth", {"password": db.login, "app": "app-1"})
            until("a report", lambda: "CONFIG UNSHARE users" in db.kubectl("logs", "db-0"), 120)
            db.cli("db-0", "CONFIG", "UNSHARE", "users")
            until("the first password", lambda: db.accepting("app", "app-1") == 3, 120)
        assert db.processes() == before


def chart_interrupted_rotation() -> None:
    """A wrapper of redis-cli stops the script of db-2 right after the server has retired the old member password."""
    wrapper = """#!/bin/sh
        case "$POD_NAME $*" in "db-2 "*"-x CONFIG SET member-password") ;; *) exec /bin/redis-cli "$@" ;; esac
        words=$(cat)
        printf %s "$words" | /bin/redis-cli "$@"
        [ "$words" != member-2 ] || { echo "Interrupted" >/proc/1/fd/1; sleep 86400; }"""
    with release("interrupted") as db:
        db.kubectl("create", "configmap", "wrapper", f"--from-literal=redis-cli={wrapper}")
        db.put_secret("auth", {"password": db.login, "member-password": "member-1"})
        db.apply(
            auth={"existingSecret": "auth"},
            extraEnvVars=[{"name": "PATH", "value": "/wrapper:/bin"}],
            extraVolumes=[{"name": "wrapper", "configMap": {"name": "wrapper", "defaultMode": 0o555}}],
            extraVolumeMounts=[{"name": "wrapper", "mountPath": "/wrapper"}],
        )
        with db.writing("a rollback in the middle of a rotation"):
            db.put_secret("auth", {"password": db.login, "member-password": "member-2"})
            until("the interruption", lambda: "Interrupted" in db.kubectl("logs", "db-2"), 120)
            db.put_secret("auth", {"password": db.login, "member-password": "member-1"})
            db.kubectl("delete", "pod/db-2")
            until("the pod to start", lambda: db.info("db-2").get("group_state") == "member", 120)
        until("the revocation", lambda: not db.accepting("_member", "member-2"), 120)
        assert db.accepting("_member", "member-1") == 3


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
        generated = db.kubectl("exec", "db-0", "--", "cat", "/data/member-password").strip()
        with db.writing("a new password, on which the member password does not depend"):
            db.apply(auth={"password": "second", "previousPassword": db.login})
        assert db.accepting("_member", generated) == 3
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
    chart_rollout,
    chart_upgrade,
    chart_corrected,
    chart_volumes,
    chart_second_restart,
    chart_bad_input,
    chart_rendered,
    chart_passwords,
    chart_followed_secret,
    chart_interrupted_rotation,
    chart_drain,
    chart_dead_node,
    chart_lost_volume,
    chart_reinstall,
    chart_neighbours,
    chart_tls,
    chart_restore,
    chart_slow_load,
]
