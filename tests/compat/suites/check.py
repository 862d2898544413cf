#!/usr/bin/env python3
"""Runs the SDK tests of earlier releases against today's packages and node (README.md).

    check.py [PREFIX] [--all] [VERSION...]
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

# The newest first.
RELEASES = {"0.23.0": "06eed571", "0.22.0": "59467a7e", "0.21.0": "388048b5", "0.20.0": "1b721e75",
            "0.19.0": "702e6e88", "0.18.0": "50deb114", "0.17.0": "4869fc57", "0.16.0": "a1b4ce95",
            "0.15.0": "812fd949", "0.14.0": "199b906e", "0.13.0": "5a8c2d25", "0.12.0": "4fed0b45",
            "0.11.0": "036276ce", "0.10.0": "9f206839", "0.9.0": "a96535e2", "0.8.0": "c03768bb",
            "0.7.0": "25bd0482", "0.6.0": "6412d1f6"}
TEST = {".py": re.compile(r"^    (?:async )?def (test_\w+).*\n(?:(?: {5}.*)?\n)*", re.M),
        ".ts": re.compile(r'^test\("([^"\\]*)",.*\n(?:(?: .*)?\n)*\}\);\n', re.M)}
PRIVATE_IMPORT = re.compile(r'import (\{[^}]*\}|\* as \w+) from ("\.\./node_modules/troupe/dist/\w+\.js");')


@functools.cache
def known(version):
    """Returns the lines of known.txt under this release and the later ones."""
    found, heading = set(), ""
    for line in (HERE / "known.txt").read_text().splitlines():
        if line.startswith("["):
            heading = line.strip("[]")
        elif line and not line.startswith("#") and list(RELEASES).index(heading) <= list(RELEASES).index(version):
            found.add(line)
    return found


def run(words, folder, **settings):
    env = {**os.environ, "TROUPE": os.path.abspath(troupe()), "TROUPED": os.path.abspath(trouped()), **settings}
    done = subprocess.run(words, cwd=folder, env=env, text=True, capture_output=True, timeout=600)
    return done.stdout + done.stderr


def run_python(path, settings):
    paths = [path.parent, ROOT / "sdk/python", ROOT / "tests/integration"]
    said = run(["/usr/bin/python3", HERE / "tolerant.py", path.stem], path.parent, **settings,
               PYTHONPATH=os.pathsep.join(map(str, paths)))
    return re.findall(r"^(ok|not ok) - (.*)", said, re.M), said


def compile_typescript(folder, sources):
    """The private modules of the package are loaded at run time, so that a missing one fails only its own tests."""
    os.symlink(ROOT / "build/typescript/node_modules", folder / "node_modules")
    for name in "shop", "recipes":
        shutil.copytree(ROOT / "docs" / name / "typescript", folder / name)
    shutil.copy(HERE / "tolerant.js", folder / "test")
    (folder / "package.json").write_text('{"type": "module"}')
    said = run(["tsc", "--strict", "--target", "es2022", "--lib", "es2022", "--module", "node16", "--skipLibCheck",
                "--typeRoots", "none", ROOT / "sdk/typescript/debian/node.d.ts",
                *(path.relative_to(folder) for path in sources)], folder)
    for path in folder.glob("test/*.test.js"):
        text = PRIVATE_IMPORT.sub(lambda found: "const %s = await import(%s).catch(() => ({}));" % (
            found[1].removeprefix("* as ").replace(" as ", ": "), found[2]), path.read_text())
        path.write_text(re.sub('"node:(assert/strict|test)"', '"./tolerant.js"', text))
    return [("not ok", "compiles: " + name) for name in sorted(set(re.findall(r"^(\S+)\(\d+,", said, re.M)))], said


def run_typescript(path, settings):
    with tempfile.TemporaryDirectory(prefix="troupe-test-") as folder, Node(args=[
            "--shards", "4", "--roles", "write,view,effects", "--effects-allow", "127.0.0.1:*",
            "--check-states", "no", "--rpc", f"ipc://{folder}/node"]) as node:
        settings = {**settings, "TROUPE_URL": node.url, "NODE_SOCKET": f"{folder}/node",
                    "NODE_HTTP": "http://%s:%d" % node.http,
                    "HEADER_CASES": str(ROOT / "tests/fixtures/effect_headers.json")}
        if path.name == "running.test.ts":
            subprocess.run([troupe(), "send", "account/kept", "Open", "--url", node.url], check=True,
                           stdout=subprocess.DEVNULL)
        words = ["node", "--test-reporter=tap", path.with_suffix(".js")]
        if path.name == "safe.test.ts":
            with SafeNode(args=["--shards", "4"]) as safe:
                said = run(words, folder, **{**settings, **safe.environment(safe.token("admin", "admin"))},
                           PLAIN_URL=node.url, NODE_DATA=safe.data)
        else:
            said = run(words, folder, **settings)
    return re.findall(r"^(ok|not ok) \d+ - (.*)", said, re.M), said


@functools.cache
def parts_of(path):
    """Returns the lines of a file outside its tests, with imports word by word, and the tests by their names."""
    text, tests = path.read_text() if path.exists() else "", {}
    for found in TEST[path.suffix].finditer(text):
        tests[found[1]] = tests.get(found[1], "") + found[0].strip()
    return [part for line in TEST[path.suffix].sub("", text).splitlines()
            for part in (re.findall(r"[\w./]+", line) if line.startswith(("from ", "import ")) else [line])], tests


def has_all_lines(lines, some):
    rest = iter(lines)
    return all(line in rest for line in some if line)


def skipped_tests(path, twins, excused):
    """Adds the tests that a later file has unchanged, with all of this file's fixtures. None: no test is left."""
    fixtures, tests = parts_of(path)
    later = [others for lines, others in map(parts_of, twins) if has_all_lines(lines, fixtures)]
    skipped = excused + [name for name, text in tests.items() if any(others.get(name) == text for others in later)]
    left = set(tests) - {*skipped, *(name.partition(".")[2] for name in excused)}
    return None if (tests or later) and not left else skipped


def jobs_of(version, folder, later, everything):
    with tarfile.open(HERE / f"{RELEASES[version]}.tar.gz") as archive:
        archive.extractall(folder)
    for name in "tests", "proto", "build":
        os.symlink(ROOT / name, folder / name)
    later, excused, files = [] if everything else later, [] if everything else known(version), {}
    for path in sorted([*folder.glob("sdk/python/tests/test_*.py"), *folder.glob("sdk/typescript/test/*.test.ts")]):
        skipped = skipped_tests(path, [other / path.relative_to(folder) for other in later],
                                [line.partition(": ")[2] for line in excused if line.startswith(path.name + ": ")])
        if skipped is not None and path.name != "cluster.test.ts":
            files[path] = skipped
    sources = [path for path in folder.glob("sdk/typescript/[et]*/*.ts") if path in files or not (
        path.name.endswith(".test.ts") or any(
            has_all_lines(parts_of(other / path.relative_to(folder))[0], parts_of(path)[0]) for other in later))]
    if sources:
        compiled = compile_typescript(folder / "sdk/typescript", sources)
        yield "typescript", lambda: ([("ok", "the compiler has run"), *compiled[0]], compiled[1])
    strict = "" if version == "0.6.0" else "1"  # The later releases test the checks of strict mode.
    for path, skipped in files.items():
        yield path.name, functools.partial(run_python if path.suffix == ".py" else run_typescript, path,
                                           {"TROUPE_STRICT": strict, "SKIPPED": json.dumps(skipped)})


def main(words):
    subprocess.run(["make", "-s", "--no-print-directory", "-C", ROOT, "typescript"], check=True)
    passed = failed = 0
    with tempfile.TemporaryDirectory(prefix="compat-") as scratch, concurrent.futures.ThreadPoolExecutor(3) as pool:
        later, running = [ROOT], []
        for version in [one for one in RELEASES if one in words] or RELEASES:
            folder = Path(scratch, version)
            running += [(version, name, pool.submit(job))
                        for name, job in jobs_of(version, folder, later, "--all" in words)]
            later = [*later, folder]
        for version, name, future in running:
            outcomes, said = future.result()
            wrong = [test for outcome, test in outcomes or [("not ok", "runs")]
                     if outcome != "ok" and f"{name}: {test}" not in known(version)]
            passed += sum(outcome == "ok" and not test.endswith("# SKIP") for outcome, test in outcomes)
            failed += len(wrong)
            if wrong:
                print(said, *(f"FAILED {version} {name}: {test}" for test in wrong), sep="\n", flush=True)
    print(f"{passed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
