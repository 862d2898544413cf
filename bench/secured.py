"""Nodes with encryption and tokens, and the same work on them and on open ones by turns."""

import json
import os
import re
import statistics
import subprocess
import time
from typing import Callable

from cluster import QUICK, Cluster, call
from node import BUILD, Node
from overhttp import OverHttp
from peers.wrk import Figures

RIGHTS = ("--may", "feed account", "--may", "query account/*", "--may", "command account/*")
HTTP_SECONDS = 8  # wrk counts its 256 handshakes into each run.


class Secured(Cluster):
    """With --tls auto. Its callers have a token with three rights: see `environment`."""

    def __init__(self, folder: str, *options: str, build: str = BUILD) -> None:
        super().__init__(folder, *options, build=build)
        self.token = ""
        self.ca = os.path.join(folder, "node1", "tls", "ca.pem")

    def troupe(self, *words: str) -> str:
        return subprocess.run([f"{self.build}/cmd/troupe/troupe", *words, "--data", self.nodes[0].data], check=True,
                              capture_output=True, text=True, timeout=60).stdout

    def reach(self) -> list[str]:
        return ["--data", self.nodes[0].data]

    def add(self, data: str | None = None) -> Node:
        number = len(self.nodes) + 1
        more = ["--tls", "auto", *self.founding]
        if self.nodes:
            invitation = re.findall(r"--invite (\S+)", self.troupe("cluster", "invite", "--loopback"))[0]
            more = ["--join", self.urls(), "--invite", invitation]
        self.nodes.append(node := Node(data or os.path.join(self.folder, f"node{number}"), "--name", f"n{number}",
                                       *self.options, *more, build=self.build, scheme="tls+tcp"))
        self.token = self.token or self.troupe("token", "add", "bench", *RIGHTS).strip()
        return node

    def environment(self) -> dict[str, str]:
        return dict(os.environ, TROUPE_TOKEN=self.token, TROUPE_CA=self.ca)


class Pair:
    """The same nodes twice, one as open as on a laptop. what: "rpc", "cluster" or "http"."""

    def __init__(self, folder: str, what: str, build: str) -> None:
        options = {"rpc": (), "cluster": QUICK, "http": ("--http", "127.0.0.1:0")}[what]
        self.open = Cluster(os.path.join(folder, "open"), *options, build=build)
        self.safe = Secured(os.path.join(folder, "safe"), *options, build=build)
        try:
            for cluster in self.open, self.safe:
                cluster.of(3 if what == "cluster" else 1)
            if what == "http":
                self.loads = self._over_http(self.open), self._over_http(self.safe, self.safe.token, self.safe.ca)
            else:
                self.loads = self._over_nng(self.open), self._over_nng(self.safe, self.safe.environment())
        except BaseException:
            self.close()
            raise

    @staticmethod
    def _over_nng(cluster: Cluster, environment: dict[str, str] | None = None) -> Callable[[float], Figures]:
        return lambda seconds: call(cluster.urls(), cluster.pids(), "--callers", 256, "--entities", 10000, "--seconds",
                                    seconds, timeout=120 + seconds, build=cluster.build, environment=environment)

    @staticmethod
    def _over_http(cluster: Cluster, token: str | None = None, ca: str | None = None) -> Callable[[float], Figures]:
        accounts = OverHttp(cluster.nodes[0], token, ca)

        def run(seconds: float) -> Figures:
            result = accounts.run(256, max(seconds, HTTP_SECONDS))
            return {**result, "nodes_us": result["servers_us"]}

        return run

    def run(self, seconds: float) -> Figures:
        """Open, safe, safe, open: what drifts meanwhile hits both alike. Figures of the first have "open_" in front."""
        runs = [(side, self.loads[side](seconds)) for side in (0, 1, 1, 0)]
        return {prefix + field: statistics.mean(result[field] for side, result in runs if side == wanted)
                for wanted, prefix in enumerate(("open_", "")) for field in ("value", "nodes_us")}

    def close(self) -> None:
        self.open.close()
        self.safe.close()


class JwtPair(Pair):
    """Two nodes with HTTPS. The "open" side gets its own token, and the other a JWT with the same permissions."""

    def __init__(self, folder: str, build: str) -> None:
        import jwt  # Only this benchmark needs PyJWT.
        from cryptography.hazmat.primitives.asymmetric import rsa
        key = rsa.generate_private_key(65537, 2048)
        claims = {"iss": "https://login.example.com", "aud": "troupe", "sub": "auth0|" + "5" * 24,
                  "exp": int(time.time()) + 86400}
        os.makedirs(folder, exist_ok=True)
        with open(folder + "/keys", "w") as keys, open(folder + "/issuers", "w") as issuers:
            json.dump({"keys": [json.loads(jwt.algorithms.RSAAlgorithm.to_jwk(key.public_key()))]}, keys)
            issuers.write(f"issuer = user\nurl = {claims['iss']}\naudience = troupe\n"
                          f"keys = {os.path.abspath(keys.name)}\n")
            issuers.writelines(f"allow = {right}\n" for right in RIGHTS[1::2])
        self.open, self.safe = (own, other) = [
            Secured(os.path.join(folder, name), "--http", "127.0.0.1:0", "--issuers", issuers.name, build=build)
            for name in ("token", "jwt")]
        try:
            own.of(1)
            other.of(1)
            self.loads = (self._over_http(own, own.token, own.ca),
                          self._over_http(other, jwt.encode(claims, key, "RS256"), other.ca))
        except BaseException:
            self.close()
            raise
