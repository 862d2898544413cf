#!/usr/bin/env python3
"""Runs the SDK tests of earlier releases against today's packages and node (README.md).

    check.py [PREFIX] [--all] [COMMIT...]
"""
import concurrent.futures
import functools
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
sys.path.insert(0, str(ROOT / "tests/integration"))
from node import Node, troupe, trouped  # noqa: E402
from safe import SafeNode  # noqa: E402

# The newest first. The tests of a release that had the checks of strict mode expect them.
STRICT = {"199b906e": "1", "5a8c2d25": "1", "6412d1f6": ""}
PRIVATE_IMPORT = re.compile(r'import (\{[^}]*\}|\* as \w+) from ("\.\./node_modules/troupe/dist/\w+\.js");')


@functools.cache
def known():
    return {line for line in (HERE / "known.txt").read_text().splitlines() if line and not line.startswith("#")}


def run(words, folder, **settings):
    env = {**os.environ, "TROUPE": os.path.abspath(troupe()), "TROUPED": os.path.abspath(trouped()), **settings}
    done = subprocess.run(words, cwd=folder, env=env, text=True, capture_output=True, timeout=600)
    return done.stdout + done.stderr


def run_python(path, settings):
    paths = [path.parent, ROOT / "sdk/python", ROOT / "tests/integration"]
    said = run(["/usr/bin/python3", HERE / "tolerant.py", path.stem], path.parent, **settings,
               PYTHONPATH=os.pathsep.join(map(str, paths)))
    return re.findall(r"^(ok|not ok) - (.*)", said, re.M), said


def compile_typescript(folder):
    """The private modules of the package are loaded at run time, so that a missing one fails only its own tests."""
    os.symlink(ROOT / "build/typescript/node_modules", folder / "node_modules")
    shutil.copytree(ROOT / "docs/shop/typescript", folder / "shop")
    shutil.copy(HERE / "tolerant.js", folder / "test")
    (folder / "package.json").write_text('{"type": "module"}')
    said = run(["tsc", "--strict", "--target", "es2022", "--lib", "es2022", "--module", "node16", "--skipLibCheck",
                "--typeRoots", "none", ROOT / "sdk/typescript/debian/node.d.ts",
                *(path.relative_to(folder) for path in folder.glob("[est]*/*.ts"))], folder)
    for path in folder.glob("test/*.test.js"):
        text = PRIVATE_IMPORT.sub(lambda found: "const %s = await import(%s).catch(() => ({}));" % (
            found[1].removeprefix("* as ").replace(" as ", ": "), found[2]), path.read_text())
        path.write_text(re.sub('"node:(assert/strict|test)"', '"./tolerant.js"', text))
    return [("not ok", "compiles: " + name) for name in sorted(set(re.findall(r"^(\S+)\(\d+,", said, re.M)))], said


def run_typescript(path, settings):
    with tempfile.TemporaryDirectory(prefix="troupe-test-") as folder, Node(args=[
            "--shards", "4", "--roles", "write,view,effects", "--effects-allow", "127.0.0.1:*",
            "--rpc", f"ipc://{folder}/node"]) as node:
        settings = {**settings, "TROUPE_URL": node.url, "NODE_SOCKET": f"{folder}/node",
                    "NODE_HTTP": "http://%s:%d" % node.http,
                    "HEADER_CASES": str(ROOT / "tests/fixtures/effect_headers.json")}
        words = ["node", "--test-reporter=tap", path.with_suffix(".js")]
        if path.name == "safe.test.ts":
            with SafeNode(args=["--shards", "4"]) as safe:
                said = run(words, folder, **{**settings, **safe.environment(safe.token("admin", "admin"))},
                           PLAIN_URL=node.url, NODE_DATA=safe.data)
        else:
            said = run(words, folder, **settings)
    return re.findall(r"^(ok|not ok) \d+ - (.*)", said, re.M), said


def has_all_lines(twin, path):
    lines = iter(twin.read_text().splitlines() if twin.exists() else [])
    return all(line in lines for line in path.read_text().splitlines())


def jobs_of(commit, folder, later, everything):
    """Leaves out the files that today's tests, or those of a later release, have unchanged or only extended."""
    with tarfile.open(HERE / f"{commit}.tar.gz") as archive:
        archive.extractall(folder)
    for name in "tests", "docs", "proto", "build":
        os.symlink(ROOT / name, folder / name)
    paths = [*folder.glob("sdk/python/tests/test_*.py"), *folder.glob("sdk/typescript/test/*.test.ts")]
    paths = [path for path in sorted(paths) if path.name != "cluster.test.ts" and (everything or not any(
        has_all_lines(other / path.relative_to(folder), path) for other in later))]
    if any(path.suffix == ".ts" for path in paths):
        compiled = compile_typescript(folder / "sdk/typescript")
        yield "typescript", lambda: ([("ok", "the compiler has run"), *compiled[0]], compiled[1])
    for path in paths:
        skipped = [line.partition(": ")[2] for line in known() if line.startswith(path.name + ": ") and not everything]
        yield path.name, functools.partial(run_python if path.suffix == ".py" else run_typescript, path,
                                           {"TROUPE_STRICT": STRICT[commit], "SKIPPED": json.dumps(skipped)})


def main(words):
    subprocess.run(["make", "-s", "--no-print-directory", "-C", ROOT, "typescript"], check=True)
    passed = failed = 0
    with tempfile.TemporaryDirectory(prefix="compat-") as scratch, concurrent.futures.ThreadPoolExecutor(3) as pool:
        later, running = [ROOT], []
        for commit in [one for one in STRICT if one in words] or STRICT:
            folder = Path(scratch, commit)
            running += [(name, pool.submit(job)) for name, job in jobs_of(commit, folder, later, "--all" in words)]
            later = [*later, folder]
        for name, future in running:
            outcomes, said = future.result()
            wrong = [test for outcome, test in outcomes or [("not ok", "runs")]
                     if outcome != "ok" and f"{name}: {test}" not in known()]
            passed += sum(outcome == "ok" and not test.endswith("# SKIP") for outcome, test in outcomes)
            failed += len(wrong)
            if wrong:
                print(said, *(f"FAILED {name}: {test}" for test in wrong), sep="\n", flush=True)
    print(f"{passed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
