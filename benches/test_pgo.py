"""Tests of the steps of pgo.py, with scripts in place of the compiler and the other tools."""

import contextlib
import io
import os
import pathlib
import tempfile
import unittest
from unittest import mock

import pgo


class Steps(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root = pathlib.Path(directory.name)
        self.tool("bin/rustc", f'[ "$1" = -vV ] && echo "LLVM version: 22.1.2" || echo {self.root}/rust/lib')
        self.tool("bin/llvm-profdata", 'echo "Debian LLVM version 14.0.6"')
        self.tool("bin/cargo", self.note("cargo $CARGO_ENCODED_RUSTFLAGS"))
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
        self.tool(name, f'[ "$2" = --version ] && echo "  LLVM version 22.1.0" || {self.note(name)}')

    def run_main(self, *arguments: str) -> tuple[list[str], str]:
        """The steps that ran, and the error."""
        steps, error = self.root / "steps", ""
        steps.write_text("")
        with (
            mock.patch.dict(os.environ, {"PATH": f"{self.root}/bin:{self.root}/conda"}, clear=True),
            mock.patch.multiple(pgo, ROOT=self.root, train=mock.DEFAULT),
            mock.patch("sys.argv", ["pgo.py", *arguments]),
            contextlib.redirect_stdout(io.StringIO()),
        ):
            try:
                pgo.main()
            except SystemExit as end:
                error = str(end)
        return steps.read_text().replace(f"{self.root}/", "").splitlines(), error

    def test_both_packages_get_the_optimised_binary(self) -> None:
        self.profdata("rust/bin/llvm-profdata")
        built = ["cargo -Cprofile-generate=target/pgo/unused", "rust/bin/llvm-profdata", "cargo -Cprofile-use=target/pgo/rubellite.profdata"]
        self.assertEqual(self.run_main(), (built, ""))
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
