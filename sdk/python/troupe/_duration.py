"""Parses durations in environment variables, accepting the same units as the node's options."""
import re

_UNITS = {"ms|msecs?|millis|milliseconds?": .001, "s|secs?|seconds?": 1, "m|mins?|minutes?": 60,
          "h|hrs?|hours?": 3600, "d|days?": 86400}
_PART = r"([0-9]*\.?[0-9]+)\s*([A-Za-z]+)\s*"


def parse_seconds(text: str) -> float:
    """500ms, 1.5s, 1m30s, or a bare number of seconds. 5M may be minutes or months, and is a ValueError."""
    if not re.fullmatch(f"(?:{_PART})+", text):
        return float(text.removesuffix("s"))
    seconds = 0.0
    for number, unit in re.findall(_PART, text):
        sizes = [size for names, size in _UNITS.items() if unit != "M" and re.fullmatch(names, unit, re.I)]
        if not sizes:
            return float(text.removesuffix("s"))  # 1e2s has no unit e.
        seconds += float(number) * sizes[0]
    return seconds
