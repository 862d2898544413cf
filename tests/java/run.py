#!/usr/bin/env python3
"""Runs a Maven command for sdk/java with the release's node and a PostgreSQL server, and counts its tests.

    make test-java
    tests/java/run.py mvn -q -f sdk/java test -Dtest=SagaTest -Dsurefire.failIfNoSpecifiedTests=false
"""
import os
import socket
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/integration"))
from postgres import Postgres  # noqa: E402

REPORTS = "sdk/java/*/target/surefire-reports/*.xml"


def main() -> int:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    for report in ROOT.glob(REPORTS):
        report.unlink()
    with socket.create_server(("127.0.0.1", 0)) as probe:  # JDBC cannot use the server's Unix socket.
        port = os.environ["PGPORT"] = str(probe.getsockname()[1])
    programs = {name.upper(): str(ROOT / "build/release/cmd" / name / name) for name in ("troupe", "trouped")}
    env = {name: value for name, value in os.environ.items() if not name.startswith("TROUPE")}
    with Postgres(durable=False, settings=["listen_addresses=127.0.0.1"]):
        code = subprocess.call(sys.argv[1:], env={
            **env, **programs, "TROUPE_CONTEXT": "none",
            "TROUPE_TEST_POSTGRES": f"jdbc:postgresql://127.0.0.1:{port}/postgres?user=postgres"})
    cases = [case for report in ROOT.glob(REPORTS) for case in ElementTree.parse(report).iter("testcase")]
    failed = [case for case in cases if any(child.tag in ("failure", "error", "skipped") for child in case)]
    for case in failed:
        print(f"FAIL: {case.get('classname')}.{case.get('name')}")
    print(f"\n{len(cases) - len(failed)} passed, {len(failed)} failed")
    return int(bool(code or failed or not cases))


if __name__ == "__main__":
    sys.exit(main())
