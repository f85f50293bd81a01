"""Check files of examples: small histories, each with the verdict that it must get.

    # A comment says which rule the example shows.
    counter: counter-out-of-bounds
    0: increment c 1    [0, 1]
    1: read c -> 2      [2, 3]
    > counter-out-of-bounds (ops 1): c was 2, but its increments allow only 1: ...

Blank lines separate the examples.  The first line after the comment names a checker, and what it
must conclude: "valid", "inconclusive", or the symptom (else the kind) of each anomaly.  A person
writes that line.  Lines with ">" have the whole verdict, and ``pytest --rewrite`` writes them.

Besides operations, a history may have such lines:

    final reads from 10                    It is that of a run; "never" if the run was cut short.
    initial {"x": 5}                       The objects did not begin empty.
    fault kill n0 [3, 4]
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import TypeAlias, assert_never

from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.interface.initial_state import check_from_initial_state
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.calls.call import functions_of
from hearsay.histories.calls.values import freeze
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.initial_state import with_initial_state
from hearsay.histories.op import FOREVER
from hearsay.histories.text.notation_parser import parse_history
from tests.golden_files import GoldenFiles

Checks: TypeAlias = Mapping[str, Checker | Callable[[History], Verdict]]
"""The checkers that examples may name."""


def check_examples(path: Path, checks: Checks, golden: GoldenFiles) -> None:
    """Fail if an example gets another conclusion than it states, or if its verdict has changed."""
    printed = []
    wrong = []
    for example in path.read_text().strip().split("\n\n"):
        given = [line for line in example.splitlines() if not line.startswith(">")]
        head, *history = (line for line in given if not line.startswith("#"))
        checker, expected = head.split(": ")

        verdict = _verdict_of(checks[checker], _history_of(history))
        printed.append("\n".join([*given, *(f"> {line}" for line in _describe(verdict))]))
        if _conclusion(verdict) != expected:
            wrong.append(printed[-1])

    assert not wrong, "these examples got another conclusion:\n\n" + "\n\n".join(wrong)
    golden.check(path, "\n\n".join(printed) + "\n")


def _verdict_of(check: Checker | Callable[[History], Verdict], history: History) -> Verdict:
    if isinstance(check, Checker):
        verdict = check_from_initial_state(check, history, Budget())
        return check.with_final_reads(verdict, history, Budget())
    return check(history)


def _history_of(lines: list[str]) -> History:
    history = parse_history("\n".join(line for line in lines if line[0].isdigit()))
    for line in (line for line in lines if not line[0].isdigit()):
        match line.split():
            case ["final", "reads", "from", time]:
                since = FOREVER if time == "never" else Nanos(int(time))
                history = replace(history, last_reads_from=since)
            case ["initial", *words]:
                given = json.loads(" ".join(words))
                contents = {key: freeze(value) for key, value in given.items()}
                functions = {name for op in history.ops for name in functions_of(op.call)}
                history = with_initial_state(history, contents, functions)
            case ["fault", kind, node, *span]:
                began, ended = json.loads("".join(span))
                fault = FaultWindow(
                    kind=kind, nodes=(node,), detail="", began=began, ended=ended, evidence=""
                )
                history = replace(history, faults=(*history.faults, fault))
            case _:
                raise ValueError(f"this is no line of a history: {line}")
    return history


def _conclusion(verdict: Verdict) -> str:
    if isinstance(verdict, Invalid):
        return ", ".join(anomaly.symptom or anomaly.kind for anomaly in verdict.anomalies)
    return type(verdict).__name__.lower()


def _describe(verdict: Verdict) -> Iterator[str]:
    match verdict:
        case Valid():
            yield "; ".join(filter(None, (verdict.note, verdict.observed.allowed_text)))
        case Inconclusive():
            yield f"{verdict.cause.name}: {verdict.detail}"
        case Invalid():
            for anomaly in verdict.anomalies:
                yield from _describe_anomaly(anomaly)
            yield from filter(None, (verdict.loss, verdict.note))
            if verdict.more:
                yield f"and {verdict.more} more"
        case _:
            assert_never(verdict)


def _describe_anomaly(anomaly: Anomaly) -> Iterator[str]:
    kind = " ".join(filter(None, (anomaly.kind, anomaly.symptom)))
    yield f"{kind} (ops {' '.join(map(str, anomaly.evidence))}): {anomaly.explanation}"

    for field in ("headline", "why", "given", "hint", "since", "culprit"):
        if getattr(anomaly, field) not in (None, ""):
            yield f"    {field}: {getattr(anomaly, field)}"
    # Most details only repeat the operations of the evidence.
    yield from (f"    {line}" for line in anomaly.details if not line.startswith("process "))
