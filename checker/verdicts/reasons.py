"""Count the reasons why calls failed or have an unknown outcome."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from hearsay.checker.verdicts.proofs import ClientError
from hearsay.histories.calls.call import Failed, Indeterminate, Ok
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.histories.text.formatting import natural_key

_VARYING: Final = re.compile(
    r"(?P<code>(?:^\W?|(?:http|status|code|errno|error|sqlstate)\W{0,4})\d{1,5}(?![.:,]?\w))"
    r"|0x[0-9a-f]+|\b[0-9a-f]{8,}(?:-[0-9a-f]+)*\b|\d+(?:[.:,]\d+)*",
    re.IGNORECASE,
)
"""Matches addresses, identifiers and numbers, which vary between errors with the same cause.

The group ``code`` matches those that tell causes apart, as in "HTTP 429" and "HTTP 503".
"""


@dataclass(frozen=True, slots=True)
class Reason:
    """The reason why ``count`` calls ended as ``outcome``, which is "failed" or "unknown"."""

    outcome: str
    text: str
    count: int


def reasons_of(history: History) -> tuple[Reason, ...]:
    """Return why calls of ``history`` failed or have an unknown outcome, most frequent first."""
    return group_reasons(_reasons_in(history))


def group_reasons(reasons: Iterable[Reason]) -> tuple[Reason, ...]:
    """Merge reasons that differ only in numbers and addresses, which are then shown as "…".

    The most frequent come first.
    """
    groups: dict[tuple[str, str], Reason] = {}
    for reason in reasons:
        _, normalized = _group_of(reason)
        before = groups.get((reason.outcome, normalized))
        if before is None:
            groups[reason.outcome, normalized] = reason
        else:
            text = reason.text if reason.text == before.text else normalized
            count = before.count + reason.count
            groups[reason.outcome, normalized] = Reason(reason.outcome, text, count)
    return tuple(sorted(groups.values(), key=lambda reason: -reason.count))


def errors_of(ops: Iterable[Op]) -> tuple[ClientError, ...]:
    """Return how those ``ops`` ended that did not succeed, and where; the commonest way first."""
    counts = Counter((op.outcome, op.node) for op in ops if not isinstance(op.outcome, Ok))
    reasons: list[Reason] = []
    nodes = defaultdict[tuple[str, str], set[str]](set)
    for (outcome, node), count in counts.items():
        reasons.append(_reason(outcome, count))
        nodes[_group_of(reasons[-1])].add(node)

    return tuple(
        ClientError(
            reason.count,
            reason.outcome,
            reason.text,
            tuple(sorted(nodes[_group_of(reason)] - {""}, key=natural_key)),
        )
        for reason in group_reasons(reasons)
    )


def _group_of(reason: Reason) -> tuple[str, str]:
    return reason.outcome, _VARYING.sub(lambda found: found["code"] or "…", reason.text)


def _reason(outcome: Failed | Indeterminate, count: int) -> Reason:
    return Reason("failed" if isinstance(outcome, Failed) else "unknown", outcome.reason, count)


def _reasons_in(history: History) -> Iterator[Reason]:
    # Millions of calls may end in the same few ways.
    unanswered = Counter(op.outcome for op in history.ops if not isinstance(op.outcome, Ok))
    for outcome, count in unanswered.items():
        yield _reason(outcome, count)
