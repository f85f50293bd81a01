"""Put values, operations and times into words for people.

Unprintable characters (controls, lone surrogates, characters that reorder a line) appear as
escapes. A truncated text ends with its original length. HTML escaping is left to the templates.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from typing import Final

from hearsay.base.printable import printable
from hearsay.base.units import SECOND
from hearsay.checker.verdicts.concurrent_writes import wrong_answer_of
from hearsay.checker.verdicts.proofs import ClientError, Operations
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Call, MicroOp, Outcome, Txn
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.text import notation
from hearsay.histories.text.abridging import NAMED_MAX, abridge
from hearsay.histories.text.formatting import (
    capitalize,
    describe_duration,
    format_count,
    join_names,
    list_names,
)
from hearsay.histories.text.printed_steps import changed_elements

TEXT_MAX: Final = 200
"""Values and reasons are cut to this many characters; the history file has the full text."""


def describe_planted_bugs(bugs: Iterable[str | None]) -> str:
    """Return the sentence that precedes each result of runs with these ``--bug``; "" if none."""
    names = sorted(set(filter(None, bugs)))
    if not names:
        return ""
    what = f"the bug {names[0]}" if len(names) == 1 else f"the bugs {join_names(names)}"
    return f"Planted bug: Hearsay put {what} into the built-in cluster on purpose (--bug)."


def shorten(text: str, characters_max: int = TEXT_MAX) -> str:
    """Return ``printable(text)``; a text that is too long is cut, and its true length is added."""
    if len(text) <= characters_max:
        return printable(text)
    return f"{printable(text[:characters_max])}… ({len(text):,} characters)"


def as_sentence(text: str) -> str:
    """Add a full stop to ``text``, and capitalize it unless it starts with a name such as n0."""
    return f"{capitalize(text).rstrip('.')}."


def describe_call(call: Call | MicroOp) -> str:
    """Return ``call`` in the notation of histories: "cas k3 17 -> 18"."""
    return shorten(notation.describe_call(call))


def describe_answer(
    call: Call, outcome: Outcome, describe: notation.ValueFormatter = notation.describe_value
) -> str:
    """Return the answer to ``call`` in the notation of histories."""
    return shorten(notation.describe_outcome(call, outcome, describe))


def relevant_elements(anomaly: Anomaly, history: History) -> tuple[str, ...]:
    """Return the elements of lists or sets that an anomaly is about, as they are printed.

    A long answer is shown only around these.  If the anomaly names none, they are the elements that
    its operations change, unless those are too many.
    """
    ops = (history.op(index) for index in anomaly.evidence if index < len(history.ops))
    changed = dict.fromkeys(element for op in ops for element in changed_elements(op.call))
    return anomaly.elements or (tuple(changed) if len(changed) <= NAMED_MAX else ())


def describe_error(error: ClientError) -> str:
    """Return a line such as "2,534 failed at n0 and n1: the gate is shut"."""
    where = f" at {list_names(error.nodes)}" if error.nodes else ""
    ending = "failed" if error.outcome == "failed" else "ended with an unknown outcome"
    reason = f": {printable(error.text)}" if error.text else ""
    return f"{format_count(error.count, 'call')} {ending}{where}{reason}"


def concurrent_writes(anomaly: Anomaly, history: History) -> tuple[str, list[Op]]:
    """Return a caption, and the other writes that were under way during the wrong answer."""
    answer = wrong_answer_of(anomaly, history)
    if answer is None or not isinstance(anomaly.proof, Operations):
        return "", []
    ops = [history.op(index) for index in anomaly.proof.concurrent if index < len(history.ops)]
    writes = "This write was" if len(ops) == 1 else "These writes were"
    return f"{writes} under way during op {answer.index}", ops


def value_formatter(op: Op, elements: Sequence[str]) -> notation.ValueFormatter:
    """Return a function that prints the answers of ``op``, the long ones around ``elements``."""
    # A transaction reads many keys, and most of them rightly lack the element.
    return partial(abridge, focus=elements, show_absent=not isinstance(op.call, Txn))


def describe_instant(nanos: int) -> str:
    """Return a time since the start of the run, to the microsecond: "12.034567 s"."""
    return f"{nanos / SECOND:.6f} s"


def describe_interval(op: Op, *, is_timed: bool) -> str:
    """Return when an operation was called, and how long it took: "at 1.618936 s for 17.7 ms".

    If the history has no real times, return event numbers instead: "events 4 to 7".
    """
    if not is_timed:
        return f"events {op.invoked} to {'?' if op.completed == FOREVER else op.completed}"
    if op.completed == FOREVER:
        return f"at {describe_instant(op.invoked)}, never answered"
    return f"at {describe_instant(op.invoked)} for {describe_duration(op.completed - op.invoked)}"
