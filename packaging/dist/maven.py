"""Lays out the jars that `make java` has built as a Maven repository, with the node as the artifact troupe-node.

    maven.py VERSION TROUPED REPOSITORY     for `make install-java`, with a node that needs this machine's libraries
"""
import hashlib
import io
import platform
import shutil
import sys
import tempfile
import zipfile
from pathlib import Path

SDK = Path("sdk/java")
# The classifier has Java's os.arch, so that a build file can choose it.
JVM_ARCHS = {"x86_64": "amd64"}
NODE_POM = """<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.troupe</groupId>
  <artifactId>troupe-node</artifactId>
  <version>{}</version>
  <packaging>pom</packaging>
  <description>The program trouped with its libraries and their licences, for tests.</description>
</project>
"""


def zipped(directory: Path) -> bytes:
    """Each directory comes before its files, as NodeBinary.java expects."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED, strict_timestamps=False) as archive:
        for path in sorted(directory.rglob("*")):
            archive.write(path, path.relative_to(directory))
    return content.getvalue()


def write_repository(version: str, machine: str, node: Path, repository: Path) -> None:
    """`node` is a directory with bin/trouped."""
    def write(artifact: str, suffix: str, content: bytes) -> None:
        path = repository / "io/troupe" / artifact / version / f"{artifact}-{version}{suffix}"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)  # A running JVM keeps reading the old file.
        path.write_bytes(content)
        Path(f"{path}.sha1").write_text(hashlib.sha1(content).hexdigest())

    write("troupe-parent", ".pom", (SDK / "pom.xml").read_bytes())
    for module in SDK.glob("troupe*"):
        write(module.name, ".pom", (module / "pom.xml").read_bytes())
        write(module.name, ".jar", (module / f"target/{module.name}-{version}.jar").read_bytes())
        write(module.name, "-sources.jar", zipped(module / "src/main/java"))
    classifier = f"linux-{JVM_ARCHS.get(machine, machine)}"
    jar = io.BytesIO()
    with zipfile.ZipFile(jar, "w") as archive:
        archive.writestr(f"troupe-node-{classifier}.zip", zipped(node))
    write("troupe-node", ".pom", NODE_POM.format(version).encode())
    write("troupe-node", f"-{classifier}.jar", jar.getvalue())


def main(version: str, trouped: str, repository: str) -> None:
    with tempfile.TemporaryDirectory() as node:
        Path(node, "bin").mkdir()
        shutil.copy(trouped, Path(node, "bin/trouped"))
        write_repository(version, platform.machine(), Path(node), Path(repository))


if __name__ == "__main__":
    main(*sys.argv[1:])
