#!/usr/bin/env python3
"""The metrics as others read them: a real Prometheus scrapes a cluster under load with the installed configuration,
promtool and the parser of Prometheus' Python client judge the formats, and Grafana's own types the dashboard.

    make interop-metrics        fetches them into a folder, which is $TOOLS here; about a minute
"""
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import unittest
import urllib.parse
import urllib.request
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
TOOLS = os.path.abspath(os.environ["TOOLS"])
sys.path[:0] = [os.path.join(HERE, "..", "integration"), os.path.join(TOOLS, "debian/usr/lib/python3/dist-packages")]

import cluster  # noqa: E402
from node import ROOT, Node, troupe, until  # noqa: E402
from prometheus_client.openmetrics.parser import text_string_to_metric_families  # noqa: E402
from safe import SafeNode  # noqa: E402
from scrape import OPEN, fetch, scrape  # noqa: E402
from web import Web  # noqa: E402
from workers_status import application  # noqa: E402

SHIPPED = os.path.join(ROOT, "packaging", "prometheus")
with open(os.path.join(ROOT, "packaging", "grafana", "troupe.json")) as dashboard_file:
    DASHBOARD = json.load(dashboard_file)

# JSON has no enums, so their values stand for them. All else is as strict as Grafana says it.
TYPES = """
import type { Dashboard, GraphFieldConfig, Panel, RowPanel } from "@grafana/schema";
import type { Options as Stat } from "@grafana/schema/dist/esm/raw/composable/stat/panelcfg/x/StatPanelCfg_types.gen";
import type { Options as Series }
    from "@grafana/schema/dist/esm/raw/composable/timeseries/panelcfg/x/TimeSeriesPanelCfg_types.gen";
type Json<T> = T extends string ? `${T}` : T extends object ? { [K in keyof T]: Json<T[K]> } : T;
"""


def tool(name: str) -> str:
    return os.path.join(TOOLS, "debian", "usr", "bin", name)


def run(test: unittest.TestCase, *command: str, **options: Any) -> None:
    result = subprocess.run(command, capture_output=True, text=True, **options)
    test.assertEqual(result.returncode, 0, result.stdout + result.stderr)


class Files(unittest.TestCase):
    def test_promtool_takes_the_configuration_and_the_alerts_do_what_they_say(self) -> None:
        run(self, tool("promtool"), "check", "config", "prometheus.yml", cwd=SHIPPED)
        run(self, tool("promtool"), "test", "rules", "alerts_test.yml", cwd=SHIPPED)

    def test_the_dashboard_has_the_types_of_grafana(self) -> None:
        checks = [(dict(DASHBOARD, panels=[]), "Dashboard")]
        for panel in DASHBOARD["panels"]:
            checks.append((panel, "RowPanel" if panel["type"] == "row" else "Panel"))
            if panel["type"] != "row":
                checks.append((panel["options"], {"stat": "Partial<Stat>", "timeseries": "Series"}[panel["type"]]))
                checks.append((panel["fieldConfig"]["defaults"].get("custom", {}), "GraphFieldConfig"))
        folder = os.path.join(TOOLS, "npm")
        with open(os.path.join(folder, "dashboard.ts"), "w") as file:
            file.write(TYPES + "".join("const part%d: Json<%s> = %s;\n" % (i, type_, json.dumps(value))
                                       for i, (value, type_) in enumerate(checks)))
        run(self, "node_modules/.bin/tsc", "--noEmit", "--strict", "--skipLibCheck", "--module", "esnext",
            "--moduleResolution", "bundler", "--target", "es2022", "dashboard.ts", cwd=folder)

    def test_no_panel_lies_on_another(self) -> None:
        cells = [(x, y) for at in (panel["gridPos"] for panel in DASHBOARD["panels"])
                 for x in range(at["x"], at["x"] + at["w"]) for y in range(at["y"], at["y"] + at["h"])]
        self.assertEqual((len(cells), max(cells)[0]), (len(set(cells)), 23))


class Scraped(cluster.ClusterTest):
    def prometheus(self, targets: list[Node], more: str = "") -> None:
        """With the shipped files; only the addresses and the times are the test's."""
        with open(os.path.join(SHIPPED, "prometheus.yml")) as file:
            config = file.read().replace('["127.0.0.1:7480"]', json.dumps(["%s:%d" % n.http for n in targets]))
        with open(os.path.join(self.directory, "prometheus.yml"), "w") as file:
            config = config.replace("10s", "1s")
            file.write("global: {evaluation_interval: 1s}\n" + (
                re.sub(r"# (?=\w+: )", "", config).replace("/etc/prometheus", more) if more else config))
        with open(os.path.join(SHIPPED, "alerts.yml")) as file:
            alerts = re.sub(r"for: \w+", "for: 1s", file.read())
        with open(os.path.join(self.directory, "alerts.yml"), "w") as file:
            file.write(alerts)
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.address = "127.0.0.1:%d" % free.getsockname()[1]
        server = subprocess.Popen([tool("prometheus"), "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb",
                                   "--web.listen-address=" + self.address, "--log.level=error"], cwd=self.directory)
        self.addCleanup(server.wait)
        self.addCleanup(server.terminate)
        until(self, lambda: [up["value"][1] for up in self.ask("up")] == ["1"] * len(targets))

    def ask(self, query: str) -> list[Any]:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open("http://%s/api/v1/query?query=%s" % (self.address, urllib.parse.quote(query))) as answer:
                return list(json.load(answer)["data"]["result"])
        except OSError:
            return []

    def firing(self) -> set[str]:
        return {alert["metric"]["alertname"] for alert in self.ask('ALERTS{alertstate="firing"}')}

    def assert_formats(self, node: Node, token: str | None = None) -> None:
        type_, text = fetch(node, "application/openmetrics-text", token)
        self.assertEqual(type_, OPEN)
        self.assertIn("troupe_requests", [family.name for family in text_string_to_metric_families(text)])
        run(self, tool("promtool"), "check", "metrics", input=fetch(node, None, token)[1])

    def test_every_panel_has_data_and_a_loss_fires_its_alerts(self) -> None:
        nodes = self.start(3, "--roles", "write,view")
        self.enterContext(application(self.directory, self.url))
        self.prometheus(nodes)
        load = subprocess.Popen([troupe(), "bench", "--url", self.url, "--rate", "200", "--entities", "100",
                                 "--seconds", "2m", "--keep-going"], stdout=subprocess.DEVNULL,
                                stderr=subprocess.DEVNULL)
        self.addCleanup(load.wait)
        self.addCleanup(load.terminate)
        queries = [target["expr"].replace("$job", "troupe").replace("$instance", ".*").replace("$__rate_interval", "9s")
                   for panel in DASHBOARD["panels"] for target in panel.get("targets", [])]
        with Web(nodes[0]) as web:
            def without_data() -> list[str]:
                web.post("/v1/account/refuses/Open", {})
                return [query for query in queries if all(found["value"][1] == "NaN" for found in self.ask(query))]
            self.assertEqual(self.wait_for(lambda empty: not empty, without_data), [])
        for variable in DASHBOARD["templating"]["list"][1:]:
            series, label = variable["query"].removeprefix("label_values(").removesuffix(")").rsplit(", ", 1)
            self.assertIn(label, self.ask(series.replace("$job", "troupe"))[0]["metric"])
        for node in nodes:
            self.assert_formats(node)
        until(self, lambda: "TroupeBackupOld" in self.firing())
        run(self, troupe(), "backup", "--url", self.url, os.path.join(self.directory, "backup"))
        self.assertEqual(self.wait_for(lambda firing: not firing, self.firing), set())
        nodes[2].kill9()
        until(self, lambda: "TroupeNodeDown" in self.firing())
        self.assertNotIn("TroupeMajorityLost", self.firing())
        nodes[1].kill9()
        until(self, lambda: "TroupeMajorityLost" in self.firing())
        self.assert_formats(nodes[0])

    def test_the_lines_for_tls_and_a_token_work(self) -> None:
        node = self.enterContext(SafeNode())
        token = node.token("prometheus", "status")
        shutil.copy(node.ca, os.path.join(self.directory, "troupe-ca.pem"))
        with open(os.path.join(self.directory, "troupe.token"), "w") as file:
            file.write(token + "\n")
        self.prometheus([node], self.directory)
        self.assertTrue(self.ask("troupe_certificate_expiry_timestamp_seconds > time()"))
        self.assert_formats(node, token)

    def test_a_million_entities_make_as_many_lines_as_ten(self) -> None:
        node = self.add("n1", args=["--roles", "write"])

        def lines_after(entities: int) -> set[Any]:
            run(self, troupe(), "bench", "--url", node.url, "--entities", str(entities), "--seconds", "100ms",
                "--prefix", "of-%d-" % entities)
            scrape(node)
            return set(scrape(node).samples)
        few = lines_after(10)
        self.assertEqual(lines_after(1000000) ^ few, set())
        self.assertGreater(scrape(node).one("troupe_requests_total", kind="command", type="account"), 1000000)


if __name__ == "__main__":
    unittest.main()
