"""Packs the downloads of `make dist` into build/dist: package.py VERSION ARCH...

It takes the programs from build/dist-ARCH, the libraries from build/sysroot/ARCH and the SDKs from build/sdk.
"""
import hashlib
import json
import os
import shutil
import sys
import tempfile
from pathlib import Path

from bundle import Bundle, Sysroot, output
from maven import write_repository
from oci import write_image
from sbom import write_sbom, write_status

sys.path.append("sdk/python")
from build_backend import add_native  # noqa: E402

DIST = Path("build/dist")
SIZE_MAX = 25_000_000
NPM_CPUS = {"amd64": "x64", "arm64": "arm64"}
COMPLETIONS = {"bash-completion/completions/troupe": "bash", "bash-completion/completions/trouped": "bash",
               "fish/vendor_completions.d/troupe.fish": "fish", "fish/vendor_completions.d/trouped.fish": "fish",
               "zsh/site-functions/_troupe": "zsh"}


def write_tarball(directory: Path, target: Path) -> None:
    output("tar", "--create", "--gzip", "--sort=name", "--owner=0", "--group=0", "--file", target,
           "--directory", directory.parent, directory.name)


def write_archive(sysroot: Sysroot, bundle: Bundle, directory: Path, target: Path) -> None:
    shutil.copytree(bundle.directory, directory)
    write_status(sysroot, bundle.packages, directory)
    shutil.copytree("proto/include", directory / "include")
    shutil.copy(f"build/dist-{sysroot.arch}/gen/proto/troupe.pb-c.h", directory / "include/troupe")
    output("sh", "packaging/protocol.sh", directory / "share/troupe")
    for page in Path("docs/man").glob("*.[14-8]"):
        section = directory / f"share/man/man{page.suffix[1]}"
        section.mkdir(parents=True, exist_ok=True)
        shutil.copy(page, section)
    for path, shell in COMPLETIONS.items():
        (directory / "share" / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(f"cmd/troupe/completion/troupe.{shell}", directory / "share" / path)
    write_tarball(directory, target)


def write_npm_tarball(sysroot: Sysroot, bundle: Bundle, sdk: Path, scratch: Path, target: Path) -> None:
    output("tar", "--extract", "--file", sdk, "--directory", scratch)
    package = scratch / "package"
    shutil.copytree(bundle.directory, package / "native")
    (package / "native/platform").write_text(f"{sysroot.machine} 2.{bundle.glibc_minor}\n")  # for bin/launch.sh
    manifest = json.loads((package / "package.json").read_text())
    manifest.update(os=["linux"], cpu=[NPM_CPUS[sysroot.arch]], files=[*manifest["files"], "native"])
    (package / "package.json").write_text(json.dumps(manifest, indent=2) + "\n")
    write_tarball(package, target)


def write_downloads(version: str, arch: str, scratch: Path) -> None:
    sysroot = Sysroot(arch)
    bundle = Bundle(sysroot, scratch / "bundle")
    write_sbom(sysroot, bundle.packages, version, bundle.directory)
    output("sh", "packaging/protos.sh", bundle.directory / "share/troupe")
    name = f"troupe-{version}-linux-{sysroot.machine}"
    write_archive(sysroot, bundle, scratch / name, DIST / f"{name}.tar.gz")
    add_native(Path(f"build/sdk/troupe_runtime-{version}-py3-none-any.whl"), bundle.directory,
               f"manylinux_2_{bundle.glibc_minor}_{sysroot.machine}", DIST)
    write_npm_tarball(sysroot, bundle, Path(f"build/sdk/troupe-{version}.tgz"), scratch, DIST / f"{name}.npm.tgz")
    write_repository(version, sysroot.machine, bundle.directory, scratch / "repository")
    write_tarball(scratch / "repository", DIST / f"{name}.maven.tgz")
    write_image(sysroot, bundle, version, scratch, DIST / f"{name}.oci.tar")


def main(version: str, *archs: str) -> None:
    os.umask(0o022)
    shutil.rmtree(DIST, ignore_errors=True)
    DIST.mkdir()
    for arch in archs:
        with tempfile.TemporaryDirectory() as scratch:
            write_downloads(version, arch, Path(scratch))
    with tempfile.TemporaryDirectory() as scratch:
        shutil.copytree("packaging/helm", Path(scratch, "troupe"))
        write_tarball(Path(scratch, "troupe"), DIST / f"troupe-{version}-chart.tgz")
    downloads = sorted(DIST.iterdir())
    (DIST / "SHA256SUMS").write_text(
        "".join(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n" for path in downloads))
    for path in downloads:
        print(f"{path.stat().st_size / 1e6:5.1f} MB  {path}")
    for path in downloads:
        if path.stat().st_size > SIZE_MAX:
            sys.exit(f"make dist: {path} is larger than {SIZE_MAX // 10**6} MB")


if __name__ == "__main__":
    main(*sys.argv[1:])
