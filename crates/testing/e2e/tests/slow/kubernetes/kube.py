"""kubectl, Helm and waiting, in the cluster that kube-up has started."""

import functools
import http.client
import json
import os
import ssl
import subprocess
import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
Scenario = Callable[[], None]
EXCLUSIVE: set[Scenario] = set()
ROOT = Path(__file__).resolve().parents[6]
IMAGE, NEXT_IMAGE = "localhost/rubellite:1", "localhost/rubellite:2"
RELEASED_IMAGE = "localhost/rubellite:released"
CHART = ROOT / "utils/kubernetes/chart"
OPERATOR = ["-n", "rubellite-system"]

if "KUBE_DIR" not in os.environ or os.environ.get("KUBECONFIG") != f"{os.environ['KUBE_DIR']}/kubeconfig":
    raise SystemExit("These tests run only under utils/kubernetes/kube-up")
WORK = Path(os.environ["KUBE_DIR"]) / "tests"
API_TLS = ssl.create_default_context(cafile=WORK.parent / "ca.crt")


class Failed(Exception):
    """A command has failed."""


def exclusive(scenario: Scenario) -> Scenario:
    """Marks a scenario that disturbs nodes or the operator, and so runs alone."""
    EXCLUSIVE.add(scenario)
    return scenario


def one_at_a_time(lock: AbstractContextManager[object]) -> Callable[[Scenario], Scenario]:
    def decorate(function: Scenario) -> Scenario:
        @functools.wraps(function)
        def locked() -> None:
            with lock:
                function()

        return locked

    return decorate


def run(*command: str | Path, stdin: str = "", cwd: Path | None = None) -> str:
    done = subprocess.run(command, input=stdin, cwd=cwd, capture_output=True, text=True, timeout=1200)
    if done.returncode:
        raise Failed(f"{command}\n{done.stdout}{done.stderr}")
    return done.stdout


def kubectl(*words: str, stdin: object = None) -> str:
    return run("kubectl", *words, stdin=json.dumps(stdin))


def until(what: str, check: Callable[[], T], seconds: int = 600) -> T:
    deadline = time.monotonic() + seconds
    while not (result := check()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(1)
    return result


def get(path: str) -> Any:
    """Polling with kubectl would take more CPU time than the cluster."""
    connection = http.client.HTTPSConnection("10.200.0.1", 6443, timeout=60, context=API_TLS)
    connection.request("GET", path, headers={"Authorization": "Bearer " + (WORK.parent / "token").read_text()})
    return json.load(connection.getresponse())


def restricted_namespace(name: str) -> None:
    metadata = {"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}
    kubectl("apply", "-f-", stdin={"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})


def install_operator(image: str = IMAGE, chart: Path = CHART, *flags: str) -> None:
    restricted_namespace(OPERATOR[1])
    run("helm", "upgrade", "--install", "rubellite", chart, *OPERATOR, "--set", f"image={image}", "--wait", "--force-conflicts", *flags)


def scale_operator(replicas: int) -> None:
    kubectl(*OPERATOR, "scale", "deployment/rubellite-operator", f"--replicas={replicas}")
    until("the operator's pods", lambda: len(get(f"/api/v1/namespaces/{OPERATOR[1]}/pods")["items"]) == replicas)
    kubectl(*OPERATOR, "rollout", "status", "deployment/rubellite-operator")


def kill_operator() -> None:
    kubectl(*OPERATOR, "delete", "pods", "--all", "--grace-period=0", "--force")
