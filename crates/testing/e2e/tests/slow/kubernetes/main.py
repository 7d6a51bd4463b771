"""Runs scenarios in a cluster of kube-up, and lists the failed ones at the end. It can be run again in the same cluster.

First come those that can share the cluster, several at once. Then those that disturb nodes or the operator, and last those that
use a Sentinel group and a cluster side by side.
"""

import argparse
import functools
import os
import subprocess
import threading
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import chart
import chart_dependency
import chart_values
import data
import durable
import manual
import operation
import scenarios
from deployment import Deployment
from kube import (
    EXCLUSIVE,
    IMAGE,
    NEXT_IMAGE,
    OPERATOR,
    RELEASED_IMAGE,
    ROOT,
    WORK,
    Failed,
    Scenario,
    get,
    install_operator,
    kubectl,
    restricted_namespace,
    run,
)


def prepare(db: Deployment) -> None:
    restricted_namespace(db.topology)
    if "spec" not in db.resource():
        db.create(**scenarios.DURABLE)
    db.settle()


def side_by_side(scenario: Callable[[Deployment], None], deployments: list[Deployment]) -> None:
    def passes(db: Deployment) -> bool:
        try:
            prepare(db)
            scenario(db)
            return True
        except Exception:
            db.barrier.abort()
            db.say(traceback.format_exc() + db.kubectl("get", "rubellites,pods", "-owide"))
            return False

    with ThreadPoolExecutor() as pool:
        results = list(pool.map(passes, deployments))
    if not all(results):
        subprocess.run(["kubectl", *OPERATOR, "logs", "deployment/rubellite-operator", "--tail=30"])
        # These show whether the fault is in the test cluster.
        subprocess.run("kubectl get nodes; ip neighbour; tail -n 4 $KUBE_DIR/log/* | cut -c1-300", shell=True)
        raise Failed("see above")


def reset_cluster() -> None:
    """Undoes what a failed scenario may have left."""
    for node in WORK.parent.glob("node-*"):
        run("kube-up", "on" if (node / "off").exists() else "join", node.name)
    kubectl("uncordon", "-l", "kubernetes.io/hostname")
    kubectl("wait", "nodes", "--all", "--for=condition=Ready", "--timeout=5m")
    if (WORK / "operator").exists():
        install_operator()
        kubectl("delete", "rubellites", "--all", "--all-namespaces")
    kubectl("delete", "statefulsets,pods,secrets,pvc", "--all", "--wait=false")
    names = {it["metadata"]["name"] for it in get("/api/v1/namespaces")["items"]} - {"default", OPERATOR[1]}
    if unused := [name for name in names if not name.startswith("kube-")]:
        kubectl("delete", "namespace", *unused, "--ignore-not-found", "--timeout=5m")


def run_all(alone: dict[str, Scenario], paired: dict[str, Callable[[Deployment], None]], topologies: list[str], jobs: int) -> list[str]:
    """Returns the names of those that have failed."""
    failed: list[str] = []

    def passes(name: str, scenario: Scenario) -> bool:
        start, error = time.monotonic(), ""
        print(f"{time.strftime('%X')} started {name}\n", end="", flush=True)
        try:
            scenario()
        except Exception:
            error = traceback.format_exc()
            failed.append(name)
        print(f"{error}{time.strftime('%X')} {'FAILED' if error else 'passed'} {name} in {time.monotonic() - start:.0f} s\n", end="", flush=True)
        return not error

    with ThreadPoolExecutor(jobs) as pool, ThreadPoolExecutor() as idle:
        for name, scenario in alone.items():
            if scenario not in EXCLUSIVE:
                (idle if scenario is chart.chart_slow_load else pool).submit(passes, name, scenario)
    if failed:
        passes("cleanup", reset_cluster)
    for name, scenario in alone.items():
        if scenario in EXCLUSIVE and not passes(name, scenario):
            passes("cleanup", reset_cluster)
    barrier = threading.Barrier(len(topologies))
    deployments = [Deployment(topology, barrier) for topology in topologies]
    for name, function in paired.items():
        if not passes(name, functools.partial(side_by_side, function, deployments)):
            passes("cleanup", reset_cluster)
            barrier.reset()
            deployments = [Deployment(topology, barrier) for topology in topologies]
    return failed


def link(name: str, target: str) -> None:
    (WORK / name).unlink(missing_ok=True)
    (WORK / name).symlink_to(Path(target).absolute())


def load_image(server: Path, operator: Path | None, *tags: str) -> None:
    run(ROOT / "utils/container/build", server, WORK, *([f"--operator={operator}"] if operator else []), *(f"--tag={tag}" for tag in tags))
    run("kube-up", "load", WORK / "image.tar")


def main() -> None:
    alone = {it.__name__: it for it in [*chart.ALL, *chart_dependency.ALL, *chart_values.ALL, *durable.ALL, *manual.ALL, *operation.ALL, *data.ALL]}
    paired = {it.__name__: it for it in scenarios.ALL}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", nargs=2, metavar=("SERVER", "OPERATOR"), help="build and load the image first")
    parser.add_argument("--server", type=Path, help="the same without the operator, which the chart_ scenarios do not need")
    parser.add_argument("--released", metavar="DIRECTORY", help="the last release, built in its target/debug, for upgrade and chart_upgrade")
    parser.add_argument("--topology", choices=["sentinel", "cluster"])
    parser.add_argument("--jobs", type=int, default=3, help="how many scenarios share the cluster, besides chart_slow_load, which only waits")
    parser.add_argument("names", nargs="*", default=[*alone, *paired], help=" ".join([*alone, *paired]))
    options = parser.parse_args()
    if unknown := set(options.names) - {*alone, *paired}:
        parser.error(f"unknown scenarios: {unknown}")
    WORK.mkdir(exist_ok=True)
    os.environ["BUSYBOX"] = f"{os.environ['KUBE_TOOLS']}/bin/busybox"
    if options.released:
        link("released", options.released)
        built = WORK / "released/target/debug"
        load_image(built / "rubellite", None if options.server else built / "rubellite-operator", RELEASED_IMAGE)
    if options.server:
        link("server", options.server)
        load_image(options.server, None, IMAGE, NEXT_IMAGE)
    if options.binaries:
        link("server", options.binaries[0])
        link("operator", options.binaries[1])
        load_image(WORK / "server", WORK / "operator", IMAGE, NEXT_IMAGE)
        run("kube-up", "image", "broken:1", "/bin/false")
        install_operator()
    topologies = [options.topology] if options.topology else ["sentinel", "cluster"]
    alone = {name: alone[name] for name in options.names if name in alone}
    paired = {name: paired[name] for name in options.names if name in paired}
    if failed := run_all(alone, paired, topologies, options.jobs):
        raise SystemExit(f"FAILED: {' '.join(failed)}")


main()
