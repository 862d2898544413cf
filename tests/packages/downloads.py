#!/usr/bin/env python3
"""make test-dist: downloads.py [Contents|Archive|OciImage|Python|Node|Java[.CASE]]...

Tests what `make dist` has left in build/dist. Needs root, micromamba and the registries.
"""
import functools
import io
import itertools
import json
import os
import platform
import re
import shutil
import signal
import sys
import tarfile
import unittest
import zipfile
from pathlib import Path

import chart
import containers
from archive import ARCHS, Archive, download  # noqa: F401
from check import interrupted
from image import Image
from quickstart import Java, Node, Python  # noqa: F401
from tree import KEPT, ROOT, Tree, run


@functools.cache
def unpacked_image() -> Image:
    directory = os.path.join(KEPT, "oci")
    shutil.rmtree(directory, ignore_errors=True)
    os.makedirs(directory + "/tools/mnt")
    archive = "oci-archive:" + download("*-%s.oci.tar" % platform.machine())
    run("skopeo", "copy", archive, "oci:layout:image", cwd=directory)
    run("umoci", "unpack", "--image", "layout:image", "bundle", cwd=directory)
    # enter.sh and Box stand in for an engine, and need these programs in a layer below the image.
    tools = ["/usr/bin/" + name for name in ("env", "mount", "setpriv", "umount")]
    libraries = {"/usr" + path for path in re.findall(r"=> (?:/usr)?(/\S+)", run("ldd", *tools))}
    run("cp", "--parents", *tools, *libraries, directory + "/tools")
    run("install", "-Dt", directory + "/tools/usr/local/bin", "/usr/bin/env")  # ahead of BusyBox's
    config = json.loads(run("skopeo", "inspect", "--config", "--raw", archive))["config"]
    return Image(Tree((directory + "/bundle/rootfs", directory + "/tools")), user=config["User"],
                 env=dict(pair.split("=") for pair in config["Env"]),
                 words={"ENTRYPOINT": config["Entrypoint"], "CMD": config["Cmd"],
                        "HEALTHCHECK": config["Healthcheck"]["Test"][1:]})


class OciImage(containers.Containers, chart.Chart):
    """The image must do all that the one from the container file does. The chart runs only here, because BusyBox offers
    its scripts less than Debian does."""

    def make_image(self) -> Image:
        return unpacked_image()

    def test_it_has_ca_certificates_time_zones_and_licences(self) -> None:
        root = self.image.tree.layers[0]
        self.assertGreater(int(run("grep", "-c", "BEGIN CERT", root + "/etc/ssl/certs/ca-certificates.crt")), 100)
        self.assertTrue(os.path.isfile(root + "/usr/share/zoneinfo/Europe/Berlin"))
        for package in ("libc6", "busybox", "libssl3t64", "curl", "libstdc++6"):
            run("grep", "-q", "^%s .*=" % package, root + "/opt/troupe/licenses/README.txt")
            self.assertTrue(os.path.isfile(root + "/opt/troupe/licenses/%s.txt" % package))
            run("grep", "-qF", '"name": "%s"' % package, root + "/opt/troupe/sbom.cdx.json")
            run("grep", "-q", "^Version: ", root + "/var/lib/dpkg/status.d/" + package)

    def test_each_image_is_read_as_oci_and_as_docker_archive(self) -> None:
        for machine, arch in ARCHS.items():
            for transport in ("oci-archive:", "docker-archive:"):
                found = json.loads(run("skopeo", "inspect", transport + download("*-%s.oci.tar" % machine)))
                self.assertEqual(found["Architecture"], arch)


def files_in(content: bytes) -> list[str]:
    """Returns the names in an archive, and in the archives that it contains: jars, layers of an image and the like."""
    if content.startswith(b"PK\3\4"):
        with zipfile.ZipFile(io.BytesIO(content)) as zipped:
            files = {name: zipped.read(name) for name in zipped.namelist()}
    else:
        with tarfile.open(fileobj=io.BytesIO(content)) as tar:
            files = {entry.name: file.read() for entry in tar if entry.isfile() and (file := tar.extractfile(entry))}
    inner = [data for name, data in files.items()
             if name.endswith((".jar", ".zip")) or name.startswith("blobs/") and not data.startswith(b"{")]
    return [*files, *(name for data in inner for name in files_in(data))]


class Contents(unittest.TestCase):
    def test_every_download_has_the_proto_files_beside_its_programs(self) -> None:
        protos = [*Path(ROOT, "proto").glob("*.proto"), *map(Path, ("access.proto", "record.proto", "queue.proto"))]
        for machine, suffix in itertools.product(ARCHS, ("whl", "npm.tgz", "tar.gz", "maven.tgz", "oci.tar")):
            with self.subTest(machine=machine, suffix=suffix):
                names = set(files_in(Path(download(f"*{machine}.{suffix}")).read_bytes()))
                top, = [name.removesuffix("lib/libssl.so.3") for name in names if name.endswith("lib/libssl.so.3")]
                wanted = {top + "bin/trouped", *(f"{top}share/troupe/{path.name}" for path in protos)}
                self.assertEqual(wanted - names, set())


if __name__ == "__main__":
    if os.geteuid() != 0:
        sys.exit("downloads.py: needs root, for debootstrap and namespaces")
    os.umask(0o022)
    os.makedirs(KEPT, exist_ok=True)
    signal.signal(signal.SIGINT, interrupted)
    signal.signal(signal.SIGTERM, interrupted)
    unittest.main(verbosity=2)
