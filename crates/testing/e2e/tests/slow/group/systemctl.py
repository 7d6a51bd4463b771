"""Stands in for systemctl: runs the command of a unit in utils/systemd, and waits for its notification as systemd does."""

import os
import select
import signal
import socket
import subprocess
import sys
from pathlib import Path

verb, *_, name = sys.argv[1:]
template, at, instance = name.partition("@")
lines = Path(os.environ["UNITS"], f"{template}{at}.service").read_text().replace("%i", instance).splitlines()
unit = dict(line.split("=", 1) for line in lines if "=" in line)
pid_file = Path(f"/run/{name}.pid")


def start():
    Path("/var/lib", unit.get("StateDirectory", "")).mkdir(parents=True, exist_ok=True)
    log = Path(os.environ["MACHINES"], socket.gethostname(), "server.log").open("ab")
    notifications = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    notifications.bind(f"\0{name}")
    environment = os.environ | {"NOTIFY_SOCKET": f"@{name}"}
    server = subprocess.Popen(unit["ExecStart"].split(), env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    pid_file.write_text(str(server.pid))
    ended = os.pidfd_open(server.pid)
    while ended not in select.select([notifications, ended], [], [])[0]:
        if b"READY=1" in notifications.recv(4096):
            return
    sys.exit(f"{name} has failed to start")


def stop():
    if not pid_file.exists():
        return
    server = os.pidfd_open(int(pid_file.read_text()))
    signal.pidfd_send_signal(server, signal.SIGTERM)
    select.select([server], [], [])
    pid_file.unlink()


for step in {"enable": [start], "start": [start], "disable": [stop], "stop": [stop], "restart": [stop, start]}[verb]:
    step()
