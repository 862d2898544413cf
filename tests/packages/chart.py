"""The rendered Helm chart, whose pods run as processes in network namespaces. No kubelet is involved."""
import base64
import json
import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
import unittest
from pathlib import Path

import yaml

import containers
from tree import ROOT, run, until

needs_helm = unittest.skipUnless(shutil.which("helm"), "helm is not on the PATH")
DOMAIN = ".shop.prod.svc.cluster.local"
WORKERS = {"app": {"image": "app", "module": "/app/todo.so", "volumes": [{"name": "app", "emptyDir": {}}],
                   "volumeMounts": [{"name": "app", "mountPath": "/app"}]}}
BUCKET = """
import json, sys
from s3_server import S3
with S3(host="192.0.2.1") as s3:
    print(json.dumps([s3.bucket, s3.environment()]), flush=True)
    sys.stdin.read()
"""


class Chart(containers.Played):
    def install(self, **values):
        """Keeps the secret of an earlier call, as `helm upgrade` does."""
        Path(self.folder, "values").write_text(json.dumps({"settings": {"shards": 4}, "workers": WORKERS, **values}))
        text = run("helm", "template", "shop", ROOT + "/packaging/helm", "-n", "prod", "-f", self.folder + "/values")
        self.objects = {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(text) if one}
        if not hasattr(self, "secrets"):
            self.secrets = {"master": {"key": secrets.token_hex(32)}, "shop-bootstrap": {
                key: base64.b64decode(value).decode()
                for key, value in self.objects["Secret", "shop-bootstrap"]["data"].items()}}
            os.mkdir(app := self.folder + "/app-shop-worker-app")
            run("protoc-c", "--c_out=" + app, "todo.proto", cwd=ROOT + "/docs/tutorial")
            includes = [f"-I{path}" for path in Path(ROOT).glob("*/include")]
            run("cc", "-shared", "-fPIC", "-I.", *includes, "-o", "todo.so", ROOT + "/docs/tutorial/todo.c",
                "todo.pb-c.c", cwd=app)

    def spec(self, pod):
        owner = self.objects.get(("Deployment", pod)) or self.objects["StatefulSet", "shop"]
        return owner["spec"]["template"]["spec"]

    def files(self, volume):
        if "configMap" in volume:
            return self.objects["ConfigMap", volume["configMap"]["name"]]["data"], 0o644
        if "secret" in volume:
            return self.secrets[volume["secret"]["secretName"]], volume["secret"]["defaultMode"]
        projected = volume.get("projected", {})
        return {item["path"]: self.secrets[source["secret"]["name"]][item["key"]]
                for source in projected.get("sources", []) for item in source["secret"]["items"]
                }, projected.get("defaultMode")

    def mount(self, pod, mount):
        """A volume is root's, and fsGroup opens it to the group."""
        volume = {one["name"]: one for one in self.spec(pod)["volumes"]}.get(mount["name"], {})
        path = Path(self.folder, volume.get("persistentVolumeClaim", {}).get("claimName", f"{mount['name']}-{pod}"))
        run("install", "-d", "-g", str(self.spec(pod)["securityContext"]["fsGroup"]), "-m", "2775", str(path))
        files, mode = self.files(volume)
        for name, content in files.items():
            (path / name).write_text(content)
            (path / name).chmod(mode)
        if mount["name"] == "data":
            (path / "lost+found").mkdir(0o770, exist_ok=True)
        return f"{path}:{mount['mountPath']}:{'ro' if mount.get('readOnly') else 'rw'}"

    def pod(self, name):
        container, = self.spec(name)["containers"]
        self.assertEqual("%(runAsUser)d:%(runAsGroup)d" % self.spec(name)["securityContext"], self.image.user)
        fields = {"metadata.name": name, "metadata.labels['topology.kubernetes.io/zone']": "zone-" + name[-1]}
        env = {one["name"]: one["value"] if "value" in one else fields[one["valueFrom"]["fieldRef"]["fieldPath"]]
               for one in container["env"]}
        words = [re.sub(r"\$\((\w+)\)", lambda m: env[m[1]], word) for word in container["command"] + container["args"]]
        variables = [*map("=".join, env.items())]
        box = self.start(name + DOMAIN, ["env", *variables, *words],
                         [self.mount(name, mount) for mount in container["volumeMounts"]])
        box.inside += variables
        self.pods = {**getattr(self, "pods", {}), name: box}
        return box

    def probe(self, pod, kind):
        container, = self.spec(pod)["containers"]
        get = container[kind + "Probe"]["httpGet"]
        port, = [one["containerPort"] for one in container["ports"] if one["name"] == get["port"]]
        self.assertIsNone(self.pods[pod].process.poll(), self.pods[pod].said())
        return self.get(pod + DOMAIN, port, get["path"], "--insecure", scheme=get["scheme"]) == "200"

    def are_ready(self, *pods):
        for pod in pods:
            until(pod + " is ready", lambda: self.probe(pod, "readiness"))

    def start_cluster(self):
        """The names resolve only after the pods have started."""
        names = ["shop-worker-app", "shop-2", "shop-1", "shop-0"]
        self.names_come_at_once = False
        for name in names:
            self.pod(name)
        until("the nodes run", lambda: all(self.pods[name].said() for name in names[1:]))
        self.names_come_at_once = True
        self.publish()
        self.are_ready(*names)
        self.has_three(self.pods["shop-0"])

    def add(self):
        line = "troupe send todo/home Add '{\"text\": \"%s\"}' --timeout 60" % secrets.token_hex(4)
        return json.loads(self.pods["shop-worker-app"].sh(line))["seq"]

    @needs_helm
    def test_the_chart_forms_a_cluster_that_outlives_an_update_and_a_lost_volume(self):
        self.install()
        self.start_cluster()
        self.assertEqual(self.add(), 1)
        self.assertIn("zone-2", self.pods["shop-0"].sh("troupe cluster status --json"))
        for name in "shop-ready", "shop-ready.prod.svc.cluster.local", DOMAIN[1:], "shop-1" + DOMAIN:
            self.assertEqual([
                self.get("shop-1" + DOMAIN, 7480, "/metrics", "--cacert", self.folder + "/bootstrap-shop-0/ca.crt",
                         "--oauth2-bearer", self.secrets["shop-bootstrap"][token], name=name)
                for token in ("metrics", "backup")], ["200", "403"], name)
        nodes = ["shop-2", "shop-1", "shop-0"]
        for seq, name in enumerate(nodes, 2):
            hook = self.pods[name].attempt(*self.spec(name)["containers"][0]["lifecycle"]["preStop"]["exec"]["command"])
            self.assertEqual((hook.returncode, self.pods[name].stop(signal.SIGTERM)), (0, 0), hook.stderr)
            self.assertEqual(self.add(), seq)
            self.pod(name)
            self.are_ready(name)

        # All are gone. One alone has done its part and must not be restarted, but wants no traffic.
        for name in nodes:
            self.pods[name].stop(signal.SIGKILL)
        self.pod("shop-1")
        until("started", lambda: self.probe("shop-1", "startup"))
        self.assertEqual((self.probe("shop-1", "liveness"), self.probe("shop-1", "readiness")), (True, False))
        shutil.rmtree(self.folder + "/data-shop-0")
        self.pod("shop-0")
        self.pod("shop-2")
        self.are_ready(*nodes)
        self.assertEqual(self.add(), 5)

    @needs_helm
    def test_the_charts_standby_becomes_a_cluster(self):
        server = self.enterContext(subprocess.Popen(
            ["ip", "netns", "exec", self.hub, sys.executable, "-c", BUCKET], cwd=ROOT + "/tests/integration",
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        bucket, env = json.loads(server.stdout.readline())
        backup = {"url": f"s3://{bucket}/old", "masterKeySecret": "master",
                  "env": [{"name": name, "value": value} for name, value in env.items()]}
        self.install(backup=backup)
        self.start_cluster()
        self.assertEqual(self.add(), 1)
        self.pod("shop-backup")
        until("a backup", lambda: self.pods["shop-backup"].succeeds("troupe backup list " + backup["url"]))
        for box in self.pods.values():
            box.close()
        for number in range(3):
            shutil.rmtree(f"{self.folder}/data-shop-{number}")

        # The other region has a CA and tokens of its own.
        self.install(backup={**backup, "url": f"s3://{bucket}/new"}, standby={"of": backup["url"]})
        self.secrets["shop-bootstrap"] = {key: base64.b64decode(value).decode() for key, value in
                                          self.objects["Secret", "shop-bootstrap"]["data"].items()}
        standby = self.pod("shop-standby")
        self.are_ready("shop-standby")
        self.assertTrue(json.loads(standby.sh("troupe standby promote /data --json"))["fromStandby"])
        standby.stop(signal.SIGTERM)
        self.install()
        self.start_cluster()
        self.assertEqual(self.add(), 2)
