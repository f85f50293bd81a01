"""Explain what is wrong with a single element of a set, list or queue.

The model names what a call does to an element by a *token*. A call *offers* a token if it may bring
that about, and *relies on* one if its answer needs it. For example, an enqueue of 3 offers ``("in",
(int, 3))``, and a dequeue that returns 3 relies on that token and offers ``("out", (int, 3))``.
Here ``(int, 3)`` is the element's ``value_key``.

A set has the labels "added" and "removed" in place of "in" and "out". A token may also be a bare
``value_key``, or a string such as "any", which names no element.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Final

from hearsay.checker import symptoms
from hearsay.checker.interface.model import ElementModel
from hearsay.checker.linearizability.explanation.phrases import (
    Explanation,
    OpDescriber,
    explain_failed,
)
from hearsay.checker.models.store import describe_value_key
from hearsay.histories.calls.call import Add, Append, Dequeue, Failed, Ok, Read, Remove
from hearsay.histories.calls.values import strict_equal, value_key
from hearsay.histories.op import Op, answer_of
from hearsay.histories.text.abridging import abridge
from hearsay.histories.text.formatting import format_times
from hearsay.histories.text.notation import (
    TimeFormatter,
    describe_call,
    describe_outcome,
    describe_value,
    time_formatter_for,
)

_GAP_READS_MIN: Final = 3
"""An element counts as gone for good if this many reads at the end of the history skip it."""


def explain_elements(
    ops: Sequence[Op], evidence: Sequence[Op], model: ElementModel, clock: TimeFormatter
) -> Explanation | None:
    """Explain a violation that involves only one element, such as a lost one, or return None.

    Args:
        ops: All ops of the object, used to look up who added an element.
        evidence: The ops that the explanation may name.
        model: Tells which elements each operation adds, removes or depends on.
        clock: Formats moments.
    """
    explainer = _ElementExplainer(*_ops_by_token(ops, model), clock)
    for op in sorted(evidence, key=lambda op: (-op.completed, -op.index)):
        if isinstance(op.outcome, Ok):
            for token in model.relies_on(op.call, op.outcome):
                if explanation := explainer.explain(op, token):
                    return explanation

    # No answer shows an element that it must not show, so look for one that lacks an element.
    reads = [op for op in evidence if isinstance(op.call, Read)]
    appends = [op for op in evidence if isinstance(op.call, Append) and isinstance(op.outcome, Ok)]
    missed = (explain_missing(pair, clock) for pair in product(reads, appends))
    return next(filter(None, missed), None)


def explain_unexpected_elements(
    ops: Sequence[Op], model: ElementModel
) -> Iterator[tuple[Op, Explanation]]:
    """Yield each of ``ops`` that shows an element which nobody added, or only calls that failed."""
    offers, failed = _ops_by_token(ops, model)
    for op in ops:
        if not isinstance(op.outcome, Ok):
            continue
        for token in model.relies_on(op.call, op.outcome):
            if token in offers:
                continue
            explainer = _ElementExplainer(offers, failed, time_formatter_for((op,)))
            if explanation := explainer.explain(op, token):
                yield op, explanation


def explain_gap(ops: Sequence[Op]) -> tuple[Explanation, Op, Op] | None:
    """Explain that the last reads all lack an element, although they show one that was added later.

    For example, 1, 2 and 3 are added one after another, and the last reads return [1, 3]. They are
    not merely stale, because a stale read lacks only the newest elements. Return the explanation,
    the addition of 2 and the last read, or None if there is no such gap.
    """
    if not all(isinstance(op.call, Add | Append | Read) for op in ops):
        return None
    added = {
        value_key(op.call.element): op
        for op in ops
        if isinstance(op.call, Add | Append) and isinstance(op.outcome, Ok)
    }
    reads = [op for op in ops if isinstance(op.call, Read) and isinstance(op.outcome, Ok)]
    if len(reads) < _GAP_READS_MIN:
        return None

    gaps = set(added)
    for read in reads[-_GAP_READS_MIN:]:
        shown = added.keys() & _elements_present(read)
        newest = max((added[name].invoked for name in shown), default=0)
        gaps = {name for name in gaps - shown if added[name].completed < newest}

    last_read = reads[-1]
    for name, add in added.items():
        if name not in gaps:
            continue
        if explanation := explain_missing((last_read, add), time_formatter_for((add, last_read))):
            return explanation, add, last_read
    return None


def _ops_by_token(
    ops: Sequence[Op], model: ElementModel
) -> tuple[dict[Hashable, list[Op]], dict[Hashable, list[Op]]]:
    """Return the ops that may have offered each token, and those that failed to."""
    offers: dict[Hashable, list[Op]] = {}
    failed: dict[Hashable, list[Op]] = {}
    for op in ops:
        table = failed if isinstance(op.outcome, Failed) else offers
        for token in model.offers(op.call, answer_of(op)):
            table.setdefault(token, []).append(op)
    return offers, failed


def explain_missing(culprits: Sequence[Op], clock: TimeFormatter) -> Explanation | None:
    """Explain that a read of a set or list lacks an element that had been added, or return None.

    ``culprits`` must be the pair (read, addition); for anything else the result is None.
    """
    match culprits:
        case (
            Op(call=Read(), outcome=Ok(values=((tuple() | None) as seen,))) as read,
            Op(call=Add(element=element) | Append(element=element)) as add,
        ) if add.completed < read.invoked:
            if any(strict_equal(element, shown) for shown in seen or ()):
                return None
            container = "set" if isinstance(add.call, Add) else "list"
            brief = f"process {read.process} read a {container} without {describe_value(element)}"
            return Explanation(
                symptoms.LOST_WRITE,
                f"{brief} at {clock(read.completed)}, although process {add.process} had finished"
                f" adding it at {clock(add.completed)}, before the read began",
                "Missing element",
                brief,
            )
        case _:
            return None


def explain_lost_element(ops: Sequence[Op]) -> tuple[Explanation, tuple[Op, ...]] | None:
    """Find the first read of a list or set that lacks an element that was certainly there.

    Return the explanation, and the ops that prove it: the addition, an earlier read that showed the
    element if the addition had not ended, and the read.  Cost: O(n log n + size of the answers).
    """
    if any(isinstance(op.call, Remove) for op in ops):
        return None
    additions = {
        value_key(op.call.element): op
        for op in reversed(ops)
        if isinstance(op.call, Add | Append) and not isinstance(op.outcome, Failed)
    }

    # The witness of an element is the first answered op to end that added it or showed it.
    ended = sorted((op for op in ops if isinstance(op.outcome, Ok)), key=lambda op: -op.completed)
    witnesses: dict[Hashable, Op] = {}
    for read in ops:
        if not isinstance(read.call, Read) or not isinstance(read.outcome, Ok):
            continue
        while ended[-1].completed < read.invoked:
            witness = ended.pop()
            for name in _elements_present(witness):
                if name in additions:
                    witnesses.setdefault(name, witness)

        shown = set(_elements_present(read))
        for name, witness in witnesses.items():
            if name not in shown and (proof := _prove_loss(name, additions[name], witness, read)):
                return proof
    return None


def _prove_loss(
    name: Hashable, addition: Op, witness: Op, read: Op
) -> tuple[Explanation, tuple[Op, ...]] | None:
    """Explain that ``read`` lacks the element ``name``, which ``witness`` had added or shown."""
    # An addition that had ended before the read began gives the shorter proof.
    for add in (witness, addition):
        if not isinstance(add.outcome, Ok):
            continue
        if explanation := explain_missing((read, add), time_formatter_for((add, read))):
            return explanation, (add, read)

    if not isinstance(witness.call, Read):
        return None
    proof = addition, witness, read
    clock = time_formatter_for(proof)
    return _explain_vanished(_describe_element(name), witness, read, clock), proof


def _elements_present(op: Op) -> list[Hashable]:
    """Return the elements that a list or set must hold once the answered ``op`` has ended."""
    match op.call, op.outcome:
        case Add(element=element) | Append(element=element), _:
            return [value_key(element)]
        case Read(), Ok(values=(tuple() as seen,)):
            return list(map(value_key, seen))
        case _:
            return []


def _explain_vanished(element: str, earlier: Op, read: Op, clock: TimeFormatter) -> Explanation:
    brief = f"process {read.process}'s read lacks {element}"
    return Explanation(
        symptoms.LOST_WRITE,
        f"{brief} at {clock(read.completed)}, although process {earlier.process} had read that "
        f"element at {clock(earlier.completed)}, before the later read began",
        "Missing element",
        f"{brief}, which had been read before",
    )


def explain_duplicate(ops: Sequence[Op], read: Op) -> tuple[Explanation, list[Op]] | None:
    """Explain that ``read`` shows an element more often than it was appended, or return None.

    The explanation is paired with the operations among ``ops`` that added the element.
    """
    match read.call, read.outcome:
        case Read(), Ok(values=(tuple() as seen, *_)):
            counts = Counter(map(value_key, seen))
        case _:
            return None

    for element in seen:
        times = counts[value_key(element)]
        if times == 1:
            continue
        added = [
            op
            for op in ops
            if isinstance(op.call, Add | Append)
            and not isinstance(op.outcome, Failed)
            and strict_equal(op.call.element, element)
        ]
        # A set holds an element only once, however often it was added.
        is_set = bool(added) and isinstance(added[0].call, Add)
        if is_set or 0 < len(added) < times:
            name = describe_value(element)
            container = "set" if is_set else "list"
            brief = f"process {read.process} read a {container} in which {name} appears"
            brief += f" {format_times(times)}"
            if not is_set:
                brief += f", but it was appended only {format_times(len(added))}"
            description = f"{brief}: the {container} was {abridge(seen, [name])}"
            return Explanation(symptoms.DUPLICATE, description, "Duplicate element", brief), added
    return None


@dataclass(frozen=True, slots=True)
class _ElementExplainer:
    """Knows the calls that have put each element in: ``offers`` may have, and ``failed`` not."""

    offers: dict[Hashable, list[Op]]
    failed: dict[Hashable, list[Op]]
    clock: TimeFormatter

    def explain(self, op: Op, token: Hashable) -> Explanation | None:
        """Explain what is wrong with one element in the answer of ``op``, or return None.

        ``token`` identifies the element, in the form that ``ElementModel.relies_on`` returns.

        Three things are checked: nobody added the element, it was added only after ``op`` ended, or
        it was dequeued more often than it was enqueued.
        """
        if not _is_seen(op, token):
            return None
        sources = [offer for offer in self.offers.get(token, ()) if offer is not op]
        saw = f"process {op.process}'s {_describe_op(op)} at {self.clock(op.completed)}"
        element = _describe_element(token)
        if not sources:
            failed_adds = self.failed.get(token)
            if not failed_adds:
                return Explanation(
                    symptoms.FROM_NOWHERE,
                    f"{saw} shows {element}, but nobody ever tried to store it",
                )
            acts = OpDescriber(self.clock)
            return explain_failed(f"{saw} shows {element}", acts.action(op), failed_adds, acts)

        first = min(sources, key=lambda source: source.invoked)
        if first.invoked > op.completed:
            return Explanation(
                symptoms.FROM_THE_FUTURE,
                f"{saw} shows {element}, before anyone added it: process {first.process}'s "
                f"{describe_call(first.call)} began only at {self.clock(first.invoked)}",
            )

        if not isinstance(op.call, Dequeue):
            return None
        taken = self.offers.get(_dequeue_token(token), [])
        if len(taken) > len(sources):
            takers = " and ".join(
                f"process {taker.process} (at {self.clock(taker.completed)})" for taker in taken
            )
            times = format_times(len(sources))
            return Explanation(
                symptoms.DUPLICATE,
                f"{element} was taken by {takers}, but it was enqueued only {times}",
            )
        return None


def _is_seen(op: Op, token: Hashable) -> bool:
    """Return whether the answer of ``op`` shows that an element is in the collection.

    ``token`` identifies the element, in the form that ``ElementModel.relies_on`` returns.
    """
    answers = op.outcome.values if isinstance(op.outcome, Ok) else ()
    assert isinstance(token, tuple | str), "relies_on must return tuples or strings"
    if isinstance(token, str):
        return False
    name = token[0] if token else None
    # An answer of None means that nothing was there, so it shows no element.
    return bool(answers) and name not in {"removed", "out"} and _element(token) != value_key(None)


def _dequeue_token(token: Hashable) -> Hashable:
    assert isinstance(token, tuple), "relies_on must identify a dequeued element by a tuple"
    return ("out", token[-1])


def _describe_element(token: Hashable) -> str:
    """Describe the set, list or queue element that ``token`` identifies, for a message.

    ``token`` comes from ``ElementModel.relies_on``. Both ``(int, 3)`` and ``("in", (int, 3))`` give
    "3".
    """
    return describe_value_key(_element(token))


def _element(token: Hashable) -> Hashable:
    assert isinstance(token, tuple), "relies_on must identify an element by a tuple"
    # The token is the element's key, such as (int, 3), or has a label: ("in", (int, 3)).
    is_bare_key = not token or isinstance(token[0], type | tuple)
    element: Hashable = token if is_bare_key else token[-1]
    return element


def _describe_op(op: Op) -> str:
    return f"{describe_call(op.call)} {describe_outcome(op.call, op.outcome, abridge)}"
