"""Tests of the steps of pgo.py, with scripts in place of the compiler and the other tools."""

import contextlib
import io
import os
import pathlib
import tempfile
import unittest
from unittest import mock

import pgo
from scenarios import SCENARIOS


class Steps(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root = pathlib.Path(directory.name)
        self.tool("bin/rustc", f'[ "$1" = -vV ] && echo "LLVM version: 22.1.2" || echo {self.root}/rust/lib')
        self.tool("bin/llvm-profdata", 'echo "Debian LLVM version 14.0.6"')
        self.tool("bin/cargo", self.note("cargo $4 ${RUBELLITE_PGO:-use}$RUSTC_WRAPPER"))
        self.tool("utils/pgo/rustc", f"echo {self.root}/utils/pgo/x86_64-linux-1.95.0-7.profdata")
        self.tool("bin/dpkg-deb", "")
        self.tool("bin/strip", "")
        self.tool("utils/debian/build", self.note("debian $*"))
        self.tool("utils/container/build", self.note("container $*"))

    def tool(self, name: str, script: str) -> None:
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def note(self, text: str) -> str:
        return f'echo "{text}" >>{self.root}/steps'

    def profdata(self, name: str) -> None:
        self.tool(name, f'[ "$2" = --version ] && echo "  LLVM version 22.1.0" || {{ {self.note(name)}; echo new >"$4"; }}')

    def run_main(self, *arguments: str) -> tuple[list[str], str]:
        """The steps that ran, and the error."""
        steps, error = self.root / "steps", ""
        steps.write_text("")
        with (
            mock.patch.dict(os.environ, {"PATH": f"{self.root}/bin:{self.root}/conda", "RUSTC_WRAPPER": "sccache"}, clear=True),
            mock.patch.multiple(pgo, ROOT=self.root, train=mock.DEFAULT),
            mock.patch("sys.argv", ["pgo.py", *arguments]),
            contextlib.redirect_stdout(io.StringIO()),
        ):
            try:
                pgo.main()
            except SystemExit as end:
                error = str(end)
        return steps.read_text().replace(f"{self.root}/", "").splitlines(), error

    def test_the_new_profile_replaces_those_of_its_target(self) -> None:
        self.profdata("rust/bin/llvm-profdata")
        for name in "x86_64-linux-1.94.1-5", "aarch64-linux-1.94.1-6":
            (self.root / f"utils/pgo/{name}.profdata").write_text("old")
        self.assertEqual(self.run_main(), (["cargo release generate", "rust/bin/llvm-profdata"], ""))
        stored = {path.stem: path.read_text() for path in self.root.glob("utils/pgo/*.profdata")}
        self.assertEqual(stored, {"x86_64-linux-1.95.0-7": "new\n", "aarch64-linux-1.94.1-6": "old"})

    def test_the_check_fails_unless_the_profile_is_used_and_helps(self) -> None:
        def error(first_row: int, other_rows: int, with_profile: str = "ours") -> str:
            def count(binary: pathlib.Path, row: str, _: None) -> int:
                return 100 if binary.name == "plain" else first_row if row == pgo.CHECKED[0] else other_rows

            with mock.patch.multiple(pgo, count=count, has_profile=lambda binary: binary.name in with_profile):
                return self.run_main("--check", "ours", "plain")[1]

        self.tool("bin/valgrind", "")
        self.assertEqual(error(104, 85), "")
        self.assertIn("must save", error(97, 97))
        self.assertIn("must save", error(106, 85))
        self.assertIn("ours was built without a profile", error(85, 85, with_profile=""))
        self.assertIn("plain was built with a profile", error(85, 85, with_profile="ours plain"))
        self.assertLessEqual(set(pgo.CHECKED), set(SCENARIOS))

    def test_both_packages_get_the_optimised_binary(self) -> None:
        self.profdata("rust/bin/llvm-profdata")
        built = ["cargo release generate", "rust/bin/llvm-profdata", "cargo dist use"]
        packaged = [f"{kind} target/dist/rubellite new/out" for kind in ("debian", "container")]
        self.assertEqual(self.run_main("--package", f"{self.root}/new/out"), (built + packaged, ""))
        self.assertTrue((self.root / "new/out").is_dir())

    def test_a_profdata_of_another_version_is_not_used(self) -> None:
        steps, error = self.run_main()
        self.assertEqual(steps, [])
        self.assertIn("llvm-profdata of LLVM 22 is missing", error)
        for name in "conda/llvm-profdata", "bin/llvm-profdata-22":
            self.profdata(name)
            self.assertEqual(self.run_main()[0][1], name)

    def test_nothing_is_built_without_the_packaging_tools(self) -> None:
        self.profdata("rust/bin/llvm-profdata")
        (self.root / "bin/dpkg-deb").unlink()
        self.assertEqual(self.run_main("--package", f"{self.root}/out"), ([], "--package needs dpkg-deb"))

    def test_a_failed_package_fails_the_command(self) -> None:
        self.profdata("rust/bin/llvm-profdata")
        self.tool("utils/debian/build", "exit 1")
        self.assertIn("utils/debian/build has failed", self.run_main("--package", f"{self.root}/out")[1])
