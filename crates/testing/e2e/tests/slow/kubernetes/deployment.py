"""One Rubellite resource under test. Each topology has its own namespace."""

import base64
import contextlib
import json
import ssl
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from kube import get, kubectl, until
from load import Connection, Writer


class Deployment:
    def __init__(self, topology: str, barrier: threading.Barrier, name: str = "db") -> None:
        self.topology, self.barrier, self.name = topology, barrier, name
        self.tls: ssl.SSLContext | None = None
        self.keys: list[str] = []

    def sibling(self, name: str) -> "Deployment":
        return Deployment(self.topology, self.barrier, name)

    def say(self, text: str) -> None:
        print(f"{time.strftime('%X')} {self.topology}/{self.name}: {text}", flush=True)

    def together(self, action: Callable[[], object]) -> None:
        """Runs an action on the nodes or the operator once, when all topologies are ready for it."""
        if self.barrier.wait() == 0:
            action()
        self.barrier.wait()

    def kubectl(self, *words: str, stdin: object = None) -> str:
        return kubectl("-n", self.topology, *words, stdin=stdin)

    def create(self, **spec: Any) -> None:
        """Most scenarios are sized for one replica, and choose their durability in `config`."""
        spec = {"topology": self.topology, **spec}
        size = {} if spec["topology"] == "standalone" else {"replicas": 1}
        self.create_exactly(**({"durable": False, **size} if "storage" in spec else {"cache": True}) | spec)

    def create_exactly(self, **spec: object) -> None:
        resource = {"apiVersion": "rubellite.io/v1alpha1", "kind": "Rubellite", "metadata": {"name": self.name}}
        self.kubectl("create", "-f-", stdin={**resource, "spec": {"topology": self.topology, **spec}})

    def patch(self, **spec: object) -> None:
        self.kubectl("patch", "rubellite", self.name, "--type=merge", "-p", json.dumps({"spec": spec}))

    def delete(self, volumes: bool = True) -> None:
        self.kubectl("delete", "rubellite", self.name, "--ignore-not-found")
        until("the pods to end", lambda: not self.objects("pods"))
        if volumes:
            self.kubectl("delete", "pvc", "-l", f"rubellite.io/instance={self.name}")

    def put_secret(self, name: str, values: dict[str, str]) -> None:
        data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
        self.kubectl("apply", "-f-", stdin={"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data})

    def resource(self) -> Any:
        return get(f"/apis/rubellite.io/v1alpha1/namespaces/{self.topology}/rubellites/{self.name}")

    def objects(self, plural: str) -> dict[str, Any]:
        found = get(f"/api/v1/namespaces/{self.topology}/{plural}?labelSelector=rubellite.io/instance={self.name}")
        return {item["metadata"]["name"]: item for item in found["items"]}

    def pods(self, part: str = "shard") -> dict[str, Any]:
        return {name: pod for name, pod in self.objects("pods").items() if name.startswith(f"{self.name}-{part}")}

    def processes(self) -> set[str]:
        """What a restart of any pod or container changes."""
        pods = [pod["status"] for pod in self.pods("").values() if "deletionTimestamp" not in pod["metadata"]]
        return {container["containerID"] for pod in pods for container in pod.get("containerStatuses", []) if container["started"]}

    def node(self, pod: str) -> str:
        return str(self.objects("pods")[pod]["spec"]["nodeName"])

    def events(self, reason: str) -> list[Any]:
        selector = f"involvedObject.uid={self.resource()['metadata']['uid']},reason={reason}"
        return list(get(f"/api/v1/namespaces/{self.topology}/events?fieldSelector={selector}")["items"])

    def condition(self, kind: str) -> dict[str, str]:
        assert not self.barrier.broken, "the other topology has failed"
        resource = self.resource()
        current = [it for it in resource.get("status", {}).get("conditions", []) if it["observedGeneration"] == resource["metadata"]["generation"]]
        return next((it for it in current if it["type"] == kind), {"reason": "", "message": ""})

    def observe(self) -> None:
        """Returns after a whole pass of the operator, which alone restores the status."""
        self.kubectl("patch", "rubellite", self.name, "--subresource=status", "--type=merge", "-p", '{"status": {"servers": ""}}')
        until("a pass of the operator", lambda: self.resource()["status"]["servers"])

    def settle(self) -> None:
        until("a status", lambda: self.condition("Ready")["reason"])
        self.observe()
        wanted = {"Progressing": "UpToDate", "Ready": "Serving", "Degraded": "NoProblem"}
        until(f"{self.name} to settle", lambda: all(self.condition(kind)["reason"] == reason for kind, reason in wanted.items()))

    def reports(self, reason: str, text: str) -> None:
        until(f"{reason}: {text}", lambda: (it := self.condition("Degraded"))["reason"] == reason and text in it["message"])
        assert any(event["type"] == "Warning" and text in event["message"] for event in self.events(reason))

    def password(self, secret: str = "connection") -> str:
        return base64.b64decode(self.objects("secrets")[f"{self.name}-{secret}"]["data"]["password"]).decode()

    def connect(self, pod: str = "", user: str = "default", password: str = "") -> Connection:
        host = self.objects("pods")[pod]["status"]["podIP"] if pod else f"{self.name}.{self.topology}.svc.cluster.local"
        return Connection(host, user, password or self.password(), self.tls)

    def ask(self, pod: str, *words: object) -> Any:
        return self.connect(pod, "system", self.password("system"))(*words)

    def primary(self) -> str:
        return str(self.resource()["status"]["primaries"][0])

    def check_keys(self, keys: list[str]) -> None:
        assert keys
        client = self.connect()
        for batch in (keys[at : at + 200] for at in range(0, len(keys), 200)):
            lost = set(batch) - set(client("MGET", *batch))
            assert not lost, f"acknowledged writes were lost: {lost}"

    def check_members(self) -> None:
        servers = self.pods()
        for pod in self.pods("sentinel"):
            assert [len(self.ask(pod, "SENTINEL", what, self.name)) for what in ("REPLICAS", "SENTINELS")] == [len(servers) - 1, 2]
        for pod in servers if self.topology == "cluster" else []:
            assert len(self.ask(pod, "CLUSTER", "NODES").splitlines()) == len(servers)

    @contextlib.contextmanager
    def writing(self, what: str, may_fail: bool = False) -> Iterator[Callable[[], None]]:
        """Writes through the Service until the deployment has settled again. Yields a function that waits for writes to succeed."""
        writer = Writer(self.connect)

        def flows() -> None:
            def is_clean() -> bool:
                errors, goal = len(writer.errors), len(writer.acknowledged) + 15
                until("writes", lambda: len(writer.acknowledged) >= goal)
                return len(writer.errors) == errors

            until("writes without errors", is_clean)

        writer.start()
        try:
            flows()
            writer.errors.clear()
            writer.longest_pause = 0
            yield flows
            self.settle()
            flows()
        finally:
            writer.stopped.set()
            writer.join()
        self.say(
            f"{what}: {len(writer.acknowledged)} writes, {len(writer.errors)} errors, {writer.reconnects} reconnects, pause {writer.longest_pause:.2f} s"
        )
        for error in writer.errors[:3]:
            self.say(f"  {error}")
        self.keys += writer.acknowledged
        self.check_keys(self.keys)
        assert may_fail or not writer.errors, writer.errors
