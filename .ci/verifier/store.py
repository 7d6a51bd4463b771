"""Results and logs, stored under a hash of everything that a check depends on."""

import hashlib
import json
import os
import subprocess
from dataclasses import asdict
from pathlib import Path

from .check import Check, Result

# Each line of these becomes the arguments of one check, and affects no other.
SEEDS, VALKEY_UNITS = ".ci/seeds", ".ci/valkey-units"

# The group chart and the Kubernetes scenarios. Like documentation, they are compiled into nothing.
KUBERNETES = ("utils/kubernetes/group-chart/", "crates/testing/e2e/tests/slow/kubernetes/")

# Untracked files count only with these names, so that a stray log does not invalidate every result.
NEW_SOURCES = ("*.rs", "*.profdata", "*.toml", "*.py", "*.sh", "*.js", "*.cjs", "*.md", "crates/*/scenarios/*", "fuzz/seeds/*")


def is_input(path: str, check: Check) -> bool:
    # Markdown in the crates is not documentation: it holds the commands' specs.
    is_page = path.startswith("docs/") or ("/" not in path and path.endswith(".md"))
    if is_page or (path.startswith((SEEDS, VALKEY_UNITS, *KUBERNETES)) and not path.endswith(".rs")):
        return path.startswith(check.pages)
    return not path.startswith(check.ignores)


class Store:
    def __init__(self, root: Path, directory: Path, context: str = "") -> None:
        """`context` stands for the inputs of all checks that are not files of the checkout."""
        self.root, self.directory, self.context = root, directory, context
        self.digests: dict[tuple[str, int, int], str] = {}

    def sources(self) -> dict[str, str]:
        """The digest of each file in the working tree."""
        paths = self.list_files("--cached") + self.list_files("--others", "--exclude-standard", *NEW_SOURCES)
        return {path: self.digest(path) for path in sorted(paths) if os.path.lexists(self.root / path)}

    def list_files(self, *options: str) -> list[str]:
        return subprocess.check_output(["git", "ls-files", "-z", *options], cwd=self.root, text=True).split("\0")[:-1]

    def digest(self, path: str) -> str:
        file = self.root / path
        status = file.lstat()
        version = (path, status.st_ctime_ns, status.st_size)
        if version not in self.digests:
            content = bytes(file.readlink()) if file.is_symlink() else file.read_bytes()
            self.digests[version] = f"{hashlib.sha256(content).hexdigest()} {status.st_mode & 0o100}"
        return self.digests[version]

    def entry(self, check: Check, sources: dict[str, str]) -> Path:
        """The directory for this check's result and log."""
        inputs = [item for item in sources.items() if is_input(item[0], check)]
        key = hashlib.sha256(json.dumps([self.context, check.command, check.environment, inputs]).encode())
        return self.directory / check.name / key.hexdigest()[:12]


def load(entry: Path) -> Result | None:
    try:
        return Result(**json.loads((entry / "result.json").read_text()))
    except (FileNotFoundError, ValueError, TypeError):
        return None


def save(entry: Path, result: Result) -> None:
    (entry / "result.json").write_text(json.dumps(asdict(result)))


def reset(entry: Path) -> None:
    """Prepares an entry for a run. The log of a failure is kept, so that a later pass does not hide a flaky test."""
    entry.mkdir(parents=True, exist_ok=True)
    earlier = load(entry)
    (entry / "result.json").unlink(missing_ok=True)
    if earlier and not earlier.passed and (entry / "log").exists():
        (entry / "log").replace(entry / "failed.log")
