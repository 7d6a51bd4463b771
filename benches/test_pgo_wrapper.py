"""Tests of utils/pgo/rustc, with the real Cargo on a workspace of two small crates. The compiler never sees the profile."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from server import ROOT

FILES = {
    ".cargo/config.toml": '[build]\nrustc-wrapper = "utils/pgo/rustc"',
    "Cargo.toml": """[workspace]
        resolver = "3"
        members = ["crates/*"]
        package.version = "1.0.0"
        [profile.release]
        panic = "abort"
        [profile.dist]
        inherits = "release"
        debug = "line-tables-only"
        [profile.sim]
        inherits = "dist"
        panic = "unwind"
    """,
    "crates/low/Cargo.toml": '[package]\nname = "low"\nedition = "2024"\nversion.workspace = true',
    "crates/low/src/lib.rs": "",
    "crates/top/Cargo.toml": '[package]\nname = "top"\nedition = "2024"\nversion.workspace = true\n[dependencies]\nlow.path = "../low"',
    "crates/top/src/main.rs": '#![allow(unexpected_cfgs)] fn main() { print!("{}", cfg!(pgo)) }',
    "compiler": """#!/bin/sh
        [ "$1" != -vV ] || exec sh -c 'rustc -vV && printf "$VENDOR"'
        case "$*" in *--emit=*) echo "$*" >>"$CALLS" ;; esac
        for word; do
          shift
          case $word in -Cprofile-*) ;; *) set -- "$@" "$word" ;; esac
        done
        exec rustc "$@"
    """,
}


class Wrapper(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory(prefix="a checkout ")
        self.addCleanup(directory.cleanup)
        self.root = pathlib.Path(directory.name)
        for name, text in {**FILES, "utils/pgo/rustc": (ROOT / "utils/pgo/rustc").read_text()}.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)
            (self.root / name).chmod(0o755)
        kept = {name: value for name, value in os.environ.items() if name in ("HOME", "CARGO_HOME") or name.startswith("RUSTUP_")}
        path = f"{os.environ['PATH']}:{os.environ.get('CARGO_HOME', pathlib.Path.home() / '.cargo')}/bin"
        self.environment = kept | {"PATH": path, "RUSTC": f"{self.root}/compiler", "CALLS": f"{self.root}/calls", "CARGO_CACHE_RUSTC_INFO": "0"}
        self.profile = pathlib.Path(subprocess.check_output([self.root / "utils/pgo/rustc", "--path"], env=self.environment, text=True).strip())

    def build(self, profile: str = "release", **variables: str) -> tuple[int, int, bool]:
        """How many crates were compiled, how many of them with the profile, and what the program says."""
        (self.root / "calls").write_text("")
        command = ["cargo", "run", "--offline", "--quiet", "--profile", profile]
        self.result = subprocess.run(command, cwd=self.root, env=self.environment | variables, capture_output=True, text=True, check=False)
        self.assertEqual(self.result.returncode, 0, self.result.stderr)
        self.calls = (self.root / "calls").read_text()
        return len(self.calls.splitlines()), self.calls.count(f"-Cprofile-use={self.profile} "), self.result.stdout == "true"

    def test_every_change_of_the_profile_or_the_switch_rebuilds_once(self) -> None:
        self.assertEqual([self.build(), self.build()], [(2, 0, False), (0, 0, False)])
        for text in "first", "second":
            self.profile.write_text(text)
            self.assertEqual([self.build(), self.build()], [(2, 2, True), (0, 0, True)])
        self.assertEqual([self.build(RUBELLITE_PGO="off") for _ in range(2)], [(2, 0, False), (0, 0, False)])
        self.assertEqual(self.build(), (2, 2, True))
        self.profile.unlink()
        self.assertEqual(self.build(), (2, 0, False))

    def test_other_builds_are_left_alone(self) -> None:
        self.assertEqual([self.build("dev"), self.build("sim")], [(2, 0, False)] * 2)
        self.profile.write_text("profile")
        self.assertEqual([self.build("dev"), self.build("sim", RUBELLITE_PGO="off")], [(0, 0, False)] * 2)
        self.assertEqual(self.build(VENDOR="vendor: a distribution"), (2, 0, False))

    def test_coverage_is_built_without_the_profile(self) -> None:
        self.profile.write_text("profile")
        self.assertEqual(self.build(RUSTFLAGS="-C instrument-coverage"), (2, 0, False))

    def test_a_call_that_only_prints_succeeds(self) -> None:
        command = ["cargo", "rustc", "--offline", "--quiet", "--release", "-p", "low", "--", "--print", "cfg"]
        result = subprocess.run(command, cwd=self.root, env=self.environment, capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, 0, result.stderr)

    def test_a_checkout_that_converts_line_ends_builds(self) -> None:
        shutil.copy(ROOT / ".gitattributes", self.root)
        git = ["git", "-c", "core.autocrlf=true", "-c", "core.safecrlf=false"]
        for arguments in ["init", "--quiet"], ["add", "utils"]:
            subprocess.run(git + arguments, cwd=self.root, env=self.environment, check=True)
        (self.root / "utils/pgo/rustc").unlink()
        subprocess.run([*git, "checkout-index", "--all"], cwd=self.root, env=self.environment, check=True)
        self.assertEqual(self.build("dev"), (2, 0, False))

    def test_the_training_and_all_builds_that_use_it_have_the_same_symbols(self) -> None:
        def identities(profile: str, **variables: str) -> list[str]:
            self.build(profile, **variables)
            return re.findall(r"metadata=(\S+)", self.calls)

        trained = identities("release", RUBELLITE_PGO="generate")
        self.assertEqual((len(set(trained)), self.calls.count("-Cprofile-generate=")), (2, 2))
        self.profile.write_text("profile")
        (self.root / "Cargo.toml").write_text(FILES["Cargo.toml"].replace("1.0.0", "1.1.0"))
        self.assertEqual([identities("release"), identities("dist")], [trained] * 2)

    def test_crates_that_another_wrapper_has_compiled_are_noticed(self) -> None:
        self.profile.write_text("profile")
        self.assertEqual(self.build(), (2, 2, True))
        (self.root / "crates/low/src/lib.rs").write_text("// changed")
        self.assertEqual(self.build(RUSTC_WRAPPER="env"), (2, 0, False))
        (self.root / "crates/top/src/main.rs").write_text(FILES["crates/top/src/main.rs"] + "// changed")
        self.assertEqual(self.build(), (1, 0, False))
        self.assertIn("top is built without its profile", self.result.stderr)
        shutil.rmtree(self.root / "target")
        self.assertEqual(self.build(RUSTC_WORKSPACE_WRAPPER="env"), (2, 2, True))
