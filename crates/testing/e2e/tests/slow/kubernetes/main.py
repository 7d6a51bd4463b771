"""Runs scenarios in a cluster of kube-up, for a Sentinel group and a cluster side by side. It can be run again in the same cluster."""

import argparse
import os
import subprocess
import threading
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import chart
import data
import durable
import manual
import operation
import scenarios
from deployment import Deployment
from kube import IMAGE, NEXT_IMAGE, OPERATOR, RELEASED_IMAGE, ROOT, WORK, install_operator, restricted_namespace, run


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
        raise SystemExit(f"FAILED {scenario.__name__}")


def link(name: str, target: str) -> None:
    (WORK / name).unlink(missing_ok=True)
    (WORK / name).symlink_to(Path(target).absolute())


def load_image(server: Path, operator: Path | None, *tags: str) -> None:
    run(ROOT / "utils/container/build", server, WORK, *([f"--operator={operator}"] if operator else []), *(f"--tag={tag}" for tag in tags))
    run("kube-up", "load", WORK / "image.tar")


def main() -> None:
    alone = {it.__name__: it for it in [*chart.ALL, *manual.ALL, *operation.ALL, *data.ALL, *durable.ALL]}
    paired = {it.__name__: it for it in scenarios.ALL}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", nargs=2, metavar=("SERVER", "OPERATOR"), help="build and load the image first")
    parser.add_argument("--server", type=Path, help="the same without the operator, which the chart_ scenarios do not need")
    parser.add_argument("--released", metavar="DIRECTORY", help="the last release, built in its target/debug, for the scenario upgrade")
    parser.add_argument("--topology", choices=["sentinel", "cluster"])
    parser.add_argument("names", nargs="*", default=[*alone, *paired], help=" ".join([*alone, *paired]))
    options = parser.parse_args()
    if unknown := set(options.names) - {*alone, *paired}:
        parser.error(f"unknown scenarios: {unknown}")
    WORK.mkdir(exist_ok=True)
    os.environ["BUSYBOX"] = f"{os.environ['KUBE_TOOLS']}/bin/busybox"
    if options.released:
        link("released", options.released)
        load_image(WORK / "released/target/debug/rubellite", WORK / "released/target/debug/rubellite-operator", RELEASED_IMAGE)
    if options.server:
        load_image(options.server, None, IMAGE, NEXT_IMAGE)
    if options.binaries:
        link("server", options.binaries[0])
        link("operator", options.binaries[1])
        load_image(WORK / "server", WORK / "operator", IMAGE, NEXT_IMAGE)
        run("kube-up", "image", "broken:1", "/bin/false")
        install_operator()
    topologies = [options.topology] if options.topology else ["sentinel", "cluster"]
    barrier = threading.Barrier(len(topologies))
    deployments = [Deployment(topology, barrier) for topology in topologies]
    for name in options.names:
        start = time.monotonic()
        if name in alone:
            alone[name]()
        else:
            side_by_side(paired[name], deployments)
        print(f"passed {name} in {time.monotonic() - start:.0f} s", flush=True)


main()
