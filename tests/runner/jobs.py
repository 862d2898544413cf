"""Lists the jobs of the tests. A job is one program to run, or one build that other jobs need."""

import glob
import os
import sys
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from . import cases
from .processes import ROOT

SANITIZERS = {"TSAN_OPTIONS": "suppressions=tests/tsan.supp", "ASAN_OPTIONS": "detect_leaks=1:quarantine_size_mb=32",
              "LSAN_OPTIONS": "suppressions=tests/lsan.supp:print_suppressions=0"}
# Recording the whole stack of each allocation takes an eighth of the time of a test with a store. `make t` does it.
SHORT_STACKS = {**SANITIZERS, "ASAN_OPTIONS": SANITIZERS["ASAN_OPTIONS"] + ":malloc_context_size=3"}
SCRIPT_ENV = {"TROUPED": os.path.join(ROOT, "build/release/cmd/trouped/trouped"),
              "TROUPE": os.path.join(ROOT, "build/release/cmd/troupe/troupe"),
              "PYTHONDONTWRITEBYTECODE": "1"}
MAKE = ["make", "--no-print-directory"]
PREFIX = os.path.join(ROOT, "build", "compat")


@dataclass(frozen=True)
class Job:
    name: str  # GROUP/NAME
    command: list[str]
    read: cases.Reader = cases.summary
    needs: tuple[str, ...] = ("build/release",)  # the jobs that must have passed before
    env: dict[str, str] = field(default_factory=lambda: SCRIPT_ENV)
    # A job that only computes, and has no timeouts of its own, runs at the lowest priority.
    only_computes: bool = False
    program: str = ""  # the name under which its cases count, if other jobs run the same cases

    @property
    def is_build(self) -> bool:
        return self.name.startswith("build/")


def sources(pattern: str) -> list[str]:
    """Returns the paths of C programs below tests/, without the suffix."""
    return sorted(path[:-2] for path in glob.glob(f"tests/{pattern}.c", root_dir=ROOT, recursive=True))


def contains(path: str, text: str) -> bool:
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return text in file.read()


def units() -> list[str]:
    return sources("unit/**/test_*")


def stresses() -> list[str]:
    return sources("stress/**/stress_*")


def scripts() -> list[str]:
    """Returns the Python files that have test cases. The others beside them are their libraries."""
    return sorted(path for pattern in ("integration/*", "client/*", "chaos/test_*")
                  for path in glob.glob(f"tests/{pattern}.py", root_dir=ROOT) if contains(path, "unittest.main"))


def name_of(path: str) -> str:
    return path.removeprefix("tests/").removesuffix(".py")


def script(name: str, path: str, *words: str, needs: tuple[str, ...] = ("build/typescript",)) -> Job:
    return Job(name, [sys.executable, path, *words], needs=needs)


def build(name: str, *words: str, needs: tuple[str, ...] = ()) -> Job:
    return Job("build/" + name, [*MAKE, "-k", f"-j{os.process_cpu_count()}", *words], cases.build, needs, {})


def built(variant: str, programs: list[str]) -> list[str]:
    return [f"build/{variant}/{program}" for program in programs]


def unit_jobs(variant: str, rows: Collection[str]) -> Iterator[Job]:
    """A test with a row "asan/unit/..." in tiers.txt is slow. Whatever the variant, it has one job for the
    release build and one for the address sanitizer."""
    def job(name: str, program: str, variant: str, need: str) -> Job:
        return Job(name, built(variant, [program]), cases.cmocka, (need,), SHORT_STACKS, program=name_of(program))

    slow = [program for program in units() if "asan/" + name_of(program) in rows]
    others = [program for program in units() if program not in slow]
    yield build("slow-units", "V=release", *built("release", slow))
    yield build("units", "V=" + variant, *built(variant, others))
    yield from (job(name_of(program), program, variant, "build/units") for program in others)
    for program in slow:
        name = name_of(program)
        yield job("release/" + name, program, "release", "build/slow-units")
        yield build("asan/" + name, "V=asan", *built("asan", [program]))
        yield job("asan/" + name, program, "asan", "build/asan/" + name)


def script_jobs(quick: set[str], seed: int) -> Iterator[Job]:
    """The scripts of the quick tier need neither the libraries of the full tier nor Node.js."""
    yield build("release", "V=release", "tools", "libraries", "SKIP_TOOLS=" + SIMULATOR_TOOLS)
    yield build("typescript", "typescript", needs=("build/release",))
    for path in scripts():
        name = name_of(path)
        yield script(name, path, "-v", needs=("build/release",) if name in quick else ("build/typescript",))
    yield script("chaos/short", "tests/chaos/short.py", needs=("build/simulators", "build/typescript"))
    # `make release-check` runs the whole suite.
    yield script("conformance/sample", "tests/conformance/run.py", "--sample", "12", "--seed", str(seed), "--jobs", "3")
    yield build("install", "install", "PREFIX=" + PREFIX, needs=("build/typescript",))
    for path in sorted(glob.glob("tests/compat/*/check.py", root_dir=ROOT)):
        yield script(name_of(os.path.dirname(path)), path, PREFIX, needs=("build/install", "build/java"))


def java_jobs() -> Iterator[Job]:
    yield build("java", "java")
    needs = ("build/typescript", "build/java")
    yield Job("java/package", [*MAKE, "test-java"], needs=needs)
    yield script("java/generated", "tests/java/generated.py", needs=needs)
    yield script("java/everything", "tests/java/everything_java.py", needs=needs)
    yield script("java/manual", "tests/integration/doc_examples.py", "java", needs=needs)
    yield script("java/conformance", "tests/conformance/run.py", "--language", "java", "values", needs=needs)


def lint_jobs() -> Iterator[Job]:
    """The checks of C skip the files that have not changed since LINTED in the Makefile, except for `tidy-all`."""
    def lint(name: str, *words: str, needs: tuple[str, ...] = ("build/release",)) -> Job:
        return Job("lint/" + name, [*MAKE, *words], cases.exit_code, needs, {}, only_computes=True)

    for check in ("fmt-check", "layers", "names", "headers", "syntax", "prefixes", "purity", "tidy", "versions"):
        yield lint(check, check, "SINCE=$(LINTED)")
    yield lint("tidy-all", "tidy")
    yield lint("python", "lint-python", needs=())
    yield lint("typescript", "lint-typescript", needs=("build/typescript",))
    yield Job("lint/selftest", ["sh", "tests/lint/selftest.sh"], needs=(), only_computes=True)


# These cases run with a daemon that has a sanitizer. They cover what no unit test does: turns of workers, tokens
# and sweeps.
SANITIZED = {
    "workers": ["Calls", "Turns"], "tokens": ["OneNode", "Guessing"], "consumers": ["Projections", "Tokens"],
    "outlets": ["Protocol", "OneNode.test_filters_start_and_cloudevents"],
    "inlets": ["OneNode.test_what_cannot_be_read_is_parked_until_it_is_redriven_or_dropped"],
    "removing": ["InACluster.test_a_view_in_the_node_forgets", "OnAFastClock.test_old_events_go_and_the_state_stays"],
    "erasing": ["OnOneNode.test_only_the_persons_fields_change_and_the_entity_goes_on",
                "InACluster.test_c_in_the_node"],
    "erasing_owners": ["UniqueValues.test_a_deletion_releases_them_and_removes_the_link",
                       "Marks.test_marked_metadata_goes_and_the_rest_stays"],
    "removal_log": ["LateConsumers.test_a_projection_that_has_missed_expired_events_stops_until_it_is_told_to_go_on",
                    "MetaGroup.test_tokens_stay_as_they_are"],
    "module_runs": ["OnTheEngine.test_changed_code_may_reorder_but_halts_at_a_replaced_order"],
    "releases": ["Admission", "Dropping"]}
FUZZ_SECONDS = 2


def sanitizer_jobs() -> Iterator[Job]:
    fuzzers = sources("fuzz/**/fuzz_*")
    # The thread sanitizer has nothing to see in a test that says it has one thread.
    threaded = [program for program in units() if not contains(program + ".c", "/* Threads: one. */")]
    for variant, programs in ("asan", fuzzers), ("tsan", threaded + stresses()):
        yield build(variant, "V=" + variant, "trouped", *built(variant, programs))
        env = {**SCRIPT_ENV, **SANITIZERS, "TROUPED": f"build/{variant}/cmd/trouped/trouped"}
        for name, words in SANITIZED.items():
            yield Job(f"{variant}/{name}", [sys.executable, f"tests/integration/{name}.py", *words],
                      needs=("build/typescript", "build/" + variant), env=env, program="integration/" + name)
    for program in threaded + stresses():
        yield Job("tsan/" + name_of(program), built("tsan", [program]),
                  cases.cmocka if program in threaded else cases.exit_code, ("build/tsan",), SHORT_STACKS,
                  program=name_of(program))
    for program in fuzzers:  # The seed is fixed; `make fuzz` takes new ones.
        words = ["-seed=1", f"-max_total_time={FUZZ_SECONDS}", "-rss_limit_mb=2048",
                 "-artifact_prefix=build/test-logs/"]
        yield Job(name_of(program), built("asan", [program]) + words, cases.exit_code, ("build/asan",), {})


SIMULATOR_TOOLS = "tests/sim/% tests/clustersim/% tests/explore/%"
# For each scenario of the cluster simulator: the number of new seeds, and the file with the seeds that failed once.
SCENARIOS = {"": (125, "seeds.txt"), "sweeps": (75, "sweep_seeds.txt"), "disasters": (100, "disaster_seeds.txt"),
             "together": (150, "together_seeds.txt"), "runs": (200, "run_seeds.txt")}
NIGHTS = 10  # rows of the table in tests/clustersim/nights.c


def model_jobs(seed: int) -> Iterator[Job]:
    """The simulators and model checkers."""
    def compute(name: str, *command: str, read: cases.Reader = cases.exit_code) -> Job:
        return Job(name, list(command), read, ("build/simulators",), {}, only_computes=True)

    yield build("simulators", "V=release", "tools", needs=("build/release",))
    groups, clusters, explore = built("release", ["tests/sim/sim", "tests/clustersim/clustersim",
                                                  "tests/explore/explore"])
    yield compute("sim/groups", groups, "-s", str(seed), "-n", "500", "-f", "tests/sim/seeds.txt")
    for scenario, (count, failed_once) in SCENARIOS.items():
        yield compute("sim/" + (scenario or "clusters"), clusters, *scenario.split(), "-s", str(seed), "-n", str(count),
                      "-f", "tests/clustersim/" + failed_once)
    yield compute("sim/nights", clusters, "nights", "-n", str(NIGHTS))
    twice = 'first=$("$@") && second=$("$@") && [ -n "$first" ] && [ "$first" = "$second" ]'
    for name, program in ("groups", groups), ("clusters", clusters):
        yield compute(f"sim/{name}-repeat-exactly", "sh", "-c", twice, "sh", program, "-s", "1", "-n", "20", "-d")
    yield compute("models/explore", explore, "--quick", read=cases.summary)
    yield Job("models/spin", [sys.executable, "tests/spin/run.py"], needs=(), only_computes=True)
    yield Job("mutants/few", [sys.executable, "tests/mutants/mutants.py", "--few", "--variant", "release"],
              cases.mutants, ("build/simulators",))


def all_jobs(variant: str, seed: int, tiers: dict[str, str]) -> dict[str, Job]:
    """Builds start in the order of this list. `variant` is that of the unit tests, and `tiers` has the tier of each
    row of tiers.txt."""
    quick = {name for name, tier in tiers.items() if tier == "quick"}
    jobs = [*script_jobs(quick, seed), *unit_jobs(variant, tiers), *java_jobs(), *model_jobs(seed), *sanitizer_jobs(),
            *lint_jobs()]
    return {job.name: job for job in jobs}
