"""Results beside the published figures, as SVG."""

import published
from chart import THEIRS, Series, chart
from published import Figures
from tables import Result, count_of, find, key, mean, title


def _ours(results: list[Result], by: str, figure: str) -> list[tuple[float, float]]:
    means = [(result[by], mean(result)) for result in results]
    return [(place, figures[figure]) for place, figures in means if figures and figures[figure] > 0]


def _theirs(columns: dict[int, Figures], figure: str, times: int = 1) -> list[tuple[float, float]]:
    return [(place * times, figures[figure]) for place, figures in columns.items()]


def _writing(results: list[Result], figure: str) -> list[Series]:
    found = []
    for colour, (users, legs) in enumerate(sorted({(result["users"], result["legs"]) for result in results})):
        name, ours = f"{users:,} x {legs:,}", find(results, users=users, legs=legs)
        found += [Series(f"{name}, 2015", _theirs(published.WRITE.get((users, legs), {}), figure), colour, THEIRS),
                  Series(f"{name}, Troupe", _ours(find(ours, at_once=False), "nodes", figure), colour),
                  Series(f"{name}, Troupe at once", _ours(find(ours, at_once=True), "nodes", figure), colour, "2 3")]
    return found


def _reading(results: list[Result]) -> list[Series]:
    found = [Series("1 node, 2015", _theirs(published.READ_ONE, "p99_ms"), 0, THEIRS),
             Series("1 to 12 nodes, 2015", _theirs(published.READ_MANY, "p99_ms", published.RATE_A_NODE), 5, THEIRS)]
    for colour, (schedule, nodes) in enumerate(sorted({(result["schedule"], result["nodes"]) for result in results})):
        found.append(Series(f"{count_of(nodes, 'node')}, Troupe, {schedule}",
                            _ours(find(results, schedule=schedule, nodes=nodes), "rate", "p99_ms"), colour))
    return found


def _course(results: list[Result]) -> list[Series]:
    """The last run that counts, of each with a ramp."""
    runs = [(result, [run for run in result["runs"] if not run["wrong"]][-1]) for result in results]
    return [Series(title(result), [(second, p99) for second, _, _, p99 in run["each_second"] if p99 > 0], colour)
            for colour, (result, run) in enumerate(runs)]


def plots(results: list[Result]) -> dict[str, tuple[str, str]]:
    """{file: (heading, SVG)}"""
    counted = [result for result in sorted(results, key=key) if mean(result)]
    writes, reads = find(counted, scenario="write"), find(counted, scenario="read")
    wanted = [("write-p99.svg", "Writing: p99 in ms", "nodes", _writing(writes, "p99_ms"), True),
              ("write-rate.svg", "Writing: requests/s", "nodes", _writing(writes, "per_s"), False),
              ("write-course.svg", "Writing with the ramp: p99 of each second in ms", "seconds",
               _course(find(writes, at_once=False)), True),
              ("read-p99.svg", "Reading: p99 in ms", "requests/s", _reading(reads) if reads else [], True)]
    return {name: (heading, chart(heading, across, series, log))
            for name, heading, across, series, log in wanted if any(one.points for one in series)}
