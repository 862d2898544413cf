"""The protocol rows that send the vectors of values.json, and other bad payloads."""
import json
from decimal import Decimal
from pathlib import Path
from typing import Any

import troupe_client as wire
from language import Failure
from testbed import Row, Testbed, expect, expect_code


def _vectors(bed: Testbed) -> list[tuple[str, Any]]:
    types = json.loads(Path(__file__).with_name("values.json").read_bytes())
    return [(name, vectors) for name, vectors in types.items() if name not in bed.language.lacks]


def _comparable(value: Any) -> Any:
    """Makes 7 equal to 7.0, but not 1 to true."""
    if isinstance(value, dict):
        return {key: _comparable(item) for key, item in value.items()}
    if isinstance(value, list):
        return list(map(_comparable, value))
    return ("number", Decimal(repr(value))) if type(value) in (int, float) else value


def _put(bed: Testbed, entity: str, name: str, text: str) -> wire.Answer:
    return bed.client.command("sample", entity, "Put", f'{{"values":{{"{name}":[{text}]}}}}'.encode())


def _fail_for(faults: list[str]) -> None:
    if faults:
        raise Failure(f"{len(faults)} wrong", "\n".join(faults))


def values(bed: Testbed) -> None:
    bed.start()
    cases = {f"{name}{index}": (name, case) for name, vectors in _vectors(bed)
             for index, case in enumerate(vectors["valid"])}

    def put_all() -> None:
        _fail_for([f"{name} {case['read']}: {answer.error}" for entity, (name, case) in cases.items()
                   if (answer := _put(bed, entity, name, case["read"])).code != wire.OK])

    def check(place: str, found: list[Any]) -> None:
        _fail_for([f"{name} {case['read']} in {place}: expected {' or '.join(case['write'])}, found {got.get(name)}"
                   for (name, case), got in zip(cases.values(), found)
                   if _comparable(got.get(name)) not in [[_comparable(json.loads(text))] for text in case["write"]]])

    def replies() -> list[Any]:
        return [expect_code(f"Get to {one}", bed.client.query("sample", one, "Get")).payload for one in cases]

    def events(prefix: str) -> list[Any]:
        for one in cases:
            bed.until(f"an event of {prefix}{one}", lambda: bed.client.events("sample", prefix + one).events)
        return [bed.client.events("sample", prefix + one).events[0].payload["values"] for one in cases]

    put_all()
    check("an event", events(""))
    check("a reply", replies())
    check("the command of a process manager", events("copy-"))
    bed.replace_worker()
    check("a replay", replies())
    put_all()
    put_all()  # The node asks for a snapshot after the third event.
    bed.replace_worker()
    check("a snapshot", replies())


def bad_values(bed: Testbed) -> None:
    bed.start()
    _fail_for([f"{name} {text}: expected BAD_REQUEST, found {wire.CODE_NAMES[answer.code]} {answer.error}"
               for name, vectors in _vectors(bed) for text in vectors["invalid"]
               if (answer := _put(bed, "a", name, text)).code != wire.BAD_REQUEST])
    expect("the sequence number after a valid command", expect_code("Put", _put(bed, "a", "flag", "true")).seq, 1)


def bad_payloads(bed: Testbed) -> None:
    bed.start()
    bad = {b'{"amount":1.9}': "amount", b'{"amount":"x"}': "amount", b'{"amount":true}': "amount",
           b'{"amount":[1]}': "amount", b'{"amount":1,"other":1}': "other", b'{"amount":1,"amount":2}': "amount",
           b'{"amount":1': "", b'{"amount":1}{}': "", b"[1]": "", b'{"amount":"\xff"}': ""}
    if not bed.language.protobuf:
        bad.update({b"{}": "amount", b"": "amount", b'{"amount":null}': "amount"})
    # A valid command follows each bad one in the same message, so that the two can share a turn.
    answers = bed.client.send_batch([wire.command("wallet", "a", "Deposit", one)
                                     for payload in bad for one in (payload, b'{"amount":1}')])
    for (payload, field), rejected, accepted in zip(bad.items(), answers[::2], answers[1::2]):
        expect_code(repr(payload), rejected, wire.BAD_REQUEST, field)
        expect_code(f"the command after {payload!r}", accepted)
    expect("the balance", bed.balances("a"), [len(bad)])


ROWS = [Row("values", values, "json"), Row("bad-values", bad_values, "json"), Row("bad-payloads", bad_payloads)]
