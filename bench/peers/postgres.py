"""PostgreSQL as a durable event store: a private cluster, a command or a transfer is one function call."""

import os
import re
import signal
import subprocess
import time
from typing import Any

from peers.packages import conda
from peers.redis import free_port

ENTITIES = 10000
SCHEMA = """
BEGIN;
CREATE TABLE head (stream int NOT NULL, seq bigint NOT NULL, state bytea NOT NULL)
    WITH (fillfactor = 50);
CREATE TABLE event (stream int NOT NULL, seq bigint NOT NULL, body bytea NOT NULL)
    WITH (autovacuum_enabled = false);
INSERT INTO head SELECT generate_series(1, {entities}), {events}, decode(repeat('65', {payload}), 'hex');
INSERT INTO event SELECT stream, generate_series(1, {events}), state FROM head;
ALTER TABLE head ADD PRIMARY KEY (stream);
ALTER TABLE event ADD PRIMARY KEY (stream, seq);
COMMIT;
CREATE FUNCTION cmd(which int, body bytea) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE version bigint;
BEGIN
    SELECT seq + 1 INTO STRICT version FROM head WHERE stream = which FOR UPDATE;
    UPDATE head SET seq = version, state = body WHERE stream = which;
    INSERT INTO event VALUES (which, version, body);
    RETURN version;
END $$;
VACUUM ANALYZE head;
CHECKPOINT;
"""
SCRIPT = """\\set id random(1, {entities})
SELECT cmd(:id, '{body}'::bytea);
"""
FUNDS = 1_000_000
# An UPDATE locks its row, and the smaller id goes first, so there are no deadlocks. The CHECK refuses an overdraft.
# The events are as large as those of bench/rpc: the deposit has the payload, and the withdrawal a few bytes.
TRANSFER_SCHEMA = f"""
CREATE TABLE account (id int PRIMARY KEY, seq bigint NOT NULL, balance bigint NOT NULL CHECK (balance >= 0))
    WITH (fillfactor = 50);
CREATE TABLE entry (account int NOT NULL, seq bigint NOT NULL, body bytea NOT NULL, PRIMARY KEY (account, seq))
    WITH (autovacuum_enabled = false);
INSERT INTO account SELECT generate_series(1, {ENTITIES}), 0, {FUNDS};
CREATE FUNCTION transfer(payer int, payee int, deposit bytea) RETURNS void LANGUAGE plpgsql AS $$
DECLARE paid bigint; received bigint;
BEGIN
    IF payer < payee THEN
        UPDATE account SET seq = seq + 1, balance = balance - 1 WHERE id = payer RETURNING seq INTO paid;
        UPDATE account SET seq = seq + 1, balance = balance + 1 WHERE id = payee RETURNING seq INTO received;
    ELSE
        UPDATE account SET seq = seq + 1, balance = balance + 1 WHERE id = payee RETURNING seq INTO received;
        UPDATE account SET seq = seq + 1, balance = balance - 1 WHERE id = payer RETURNING seq INTO paid;
    END IF;
    INSERT INTO entry VALUES (payer, paid, '123456'), (payee, received, deposit);
END $$;
VACUUM ANALYZE account;
CHECKPOINT;
"""
TRANSFER_SCRIPT = f"""\\set payer random(1, {ENTITIES})
\\set payee 1 + (:payer + random(0, {ENTITIES - 2})) % {ENTITIES}
SELECT transfer(:payer, :payee, '{"e" * 128}'::bytea);
"""
SETTINGS = {
    "listen_addresses": "127.0.0.1", "unix_socket_directories": "", "max_connections": "300",
    "fsync": "on", "synchronous_commit": "on", "full_page_writes": "on",
    "shared_buffers": "1GB", "max_wal_size": "8GB", "checkpoint_timeout": "1h",
    "wal_level": "minimal", "max_wal_senders": "0", "maintenance_work_mem": "1GB",
    "huge_pages": "off", "logging_collector": "off", "log_min_messages": "fatal",
}


class Postgres:
    """Starts with so many entities, each with so many events of `payload` bytes."""

    def __init__(self, folder: str, entities: int = ENTITIES, events: int = 0, payload: int = 128) -> None:
        self.bin = conda("postgresql")
        self.port = free_port()
        self.data = os.path.join(folder, "postgres")
        os.makedirs(self.data, mode=0o700, exist_ok=True)
        self.transfer_script = os.path.join(folder, "transfer.sql")
        # The server refuses to run as root. In a user namespace it has another id, and still reads root's files.
        user = ["unshare", "--map-user=1", "--map-group=1"] if os.geteuid() == 0 else []
        quiet = {"stdin": subprocess.DEVNULL, "stdout": subprocess.DEVNULL,
                 "stderr": subprocess.PIPE, "cwd": "/"}
        subprocess.run([*user, f"{self.bin}/initdb", "-D", self.data, "-U", "bench", "-A", "trust",
                        "--no-sync", "--no-data-checksums", "--no-locale", "-E", "UTF8"],
                       check=True, timeout=60, **quiet)
        settings = [word for name, value in SETTINGS.items() for word in ("-c", f"{name}={value}")]
        # In the foreground: the CPU of its children is counted below this process.
        self.process = subprocess.Popen(
            [*user, f"{self.bin}/postgres", "-D", self.data, "-p", str(self.port), *settings],
            **dict(quiet, stderr=subprocess.DEVNULL))
        try:
            self._await()
            self.sql(SCHEMA.format(entities=entities, events=events, payload=payload), timeout=3600)
            self.script = os.path.join(folder, "cmd.sql")
            with open(self.script, "w", encoding="ascii") as file:
                file.write(SCRIPT.format(entities=entities, body="\\x" + "65" * payload))
        except BaseException:
            self.close()
            raise

    def _client(self):
        return ["-h", "127.0.0.1", "-p", str(self.port), "-U", "bench"]

    def _await(self):
        deadline = time.monotonic() + 20
        while subprocess.run([f"{self.bin}/pg_isready", "-q", *self._client()],
                             check=False).returncode != 0:
            if time.monotonic() > deadline or self.process.poll() is not None:
                raise RuntimeError("postgres does not answer")
            time.sleep(0.1)

    def sql(self, text: str, timeout: float = 60) -> str:
        done = subprocess.run(
            [f"{self.bin}/psql", *self._client(), "-d", "postgres", "-qAtX",
             "-v", "ON_ERROR_STOP=1", "-f", "-"],
            input=text, check=True, capture_output=True, text=True, timeout=timeout)
        return done.stdout.strip()

    def run(self, connections, seconds):
        return self._bench(self.script, "SELECT sum(seq) FROM head", 1, connections, seconds)

    def transfer(self, connections: int, seconds: int) -> dict[str, Any]:
        """Moves one cent at a time between random accounts, each in one round trip and one transaction."""
        if self.sql("SELECT to_regclass('account') IS NULL") == "t":
            self.sql(TRANSFER_SCHEMA)
            with open(self.transfer_script, "w", encoding="ascii") as file:
                file.write(TRANSFER_SCRIPT)
        result = self._bench(self.transfer_script, "SELECT count(*) FROM entry", 2, connections, seconds)
        if int(self.sql("SELECT sum(balance) FROM account")) != ENTITIES * FUNDS:
            raise RuntimeError("the balances in postgres do not add up to the funds")
        return {**result, "unit": "transfers/s"}

    def _bench(self, script: str, count_events: str, events_each: int, connections: int,
               seconds: int) -> dict[str, Any]:
        before = int(self.sql(count_events))
        out = subprocess.run(
            [f"{self.bin}/pgbench", *self._client(), "-n", "-M", "prepared", "-j", "2",
             "-c", str(connections), "-T", str(seconds), "-f", script, "postgres"],
            check=True, capture_output=True, text=True, timeout=60 + seconds).stdout
        count = int(re.search(r"actually processed: (\d+)", out).group(1))
        after = int(self.sql(count_events))
        if after - before != count * events_each:
            raise RuntimeError(f"postgres stored {after - before} events of {count} commands")
        return {"value": float(re.search(r"tps = ([\d.]+)", out).group(1)), "unit": "commands/s",
                "count": count,
                "mean_us": float(re.search(r"latency average = ([\d.]+)", out).group(1)) * 1e3}

    def close(self):
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGINT)  # "fast": does not wait for clients.
            try:
                self.process.wait(timeout=20)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
