#!/usr/bin/env python3
"""make test-packages: check.py [Lintian|Debian|Containers|Schemas[.CASE]]...

Needs root, for debootstrap and namespaces, and Debian's mirror. Trees are kept in build/packages.
"""
import os
import signal
import sys
import unittest

from containers import Containers, Schemas  # noqa: F401
from installed import Debian, Lintian  # noqa: F401
from tree import forget_unused


def interrupted(number: int, _: object) -> None:
    """As an error, after which a case clears its namespaces away; KeyboardInterrupt would leave them."""
    raise RuntimeError("signal %d" % number)


if __name__ == "__main__":
    if os.geteuid() != 0:
        sys.exit("check.py: needs root, for debootstrap and namespaces")
    os.umask(0o022)
    signal.signal(signal.SIGINT, interrupted)
    signal.signal(signal.SIGTERM, interrupted)
    good = unittest.main(verbosity=2, failfast=True, exit=False).result.wasSuccessful()
    if good and len(sys.argv) == 1:
        forget_unused()
    sys.exit(0 if good else 1)
