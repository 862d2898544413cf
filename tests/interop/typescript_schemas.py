#!/usr/bin/env python3
"""The TypeScript package with zod, valibot and ArkType, and from CommonJS. Needs the npm registry.

It compiles with TypeScript 6, because ts-jest does not accept 7.

    typescript_schemas.py                               everything
    ROWS='field-*' typescript_schemas.py -k conformance some rows of tests/conformance with zod
"""
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from typescript import INSTALL, do, run_with_node
from node import ROOT, Node

HERE = Path(__file__).resolve().parent


class Schemas(unittest.TestCase):
    project: Path

    @classmethod
    def setUpClass(cls) -> None:
        project = cls.project = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        shutil.copytree(HERE / "typescript_schemas", project, dirs_exist_ok=True)
        do(Path(ROOT, "sdk/typescript"), "npm", "pack", "--pack-destination", str(project))
        do(project, *INSTALL, "--ignore-scripts", *map(str, project.glob("*.tgz")))

    def test_libraries(self) -> None:
        do(self.project, "npx", "tsc")
        run_with_node(f"{self.project}/libraries.test.js")

    def test_jest(self) -> None:
        with Node() as node:
            do(self.project / "commonjs", "../node_modules/.bin/jest", TROUPE_URL=node.url)

    def test_require_beside_import(self) -> None:
        do(self.project, "npx", "tsc", "--ignoreConfig", "--strict", "--skipLibCheck", "--types", "node",
           "--module", "node16", "commonjs/main.cts")
        # With the flag, `require` loads the CommonJS copy, as it does in Jest.
        for flags in ([], ["--no-require-module"]):
            self.assertEqual(do(self.project, "node", *flags, "commonjs/main.cjs"), "true true")

    def test_conformance(self) -> None:
        """The application of tests/conformance, in which each release's `t` builds zod schemas."""
        language = self.project / "zod"
        shutil.copytree(f"{ROOT}/tests/conformance/typescript", language)
        shutil.copy(self.project / "language.json", language)
        subprocess.run([sys.executable, f"{ROOT}/tests/conformance/run.py", "--language", str(language),
                        *os.environ.get("ROWS", "").split()], check=True,
                       env={**os.environ, "ZOD_PROJECT": str(self.project)})


if __name__ == "__main__":
    unittest.main(verbosity=2)
