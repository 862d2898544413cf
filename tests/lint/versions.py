#!/usr/bin/env python3
"""Checks that every place which names the current version agrees with the top of CHANGELOG.md.

    make versions
"""
import os
import re
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
NUMBER = r"(\d+\.\d+\.\d+)"
# Debian's changelog and the pkg-config files get the Makefile's version when they are built.
PLACES = {
    "Makefile": r"^VERSION := " + NUMBER,
    "package.json": r'^  "version": "' + NUMBER,
    "sdk/python/pyproject.toml": r'^version = "' + NUMBER,
    "sdk/typescript/package.json": r'^  "version": "' + NUMBER,
    **{f"sdk/java/{module}pom.xml": r"troupe-parent</artifactId>\s*<version>" + NUMBER
       for module in ("", "troupe/", "troupe-processor/", "troupe-testing/", "troupe-spring-boot-starter/")},
    **{f"sdk/java/examples/{name}/pom.xml": "<troupe.version>" + NUMBER for name in ("kotlin", "spring")},
    "cmd/troupe/dev/templates/java/pom.xml": "<troupe.version>" + NUMBER,
    "cmd/troupe/dev/templates/java/build.gradle": "troupeVersion = '" + NUMBER,
    "packaging/helm/Chart.yaml": r"(?m)^(?:version|appVersion): " + NUMBER,
    "docs/install.md": r"troupe(?:_runtime)?[-:]" + NUMBER,
    "docs/containers.md": r"troupe:" + NUMBER,
    "docs/shop/typescript/package.json": r"troupe-" + NUMBER,
}


def find(path: str, pattern: str) -> list[str]:
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return re.findall(pattern, file.read(), re.M)


def problems() -> list[str]:
    versions = find("CHANGELOG.md", r"^## " + NUMBER + "$")
    found = []
    if versions != sorted(set(versions), key=lambda text: [int(part) for part in text.split(".")], reverse=True):
        found.append("CHANGELOG.md: each version must stand once, the newest first: " + ", ".join(versions))
    for path, pattern in PLACES.items():
        named = set(find(path, pattern))
        if named != {versions[0]}:
            found.append("%s: names %s, but CHANGELOG.md begins with %s"
                         % (path, ", ".join(sorted(named)) or "no version", versions[0]))
    if find("docs/upgrade.md", r"^\| " + NUMBER + r" \|") != versions[::-1]:
        found.append("docs/upgrade.md: the table of versions differs from CHANGELOG.md; run `make docs`")
    for version in set(find("actors/catalog/features.c", '"' + NUMBER + '"')) - set(versions):
        found.append("actors/catalog/features.c: CHANGELOG.md has no version " + version)
    return found


if __name__ == "__main__":
    sys.exit("\n".join(problems()) or None)
