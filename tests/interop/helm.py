#!/usr/bin/env python3
"""The Helm chart at a real API server, without a kubelet. `make interop-helm` puts the programs on the PATH."""
import json
import os
import secrets
import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))
from node import ROOT, until  # noqa: E402
from safe import SafeNode  # noqa: E402

CHART = ROOT + "/packaging/helm"
VALUES = {"backup": {"url": "s3://acme/new", "masterKeySecret": "key"}, "monitoring": {"enabled": True},
          "zones": "required", "networkPolicy": {"callers": [{"podSelector": {}}]},
          "workers": {"app": {"image": "app", "command": ["python", "app.py"], "tokenAudience": "troupe",
                              "autoscaling": {"types": ["cart"]}}}}


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


class Helm(unittest.TestCase):
    def call(self, line, input=None, ok=True):
        done = subprocess.run(line.split(), input=input and json.dumps(input), env=self.env, cwd=self.home,
                              capture_output=True, text=True, timeout=120)
        self.assertIn(ok, (None, done.returncode == 0), done.stdout + done.stderr)
        return done.stderr if done.returncode else done.stdout

    def serve(self, line):
        process = self.enterContext(subprocess.Popen(line.split(), cwd=self.home, stderr=subprocess.DEVNULL))
        self.addCleanup(process.kill)

    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        self.env = {"PATH": os.environ["PATH"], "HOME": str(self.home)}
        etcd, port, token = f"http://127.0.0.1:{free_port()}", free_port(), secrets.token_hex(16)
        self.url = f"https://127.0.0.1:{port}"
        (self.home / "tokens").write_text(f"{token},admin,1,system:masters\n")
        self.call("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -addext subjectAltName=IP:127.0.0.1 "
                  "-keyout key -out crt")
        self.serve(f"etcd --listen-client-urls {etcd} --advertise-client-urls {etcd} "
                   "--listen-peer-urls http://127.0.0.1:0")
        self.serve(f"kube-apiserver --etcd-servers {etcd} --bind-address 127.0.0.1 --advertise-address 127.0.0.1 "
                   f"--endpoint-reconciler-type none --secure-port {port} --tls-cert-file crt --token-auth-file tokens "
                   "--tls-private-key-file key --service-account-key-file key --service-account-signing-key-file key "
                   f"--service-account-issuer {self.url} --authorization-mode RBAC")
        for line in (f"set-cluster c --server {self.url} --certificate-authority crt", "set-credentials u --token "
                     + token, "set-context c --cluster c --user u --namespace prod", "use-context c"):
            self.call("kubectl config " + line)
        until(self, lambda: self.call("kubectl get --raw /readyz", ok=None) == "ok", 120)
        self.call("kubectl create namespace prod")
        self.call("kubectl label namespace prod pod-security.kubernetes.io/enforce=restricted")
        self.call("kubectl create serviceaccount default")

    def define_monitoring(self):
        """The Prometheus operator's kinds, without their schemas."""
        for kind in "ServiceMonitor", "PodMonitor", "PrometheusRule":
            schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
            self.call("kubectl create -f -", {
                "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
                "metadata": {"name": kind.lower() + "s.monitoring.coreos.com"},
                "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced",
                         "names": {"kind": kind, "plural": kind.lower() + "s"},
                         "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}})
        self.call("kubectl wait --for condition=established crd --all")

    def admitted(self):
        """The standard is enforced on pods, which this creates as the controllers would."""
        owners = json.loads(self.call("kubectl get statefulsets,deployments -o json"))["items"]
        for owner in owners:
            pod = {**owner["spec"]["template"], "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pod"}}
            pod["spec"]["volumes"] += [{"name": claim["metadata"]["name"], "persistentVolumeClaim": {"claimName": "c"}}
                                       for claim in owner["spec"].get("volumeClaimTemplates", [])]
            self.call("kubectl create --dry-run=server -f -", pod)
            del pod["spec"]["securityContext"]["seccompProfile"]
            self.assertIn("restricted", self.call("kubectl create --dry-run=server -f -", pod, ok=False))
        return sorted(owner["metadata"]["name"] for owner in owners)

    def test_all_pods_are_restricted_and_a_promotion_keeps_the_secret_and_the_claim(self):
        self.define_monitoring()
        self.call(f"helm lint --strict {CHART} -f -", VALUES)
        self.call(f"helm install shop {CHART} -f - --set standby.of=s3://acme/old", VALUES)
        self.assertEqual(self.admitted(), ["shop-standby"])
        kept = "kubectl get secret/shop-bootstrap pvc/data-shop-0 -o jsonpath={..data}{..uid}{..deletionTimestamp}"
        before = self.call(kept)
        self.call(f"helm upgrade shop {CHART} --reuse-values --set standby.of=")
        self.assertEqual(self.admitted(), ["shop", "shop-backup", "shop-worker-app"])
        self.assertIn("runs a cluster", self.call(f"helm upgrade shop {CHART} --set standby.of=s3://a/b", ok=False))
        self.call("helm uninstall shop")
        self.call(f"helm install shop {CHART}")
        self.assertEqual(self.call(kept), before)

    def test_values_work_or_name_their_mistake(self):
        line = f"helm install shop {CHART} --dry-run=server -f -"
        for values in {"settings": None, "podAnnotations": None}, {"settings": {"otlp": None}, "podLabels": {"a": "b"}}:
            self.assertNotIn('"null"', self.call(line, values))
        for values, says in [({"settings": {"log-level": False}}, "log-level"), ({"replicas": None}, "replicas"),
                             ({"settings": {"memory": "512Mi"}}, "write 512M"), ({"runAsUser": 0}, "runAsUser"),
                             ({"backup": {"url": "s3://b/p/"}, "standby": {"of": "s3://b/p"}}, "new prefix"),
                             ({**VALUES, "workerDefaults": {"replicas": 12}}, "maxReplicas")]:
            self.assertIn(says, self.call(line, values, ok=False))

    def test_a_service_account_gets_the_permissions_of_the_manual(self):
        self.call("kubectl create serviceaccount shop-worker-app -n default")
        (self.home / "bearer").write_text(self.call("kubectl create token default"))
        lines = Path(ROOT, "docs/examples/config/kubernetes-issuers.conf").read_text().splitlines()
        (self.home / "issuers").write_text("\n".join([
            *(line for line in lines if not line.startswith("url")), "url = " + self.url, f"ca = {self.home}/crt",
            f"bearer-file = {self.home}/bearer"]))
        jwt = self.call("kubectl create token shop-worker-app -n default --audience troupe").strip()
        with SafeNode(args=["--issuers", str(self.home / "issuers")]) as node, node.client(jwt) as client:
            caller = client.cluster("caller")
        self.assertEqual((caller["subject"], caller["rights"]), ("pod/default:shop-worker-app", ["work cart"]))


if __name__ == "__main__":
    unittest.main()
