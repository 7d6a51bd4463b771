"""One Helm release of the group's chart under test."""

import contextlib
import json
import re
import secrets
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, TypeVar

from deployment import Deployment
from kube import IMAGE, ROOT, Failed, get, kubectl, restricted_namespace, run, until
from load import Connection, Refused

CHART = ROOT / "utils/kubernetes/group-chart"


def image(name: str) -> dict[str, str]:
    repository, tag = name.split(":")
    return {"repository": repository, "tag": tag}


MISSING_IMAGE = image(f"{IMAGE}-typo") | {"pullPolicy": "Never"}


@contextlib.contextmanager
def refused(reason: str) -> Iterator[None]:
    try:
        yield
    except (Failed, Refused) as error:
        assert reason in str(error), error
    else:
        raise AssertionError(f"expected a refusal with: {reason}")


class Release(Deployment):
    def __init__(self, namespace: str, name: str) -> None:
        super().__init__(namespace, threading.Barrier(1), name)
        self.namespace, self.login = namespace, secrets.token_hex(8)
        self.chart: Path = CHART
        # No scenario disturbs node-1, so several can run at once.
        self.values: dict[str, Any] = {
            "fullnameOverride": name,
            "image": image(IMAGE),
            "auth": {"password": self.login},
            "nodeSelector": {"kubernetes.io/hostname": "node-1"},
            "resources": {"requests": {"cpu": "10m"}, "limits": {"memory": "256Mi"}},
        }

    def helm(self, command: str, *words: str, stdin: str = "") -> str:
        return run("helm", "-n", self.namespace, command, self.name, *words, stdin=stdin)

    def submit(self, **values: object) -> str:
        """Returns the notes."""
        return self.helm("upgrade", str(self.chart), "--install", "-f-", stdin=json.dumps(self.values | values))

    def apply(self, **values: object) -> None:
        start = time.monotonic()
        self.values |= values
        self.submit()
        self.settle()
        self.say(f"ready after {time.monotonic() - start:.0f} s")

    def uninstall(self) -> None:
        self.helm("uninstall", "--ignore-not-found")
        until("the pods to end", lambda: not self.pods())

    def objects(self, plural: str) -> dict[str, Any]:
        found = get(f"/api/v1/namespaces/{self.namespace}/{plural}?labelSelector=app.kubernetes.io/instance={self.name}")
        return {item["metadata"]["name"]: item for item in found["items"]}

    def pods(self, part: str = "") -> dict[str, Any]:
        return self.objects("pods")

    def password(self, secret: str = "") -> str:
        return self.login

    def info(self, pod: str) -> dict[str, str]:
        try:
            return dict(line.split(":", 1) for line in self.connect(pod)("INFO", "group").splitlines() if ":" in line)
        except (OSError, KeyError, Refused):
            return {}

    def cli(self, pod: str, *words: str) -> str:
        return self.kubectl("exec", pod, "--", "/etc/rubellite/scripts/cli", *words)

    def primary(self) -> str:
        return until("a primary", lambda: self.info("").get("group_primary", "")).split(".")[0]

    def settle(self) -> None:
        def is_whole() -> bool:
            it = get(f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/{self.name}")
            wanted = {"observedGeneration": it["metadata"]["generation"], "updatedReplicas": 3, "readyReplicas": 3}
            is_rolled_out = wanted.items() <= it["status"].items() and len(self.processes()) == 3
            return is_rolled_out and all(self.info(pod).get("group_state") == "member" for pod in ["", *self.pods()])

        until(f"{self.name} to settle", is_whole)

    def maxmemory(self) -> set[int]:
        return {int(self.connect(pod)("CONFIG", "GET", "maxmemory")[1]) for pod in self.pods()}

    def claim_template(self) -> Any:
        return get(f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/{self.name}")["spec"]["volumeClaimTemplates"][0]["spec"]

    @contextlib.contextmanager
    def no_new_pods(self) -> Iterator[None]:
        """A quota keeps deleted pods away."""
        self.kubectl("create", "quota", "full", "--hard=pods=0")
        until("the quota", lambda: self.kubectl("get", "quota/full", "-ojsonpath={.status.hard}"))
        yield
        self.kubectl("delete", "quota/full")
        # Ends the controller's backoff.
        self.kubectl("annotate", f"statefulset/{self.name}", "quota=deleted")

    def repair_as_advised(self, advice: str) -> None:
        """Runs the command that Helm has printed for a group that is down."""
        (command,) = re.findall(r"kubectl -n \S+ delete pods[ a-z0-9-]+", advice)
        run(*command.split())
        self.settle()

    def wait_for_missing_image(self) -> None:
        until("three pods without an image", lambda: json.dumps(self.pods()).count('"reason": "ErrImageNeverPull"') == 3)

    def accepting(self, user: str, password: str) -> int:
        """The number of members that accept a login."""
        count = 0
        for pod in self.pods().values():
            try:
                Connection(pod["status"]["podIP"], user, password, self.tls)
                count += 1
            except Refused as error:
                assert "WRONGPASS" in str(error), error
        return count


R = TypeVar("R", bound=Release)


@contextlib.contextmanager
def release(prefix: str, kind: type[R] = Release) -> Iterator[R]:
    """A release that is not yet installed, in a new namespace."""
    db = kind(f"{prefix}-{secrets.token_hex(2)}", "db")
    restricted_namespace(db.namespace)
    try:
        yield db
    except BaseException:
        for words in "get pods -owide", "logs -l app.kubernetes.io/name=rubellite --prefix --tail=25":
            subprocess.run(["kubectl", "-n", db.namespace, *words.split()])
        raise
    finally:
        kubectl("delete", "namespace", db.namespace, "--wait=false")
