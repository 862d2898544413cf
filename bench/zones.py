"""How long a cluster takes to serve every shard again after it has lost a zone."""
import json
import os
import re
import subprocess
import sys


def rounds(folder: str, build: str, nodes: int) -> list[dict[str, float]]:
    """Returns one result for each of three zones. The test checks the histories, and fails on a violation."""
    programs = {name.upper(): os.path.abspath(f"{build}/cmd/{name}/{name}") for name in ("trouped", "troupe")}
    done = subprocess.run([sys.executable, "tests/chaos/zones.py", "--nodes", str(nodes)],
                          capture_output=True, text=True, timeout=1800,
                          env={**os.environ, **programs, "CHAOS_TMP": folder})
    found = re.search(r"all_shards_serve_after_s=(\[.*\])", done.stdout)
    if done.returncode != 0 or not found:
        raise RuntimeError((done.stdout + done.stderr)[-2000:])
    return [{"value": seconds} for seconds in json.loads(found[1])]
