"""A line chart, as SVG."""

import math
from dataclasses import dataclass
from html import escape

WIDTH, HEIGHT, LEFT, RIGHT, TOP, BOTTOM = 800, 340, 84, 540, 44, 290
COLOURS = ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9"]
THEIRS = "6 4"  # Dashes of the figures to compare with, whose points are hollow.


@dataclass
class Series:
    name: str
    points: list[tuple[float, float]]
    colour: int
    dash: str = ""


def _label(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


class Axis:
    def __init__(self, values: list[float], begin: float, end: float, log: bool, ticks: list[float]) -> None:
        """ticks: none, to have round ones."""
        self.begin, self.end, self.log = begin, end, log
        if not ticks and log:
            low = math.floor(math.log10(min(values)))
            ticks = [10.0 ** power for power in range(low, max(low + 1, math.ceil(math.log10(max(values)))) + 1)]
        elif not ticks:
            most = max(*values, 1)
            step = next(step for step in (f * 10.0 ** math.floor(math.log10(most / 6)) for f in (1, 2, 5, 10))
                        if most / step <= 6)
            ticks = [step * i for i in range(math.ceil(most / step) + 1)]
        self.ticks = ticks

    def at(self, value: float) -> float:
        low, high, value = (math.log(one) if self.log else one for one in (self.ticks[0], self.ticks[-1], value))
        return round(self.begin + (self.end - self.begin) * ((value - low) / (high - low) if high > low else 0.5), 1)


def _text(x: float, y: float, text: str, more: str = "") -> str:
    return f'<text x="{x}" y="{y}" {more}>{escape(text)}</text>'


def _line(points: list[tuple[float, float]], series: Series, marks: bool) -> str:
    colour = COLOURS[series.colour % len(COLOURS)]
    fill = "white" if series.dash == THEIRS else colour
    return (f'<polyline points="{" ".join(f"{x},{y}" for x, y in points)}" fill="none" stroke="{colour}" '
            f'stroke-width="{2 if marks else 1.2}" stroke-dasharray="{series.dash or "none"}"/>' +
            "".join(f'<circle cx="{x}" cy="{y}" r="3.5" fill="{fill}" stroke="{colour}" stroke-width="1.5"/>'
                    for x, y in points if marks))


def chart(heading: str, across: str, all_series: list[Series], log: bool = True) -> str:
    """across labels the x axis, which is logarithmic unless it is "seconds"."""
    all_series = [series for series in all_series if series.points]
    xs, ys = zip(*(point for series in all_series for point in series.points))
    x = Axis(list(xs), LEFT + 12, RIGHT - 12, across != "seconds", sorted(set(xs)) if across == "nodes" else [])
    y = Axis(list(ys), BOTTOM, TOP, log, [])
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" width="{WIDTH}" '
             f'height="{HEIGHT}" font-family="sans-serif" font-size="12" fill="#222"><title>{escape(heading)}</title>',
             '<rect width="100%" height="100%" fill="white"/>',
             _text(LEFT, 24, heading, 'font-size="15" font-weight="bold"'),
             _text((LEFT + RIGHT) / 2, BOTTOM + 38, across, 'text-anchor="middle"')]
    for tick in y.ticks:
        parts += [f'<path d="M{LEFT} {y.at(tick)}H{RIGHT}" stroke="#ddd"/>',
                  _text(LEFT - 8, y.at(tick) + 4, _label(tick), 'text-anchor="end"')]
    for tick in x.ticks:
        parts += [f'<path d="M{x.at(tick)} {BOTTOM}v5" stroke="#888"/>',
                  _text(x.at(tick), BOTTOM + 19, _label(tick), 'text-anchor="middle"')]
    for row, series in enumerate(all_series):
        marks, level = across != "seconds", TOP + 6 + min(20, 280 // len(all_series)) * row
        parts += [_line([(x.at(a), y.at(b)) for a, b in sorted(series.points)], series, marks),
                  _line([(RIGHT + 16, level), (RIGHT + 44, level)], series, marks),
                  _text(RIGHT + 54, level + 4, series.name)]
    return "\n".join(parts) + "\n</svg>\n"
