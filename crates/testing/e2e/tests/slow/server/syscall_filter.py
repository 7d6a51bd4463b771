"""Runs a program under the system call filter of Debian's redis-server.service, which kills at a forbidden call.

Usage: syscall_filter.py CHANGES PROGRAM [ARGUMENT...]
CHANGES is a list such as "+@chown -vmsplice" of further calls and groups to allow or forbid.
"""

import ctypes
import os
import subprocess
import sys

KILL_PROCESS = 0x80000000
ALLOW = 0x7FFF0000


def calls(name: str) -> set[str]:
    """The system calls of one of systemd's groups, or a single call."""
    if not name.startswith("@"):
        return {name}
    listing = subprocess.check_output(["systemd-analyze", "syscall-filter", name], text=True)
    members = [line.strip() for line in listing.splitlines()[1:]]
    return {call for member in members if member and not member.startswith("#") for call in calls(member)}


def main() -> None:
    allowed = calls("@system-service")
    for change in ["-@privileged", "-@resources", *sys.argv[1].split()]:
        named = calls(change[1:])
        allowed = allowed | named if change.startswith("+") else allowed - named
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(seccomp.seccomp_init(ctypes.c_uint32(KILL_PROCESS)))
    for name in allowed:
        seccomp.seccomp_rule_add(rules, ALLOW, seccomp.seccomp_syscall_resolve_name(name.encode()), 0)
    if seccomp.seccomp_load(rules) != 0:
        sys.exit("cannot load the filter")
    os.execv(sys.argv[2], sys.argv[2:])


if __name__ == "__main__":
    main()
