"""The list of a download's Debian packages, in the two forms that scanners read."""
import json
import shutil
from collections.abc import Iterable
from pathlib import Path
from urllib.parse import quote

from bundle import Sysroot


def write_sbom(sysroot: Sysroot, packages: Iterable[str], version: str, directory: Path) -> None:
    """Writes CycloneDX. Debian's advisories name source packages, which the qualifier `upstream` gives."""
    components = []
    for package in sorted(packages):
        own_version, source, source_version, release = sysroot.versions[package]
        purl = (f"pkg:deb/debian/{quote(package)}@{quote(own_version)}"
                f"?distro=debian-{release}&upstream={quote(f'{source}@{source_version}')}")
        components.append({"type": "library", "bom-ref": purl, "name": package, "version": own_version, "purl": purl,
                           "supplier": {"name": "Debian"}})
    (directory / "sbom.cdx.json").write_text(json.dumps({
        "bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
        "metadata": {"component": {"type": "application", "bom-ref": "troupe", "name": "troupe", "version": version}},
        "components": [*components, {"type": "operating-system", "name": "debian", "version": "13"}],
        "dependencies": [{"ref": "troupe", "dependsOn": [component["purl"] for component in components]}],
    }, indent=1) + "\n")


def write_status(sysroot: Sysroot, packages: Iterable[str], root: Path) -> None:
    """Describes the packages as images without dpkg do, because a scanner ignores an SBOM that it merely finds."""
    status = root / "var/lib/dpkg/status.d"
    status.mkdir(parents=True)
    (root / "etc").mkdir(exist_ok=True)
    shutil.copy(sysroot.root / "usr/lib/os-release", root / "etc")
    for package in packages:
        version, source, source_version, _ = sysroot.versions[package]
        (status / package).write_text(f"Package: {package}\nStatus: install ok installed\nVersion: {version}\n"
                                      f"Source: {source} ({source_version})\nArchitecture: {sysroot.arch}\n")
