"""The parts of `make release-check`: what each runs, and which files its result depends on.

All parts together have two hours on two cores. A random run gets a short time and a new seed, so that successive
releases cover more; `make chaos`, `make sim`, `make mutants` and `make interop` have the long forms.
"""
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Part:
    """Commands are lines for sh. The runner replaces `$SEED` in each check by a number of its own, below 10^9."""
    paths: tuple[str, ...]  # git's pathspecs
    build: str  # runs first, and makes all that the checks share, so that they do not build it side by side
    checks: dict[str, str]  # start in this order, so the longest come first
    jobs: int = 1  # how many checks run at a time
    clones: bool = False  # some check tests the last commit instead of the work tree


EVERYTHING = (".",)
# These lists name what a part cannot depend on, so that a new file counts until somebody says otherwise.
WITH_MANUAL = (".", ":!CHANGELOG.md", ":!CONTRIBUTING.md", ":!ARCHITECTURE.md", ":!docs/benchmarks.md",
               ":!.github", ":!tests/runner/tiers.txt")
NO_MANUAL = (*WITH_MANUAL, ":!*.md", ":!packaging/site", ":!bench/*.py", ":!tests/compat")
NO_JAVA = (":!sdk/java", ":!tests/java", ":!packaging/java.mk")
ONLY_C = (*NO_MANUAL, *NO_JAVA, ":!docs", ":!bench", ":!sdk/python", ":!sdk/typescript", ":!tests/chaos",
          ":!tests/conformance", ":!tests/integration", ":!tests/interop", ":!tests/packages")
REAL_NODES = (*NO_MANUAL, ":!tests/unit", ":!tests/mutants", ":!tests/packages")

MAKE = 'make -j"$(nproc)"'
CHAOS = "python3 tests/chaos"
INTEROP = "python3 tests/interop"
CLUSTERSIM = "build/release/tests/clustersim/clustersim"
FUZZERS = sorted(path.stem for path in Path(__file__).parent.glob("fuzz/fuzz_*.c"))
KAFKA = ("NEWER_LIBRDKAFKA=$PWD/build/interop/kafka/newer/confluent_kafka.libs KAFKA_EVENTS=20000 "
         "KAFKA_DOWN_SECONDS=10")
KAFKA_CLIENT = f"{KAFKA} PYTHONPATH=build/interop/kafka/newer:sdk/python"


def seeds(seconds: int) -> str:
    """Returns a simulator's options for new seeds. Those from 2^40 on have all kinds of faults."""
    return f"-k -s $(((1 << 40) + $SEED * 1000000)) -n 1000000 -b {seconds}"


PARTS = {
    "simulations": Part(ONLY_C, f"{MAKE} tools", jobs=2, checks={
        "sim-day": f"{CLUSTERSIM} day 1440 -n 1",
        "sim-clusters": f"{CLUSTERSIM} {seeds(180)}",
        **{f"sim-{world}": f"{CLUSTERSIM} {world} {seeds(100)}"
           for world in ("sweeps", "disasters", "together", "runs")},
        "sim-nights": f"{CLUSTERSIM} nights -k -s $(((1 << 40) + $SEED)) -n 100",
        "sim-groups": f"build/release/tests/sim/sim {seeds(60)}"}),
    "models": Part(ONLY_C, f"{MAKE} V=asan " + " ".join(f"build/asan/tests/fuzz/{name}" for name in FUZZERS), jobs=2,
                   checks={
        "spin": "make spin",
        **{name: f"mkdir -p build/corpus/tests/fuzz/{name} && build/asan/tests/fuzz/{name} -seed=$SEED "
                 f"-max_total_time=15 -rss_limit_mb=2048 -artifact_prefix=build/release-check/ "
                 f"build/corpus/tests/fuzz/{name}" for name in FUZZERS}}),
    "mutants": Part(ONLY_C, "make mutants MUTANTS=--build", {
        "mutants": "make mutants MUTANTS='--seconds 300 --seed $SEED'"}),
    "chaos-node": Part(REAL_NODES + NO_JAVA, f"{MAKE} tools typescript", jobs=4, checks={
        "damage-table": "python3 tests/integration/damage_table.py --all",
        "sweeps": f"SWEEP_STEP=19 SWEEP_SEED=$SEED {CHAOS}/sweeps.py Faults",
        "sweeps-disk": f"{CHAOS}/sweeps.py Weather",
        "kill": f"{CHAOS}/kill.py --rounds 30 --seed $SEED",
        "powercut": f"{CHAOS}/powercut.py --rounds 12 --seed $SEED",
        "damaged-files": f"{CHAOS}/damage.py --part torn,flip,lose --torn 24 --flips 6 --seed $SEED",
        "failing-disk": f"{CHAOS}/damage.py --part full,sync --seed $SEED",
        "kill-library": f"{CHAOS}/kill.py --library --rounds 8 --rate 8000 --seed $SEED",
        "first-store": f"{CHAOS}/upgrade.py",
        "memory": "ROOM_SECONDS=30 ROOM_ENTITIES=1000000 python3 tests/integration/room.py"}),
    "chaos-cluster": Part(REAL_NODES + NO_JAVA, f"{MAKE} tools typescript interop-previous", jobs=3, checks={
        "cluster": f"{CHAOS}/cluster.py --seconds 330 --round 50 --epoch 40 --seed $SEED",
        "backups": f"{CHAOS}/backups.py --seconds 180 --round 60 --epoch 15 --seed $SEED",
        "together": f"{CHAOS}/together.py --seconds 120 --restores 6 --seed $SEED",
        "grow": f"{CHAOS}/grow.py --seconds 1 --seed $SEED",
        "upgrade": "make interop-upgrade",
        "transfers": f"{CHAOS}/transfers.py --seconds 30 --seed $SEED",
        "calculator": f"{CHAOS}/calc_cluster.py --kills 3 --seed $SEED",
        "recovery": f"{CHAOS}/recovery.py --seed $SEED"}),
    "chaos-workers": Part(REAL_NODES, f"{MAKE} tools typescript java", jobs=4, checks={
        "workers": f"{CHAOS}/workers.py --rounds 10 --seed $SEED",
        "workers-java": f"{CHAOS}/workers.py --java --rounds 6 --seed $SEED",
        "everything": f"{CHAOS}/everything.py --seconds 200 --seed $SEED",
        "everything-java": f"{CHAOS}/everything.py --java --seconds 120 --seed $SEED"}),
    # These measure times, so they run one at a time.
    "pauses": Part(REAL_NODES + NO_JAVA, f"{MAKE} tools", {
        "failover": f"{CHAOS}/failover.py --rounds 5 --planned 3 --drains 2 --seed $SEED",
        "zones": f"{CHAOS}/zones.py --nodes $((6 + $SEED % 2 * 3)) --seed $SEED"}),
    # Each of these runs many rows at once.
    "conformance": Part(REAL_NODES, f"{MAKE} tools typescript java", {
        "conformance-all": "make conformance CONFORMANCE='--seed $SEED'",
        "conformance-java": "make conformance-java CONFORMANCE='--sample 10 --seed $SEED'"}),
    "kafka": Part(REAL_NODES + NO_JAVA, f"{MAKE} interop-kafka-tools", jobs=4, checks={
        "kafka-three-brokers": f"{KAFKA} {INTEROP}/kafka_faults.py "
                               "ManyOutlets.test_the_node_crashes_with_one_of_three_brokers",
        "kafka-broker-and-node": f"{KAFKA} {INTEROP}/kafka_faults.py "
                                 "ManyOutlets.test_the_node_crashes_with_the_only_broker",
        "kafka-one-broker": f"{KAFKA} {INTEROP}/kafka_faults.py ManyOutlets.test_the_only_broker_crashes",
        "kafka-outlets": f"{KAFKA} {INTEROP}/kafka_outlets.py",
        "kafka-timeouts": f"{KAFKA} {INTEROP}/kafka_faults.py Timeouts Markers",
        "kafka-faults": f"{KAFKA} {INTEROP}/kafka_faults.py Faults Outage Checker",
        "kafka-inlets": f"{KAFKA_CLIENT} {INTEROP}/kafka_inlets.py",
        "kafka-inlet-faults": f"{KAFKA_CLIENT} {INTEROP}/kafka_inlet_faults.py"}),
    # These read or type pages of the manual.
    "services": Part(WITH_MANUAL, f"{MAKE} tools typescript", jobs=4, checks={
        "effects": "EFFECTS_LONG=1 python3 tests/integration/effects.py",
        "bucket": "make interop-bucket BUCKET_ROUNDS=3",
        "history": "make interop-history HISTORY='--seconds 60 --seed $SEED'",
        **{name: f"make interop-{name}" for name in ("metrics", "helm", "clients", "oidc", "webhooks")},
        "runbook": "RUNBOOK_ALL=1 python3 tests/integration/runbook.py -k an_effect_that_nobody_sends"}),
    "sdks": Part(WITH_MANUAL, f"{MAKE} tools typescript java interop-tools && make install-java sdk", jobs=4,
                 clones=True, checks={
        "jvm": "make interop-jvm",
        # Both pack sdk/typescript in place.
        "typescript": f"{INTEROP}/typescript.py && ROWS='--sample 8 --seed $SEED' {INTEROP}/typescript_schemas.py",
        "python": f"{INTEROP}/python.py",
        "missed-changes": f"{INTEROP}/missed_changes.py",
        # Both install Pekko.
        "pekko": f"{INTEROP}/pekko_import.py && COMMANDS=20000 SEED=$SEED {INTEROP}/pekko_cart.py",
        "python-types": f"CONFORMANCE='--sample 8 --seed $SEED' {INTEROP}/python_types.py",
        "develop": f"{INTEROP}/develop.py",
        "express": f"{INTEROP}/express.py",
        "sp": "make interop-sp"}),
    **{f"long-{part}": Part(EVERYTHING, f"{MAKE} tools typescript", {
        f"long-{part}": f"python3 tests/run.py --tier long --variant asan --part {part}/3"})
       for part in (1, 2, 3)},
    "downloads": Part(EVERYTHING, f"{MAKE} dist", {"downloads": f"{MAKE} test-dist"}),
    "packages": Part(EVERYTHING, f"{MAKE} all libraries", {"packages": f"{MAKE} test-packages"}),
    "first-run": Part(EVERYTHING, "sh packaging/deps.sh packages", clones=True, checks={
        "first-run": "python3 tests/packages/first_run.py"}),
}
