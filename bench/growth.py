"""How the rate changes with entities, nodes and cores: the plots and the model of the benchmark page."""

import statistics
from collections.abc import Callable
from typing import Any

from chart import THEIRS, Series, chart
from rows import SUSTAINED

Result = dict[str, Any]
Runs = dict[str, dict[Any, Result]]  # by probe and round
Table = list[list[str]]  # the first row is the head
MEASURED_NODES = (6, 12, 24)


def _median(runs: Runs, probe: str, field: str | Callable[[Result], float]) -> float:
    return float(statistics.median(result[field] if isinstance(field, str) else field(result)
                                   for result in runs[probe].values()))


def _entities(runs: Runs) -> str:
    ours = [(count, _median(runs, "size.many", field))
            for count, field in ((1e4, "few"), (1e5, "some"), (1e6, "many"))]
    theirs = [(1e4, _median(runs, "postgres.many64", "value")), (1e7, _median(runs, "size.cold", "postgres"))]
    return chart("Commands/s of one node", "entities", [
        Series("Troupe, all in memory", ours, 0),
        Series("Troupe, memory for a tenth", [(1e7, _median(runs, "size.cold", "value"))], 2),
        Series("PostgreSQL", theirs, 1, THEIRS)], False)


def _nodes(runs: Runs) -> str:
    counts = (3, *MEASURED_NODES)
    return chart("Commands/s with one core for each node, from CPU time", "nodes", [
        Series("Troupe", [(nodes, nodes * 1e6 / _cost_us(runs, nodes)) for nodes in counts], 0),
        Series("perfect scaling", [(nodes, nodes * 1e6 / _cost_us(runs, 3)) for nodes in counts], 1, THEIRS)], False)


def _restart(runs: Runs) -> str:
    def course(how: str) -> list[tuple[float, float]]:
        rounds = [result[f"{how}_seconds"] for result in runs["size.started"].values()]
        return [(second, statistics.median(rates)) for second, rates in enumerate(zip(*rounds), 1)]

    before = _median(runs, "size.started", "killed_before")
    return chart("Commands/s in each second after a start", "seconds", [
        Series("after kill -9", course("killed"), 0), Series("after a clean stop", course("stopped"), 2),
        Series("before the kill", [(second, before) for second, _ in course("killed")], 1, THEIRS)], False)


def _rounded(value: float) -> str:
    return f"{float(f'{value:.2g}'):,.0f}"


def _by_cores(runs: Runs, probe: str, name: str, serial_us: float, counts: tuple[int, ...]) -> list[str]:
    """A node is limited by all its cores together, or by its busiest thread that does not multiply."""
    total_us = _median(runs, probe, lambda result: sum(result["threads"][0].values()))
    return [name, f"{total_us:.1f} us", f"{serial_us:.1f} us",
            *(_rounded(1e6 / max(total_us / cores, serial_us)) for cores in counts)]


def _cost_us(runs: Runs, nodes: int) -> float:
    """Returns the CPU time of all nodes for a command. More processes on one machine cost more anyway, so the
    smallest control is scaled by the efficiency. Beyond the measured sizes, the cost grows as between the last two."""
    if nodes > MEASURED_NODES[-1]:
        smaller, larger = MEASURED_NODES[-2:]
        slope = max(0, _cost_us(runs, larger) - _cost_us(runs, smaller)) / (larger - smaller)
        return _cost_us(runs, larger) + slope * (nodes - larger)
    efficiency = 1 if nodes == 3 else _median(runs, f"scale.{nodes}", lambda result: result["value"] / result["base"])
    return 1e6 / _median(runs, f"scale.{MEASURED_NODES[0]}", "base") / efficiency


def cores_model(runs: Runs) -> Table:
    cores = (8, 16, 32, 64)
    serial_us = _median(runs, "threads.10000", "value")
    large_us = max(serial_us, _median(runs, SUSTAINED, lambda result: result["threads"][0]["ps-writer"]))
    return [["one node", "CPU of a command", "of the busiest single thread", *(f"{n} cores" for n in cores)],
            _by_cores(runs, "rpc.many256", "commands/s of 128 bytes", serial_us, cores),
            _by_cores(runs, SUSTAINED, "commands/s of 900 bytes", large_us, cores)]


def nodes_model(runs: Runs) -> Table:
    nodes = (3, *MEASURED_NODES, 48, 64)
    return [["a cluster", *(f"{n} nodes" for n in nodes)],
            ["CPU of a command, all nodes", *(f"{_cost_us(runs, n):.0f} us" for n in nodes)],
            ["commands/s with one core each", *(_rounded(n * 1e6 / _cost_us(runs, n)) for n in nodes)]]


# Each plot and each model is made from the run of one group, whose name is its key.
PLOTS = {"size": ("entities.svg", _entities), "restart": ("restart.svg", _restart), "scale": ("nodes.svg", _nodes)}
MODELS = {"sustained": cores_model, "scale": nodes_model}
