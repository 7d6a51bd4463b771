"""What the manual says about the image, the chart and the operator, run as it is printed."""

import atexit
import functools
import re
import subprocess
import tempfile
from pathlib import Path

import s3
from kube import IMAGE, ROOT, WORK, exclusive, install_operator, kubectl, run


def image() -> None:
    """Flags as arguments, under any user ID and with a read-only root."""
    security = {"runAsUser": 1000660000, "readOnlyRootFilesystem": True}
    probe = {"exec": {"command": ["/bin/sh", "-c", "redis-cli ping | grep PONG"]}, "periodSeconds": 1, "timeoutSeconds": 10}
    container = {"name": "redis", "image": IMAGE, "args": ["--appendonly", "yes"], "securityContext": security, "readinessProbe": probe}
    spec = {"containers": [{**container, "volumeMounts": [{"name": "data", "mountPath": "/data"}]}], "volumes": [{"name": "data"}]}
    kubectl("create", "-f-", stdin={"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "plain"}, "spec": spec})
    kubectl("wait", "pod/plain", "--for=condition=Ready", "--timeout=5m")
    script = "ls -d /data/appendonlydir /tmp /etc/ssl/certs/ca-certificates.crt && { redis-cli -h $(hostname -i) PING 2>&1 || true; }"
    assert "--requirepass" in kubectl("exec", "plain", "--", "sh", "-c", script)
    kubectl("delete", "pod", "plain")


def blocks(heading: str) -> list[tuple[str, str]]:
    """The commands of one part of the guide, each with the output that it shows."""
    part = (ROOT / "docs/guide/kubernetes.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    found = re.findall(r"\n```sh\n(.*?)```(?:\n\n```text\n(.*?)```)?", part.replace("registry.example.com", "10.200.0.1:5000"), re.S)
    assert found
    return found


@functools.cache
def push_image() -> str:
    """The image gets the programs under test instead of a new build, and goes to the cluster's own registry. Returns its name."""
    with open(WORK / "registry.log", "w") as log:
        atexit.register(subprocess.Popen(["kube-up", "registry"], stdout=log, stderr=log).kill)
    ((script, _),) = blocks("Build the image")
    operator = f"--operator {WORK}/operator" if (WORK / "operator").exists() else ""
    script = script.replace("target/image", f"{WORK}/guide").replace("container/build", f"container/build {WORK}/server {operator}")
    return run("env", f"SSL_CERT_FILE={WORK.parent}/ca.crt", "bash", "-exc", script + "echo $IMAGE", cwd=ROOT).split()[-1]


def follow(heading: str) -> None:
    """In the output that the guide shows, `...` stands for any text, and spacing is ignored."""
    s3.start()
    directory, steps = Path(tempfile.mkdtemp(dir=WORK)), blocks(heading)
    (directory / "utils").symlink_to(ROOT / "utils")
    script = "".join(f"exec >output-{number}\n{commands}" for number, (commands, _) in enumerate(steps))
    variables = [f"{name}={value}" for name, value in {**s3.ENVIRONMENT, "IMAGE": push_image()}.items()]
    run("env", *variables, "bash", "-e", "-o", "pipefail", "-xc", "exec 3>&2; BASH_XTRACEFD=3\n" + script, cwd=directory)
    for number, (commands, shown) in enumerate(steps):
        output = (directory / f"output-{number}").read_text()
        pattern = ".*".join(re.escape("".join(piece.split())) for piece in shown.split("..."))
        assert not shown or re.fullmatch(pattern, "".join(output.split())), f"{commands}printed:\n{output}"


def chart_guide() -> None:
    follow("The chart")


@exclusive
def guide() -> None:
    follow("The operator")
    install_operator()


def examples() -> None:
    directory = ROOT / "utils/kubernetes/examples"
    kubectl("create", "--dry-run=server", "-f", str(directory))
    kubectl("create", "-f", str(directory / "single.yaml"))
    wait = ["wait", "rubellite/single", "--for=condition=Progressing=false", "--timeout=5m"]
    cli = ["exec", "single-shard-0-0", "--", "sh", "-c", "REDISCLI_AUTH=$(cat /etc/rubellite/password) redis-cli -h single --user system $0"]
    kubectl(*wait)
    kubectl(*cli, "SET a 1")
    kubectl("patch", "rubellite/single", "--type=merge", "-p", '{"spec": {"config": {"databases": 32}}}')
    kubectl(*wait)
    assert (kubectl(*cli, "GET a") + kubectl(*cli, "CONFIG GET databases")).split() == ["1", "databases", "32"]
    kubectl("delete", "rubellite/single", "pvc/data-single-shard-0-0")


ALL = [chart_guide, image, guide, examples]
