"""Scenarios for clusters with `durable: true`. Each makes its own deployment."""

import datetime
import secrets
from typing import Any

import s3
from data import STORED, lose, namespace
from deployment import Deployment
from kube import Failed, until
from load import Refused

CLUSTER: dict[str, Any] = {**STORED, "topology": "cluster", "replicas": 2}


def values(db: Deployment, directive: str) -> set[str]:
    return {db.ask(pod, "CONFIG", "GET", directive)[1] for pod in db.pods()}


def check_durable(db: Deployment) -> None:
    wanted = {"cluster": db.name, "shared-config": "no", "durability": "replicated", "durability-min-copies": "2", "appendfsync": "always"}
    for directive, value in wanted.items():
        assert values(db, directive) == {value}, directive
    db.check_members()


def accepts(db: Deployment, pod: str, password: str) -> bool:
    try:
        return bool(db.connect(pod, password=password))
    except Refused as error:
        assert "WRONGPASS" in str(error)
        return False


def durable_cluster() -> None:
    """No acknowledged write is lost in a failover, a lost volume, scaling, a rotation or a restore."""
    s3.start()
    with namespace("durable") as db:
        archive = {"url": f"s3://backups/{secrets.token_hex(4)}", "credentialsSecret": "s3"}
        db.put_secret("s3", s3.ENVIRONMENT)
        db.put_secret("own", {"password": "old"})
        db.create_exactly(**CLUSTER, durable=True, passwordSecret="own", archive=archive)
        db.settle()
        check_durable(db)
        try:
            db.patch(replicas=1)
            raise AssertionError("one replica was accepted")
        except Failed as error:
            assert "durable needs" in str(error)
        with db.writing("deleting a primary"):
            db.kubectl("delete", "pod", db.primary())
        with db.writing("losing a primary's volume", may_fail=True):
            lose(db, db.primary())
        for shards in 4, 3:
            with db.writing(f"scaling to {shards} shards"):
                db.patch(shards=shards)
            check_durable(db)
        db.put_secret("own", {"password": "new"})
        until("the new password", lambda: db.password() == "new")
        until("the revocation", lambda: not any(accepts(db, pod, "old") for pod in db.pods()))
        with db.writing("deleting all pods", may_fail=True):
            db.kubectl("delete", "pods", "-l", "rubellite.io/instance=db")
        assert all(accepts(db, pod, "new") and not accepts(db, pod, "old") for pod in db.pods())

        moment = datetime.datetime.now(datetime.UTC).isoformat(timespec="milliseconds")
        db.connect()("FLUSHALL")
        for pod in db.resource()["status"]["primaries"]:
            assert db.ask(pod, "ARCHIVE", "FLUSH") == "OK"
        db.delete()
        restored = db.sibling("restored")
        restored.create(**CLUSTER, durable=True, restoreFrom={**archive, "time": moment})
        restored.settle()
        restored.check_keys(db.keys)
        check_durable(restored)


def durable_change() -> None:
    """The field changes without a client error while durability is replicated, and is refused otherwise."""
    with namespace("durable") as db:
        db.create(**CLUSTER)
        db.settle()
        before = db.processes()
        with db.writing("turning durability on"):
            db.patch(durable=True)
            db.reports("InvalidSpec", "with durable: false")
            db.patch(durable=False, config={"durability": "replicated"})
        assert db.processes() == before
        with db.writing("turning durable on"):
            db.patch(durable=True, config={"durability": None})
        check_durable(db)
        with db.writing("turning durable off"):
            db.patch(durable=False)
            db.reports("InvalidSpec", "to turn durable off")
            db.patch(config={"durability": "replicated"})
        assert (values(db, "cluster"), values(db, "durability")) == ({""}, {"replicated"})


def durable_by_default() -> None:
    """Also when the resource is created again on its volumes."""
    with namespace("default") as db:
        db.create_exactly(topology="sentinel")
        db.reports("InvalidSpec", "cache: true")
        for _ in range(2):
            db.delete(volumes=False)
            db.create_exactly(topology="sentinel", **STORED)
            db.settle()
            assert (len(db.pods()), values(db, "durability"), values(db, "appendfsync")) == (3, {"replicated"}, {"always"})


ALL = [durable_cluster, durable_change, durable_by_default]
