"""A real Kafka broker on loopback for the tests and the benchmark of outlets, with Apache's Java client to look at it.

    with Broker() as broker:
        broker.create("events")
        ...                                  # publish to broker.address()
        for record in broker.read("events"): ...
        broker.kill9(); broker.start()       # same data, same ports

Maven fetches the jars of kafka/pom.xml into build/interop/kafka at the first start.
"""
import fcntl
import filecmp
import functools
import json
import os
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

SOURCE = Path(__file__).resolve().parent / "kafka"
INSTALLED = SOURCE.parents[2] / "build/interop/kafka"
QUICK_START = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
PASSWORD = "pw-5f1c07be93"
USERS = ["admin", "limited"]  # "admin" may do everything, "limited" only what Broker.ask("allow") grants.
# Clients of DETOUR are told to go on to the port DECOY, where the broker does not listen.
LISTENERS = {"PLAIN": "PLAINTEXT", "TLS": "SSL", "MUTUAL": "SSL", "SASL": "SASL_PLAINTEXT", "SASLTLS": "SASL_SSL",
             "DETOUR": "PLAINTEXT", "CONTROLLER": "PLAINTEXT"}


def classpath(version: str) -> str:
    return f"{INSTALLED / version}/classes:{INSTALLED / version}/jars/*"


def install(version: str) -> None:
    """Fetches the jars and compiles the client, unless that has succeeded with these sources before."""
    folder = INSTALLED / version
    folder.mkdir(parents=True, exist_ok=True)
    properties = [f"-Dkafka.version={version}"] if version else []
    for source, product, command in [
            ("pom.xml", "jars", ["mvn", "-B", "-q", "-f", f"{SOURCE}/pom.xml", "dependency:copy-dependencies",
                                 f"-DoutputDirectory={folder}/jars", *properties]),
            ("Client.java", "classes", ["javac", "-proc:none", "-cp", classpath(version), "-d",
                                        f"{folder}/classes", f"{SOURCE}/Client.java"])]:
        done = folder / (source + ".done")
        with open(folder / "lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # Several tests may start at once.
            if not done.exists() or not filecmp.cmp(SOURCE / source, done):
                shutil.rmtree(folder / product, ignore_errors=True)
                subprocess.run(command, check=True, timeout=900)
                shutil.copy(SOURCE / source, done)


def java(main: str, *arguments: str, heap: str = "512m", quick: bool = True, version: str = "") -> list[str]:
    """Returns the command that runs a class. `quick` trades peak speed for a shorter start."""
    return ["java", f"-Xmx{heap}", *(QUICK_START if quick else ["-XX:+UseParallelGC"]), "-cp", classpath(version),
            "-Djava.net.preferIPv4Stack=true", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", main, *arguments]


def certificate(directory: Path, name: str, alternative_name: str = "IP:127.0.0.1") -> tuple[Path, Path]:
    """Returns the files of a new self-signed certificate and of its key."""
    paths = directory / f"{name}.pem", directory / f"{name}.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", f"/CN={name}", "-addext", f"subjectAltName={alternative_name}", "-out", paths[0],
                    "-keyout", paths[1]], check=True, capture_output=True)
    return paths


class Broker:
    """One KRaft node that is both broker and controller. `settings` are added to its configuration.

    With `controller` it is only a broker, in the cluster of that node. `version` replaces that of pom.xml."""

    def __init__(self, settings: dict[str, object] | None = None, quick: bool = True, parent: str | None = None,
                 controller: "Broker | None" = None, version: str = ""):
        install(version)
        self.java = functools.partial(java, quick=quick, version=version)
        self.directory = Path(tempfile.mkdtemp(prefix="troupe-test-", dir=parent))
        self.process: subprocess.Popen[bytes] | None = None
        self.client: subprocess.Popen[str] | None = None
        # A bound socket that does not listen keeps the port from other programs while the broker is down.
        self.sockets = {name: socket.socket() for name in [*LISTENERS, "DECOY"]}
        try:
            for holder in self.sockets.values():
                holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                holder.bind(("127.0.0.1", 0))
            self.ca, key = certificate(self.directory, "broker")
            (self.directory / "keystore.pem").write_text(key.read_text() + self.ca.read_text())
            self.client_certificate, self.client_key = certificate(self.directory, "outlet")
            self.config = self.directory / "server.properties"
            if controller:
                own = f"PLAIN://{self.address()}"
                settings = {"process.roles": "broker", "listeners": own, "advertised.listeners": own,
                            "controller.quorum.voters": "1@" + controller.address("CONTROLLER"), **(settings or {})}
            self.config.write_text("".join(f"{k}={v}\n" for k, v in {**self._settings(), **(settings or {})}.items()))
            scram = [f"--add-scram=SCRAM-SHA-512=[name={user},password={PASSWORD}]" for user in USERS]
            subprocess.run(self.java("kafka.tools.StorageTool", "format", "-t", "dHJvdXBlLWludGVyb3AtMQ", "-c",
                                     str(self.config), *scram), check=True, stdout=subprocess.DEVNULL, timeout=120)
            with open(self.directory / "client.log", "ab") as log:
                self.client = subprocess.Popen(self.java("Client", self.address()), stdin=subprocess.PIPE,
                                               stdout=subprocess.PIPE, stderr=log, text=True)
            self.start()
        except BaseException:
            self.close()
            raise

    def _settings(self) -> dict[str, object]:
        advertised = {name: self.address("DECOY" if name == "DETOUR" else name) for name in LISTENERS}
        passwords = " ".join(f'user_{user}="{PASSWORD}"' for user in USERS)
        logins = {"plain": f"org.apache.kafka.common.security.plain.PlainLoginModule required {passwords};",
                  "scram-sha-512": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
                  "oauthbearer": "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;"}
        return {
            "process.roles": "broker,controller", "node.id": 1, "log.dirs": self.directory / "data",
            "controller.quorum.voters": "1@" + self.address("CONTROLLER"),
            "controller.listener.names": "CONTROLLER", "inter.broker.listener.name": "PLAIN",
            "listeners": ",".join(f"{name}://{self.address(name)}" for name in LISTENERS),
            "advertised.listeners": ",".join(f"{name}://{address}" for name, address in advertised.items()),
            "listener.security.protocol.map": ",".join(f"{name}:{kind}" for name, kind in LISTENERS.items()),
            "ssl.keystore.type": "PEM", "ssl.keystore.location": self.directory / "keystore.pem",
            "ssl.truststore.type": "PEM", "ssl.truststore.location": self.client_certificate,
            "listener.name.mutual.ssl.client.auth": "required",
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512,OAUTHBEARER",
            **{f"listener.name.{listener}.{mechanism}.sasl.jaas.config": login
               for listener in ("sasl", "sasltls") for mechanism, login in logins.items()},
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS;User:admin;User:CN=outlet",
            "offsets.topic.replication.factor": 1, "offsets.topic.num.partitions": 1,
            "transaction.state.log.replication.factor": 1, "transaction.state.log.min.isr": 1,
            "transaction.state.log.num.partitions": 1, "num.network.threads": 2, "num.io.threads": 2,
            "log.cleaner.dedupe.buffer.size": 8 << 20, "log.cleaner.backoff.ms": 500,
            # A restarted broker cannot register before the session of its earlier run has ended.
            "broker.session.timeout.ms": 4000, "broker.heartbeat.interval.ms": 500}

    def __enter__(self) -> "Broker":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def address(self, listener: str = "PLAIN") -> str:
        return "%s:%d" % self.sockets[listener].getsockname()

    def log(self) -> str:
        return (self.directory / "broker.log").read_text(errors="replace")

    def start(self) -> None:
        """Starts the broker, and waits until it serves."""
        with open(self.directory / "broker.log", "ab") as log:
            self.process = subprocess.Popen(self.java("kafka.Kafka", str(self.config), heap="1g"),
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.directory)
        deadline = time.monotonic() + 180
        while not self._listens():
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError("the broker does not start:\n" + self.log()[-4000:])
            time.sleep(0.1)
        self.ask("topics")

    def _listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(self.sockets["PLAIN"].getsockname()) == 0

    def kill9(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def close(self) -> None:
        self.kill9()
        if self.client:
            self.client.kill()
            self.client.communicate()
        for holder in self.sockets.values():
            holder.close()
        shutil.rmtree(self.directory, ignore_errors=True)

    def ask(self, verb: str, **fields: object) -> Any:
        """Sends a request to kafka/Client.java, and returns the result."""
        assert self.client and self.client.stdin
        print(json.dumps({"verb": verb, **fields}), file=self.client.stdin, flush=True)
        return self.result()

    def result(self) -> Any:
        assert self.client and self.client.stdout
        response = json.loads(self.client.stdout.readline())
        if "error" in response:
            raise RuntimeError(response["error"])
        return response["result"]

    def create(self, topic: str, partitions: int = 3, config: dict[str, object] | None = None,
               brokers: list[int] | None = None) -> None:
        """`brokers` are the ids of those that hold each partition, with the leader first."""
        self.ask("create", topic=topic, partitions=partitions, config=config or {}, brokers=brokers or [1])

    def read(self, topic: str, committed: bool = True, cloudevents: bool = False) -> Iterator[dict[str, Any]]:
        """Yields the records that the topic has now, each partition in its order."""
        path = self.directory / "records.json"
        self.ask("read", topic=topic, committed=committed, cloudevents=cloudevents, file=str(path))
        with open(path, encoding="utf-8") as file:
            os.unlink(path)
            yield from map(json.loads, file)
