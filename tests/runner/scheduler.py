"""Runs jobs side by side, each as soon as what it needs has passed.

There are four queues. Builds run one at a time on all cores, so no two makes write the same file. Tests wait for
servers and disks most of the time, so several run on each core. Unit tests wait little, and more of them at once would
only bring them nearer to their timeouts. Jobs that only compute take the CPU time that is left.
"""

import collections
import concurrent.futures
import shlex
import traceback

from . import processes
from .cases import Cases, Result
from .jobs import Job

TESTS_PER_CORE = 3
TIMEOUT_SECONDS = 900
# The kernel divides CPU time among sessions first, so `nice` alone would do nothing.
YIELD_CPU = ["nice", "-n", "19", "sh", "-c", '(echo 19 > /proc/self/autogroup) 2>/dev/null; exec "$@"', "sh"]


def queue_of(job: Job) -> str:
    if job.is_build:
        return "builds"
    return "background" if job.only_computes else "units" if "unit/" in job.name else "tests"


def run_job(job: Job, timeout: float) -> tuple[Cases, str]:
    """Returns the job's cases, and what to print about it."""
    try:
        if job.only_computes:  # It may get no CPU until all tests have ended.
            run = processes.execute(YIELD_CPU + job.command, job.name, 3 * timeout, job.env)
        else:
            run = processes.execute(job.command, job.name, timeout, job.env)
        cases = job.read(run)
    except Exception as error:  # A missing program, or a defect of the runner, must not look like a shorter test.
        return Cases([], [], repr(error)), f"FAILED {job.name}\n{traceback.format_exc()}"
    if cases.failed or cases.problem:
        why = cases.problem or ", ".join(cases.failed)
        return cases, f"FAILED {job.name} ({why}): {shlex.join(job.command)[:300]}\n{run.tail()}"
    if job.name.startswith(("unit/", "tsan/unit/")):
        return cases, ""
    said = f"  {job.name}: {len(cases.passed) or 'all'} ok, {run.seconds:.0f} s"
    return cases, said + (f", skipped={cases.skipped}" if cases.skipped else "")


def run_jobs(jobs: list[Job], result: Result, cores: int, timeout: float = TIMEOUT_SECONDS) -> None:
    """Starts the jobs in their order, as far as their needs allow. A job whose need has failed counts as failed."""
    free = collections.Counter(builds=1, tests=TESTS_PER_CORE * cores, units=cores + 1, background=cores)
    waiting = list(jobs)
    running: dict[concurrent.futures.Future[tuple[Cases, str]], Job] = {}
    passed: set[str] = set()
    with concurrent.futures.ThreadPoolExecutor(free.total()) as pool:
        while True:
            for job in list(waiting):
                if free[queue_of(job)] > 0 and passed.issuperset(job.needs):
                    free[queue_of(job)] -= 1
                    waiting.remove(job)
                    running[pool.submit(run_job, job, timeout)] = job
            if not running:
                break
            for future in concurrent.futures.wait(running, return_when=concurrent.futures.FIRST_COMPLETED).done:
                job = running.pop(future)
                free[queue_of(job)] += 1
                cases, said = future.result()
                result.add(job.program or job.name, cases)
                if not cases.failed and not cases.problem:
                    passed.add(job.name)
                if said:
                    print(said, flush=True)
    if waiting:
        result.add("runner", Cases([], [], f"{len(waiting)} jobs did not run, because a job that they need failed"))
