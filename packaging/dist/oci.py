"""The container image as one file, assembled without an engine or root.

It has the paths, user and commands of container/Containerfile, on glibc and BusyBox instead of a whole Debian.
"""
import gzip
import hashlib
import io
import json
import shutil
import tarfile
from pathlib import Path
from typing import Any

from bundle import Bundle, Sysroot, output
from sbom import write_sbom, write_status

USER = 7470
USER_DIRECTORIES = ("data", "run/troupe")
APPLETS = """awk basename cat chmod chown cp cut date df dirname du echo env find grep gzip head hostname id kill ln ls
    mkdir mv nslookup ps readlink rm sed sh sleep sort stat tail tar tee test touch tr uname wc""".split()
SECOND_NS = 10**9
CONFIG = {
    "User": f"{USER}:{USER}",
    "Env": ["PATH=/usr/local/bin:/usr/bin:/bin", "SQLITE_TMPDIR=/data"],
    "Volumes": {"/data": {}},
    "ExposedPorts": {"7470/tcp": {}, "7471/tcp": {}, "7480/tcp": {}},
    "Healthcheck": {"Test": ["CMD", "troupe", "types", "--timeout", "3"], "Interval": 10 * SECOND_NS,
                    "Timeout": 5 * SECOND_NS, "StartPeriod": 600 * SECOND_NS},
    "Entrypoint": ["tini", "--", "trouped", "--config=/etc/troupe/trouped.conf"],
    "Cmd": ["--tls=auto", "--rpc=tls+tcp://0.0.0.0:7470", "--http=0.0.0.0:7480"],
}


def fill_root(sysroot: Sysroot, bundle: Bundle, version: str, root: Path) -> None:
    def place(path: str) -> Path:
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        return root / path

    glibc = [path for path, owner in sysroot.owners.items()
             if owner == "libc6" and path.startswith("usr/lib") and "gconv" not in path and not path.endswith("/")]
    for path in (*glibc, "usr/bin/busybox", "usr/bin/tini"):
        shutil.copy(sysroot.root / path, place(path), follow_symlinks=False)
    shutil.copytree(sysroot.root / "usr/share/zoneinfo", place("usr/share/zoneinfo"), symlinks=True,
                    ignore=shutil.ignore_patterns("right", "posix", "localtime"))
    shutil.copytree(bundle.directory, place("opt/troupe"), ignore=shutil.ignore_patterns("licenses"))
    packages = {*bundle.packages, "libc6", "busybox", "tini", "tzdata", "ca-certificates"}
    sysroot.write_licenses(packages, root / "opt/troupe/licenses")
    write_sbom(sysroot, packages, version, root / "opt/troupe")
    write_status(sysroot, packages, root)
    shutil.copy("packaging/container/troupe-member", place("usr/local/bin/troupe-member"))
    certificates = sorted((sysroot.root / "usr/share/ca-certificates/mozilla").iterdir())
    texts = {
        "etc/ssl/certs/ca-certificates.crt": "".join(path.read_text().rstrip() + "\n" for path in certificates),
        "etc/troupe/trouped.conf": Path("packaging/trouped.conf").read_text().replace("/var/lib/troupe/data", "/data"),
        "etc/passwd": f"root:x:0:0::/:/bin/sh\ntroupe:x:{USER}:{USER}::/data:/bin/sh\n",
        "etc/group": f"root:x:0:\ntroupe:x:{USER}:\n",
        "etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
    }
    for path, text in texts.items():
        place(path).write_text(text)
    links = {"usr/bin/troupe": "/opt/troupe/bin/troupe", "usr/bin/trouped": "/opt/troupe/bin/trouped",
             "usr/lib/ssl/cert.pem": "/etc/ssl/certs/ca-certificates.crt", "troupe-data": "/data",
             **{f"usr/bin/{applet}": "busybox" for applet in APPLETS},
             **{name: f"usr/{name}" for name in ("bin", "lib", "lib64") if (root / "usr" / name).exists()}}
    for path, target in links.items():
        place(path).symlink_to(target)
    for path in USER_DIRECTORIES:
        place(path).mkdir(mode=0o700)
    for path in ("dev", "proc", "sys", "tmp"):
        place(path).mkdir()
    (root / "tmp").chmod(0o1777)


def set_owner(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = USER if entry.name in USER_DIRECTORIES else 0
    entry.uname = entry.gname = ""
    entry.mtime = int(entry.mtime)
    return entry


def write_image(sysroot: Sysroot, bundle: Bundle, version: str, scratch: Path, target: Path) -> None:
    fill_root(sysroot, bundle, version, scratch / "root")
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as tar:
        for path in sorted((scratch / "root").iterdir()):
            tar.add(path, path.name, filter=set_owner)
    layout = scratch / "layout"
    (layout / "blobs/sha256").mkdir(parents=True)

    def add_blob(kind: str, data: bytes) -> dict[str, Any]:
        digest = hashlib.sha256(data).hexdigest()
        (layout / "blobs/sha256" / digest).write_bytes(data)
        return {"mediaType": "application/vnd.oci.image." + kind, "digest": "sha256:" + digest, "size": len(data)}

    def blob_path(blob: dict[str, Any]) -> str:
        return "blobs/" + str(blob["digest"]).replace(":", "/")

    platform = {"architecture": sysroot.arch, "os": "linux"}
    files = add_blob("layer.v1.tar+gzip", gzip.compress(layer.getvalue(), 6, mtime=0))
    config = add_blob("config.v1+json", json.dumps({
        **platform, "config": CONFIG, "history": [{"created_by": "make dist"}],
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer.getvalue()).hexdigest()]}}).encode())
    manifest = add_blob("manifest.v1+json", json.dumps({
        "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": config, "layers": [files]}).encode())
    names = {"org.opencontainers.image.ref.name": version,
             "io.containerd.image.name": f"docker.io/library/troupe:{version}"}
    documents = {
        "oci-layout": {"imageLayoutVersion": "1.0.0"},
        "index.json": {"schemaVersion": 2, "manifests": [{**manifest, "platform": platform, "annotations": names}]},
        # `docker load` reads this one.
        "manifest.json": [{"Config": blob_path(config), "RepoTags": [f"troupe:{version}"],
                           "Layers": [blob_path(files)]}],
    }
    for name, document in documents.items():
        (layout / name).write_text(json.dumps(document))
    output("tar", "--create", "--owner=0", "--group=0", "--file", target, "--directory", layout, "blobs", *documents)
