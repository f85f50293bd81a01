"""Small random histories of registers, their true verdicts, and how each format spells them."""

from __future__ import annotations

import json
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from itertools import count
from pathlib import Path
from typing import Any

from hearsay import check
from hearsay.base.errors import BadInput
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.codecs.base import to_edn

Record = dict[str, Any]


@dataclass(frozen=True)
class Call:
    """A read or a write; ``outcome`` is Jepsen's type of its completion, and times are in ms."""

    client: int
    f: str
    key: str
    value: int | None
    outcome: str
    start: int
    end: int


def random_calls(rng: random.Random) -> list[Call]:
    """Return calls with distinct times, of which about every other list is linearizable."""
    values = count(1)
    calls = [
        Call(9, "write", key, next(values), "ok", 10 * at + 1, 10 * at + 5)
        for at, key in enumerate("xy")
    ]
    written = {call.key: [call.value] for call in calls}
    held = {call.key: call.value for call in calls}
    free_from = dict.fromkeys(range(3), 0)
    for at in range(7):
        start = 100 + 10 * at
        idle = [client for client, time in free_from.items() if time < start]
        client = rng.choice(idle) if idle else 20 + at
        end = start + 10 * rng.choice((0, 0, 1, 2)) + 1 + at
        key = rng.choice("xy")
        if at < 6 and rng.random() < 0.5:
            call = Call(client, "write", key, next(values), "ok", start, end)
            call = replace(call, outcome=rng.choice(("ok", "ok", "fail", "info")))
            written[key].append(call.value)
            if call.outcome == "ok" or (call.outcome == "info" and rng.random() < 0.5):
                held[key] = call.value
        else:
            seen = rng.choice(written[key]) if rng.random() < 0.5 else held[key]
            call = Call(client, "read", key, seen, "ok", start, end)
        calls.append(call)
        free_from[client] = 10**6 if call.outcome == "info" else end
    return calls


def truth(calls: Sequence[Call]) -> str:
    """Return whether the calls are linearizable, by trying every order."""

    def can_finish(pending: frozenset[Call], held: int | None) -> bool:
        answered = [call for call in pending if call.outcome == "ok"]
        if not answered:
            return True
        return any(
            can_finish(pending - {call}, call.value)
            for call in pending
            if call.start <= min(other.end for other in answered)
            and (call.f == "write" or call.value == held)
        )

    possible = [call for call in calls if call.outcome != "fail"]
    keys = {call.key for call in calls}
    by_key = (frozenset(call for call in possible if call.key == key) for key in keys)
    return "valid" if all(can_finish(part, None) for part in by_key) else "invalid"


def _events(calls: Sequence[Call]) -> list[tuple[int, bool, Call]]:
    """Return (time, whether it is the end, call), in order of time."""
    events = [(call.start, False, call) for call in calls] + [(c.end, True, c) for c in calls]
    return sorted(events, key=lambda event: event[0])


def jepsen_entries(calls: Sequence[Call]) -> list[Record]:
    return [
        {
            "process": call.client,
            "type": call.outcome if is_end else "invoke",
            "f": call.f,
            "key": call.key,
            "value": call.value if is_end or call.f == "write" else None,
            "time": time,
        }
        for time, is_end, call in _events(calls)
    ]


def indexed_entries(calls: Sequence[Call]) -> list[Record]:
    entries = jepsen_entries(calls)
    for index, entry in enumerate(entries):
        del entry["time"]
        entry["index"] = index
    return entries


def operations(calls: Sequence[Call]) -> list[Record]:
    return [
        {"process": call.client, "f": call.f, "key": call.key, "value": call.value}
        | {"outcome": call.outcome, "start": call.start, "end": call.end}
        for call in calls
    ]


def _go_structs(call: Call) -> tuple[Record, Record]:
    is_write = call.f == "write"
    request = {"Op": call.f, "Key": call.key, "Value": call.value if is_write else 0}
    status = "unknown" if call.outcome == "info" else call.outcome
    return request, {"Value": 0 if is_write else call.value, "Status": status}


def porcupine_operations(calls: Sequence[Call]) -> list[Record]:
    return [
        {"ClientId": call.client, "Call": call.start, "Return": call.end}
        | dict(zip(("Input", "Output"), _go_structs(call), strict=True))
        for call in calls
    ]


def porcupine_events(calls: Sequence[Call]) -> list[Record]:
    return [
        {"ClientId": call.client, "Kind": is_end, "Value": _go_structs(call)[is_end]}
        | {"Id": call.start}
        for _, is_end, call in _events(calls)
    ]


def page_elements(calls: Sequence[Call]) -> list[Record]:
    def description(call: Call) -> str:
        if call.f == "read":
            return f"get('{call.key}') -> {call.value}"
        status = {"ok": "OK", "fail": "ErrWrongLeader", "info": "timeout"}[call.outcome]
        return f"put('{call.key}', {call.value}) -> {status}"

    return [
        {"ClientId": call.client, "Start": call.start, "End": call.end}
        | {"Description": description(call)}
        for call in calls
    ]


def etcd_operations(calls: Sequence[Call]) -> list[Record]:
    def structs(call: Call) -> tuple[Record, Record]:
        pair = {"Key": call.key, "Value": {"Value": str(call.value)}}
        if call.f == "read":
            return {"Type": "range", "Range": {"Start": call.key}}, {"Range": {"KVs": [pair]}}
        put = {"Type": "put-operation", "Put": pair}
        outputs = {"ok": {"Txn": {"Results": [{}]}}, "fail": {"ClientError": "no"}}
        output: Any = outputs.get(call.outcome, {"Error": "timeout"})
        return {"Type": "txn", "Txn": {"OperationsOnSuccess": [put]}}, output

    return [
        {"ClientId": call.client, "Call": call.start, "Return": call.end}
        | dict(zip(("Input", "Output"), structs(call), strict=True))
        for call in calls
    ]


def journal_events(calls: Sequence[Call]) -> list[Record]:
    events: list[Record] = [{"event": "opened"}]
    for time, is_end, call in _events(calls):
        where = {"time": time, "op": calls.index(call), "process": call.client}
        if not is_end:
            argument = {"value": call.value} if call.f == "write" else {}
            events.append(
                {"event": "invoked", **where, "call": {"f": call.f, "key": call.key, **argument}}
            )
            continue
        outcome: Record = {"type": call.outcome, "reason": "none"}
        if call.outcome == "ok":
            outcome = {"type": "ok", "values": [call.value] if call.f == "read" else []}
        events.append({"event": "completed", **where, "outcome": outcome})
    return events


def transactions(calls: Sequence[Call]) -> list[Record]:
    """Return dbcop's transactions, with their sessions; it knows no unknown outcomes."""
    return [
        {
            "session": call.client,
            "events": [[call.f[0], "xy".index(call.key), call.value]],
            "committed": call.outcome != "fail",
        }
        for call in calls
    ]


def json_lines(records: Sequence[Record]) -> str:
    return "".join(f"{json.dumps(record)}\n" for record in records)


def json_list(records: Sequence[Record]) -> str:
    return json.dumps(records, indent=1)


def edn_maps(records: Sequence[Record]) -> str:
    pairs = (", ".join(f":{name} {to_edn(item)}" for name, item in r.items()) for r in records)
    return "".join(f"{{{text}}}\n" for text in pairs)


def log_lines(prefix: str) -> Callable[[Sequence[Record]], str]:
    def line(entry: Record) -> str:
        value = to_edn([entry["key"], entry["value"]])
        columns = f"{entry['process']}\t:{entry['type']}\t:{entry['f']}\t{value}\n"
        return prefix.format(ms=entry["time"]) + columns

    return lambda entries: "".join(map(line, entries))


def page(elements: Sequence[Record]) -> str:
    data = {"Partitions": [{"History": elements}]}
    return f"<title>Porcupine</title>\nconst data = {json.dumps(data)}\n"


def dbcop_sessions(records: Sequence[Record]) -> str:
    sessions: dict[int, list[Record]] = {}
    for record in records:
        transaction = {name: value for name, value in record.items() if name != "session"}
        sessions.setdefault(record["session"], []).append(transaction)
    return json.dumps(list(sessions.values()), indent=1)


def isolation_steps(records: Sequence[Record]) -> str:
    return "".join(
        "{}({},{},{},{})\n".format(*r["events"][0], r["session"], at if r["committed"] else -1)
        for at, r in enumerate(records)
    )


@dataclass(frozen=True)
class Format:
    """How to write calls in one format, and which liberties it allows.

    Attributes:
        names: "free" if the names of fields may have any case, "fixed" if they are the tool's own,
            and "none" if the file has no names.
        times_decide: True if the order of the records means nothing.
        times: The fields that hold a time, which may have a unit.
    """

    records: Callable[[Sequence[Call]], list[Record]]
    write: Callable[[Sequence[Record]], str] | None
    names: str = "free"
    times_decide: bool = False
    times: tuple[str, ...] = ()
    options: dict[str, Any] = field(default_factory=lambda: {"model": "register"})

    @property
    def has_real_time(self) -> bool:
        return self.records is not transactions


_SERIALIZABLE = {"workload": "wr", "consistency_model": "serializable"}
_INTERVAL = ("start", "end")
FORMATS = {
    "jepsen-edn": Format(jepsen_entries, edn_maps, times_decide=True, times=("time",)),
    "jepsen-json": Format(jepsen_entries, json_lines, times_decide=True, times=("time",)),
    "jepsen-json with indexes": Format(indexed_entries, json_list, times_decide=True),
    "Jepsen's dicts": Format(jepsen_entries, None, times_decide=True, times=("time",)),
    "operations": Format(operations, json_list, times_decide=True, times=_INTERVAL),
    "dicts": Format(operations, None, times_decide=True, times=_INTERVAL),
    "porcupine-json": Format(
        porcupine_operations, json_list, times_decide=True, times=("Call", "Return")
    ),
    "porcupine-events": Format(porcupine_events, json_lines),
    "porcupine-page": Format(page_elements, page, times_decide=True),
    "jepsen-text": Format(jepsen_entries, log_lines(""), "none"),
    "jepsen-log": Format(
        jepsen_entries, log_lines("INFO [2026-03-02 10:11:12,{ms:03}] w - jepsen.util "), "none"
    ),
    "porcupine-log": Format(jepsen_entries, log_lines("INFO  jepsen.util - "), "none"),
    "etcd-report": Format(
        etcd_operations, json_lines, "fixed", True, options={"model": "key-value-store"}
    ),
    "journal": Format(journal_events, json_lines, "fixed"),
    "dbcop-json": Format(transactions, dbcop_sessions, "fixed", options=_SERIALIZABLE),
    "isolation-text": Format(transactions, isolation_steps, "none", options=_SERIALIZABLE),
}
"""The notation has such tests of its own, in ``tests/histories/text``."""


def verdict_of(
    records: Sequence[Record],
    spelling: Format,
    folder: Path,
    save: Callable[[str], bytes] = str.encode,
) -> str:
    """Return "valid", "invalid", "inconclusive" or "refused"."""
    source: Any = records
    if spelling.write is not None:
        (source := folder / "history").write_bytes(save(spelling.write(records)))
    try:
        return check(source, **spelling.options).word
    except MalformedHistory, BadInput:
        return "refused"
