#!/usr/bin/env python3
"""Does what is new in this release work with a later one? As ../f91d51f/check.py: check.py PREFIX [-v] [PART...]"""
import importlib
import os
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
PARTS = {"old": "kept.py before old", "new": "kept.py before new",
         "upgraded-old": "kept.py upgraded old", "upgraded-new": "kept.py upgraded new",
         "restored": "kept.py restored new", "outlet": "kept.py outlet", "test-kits": "kept.py test_kits",
         "names": "names.py"}

if __name__ == "__main__":
    subprocess.run(["make", "-s", "--no-print-directory", "-C", HERE + "/../../..", "typescript"], check=True)
    sys.path.insert(0, os.path.join(os.path.dirname(HERE), "f91d51f"))
    check = importlib.import_module("check")
    vars(check).update(HERE=HERE, PARTS=PARTS)
    sys.exit(check.main(sys.argv[1:]))
