"""Scenarios about credentials, the status, the chart and upgrades. Each has a namespace of its own."""

import base64
import datetime
import functools
import json
import re
import secrets
import ssl
import threading
import urllib.request

from deployment import Deployment
from kube import (
    CHART,
    IMAGE,
    OPERATOR,
    RELEASED_IMAGE,
    WORK,
    Failed,
    exclusive,
    get,
    install_operator,
    kubectl,
    restricted_namespace,
    run,
    scale_operator,
    until,
)
from load import Refused

SMALL = {"config": {"threads": 1}, "proxy": {"replicas": 1, "config": {"threads": 1}}}


def fresh(name: str) -> Deployment:
    db = Deployment(f"{name}-{secrets.token_hex(2)}", threading.Barrier(1))
    restricted_namespace(db.topology)
    return db


def accepts(db: Deployment, password: str = "") -> bool:
    try:
        return bool(db.connect(password=password)("PING") == "PONG")
    except (OSError, Refused):
        return False


def published(db: Deployment, key: str) -> str:
    return base64.b64decode(db.objects("secrets")["db-connection"]["data"].get(key, "")).decode()


def serial(db: Deployment) -> int:
    connection = db.connect().socket
    assert isinstance(connection, ssl.SSLSocket)
    return int(str((connection.getpeercert() or {})["serialNumber"]), 16)


class Issuer:
    def __init__(self) -> None:
        self.home = WORK / secrets.token_hex(4)
        self.home.mkdir()
        self.openssl("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign")
        self.certificate = (self.home / "ca.crt").read_text()

    def openssl(self, words: str) -> None:
        run("openssl", *words.split(), cwd=self.home)

    def issue(self, number: int, seconds: int = 86400, usage: str = "serverAuth,clientAuth") -> dict[str, str]:
        (self.home / "index").write_text("")
        (self.home / "serial").write_text(f"{number:02x}")
        settings = "database=index\nserial=serial\nnew_certs_dir=.\ndefault_md=sha256\npolicy=any\nx509_extensions=leaf"
        leaf = f"subjectAltName=DNS:db\nextendedKeyUsage={usage}"
        (self.home / "conf").write_text(f"[ca]\ndefault_ca=it\n[it]\n{settings}\n[any]\ncommonName=supplied\n[leaf]\n{leaf}\n")
        end = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds)
        self.openssl("req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=db -keyout tls.key -out request")
        self.openssl(f"ca -batch -notext -config conf -cert ca.crt -keyfile ca.key -in request -out tls.crt -enddate {end:%Y%m%d%H%M%SZ}")
        return {name: (self.home / name).read_text() for name in ("ca.crt", "tls.crt", "tls.key")}


def renewal() -> None:
    """A certificate and a password are delivered while the spec is invalid, and while it is paused."""
    db, issuer = fresh("renewal"), Issuer()
    db.tls = ssl.create_default_context(cadata=issuer.certificate)
    db.put_secret("tls", issuer.issue(1))
    db.create(topology="standalone", tls={"secretName": "tls"}, **SMALL)
    db.settle()
    db.patch(config={"maxmemory-polcy": "x"})
    db.reports("InvalidSpec", "maxmemory-polcy")
    db.kubectl("delete", "service", "db")
    until("the Service", lambda: "db" in db.objects("services") and accepts(db), 90)
    db.put_secret("tls", issuer.issue(2))
    until("the renewed certificate", lambda: serial(db) == 2, 90)
    db.kubectl("patch", "secret/db-connection", "-p", json.dumps({"stringData": {"password": "second", "previousPassword": db.password()}}))
    until("the URL with the new password", lambda: ":second@" in published(db, "url"), 90)
    assert accepts(db, "second")
    db.patch(paused=True)
    db.put_secret("tls", issuer.issue(3, seconds=60))
    until("the certificate of a paused resource", lambda: serial(db) == 3, 90)
    until("the expiry", lambda: db.condition("Ready")["reason"] == "Unavailable", 90)
    db.reports("InvalidSecret", "expired")
    db.put_secret("tls", issuer.issue(4, usage="serverAuth"))
    until("a certificate for servers only", lambda: accepts(db), 90)
    db.delete()


def new_authority() -> None:
    """All three keys change at once, as with cert-manager. New connections work throughout, from clients and between the pods."""
    db, old, new = fresh("authority"), Issuer(), Issuer()
    db.tls = ssl.create_default_context(cadata=old.certificate + new.certificate)
    db.put_secret("tls", old.issue(1))
    db.create(topology="standalone", tls={"secretName": "tls"}, **SMALL)
    db.settle()
    # Each stage lasts for half of the time that is left.
    db.put_secret("tls", old.issue(2, seconds=120))
    until("the short-lived certificate", lambda: serial(db) == 2, 90)
    db.put_secret("tls", new.issue(3))

    def is_renewed() -> bool:
        assert db.condition("Degraded")["reason"] != "InvalidSecret", db.condition("Degraded")
        db.tls = ssl.create_default_context(cadata=published(db, "ca.crt") or old.certificate)
        # A blocking command makes the proxy open a connection to the server.
        assert db.connect()("BLPOP", "absent", 0.01) == []
        return serial(db) == 3

    with db.writing("a new CA"):
        until("the new certificate", is_renewed, 120)
    db.delete()


def helm_install(db: Deployment, seconds: int, **spec: object) -> bool:
    """Installs or upgrades a chart with a standalone resource. Returns whether `helm --wait` succeeds."""
    chart = WORK / db.topology
    (chart / "templates").mkdir(parents=True, exist_ok=True)
    (chart / "Chart.yaml").write_text("apiVersion: v2\nname: app\nversion: 1.0.0\n")
    resource = {"apiVersion": "rubellite.io/v1alpha1", "kind": "Rubellite", "metadata": {"name": "db"}}
    (chart / "templates/db.yaml").write_text(json.dumps({**resource, "spec": {"topology": "standalone", "cache": True, **SMALL, **spec}}))
    try:
        return bool(run("helm", "upgrade", "--install", "app", chart, "-n", db.topology, "--wait", f"--timeout={seconds}s"))
    except Failed as error:
        assert "not ready" in str(error), error
        return False


def helm_wait() -> None:
    """Helm waits for a resource in a chart, and fails if it cannot become ready."""
    db = fresh("helm")
    install = functools.partial(helm_install, db)
    assert install(300) and accepts(db, db.password()), "Helm did not wait"
    assert not install(10, config={"threads": 1, "maxmemory-polcy": "x"})
    until("Stalled", lambda: db.condition("Stalled")["reason"] == "InvalidSpec")
    assert not install(10, image="localhost/absent:1")
    assert install(300)
    db.delete()


def refusals() -> None:
    """The status names what Kubernetes refuses. It needs no running pod."""
    db = fresh("refusals")
    db.create(topology="standalone", storage={"size": "1Gi", "storageClassName": "standrad"}, **SMALL)
    db.reports("PodFailing", '"standrad" is Pending')
    db.delete()
    quota = {"hard": {"requests.storage": "1Mi"}}
    db.kubectl("create", "-f-", stdin={"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "small"}, "spec": quota})
    db.create(topology="standalone", storage={"size": "1Gi"}, **SMALL)
    db.reports("PodFailing", "exceeded quota")
    db.delete()


def settings() -> None:
    """The templates reach their objects without a restart, and a stuck rollout of the proxies leaves the old ones replaceable."""
    db = fresh("settings")
    limits = {"limits": [{"type": "Container", "default": {"memory": "256Mi"}}]}
    db.kubectl("create", "-f-", stdin={"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "default"}, "spec": limits})
    db.put_secret("own", {"redis": "chosen"})
    db.create(topology="standalone", storage={"size": "1Gi"}, passwordSecret="own", passwordKey="redis", **SMALL)
    db.settle()
    assert accepts(db, "chosen") and db.ask(db.primary(), "CONFIG", "GET", "maxmemory")[1] == str(192 << 20)
    before, kinds = db.processes(), "pods,pvc,statefulsets,deployments,services,secrets,pdb,networkpolicies"
    service = {"metadata": {"annotations": {"balancer": "internal"}}, "spec": {"type": "NodePort"}}
    db.patch(commonMetadata={"labels": {"team": "shop"}}, serviceTemplate=service, networkPolicy=False)
    db.settle()
    assert not db.kubectl("get", kinds, "-l", "rubellite.io/instance=db,team!=shop", "-oname") + db.kubectl("get", "networkpolicies", "-oname")
    db.kubectl("drain", "-l", "kubernetes.io/hostname", "--dry-run=client", "--pod-selector=team=shop")
    for kind, has_annotation in ("NodePort", True), ("ClusterIP", False):
        found = db.objects("services")["db"]
        assert (found["spec"]["type"], "balancer" in found["metadata"]["annotations"]) == (kind, has_annotation)
        db.patch(serviceTemplate=None)
        db.settle()
    assert db.processes() == before
    (working,) = db.pods("proxy")
    db.patch(proxy={"config": {"unixsocket": "/absent/socket"}})
    db.reports("PodFailing", "/absent/socket")
    db.kubectl("delete", "pod", working)
    until("a proxy with the old file", lambda: accepts(db), 120)
    db.patch(proxy={"config": {"unixsocket": None}})
    db.settle()
    uid = db.pods()[db.primary()]["metadata"]["uid"]
    db.kubectl("rollout", "restart", "statefulset/db-shard-0")
    db.settle()
    assert db.pods()[db.primary()]["metadata"]["uid"] != uid
    db.delete()


def chart() -> None:
    def rendered(*values: str) -> str:
        return run("helm", "template", CHART, *(f"--set={value}" for value in values))

    for value in "image.repository=x", "watchNamespace={a,b}", "unknown=1":
        try:
            rendered(value)
            raise AssertionError(f"{value} was accepted")
        except Failed as error:
            assert "schema" in str(error), error
    arguments = rendered("image=x", "openShift=true", "imagePullSecrets[0].name=registry").replace("\\", "")
    assert '{"spec":{"imagePullSecrets":[{"name":"registry"}],"securityContext":{"fsGroup":null}}}' in arguments
    monitoring = rendered("image=x", "monitoring.enabled=true").replace("\\", "")
    assert set(re.findall(r'job="(.*?)"', monitoring)) == set(re.findall(r"targetLabel: job, replacement: (\w+)", monitoring)) == {"rubellite"}
    assert set(re.findall(r"\b(?:by|on) \((\w+)\)", monitoring)) <= set(re.findall(r"targetLabel: (\w+)", monitoring))
    db = fresh("roles")
    for role, verb, answer in ("admin", "create", "yes"), ("view", "list", "yes"), ("view", "create", "no"):
        db.kubectl("create", "rolebinding", f"{role}-{verb}", f"--clusterrole={role}", f"--user={role}")
        assert run("sh", "-c", f"kubectl auth can-i {verb} rubellites -n {db.topology} --as={role} || true").strip() == answer


@exclusive
def lease() -> None:
    """Of two operators one manages a resource, and the other takes over when it stops."""
    db = fresh("lease")

    def managers() -> list[str]:
        def manages(address: str) -> bool:
            with urllib.request.urlopen(f"http://{address}:9121/metrics", timeout=30) as page:
                return f'rubellite_operator_condition{{group="{db.topology}/db",type="Stalled",reason="InvalidSpec"}} 1' in page.read().decode()

        pods = get(f"/api/v1/namespaces/{OPERATOR[1]}/pods")["items"]
        running = [pod for pod in pods if any(it["ready"] for it in pod["status"].get("containerStatuses", []))]
        return [pod["metadata"]["name"] for pod in running if manages(pod["status"]["podIP"])]

    scale_operator(2)
    db.create(topology="standalone", config={"unknown": 1})
    until("a manager", managers)
    for _ in range(3):
        db.observe()
    (first,) = managers()
    kubectl(*OPERATOR, "delete", "pod", first)
    assert len(until("the next manager", managers)) == 1
    scale_operator(1)
    db.delete()


@exclusive
def upgrade() -> None:
    """From the last release: first the chart and the operator, which restarts no pod, and then the image."""
    run("helm", "uninstall", "rubellite", *OPERATOR, "--wait", "--ignore-not-found")
    install_operator(RELEASED_IMAGE, WORK / "released/utils/kubernetes/chart")
    db, issuer = fresh("upgrade"), Issuer()
    db.tls = ssl.create_default_context(cadata=issuer.certificate)
    db.put_secret("tls", issuer.issue(1))
    spec = {**SMALL, "config": {"durability": "replicated", "threads": 1}, "podTemplate": {"metadata": {"labels": {"team": "shop"}}}}
    db.create(topology="sentinel", storage={"size": "1Gi"}, tls={"secretName": "tls"}, **spec)
    db.settle()

    def holders() -> set[str]:
        return set(db.kubectl("get", "leases", "-o", "jsonpath={.items[*].spec.holderIdentity}").split())

    before, old_holders = db.processes(), until("the old operator", holders)
    with db.writing("upgrading the operator"):
        install_operator(IMAGE, CHART, "--reuse-values")
        until("the new operator", lambda: holders() - old_holders)
    assert db.processes() == before
    with db.writing("replacing pods of the old image"):
        db.kubectl("delete", "pod", db.primary())
    before = db.processes()
    with db.writing("upgrading the image"):
        db.patch(image=IMAGE)
    assert not db.processes() & before
    db.delete()
    install_operator()


ALL = [chart, lease, refusals, helm_wait, renewal, new_authority, settings, upgrade]
