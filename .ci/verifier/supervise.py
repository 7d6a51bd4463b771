"""Usage: supervise.py COMMAND...

Runs a command until it exits or standard input is closed, and then ends every process that it has left, including daemons. The
scheduler holds the other end of standard input, so this works even if the scheduler is killed.
"""

import contextlib
import ctypes
import os
import select
import signal
import subprocess
import sys
import time
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36
# How long an interrupted command has to remove its files.
GRACE_SECONDS = 10


def reap(command: int) -> int | None:
    """Collects the orphans that have exited, and returns the command's exit code once it has one."""
    while True:
        pid, status = os.waitpid(-1, os.WNOHANG)
        if pid == command:
            return os.waitstatus_to_exitcode(status)
        if pid == 0:
            return None


def children() -> list[int]:
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if b"\nPPid:\t%d\n" % os.getpid() in Path(f"/proc/{pid}/status").read_bytes():
                found.append(int(pid))
    return found


def main() -> int:
    if ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        sys.exit("cannot become the parent of orphaned processes")
    command = subprocess.Popen(sys.argv[1:], stdin=subprocess.DEVNULL, start_new_session=True)
    while (code := reap(command.pid)) is None and not select.select([0], [], [], 0.05)[0]:
        pass
    if code is None:
        os.killpg(command.pid, signal.SIGTERM)
        deadline = time.monotonic() + GRACE_SECONDS
        while reap(command.pid) is None and time.monotonic() < deadline:
            time.sleep(0.05)
    # The children of a killed process become ours.
    while left := children():
        for pid in left:
            os.kill(pid, signal.SIGKILL)
        os.wait()
    return 0 if code == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
