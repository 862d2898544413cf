"""What the thesis did and found: Dębski and Szczepanik, "Scalable Architecture of Cloud Application Based on
CQRS and Event Sourcing", AGH 2015, sections 6.3 and 6.4."""

STEP_USERS, STEP_S, PAUSE_S, REPETITIONS = 50, 5, 300, 5
RAMP_S, HOLD_S, COUNTED_S = 300, 600, 300
LOADS = [(1250, 750), (1500, 1000)]
RATE_A_NODE = 175
SCHEDULE = "us2015-4d"  # Ours: the thesis does not say what it had loaded.

Figures = dict[str, float]


def _columns(keys: list[int], **rows: list[float]) -> dict[int, Figures]:
    return {key: {name: row[i] for name, row in rows.items()} for i, key in enumerate(keys)}


# Table 6.3, by load and nodes.
WRITE = {
    LOADS[0]: _columns([1, 2, 4, 8], p75_ms=[157, 68, 15, 10], p95_ms=[336, 282, 158, 26.2],
                       p99_ms=[474, 416, 281, 139], max_ms=[2026, 1397, 1642, 2300], cpu_percent=[400, 350, 300, 200],
                       per_s=[4073, 4444, 4709, 4528], requests=[941e3] * 4, failed=[0] * 4),
    LOADS[1]: _columns([1, 2, 4, 8], p75_ms=[306, 148, 34, 11], p95_ms=[541, 411, 268, 64.8],
                       p99_ms=[1042, 609, 537, 247], max_ms=[15013, 7254, 9282, 3355], cpu_percent=[400, 350, 300, 200],
                       per_s=[3377, 4154, 4321, 4220], requests=[1466e3, 1504e3, 1456e3, 1505e3],
                       failed=[87.8, 1.4, 220, 0])}

# Table 6.1, one node, by requests a second.
READ_ONE = _columns([125, 150, 175, 200, 225, 250, 275], p75_ms=[51, 51, 51, 56, 847, 1683, 1612],
                    p95_ms=[59, 66, 85, 131, 1383, 2249, 2086], p99_ms=[99, 100, 132, 194, 1625, 2533, 2626],
                    max_ms=[380, 429, 295, 410, 2598, 3723, 3907], cpu_percent=[220, 250, 300, 340, 380, 400, 400],
                    requests=[37.1e3, 44.6e3, 52e3, 59.4e3, 66.7e3, 74.2e3, 81.6e3], failed=[0] * 7)

# Table 6.2, by nodes, each with RATE_A_NODE.
READ_MANY = _columns([1, 2, 4, 8, 12], p75_ms=[52, 51, 51, 50, 51], p95_ms=[91, 89, 86, 84, 91],
                     p99_ms=[145, 139, 137, 134, 145], max_ms=[318, 416, 519, 446, 481], cpu_percent=[300] * 5,
                     requests=[51.9e3, 104e3, 208e3, 416e3, 624e3], failed=[0] * 5)
