"""The relocatable directory that every download contains: bin/, lib/ and licenses/."""
import re
import shutil
import struct
import subprocess
from collections.abc import Iterable
from pathlib import Path

MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}
# old_glibc.c defines what the libraries need beyond this minor version of glibc 2. Every glibc has an older fmod.
GLIBC_FLOOR = 34
OLD_GLIBC_SYMBOLS = {"arc4random", "arc4random_buf", "_dl_find_object", "strlcpy", "__isoc23_strtol",
                     "__isoc23_strtoll", "__isoc23_strtoul", "__isoc23_strtoull", "fmod"}
LOADED_LATER = {"trouped": ["librdkafka.so.1"]}  # with dlopen


def output(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, env={"PATH": "/usr/bin:/bin"}).stdout


class Sysroot:
    """What sysroot.sh has unpacked."""

    def __init__(self, arch: str) -> None:
        self.arch, self.machine = arch, MACHINES[arch]
        self.triplet = self.machine + "-linux-gnu"
        self.root = Path("build/sysroot", arch, "root").resolve()
        self.versions: dict[str, list[str]] = {}  # package: its version, source package, source version, Debian release
        self.owners: dict[str, str] = {}  # path below the root: package
        for path in (self.root.parent / "packages").iterdir():
            versions, *files = path.read_text().splitlines()
            self.versions[path.name] = versions.split()
            self.owners.update((file.removeprefix("./"), path.name) for file in files)

    def library(self, soname: str) -> tuple[Path, str]:
        """Returns the file and its package."""
        for path in (f"usr/lib/{self.triplet}/{soname}", f"lib/{self.triplet}/{soname}"):
            if path in self.owners:
                return self.root / path, self.owners[path]
        raise SystemExit(f"make dist: {soname} is needed, but no package of packaging/dist/packages.txt has it")

    def write_licenses(self, packages: Iterable[str], directory: Path) -> None:
        directory.mkdir(parents=True)
        shutil.copy("LICENSE", directory / "troupe.txt")
        shutil.copytree(self.root / "usr/share/common-licenses", directory / "common-licenses")
        rows = []
        for package in sorted(set(packages)):
            shutil.copy(self.root / "usr/share/doc" / package / "copyright", directory / f"{package}.txt")
            version, source, source_version, release = self.versions[package]
            rows.append(f"{package:20} {version:30} {release:7} {source}={source_version}\n")
        (directory / "README.txt").write_text(
            "Troupe's licence is in troupe.txt. This download also has files of the Debian packages below.\n"
            "PACKAGE.txt has each one's copyright and licence, and common-licenses/ the texts that those refer to.\n"
            "`apt-get source SOURCE` fetches the source code, and https://snapshot.debian.org/ keeps old versions.\n"
            "The libraries are linked dynamically, and you may replace them. Troupe's packaging/dist/libraries.sh has\n"
            "built curl, libpq and nng. In others, bundle.py has removed the glibc version from imported symbols.\n\n"
            f"{'PACKAGE':20} {'VERSION':30} DEBIAN  SOURCE\n" + "".join(rows))


def needed_libraries(path: Path) -> list[str]:
    dynamic = output("readelf", "--dynamic", path)
    if "(RUNPATH)" in dynamic:
        raise SystemExit(f"make dist: {path} has a RUNPATH, so it would not find the bundled libraries")
    for rpath in re.findall(r"\(RPATH\).*\[(.*)\]", dynamic):
        if rpath != "$ORIGIN/../lib":  # A compiler may add its own directory, as conda-forge's GCC does.
            raise SystemExit(f"make dist: {path} would search {rpath} on users' machines; "
                             "use a compiler that adds no directory, as with CC=clang-22")
    return re.findall(r"\(NEEDED\).*\[(.*)\]", dynamic)


def needed_glibc(path: Path) -> int:
    """Returns the minor version of the oldest glibc whose loader accepts the file."""
    needs = output("readelf", "--version-info", "--wide", path).partition("Version needs section")[2]
    return max(map(int, re.findall(r"Name: GLIBC_2\.(\d+)", needs)), default=0)


def lower_glibc(path: Path) -> None:
    """Makes a library import the symbols of old_glibc.c without a version, and drops its need for those versions.

    A library that imports any other symbol from beyond GLIBC_FLOOR is left as it is, and fails the build.
    """
    imports = re.findall(r"(?m)^ *(\d+):.* UND (\w+)@GLIBC_2\.(\d+)", output("readelf", "--dyn-syms", "--wide", path))
    too_new = {name: int(index) for index, name, minor in imports if int(minor) > GLIBC_FLOOR}
    if not too_new or not too_new.keys() <= OLD_GLIBC_SYMBOLS:
        return
    versions = output("readelf", "--version-info", "--wide", path)

    def section_offset(title: str) -> int:
        return int(re.findall(title + r".*\n.*Offset: (0x\w+)", versions)[0], 16)

    data = bytearray(path.read_bytes())
    for index in too_new.values():
        struct.pack_into("<H", data, section_offset("Version symbols section") + 2 * index, 1)  # VER_NDX_GLOBAL
    # An Elf64_Vernaux that is too new gets the hash (at 0) and the name (at 8) of the oldest in its list.
    start = section_offset("Version needs section")
    for needs in versions.partition("Version needs section")[2].split("File: "):
        entries = sorted((int(minor), start + int(offset, 16))
                         for offset, minor in re.findall(r"(\w+): +Name: GLIBC_2\.(\d+)", needs))
        for minor, entry in entries:
            for field in (0, 8) if minor > GLIBC_FLOOR else ():
                data[entry + field:entry + field + 4] = data[entries[0][1] + field:entries[0][1] + field + 4]
    path.write_bytes(data)


class Bundle:
    """The programs with all their libraries except glibc's. It has no symbolic links, which npm would drop."""

    def __init__(self, sysroot: Sysroot, directory: Path) -> None:
        self.directory = directory
        self.packages: set[str] = set()
        (directory / "bin").mkdir(parents=True)
        (directory / "lib").mkdir()
        files = [directory / "bin" / name for name in ("troupe", "trouped")]
        for path in files:
            shutil.copy(f"build/dist-{sysroot.arch}/cmd/{path.name}/{path.name}", path)
        for path in files:  # The list grows as libraries are found.
            for soname in needed_libraries(path) + LOADED_LATER.get(path.name, []):
                source, package = sysroot.library(soname)
                target = directory / "lib" / soname
                if package != "libc6" and target not in files:
                    shutil.copyfile(source, target)
                    lower_glibc(target)
                    files.append(target)
                    self.packages.add(package)
        self.glibc_minor = max(map(needed_glibc, files))
        if self.glibc_minor > GLIBC_FLOOR:
            raise SystemExit(f"make dist: {max(files, key=needed_glibc).name} needs glibc 2.{self.glibc_minor}; "
                             "add what it imports to packaging/dist/old_glibc.c")
        sysroot.write_licenses(self.packages, directory / "licenses")
