#!/usr/bin/env python3
"""The TypeScript package as users get it, in empty folders outside of the checkout. Needs the npm registry.

docs/quickstart.md and docs/tutorial.md are typed as printed, with the node on free ports.
"""
import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from shlex import quote

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))
from manual import Command, Page, Reader  # noqa: E402
from node import ROOT, trouped  # noqa: E402
from postgres import Postgres  # noqa: E402
from sdk_typescript import run_file, run_with_node  # noqa: E402
from tutorial import supply_download, type_pages  # noqa: E402

INSTALL = ("npm", "install", "--no-audit", "--no-fund")


def do(folder: Path, *words: str, **settings: str) -> str:
    done = subprocess.run(words, cwd=folder, env={**os.environ, **settings}, text=True, capture_output=True)
    if done.returncode != 0:
        raise AssertionError(f"{' '.join(words)}\n{done.stdout}{done.stderr}")
    return done.stdout.strip()


class Installed(unittest.TestCase):
    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))

    def test_the_tutorial_with_the_tarball(self) -> None:
        reader = self.enterContext(contextlib.closing(Reader(self, str(self.home), ROOT, [])))
        # The home is empty, but npm reaches its registry as it does for the user.
        kept = {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
        kept |= {f"npm_config_{name}": do(self.home, "npm", "config", "get", name) for name in ("userconfig", "cache")}
        kept |= {"npm_config_update_notifier": "false"}
        reader.type("export " + " ".join(quote(f"{name}={value}") for name, value in kept.items()))
        supply_download(reader, "*.tgz", "troupe-{version}-linux-{machine}.npm.tgz")
        type_pages(reader, "TypeScript")
        reader.do(Command(None, "tsc && sed -i 's/Paid: ({ guest }/Paid: ({ geust }/' seats.ts"))
        self.assertIn("Property 'geust' does not exist", "".join(reader.type("tsc --pretty false")[1]))
        reader.finish()

    def test_the_package_from_git(self) -> None:
        (self.home / "package.json").write_text('{"type": "module"}')
        do(self.home, "env", "TROUPE_BUILD_NODE=0", *INSTALL, f"git+{Path(ROOT).as_uri()}")
        self.assertEqual([path.name for path in self.home.glob("node_modules/[!.]*")], ["troupe"])
        do(self.home, *INSTALL, "typescript", "@types/node", "tsx")
        for _, content, name in Page("docs/tutorial.md", language="TypeScript").blocks:
            if name:
                (self.home / name).write_text(content)
        shutil.copy(f"{ROOT}/docs/code/typescript/trial.ts", self.home)
        do(self.home, "npx", "tsc", "--noEmit", "--allowImportingTsExtensions", "--module", "nodenext",
           "--types", "node", "seats.test.ts", "trial.ts")
        do(self.home, "node", "trial.ts", TROUPED=os.path.abspath(trouped()))
        run_file(f"{self.home}/seats.test.ts")
        # As CommonJS under tsx, the functions of `unique` lead to the package's own variables.
        (self.home / "package.json").write_text('{"type": "commonjs"}')
        (self.home / "names.ts").write_text("""import { unique } from "troupe";
            import { startNode } from "troupe/testing";
            void startNode([unique("name")]).then((node) => node.stop());""")
        said = do(self.home, "sh", "-c", "npx tsx names.ts 2>&1", TROUPED=os.path.abspath(trouped()))
        self.assertNotIn("change and read the variable", said)

    def test_the_shop_in_a_clean_clone(self) -> None:
        do(self.home, "git", "clone", ROOT, ".")
        do(self.home, "make", "sdk-typescript")
        shop = self.home / "docs/shop/typescript"
        do(shop, *INSTALL, "--ignore-scripts")
        self.assertIn("pass 5", do(shop, "npm", "test"))
        self.assertEqual(do(self.home, "git", "status", "--short"), "")


class WithRealTools(unittest.TestCase):
    """The package with the libraries that `make typescript` does not install: other drivers, tracing and Restate."""
    project: Path

    @classmethod
    def setUpClass(cls) -> None:
        project = cls.project = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        for source, name in (*((f"sdk/typescript/{name}", name) for name in ("src", "examples", "test")),
                             ("docs/shop/typescript", "shop"), ("docs/shop/restate", "restate"),
                             ("docs/recipes/typescript", "recipes")):
            (project / name).mkdir()
            for path in Path(ROOT, source).glob("*.ts"):
                shutil.copy(path, project / name)
        shutil.copytree(f"{ROOT}/tests/interop/typescript", project, dirs_exist_ok=True)
        do(Path(ROOT, "sdk/typescript"), "npm", "pack", "--pack-destination", str(project))
        do(project, *INSTALL, "--ignore-scripts", *map(str, project.glob("*.tgz")))
        do(project, "node_modules/.bin/tsc")

    def test_format(self) -> None:
        do(self.project, "npx", "prettier", "--print-width", "120", "--check", "*/*.ts")

    def test_opentelemetry(self) -> None:
        run_with_node(f"{self.project}/test/tracing.test.js")

    def test_node_sqlite(self) -> None:
        run_with_node(f"{self.project}/test/projection.test.js")

    def test_pg(self) -> None:
        with Postgres(durable=False) as server:
            for name in ("projection", "lost", "postgres"):
                run_with_node(f"{self.project}/test/{name}.test.js", DRIVER="pg", PGHOST=server.folder,
                              PGUSER="postgres", PGDATABASE="postgres", PGPORT="5432")


if __name__ == "__main__":
    unittest.main(verbosity=2)
