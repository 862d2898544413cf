"""The tables of docs/benchmarks.md: one line a row, between marks that nobody else writes in."""

PAGE = "docs/benchmarks.md"
BEGIN, END = "<!-- make bench writes from here -->\n", "<!-- to here -->\n"
WORKERS = "<!-- make bench writes the workers from here -->\n"


def number(value):
    if value is None:
        return ""
    if abs(value) >= 1000:
        return f"{value:,.0f}"
    return f"{value:.3g}" if abs(value) < 10 else f"{value:.1f}"


def _cells(lines):
    """One row of the page, of all lines of the table that have its name."""
    first = lines[0]
    if "ours" not in first:
        return [f"`{first['row']}`", first["text"], "", "", "not measured"]
    beside = [f"{line['ratio']:.2f} x {line['peer_name']}" for line in lines if "ratio" in line]
    aims = [line["aim"] + ("" if line.get("reached") else ": missed" if "reached" in line else ": not measured")
            + (", noisy" if line.get("noisy") else "") for line in lines if line["aim"] != "-"]
    return [f"`{first['row']}`", first["text"], f"{number(first['ours'])} {first['unit']}",
            "; ".join(beside), "; ".join(aims)]


def table(lines):
    """Rows that stand for an aim or beside a peer; the terminal shows all."""
    rows = {}
    for line in lines:
        if line["aim"] != "-" or line["peer_name"]:
            rows.setdefault(line["row"], []).append(line)
    cells = [["row", "what", "ours", "beside", "aim"], ["---"] * 5, *map(_cells, rows.values())]
    return "".join("| " + " | ".join(row) + " |\n" for row in cells)


def write(lines, texts, begin=BEGIN):
    """texts: what the figures are of, a line each."""
    with open(PAGE, encoding="utf-8") as file:
        before, _, rest = file.read().partition(begin)
    _, mark, after = rest.partition(END)
    if not mark:
        raise ValueError(f"{PAGE} has lost the marks of its table")
    notes = "".join(f"* {text}\n" for text in texts)
    with open(PAGE, "w", encoding="utf-8") as file:
        file.write(before + begin + table(lines) + "\n" + notes + END + after)
