"""What the manual says about the image and the operator, run as it is printed."""

import os
import re
import subprocess

import s3
from kube import IMAGE, ROOT, WORK, install_operator, kubectl, run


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


def guide() -> None:
    s3.start()
    blocks = re.findall(r"\n```sh\n(.*?)```", (ROOT / "docs/guide/kubernetes.md").read_text(), re.S)
    assert len(blocks) >= 9
    # The image gets the programs under test instead of a new build, and goes to the cluster's own registry.
    script = "".join(blocks).replace("registry.example.com", "10.200.0.1:5000").replace("target/image", f"{WORK}/guide")
    script = script.replace("utils/container/build", f"utils/container/build {WORK}/server --operator {WORK}/operator")
    os.environ.update(s3.ENVIRONMENT)
    with open(WORK / "registry.log", "w") as log, subprocess.Popen(["kube-up", "registry"], stdout=log, stderr=log) as registry:
        try:
            run("env", f"SSL_CERT_FILE={WORK.parent}/ca.crt", "bash", "-e", "-o", "pipefail", "-xc", script, cwd=ROOT)
        finally:
            registry.kill()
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


ALL = [image, guide, examples]
