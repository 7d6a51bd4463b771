"""SeaweedFS as an S3 store on the cluster's private network."""

import atexit
import functools
import os
import subprocess
import tempfile
import threading

from kube import WORK, one_at_a_time, until

ENDPOINT = "http://10.200.0.1:8333"
ENVIRONMENT = {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test-secret", "AWS_ENDPOINT_URL": ENDPOINT, "AWS_EC2_METADATA_DISABLED": "true"}


@one_at_a_time(threading.Lock())
@functools.cache
def start() -> None:
    command = "weed server -dir=. -ip=10.200.0.1 -master.telemetry=false -master.volumeSizeLimitMB=64 -volume.max=50 -s3 -s3.port.iceberg=0"
    with open(WORK / "weed.log", "w") as log:
        server = subprocess.Popen(command.split(), cwd=tempfile.mkdtemp(dir=WORK), env={**os.environ, **ENVIRONMENT}, stdout=log, stderr=log)
    atexit.register(server.kill)
    create = f"curl -s -o /dev/null -w %{{http_code}} -m 20 -XPUT --aws-sigv4 aws:amz:us-east-1:s3 -u test:test-secret {ENDPOINT}/backups"
    # 409: an attempt that failed while the store was starting has created the bucket.
    until("the bucket", lambda: subprocess.run(create.split(), capture_output=True).stdout in (b"200", b"409"))
