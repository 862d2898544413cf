"""The stages of a test run, and the tier of each. A stage function returns how many cases passed."""

import concurrent.futures
import glob
import os
import re
import sys

from .driver import SANITIZERS, SCRIPT_ENV, Driver
from .processes import ROOT


def sources(pattern):
    """Test programs by their names."""
    return sorted(p[:-2] for p in glob.glob("tests/%s.c" % pattern, root_dir=ROOT, recursive=True))


def has_threads(program):
    """Tests without any say so; the thread sanitizer has nothing to see there."""
    with open(os.path.join(ROOT, program + ".c")) as f:
        return "/* Threads: one. */" not in f.read()


def units(variant):
    return [p for p in sources("unit/**/test_*") if variant != "tsan" or has_threads(p)]


def stresses():
    return sources("stress/**/stress_*")


def fuzzers():
    return sources("fuzz/**/fuzz_*")


def binaries(variant, programs):
    return ["build/%s/%s" % (variant, p) for p in programs]


def unit_stage(driver, variant, meanwhile=lambda: None):
    """Builds only the programs that it runs, because linking everything takes a minute in each build.
    The long tests of the store start first."""
    programs = sorted(units(variant), key=lambda program: not re.search("persistence|projection", program))
    driver.make("V=" + variant, *binaries(variant, programs), log="build-" + variant)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pool.submit(meanwhile)
        return driver.run_units(variant, programs, 600)


# The short tests need no simulator.
SMOKE_BUILD = "SKIP_TOOLS=tests/sim/% tests/clustersim/% tests/explore/%"


def stage_unit(driver):
    """In a whole tier, builds the release for the next stage while the tests wait for the disk."""
    def build_release():
        if not driver.args.only:
            driver.execute(["make", "-k", "-j%d" % driver.args.jobs, "V=release", "tools", SMOKE_BUILD],
                           "ahead-release", 1800)

    return unit_stage(driver, driver.args.variant, build_release)


def last_release() -> str:
    with open(os.path.join(ROOT, "docs/storage.md"), encoding="utf-8") as page:
        return str(re.findall(r"(?m)^\| \d+\.\d+\.\d+ \| (\w+) \|", page.read())[-1])


def stage_lint(driver):
    """One case per check; the guards themselves have to go red on planted faults.
    The C analyzers skip the files that have not changed since the last release, which passed them."""
    count = 0
    for check in ("fmt-check", "layers", "names", "headers", "syntax", "prefixes", "purity", "tidy", "cppcheck",
                  "lint-python", "lint-typescript", "versions"):
        run = driver.execute(["make", "--no-print-directory", "-j%d" % driver.args.jobs, check,
                              "SINCE=" + last_release()], "lint-" + check, 1800)
        if run.code == 0:
            driver.result.add("lint: " + check, True)
            count += 1
        else:
            driver.fail("lint: " + check, run)
    run = driver.execute(["sh", "tests/lint/selftest.sh"], "lint-selftest", 120)
    return count + driver.script_cases("tests/lint/selftest.sh", run)


def sanitized(driver: Driver, variant: str) -> int:
    """Unit tests and, beside them, what only a whole daemon does: turns of workers, tokens and sweeps."""
    driver.make("V=" + variant, "trouped", log="build-daemon-" + variant)
    cases = {"tests/integration/workers.py": ["Calls", "Turns"], "tests/integration/tokens.py": ["OneNode", "Guessing"],
             "tests/integration/consumers.py": ["Projections", "Tokens"],
             "tests/integration/outlets.py": ["Protocol", "OneNode.test_filters_start_and_cloudevents"],
             "tests/integration/inlets.py": [
                 "OneNode.test_what_cannot_be_read_is_parked_until_it_is_redriven_or_dropped"],
             "tests/integration/removing.py": ["InACluster.test_a_view_in_the_node_forgets",
                                               "OnAFastClock.test_old_events_go_and_the_state_stays"],
             "tests/integration/erasing.py": ["OnOneNode.test_only_the_persons_fields_change_and_the_entity_goes_on",
                                              "InACluster.test_c_in_the_node"],
             "tests/integration/erasing_owners.py": [
                 "UniqueValues.test_a_deletion_releases_them_and_removes_the_link",
                 "Marks.test_marked_metadata_goes_and_the_rest_stays"],
             "tests/integration/removal_log.py": [
                 "LateConsumers.test_a_projection_that_has_missed_expired_events_stops_until_it_is_told_to_go_on",
                 "MetaGroup.test_tokens_stay_as_they_are"],
             "tests/integration/module_runs.py": [
                 "OnTheEngine.test_changed_code_may_reorder_but_halts_at_a_replaced_order"],
             "tests/integration/releases.py": ["Admission", "Dropping"]}
    env = {**SCRIPT_ENV, **SANITIZERS, "TROUPED": "build/%s/cmd/trouped/trouped" % variant}
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        runs = {path: pool.submit(driver.execute, [sys.executable, path, *words], variant + "-" + path, 600, env)
                for path, words in cases.items()}
        in_quick_tier = driver.args.resume and variant == driver.args.variant
        count = 0 if in_quick_tier else unit_stage(driver, variant)
        return count + sum(driver.script_cases(path, run.result()) for path, run in runs.items())


def stage_asan(driver):
    return sanitized(driver, "asan")


def stage_tsan(driver):
    count = sanitized(driver, "tsan")
    driver.make("V=tsan", *binaries("tsan", stresses()), log="build-stress")
    for program in stresses():
        run = driver.execute(["build/tsan/" + program], "tsan-" + program, 300, SANITIZERS)
        if run.code == 0:
            driver.result.add(program, True)
            count += 1
        else:
            driver.fail(program, run)
    return count


def scripts():
    """Returns the Python files that have test cases. The others beside them are their libraries."""
    def has_cases(path):
        with open(os.path.join(ROOT, path)) as f:
            return "unittest.main" in f.read()

    return sorted(path for pattern in ("integration/*", "client/*", "chaos/test_*")
                  for path in glob.glob("tests/%s.py" % pattern, root_dir=ROOT) if has_cases(path))


# The scripts of `make test`, the longest first. They need only the group "test" of packaging/deps.txt.
SMOKE = ["tests/integration/%s.py" % name for name in """
    cluster_recover tokens cli effects crash workers gateway metrics releases work_module command_ids timers
    cluster_commands https tables find health abuse user_input upgrade terms modules driver calls openapi
    streams""".split()] + ["tests/client/test_codec.py"]
# Scripts that take a minute start first, so that none of them runs alone at the end.
LONG = (r"manual|cluster|projections|bank|test_rig|load|notes|calc\.|sdk_|consumers|rehearsal|remov|erasing|pages|"
        r"doc_|routing|stored_state|sick_|damage_|backup_")


def stage_smoke(driver):
    driver.build(SMOKE_BUILD)
    return driver.scripts(SMOKE, 900, "-v")


def stage_integration(driver):
    driver.build("typescript")
    paths = [path for path in scripts() if path not in SMOKE]
    return driver.scripts(sorted(paths, key=lambda path: not re.search(LONG, path)), 900, "-v")


def stage_compat(driver):
    """What users stored with a release, and programs written against it, with what would be installed now."""
    prefix = os.path.join(ROOT, "build", "compat")
    if not driver.make("install", "PREFIX=" + prefix, log="install-compat"):
        return 0
    kits = sorted(glob.glob("tests/compat/*/check.py", root_dir=ROOT))
    return sum(driver.script(kit, 900, prefix) for kit in kits)


# What: program, new seeds, seconds that they may take.
SIMULATORS = {"groups": ("tests/sim/sim", 1000, 600), "clusters": ("tests/clustersim/clustersim", 500, 1200)}
SWEPT_SEEDS = 300
DISASTER_SEEDS = 200
TOGETHER_SEEDS = 300
RUN_SEEDS = 400
NIGHTS = 10  # rows of the table in tests/clustersim/nights.c


def simulate(driver, what, program, seeds, seconds):
    """Seeds that failed once, new ones, and some twice."""
    binary = "build/release/" + program
    if not os.path.exists(os.path.join(ROOT, binary)):
        driver.result.add("sim of " + what, False, driver.stage)
        return 0
    jobs = "-j%d" % driver.args.jobs
    log = "sim-%s-" % what
    kept = os.path.join(os.path.dirname(program), "seeds.txt")
    twice = [driver.execute([binary, "-s", "1", "-n", "20", "-d"], log + "digest-%d" % i, 120) for i in (1, 2)]
    same = twice[0].code == 0 and len(twice[0].text()) > 0 and twice[0].text() == twice[1].text()
    new = [binary, jobs, "-s", str(driver.args.first_seed), "-n", str(seeds)]
    driver.say("  sim of %s, new seeds: %s" % (what, " ".join(new)))
    runs = {"sim of %s: seeds that failed once" % what: driver.execute([binary, jobs, "-f", kept], log + "kept", 120),
            "sim of %s: %d seeds" % (what, seeds): driver.execute(new, log + "new", seconds)}
    if what == "clusters":
        nights = [binary, "nights", jobs, "-n", str(NIGHTS)]
        runs["sim of clusters: nights when clocks change"] = driver.execute(nights, log + "nights", 300)
        sweeps = [binary, "sweeps", jobs, "-s", str(driver.args.first_seed), "-n", str(SWEPT_SEEDS)]
        runs["sim of clusters: %d seeds with sweeps" % SWEPT_SEEDS] = driver.execute(sweeps, log + "sweeps", 600)
        failed_once = [binary, "sweeps", "-f", "tests/clustersim/sweep_seeds.txt"]
        runs["sim of clusters: seeds with sweeps that failed once"] = driver.execute(failed_once, log + "swept", 120)
        lost = [binary, "disasters", jobs, "-s", str(driver.args.first_seed), "-n", str(DISASTER_SEEDS)]
        lost += ["-f", "tests/clustersim/disaster_seeds.txt"]
        runs["sim of clusters: %d seeds with disasters" % DISASTER_SEEDS] = driver.execute(lost, log + "lost", 600)
        together = [binary, "together", jobs, "-s", str(driver.args.first_seed), "-n", str(TOGETHER_SEEDS)]
        together += ["-f", "tests/clustersim/together_seeds.txt"]
        name = "sim of clusters: %d seeds with transactions" % TOGETHER_SEEDS
        runs[name] = driver.execute(together, log + "together", 600)
        sagas = [binary, "runs", jobs, "-s", str(driver.args.first_seed), "-n", str(RUN_SEEDS)]
        sagas += ["-f", "tests/clustersim/run_seeds.txt"]
        runs["sim of clusters: %d seeds with runs" % RUN_SEEDS] = driver.execute(sagas, log + "runs", 600)
    driver.result.add("sim of %s: two runs of a seed are one" % what, same, driver.stage)
    if not same:
        driver.say("  FAILED sim of %s: two runs of 20 seeds differ: %sdigest-1.log, -2.log" % (what, log))
    for name, run in runs.items():
        if run.code == 0:
            driver.result.add(name, True)
        else:
            driver.fail(name, run)
    return sum(run.code == 0 for run in runs.values()) + same


def stage_sim(driver):
    """Whole groups of replicas, and whole clusters, in one thread from one seed."""
    driver.make("V=release", *["build/release/" + program for program, _, _ in SIMULATORS.values()], log="build-sim")
    return sum(simulate(driver, what, *how) for what, how in SIMULATORS.items())


def stage_fuzz(driver):
    """From a fixed seed; `make fuzz` takes new ones."""
    programs = fuzzers()
    driver.make("V=asan", *binaries("asan", programs), log="build-fuzz")
    seconds = driver.args.seconds_per_fuzzer

    def one(program):
        corpus = os.path.join("build", "corpus", program)
        os.makedirs(os.path.join(ROOT, corpus), exist_ok=True)
        binary = "build/asan/" + program
        if not os.path.exists(os.path.join(ROOT, binary)):
            return None
        return driver.execute([binary, "-seed=1", "-max_total_time=%d" % seconds, "-rss_limit_mb=2048",
                               "-artifact_prefix=" + os.path.join("build", "test-logs", ""), corpus],
                              program, seconds + 60)

    count = 0
    with concurrent.futures.ThreadPoolExecutor(driver.args.jobs) as pool:
        for program, run in zip(programs, pool.map(one, programs)):
            if run is None:
                driver.result.add(program, False, driver.stage)
                driver.say("  FAILED %s: not built" % program)
            elif run.code == 0:
                driver.result.add(program, True)
                count += 1
            else:
                driver.fail(program, run)
    return count


def stage_chaos(driver):
    """The short forms: a few kills, cuts and damages; `make chaos` is the long one."""
    path = "tests/chaos/short.py"
    if not os.path.exists(os.path.join(ROOT, path)):
        driver.result.add(path, False, driver.stage)
        driver.say("  FAILED %s: missing" % path)
        return 0
    driver.build("typescript")
    return driver.script(path, 2400)


def stage_conformance(driver):
    """The conformance suite; a case is a row in one language."""
    driver.build("typescript")
    return driver.script("tests/conformance/run.py", 1500, "--short")


def stage_spin(driver):
    """Models of the protocol, whole; each planted fault has to be found."""
    return driver.script("tests/spin/run.py", 600)


def stage_java(driver):
    """The Java package's tests and Checkstyle, one sequence of everything.py, and a few rows of conformance."""
    driver.build()
    run = driver.execute(["make", "--no-print-directory", "test-java"], "java", 900)
    rows = ["tests/conformance/run.py", "--language", "java", "helper-corrected", "values", "evicted"]
    cases = driver.script_cases("sdk/java", run) + driver.script("tests/java/generated.py", 600)
    cases += driver.script("tests/java/everything_java.py", 600)
    examples = driver.execute([sys.executable, "tests/integration/doc_examples.py", "java"], "docs-java", 600,
                              SCRIPT_ENV)
    cases += driver.script_cases("docs/code/java", examples)
    return cases + driver.script_cases(
        "tests/conformance/java", driver.execute([sys.executable, *rows], "conformance-java", 600, SCRIPT_ENV))


def stage_explore(driver):
    """Every order of events in small groups of the real core, to the depths meant for here."""
    driver.build("typescript")
    jobs = min(driver.args.jobs, 4)

    def one(part):
        return driver.execute(["build/release/tests/explore/explore", "--quick", "--part", "%d/%d" % (part, jobs)],
                              "explore-%d" % part, 600)

    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        runs = enumerate(pool.map(one, range(jobs)))
        return sum(driver.script_cases("tests/explore %d" % part, run) for part, run in runs)


def stage_mutants(driver):
    """Rules of consensus broken one at a time; the tests have to notice each."""
    run = driver.execute([sys.executable, "tests/mutants/mutants.py", "--few", "--variant", "release"], "mutants", 300)
    total = re.findall(r"^(\d+) mutants, (\d+) killed$", run.text(), re.M)
    killed = int(total[-1][1]) if total else 0
    for i in range(killed):
        driver.result.add("mutants: killed %d" % (i + 1), True)
    if run.code != 0 or killed == 0:
        driver.fail("mutants", run)
    return killed


# The stages that wait the most come first, while the background still has work for an idle core.
STAGES = {
    "unit": (stage_unit, "unit tests, in the build that --variant names"),
    "smoke": (stage_smoke, "the short tests of real nodes and the command line"),
    "release": (lambda driver: unit_stage(driver, "release"), "unit tests, release build"),
    "lint": (stage_lint, "format, layers, names, headers, prefixes, purity, clang-tidy, cppcheck"),
    "integration": (stage_integration, "the other tests of real nodes: clusters, SDKs, manuals, browsers"),
    "chaos": (stage_chaos, "kill -9, power cut, damaged files: short forms"),
    "asan": (stage_asan, "unit tests, address and undefined behaviour sanitizers"),
    "tsan": (stage_tsan, "threaded parts, thread sanitizer"),
    "compat": (stage_compat, "stores, programs and responses of earlier releases"),
    "conformance": (stage_conformance, "the protocol of workers; each kind of change as deploy and as rollback"),
    "spin": (stage_spin, "models of membership change, hand-off, transactions and runs, every state"),
    "java": (stage_java, "the Java package: its tests, Checkstyle, and samples of chaos and conformance"),
    "mutants": (stage_mutants, "some broken rules of consensus, each seen by its test"),
    "explore": (stage_explore, "every order of events in small groups of the real Raft core"),
    "sim": (stage_sim, "groups of replicas on a simulated network and disk, from seeds"),
    "fuzz": (stage_fuzz, "each fuzzer for some seconds, with sanitizers"),
}
# "release" is in no tier: "unit" and "asan" run the same tests.
TIERS = {"quick": ["unit", "smoke"], "full": [name for name in STAGES if name not in ("unit", "smoke", "release")]}
# These stages only compute and have no timeouts of their own, so they can run at the lowest priority.
BACKGROUND = {"lint", "spin", "sim", "explore"}
# The first stage leaves most of the CPU idle, so the second runs beside it, at the lowest priority.
BESIDE = {"chaos": "compat"}
