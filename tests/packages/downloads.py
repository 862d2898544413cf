#!/usr/bin/env python3
"""make test-dist: downloads.py [Archive|OciImage|Python|Node|Java[.CASE]]...

Tests what `make dist` has left in build/dist. Needs root, Debian's mirror, PyPI, Maven Central and the npm registry.
"""
import functools
import json
import os
import platform
import re
import shutil
import signal
import sys
import unittest

import chart
import containers
from archive import ARCHS, Archive, download  # noqa: F401
from check import interrupted
from image import Image
from quickstart import Java, Node, Python  # noqa: F401
from tree import KEPT, Tree, run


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
    """The image must do all that the one from the container file does."""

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


if __name__ == "__main__":
    if os.geteuid() != 0:
        sys.exit("downloads.py: needs root, for debootstrap and namespaces")
    os.umask(0o022)
    os.makedirs(KEPT, exist_ok=True)
    signal.signal(signal.SIGINT, interrupted)
    signal.signal(signal.SIGTERM, interrupted)
    unittest.main(verbosity=2)
